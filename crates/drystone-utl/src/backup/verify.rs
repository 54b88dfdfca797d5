//! `backup verify`.

use super::replay::{download, needed_bytes, replay};
use super::{Opened, Source};
use crate::hashkv::hash;
use crate::print::lines;
use crate::space::check_space;
use crate::workspace::Workspace;
use anyhow::{Context, bail};
use clap::Args;
use drystone_archive::{Target, Timeline, checksum, plan};
use std::path::{Path, PathBuf};
use std::sync::Arc;

#[derive(Debug, Args)]
pub(crate) struct Verify {
    #[command(flatten)]
    source: Source,
    /// The folder for temporary files. Default: the system's.
    #[arg(long, value_name = "DIR")]
    temp_dir: Option<PathBuf>,
}

pub(super) fn run(args: &Verify) -> anyhow::Result<()> {
    let opened = args.source.open()?;
    let timelines = opened.runtime.block_on(opened.archive.timelines(opened.cluster))?;
    let mut usable = timelines.into_iter().filter(|timeline| !timeline.bases.is_empty());
    let newest = usable.next_back().context("there is no base image yet")?;
    let temp_dir = args.temp_dir.clone().unwrap_or_else(std::env::temp_dir);
    if newest.bases.len() > 1 {
        compare_images(&opened, &newest, &temp_dir)?;
    }
    let plan = plan(std::slice::from_ref(&newest), Target::Newest)?;
    check_space(&temp_dir, needed_bytes(&plan))?;
    let workspace = Workspace::create(&temp_dir)?;
    let (store, reached) = replay(&opened, &plan, Target::Newest, workspace.dir())?;
    let hash = hash(store, 0)?.hash;
    lines(&format!("the newest state is complete: revision {}, hash {hash}\n", reached.revision))?;
    Ok(())
}

/// Replays the entries between the last two images, and compares the result with the second one.
fn compare_images(opened: &Opened, timeline: &Timeline, temp_dir: &Path) -> anyhow::Result<()> {
    let mut before = timeline.clone();
    let Some(image) = before.bases.pop() else { return Ok(()) };
    let target = Target::Index(image.name.index);
    let plan = plan(&[before], target)?;
    check_space(temp_dir, needed_bytes(&plan) + image.bytes)?;
    let workspace = Workspace::create(temp_dir)?;
    let (store, reached) = replay(opened, &plan, target, workspace.dir())?;
    if reached.index != image.name.index {
        bail!("the entries {} to {} are missing", reached.index.next(), image.name.index);
    }
    let path = workspace.path("image.db");
    let found = download(opened, timeline.id, (image.name, image.bytes), &path)?;
    let others = (checksum(&*store.view()?)?, checksum(&found)?);
    let keys = (hash(store, 0)?, hash(Arc::new(found), 0)?);
    if keys.0 != keys.1 || others.0 != others.1 {
        bail!(
            "the entries up to {} give another state than the base image has: restore from another \
             image, and report this",
            image.name.index
        );
    }
    lines(&format!(
        "the last two base images and the entries between them agree: revision {}, hash {}\n",
        keys.0.revision, keys.0.hash
    ))?;
    Ok(())
}
