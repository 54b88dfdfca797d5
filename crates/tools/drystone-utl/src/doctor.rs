//! `doctor`: what would go wrong once the server runs.

mod backup;
mod machine;
mod service;

use crate::failure::Failure;
use crate::offline::workspace;
use crate::print::{Format, lines};
use clap::Args;
use drystone_admin::findings::{Severity, findings};
use drystone_admin::local;
use drystone_common::text::one_line;
use drystone_config::{Config, Invocation, NoteLevel, parse_process};
use drystone_datadir::DataDir;
use drystone_types::LogIndex;
use serde_json::json;
use std::time::{Duration, SystemTime};

/// Warn of certificates that expire within this time.
const EXPIRY_WARNING: Duration = Duration::from_secs(30 * 24 * 3600);

#[derive(Debug, Args)]
pub(crate) struct Doctor {
    /// The server's flags, such as --config-file=/etc/drystone/drystone.yaml. ETCD_* environment
    /// variables also apply.
    #[arg(value_name = "FLAGS", trailing_var_arg = true, allow_hyphen_values = true)]
    flags: Vec<String>,
}

/// The result of one check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
enum State {
    #[strum(serialize = "ok")]
    Good,
    /// It works, but should be changed.
    Warning,
    /// The server will not start, or will lose data or availability.
    Problem,
}

/// What was found.
struct Finding {
    about: &'static str,
    state: State,
    text: String,
}

impl Finding {
    fn new(about: &'static str, state: State, text: impl Into<String>) -> Self {
        Self { about, state, text: text.into() }
    }
}

pub(crate) fn run(args: &Doctor, format: Format) -> anyhow::Result<()> {
    let environment = drystone_archive::Archive::environment();
    let settings = match parse_process(args.flags.clone(), environment) {
        Ok(Invocation::Run(settings)) => settings,
        Ok(Invocation::Print(_)) => {
            return Err(Failure::arguments(
                "doctor expects the flags that the server will be started with",
            ));
        }
        Err(error) => return Err(Failure::arguments(&error.message)),
    };
    let config = settings.config();
    let warnings = settings.notes().iter().filter(|note| note.level == NoteLevel::Warn);
    let mut findings: Vec<Finding> =
        warnings.map(|note| Finding::new("configuration", State::Warning, &note.message)).collect();
    if findings.is_empty() {
        findings.push(Finding::new(
            "configuration",
            State::Good,
            "no deprecated or risky settings",
        ));
    }
    findings.push(data(config));
    findings.extend(machine::check(config, &args.flags)?);
    findings.extend(service::check(&settings));
    findings.extend(certificates(config, SystemTime::now()));
    findings.extend(backup::check(config));
    findings.extend(cluster(config)?);
    lines(&findings.iter().map(|finding| finding.render(format)).collect::<String>())?;
    let problems = findings.iter().filter(|finding| finding.state == State::Problem).count();
    if problems > 0 {
        anyhow::bail!("problems found: {problems}");
    }
    Ok(())
}

impl Finding {
    fn render(&self, format: Format) -> String {
        let state = <&str>::from(self.state);
        let Self { about, text, .. } = self;
        match format {
            Format::Json => format!("{}\n", json!({"state": state, "check": about, "text": text})),
            _ => format!("{state:<8} {about}: {}\n", one_line(text)),
        }
    }
}

/// The existing data, if any.
fn data(config: &Config) -> Finding {
    let about = "data";
    let dir = config.data_dir.display();
    if !config.data_dir.join("member").exists() {
        return Finding::new(about, State::Good, format!("{dir} has no data yet"));
    }
    let read = || {
        let found = DataDir::open(&config.data_dir, config.wal_dir.as_deref())?;
        let workspace = workspace(&config.data_dir, &std::env::temp_dir())?;
        let log = found.log(LogIndex(u64::MAX))?;
        // Fails if this program is too old for the data.
        drystone_datadir::storage_version(&*found.copy_store(&log, &workspace.path("store"))?)?;
        anyhow::Ok(found.member())
    };
    match read() {
        Ok(member) => {
            let text = format!("{dir} belongs to member {member}, and this version can read it");
            Finding::new(about, State::Good, text)
        }
        Err(error) => Finding::new(about, State::Problem, format!("{error:#}")),
    }
}

/// What `cluster status` finds, if the member is running. None of it stops the server from starting.
fn cluster(config: &Config) -> anyhow::Result<Vec<Finding>> {
    const ABOUT: &str = "cluster";
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let Ok(survey) = runtime.block_on(local::ask(&config.data_dir, local::Request::Survey)) else {
        return Ok(Vec::new());
    };

    let mut found = Vec::from_iter(findings(&survey).into_iter().map(|it| {
        let state = if it.severity == Severity::Notice { State::Good } else { State::Warning };
        Finding::new(ABOUT, state, format!("{} [{}]", it.text, it.check.name()))
    }));
    found.extend(found.is_empty().then(|| Finding::new(ABOUT, State::Good, "it is healthy")));
    Ok(found)
}

fn certificates(config: &Config, now: SystemTime) -> Vec<Finding> {
    const ABOUT: &str = "certificates";
    let expiries = match drystone_config::certificates(config) {
        Ok(expiries) if expiries.is_empty() => {
            return vec![Finding::new(ABOUT, State::Good, "none are configured")];
        }
        Ok(expiries) => expiries,
        Err(error) => return vec![Finding::new(ABOUT, State::Problem, format!("{error:#}"))],
    };
    let finding = |(name, at): (String, SystemTime)| match at.duration_since(now) {
        Err(_) => Finding::new(ABOUT, State::Problem, format!("{name} has expired; replace it")),
        Ok(left) => {
            let state = if left < EXPIRY_WARNING { State::Warning } else { State::Good };
            let days = left.as_secs() / (24 * 3600);
            Finding::new(ABOUT, state, format!("{name} expires in {days} days"))
        }
    };
    expiries.into_iter().map(finding).collect()
}
