//! The post-quantum key exchange X25519MLKEM768, which Go and so etcd prefer.
//!
//! Each share, and the secret, is the part of ML-KEM-768 followed by that of X25519
//! (draft-ietf-tls-ecdhe-mlkem). The mathematics is that of RustCrypto and ring.

use ml_kem::ml_kem_768::{DecapsulationKey, EncapsulationKey};
use ml_kem::{Decapsulate as _, Encapsulate as _, Generate as _, KeyExport as _, TryKeyInit as _};
use rustls::crypto::ring::kx_group::X25519;
use rustls::crypto::{ActiveKeyExchange, CompletedKeyExchange, SharedSecret, SupportedKxGroup};
use rustls::{Error, NamedGroup, PeerMisbehaved, ProtocolVersion};

const X25519_SHARE_BYTES: usize = 32;
const INVALID: Error = Error::PeerMisbehaved(PeerMisbehaved::InvalidKeyShare);

/// `GODEBUG=tlsmlkem=0` turns this key exchange off, as it does for etcd. As in Go, the last setting wins.
pub(crate) fn is_enabled(godebug: &str) -> bool {
    godebug.rsplit(',').find_map(|setting| setting.strip_prefix("tlsmlkem=")) != Some("0")
}

#[derive(Debug)]
pub(crate) struct X25519MlKem768;

impl SupportedKxGroup for X25519MlKem768 {
    /// The client's side.
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        let curve = X25519.start()?;
        let key = DecapsulationKey::try_generate().map_err(|_| Error::FailedToGetRandomBytes)?;
        let share = [&key.encapsulation_key().to_bytes()[..], curve.pub_key()].concat();
        Ok(Box::new(Offered { key, curve, share }))
    }

    /// The server's side.
    fn start_and_complete(&self, client_share: &[u8]) -> Result<CompletedKeyExchange, Error> {
        let (key, point) = split(client_share)?;
        let key = EncapsulationKey::new_from_slice(key).map_err(|_| INVALID)?;
        let curve = X25519.start_and_complete(point)?;
        let (ciphertext, secret) = key.encapsulate();
        Ok(CompletedKeyExchange {
            group: self.name(),
            pub_key: [&ciphertext[..], &curve.pub_key].concat(),
            secret: [&secret[..], curve.secret.secret_bytes()].concat().into(),
        })
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::X25519MLKEM768
    }

    fn usable_for_version(&self, version: ProtocolVersion) -> bool {
        version == ProtocolVersion::TLSv1_3
    }
}

fn split(share: &[u8]) -> Result<(&[u8], &[u8]), Error> {
    Ok(share.split_at(share.len().checked_sub(X25519_SHARE_BYTES).ok_or(INVALID)?))
}

/// A client that waits for the server's share.
struct Offered {
    key: DecapsulationKey,
    curve: Box<dyn ActiveKeyExchange>,
    share: Vec<u8>,
}

impl ActiveKeyExchange for Offered {
    fn complete(self: Box<Self>, server_share: &[u8]) -> Result<SharedSecret, Error> {
        let (ciphertext, point) = split(server_share)?;
        let secret = self.key.decapsulate_slice(ciphertext).map_err(|_| INVALID)?;
        Ok([&secret[..], self.curve.complete(point)?.secret_bytes()].concat().into())
    }

    /// X25519 alone is offered too, so that a server without ML-KEM needs no second round trip.
    fn hybrid_component(&self) -> Option<(NamedGroup, &[u8])> {
        Some((NamedGroup::X25519, self.curve.pub_key()))
    }

    fn complete_hybrid_component(self: Box<Self>, point: &[u8]) -> Result<SharedSecret, Error> {
        self.curve.complete(point)
    }

    fn pub_key(&self) -> &[u8] {
        &self.share
    }

    fn group(&self) -> NamedGroup {
        NamedGroup::X25519MLKEM768
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn godebug_turns_it_off() {
        for godebug in ["tlsmlkem=0", "http2debug=1,tlsmlkem=0,a=b", "tlsmlkem=1,tlsmlkem=0"] {
            assert!(!is_enabled(godebug), "{godebug}");
        }
        for godebug in ["", "tlsmlkem=1", "tlssecpmlkem=0", "tlsmlkem=0,tlsmlkem=1"] {
            assert!(is_enabled(godebug), "{godebug}");
        }
    }

    #[test]
    fn both_sides_get_one_secret() {
        let client = X25519MlKem768.start().unwrap();
        let server = X25519MlKem768.start_and_complete(client.pub_key()).unwrap();
        assert_eq!((client.pub_key().len(), server.pub_key.len()), (1_216, 1_120));
        let secret = client.complete(&server.pub_key).unwrap();
        assert_eq!(secret.secret_bytes(), server.secret.secret_bytes());
        assert_eq!(secret.secret_bytes().len(), 64);
    }

    #[test]
    fn an_invalid_share_is_refused() {
        for bytes in [0, 31, 32, 1_119, 1_121, 1_215, 1_217] {
            assert!(X25519MlKem768.start_and_complete(&vec![1; bytes]).is_err());
            assert!(X25519MlKem768.start().unwrap().complete(&vec![1; bytes]).is_err());
        }
        // Coefficients above the modulus, and a point of low order.
        for byte in [0xff, 0] {
            assert!(X25519MlKem768.start_and_complete(&[byte; 1_216]).is_err());
        }
    }
}
