//! Discovers the members of a new cluster and validates the member list.

mod registry;
mod srv;
mod urls;

pub use urls::{same_text, same_urls};

use anyhow::{Context, anyhow, bail};
use drystone_config::{
    Bootstrap, ClusterState, Config, check_members, check_unique_urls, format_members, own_urls,
};
use drystone_member::Founding;
use std::pin::Pin;

/// Sets the members of the cluster in `config` by the configured discovery, and checks that this
/// member is among them. Only for a member without a log: later starts ignore these flags.
///
/// # Errors
/// Discovery failed, or the list is invalid. The texts are etcd's.
pub async fn find_members(config: &mut Config) -> anyhow::Result<()> {
    boxed_search(config).await
}

/// An async body is compiled again by each crate that awaits it. This is compiled only here.
#[inline(never)]
fn boxed_search(
    config: &mut Config,
) -> Pin<Box<dyn Future<Output = anyhow::Result<()>> + Send + '_>> {
    Box::pin(search(config))
}

async fn search(config: &mut Config) -> anyhow::Result<()> {
    match config.bootstrap.clone() {
        Bootstrap::Listed { .. } => {
            check_members(config)?;
            check_advertised(config).await
        }
        Bootstrap::Srv(srv) => {
            let found = srv::members(&srv, config).await;
            config.initial_cluster = found.context("error setting up initial cluster")?;
            check_unique_urls(config, "initial cluster")?;
            // The cluster uses the host names from DNS for this member.
            config.initial_advertise_peer_urls = own_urls(config)?.to_vec();
            Ok(())
        }
        Bootstrap::Registry(registry) => {
            if config.initial_cluster_state == ClusterState::Existing {
                bail!("discovery URL should not be set when joining existing initial cluster");
            }
            // The token makes the cluster unique, since all ids depend on it.
            config.initial_cluster_token.clone_from(&registry.token);
            let own = vec![(config.name.clone(), config.initial_advertise_peer_urls.clone())];
            let id = Founding::new(&own, &registry.token)?.id_of(&config.name);
            let id = id.context("internal error: this member is missing from its own cluster")?;
            let found = registry::join(&registry, id, &format_members(&own)).await;
            let found = found.map_err(anyhow::Error::from);
            config.initial_cluster =
                found.map_err(|error| anyhow!("failed to join discovery cluster ({error:#})"))?;
            own_urls(config)?;
            check_unique_urls(config, "discovery cluster")?;
            Ok(())
        }
    }
}

/// The URLs that this member has in the cluster must be those that it advertises.
async fn check_advertised(config: &Config) -> anyhow::Result<()> {
    let listed = own_urls(config)?;
    let advertised = &config.initial_advertise_peer_urls;
    if same_text(advertised, listed) {
        return Ok(());
    }
    let Err(reason) = same_urls(advertised, listed).await else { return Ok(()) };
    let without = |urls: &[String], others: &[String], prefix: &str| {
        let missing = urls.iter().filter(|url| !others.contains(url));
        missing.map(|url| format!("{prefix}{url}")).collect::<Vec<_>>().join(",")
    };
    let missing = without(listed, advertised, &format!("{}=", config.name));
    if !missing.is_empty() {
        bail!(
            "--initial-cluster has {missing} but missing from --initial-advertise-peer-urls={} \
             ({reason})",
            advertised.join(",")
        );
    }
    bail!(
        "--initial-advertise-peer-urls has {} but missing from --initial-cluster={}",
        without(advertised, listed, ""),
        format_members(&[(config.name.clone(), listed.to_vec())])
    )
}

#[cfg(test)]
mod tests;
