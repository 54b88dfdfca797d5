//! The body of the fuzz target for certificates and their chains.

use crate::certificate::{Certificate, Purpose};
use crate::chain::verify;
use crate::refusal::Refusal;
use crate::testing::{Authority, Order};
use rcgen::{CertificateParams, KeyPair, PKCS_ED25519};
use std::sync::LazyLock;

/// Stands between the certificates of an input: the leaf, those that were sent with it, and the trusted one.
pub const SEPARATOR: &[u8] = b"\0NEXT\0";
const CERTIFICATES_MAX: usize = 8;

/// Two different certificates of one key, which has signed both.
static SIGNED: LazyLock<[Vec<u8>; 2]> = LazyLock::new(|| {
    let key = KeyPair::generate_for(&PKCS_ED25519).expect("a key can be made");
    ["sent", "trusted"].map(|name| {
        let params = CertificateParams::new([name.to_owned()]).expect("the name is valid");
        params.self_signed(&key).expect("a certificate can be made").der().to_vec()
    })
});

/// A valid input.
#[must_use]
pub fn seed() -> Vec<u8> {
    let root = Authority::new("root");
    let between =
        root.delegate(&Order { common_name: "ca", is_authority: true, ..Order::default() });
    let chain = [&between.issue(&Order::default()).cert, &between.pem, &root.pem];
    chain.map(|text| pem::parse(text).expect("it is PEM").into_contents()).join(SEPARATOR)
}

/// Verifies a chain, and again with valid signatures: a fuzzer cannot make those, and would never reach the
/// checks behind them. Returns whether that one is accepted.
///
/// # Panics
/// If a verdict breaks an invariant.
pub fn check_chain(input: &[u8]) -> bool {
    let mut certs = Vec::from_iter(split(input).filter_map(|der| Certificate::parse(der).ok()));
    if certs.len() < 2 {
        return false;
    }
    check_verdicts(&mut certs);
    let trusted = certs.len() - 1;
    for (at, cert) in certs.iter_mut().enumerate() {
        let valid = Certificate::parse(&SIGNED[usize::from(at == trusted)]).expect("it is valid");
        (cert.key, cert.signed) = (valid.key, valid.signed);
    }
    check_verdicts(&mut certs)
}

fn split(input: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut rest = Some(input);
    let next = move || {
        let bytes = rest?;
        let end = bytes.windows(SEPARATOR.len()).position(|window| window == SEPARATOR);
        rest = end.map(|end| &bytes[end + SEPARATOR.len()..]);
        Some(&bytes[..end.unwrap_or(bytes.len())])
    };
    std::iter::from_fn(next).take(CERTIFICATES_MAX)
}

fn check_verdicts(certs: &mut [Certificate]) -> bool {
    let [leaf, sent @ .., trusted] = certs else { return false };
    let now = leaf.not_after.timestamp();
    let trusted = std::slice::from_ref(&*trusted);
    leaf.extensions.names.cover(leaf.common_name.as_deref().unwrap_or("127.0.0.1"));
    assert!(verify(leaf, sent, &[], Purpose::Client, now).is_err(), "nobody is trusted");
    assert!(verify(leaf, sent, trusted, Purpose::Server, now + 1).is_err(), "it has expired");
    let verdict = verify(leaf, sent, trusted, Purpose::Client, now - 60);
    sent.reverse();
    match (verdict, verify(leaf, sent, trusted, Purpose::Client, now - 60)) {
        (Ok(()), Ok(())) => true,
        (Err(refusal), Err(_)) => {
            assert!(
                !refusal.to_string().contains(char::is_control),
                "it goes into the log: {refusal:?}"
            );
            false
        }
        // A search that reaches its limit may have missed a chain.
        (Ok(()), Err(refusal)) | (Err(refusal), Ok(())) => {
            assert!(
                matches!(refusal, Refusal::TooComplex),
                "the order of a chain counts: {refusal}"
            );
            false
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_seed_passes_all_checks_of_a_chain() {
        assert!(super::check_chain(&super::seed()));
    }
}
