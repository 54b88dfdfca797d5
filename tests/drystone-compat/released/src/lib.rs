//! The names that the last release's documentation shows, but its examples do not use. Nothing calls these functions.

use std::time::Duration;

type Outcome = Result<(), Box<dyn std::error::Error>>;

const TTL: Duration = Duration::from_secs(10);

pub mod client {
    use super::{Outcome, TTL};
    pub use drystone_client::discover_endpoints;
    use drystone_client::{
        BlockingClient, Client, Config, Error, ErrorKind, Event, Isolation, JsonValue as _, Keys,
        Kv, Tls, TryStreamExt as _, etcdserverpb, rustls,
    };

    pub async fn connections(handshakes: rustls::ClientConfig) -> Outcome {
        let mut config = Config::parse(["a:1"])?.with_password("a", "b").with_timeout(TTL);
        config.tls = None;
        let tls = Tls::default().ca_pem("ca").identity_pem("certificate", "key");
        Client::connect_with_tls(config.clone(), tls).await?;
        Client::connect_with_tls(config.clone(), Tls::from_rustls(handshakes)).await?;

        let client = Client::new(config)?.with_timeout(TTL);
        client.sync_endpoints_every(TTL);
        BlockingClient::new(client)?;
        Ok(())
    }

    pub async fn members(client: Client, listed: etcdserverpb::Member) -> Outcome {
        let member = client.member(&listed.client_urls()[0])?;
        member.status(Default::default()).await?;
        member.hash(Default::default()).await?;
        member.defragment(Default::default()).await?;
        member.move_leader(Default::default()).await?;
        member.snapshot().await?;
        Ok(())
    }

    pub async fn keys(kv: Kv, event: Event) -> Outcome {
        let kv = kv.with_timeout(TTL);
        let revision: i64 = kv.put("a", "1").timeout(TTL).await?.revision();
        kv.range(Keys::prefix("a")).pages(10).try_next().await?;
        kv.list_watch(Keys::prefix("a")).try_next().await?;
        kv.cache("a", 1 << 20).await?.changed(revision).await;
        let _ = kv.txn().await?.range(0);

        kv.put_json("a", &1_u64)?.await?;
        kv.get_json::<u64>("a").await?;
        if let Some(pair) = event.pair() {
            pair.value_str()?;
            pair.json::<u64>()?;
        }

        kv.stm(Isolation::Serializable, |stm| async move { stm.get("a").await }).await?;
        let deleted: Result<_, Error> = kv.delete(Keys::prefix(event.key())).await;
        assert!(!deleted.is_err_and(|error| error.kind() == ErrorKind::Indeterminate));
        Ok(())
    }

    pub async fn recipes(kv: Kv) -> Outcome {
        let session = kv.patient_session(TTL).await?;
        session.try_lock("a").await?;
        session.read_lock("a").await?.unlock().await?;
        session.write_lock("a").await?.unlock().await?;
        let _barrier = session.enter_barrier("a", 2).await?;
        let _ = kv.barrier("a");
        let _ = kv.queue("a");

        session.campaign("a", "me").await?.lost().await;
        kv.current_leader("a").await?;
        kv.observe_leader("a").try_next().await?;
        Ok(())
    }

    pub async fn services(kv: Kv) -> Outcome {
        let service = kv.service("greeter");
        service.register("10.0.0.7:50051", TTL).await?.deregister().await?;
        service.channel().await?;
        service.channel_with(|_instance| Err("no endpoint".into())).await?;
        service.watch().try_next().await?;
        let _ = service.discover();
        Ok(())
    }
}

pub mod testing {
    use super::{Outcome, TTL};
    use drystone_testing::{Builder, Cluster, Fault, Host, Simulation};

    pub fn cluster() -> Outcome {
        let builder: Builder = Cluster::builder();
        let mut cluster = builder.on_disk().flag("--max-txn-ops=1").start()?;
        let _: &str = cluster.endpoint();
        cluster.pause(0);
        cluster.cut_off(0);
        cluster.resume(0);
        cluster.restart(0)?;
        Ok(())
    }

    pub fn simulation(simulation: Simulation) {
        let leader: usize = simulation.leader_index().unwrap_or(0);
        simulation.kill(leader, TTL);
        simulation.pause(leader, TTL);
        simulation.cut_off(leader, TTL);
        simulation.inject(Fault::PauseLeader { ms: 100 });

        let host: Host = simulation.host();
        let _ = host.channel(0);
    }
}

pub mod server {
    use super::Outcome;
    pub use drystone_server::start_logging;
    use drystone_server::{Server, Settings, Storage};
    use std::process::ExitCode;
    use std::sync::Arc;

    pub async fn with_another_store(settings: Settings, storage: Arc<dyn Storage>) -> Outcome {
        Server::builder(settings).storage(storage).start().await?;
        Ok(())
    }

    pub fn as_a_process() -> ExitCode {
        drystone_server::run(std::env::args().skip(1))
    }
}

pub mod log {
    use super::Outcome;
    use drystone_raft::Replica;
    use drystone_raft_wal::{DurableReplica, MemberId, StateMachine};
    use drystone_types::{ClusterId, ConfState, HardState, LogIndex, Revision, Term};
    use drystone_wal::{Config, Disk, FsDisk, Identity, Wal};
    use std::path::Path;
    use std::sync::Arc;

    pub fn wal(dir: &Path) -> Outcome {
        let disk: Arc<dyn Disk> = Arc::new(FsDisk);
        drystone_wal::testing::suite(&*disk, dir);

        let identity = Identity { cluster: ClusterId(1), member: MemberId(1) };
        let (mut wal, found) = Wal::open(disk, dir, Config::default(), identity, LogIndex(0))?;
        let _ = (found.hard_state, found.start, &found.conf);
        let hard_state = HardState { term: Term(1), vote: MemberId(1), commit: LogIndex(1).next() };
        wal.append(&found.entries, Some(hard_state))?;
        Ok(())
    }

    pub fn raft(replica: &mut Replica) {
        if let Some(ready) = replica.ready() {
            let _ = (&ready.snapshot, &ready.entries, &ready.hard_state);
        }
        let _ = ConfState { voters: vec![replica.id()], learners: Vec::new() };
    }

    pub fn raft_wal<M: StateMachine>(replica: &mut DurableReplica<M>) -> Outcome {
        Ok(replica.transfer_leader(MemberId(2))?)
    }

    pub fn revision() -> Option<(Revision, bool)> {
        Revision::from_key(&Revision { main: 7, sub: 1 }.to_key(false))
    }
}

pub mod store {
    use super::Outcome;
    pub use drystone_auth::Policy;
    use drystone_auth::{Auth, Denied};
    pub use drystone_backend::testing::{kill_rounds, suite};
    use drystone_backend::{Backend, Batch, Table};
    pub use drystone_backend::{Change, Garbage};
    use drystone_watch::{Hub, StreamId, WatchId};
    use std::path::Path;
    use std::time::Duration;

    pub fn backend(backend: &dyn Backend, batch: &mut Batch, dir: &Path) -> Outcome {
        batch.clear();
        batch.delete(Table::Key, "a");
        backend.checkpoint(dir)?;
        let _ = (backend.size().allocated_bytes, backend.size().in_use_bytes);
        Ok(())
    }

    pub fn rocks(config: &drystone_rocks::Config) -> drystone_rocks::Config {
        *config
    }

    pub fn watch(hub: &mut Hub, stream: StreamId, watch: WatchId) -> Option<Duration> {
        if hub.accepts(stream) {
            hub.refuse(stream, "denied");
            hub.cancel(stream, watch);
            hub.request_progress(stream);
        }
        hub.next_tick()
    }

    pub fn auth() -> Result<Denied, drystone_backend::BackendError> {
        Auth::open(&drystone_backend::MemBackend::new())?;
        Ok(Denied::PermissionDenied)
    }

    pub fn bolt(file: std::fs::File) -> Outcome {
        if let Some(bucket) = drystone_bolt::Database::open(file)?.bucket(b"fruit")? {
            bucket.get(b"plum")?;
        }
        Ok(())
    }
}

pub mod protocols {
    use super::Outcome;
    use drystone_api::etcdserverpb::{RangeRequest, kv_client::KvClient};
    pub use drystone_api::limits;
    use drystone_http2::Event;

    pub async fn api() -> Outcome {
        let mut kv = KvClient::connect("http://127.0.0.1:2379").await?;
        kv.range(RangeRequest { key: "a".into(), ..Default::default() }).await?;
        Ok(())
    }

    pub fn http2(event: &Event<'_, ()>) -> bool {
        matches!(event, Event::Data { end: true, .. })
    }
}
