//! `ctl top`.

use super::{Site, drystone};
use drystone_client::etcdserverpb::WatchCreateRequest;
use drystone_client::{Client, Config, WatchOptions};
use std::time::Duration;
use tokio::task::JoinSet;

#[tokio::test(flavor = "multi_thread")]
async fn one_measurement_names_a_greedy_client_among_a_thousand() {
    drystone_cluster::process::raise_descriptors();
    let (site, mut clients) = (Site::start(&drystone(), &[]).await, JoinSet::new());
    site.kv.put("/greedy/list/all", vec![7; 100_000]).await.unwrap();
    for n in 0..1_000 {
        let kv =
            Client::connect(Config::parse(site.cluster.endpoints()).unwrap()).await.unwrap().kv();
        let (key, pause) = if n == 999 {
            ("/greedy/list/all".to_owned(), 0)
        } else {
            (format!("/calm/{n}"), 2_000 + 7 * n)
        };
        clients.spawn(async move {
            loop {
                let _ = kv.get(&key).await;
                tokio::time::sleep(Duration::from_millis(pause)).await;
            }
        });
    }
    site.run("ctl top --once --limit 1 -w json --sort-by bytes > load");
    let first = |kind, field| site.records("cat load #", kind, &[field])[0][0].clone();
    assert_eq!(
        ["key", "prefix", "method"].map(|it| first(it, it)),
        ["/greedy/list/all", "/greedy/list/", "Range"]
    );
    assert_eq!(first("connection", "bytes_per_second"), first("key", "bytes_per_second"));
    assert!(first("connection", "connection").as_str().unwrap().starts_with("127.0.0.1:"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watcher_that_does_not_read_lags() {
    let site = Site::start(&drystone(), &[]).await;
    let mut watches = ["/quiet", "/stalled"].map(|key| {
        let request = WatchCreateRequest { key: key.into(), ..Default::default() };
        site.cluster
            .client()
            .watch(request, WatchOptions { created_notify: true, ..Default::default() })
    });
    for watch in &mut watches {
        watch.next().await.unwrap();
    }
    for _ in 0..40 {
        site.kv.put("/stalled", vec![0; 1 << 20]).await.unwrap();
    }
    let streams = site.records("ctl top --once", "watch_stream", &["watched_key", "lag_revisions"]);
    assert!(
        streams[0][0] == "/stalled" && (10..40).contains(&streams[0][1].as_i64().unwrap()),
        "{streams}"
    );
    assert_eq!(streams[1], serde_json::json!(["/quiet", 0]));
}

#[tokio::test(flavor = "multi_thread")]
async fn on_a_terminal_it_fits_the_screen_and_q_ends_it() {
    let site = Site::start(&drystone(), &[]).await;
    let screen = site.run(
        r#"drystone ctl put /hot/key v; while :; do drystone ctl get /hot/key; done > load & trap "kill $!" EXIT
        soon() { timeout 60 bash -c "until grep -qs '$1' screen; do sleep 0.1; done"; }
        (soon 127.0.0.1; printf '\r'; soon Range; printf q) | timeout 120 script -qefc 'stty rows 24 cols 80; drystone ctl top' screen"#,
    );
    let row = |sequence: &str| sequence.split_once('H')?.0.split_once(';')?.0.parse::<u32>().ok();
    assert_eq!(screen.split("\x1b[").filter_map(row).max(), Some(24), "{screen}");
    assert!(screen.contains("\x1b[?1049l"), "the terminal is given back: {screen}");
}

#[tokio::test(flavor = "multi_thread")]
async fn each_signal_that_ends_it_gives_the_terminal_back() {
    let site = Site::start(&drystone(), &[]).await;
    for signal in ["HUP", "QUIT", "TERM"] {
        let screen = site.run(&format!(
            r#"soon() {{ timeout 60 bash -c "until grep -qs '$1' screen; do sleep 0.1; done"; }}; rm -f screen
            (soon calls; kill -{signal} $(cat pid); soon 1049l) |
                timeout 120 script -qefc 'stty rows 24 cols 80; echo $$ > pid; exec drystone ctl top' screen"#
        ));
        assert!(screen.contains("\x1b[?1049l"), "{signal}: {screen}");
    }
}
