//! What a session's user may see, so that pages open there. The cluster still checks every call.

use bytes::Bytes;
use drystone_api::authpb::permission::Type;
use drystone_api::etcdserverpb as pb;
use drystone_client::Client;
use drystone_inspect::{Inspector, Result};
use drystone_types::KeyRange;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// Reading a user's roles takes log entries, so it is not done for every page.
const AGE_MAX: Duration = Duration::from_secs(30);
/// Without a quorum, pages open with what was known before.
const READ_MAX: Duration = Duration::from_secs(3);
const ROLES_MAX: usize = 20;
const PREFIXES_MAX: usize = 20;
const RANGES_MAX: usize = 100;

#[derive(Clone, Debug, Default)]
pub(crate) struct Permissions {
    /// Whether the user is known to lack the role root.
    pub(crate) is_restricted: bool,
    pub(crate) is_tenant: bool,
    /// The prefixes that it may read. Empty if it may read all keys.
    pub(crate) prefixes: Vec<Bytes>,
    /// The same with its single keys and other ranges. They may overlap.
    pub(crate) ranges: Vec<KeyRange>,
    read_at: Option<Instant>,
}

impl Permissions {
    /// Reads them again if they are old. `login` is the name with which the session has logged in.
    pub(crate) async fn refreshed(mut self, inspector: &Inspector, login: Option<&str>) -> Self {
        if self.read_at.is_some_and(|at| at.elapsed() < AGE_MAX) {
            return self;
        }

        // Who the user is can be read without a quorum, and is kept even if its roles cannot.
        drop(tokio::time::timeout(READ_MAX, self.read(inspector, login)).await);
        Self { read_at: Some(Instant::now()), ..self }
    }

    async fn read(&mut self, inspector: &Inspector, login: Option<&str>) -> Result<()> {
        let cluster = inspector.cluster()?;
        let caller = cluster.introduce().await?;
        self.is_restricted = caller.as_ref().is_some_and(|it| !it.restricted_user.is_empty());
        self.is_tenant = caller.as_ref().is_some_and(|it| it.tenant != 0);

        // etcd does not say who the caller is.
        let user =
            caller.map_or_else(|| login.unwrap_or_default().to_owned(), |it| it.restricted_user);
        let mut ranges = BTreeSet::new();
        if !user.is_empty()
            && !self.is_tenant
            && cluster.check_readable(&KeyRange::all()).await.is_err_and(|it| it.is_denied())
        {
            self.is_restricted = true;
            ranges = readable_ranges(cluster.client(), user).await?;
        }

        let prefixes = ranges.iter().filter(|it| **it == KeyRange::prefix(&it.start));
        self.prefixes = prefixes.map(|it| it.start.clone()).collect();
        self.prefixes.dedup_by(|inner, outer| inner.starts_with(outer));
        self.prefixes.truncate(PREFIXES_MAX);
        self.ranges = ranges.into_iter().take(RANGES_MAX).collect();
        Ok(())
    }
}

async fn readable_ranges(client: &Client, name: String) -> Result<BTreeSet<KeyRange>> {
    let mut ranges = BTreeSet::new();
    for role in
        client.user_get(pb::AuthUserGetRequest { name }).await?.roles.into_iter().take(ROLES_MAX)
    {
        let granted = client.role_get(pb::AuthRoleGetRequest { role }).await?.perm;
        let readable = granted.into_iter().filter(|it| it.perm_type() != Type::Write);
        ranges.extend(readable.map(|it| KeyRange::from_fields(it.key, it.range_end)));
    }
    Ok(ranges)
}
