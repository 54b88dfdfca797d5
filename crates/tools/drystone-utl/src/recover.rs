//! `recover`: makes a survivor a cluster of one. The member does that itself, so it works in a pod too.

use crate::print::lines;
use anyhow::{Context as _, Error, ensure};
use drystone_admin::local::{Request, ask};
use drystone_admin::quorum::has_quorum;
use drystone_admin::recover::best_survivor;
use drystone_admin::replace::how_to_add;
use drystone_admin::survey::{argument, details, has_urls, label, labels};
use drystone_api::adminpb::{Archived, ClusterSurvey, Member};
use drystone_common::text::shell_word;
use drystone_machine::FeatureLevel;
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// A large store takes minutes to load.
const RESTART_MAX: Duration = Duration::from_secs(600);
const POLL_INTERVAL: Duration = Duration::from_millis(250);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Debug, clap::Args)]
pub(crate) struct Recover {
    /// The data directory of a running member.
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// Run the checks and show the plan without changing anything.
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation.
    #[arg(long, short)]
    yes: bool,
}

pub(crate) fn run(args: &Recover) -> anyhow::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let ask = |request| runtime.block_on(ask(&args.data_dir, request)).map_err(Error::msg);

    let mut survey = ask(Request::PlanRecovery)?;
    survey.members.sort_by_key(label);
    let best = best_survivor(&survey).map_err(Error::msg)?;
    lines(&survey.members.iter().map(describe).collect::<String>())?;
    require_local(&survey)?;
    lines(&plan(&survey, best)?)?;
    let backup = compare_with_backup(&survey, best).unwrap_or_default();
    lines(&backup)?;
    if args.dry_run {
        return Ok(lines("Dry run: nothing was changed.\n")?);
    }
    if !args.yes {
        confirm()?;
    }

    // The member decides again, from the survey that it returns.
    let decided = ask(Request::Recover)?;
    require_local(&decided)?;
    let began = Instant::now();
    let mut printed = began;
    let recovered = loop {
        if let Some(now) = ask(Request::Survey).ok().filter(has_quorum) {
            break now;
        }
        ensure!(
            began.elapsed() < RESTART_MAX,
            "{} did not recover in time; check its log for the reason",
            label(best)
        );
        if printed.elapsed() >= PROGRESS_INTERVAL {
            eprintln!("Waiting for {} to restart; its log shows the progress.", label(best));
            printed = Instant::now();
        }
        std::thread::sleep(POLL_INTERVAL);
    };
    ensure!(
        is_recovered(&decided, &recovered),
        "the cluster regained quorum on its own, so nothing was changed"
    );

    Ok(lines(&format!(
        "Recovered: {} is now running as a single-member cluster. {}\n\
         {}{backup}",
        label(best),
        effect_on_clients(&recovered),
        how_to_regrow(&survey, &recovered)
    ))?)
}

/// A recovery removes all other members. With `--auto-join` they may be back at once, but under new IDs.
fn is_recovered(before: &ClusterSurvey, after: &ClusterSurvey) -> bool {
    let is_old = |id| id != before.surveyor && before.members.iter().any(|it| it.id == id);
    !after.members.iter().any(|member| is_old(member.id))
}

fn how_to_regrow(before: &ClusterSurvey, after: &ClusterSurvey) -> String {
    let is_back = |old: &Member| after.members.iter().any(|it| has_urls(it, &old.peer_urls));
    let missing =
        Vec::from_iter(before.members.iter().filter(|it| !it.name.is_empty() && !is_back(it)));
    if missing.is_empty() {
        return String::new();
    }

    // The recovery raises the feature level, so older members can no longer join.
    let is_upgrading =
        !after.is_mixed && FeatureLevel(before.feature_level) < FeatureLevel::SUPPORTED;
    let upgrade = if is_upgrading {
        "First upgrade the other members to this member's release.\n"
    } else {
        ""
    };

    let is_recorded = |member: &&Member| after.former_members.iter().any(|it| it.id == member.id);
    if let Some(how) = how_to_add(after, missing.iter().all(is_recorded)) {
        return format!(
            "{upgrade}Add the other members ({}) again, one at a time: {how}.\n",
            labels(missing)
        );
    }
    let commands = String::from_iter(missing.into_iter().map(|member| {
        format!(
            "  drystone ctl member replace {0}    # then start {0} with --join\n",
            argument(member)
        )
    }));
    format!("{upgrade}Replace and start the other members, one at a time:\n{commands}")
}

fn effect_on_clients(after: &ClusterSurvey) -> &'static str {
    if after.is_mixed {
        "Restart clients that cache keys or hold locks, such as the Kubernetes control plane: they \
         may have seen writes that are now lost."
    } else {
        "Clients need no restart."
    }
}

fn compare_with_backup(survey: &ClusterSurvey, best: &Member) -> Option<String> {
    let Archived { url, error, revision, timeline, index, key_file } = survey.archived.as_ref()?;
    let name = label(best);
    if !error.is_empty() {
        return Some(format!(
            "Warning: cannot check whether the continuous backup has writes that {name} lacks \
             ({error}). Check with `drystone utl backup list`.\n"
        ));
    }

    // Revisions would miss changes to users and leases.
    let own = details(best).filter(|own| own.applied_index < *index)?;
    let cluster = best.report.as_ref()?.cluster_id;
    let mut source = shell_word(url);
    if !key_file.is_empty() {
        source += &format!(" --backup-key-file {}", shell_word(key_file));
    }
    // An entry in the log that is not known to be committed may differ from the archived one.
    let advice = if own.last_index >= *index {
        "Its log may have the rest. If `drystone utl backup log` shows writes that the recovery lost"
    } else if own.revision == *revision {
        "No key differs, but users or leases may. If `drystone utl backup log` shows such changes"
    } else {
        "To get the later writes back"
    };
    Some(format!(
        "Warning: the continuous backup reached revision {revision}, at log index {index}, but \
         {name} only reached revision {}, at log index {}. {advice}, restore the backup after the \
         recovery and before clients write again:\n  \
         drystone ctl cluster restore {source} --backup-cluster {cluster:x} --backup-timeline \
         {timeline:016x} --to-index {index} --restore-users\n",
        own.revision, own.applied_index
    ))
}

fn require_local(survey: &ClusterSurvey) -> anyhow::Result<()> {
    let best = best_survivor(survey).map_err(Error::msg)?;
    ensure!(
        best.id == survey.surveyor,
        "{0} is the best survivor, so run this command on {0}. To recover from a different \
         member and discard the data on {0}, stop {0} first",
        label(best)
    );
    Ok(())
}

fn describe(member: &Member) -> String {
    let state = match details(member) {
        Some(it) if it.lacks_data => "running, but its data is corrupted or incomplete".to_owned(),
        Some(it) => format!(
            "running, at revision {}; its log ends at index {} in term {}",
            it.revision, it.last_index, it.last_term
        ),
        None => format!("unreachable ({})", member.error),
    };
    format!("{}: {state}\n", label(member))
}

fn plan(survey: &ClusterSurvey, best: &Member) -> anyhow::Result<String> {
    let details = details(best).context("the best survivor did not report the state of its log")?;
    let others = || survey.members.iter().filter(|member| member.id != best.id);
    let clients = if survey.is_mixed {
        "You will need to restart clients that cache keys or hold locks.\n"
    } else {
        "The revision will jump forward and history will be compacted, so watchers must \
         list their keys again.\n\
         All leases will end. Their keys and locks remain for one more TTL.\n"
    };
    // The survivor has no record of a move that it missed, so only the operator can find out.
    let moves = if survey.has_tenants {
        "A recent `tenant move` may be among the lost writes. Both clusters would then serve that \
         tenant, or neither would. Compare `drystone ctl tenant list` on both clusters afterward, \
         and remove a stale copy with `drystone ctl tenant remove`.\n"
    } else {
        ""
    };
    Ok(format!(
        "\n\
         Restart {name} as a single-member cluster, and remove {}.\n\
         All writes up to revision {} are kept, along with any later entries in its log \
         (count: {}). Writes that never reached {name} are lost.\n\
         {clients}{moves}Make sure that the unreachable members ({}) are really down. If they \
         are only cut off by a network partition, you will end up with two clusters.\n",
        labels(others()),
        details.revision,
        details.last_index.saturating_sub(details.applied_index),
        labels(others().filter(|member| member.report.is_none())),
        name = label(best),
    ))
}

fn confirm() -> anyhow::Result<()> {
    eprint!("Continue? [y/N] ");
    let mut answer = String::new();
    std::io::stdin().read_line(&mut answer)?;
    ensure!(
        ["y", "yes"].contains(&answer.trim().to_lowercase().as_str()),
        "nothing was changed; to continue, answer yes or use --yes"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Members 1, 11 and 21 have the same name and address, and so on.
    fn survey(ids: &[u64]) -> ClusterSurvey {
        let member = |id: &u64| Member {
            id: *id,
            name: format!("m{}", id % 10),
            peer_urls: vec![format!("http://m{}:2380", id % 10)],
            client_urls: vec![format!("http://m{}:2379", id % 10)],
            ..Member::default()
        };
        ClusterSurvey {
            surveyor: 1,
            members: ids.iter().map(member).collect(),
            ..Default::default()
        }
    }

    #[test]
    fn members_that_rejoin_at_once_do_not_hide_a_recovery() {
        let before = survey(&[1, 2, 3]);
        for (ids, was_recovered) in [
            (&[1][..], true),
            (&[1, 12], true),
            (&[1, 12, 13], true),
            (&[1, 2, 3], false),
            (&[1, 2, 13], false),
        ] {
            assert_eq!(is_recovered(&before, &survey(ids)), was_recovered, "{ids:?}");
        }
    }

    #[test]
    fn the_advice_after_a_recovery_names_a_way_that_the_cluster_accepts() {
        let before = survey(&[1, 2, 3]);
        let advice = |ids, former_members: &[Member], is_mixed| {
            let former_members = former_members.to_vec();
            how_to_regrow(&before, &ClusterSurvey { former_members, is_mixed, ..survey(ids) })
        };
        let removed = &before.members[1..];

        let replace = advice(&[1, 12], removed, false);
        assert!(replace.contains("member replace m3") && !replace.contains("m2"), "{replace}");
        assert!(advice(&[1], &[], false).contains("--join http://m1:2379"));
        for mixed in [advice(&[1], removed, true), advice(&[1], &[], true)] {
            assert!(mixed.contains("member add NAME --learner"), "{mixed}");
            assert!(!mixed.contains("--join") && !mixed.contains("replace"), "{mixed}");
        }
        assert_eq!(advice(&[1, 12, 13], removed, false), "");
    }

    #[test]
    fn after_a_recovery_during_an_upgrade_the_others_must_be_upgraded_first() {
        let newest = FeatureLevel::SUPPORTED.0;
        for (feature_level, is_advised) in [(newest - 1, true), (newest, false)] {
            let before = ClusterSurvey { feature_level, ..survey(&[1, 2, 3]) };
            assert_eq!(
                how_to_regrow(&before, &survey(&[1])).starts_with("First upgrade"),
                is_advised
            );
        }
    }

    #[test]
    fn the_backup_is_compared_by_log_index() {
        use drystone_api::adminpb::{Details, Report};
        let own =
            Details { revision: 7, applied_index: 100, last_index: 110, ..Default::default() };
        let report = Some(Report { details: Some(own), ..Report::default() });
        let best = Member { report, ..Member::default() };
        let warning = |revision, index| {
            let archived = Some(Archived { revision, index, ..Archived::default() });
            compare_with_backup(&ClusterSurvey { archived, ..Default::default() }, &best)
        };

        assert_eq!(warning(7, 100), None);
        assert!(warning(8, 110).unwrap().contains("Its log may have the rest"));
        assert!(warning(7, 111).unwrap().contains("users or leases may"));
        assert!(warning(8, 111).unwrap().contains("To get the later writes back"));
    }
}
