//! A member that is restarted more often than its background tasks run.

use super::founded;
use std::time::{Duration, Instant};

#[test]
fn history_is_compacted_although_restarts_come_sooner_than_the_retention() {
    const RETENTION: Duration = Duration::from_secs(8);
    let flags = ["--auto-compaction-retention=8s"];
    let began = Instant::now();
    let mut site = founded(&flags);
    site.ask(0, "put old newer");

    for _ in 0..20 {
        std::thread::sleep(RETENTION / 3);
        if site.ctl(0, "get old --rev 2").is_err_and(|error| error.contains("compacted")) {
            assert!(began.elapsed() >= RETENTION);
            return;
        }
        site.terminate(0);
        site.start(0, &[0], &flags);
        site.ask(0, "get old");
    }
    panic!("nothing was compacted: {}", site.log(0));
}
