//! `backup restore`.

use super::moment::Moment;
use super::replay::{needed_bytes, replay};
use super::{Opened, Source, hex};
use crate::new_member::NewMember;
use crate::resume::check_room;
use clap::Args;
use drystone_archive::{Listing, Target, format_time};
use drystone_snapshot::RestoreOptions;

/// Clients may have seen revisions that never reached the archive.
const MARGIN: i64 = 1_000_000_000;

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
    let mut options = match args.member.bump_revision {
        Some(_) => args.member.options()?,
        None => RestoreOptions::default(),
    };
    let is_exact = matches!(args.moment.target()?, Target::Index(_));
    let mut config = args.member.config()?;
    drystone_datadir::check_unused(&config.data_dir, config.wal_dir.as_deref())?;

    let opened = args.source.open(args.moment.target()?)?;
    let all = args.moment.listings(&opened)?;
    let choice = args.moment.choose(&opened, args.source.chosen(&all)?)?;
    let route = args.moment.route(&choice)?;
    check_room(&config, needed_bytes(&route.plan))?;

    let highest = highest_revision(&all);
    let jump_to = match args.member.bump_revision {
        Some(_) => None,
        None => Some(past(highest.max(highest_of_other_clusters(&opened)?))),
    };

    // An interrupted restore is resumed only if `source` is unchanged. So it includes all that can affect the
    // restored revision.
    let cluster = opened.cluster;
    let timeline = hex(route.plan.timeline);
    let target = choice.target;
    let image = route.plan.base.name;
    let mut source = format!("cluster {cluster}, timeline {timeline}, image {image}, {target:?}");
    if let Some(revision) = jump_to {
        source += &format!(", at revision {revision}");
    } else if options.bump_revision > 0 && !is_exact {
        source += &format!(", above revision {highest}");
    }
    let dir = crate::restore::begin(&mut config, &source, &options)?;
    let (store, reached) =
        replay(&opened, route, &dir.scratch(), None).map_err(|error| dir.explain(error))?;

    // Clients may have seen any revision of the archive, also one that an earlier restore has raised.
    let behind = u64::try_from(highest - reached.revision).unwrap_or_default();
    if let Some(revision) = jump_to {
        options.bump_revision = revision.abs_diff(reached.revision);
    } else if (1..=behind).contains(&options.bump_revision) {
        eprintln!("note: the archive has revisions up to {highest}, which clients may have seen");
        // With --to-index, all members must get the same revision even if the archive has grown.
        if !is_exact {
            options.bump_revision += behind;
            eprintln!(
                "note: raising the revision by {} to get past the revisions that clients may \
                 have seen",
                options.bump_revision
            );
        }
    }

    super::alarms::clear(&*store)?;
    crate::restore::finish(dir, &config, store, &options)?;

    eprintln!("restored revision {} as of {}", reached.revision, format_time(reached.time_ms));
    if let Some(revision) = jump_to {
        eprintln!(
            "raised the revision to {revision} and compacted the history, so that clients notice \
             the restore"
        );
    }
    if config.initial_cluster.len() > 1 {
        let bump = match options.bump_revision {
            0 => " --bump-revision 0".to_owned(),
            bump => format!(" --bump-revision {bump} --mark-compacted"),
        };
        let index = reached.index;
        eprintln!(
            "restore the other members to the same state with: --cluster {cluster} --timeline \
             {timeline} --to-index {index}{bump}"
        );

        // Nothing tells a late member of the last restore from the first member of a new one, which must pass it.
        if jump_to.is_some() {
            eprintln!(
                "if other restored members are already running, they would reject this one: delete \
                 what was just restored, and use the flags that their restore printed instead"
            );
        }
    }
    Ok(())
}

fn highest_revision(listings: &[Listing]) -> i64 {
    listings.iter().map(|listing| listing.last().revision).max().unwrap_or_default()
}

/// An earlier restore with other members has another cluster ID, and may have served the same clients.
fn highest_of_other_clusters(opened: &Opened) -> anyhow::Result<i64> {
    let Opened { runtime, archive, cluster, .. } = opened;
    let others = runtime.block_on(archive.clusters())?.into_iter().filter(|it| it != cluster);

    // A cluster that these credentials cannot read is somebody else's.
    let ends = others.filter_map(|other| runtime.block_on(archive.ends(other)).ok());
    Ok(ends.map(|listings| highest_revision(&listings)).max().unwrap_or_default())
}

/// It is rounded, so that members agree even if the old cluster still writes while they are restored.
fn past(highest: i64) -> i64 {
    (highest / MARGIN + 2).saturating_mul(MARGIN)
}
