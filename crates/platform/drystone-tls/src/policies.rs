//! Certificate policies (RFC 5280, section 6.1).
//!
//! etcd asks for no policy in particular. So policies matter only where a certificate requires an
//! explicit one, and then any will do that is valid along the whole chain. That depends only on the
//! lowest level of the RFC's tree of policies, which is a set.

use std::collections::BTreeSet;

/// An object identifier, in DER without its header.
type Policy = Vec<u8>;

/// `anyPolicy`, 2.5.29.32.0.
const ANY: &[u8] = &[0x55, 0x1d, 0x20, 0];

/// What the four extensions about policies say.
#[derive(Debug, Default)]
pub(crate) struct Policies {
    pub(crate) asserted: BTreeSet<Policy>,
    /// A policy of the issuer, and one that stands for it below.
    pub(crate) mappings: Vec<(Policy, Policy)>,
    /// `requireExplicitPolicy`, in certificates below this one.
    pub(crate) required_after: Option<u32>,
    /// `inhibitPolicyMapping`.
    pub(crate) no_mapping_after: Option<u32>,
    /// `inhibitAnyPolicy`.
    pub(crate) no_any_after: Option<u32>,
}

/// The state of a walk down a chain. It begins below the trusted CA, whose own policies do not count.
pub(crate) struct Walk<'a> {
    /// The policies that are valid so far; `None` once a certificate has asserted none.
    valid: Option<BTreeSet<&'a [u8]>>,
    required_after: u32,
    no_mapping_after: u32,
    no_any_after: u32,
}

impl<'a> Walk<'a> {
    pub(crate) fn new() -> Self {
        Self {
            valid: Some(BTreeSet::from([ANY])),
            required_after: u32::MAX,
            no_mapping_after: u32::MAX,
            no_any_after: u32::MAX,
        }
    }

    /// Passes an intermediate CA; `false` if its mappings are invalid. One that is self-issued, as
    /// for a change of keys, is not counted.
    pub(crate) fn pass(&mut self, ca: &'a Policies, is_self_issued: bool) -> bool {
        self.narrow(ca, self.no_any_after > 0 || is_self_issued);
        if let Some(valid) = &mut self.valid {
            let mappings = || ca.mappings.iter().map(|(from, to)| (&from[..], &to[..]));
            let maps = self.no_mapping_after > 0;
            if maps && mappings().any(|(from, to)| from == ANY || to == ANY) {
                return false;
            }
            let applies = |from| maps && (valid.contains(from) || valid.contains(ANY));
            let mapped: Vec<_> = mappings().filter(|(from, _)| applies(*from)).collect();
            for (from, _) in mappings() {
                valid.remove(from);
            }
            valid.extend(mapped.into_iter().map(|(_, to)| to));
        }
        for (left, limit) in [
            (&mut self.required_after, ca.required_after),
            (&mut self.no_mapping_after, ca.no_mapping_after),
            (&mut self.no_any_after, ca.no_any_after),
        ] {
            *left = left.saturating_sub(u32::from(!is_self_issued)).min(limit.unwrap_or(u32::MAX));
        }
        true
    }

    /// Ends at the leaf: whether a policy is valid, or none is required.
    pub(crate) fn end(mut self, leaf: &'a Policies) -> bool {
        self.narrow(leaf, self.no_any_after > 0);
        let is_required = self.required_after <= 1 || leaf.required_after == Some(0);
        !is_required || self.valid.is_some_and(|valid| !valid.is_empty())
    }

    /// Keeps the policies that the next certificate asserts.
    fn narrow(&mut self, next: &'a Policies, any_counts: bool) {
        if next.asserted.is_empty() {
            self.valid = None;
        }
        self.valid = self.valid.take().map(|before| {
            let named = next.asserted.iter().map(Vec::as_slice).filter(|policy| *policy != ANY);
            let mut valid: BTreeSet<_> =
                named.filter(|policy| before.contains(policy) || before.contains(ANY)).collect();
            if any_counts && next.asserted.contains(ANY) {
                valid.extend(before);
            }
            valid
        });
    }
}
