//! `drystone grpc-proxy start`: a proxy that speaks etcd's API on both sides.

mod batch;
mod cache;
mod flags;
mod identity;
mod kv;
mod lease;
mod lease_owners;
mod listener;
mod locks;
mod members;
mod methods;
mod namespace;
mod pages;
mod router;
mod settings;
mod upstream;
mod watch;

use crate::usage::Program;
use crate::{listen, process};
use anyhow::bail;
use drystone_net::address::unescape_zone;
use drystone_tls::Acceptor;
use flags::Flags;
use std::process::ExitCode;
use std::sync::Arc;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

const PROGRAM: Program = Program {
    name: "grpc-proxy",
    group_about: "Run a gRPC proxy that merges watches, caches reads and can prefix keys",
    about: "Start the gRPC proxy",
    examples: EXAMPLES,
};

const EXAMPLES: &str = "\
Examples:
  # Proxy a three-member cluster on 127.0.0.1:23790
  drystone grpc-proxy start --endpoints=10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379

  # Confine clients to the keys under app/
  drystone grpc-proxy start --endpoints=10.0.0.1:2379 --namespace=app/";

/// The command for shell completion and manual pages.
pub fn describe() -> clap::Command {
    PROGRAM.describe::<Flags>()
}

/// Runs `drystone grpc-proxy`. `args` follow that name.
pub fn run(args: Vec<String>) -> ExitCode {
    match PROGRAM.parse::<Flags>(&args) {
        Ok(flags) => {
            drystone_logging::start_on_stderr(flags.debug);
            process::run(async move |stop| serve(flags, stop).await)
        }
        Err(code) => code,
    }
}

async fn serve(flags: Flags, stop: tokio::sync::watch::Receiver<bool>) -> anyhow::Result<()> {
    let advertised = settings::advertised(&flags)?;
    let tls = settings::serving(&flags)?.map(|tls| Acceptor::new(&tls)).transpose()?;
    let config = settings::connecting(&flags).await?;
    let connector = settings::connector(&config)?;
    let upstream = Arc::new(upstream::Upstream::new(config, connector)?);

    let namespace = namespace::Namespace::new(&flags.namespace);
    let cache: Arc<cache::Cache> = Arc::default();
    let newest = flags.experimental_serializable_ordering.then(Arc::default);
    let leases = Arc::new(lease_owners::LeaseOwners::new(upstream.clone(), namespace.clone()));
    let kv = kv::KvService {
        upstream: upstream.clone(),
        namespace: namespace.clone(),
        leases: leases.clone(),
        cache: cache.clone(),
        newest,
    };
    let watch = watch::WatchService::new(upstream.clone(), namespace.clone());
    let lease = lease::LeaseService {
        upstream: upstream.clone(),
        namespace: namespace.clone(),
        owners: leases.clone(),
        cache,
    };
    let locks = locks::LockService { upstream: upstream.clone(), namespace, leases };
    let router = router::Router::new(kv, watch.clone(), lease, locks, advertised.clone());

    let pages = pages::Pages { upstream: upstream.clone(), router: router.clone(), watch };
    let http2 = settings::http2(&flags);
    let room = Arc::new(Semaphore::new(process::connections_max(1)));
    let service = listener::Service { router: Some(router), pages, tls, http2, room };

    let mut serving = JoinSet::new();
    let metrics = &flags.metrics_addr;
    if !metrics.is_empty() {
        let service = metrics_service(metrics, &service)?;
        let (_, address) = metrics.split_once("://").unwrap_or(("", metrics));
        let address = listen::resolve(&unescape_zone(address.trim_end_matches('/')))?;
        serving.spawn(listener::serve(listen::bind(address)?, service, stop.clone()));
    }

    let address = flags.listen_addr.as_str();
    serving.spawn(listener::serve(listen::bind(listen::resolve(address)?)?, service, stop));
    tracing::info!(address, "started gRPC proxy");
    drystone_go::process::notify_ready();

    let mut background = JoinSet::new();
    let interval = flags.endpoints_auto_sync_interval;
    if !interval.is_zero() {
        let upstream = upstream.clone();
        background.spawn(async move { upstream.follow_members(interval).await });
    }
    background.spawn(async move { advertised.register(upstream).await });
    while serving.join_next().await.is_some() {}
    Ok(())
}

/// The service for `--metrics-addr`. It has no router, so that port gives no access to keys.
fn metrics_service(url: &str, main: &listener::Service) -> anyhow::Result<listener::Service> {
    let is_secure = url.starts_with("https://");
    if is_secure && main.tls.is_none() {
        bail!("cannot listen on TLS for {url}: KeyFile and CertFile are not presented");
    }
    let tls = if is_secure { main.tls.clone() } else { None };
    Ok(listener::Service { router: None, tls, ..main.clone() })
}
