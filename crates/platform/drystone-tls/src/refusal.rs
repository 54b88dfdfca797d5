//! Why the other side's certificate is refused, and how that is told.

use crate::certificate::{Certificate, Purpose};
use crate::signature::Unverified;
use rustls::pki_types::UnixTime;
use rustls::{CertificateError, OtherError};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use x509_parser::time::ASN1Time;

/// The cause of a refusal.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Refusal {
    #[error(
        "a certificate presented by the other side of the connection is malformed: {0}; reissue \
         the certificate"
    )]
    Malformed(String),
    #[error("invalid peer certificate: certificate {0}")]
    Leaf(Fault),
    #[error("the CA certificate {title} {fault}")]
    Ca { title: String, fault: Fault },
    #[error(
        "the certificate was not issued by a trusted CA; add the issuing CA to the CA file, or \
         add the intermediate CAs to the certificate file"
    )]
    UnknownIssuer,
    #[error(
        "a certificate signature is invalid; the CA file may contain a different CA with the \
         same name as the issuer"
    )]
    BadSignature,
    #[error(
        "the certificate {title} is signed with an unsupported algorithm, such as SHA-1; sign \
         it with SHA-256, SHA-384 or SHA-512 (for RSA-PSS, the salt must be as long as the \
         hash)"
    )]
    Algorithm { title: String },
    #[error(
        "the certificate {title} has an unsupported key; use RSA (2048 to 8192 bits), P-256, \
         P-384, P-521 or Ed25519"
    )]
    Key { title: String },
    #[error(
        "the chain has no valid certificate policy; reissue the certificate with a policy that \
         every CA in the chain allows"
    )]
    Policies,
    #[error(
        "the certificate chain is too complex to verify: it has too many possible issuers, or \
         too many names and name constraints"
    )]
    TooComplex,
    /// The other side has none of the allowed names. The text is etcd's.
    #[error("client certificate authentication failed")]
    NotAllowed,
    /// The text is etcd's.
    #[error("transport: certificate serial {serial} revoked")]
    Revoked { serial: String },
}

/// What is wrong with one certificate of a chain.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Fault {
    #[error("expired on {not_after}; renew it")]
    Expired { now: i64, not_after: ASN1Time },
    #[error(
        "is not valid before {not_before}; check the clocks on this machine and on the machine \
         that issued the certificate"
    )]
    NotValidYet { now: i64, not_before: ASN1Time },
    #[error("has the unsupported critical extension {id}; reissue it without that extension")]
    CriticalExtension { id: String },
    #[error("does not allow extended key usage for {}", match .0 {
        Purpose::Client => "client authentication; reissue it with clientAuth",
        Purpose::Server => "server authentication; reissue it with serverAuth",
    })]
    Usage(Purpose),
    #[error("is not allowed to sign certificates; reissue it with basicConstraints CA:TRUE")]
    NoCa,
    #[error("is not allowed to sign certificates; reissue it with keyUsage keyCertSign")]
    NoSigning,
    #[error("allows at most {max} intermediate CAs below it (pathlen), but the chain has more")]
    PathLength { max: u32 },
    #[error("has name constraints that do not allow the {name}")]
    Name { name: String },
}

impl Refusal {
    /// For a signature on `signed` that the key of `signer` does not verify.
    pub(crate) fn signature(why: Unverified, signed: &Certificate, signer: &Certificate) -> Self {
        match why {
            Unverified::Wrong => Self::BadSignature,
            Unverified::Algorithm => Self::Algorithm { title: signed.title() },
            Unverified::Key => Self::Key { title: signer.title() },
        }
    }

    /// Of several chains that fail, the one with the highest weight tells the most.
    pub(crate) fn weight(&self) -> u8 {
        match self {
            Self::UnknownIssuer => 0,
            Self::BadSignature => 1,
            _ => 2,
        }
    }
}

/// With rustls' own errors where it has them, because they choose the alert for the other side.
impl From<Refusal> for rustls::Error {
    fn from(refusal: Refusal) -> Self {
        let unix = |seconds: i64| {
            UnixTime::since_unix_epoch(Duration::from_secs(seconds.try_into().unwrap_or_default()))
        };
        Self::InvalidCertificate(match refusal {
            Refusal::UnknownIssuer => CertificateError::UnknownIssuer,
            Refusal::BadSignature => CertificateError::BadSignature,
            Refusal::Leaf(Fault::Expired { now, not_after }) => {
                let not_after = unix(not_after.timestamp());
                CertificateError::ExpiredContext { time: unix(now), not_after }
            }
            Refusal::Leaf(Fault::NotValidYet { now, not_before }) => {
                let not_before = unix(not_before.timestamp());
                CertificateError::NotValidYetContext { time: unix(now), not_before }
            }
            other => CertificateError::Other(OtherError(Arc::new(other))),
        })
    }
}

/// Whether the other side has refused this side's certificate.
pub(crate) fn is_refused_remotely(error: &io::Error) -> bool {
    use rustls::AlertDescription as Alert;
    matches!(
        error.get_ref().and_then(|inner| inner.downcast_ref()),
        Some(rustls::Error::AlertReceived(
            Alert::BadCertificate
                | Alert::UnsupportedCertificate
                | Alert::CertificateRevoked
                | Alert::CertificateExpired
                | Alert::CertificateUnknown
                | Alert::UnknownCA
                // What rustls sends for a wrong signature of the CA.
                | Alert::DecryptError
        ))
    )
}

/// The error of a failed handshake, without rustls' wrapping of errors from here.
pub(crate) fn explain(error: &io::Error) -> String {
    let Some(error) = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>())
    else {
        return error.to_string();
    };
    let rustls::Error::InvalidCertificate(invalid) = error else { return error.to_string() };
    match invalid {
        CertificateError::Other(OtherError(refusal)) => refusal.to_string(),
        CertificateError::UnknownIssuer => format!("{error}: {}", Refusal::UnknownIssuer),
        CertificateError::BadSignature => format!("{error}: {}", Refusal::BadSignature),
        _ => error.to_string(),
    }
}
