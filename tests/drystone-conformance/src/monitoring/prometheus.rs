//! Prometheus as a process of this run, and promtool.

use crate::web;
use anyhow::{Context as _, bail};
use drystone_process::{Process, free_ports};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;
use tokio::time::Instant;

/// Limit on its start.
const READY_MAX: Duration = Duration::from_secs(60);
/// The job that scrapes the members.
pub(super) const JOB: &str = "drystone";
const PAUSE: Duration = Duration::from_millis(100);

/// A rule as Prometheus reports it.
#[derive(Clone, Debug)]
pub(super) struct Rule {
    pub(super) name: String,
    pub(super) query: String,
    pub(super) state: String,
    pub(super) health: String,
}

/// A Prometheus that ends with this value.
#[derive(Debug)]
pub(super) struct Prometheus {
    address: String,
    process: Process,
    _dir: TempDir,
}

impl Prometheus {
    /// Starts one that scrapes `targets` every second, as the job [`JOB`], and evaluates
    /// `rules` as often.
    pub(super) async fn start(rules: &Path, targets: &[&str]) -> anyhow::Result<Self> {
        let dir = tempfile::tempdir().context("no temporary directory")?;
        let rules = rules.canonicalize().context("the rules are not there")?;
        let config = serde_json::json!({
            "global": { "scrape_interval": "1s", "evaluation_interval": "1s" },
            "rule_files": [rules],
            "scrape_configs": [
                { "job_name": JOB, "static_configs": [{ "targets": targets }] }
            ],
        });
        // JSON is YAML.
        let path = dir.path().join("prometheus.yaml");
        std::fs::write(&path, config.to_string()).context("cannot write its configuration")?;
        let port = free_ports(1).context("no free port")?[0];
        let address = format!("127.0.0.1:{port}");

        let mut command = Command::new("prometheus");
        command
            .arg(format!("--config.file={}", path.display()))
            .arg(format!("--storage.tsdb.path={}", dir.path().join("data").display()))
            .arg(format!("--web.listen-address={address}"))
            .arg("--log.level=error");
        let process = Process::start(&mut command, &dir.path().join("log"))
            .context("cannot start prometheus")?;
        let prometheus = Self { address, process, _dir: dir };
        prometheus.ready().await?;
        Ok(prometheus)
    }

    async fn ready(&self) -> anyhow::Result<()> {
        let end = Instant::now() + READY_MAX;
        loop {
            let rules = match web::get(&self.address, "/-/ready").await {
                Ok(_) => self.rules().await.unwrap_or_default(),
                Err(_) => Vec::new(),
            };
            if !rules.is_empty() {
                return Ok(());
            }
            if Instant::now() > end {
                bail!("prometheus is not ready after {READY_MAX:?}: {}", self.process.log());
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// The values that a query gives now.
    pub(super) async fn query(&self, query: &str) -> anyhow::Result<Vec<f64>> {
        let path = format!("/api/v1/query?query={}", utf8_percent_encode(query, NON_ALPHANUMERIC));
        let answer = self.get(&path).await.with_context(|| format!("cannot query {query}"))?;
        let results = answer["data"]["result"].as_array().cloned().unwrap_or_default();
        let value = |result: &Value| result["value"][1].as_str().and_then(|text| text.parse().ok());
        Ok(results.iter().filter_map(value).collect())
    }

    /// All rules with their states.
    pub(super) async fn rules(&self) -> anyhow::Result<Vec<Rule>> {
        let answer = self.get("/api/v1/rules").await?;
        let groups = answer["data"]["groups"].as_array().cloned().unwrap_or_default();
        let rules = groups.iter().filter_map(|group| group["rules"].as_array()).flatten();
        let text = |rule: &Value, key: &str| rule[key].as_str().unwrap_or_default().to_owned();
        let rule = |rule: &Value| Rule {
            name: text(rule, "name"),
            query: text(rule, "query"),
            state: text(rule, "state"),
            health: text(rule, "health"),
        };
        Ok(rules.map(rule).collect())
    }

    async fn get(&self, path: &str) -> anyhow::Result<Value> {
        let answer: Value = serde_json::from_str(&web::get(&self.address, path).await?)?;
        if answer["status"] != "success" {
            bail!("prometheus answered {answer}");
        }
        Ok(answer)
    }
}

/// promtool.
pub(super) mod tool {
    use anyhow::{Context as _, ensure};
    use std::path::Path;
    use std::process::Command;

    /// Whether Prometheus and promtool are installed.
    pub(in super::super) fn is_there() -> bool {
        ["prometheus", "promtool"].iter().all(|name| {
            let output = Command::new(name).arg("--version").output();
            output.is_ok_and(|output| output.status.success())
        })
    }

    /// Checks the rules in a folder, and runs their tests.
    pub(in super::super) fn check(dir: &Path) -> anyhow::Result<()> {
        for args in [["check", "rules", "alerts.yaml"], ["test", "rules", "alerts_test.yaml"]] {
            let output = Command::new("promtool")
                .args(args)
                .current_dir(dir)
                .output()
                .context("cannot run promtool")?;
            let printed = [&output.stdout[..], &output.stderr[..]].concat();
            let printed = String::from_utf8_lossy(&printed).into_owned();
            ensure!(output.status.success(), "promtool {}: {printed}", args.join(" "));
        }
        Ok(())
    }
}
