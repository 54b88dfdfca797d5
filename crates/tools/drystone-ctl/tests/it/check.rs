//! `check` with a server in memory.

use crate::fake::{Fake, put};
use crate::line;

const METRICS: &str = "process_resident_memory_bytes 1048576\n";

#[tokio::test]
async fn a_prefix_with_keys_is_refused() {
    let fake = Fake::start().await;
    fake.write([put("p/1", "", 0)]);
    for check in ["perf", "datascale"] {
        let args = format!("check {check} --prefix p/ --endpoints {}", fake.address);
        let message =
            "Error: prefix \"p/\" has keys. Delete with 'etcdctl del --prefix p/' first\n";
        assert_eq!(line(&args).await, (3, String::new(), message.to_owned()));
    }
    assert_eq!(fake.state().texts().len(), 1);
}

#[tokio::test]
async fn memory_that_cannot_be_read() {
    let fake = Fake::start().await;
    let (code, out, err) = line(&format!("check datascale --endpoints {}", fake.address)).await;
    let expected = "could not find: process_resident_memory_bytes\n\
                    FAIL: Could not read process_resident_memory_bytes before the put operations.\n";
    assert_eq!((code, out.as_str(), err.as_str()), (1, expected, ""));
    assert_eq!(fake.state().revision, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn datascale_writes_all_pairs_and_removes_them() {
    let fake = Fake::start().await;
    fake.write([put("other", "", 0)]);
    fake.state().metrics = METRICS.to_owned();
    let address = &fake.address;
    let args = format!("check datascale --auto-compact --auto-defrag --endpoints {address}");
    let (code, out, err) = line(&args).await;
    let lines = format!(
        "Start data scale check for work load [10000 key-value pairs, 1024 bytes per key-value, \
         50 concurrent clients].\n\
         Compacting with revision 10003\nCompacted with revision 10003\n\
         Defragmenting \"{address}\"\nDefragmented \"{address}\"\n\
         PASS: Approximate system memory used : 0.00 MB.\n"
    );
    assert_eq!((code, out, err), (0, lines, String::new()));
    assert_eq!(fake.state().texts(), [("other".to_owned(), String::new())]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes a minute"]
async fn perf_passes_with_a_fast_server() {
    let fake = Fake::start().await;
    let (code, out, err) = line(&format!("check perf --endpoints {}", fake.address)).await;
    assert_eq!((code, err.as_str()), (0, ""), "{out}");
    assert!(out.starts_with("PASS: Throughput is 15") && out.ends_with("\nPASS\n"), "{out}");
    assert_eq!(fake.state().texts(), []);
}
