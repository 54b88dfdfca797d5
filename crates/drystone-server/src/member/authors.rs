//! The authors of the entries that consensus encodes itself.

use crate::member::times::Times;
use dashmap::DashMap;
use drystone_access::Authority;
use drystone_machine::{Author, AuthorKind};
use drystone_member::Authors;

/// The encoded authors of the changes of membership that are under way, by request id.
#[derive(Debug, Default)]
pub(crate) struct PendingAuthors(DashMap<u64, Vec<u8>>);

/// Forgets an author when its request is dropped.
pub(super) struct AuthorGuard<'a> {
    authors: &'a PendingAuthors,
    request: u64,
}

impl PendingAuthors {
    pub(super) fn register(&self, request: u64, authority: &Authority) -> AuthorGuard<'_> {
        let mut encoded = Vec::new();
        authority.author_with_user(Times::now_ms()).append_to(&mut encoded);
        self.0.insert(request, encoded);
        AuthorGuard { authors: self, request }
    }
}

impl Drop for AuthorGuard<'_> {
    fn drop(&mut self) {
        self.authors.0.remove(&self.request);
    }
}

impl Authors for PendingAuthors {
    fn append_author(&self, request: u64, data: &mut Vec<u8>) {
        if request == 0 {
            Author { time_ms: Times::now_ms(), kind: AuthorKind::Member, ..Author::default() }
                .append_to(data);
        } else if let Some(encoded) = self.0.get(&request) {
            data.extend_from_slice(&encoded);
        }
    }
}
