//! An embedded server's metrics reach the program's recorder.

use super::{config_with, eventually, put, start_as};
use drystone_api::etcdserverpb::kv_client::KvClient;
use drystone_server::metrics::{
    self, Counter, Gauge, Histogram, HistogramFn, Key, KeyName, Metadata, Recorder, SharedString,
    Unit,
};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The series of the member "embedded" by name, whatever their other labels are.
static CELLS: Mutex<BTreeMap<String, Arc<AtomicU64>>> = Mutex::new(BTreeMap::new());

fn cell(key: &Key) -> Arc<AtomicU64> {
    if !key.labels().any(|label| (label.key(), label.value()) == ("member_name", "embedded")) {
        return Arc::default();
    }
    CELLS.lock().entry(key.name().to_owned()).or_default().clone()
}

fn value(name: &str) -> Option<u64> {
    CELLS.lock().get(name).map(|cell| cell.load(Ordering::Relaxed))
}

struct Observations(Arc<AtomicU64>);

impl HistogramFn for Observations {
    fn record(&self, _: f64) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

struct Cells;

impl Recorder for Cells {
    fn describe_counter(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_gauge(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_histogram(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn register_counter(&self, key: &Key, _: &Metadata<'_>) -> Counter {
        Counter::from_arc(cell(key))
    }

    fn register_gauge(&self, key: &Key, _: &Metadata<'_>) -> Gauge {
        Gauge::from_arc(cell(key))
    }

    fn register_histogram(&self, key: &Key, _: &Metadata<'_>) -> Histogram {
        Histogram::from_arc(Arc::new(Observations(cell(key))))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn counters_histograms_and_sampled_gauges_reach_the_recorder_without_a_scrape() {
    metrics::set_global_recorder(Cells).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let (server, channel) = start_as(config_with(folder.path(), &["--name=embedded"])).await;
    let mut kv = KvClient::new(channel);
    for key in ["a", "b", "c"] {
        kv.put(put(key, "value")).await.unwrap();
    }

    let gauge = |name| value(name).map(f64::from_bits);
    eventually(|| async { (gauge("etcd_debugging_mvcc_keys_total") == Some(3.0)).then_some(()) })
        .await;
    assert_eq!(gauge("etcd_server_has_leader"), Some(1.0));
    assert_eq!(value("etcd_mvcc_put_total"), Some(3));
    assert!(value("etcd_disk_wal_fsync_duration_seconds").unwrap() >= 3);
    assert_eq!(value("process_resident_memory_bytes"), None);

    let scrape = super::metrics::scrape(server.client_addresses()[0]).await;
    assert_eq!(scrape.value("etcd_mvcc_put_total", &[]), Some(3.0));
    server.stop().await;
    assert_eq!(gauge("etcd_server_is_leader"), Some(0.0));

    // Dropping a server stops it too.
    let folder = tempfile::tempdir().unwrap();
    let (server, _) = start_as(config_with(folder.path(), &["--name=embedded"])).await;
    eventually(|| async { (gauge("etcd_server_is_leader") == Some(1.0)).then_some(()) }).await;
    drop(server);
    assert_eq!(gauge("etcd_server_is_leader"), Some(0.0));
    assert_eq!(gauge("etcd_server_has_leader"), Some(0.0));
}
