//! `recover`: makes a survivor a cluster of one. The member does that itself, so it works in a pod too.

use crate::print::lines;
use anyhow::{Context as _, Error, bail, ensure};
use drystone_admin::local::{Request, ask};
use drystone_admin::quorum::has_quorum;
use drystone_admin::recover::{best_survivor, skips_revisions};
use drystone_admin::restore::has_safe_switch;
use drystone_admin::survey::{details, label, labels};
use drystone_api::adminpb::{Archived, ClusterSurvey, Member};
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
    require_local(&ask(Request::Recover)?)?;
    let began = Instant::now();
    let mut printed = began;
    let recovered = loop {
        match ask(Request::Survey).ok().filter(has_quorum) {
            Some(now) if now.members.len() == 1 => break now,
            Some(_) => {
                bail!("the cluster regained quorum on its own, so nothing was changed")
            }
            None => ensure!(
                began.elapsed() < RESTART_MAX,
                "{} did not recover in time; check its log for the reason",
                label(best)
            ),
        }
        if printed.elapsed() >= PROGRESS_INTERVAL {
            eprintln!("Waiting for {} to restart; its log shows the progress.", label(best));
            printed = Instant::now();
        }
        std::thread::sleep(POLL_INTERVAL);
    };

    Ok(lines(&format!(
        "Recovered: {} is now running as a single-member cluster. {}\n\
         {}{backup}",
        label(best),
        effect_on_clients(&survey, &recovered),
        how_to_regrow(&survey, &recovered, best)
    ))?)
}

/// `member replace` needs the cluster's record of a removed member, which low feature levels do not keep.
fn how_to_regrow(before: &ClusterSurvey, after: &ClusterSurvey, best: &Member) -> String {
    let others = before.members.iter().filter(|it| it.id != best.id && !it.name.is_empty());
    let (known, forgotten): (Vec<_>, Vec<_>) =
        others.partition(|member| after.former_members.iter().any(|it| it.id == member.id));
    if !forgotten.is_empty() {
        return format!(
            "Add the other members ({}) again, one at a time: start each with an empty data \
             directory and --join {}, or use `drystone ctl member add`.\n",
            labels(known.into_iter().chain(forgotten)),
            best.client_urls.join(",")
        );
    }

    let commands = String::from_iter(known.into_iter().map(|member| {
        format!("  drystone ctl member replace {0}    # then start {0}\n", label(member))
    }));
    format!("Replace and start the other members, one at a time:\n{commands}")
}

fn effect_on_clients(before: &ClusterSurvey, after: &ClusterSurvey) -> &'static str {
    // Once it is alone, the survivor raises its feature level. That is too late for the jump.
    if has_safe_switch(before) && has_safe_switch(after) {
        "Clients need no restart."
    } else {
        "Restart clients that cache keys or hold locks, such as the Kubernetes control plane: they \
         may have seen writes that are now lost."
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

    let (own, cluster) = (details(best)?.revision, best.report.as_ref()?.cluster_id);
    let quote = |text: &str| format!("'{}'", text.replace('\'', r"'\''"));
    let mut source = quote(url);
    if !key_file.is_empty() {
        source += &format!(" --backup-key-file {}", quote(key_file));
    }
    (*revision > own).then(|| {
        format!(
            "Warning: the continuous backup reached revision {revision}, but {name} only reached \
             revision {own}. To get the later writes back, restore the backup after the recovery \
             and before clients write again:\n  \
             drystone ctl cluster restore {source} --backup-cluster {cluster:x} --backup-timeline \
             {timeline:016x} --to-index {index}\n"
        )
    })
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
    let skip = if skips_revisions(survey) {
        "The revision will jump forward and history will be compacted, so watchers must \
         list their keys again.\n"
    } else {
        ""
    };
    let leases = if has_safe_switch(survey) {
        "All leases will end. Their keys and locks remain for one more TTL.\n"
    } else {
        "You will need to restart clients that cache keys or hold locks.\n"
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
         {skip}{leases}{moves}Make sure that the unreachable members ({}) are really down. If they \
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

    #[test]
    fn clients_need_a_restart_if_the_level_was_too_low_before_the_recovery() {
        let at = |feature_level| ClusterSurvey { feature_level, ..ClusterSurvey::default() };
        assert_eq!(effect_on_clients(&at(9), &at(9)), "Clients need no restart.");
        assert!(effect_on_clients(&at(5), &at(8)).starts_with("Restart clients"));
        assert!(effect_on_clients(&at(8), &at(9)).starts_with("Restart clients"));
    }
}
