//! A certificate authority in two files.

use crate::files::{read_bytes, write};
use ::pem::{EncodeConfig, LineEnding, Pem, encode_config};
use anyhow::{Context as _, ensure};
use drystone_common::pem;
use rcgen::{
    BasicConstraints, Certificate, CertificateParams, CertificateRevocationListParams,
    DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyIdMethod, KeyPair,
    KeyUsagePurpose, RevokedCertParams, SerialNumber,
};
use std::path::Path;
use time::{Duration, OffsetDateTime};
use x509_parser::certificate::X509Certificate;

const CA_DAYS: u16 = 3650;
/// Certificates are valid at once, also on a machine whose clock is behind.
const BACKDATING: Duration = Duration::hours(1);

pub(crate) struct Authority {
    /// Only the certificates of the CA's file, which may also contain its key.
    pub(crate) pem: String,
    issuer: Issuer<'static, KeyPair>,
    /// In DER.
    subject: Vec<u8>,
    expires: OffsetDateTime,
}

/// The contents of a certificate.
pub(crate) struct Request {
    pub(crate) subject: (DnType, String),
    /// Empty for a client.
    pub(crate) hosts: Vec<String>,
    pub(crate) days: u16,
}

fn params(
    (kind, name): (DnType, String),
    hosts: Vec<String>,
    days: u16,
) -> anyhow::Result<CertificateParams> {
    let mut params = CertificateParams::new(hosts)?;
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(kind, name);
    // The default follows from the key, which a renewal keeps.
    params.serial_number =
        Some((rand::random::<u128>() >> 2 | 1 << 126).to_be_bytes().to_vec().into());
    params.not_before = OffsetDateTime::now_utc() - BACKDATING;
    params.not_after = OffsetDateTime::now_utc() + Duration::days(days.into());
    Ok(params)
}

pub(crate) fn read_key(dir: &Path, name: &str) -> anyhow::Result<KeyPair> {
    let path = dir.join(format!("{name}.key"));
    let shown = path.display();
    let key = pem::private_key(&read_bytes(&path)?)
        .with_context(|| format!("{shown} contains no private key"))?;
    KeyPair::try_from(&key).with_context(|| {
        format!(
            "{shown} is not a supported PKCS #8 key; convert it with `openssl pkey`, or restore \
             the file from a backup"
        )
    })
}

fn certificate_pem(der: &[u8]) -> String {
    let config = EncodeConfig::new().set_line_ending(LineEnding::LF);
    encode_config(&Pem::new("CERTIFICATE", der), config)
}

impl Authority {
    pub(crate) fn create(dir: &Path, name: &str) -> anyhow::Result<()> {
        let common_name = format!("Drystone {name} {:08x}", rand::random::<u32>());
        let mut params = params((DnType::CommonName, common_name), Vec::new(), CA_DAYS)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];

        let key = KeyPair::generate()?;
        write(dir, &format!("{name}.key"), &key.serialize_pem())?;
        write(dir, &format!("{name}.crt"), &params.self_signed(&key)?.pem())
    }

    pub(crate) fn open(dir: &Path, name: &str) -> anyhow::Result<Self> {
        let path = dir.join(format!("{name}.crt"));
        let shown = path.display();
        let file = read_bytes(&path)?;
        let key = read_key(dir, name)?;

        let invalid = || format!("{shown} is not a certificate; restore the file from a backup");
        let certificates = pem::certificates(&file).with_context(invalid)?;
        let der = &certificates[0];
        let (_, certificate) =
            x509_parser::parse_x509_certificate(der).ok().with_context(invalid)?;
        ensure!(
            *certificate.public_key().subject_public_key.data == *key.public_key_raw(),
            "{shown} does not match {name}.key; restore both files from a backup"
        );
        let expires = certificate.validity().not_after.to_datetime();
        ensure!(
            expires > OffsetDateTime::now_utc(),
            "the CA {shown} has expired; run `drystone init` with a different --dir to \
             create new CAs"
        );

        Ok(Self {
            issuer: Issuer::from_ca_cert_der(&der.as_slice().into(), key).with_context(invalid)?,
            subject: certificate.subject().as_raw().to_vec(),
            pem: certificates.iter().map(Vec::as_slice).map(certificate_pem).collect(),
            expires,
        })
    }

    pub(crate) fn sign(&self, request: &Request, key: &KeyPair) -> anyhow::Result<Certificate> {
        let mut params = params(request.subject.clone(), request.hosts.clone(), request.days)?;
        params.not_after = params.not_after.min(self.expires);
        params.is_ca = IsCa::ExplicitNoCa;
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        if !request.hosts.is_empty() {
            params.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth);
        }
        params.extended_key_usages.push(ExtendedKeyUsagePurpose::ClientAuth);

        Ok(params.signed_by(key, &self.issuer)?)
    }

    /// Each CA has a random part in its name.
    pub(crate) fn has_issued(&self, certificate: &X509Certificate<'_>) -> bool {
        !certificate.is_ca() && certificate.issuer().as_raw() == self.subject
    }

    /// A revocation list in PEM, from serial numbers and the times of their revocation.
    pub(crate) fn sign_list(&self, revoked: &[(&[u8], OffsetDateTime)]) -> anyhow::Result<String> {
        let entry = |&(serial, revocation_time): &(&[u8], _)| RevokedCertParams {
            serial_number: SerialNumber::from_slice(serial),
            revocation_time,
            reason_code: None,
            invalidity_date: None,
        };
        let params = CertificateRevocationListParams {
            this_update: OffsetDateTime::now_utc() - BACKDATING,
            // Nothing refreshes a list, so it must last as long as the CA.
            next_update: self.expires,
            // A list only grows.
            crl_number: (revoked.len() as u64 + 1).into(),
            issuing_distribution_point: None,
            revoked_certs: revoked.iter().map(entry).collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        Ok(params.signed_by(&self.issuer)?.pem()?)
    }
}
