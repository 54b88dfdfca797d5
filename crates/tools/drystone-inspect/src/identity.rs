//! Which cluster a command is meant for.

use crate::cluster::{Cluster, is_proxy};
use crate::error::{Error, Result};
use drystone_api::activitypb::activity_client::ActivityClient;
use drystone_api::activitypb::{IdentifyRequest, IdentifyResponse};
use drystone_client::{Code, Credentials};
use sha2::{Digest as _, Sha256};
use std::fmt;
use std::str::FromStr;

/// The id of a cluster, and its history id. Clusters with the same flags have the same id, and so has a
/// restored one, in which revisions mean something else. It prints as `ID` or `ID-HISTORY`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Identity {
    /// As in the header of each response.
    pub id: u64,
    /// 0 for etcd, behind a gRPC proxy, and in the first seconds of a cluster.
    pub history: u64,
    /// A hash that identifies the user's tenant, or 0 if the user is not a tenant. Each tenant has its own
    /// keyspace. It is not printed.
    pub tenant: u64,
}

impl Identity {
    /// False if `other` is known to be another cluster, or this one before or after a restore, or if it is
    /// another tenant's.
    pub(crate) fn may_be(self, other: Self) -> bool {
        let is_unknown = self.history == 0 || other.history == 0;
        self.id == other.id
            && self.tenant == other.tenant
            && (is_unknown || self.history == other.history)
    }

    /// Fails unless `found` is known to be this cluster. `what` names the thing that belongs to it.
    pub(crate) fn check(self, found: Self, what: &str) -> Result<()> {
        let id = self.id;
        let problem = match found {
            _ if found.id != id => format!("the endpoints belong to cluster {found}"),
            _ if self.history == 0 || self.history == found.history => return Ok(()),
            Self { history: 0, .. } => format!(
                "the endpoints do not report their cluster lineage. If they are the right \
                 endpoints, use --cluster-id={id:x}"
            ),
            _ => format!(
                "the endpoints belong to {found}. Either the endpoints point to a different \
                 cluster, or the cluster has since been restored"
            ),
        };
        Err(Error::Invalid(format!("{what} is for cluster {self}, but {problem}")))
    }
}

impl Cluster {
    /// The user must be allowed to read `key`.
    ///
    /// # Errors
    /// Those of the calls.
    pub async fn identity(&self, key: &[u8]) -> Result<Identity> {
        self.identify(self.header(key, true).await?.cluster_id).await
    }

    /// Asks for the history id and the tenant. `id` is the cluster id from a response's header.
    ///
    /// # Errors
    /// Those of the call.
    pub async fn identify(&self, id: u64) -> Result<Identity> {
        Ok(match self.introduce().await? {
            Some(response) => {
                Identity { id, history: response.history_id, tenant: response.tenant }
            }
            None => Identity { id, history: 0, tenant: self.assumed_tenant().await? },
        })
    }

    /// What a member says about the caller. `None` from etcd and through a gRPC proxy.
    ///
    /// # Errors
    /// Those of the call.
    pub async fn introduce(&self) -> Result<Option<IdentifyResponse>> {
        let attempt = |transport, request| async move {
            ActivityClient::new(transport).identify(request).await
        };
        match self.hedged(|| self.client.read_with("identify", IdentifyRequest {}, attempt)).await {
            Err(error) if error.code() == Code::Unimplemented => Ok(None),
            response => Ok(Some(response?)),
        }
    }

    /// etcd has no tenants. A gRPC proxy does not report them, so behind it each user with a password is
    /// treated as a tenant, except root.
    async fn assumed_tenant(&self) -> Result<u64> {
        match &self.client.config().credentials {
            Credentials::Password { user, .. }
                if user != "root" && is_proxy(&self.member_list().await?) =>
            {
                Ok(u64::from_le_bytes(Sha256::digest(user).as_chunks().0[0]).max(1))
            }
            _ => Ok(0),
        }
    }
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}", self.id)?;
        if self.history == 0 { Ok(()) } else { write!(f, "-{:x}", self.history) }
    }
}

impl FromStr for Identity {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let (id, history) = text.trim().split_once('-').unwrap_or((text.trim(), "0"));
        match [id, history].map(drystone_go::read::id) {
            [Ok(id), Ok(history)] => Ok(Self { id, history, tenant: 0 }),
            _ => Err(Error::Invalid(format!(
                "{text:?} is not a valid cluster ID. Use the ID printed in the revert plan"
            ))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_cluster_that_is_known_to_be_the_same_passes() {
        for (meant, found, passes) in [
            ("a", "a", true),
            ("a", "a-1", true),
            ("a-1", "a-1", true),
            ("a-1", "a-2", false),
            ("a-1", "a", false),
            ("a", "b", false),
        ] {
            let [meant, found] = [meant, found].map(|text| text.parse::<Identity>().unwrap());
            assert_eq!(meant.check(found, "it").is_ok(), passes, "{meant} {found}");
        }
    }
}
