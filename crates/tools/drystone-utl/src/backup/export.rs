//! `backup export`.

use super::Source;
use super::moment::Moment;
use super::replay::{needed_bytes, replay};
use crate::export::{check_target, save};
use crate::print::{Format, lines};
use crate::workspace::Workspace;
use clap::Args;
use drystone_archive::{Error, format_time};
use drystone_inspect::ExportReport;
use std::path::PathBuf;

#[derive(Debug, Args)]
pub(crate) struct BackupExport {
    #[command(flatten)]
    source: Source,
    /// The snapshot file to create.
    #[arg(value_name = "FILE")]
    file: PathBuf,
    #[command(flatten)]
    moment: Moment,
}

pub(super) fn run(args: &BackupExport, format: Format) -> anyhow::Result<()> {
    let outcome = export(args);
    if matches!(format, Format::Json) {
        let is_missing =
            outcome.as_ref().is_err_and(|it| matches!(it.downcast_ref(), Some(Error::Refused(_))));
        let failed = ExportReport { is_missing, ..ExportReport::default() };
        lines(&(serde_json::to_string(outcome.as_ref().unwrap_or(&failed))? + "\n"))?;
    }
    outcome.map(drop)
}

fn export(args: &BackupExport) -> anyhow::Result<ExportReport> {
    let target = args.moment.target()?;
    let folder = check_target(&args.file)?;
    let opened = args.source.open(target)?;
    let all = args.moment.listings(&opened)?;
    let choice = args.moment.choose(&opened, args.source.chosen(&all)?)?;
    let route = args.moment.route(&choice)?;
    let workspace = Workspace::with_room(folder, needed_bytes(&route.plan))?;
    let (store, reached) = replay(&opened, route, workspace.dir(), None)?;
    super::alarms::clear(&*store)?;
    save(&*store, &args.file)?;
    eprintln!("exported revision {} as of {}", reached.revision, format_time(reached.time_ms));
    Ok(ExportReport {
        is_missing: false,
        cluster: opened.cluster.to_string(),
        time_ms: reached.time_ms,
        matches_lineage: !opened.is_of_other_history(choice.listing),
        notes: choice.notes,
    })
}
