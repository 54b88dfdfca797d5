//! Verifies the other side's certificate: first its chain, then allow lists and revocation.

use crate::Version;
use crate::bundle::Bundle;
use crate::certificate::{Certificate, Purpose};
use crate::chain;
use crate::materials::Rules;
use crate::refusal::Refusal;
use crate::signature::{self, Unverified};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, PeerMisbehaved,
    SignatureScheme,
};
use std::iter;
use std::sync::Arc;

/// The methods that rustls asks of both verifiers.
macro_rules! signature_methods {
    () => {
        signature_methods!(verify_tls12_signature, Version::Tls12);
        signature_methods!(verify_tls13_signature, Version::Tls13);

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            signature::schemes()
        }
    };
    ($name:ident, $version:expr) => {
        fn $name(
            &self,
            message: &[u8],
            cert: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_handshake($version, message, cert, signed)
        }
    };
}

/// Verifies client certificates.
#[derive(Debug)]
pub(crate) struct ClientVerifier {
    trusted: Arc<Bundle>,
    /// The authorities announced to clients.
    subjects: Vec<DistinguishedName>,
    rules: Rules,
}

impl ClientVerifier {
    pub(crate) fn new(trusted: Arc<Bundle>, rules: Rules) -> Self {
        let subjects = trusted.certs.iter().map(|ca| ca.subject.clone().into()).collect();
        Self { trusted, subjects, rules }
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.subjects
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let sent = Sent::parse(end_entity, intermediates)?;
        sent.leads_to(&self.trusted, Purpose::Client, now)?;
        sent.meets(&self.rules)?;
        Ok(ClientCertVerified::assertion())
    }

    signature_methods!();
}

/// Verifies server certificates.
#[derive(Debug)]
pub(crate) struct ServerVerifier {
    /// The trusted authorities; `None` accepts any certificate.
    pub(crate) trusted: Option<Arc<Bundle>>,
    pub(crate) rules: Rules,
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Some(trusted) = &self.trusted else { return Ok(ServerCertVerified::assertion()) };
        let sent = Sent::parse(end_entity, intermediates)?;
        sent.leads_to(trusted, Purpose::Server, now)?;
        let names = &sent.leaf.extensions.names;
        if !names.cover(&name.to_str()) {
            let dns = names.dns.iter().map(|name| format!("DnsName({name:?})"));
            let addresses = names.addresses.iter().map(|address| format!("IpAddress({address})"));
            let expected = name.to_owned();
            let presented = dns.chain(addresses).collect();
            return Err(CertificateError::NotValidForNameContext { expected, presented }.into());
        }
        sent.meets(&self.rules)?;
        Ok(ServerCertVerified::assertion())
    }

    signature_methods!();
}

/// Checks that the other side has the key of its certificate.
fn verify_handshake(
    version: Version,
    message: &[u8],
    cert: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    let cert = Certificate::parse(cert).map_err(Refusal::Malformed)?;
    match cert.key.verify_handshake(version, signed.scheme, message, signed.signature()) {
        Ok(()) => Ok(HandshakeSignatureValid::assertion()),
        Err(Unverified::Algorithm) => {
            Err(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme.into())
        }
        Err(why) => Err(Refusal::signature(why, &cert, &cert).into()),
    }
}

/// The certificates that the other side sent. As in etcd, those that no chain needs must be
/// well-formed and not revoked too.
struct Sent {
    leaf: Certificate,
    others: Vec<Certificate>,
}

impl Sent {
    fn parse(leaf: &CertificateDer<'_>, others: &[CertificateDer<'_>]) -> Result<Self, Refusal> {
        let parse = |der: &CertificateDer<'_>| Certificate::parse(der).map_err(Refusal::Malformed);
        Ok(Self { leaf: parse(leaf)?, others: others.iter().map(parse).collect::<Result<_, _>>()? })
    }

    fn leads_to(&self, trusted: &Bundle, purpose: Purpose, now: UnixTime) -> Result<(), Refusal> {
        let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
        chain::verify(&self.leaf, &self.others, &trusted.certs, purpose, now)
    }

    /// Checks the lists, after the chain was verified.
    fn meets(&self, rules: &Rules) -> Result<(), Refusal> {
        let Rules { allowed_cns: cns, allowed_hostnames: hosts, revoked } = rules;
        let named = |cn: &String| self.leaf.common_name.as_ref() == Some(cn);
        let allowed = (cns.is_empty() || cns.iter().any(named))
            && (hosts.is_empty()
                || hosts.iter().any(|host| self.leaf.extensions.names.cover(host)));
        if !allowed {
            return Err(Refusal::NotAllowed);
        }
        let Some(revoked) = revoked else { return Ok(()) };
        iter::once(&self.leaf).chain(&self.others).try_for_each(|cert| revoked.check(&cert.serial))
    }
}
