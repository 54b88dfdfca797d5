//! Searches a chain from a certificate to a trusted CA, with the verdicts of Go's crypto/x509.
//!
//! The trusted CA is checked like the others, at each handshake. RFC 5280 would take only its name
//! and key, and so trust it after it has expired.

use crate::certificate::{Certificate, Purpose};
use crate::policies::Walk;
use crate::refusal::{Fault, Refusal};
use std::iter;

/// How many possible issuers are tried in one search, each with one signature (Go: the same).
const ISSUERS_MAX: usize = 100;
/// How often a name is compared with a name constraint in one search.
const COMPARISONS_MAX: usize = 250_000;

/// Checks that a valid chain leads from `leaf` to one of `trusted`, through any of `sent`. `now` is
/// in seconds since 1970.
///
/// # Errors
/// The fault of the chain that came nearest.
pub(crate) fn verify(
    leaf: &Certificate,
    sent: &[Certificate],
    trusted: &[Certificate],
    purpose: Purpose,
    now: i64,
) -> Result<(), Refusal> {
    let mut search = Search {
        sent,
        trusted,
        purpose,
        now,
        issuers_left: ISSUERS_MAX,
        comparisons_left: COMPARISONS_MAX,
    };
    search.check_alone(leaf).map_err(Refusal::Leaf)?;
    // A certificate that is trusted itself needs no issuer, and need not be a CA.
    if trusted.iter().any(|known| known.signed == leaf.signed) {
        return Ok(());
    }
    search.extend(leaf, &[])
}

struct Search<'a> {
    sent: &'a [Certificate],
    trusted: &'a [Certificate],
    purpose: Purpose,
    now: i64,
    issuers_left: usize,
    comparisons_left: usize,
}

impl Search<'_> {
    /// Tries each issuer of the last certificate. `between` are the CAs so far, from the leaf up.
    fn extend(&mut self, leaf: &Certificate, between: &[&Certificate]) -> Result<(), Refusal> {
        let last = between.last().copied().unwrap_or(leaf);
        let trusted = issuers(last, self.trusted).into_iter().map(|ca| (ca, true));
        let sent = issuers(last, self.sent).into_iter().map(|ca| (ca, false));
        let mut nearest = Refusal::UnknownIssuer;
        for (ca, is_trusted) in trusted.chain(sent) {
            self.issuers_left = self.issuers_left.checked_sub(1).ok_or(Refusal::TooComplex)?;
            if iter::once(&leaf).chain(between).any(|below| is_same_subject(below, ca)) {
                continue;
            }
            let found = self.check_issuer(ca, is_trusted, last, between.len()).and_then(|()| {
                if is_trusted {
                    self.check_names(leaf, between, ca)?;
                    check_policies(leaf, between)
                } else {
                    self.extend(leaf, &[between, &[ca]].concat())
                }
            });
            match found {
                Ok(()) => return Ok(()),
                // Another CA of the same name, as during a rotation, must not hide the cause.
                Err(refusal) if refusal.weight() > nearest.weight() => nearest = refusal,
                Err(_) => {}
            }
        }
        Err(nearest)
    }

    /// What every certificate of a chain must meet.
    fn check_alone(&self, cert: &Certificate) -> Result<(), Fault> {
        let extensions = &cert.extensions;
        let is_forbidden = match self.purpose {
            Purpose::Client => extensions.forbids_clients,
            Purpose::Server => extensions.forbids_servers,
        };
        if self.now < cert.not_before.timestamp() {
            Err(Fault::NotValidYet { now: self.now, not_before: cert.not_before })
        } else if self.now > cert.not_after.timestamp() {
            Err(Fault::Expired { now: self.now, not_after: cert.not_after })
        } else if let Some(id) = &extensions.unknown_critical {
            Err(Fault::CriticalExtension { id: id.clone() })
        } else if is_forbidden {
            Err(Fault::Usage(self.purpose))
        } else {
            Ok(())
        }
    }

    /// Checks that `ca` has signed `child`, and was allowed to with so many CAs below it.
    fn check_issuer(
        &self,
        ca: &Certificate,
        is_trusted: bool,
        child: &Certificate,
        cas_below: usize,
    ) -> Result<(), Refusal> {
        let faulty = |fault| Refusal::Ca { title: ca.title(), fault };
        child.signed.verify(&ca.key).map_err(|why| Refusal::signature(why, child, ca))?;
        let basic = ca.extensions.basic_constraints.as_ref();
        // Before version 3 nothing marks a CA, so only the operator can declare one.
        if !basic.map_or(is_trusted && !ca.is_version_3, |basic| basic.ca) {
            return Err(faulty(Fault::NoCa));
        }
        if ca.extensions.forbids_signing {
            return Err(faulty(Fault::NoSigning));
        }
        if let Some(max) = basic.and_then(|basic| basic.path_len_constraint)
            && cas_below as u64 > u64::from(max)
        {
            return Err(faulty(Fault::PathLength { max }));
        }
        self.check_alone(ca).map_err(faulty)
    }

    /// Checks the name constraints of each CA against all certificates below it. This waits for the
    /// trusted CA, so that strangers cannot cause the work.
    fn check_names(
        &mut self,
        leaf: &Certificate,
        between: &[&Certificate],
        trusted: &Certificate,
    ) -> Result<(), Refusal> {
        let chain = [&[leaf], between, &[trusted]].concat();
        for (height, ca) in chain.iter().enumerate() {
            let Some(constraints) = &ca.extensions.name_constraints else { continue };
            for names in chain[..height].iter().map(|below| &below.extensions.names) {
                let left = self.comparisons_left.checked_sub(constraints.comparisons(names));
                self.comparisons_left = left.ok_or(Refusal::TooComplex)?;
                let refusal = |name| Refusal::Ca { title: ca.title(), fault: Fault::Name { name } };
                constraints.check(names).map_err(refusal)?;
            }
        }
        Ok(())
    }
}

/// The certificates with the name of the child's issuer, first those with its key identifier.
fn issuers<'a>(child: &Certificate, among: &'a [Certificate]) -> Vec<&'a Certificate> {
    let mut named: Vec<_> = among.iter().filter(|ca| ca.subject == child.issuer).collect();
    named.sort_by_key(|ca| ca.extensions.key_id != child.extensions.issuer_key_id);
    named
}

/// Whether a chain with both would be a loop, as CAs that have signed each other allow.
fn is_same_subject(a: &Certificate, b: &Certificate) -> bool {
    a.subject == b.subject && a.key == b.key && a.extensions.names == b.extensions.names
}

fn check_policies(leaf: &Certificate, between: &[&Certificate]) -> Result<(), Refusal> {
    let mut walk = Walk::new();
    let mut down = between.iter().rev();
    let is_valid = down.all(|ca| walk.pass(&ca.extensions.policies, ca.issuer == ca.subject))
        && walk.end(&leaf.extensions.policies);
    is_valid.then_some(()).ok_or(Refusal::Policies)
}
