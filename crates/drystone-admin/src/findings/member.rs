//! The findings that follow from one member's own report.

use super::{Check, Finding, LASTING_MS, format_ms, printable};
use crate::survey::{details, is_waiting_for_disk, label, problem};
use drystone_api::adminpb::{Details, Member};
use drystone_go::format_bytes;

const DAY_SECONDS: u64 = 24 * 60 * 60;
const CERTIFICATE_DAYS_MIN: u64 = 14;
const WAL_SYNC_MS_MAX: u64 = 200;
/// At 5,000 entries, a member rejects proposals.
const APPLY_LAG_MAX: u64 = 4_000;
const ELECTIONS_MAX: u32 = 3;
const QUOTA_PERCENT_MAX: u64 = 90;
/// A disk is low if it has less than a tenth of its size free, and less than this.
const DISK_BYTES_AMPLE: u64 = 4 << 30;
const UNCONFIRMED_SECONDS_MAX: u64 = 15 * 60;
const BACKUP_AGE_SECONDS_MAX: u64 = 5 * 60;
const IMAGE_OVERDUE_SECONDS_MAX: u64 = 6 * 60 * 60;

/// Empty for a member that has no report.
pub fn of_member(member: &Member) -> Vec<Finding> {
    let name = &label(member);
    let mut found = Vec::from_iter(why_not_serving(member, name));
    if let Some(facts) = details(member) {
        check_speed(name, facts, &mut found);
        check_resources(name, facts, &mut found);
        check_data(name, facts, &mut found);
        check_backup(name, facts, &mut found);
        check_audit_log(name, facts, &mut found);
    }
    found.into_iter().map(|finding| finding.about(member.id)).collect()
}

/// Each cause here also has the later ones as symptoms, so only the first is reported.
fn why_not_serving(member: &Member, name: &str) -> Option<Finding> {
    let report = member.report.as_ref()?;
    let unknown = Details::default();
    let facts = details(member).unwrap_or(&unknown);

    Some(if is_waiting_for_disk(report) {
        let time = format_ms(facts.wal_stalled_ms);
        Check::WalStalled.warning(if facts.wal_stalled_ms > 0 {
            format!("{name}: a WAL sync has not finished for {time}. Check its disk")
        } else {
            format!("{name} is waiting for its disk. Check its disk")
        })
    } else if facts.is_store_stopped {
        Check::StoreStopped.warning(format!(
            "{name}: the store is not accepting writes. Check whether its disk is full, failing \
             or far too slow"
        ))
    } else if facts.apply_stalled_ms >= LASTING_MS {
        Check::ApplyStalled.warning(format!(
            "{name}: applying an entry has not finished for {}. Check its data disk and its CPU",
            format_ms(facts.apply_stalled_ms)
        ))
    } else if facts.is_left_behind {
        Check::LeftBehind.warning(format!(
            "{name} is not receiving the entries that the cluster commits. Check its log, and \
             whether large packets pass between it and the leader (MTU)"
        ))
    } else if ["quarantined", "degraded"].contains(&&*report.problem) && report.details.is_some() {
        // `check_data` names these.
        return None;
    } else {
        Check::MemberNotServing.warning(format!("{name} is {}", printable(problem(member)?)))
    })
}

fn check_speed(name: &str, facts: &Details, found: &mut Vec<Finding>) {
    if facts.commit_stalled_ms >= LASTING_MS {
        found.push(Check::WritesStalled.critical(format!(
            "no write has been committed for {}. Check the members' disks, and whether large \
             packets pass between them (MTU)",
            format_ms(facts.commit_stalled_ms)
        )));
    }
    if facts.wal_sync_ms > WAL_SYNC_MS_MAX {
        found.push(Check::WalSlow.warning(format!(
            "{name}: WAL syncs take {}. Move other workloads off its disk, or use a faster disk",
            format_ms(facts.wal_sync_ms)
        )));
    }

    let lag = facts.commit_index.saturating_sub(facts.applied_index);
    if lag > APPLY_LAG_MAX {
        found.push(Check::ApplyLag.notice(format!(
            "{name} has {lag} committed entries to apply. If this persists, check its CPU and its \
             data disk"
        )));
    }
    if facts.elections > ELECTIONS_MAX {
        found.push(Check::FrequentElections.notice(format!(
            "there were {} elections in the last 15 minutes. Unless members were restarted, check \
             their disks, CPUs and network",
            facts.elections
        )));
    }
    if facts.needs_arbiter {
        found.push(Check::NeedsArbiter.notice(
            "every write waits for an arbiter. Start or repair the members that are down or lagging",
        ));
    }
}

fn check_resources(name: &str, facts: &Details, found: &mut Vec<Finding>) {
    for (purpose, seconds) in &facts.certificate_seconds_left {
        let (check, days) = (Check::CertificateExpiring, seconds.unsigned_abs() / DAY_SECONDS);
        if *seconds <= 0 {
            let text = format!("the {purpose} of {name} has expired: renew it");
            // A bundle may have an old CA that nothing uses.
            let is_ca = purpose.ends_with(" ca");
            found.push(if is_ca { check.warning(text) } else { check.critical(text) });
        } else if days < CERTIFICATE_DAYS_MIN {
            let text = format!("the {purpose} of {name} expires in {days} days: renew it");
            found.push(check.warning(text));
        }
    }

    found.extend(of_quota(name, facts.used_bytes, facts.quota_bytes));
    // A member whose disk hangs cannot measure it, and 0.4 reports only the lower of its disks.
    let is_hung = found.iter().any(|it| it.check == Check::WalStalled);
    let low = facts.disks.iter().filter(|it| it.free_bytes < DISK_BYTES_AMPLE.min(it.bytes / 10));
    let full = (facts.free_bytes == 0 && !is_hung).then_some(0);
    if let Some(free_bytes) = low.map(|it| it.free_bytes).chain(full).min() {
        found.push(Check::DiskLow.warning(format!(
            "the disk on {name} is nearly full, with {} available: check its free space and its \
             free inodes",
            format_bytes(free_bytes)
        )));
    }

    if let Some(holder) = &facts.memory_holder {
        found.push(Check::MemoryShort.notice(format!(
            "{name} has reached its memory limit for clients, and {} holds the most ({}). Check \
             that client, or give the member more memory",
            printable(&holder.client),
            format_bytes(holder.bytes)
        )));
    }
}

/// A quota of 0 is unlimited.
pub fn of_quota(name: &str, used_bytes: u64, quota_bytes: u64) -> Option<Finding> {
    (quota_bytes > 0 && used_bytes > quota_bytes / 100 * QUOTA_PERCENT_MAX).then(|| {
        Check::QuotaLow.warning(format!(
            "{name} is using over {QUOTA_PERCENT_MAX}% of its storage quota: compact the history, \
             or raise --quota-backend-bytes"
        ))
    })
}

fn check_data(name: &str, facts: &Details, found: &mut Vec<Finding>) {
    if facts.is_quarantined {
        found.push(Check::Quarantined.warning(format!(
            "{name} is quarantined, because its data is corrupted or differs from the majority's. \
             If its log does not show a repair, run `drystone ctl member replace {name}`"
        )));
    }
    if facts.is_wal_corrupted {
        found.push(Check::WalCorrupted.warning(format!(
            "{name} has a corrupted WAL, and would fail to restart. Check its log to see why it \
             is not repairing itself"
        )));
    }
    if is_recent(facts.repair_age_seconds) {
        found.push(Check::Repaired.notice(format!(
            "{name} repaired corrupted data within the last day. Check its disk and memory"
        )));
    }

    if facts.unconfirmed_seconds > UNCONFIRMED_SECONDS_MAX {
        found.push(Check::DataUnconfirmed.notice(format!(
            "the data on {name} has not been confirmed to match a majority for {}. Start any \
             members that are down, or finish the upgrade",
            format_ms(facts.unconfirmed_seconds.saturating_mul(1_000))
        )));
    }
    if facts.has_peers_of_other_lineage {
        found.push(Check::OtherLineage.warning(format!(
            "{name} is rejecting members that have a different cluster lineage. Decide which \
             members have the data to keep, then stop and replace the others"
        )));
    }
    if facts.has_differing_peers {
        found.push(Check::MembersDiffer.critical(format!(
            "the data on {name} differs from the data on another member. Do not replace any more \
             members. Run `drystone ctl migrate status`"
        )));
    }
    if facts.is_mixed_without_etcd {
        found.push(Check::MixedMode.notice(
            "the cluster is still in mixed mode, although no member runs etcd. Run `drystone ctl \
             migrate finish` unless you plan to roll back",
        ));
    }
}

fn check_backup(name: &str, facts: &Details, found: &mut Vec<Finding>) {
    let age_seconds = facts.backup_age_seconds.unwrap_or(0);
    let behind = format!("the backup is {} behind", format_ms(age_seconds.saturating_mul(1_000)));
    let text = if facts.backup_error.is_empty() {
        format!("{behind}. Check the leader's log and its --backup-url")
    } else {
        let error = printable(&facts.backup_error);
        format!("{behind}. {name} cannot write it: {error}. Check the storage at --backup-url")
    };
    if age_seconds > BACKUP_AGE_SECONDS_MAX {
        found.push(Check::BackupBehind.warning(text));
    } else if !facts.backup_error.is_empty() && age_seconds >= LASTING_MS / 1_000 {
        found.push(Check::BackupFailing.notice(text));
    }

    if is_recent(facts.backup_gap_age_seconds) {
        found.push(Check::BackupGap.notice(format!(
            "{name} found a gap in the continuous backup within the last day. Run `drystone utl \
             backup verify --all` to list what cannot be restored"
        )));
    }
    if facts.backup_image_overdue_seconds > IMAGE_OVERDUE_SECONDS_MAX {
        found.push(Check::BackupImageOverdue.warning(format!(
            "the next base image of the backup is overdue by {}. Check the log of {name}",
            format_ms(facts.backup_image_overdue_seconds.saturating_mul(1_000))
        )));
    }
}

fn check_audit_log(name: &str, facts: &Details, found: &mut Vec<Finding>) {
    if facts.is_audit_failing {
        found.push(Check::AuditFailing.warning(format!(
            "{name} cannot write its audit log. Check its log, and the disk that holds \
             --audit-log-path"
        )));
    }
    if is_recent(facts.audit_gap_age_seconds) {
        found.push(Check::AuditGap.notice(format!(
            "{name} omitted changes from its audit log within the last day. Its `gap` line lists \
             them, and the other members' audit logs have them"
        )));
    }
}

fn is_recent(age_seconds: Option<u64>) -> bool {
    age_seconds.is_some_and(|age| age < DAY_SECONDS)
}
