//! `backup restore`.

use super::Source;
use super::list::moment;
use super::moment::Moment;
use super::replay::{needed_bytes, replay};
use crate::new_member::NewMember;
use crate::resume::check_remaining_space;
use clap::Args;

#[derive(Debug, Args)]
pub(crate) struct BackupRestore {
    #[command(flatten)]
    source: Source,
    #[command(flatten)]
    moment: Moment,
    #[command(flatten)]
    member: NewMember,
}

pub(super) fn run(args: &BackupRestore) -> anyhow::Result<()> {
    let options = args.member.options()?;
    let target = args.moment.target()?;
    let mut config = args.member.config()?;
    drystone_server::check_unused(&config.data_dir, config.wal_dir.as_deref())?;
    let opened = args.source.open()?;
    let plan = opened.plan(target)?;
    check_remaining_space(&config.data_dir, needed_bytes(&plan))?;

    let last = plan.logs.last().map_or(plan.base.name.index, |log| log.name.last);
    let (cluster, image) = (opened.cluster, plan.base.name);
    let source = format!("cluster {cluster}, image {image}, entries up to {last}, {target:?}");
    let dir = crate::restore::begin(&mut config, &source, &options)?;
    let (store, reached) = replay(&opened, &plan, target, &dir.scratch())?;
    crate::restore::finish(dir, &config, store, &options)?;
    eprintln!("restored revision {} of {}", reached.revision, moment(reached.time_ms));
    Ok(())
}
