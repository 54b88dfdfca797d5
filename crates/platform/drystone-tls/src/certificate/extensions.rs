//! The extensions of a certificate.

use crate::constraints::NameConstraints;
use crate::names::AltNames;
use crate::policies::Policies;
use std::collections::HashSet;
use x509_parser::asn1_rs::{Any, FromDer, Oid};
use x509_parser::extensions::{BasicConstraints, ParsedExtension, X509Extension};
use x509_parser::oid_registry as oid;

/// The extensions that Go reads, besides those of [`NEVER_CRITICAL`]. Any other is unknown.
const KNOWN: &[Oid<'_>] = &[
    oid::OID_X509_EXT_BASIC_CONSTRAINTS,
    oid::OID_X509_EXT_CERTIFICATE_POLICIES,
    oid::OID_X509_EXT_CRL_DISTRIBUTION_POINTS,
    oid::OID_X509_EXT_EXTENDED_KEY_USAGE,
    oid::OID_X509_EXT_INHIBIT_ANY_POLICY,
    oid::OID_X509_EXT_KEY_USAGE,
    oid::OID_X509_EXT_NAME_CONSTRAINTS,
    oid::OID_X509_EXT_POLICY_CONSTRAINTS,
    oid::OID_X509_EXT_POLICY_MAPPINGS,
    oid::OID_X509_EXT_SUBJECT_ALT_NAME,
];

/// RFC 5280, sections 4.2.1.1, 4.2.1.2 and 4.2.2.1.
const NEVER_CRITICAL: &[Oid<'_>] = &[
    oid::OID_X509_EXT_AUTHORITY_KEY_IDENTIFIER,
    oid::OID_X509_EXT_SUBJECT_KEY_IDENTIFIER,
    oid::OID_PKIX_AUTHORITY_INFO_ACCESS,
];

/// The nine bits of `keyUsage` that have a meaning.
const KEY_USAGES: u16 = 0x1ff;

/// What the extensions say. The default is what holds without any.
#[derive(Debug, Default)]
pub(crate) struct Extensions {
    pub(crate) basic_constraints: Option<BasicConstraints>,
    /// Whether `keyUsage` lists usages, but not `keyCertSign`.
    pub(crate) forbids_signing: bool,
    /// Whether `extendedKeyUsage` lists usages, but none that covers clients.
    pub(crate) forbids_clients: bool,
    /// The same for servers.
    pub(crate) forbids_servers: bool,
    pub(crate) names: AltNames,
    pub(crate) name_constraints: Option<NameConstraints>,
    pub(crate) policies: Policies,
    pub(crate) key_id: Option<Vec<u8>>,
    pub(crate) issuer_key_id: Option<Vec<u8>>,
    /// The identifier of a critical extension that is not understood.
    pub(crate) unknown_critical: Option<String>,
}

impl Extensions {
    pub(super) fn parse(all: &[X509Extension<'_>]) -> Result<Self, String> {
        let mut extensions = Self::default();
        let mut seen = HashSet::new();
        for extension in all {
            let id = &extension.oid;
            let faulty = |fault: &str| format!("its extension {:.64} {fault}", id.to_id_string());
            if !seen.insert(id.as_bytes()) {
                return Err(faulty("appears twice"));
            }
            let never_critical = NEVER_CRITICAL.contains(id);
            if never_critical && extension.critical {
                return Err(faulty("must not be critical"));
            }
            let understood = (never_critical || KNOWN.contains(id))
                && extensions.add(extension).map_err(|fault| faulty(&fault))?;
            if extension.critical && !understood {
                extensions.unknown_critical = Some(format!("{:.64}", id.to_id_string()));
            }
        }
        Ok(extensions)
    }

    /// Takes in a known extension, and returns whether its content is understood.
    fn add(&mut self, extension: &X509Extension<'_>) -> Result<bool, String> {
        let malformed = || "is malformed".to_owned();
        let id = |oid: &Oid<'_>| oid.as_bytes().to_vec();
        // x509-parser drops fields that it cannot read. Those that restrict must all be there.
        let has_fields = |count: usize| {
            let fields = Vec::<Any<'_>>::from_der(extension.value);
            fields
                .is_ok_and(|(_, fields)| fields.len() == count)
                .then_some(())
                .ok_or_else(malformed)
        };
        match extension.parsed_extension() {
            ParsedExtension::ParseError { .. } => return Err(malformed()),
            ParsedExtension::BasicConstraints(basic) => {
                self.basic_constraints = Some(basic.clone());
            }
            ParsedExtension::KeyUsage(usage) => {
                self.forbids_signing = usage.flags & KEY_USAGES != 0 && !usage.key_cert_sign();
            }
            ParsedExtension::ExtendedKeyUsage(usage) => {
                let restricts = !usage.any && has_fields(0).is_err();
                self.forbids_clients = restricts && !usage.client_auth;
                self.forbids_servers = restricts && !usage.server_auth;
            }
            ParsedExtension::SubjectAlternativeName(names) => {
                self.names = AltNames::parse(&names.general_names)?;
                return Ok(self.names != AltNames::default());
            }
            ParsedExtension::NameConstraints(parsed) => {
                let permitted = &parsed.permitted_subtrees;
                let excluded = &parsed.excluded_subtrees;
                has_fields(permitted.iter().chain(excluded).count())?;
                let constraints = self.name_constraints.insert(NameConstraints::parse(parsed)?);
                return Ok(!constraints.has_unknown_kinds);
            }
            ParsedExtension::CertificatePolicies(policies) => {
                self.policies.asserted = policies.iter().map(|one| id(&one.policy_id)).collect();
                has_fields(self.policies.asserted.len())?;
            }
            ParsedExtension::PolicyMappings(mappings) => {
                for mapping in &mappings.mappings {
                    let from = &mapping.issuer_domain_policy;
                    let to = &mapping.subject_domain_policy;
                    self.policies.mappings.push((id(from), id(to)));
                }
            }
            ParsedExtension::PolicyConstraints(constraints) => {
                self.policies.required_after = constraints.require_explicit_policy;
                self.policies.no_mapping_after = constraints.inhibit_policy_mapping;
            }
            ParsedExtension::InhibitAnyPolicy(inhibit) => {
                self.policies.no_any_after = Some(inhibit.skip_certs);
            }
            ParsedExtension::SubjectKeyIdentifier(key) => self.key_id = Some(key.0.to_vec()),
            ParsedExtension::AuthorityKeyIdentifier(issuer) => {
                self.issuer_key_id = issuer.key_identifier.as_ref().map(|key| key.0.to_vec());
            }
            // Where CRLs and issuers can be fetched: nothing is.
            _ => {}
        }
        Ok(true)
    }
}
