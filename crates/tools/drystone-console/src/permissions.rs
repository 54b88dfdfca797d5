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

#[derive(Clone, Debug, Default)]
pub(crate) struct Permissions {
    /// Whether the user is known to lack the role root.
    pub(crate) is_restricted: bool,
    pub(crate) is_tenant: bool,
    /// The prefixes that it may read. Empty if it may read all keys.
    pub(crate) prefixes: Vec<Bytes>,
    read_at: Option<Instant>,
}

impl Permissions {
    /// Reads them again if they are old. `login` is the name with which the session has logged in.
    pub(crate) async fn refreshed(self, inspector: &Inspector, login: Option<&str>) -> Self {
        if self.read_at.is_some_and(|at| at.elapsed() < AGE_MAX) {
            return self;
        }

        let read = tokio::time::timeout(READ_MAX, Self::read(inspector, login)).await;
        Self { read_at: Some(Instant::now()), ..read.ok().and_then(Result::ok).unwrap_or(self) }
    }

    async fn read(inspector: &Inspector, login: Option<&str>) -> Result<Self> {
        let cluster = inspector.cluster()?;
        let caller = cluster.introduce().await?;
        let mut permissions = Permissions {
            is_restricted: caller.as_ref().is_some_and(|it| !it.restricted_user.is_empty()),
            is_tenant: caller.as_ref().is_some_and(|it| it.tenant != 0),
            ..Permissions::default()
        };

        // etcd does not say who the caller is.
        let user =
            caller.map_or_else(|| login.unwrap_or_default().to_owned(), |it| it.restricted_user);
        if !user.is_empty()
            && cluster.check_readable(&KeyRange::all()).await.is_err_and(|it| it.is_denied())
        {
            permissions.is_restricted = true;
            permissions.prefixes = readable_prefixes(cluster.client(), user).await?;
        }
        Ok(permissions)
    }
}

async fn readable_prefixes(client: &Client, name: String) -> Result<Vec<Bytes>> {
    let mut prefixes = BTreeSet::new();
    for role in
        client.user_get(pb::AuthUserGetRequest { name }).await?.roles.into_iter().take(ROLES_MAX)
    {
        for granted in client.role_get(pb::AuthRoleGetRequest { role }).await?.perm {
            let range = KeyRange::from_fields(granted.key.clone(), granted.range_end.clone());
            if granted.perm_type() != Type::Write && range == KeyRange::prefix(&range.start) {
                prefixes.insert(range.start);
            }
        }
    }

    let mut outermost = Vec::from_iter(prefixes);
    outermost.dedup_by(|inner, outer| inner.starts_with(outer));
    outermost.truncate(PREFIXES_MAX);
    Ok(outermost)
}
