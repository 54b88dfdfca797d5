//! Certificates for tests, created on demand.

use crate::Pair;
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DnType,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose,
    RevokedCertParams, SerialNumber, SigningKey,
};
use std::path::{Path, PathBuf};
use time::{Duration, OffsetDateTime};
use x509_parser::asn1_rs::{Any, BitString, FromDer, Sequence, ToDer};

/// A certificate authority for tests. Only for tests: it panics on errors.
#[derive(Debug)]
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    /// The authority's own certificate, in PEM.
    pub pem: String,
}

/// The properties of a certificate to be issued.
#[derive(Clone, Debug)]
pub struct Order<'a> {
    /// The subject's common name.
    pub common_name: &'a str,
    /// DNS names and IP addresses.
    pub hosts: &'a [&'a str],
    /// The serial number.
    pub serial: u64,
    /// Days of validity from now; below 0 it has expired already.
    pub days: i64,
    /// Whether it is for server authentication.
    pub for_servers: bool,
    /// Whether it is for client authentication.
    pub for_clients: bool,
    /// Whether it is for any purpose.
    pub for_anything: bool,
    /// Whether it is marked as an authority.
    pub is_authority: bool,
    /// Whether its key is for handshakes only, and may not sign certificates.
    pub is_for_handshakes: bool,
    /// Whether it is of X.509 version 1, and so has no extensions.
    pub is_version_1: bool,
}

impl Default for Order<'_> {
    fn default() -> Self {
        Self {
            common_name: "test",
            hosts: &["localhost", "127.0.0.1"],
            serial: 1,
            days: 30,
            for_servers: true,
            for_clients: true,
            for_anything: false,
            is_authority: false,
            is_for_handshakes: false,
            is_version_1: false,
        }
    }
}

/// A certificate and its key, in PEM.
#[derive(Clone, Debug)]
pub struct Issued {
    /// The certificate.
    pub cert: String,
    /// The private key.
    pub key: String,
}

impl Issued {
    /// Writes both as `NAME.crt` and `NAME.key`, one after the other.
    ///
    /// # Panics
    /// When they cannot be written.
    #[must_use]
    pub fn write(&self, folder: &Path, name: &str) -> Pair {
        let pair = Pair {
            cert: folder.join(format!("{name}.crt")),
            key: folder.join(format!("{name}.key")),
        };
        write(&pair.cert, self.cert.as_bytes());
        write(&pair.key, self.key.as_bytes());
        pair
    }
}

impl Authority {
    /// A new authority.
    ///
    /// # Panics
    /// When it cannot be created.
    #[must_use]
    pub fn new(name: &str) -> Self {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let key = KeyPair::generate().expect("a key can be made");
        let pem = params.self_signed(&key).expect("an authority can be made").pem();
        Self { issuer: Issuer::new(params, key), pem }
    }

    /// Issues a certificate.
    ///
    /// # Panics
    /// When the order is invalid.
    #[must_use]
    pub fn issue(&self, order: &Order<'_>) -> Issued {
        let key = KeyPair::generate().expect("a key can be made");
        let cert = params(order).signed_by(&key, &self.issuer).expect("a certificate can be made");
        let cert =
            if order.is_version_1 { self.version_1(cert.der()) } else { cert.der().to_vec() };
        Issued { cert: pem(cert), key: key.serialize_pem() }
    }

    /// Issues an intermediate authority's certificate, whether or not it is marked as one.
    ///
    /// # Panics
    /// When the order is invalid.
    #[must_use]
    pub fn delegate(&self, order: &Order<'_>) -> Self {
        let params = params(order);
        let key = KeyPair::generate().expect("a key can be made");
        let cert = params.signed_by(&key, &self.issuer).expect("a certificate can be made");
        Self { issuer: Issuer::new(params, key), pem: cert.pem() }
    }

    /// The same certificate without its version and extensions.
    fn version_1(&self, cert: &[u8]) -> Vec<u8> {
        let parts = |der: &[u8]| -> Vec<Vec<u8>> {
            let (_, sequence) = Sequence::from_der(der).expect("a sequence");
            let mut rest = &*sequence.content;
            let mut parts = Vec::new();
            while !rest.is_empty() {
                let (after, _) = Any::from_der(rest).expect("a part of it");
                parts.push(rest[..rest.len() - after.len()].to_vec());
                rest = after;
            }
            parts
        };
        let sequence = |parts: &[Vec<u8>]| {
            Sequence::new(parts.concat().into()).to_der_vec().expect("a sequence can be written")
        };
        let whole = parts(cert);
        // After the version: serial number, algorithm, issuer, validity, subject and key.
        let signed = sequence(&parts(&whole[0])[1..7]);
        let signature = self.issuer.key().sign(&signed).expect("it can be signed");
        let signature = BitString::new(0, &signature).to_der_vec().expect("bits can be written");
        sequence(&[signed, whole[1].clone(), signature])
    }

    /// A revocation list with these serial numbers, in DER.
    ///
    /// # Panics
    /// When it cannot be created.
    #[must_use]
    pub fn revoke(&self, serials: &[u64]) -> Vec<u8> {
        let now = OffsetDateTime::now_utc();
        let entry = |&serial: &u64| RevokedCertParams {
            serial_number: SerialNumber::from(serial),
            revocation_time: now,
            reason_code: None,
            invalidity_date: None,
        };
        let params = CertificateRevocationListParams {
            this_update: now,
            next_update: now + Duration::days(30),
            crl_number: SerialNumber::from(1),
            issuing_distribution_point: None,
            revoked_certs: serials.iter().map(entry).collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        params.signed_by(&self.issuer).expect("a list can be made").der().to_vec()
    }
}

fn params(order: &Order<'_>) -> CertificateParams {
    let hosts: Vec<String> = order.hosts.iter().map(|&host| host.to_owned()).collect();
    let mut params = CertificateParams::new(hosts).expect("the hosts are sound");
    params.distinguished_name = rcgen::DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, order.common_name);
    params.serial_number = Some(SerialNumber::from(order.serial));
    let now = OffsetDateTime::now_utc();
    params.not_before = now - Duration::days(order.days.abs() + 2);
    params.not_after = now + Duration::days(order.days);
    if order.is_authority {
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    }
    if order.is_for_handshakes {
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    }
    let usages = [
        (order.for_servers, ExtendedKeyUsagePurpose::ServerAuth),
        (order.for_clients, ExtendedKeyUsagePurpose::ClientAuth),
        (order.for_anything, ExtendedKeyUsagePurpose::Any),
    ];
    let usages = usages.into_iter().filter(|(is_wanted, _)| *is_wanted);
    params.extended_key_usages = usages.map(|(_, usage)| usage).collect();
    params
}

fn pem(cert: Vec<u8>) -> String {
    let config = pem::EncodeConfig::new().set_line_ending(pem::LineEnding::LF);
    pem::encode_config(&pem::Pem::new("CERTIFICATE", cert), config)
}

/// Writes a file atomically, and returns its path.
///
/// # Panics
/// When it cannot be written.
pub fn write(path: &Path, bytes: &[u8]) -> PathBuf {
    let new = path.with_extension("new");
    std::fs::write(&new, bytes).expect("a test's folder can be written to");
    std::fs::rename(&new, path).expect("a test's file can be replaced");
    path.to_owned()
}
