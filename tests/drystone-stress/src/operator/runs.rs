//! The start and the end of a run.

use super::cluster::{Operator, Setup};
use super::plan::Security;
use super::property::Property;
use super::security::Certificates;
use crate::report::{Report, Run};
use anyhow::{Context as _, ensure};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Clients go on for this long after a violation, because one bug often breaks several promises.
const AFTERMATH: Duration = Duration::from_secs(4);

impl Operator {
    /// Starts a cluster, and works on it. After a failure the result has the steps so far, and the
    /// files are kept.
    pub(super) async fn run(
        setup: Setup,
        seed: u64,
        work: impl AsyncFnOnce(&mut Operator) -> anyhow::Result<String>,
    ) -> Run {
        let begun = Instant::now();
        let mut kept = None;
        let run = async {
            let dir = tempfile::Builder::new().prefix("drystone-operator-").tempdir();
            let dir = dir.context("cannot make a temporary directory")?;
            let certificates = match setup.options.security {
                Security::Open => Certificates::default(),
                _ => Certificates::create(dir.path()),
            };

            let mut operator =
                Operator::found(setup, 0, dir.path().to_owned(), certificates, begun)?;
            let mut seen = work(&mut operator).await;
            if operator.check_promises(&[]).is_err() {
                sleep(AFTERMATH).await;
            }
            // This has the last segment checked.
            operator.load.shutdown().await;
            let has_checked = operator.clients.count("requests in segments") > 0;
            if seen.is_ok() && operator.setup.load.records_segments && !has_checked {
                seen = Err(anyhow::anyhow!("no request was checked for linearizability"));
            }
            if let Err(broken) = operator.check_promises(&[]) {
                let is_other =
                    |it: &anyhow::Error| it.downcast_ref() != Some(&Property::RightAnswers);
                seen = Err(match seen.err().filter(is_other) {
                    Some(other) => anyhow::anyhow!("{broken:#}; and then {other:#}"),
                    None => broken,
                });
            }
            // Volumes are unmounted before their directory is removed.
            let journal = operator.journal.join("\n");
            drop(operator);
            kept = seen.is_err().then(|| dir.keep());
            seen.map_err(|error| anyhow::anyhow!("{error:#}\n{journal}\n"))
        };
        let seen = run.await.map_err(|error| format!("{error:#}"));
        Run { seed, seen, took: begun.elapsed(), kept }
    }

    /// The same for work that fills in a report.
    pub(super) async fn report(
        setup: Setup,
        work: impl AsyncFnOnce(&mut Operator, &mut Report) -> anyhow::Result<()>,
    ) -> anyhow::Result<Report> {
        let mut report = Report::default();
        let run = Operator::run(setup, 0, async |operator| {
            operator.until_all_serve().await?;
            work(operator, &mut report).await?;
            ensure!(report.faults.is_empty(), "after these steps:");
            Ok(String::new())
        });

        let Run { seen, kept, .. } = run.await;
        report.faults.extend(seen.err());
        report.kept = kept;
        report.save().map(|()| report)
    }
}
