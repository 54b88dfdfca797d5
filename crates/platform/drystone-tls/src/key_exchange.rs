//! The key exchanges that Go, and so etcd, has and ring lacks: three post-quantum hybrids, and P-521.
//!
//! Each share of a hybrid, and its secret, joins a part of ML-KEM and a part of a curve (draft-ietf-tls-ecdhe-mlkem).
//! The mathematics is that of RustCrypto and ring.

use ml_kem::kem::{Decapsulator as _, Kem};
use ml_kem::{Decapsulate, Encapsulate as _, Generate as _, KeyExport as _, TryKeyInit as _};
use ml_kem::{MlKem768, MlKem1024};
use p521::elliptic_curve::sec1::ToSec1Point as _;
use rustls::crypto::ring::kx_group::{SECP256R1, SECP384R1, X25519};
use rustls::crypto::{ActiveKeyExchange, CompletedKeyExchange, SharedSecret, SupportedKxGroup};
use rustls::{Error, NamedGroup, PeerMisbehaved, ProtocolVersion};
use std::marker::PhantomData;

const INVALID: Error = Error::PeerMisbehaved(PeerMisbehaved::InvalidKeyShare);

static X25519_MLKEM768: Hybrid<MlKem768> = Hybrid::new(NamedGroup::X25519MLKEM768, X25519, 32);
static P256_MLKEM768: Hybrid<MlKem768> = Hybrid::new(NamedGroup::secp256r1MLKEM768, SECP256R1, 65);
static P384_MLKEM1024: Hybrid<MlKem1024> =
    Hybrid::new(NamedGroup::secp384r1MLKEM1024, SECP384R1, 97);

/// The hybrids, the preferred one first. As for etcd, `GODEBUG=tlsmlkem=0` turns off all of them, and `tlssecpmlkem=0`
/// the last two. The last setting of a name wins.
pub(crate) fn hybrids(godebug: &str) -> Vec<&'static dyn SupportedKxGroup> {
    let is_off = |name| godebug.rsplit(',').find_map(|it| it.strip_prefix(name)) == Some("0");
    if is_off("tlsmlkem=") {
        Vec::new()
    } else if is_off("tlssecpmlkem=") {
        vec![&X25519_MLKEM768]
    } else {
        vec![&X25519_MLKEM768, &P256_MLKEM768, &P384_MLKEM1024]
    }
}

#[derive(Clone, Copy, Debug)]
struct Hybrid<K> {
    name: NamedGroup,
    curve: &'static dyn SupportedKxGroup,
    point_bytes: usize,
    kem: PhantomData<K>,
}

impl<K> Hybrid<K> {
    const fn new(
        name: NamedGroup,
        curve: &'static dyn SupportedKxGroup,
        point_bytes: usize,
    ) -> Self {
        Self { name, curve, point_bytes, kem: PhantomData }
    }

    /// Despite its name, X25519MLKEM768 starts with the part of ML-KEM. The others start with the curve.
    fn is_kem_first(&self) -> bool {
        self.name == NamedGroup::X25519MLKEM768
    }

    fn join(&self, kem: &[u8], curve: &[u8]) -> Vec<u8> {
        if self.is_kem_first() { [kem, curve].concat() } else { [curve, kem].concat() }
    }

    /// The part of ML-KEM, and the point.
    fn split<'a>(&self, share: &'a [u8]) -> Result<(&'a [u8], &'a [u8]), Error> {
        let kem_bytes = share.len().checked_sub(self.point_bytes).ok_or(INVALID)?;
        if self.is_kem_first() {
            return Ok(share.split_at(kem_bytes));
        }
        let (point, kem) = share.split_at(self.point_bytes);
        Ok((kem, point))
    }
}

impl<K: Kem<DecapsulationKey: Decapsulate + Send + Sync>> SupportedKxGroup for Hybrid<K> {
    /// The client's side.
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        let curve = self.curve.start()?;
        let key = K::DecapsulationKey::try_generate().map_err(|_| Error::FailedToGetRandomBytes)?;
        let share = self.join(&key.encapsulation_key().to_bytes(), curve.pub_key());
        Ok(Box::new(Offered { hybrid: *self, key, curve, share }))
    }

    /// The server's side.
    fn start_and_complete(&self, client_share: &[u8]) -> Result<CompletedKeyExchange, Error> {
        let (key, point) = self.split(client_share)?;
        let key = K::EncapsulationKey::new_from_slice(key).map_err(|_| INVALID)?;
        let curve = self.curve.start_and_complete(point)?;
        let (ciphertext, secret) = key.encapsulate();
        Ok(CompletedKeyExchange {
            group: self.name,
            pub_key: self.join(&ciphertext, &curve.pub_key),
            secret: self.join(&secret, curve.secret.secret_bytes()).into(),
        })
    }

    fn name(&self) -> NamedGroup {
        self.name
    }

    fn usable_for_version(&self, version: ProtocolVersion) -> bool {
        version == ProtocolVersion::TLSv1_3
    }
}

/// A client that waits for the server's share.
struct Offered<K: Kem> {
    hybrid: Hybrid<K>,
    key: K::DecapsulationKey,
    curve: Box<dyn ActiveKeyExchange>,
    share: Vec<u8>,
}

impl<K: Kem<DecapsulationKey: Decapsulate + Send + Sync>> ActiveKeyExchange for Offered<K> {
    fn complete(self: Box<Self>, server_share: &[u8]) -> Result<SharedSecret, Error> {
        let (ciphertext, point) = self.hybrid.split(server_share)?;
        let secret = self.key.decapsulate_slice(ciphertext).map_err(|_| INVALID)?;
        Ok(self.hybrid.join(&secret, self.curve.complete(point)?.secret_bytes()).into())
    }

    /// The curve alone is offered too, so that a server without ML-KEM needs no second round trip.
    fn hybrid_component(&self) -> Option<(NamedGroup, &[u8])> {
        Some((self.curve.group(), self.curve.pub_key()))
    }

    fn complete_hybrid_component(self: Box<Self>, point: &[u8]) -> Result<SharedSecret, Error> {
        self.curve.complete(point)
    }

    fn pub_key(&self) -> &[u8] {
        &self.share
    }

    fn group(&self) -> NamedGroup {
        self.hybrid.name
    }
}

#[derive(Debug)]
pub(crate) struct P521;

impl SupportedKxGroup for P521 {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        let key = p521::ecdh::EphemeralSecret::try_generate();
        let key = key.map_err(|_| Error::FailedToGetRandomBytes)?;
        Ok(Box::new(P521Key { share: key.public_key().to_sec1_point(false), key }))
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::secp521r1
    }
}

struct P521Key {
    key: p521::ecdh::EphemeralSecret,
    share: p521::Sec1Point,
}

impl ActiveKeyExchange for P521Key {
    fn complete(self: Box<Self>, share: &[u8]) -> Result<SharedSecret, Error> {
        // TLS allows only the uncompressed form.
        if share.len() != self.share.len() {
            return Err(INVALID);
        }
        let point = p521::PublicKey::from_sec1_bytes(share).map_err(|_| INVALID)?;
        Ok(self.key.diffie_hellman(&point).raw_secret_bytes()[..].into())
    }

    fn pub_key(&self) -> &[u8] {
        self.share.as_bytes()
    }

    fn group(&self) -> NamedGroup {
        NamedGroup::secp521r1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all() -> Vec<&'static dyn SupportedKxGroup> {
        [hybrids(""), vec![&P521]].concat()
    }

    #[test]
    fn godebug_turns_hybrids_off() {
        for godebug in ["tlsmlkem=0", "http2debug=1,tlsmlkem=0,a=b", "tlsmlkem=1,tlsmlkem=0"] {
            assert!(hybrids(godebug).is_empty(), "{godebug}");
        }
        for godebug in ["", "tlsmlkem=1", "tlsmlkem=0,tlsmlkem=1"] {
            assert_eq!(hybrids(godebug).len(), 3, "{godebug}");
        }
        let left = Vec::from_iter(hybrids("tlssecpmlkem=0").iter().map(|it| it.name()));
        assert_eq!(left, [NamedGroup::X25519MLKEM768]);
    }

    #[test]
    fn both_sides_get_one_secret() {
        let sizes = [(1_216, 1_120, 64), (1_249, 1_153, 64), (1_665, 1_665, 80), (133, 133, 66)];
        for (group, sizes) in all().into_iter().zip(sizes) {
            let client = group.start().unwrap();
            let server = group.start_and_complete(client.pub_key()).unwrap();
            let agreed = server.secret.secret_bytes();
            assert_eq!((client.pub_key().len(), server.pub_key.len(), agreed.len()), sizes);
            assert_eq!(client.complete(&server.pub_key).unwrap().secret_bytes(), agreed);
        }
    }

    #[test]
    fn an_invalid_share_is_refused() {
        for group in all() {
            for bytes in [0, 31, 32, 65, 97, 1_119, 1_121, 1_215, 1_217] {
                assert!(group.start_and_complete(&vec![1; bytes]).is_err());
                assert!(group.start().unwrap().complete(&vec![1; bytes]).is_err());
            }
            // Coefficients above the modulus, a point of low order, and one that is not on the curve.
            let bytes = group.start().unwrap().pub_key().len();
            for byte in [0xff, 0] {
                assert!(group.start_and_complete(&vec![byte; bytes]).is_err());
            }
        }
        assert!(P521.start_and_complete(&[&[4][..], &[1; 132]].concat()).is_err());
    }
}
