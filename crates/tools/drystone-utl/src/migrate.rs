//! `migrate`. Drystone's data has the same format for all versions that etcd's tools can migrate
//! between, so this only checks the arguments.

use crate::failure::Failure;
use crate::offline::open_within;
use anyhow::bail;
use clap::Args;
use std::path::PathBuf;
use std::time::Duration;

const MINOR_MIN: u64 = 5;
const MINOR_MAX: u64 = 7;

#[derive(Debug, Args)]
pub(crate) struct Migrate {
    /// The data directory of a stopped member.
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// The target etcd version, such as 3.6.
    #[arg(long, value_name = "X.Y")]
    target_version: String,
    /// Ignored; accepted for compatibility with etcdutl.
    #[arg(long, hide = true)]
    force: bool,
}

pub(crate) fn run(args: &Migrate, timeout: Option<Duration>) -> anyhow::Result<()> {
    let target = &args.target_version;
    let parts: Vec<&str> = target.split('.').collect();
    let [major, minor] = parts.as_slice() else {
        let text = format!("wrong target version format, expected \"X.Y\", got {target:?}");
        return Err(Failure::arguments(&text));
    };
    let (Ok(major), Ok(minor)) = (major.parse::<u64>(), minor.parse::<u64>()) else {
        let text = format!("failed to parse target version: {target:?} is not a version");
        return Err(Failure::arguments(&text));
    };
    if (major, minor) < (3, MINOR_MIN) {
        let text = format!("target version {target:?} not supported. Minimal \"3.{MINOR_MIN}\"");
        return Err(Failure::arguments(&text));
    }
    open_within(timeout, &args.data_dir, None)?;
    if (major, minor) > (3, MINOR_MAX) {
        bail!("cannot create migration plan: version \"{target}.0\" is not supported");
    }
    eprintln!(
        "storage version up-to-date: Drystone uses the same data format for versions 3.5 to 3.7"
    );
    Ok(())
}
