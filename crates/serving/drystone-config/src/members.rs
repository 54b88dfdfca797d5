//! Checks the initial members of a new cluster: this member must be one of them.

use super::{Bootstrap, Config};

/// Why a member cannot start with its initial cluster, with etcd's text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MembersError {
    /// The list cannot be read.
    #[error("error setting up initial cluster: {0}")]
    Unreadable(String),
    /// No member has the name of this one.
    #[error("couldn't find local name {0:?} in the initial cluster configuration")]
    NotListed(String),
    /// A URL is listed twice.
    #[error("{cluster} {members} has duplicate url")]
    DuplicateUrl {
        /// What the cluster is called in the message.
        cluster: &'static str,
        /// The members, as [`format_members`] writes them.
        members: String,
    },
}

/// Checks the members that `--initial-cluster` lists, without resolving names. Members that are
/// still to be discovered are not checked.
///
/// # Errors
/// [`MembersError`].
pub fn check_members(config: &Config) -> Result<(), MembersError> {
    match &config.bootstrap {
        Bootstrap::Listed { fault: None } => {}
        Bootstrap::Listed { fault: Some(fault) } => {
            return Err(MembersError::Unreadable(fault.clone()));
        }
        Bootstrap::Srv(_) | Bootstrap::Registry(_) => return Ok(()),
    }
    own_urls(config)?;
    check_unique_urls(config, "initial cluster")
}

/// The URLs that the initial cluster has for this member.
///
/// # Errors
/// [`MembersError::NotListed`].
pub fn own_urls(config: &Config) -> Result<&[String], MembersError> {
    let own = config.initial_cluster.iter().find(|(name, _)| *name == config.name);
    own.map(|(_, urls)| urls.as_slice()).ok_or_else(|| MembersError::NotListed(config.name.clone()))
}

/// Checks that no URL of the initial cluster is listed twice. `cluster` names it in the error.
///
/// # Errors
/// [`MembersError::DuplicateUrl`].
pub fn check_unique_urls(config: &Config, cluster: &'static str) -> Result<(), MembersError> {
    let mut all: Vec<&String> = config.initial_cluster.iter().flat_map(|(_, urls)| urls).collect();
    let count = all.len();
    all.sort();
    all.dedup();
    if all.len() != count {
        let members = format_members(&config.initial_cluster);
        return Err(MembersError::DuplicateUrl { cluster, members });
    }
    Ok(())
}

/// The members as `name=url,name=url`, sorted.
#[must_use]
pub fn format_members(members: &[(String, Vec<String>)]) -> String {
    let mut pairs: Vec<String> = members
        .iter()
        .flat_map(|(name, urls)| urls.iter().map(move |url| format!("{name}={url}")))
        .collect();
    pairs.sort();
    pairs.join(",")
}
