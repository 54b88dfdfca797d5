//! A parsed certificate.
//!
//! x509-parser reads the DER. It passes over much that is malformed, and Go's crypto/x509 does not,
//! so what it returns is checked here.

mod extensions;
mod subject;

pub(crate) use extensions::Extensions;

use crate::signature::{PublicKey, Signed};
use std::time::{Duration, SystemTime};
use x509_parser::prelude::{FromDer, X509Certificate, X509Version};
use x509_parser::time::ASN1Time;

/// The fields of a certificate that are used here.
#[derive(Debug)]
pub(crate) struct Certificate {
    /// What the issuer signed, and its signature.
    pub(crate) signed: Signed,
    /// Without leading zeros.
    pub(crate) serial: Vec<u8>,
    /// The names in DER. They are compared byte for byte, as in Go.
    pub(crate) issuer: Vec<u8>,
    pub(crate) subject: Vec<u8>,
    /// The last common name of the subject, as in Go.
    pub(crate) common_name: Option<String>,
    pub(crate) not_before: ASN1Time,
    pub(crate) not_after: ASN1Time,
    pub(crate) key: PublicKey,
    pub(crate) is_version_3: bool,
    pub(crate) extensions: Extensions,
}

impl Certificate {
    /// Reads a certificate.
    ///
    /// # Errors
    /// What is malformed.
    pub(crate) fn parse(der: &[u8]) -> Result<Self, String> {
        let (rest, cert) = X509Certificate::from_der(der).map_err(|error| error.to_string())?;
        if !rest.is_empty() {
            return Err("it has trailing data".to_owned());
        }
        if cert.version().0 > X509Version::V3.0 {
            return Err("its X.509 version is higher than 3".to_owned());
        }
        if cert.signature_algorithm != cert.signature {
            return Err("it specifies two different signature algorithms".to_owned());
        }
        match cert.raw_serial() {
            [0x80..=0xff, ..] => return Err("its serial number is negative".to_owned()),
            [] | [0, 0..0x80, ..] => return Err("its serial number is not valid DER".to_owned()),
            _ => {}
        }
        let issuer = cert.issuer().as_raw();
        let subject = cert.subject().as_raw();
        subject::common_name(issuer).map_err(|fault| format!("its issuer has {fault}"))?;
        let is_version_3 = cert.version() == X509Version::V3;
        let signed = cert.tbs_certificate.as_ref();
        Ok(Self {
            signed: Signed::new(signed, &cert.signature_algorithm, &cert.signature_value),
            serial: serial(cert.raw_serial()),
            issuer: issuer.to_vec(),
            subject: subject.to_vec(),
            common_name: subject::common_name(subject)
                .map_err(|fault| format!("its subject has {fault}"))?,
            not_before: cert.validity().not_before,
            not_after: cert.validity().not_after,
            key: PublicKey::parse(cert.public_key())?,
            is_version_3,
            // Earlier versions have none, and Go does not read those that they carry.
            extensions: Extensions::parse(if is_version_3 { cert.extensions() } else { &[] })?,
        })
    }

    /// How messages name it. Quoted and cut short, because the other side chooses the text.
    pub(crate) fn title(&self) -> String {
        match &self.common_name {
            Some(name) => format!("{:?}", name.chars().take(64).collect::<String>()),
            None => format!("with serial {:.40}", serial_text(&self.serial)),
        }
    }

    /// The last moment it is valid.
    pub(crate) fn expires(&self) -> Option<SystemTime> {
        let seconds = u64::try_from(self.not_after.timestamp()).ok()?;
        SystemTime::UNIX_EPOCH.checked_add(Duration::from_secs(seconds))
    }
}

/// A serial number without leading zeros.
pub(crate) fn serial(raw: &[u8]) -> Vec<u8> {
    raw.iter().copied().skip_while(|byte| *byte == 0).collect()
}

/// A serial number in the format of etcd's messages.
pub(crate) fn serial_text(serial: &[u8]) -> String {
    let text: String = serial.iter().map(|byte| format!("{byte:02x}")).collect();
    match text.trim_start_matches('0') {
        "" => "0".to_owned(),
        text => text.to_owned(),
    }
}

/// The purpose for which a certificate was sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    Client,
    Server,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Authority, Order};
    use proptest::prelude::*;
    use proptest::sample::Index;

    #[test]
    fn serial_numbers_are_written_as_etcd_writes_them() {
        assert_eq!(serial(&[0, 0, 0x0a, 0xff]), [0x0a, 0xff]);
        assert_eq!(serial_text(&[0x0a, 0xff]), "aff");
        assert_eq!(serial_text(&[]), "0");
    }

    #[test]
    fn bytes_that_are_no_certificate_are_an_error() {
        assert!(Certificate::parse(&[0x30, 0x82, 0xff, 0xff, 1]).is_err());
        assert!(Certificate::parse(&[]).is_err());
    }

    proptest! {
        #[test]
        fn a_changed_certificate_is_malformed_or_not_signed(at: Index, flipped in 1..=u8::MAX) {
            let der = |pem: &str| pem::parse(pem).unwrap().into_contents();
            let authority = Authority::new("A");
            let key = Certificate::parse(&der(&authority.pem)).unwrap().key;
            let mut der = der(&authority.issue(&Order::default()).cert);
            let original = Certificate::parse(&der).unwrap();
            prop_assert!(original.signed.verify(&key).is_ok());
            *at.get_mut(&mut der) ^= flipped;
            // Go refuses a few more headers outside of the signed part than x509-parser does.
            if let Ok(changed) = Certificate::parse(&der) && changed.signed != original.signed {
                prop_assert!(changed.signed.verify(&key).is_err());
            }
        }
    }
}
