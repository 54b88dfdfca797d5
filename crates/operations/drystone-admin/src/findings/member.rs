//! The findings that follow from one member's own report.

use super::Check::{self, *};
use super::{Finding, LASTING_MS, Severity, format_ms};
use crate::survey::{details, is_waiting_for_disk, label, problem};
use drystone_api::adminpb::{Details, Member};
use drystone_go::format_bytes;

const DAY_SECONDS: u64 = 24 * 60 * 60;
const CERTIFICATE_DAYS_MIN: i64 = 14;
const WAL_SYNC_MS_MAX: u64 = 200;
/// At 5,000 entries, a member rejects proposals.
const APPLY_LAG_MAX: u64 = 4_000;
const ELECTIONS_MAX: u64 = 3;
/// A disk is low if it has less than a tenth of its size free, and less than this.
const DISK_BYTES_AMPLE: u64 = 4 << 30;
const UNCONFIRMED_SECONDS_MAX: u64 = 15 * 60;
const BACKUP_AGE_SECONDS_MAX: u64 = 5 * 60;
const IMAGE_OVERDUE_SECONDS_MAX: u64 = 6 * 60 * 60;

/// A check, and what was observed if it fails.
type Outcome = (Check, Option<String>);

/// Empty for a member that has no report.
pub fn of_member(member: &Member) -> Vec<Finding> {
    let Some(report) = &member.report else { return Vec::new() };
    let unknown = Details { free_bytes: u64::MAX, ..Details::default() };
    let facts = details(member).unwrap_or(&unknown);
    let is_hung = is_waiting_for_disk(report);
    let has_bad_data = facts.is_quarantined || facts.is_wal_corrupted;

    // Each of these has the later ones as symptoms, so only the first is reported.
    let reasons = [
        (WalStalled, is_hung.then(|| describe_hang(facts))),
        (StoreStopped, flag(facts.is_store_stopped)),
        (ApplyStalled, lasting(facts.apply_stalled_ms)),
        (LeftBehind, flag(facts.is_left_behind)),
        (MemberNotServing, problem(member).filter(|_| !has_bad_data).map(str::to_owned)),
    ];
    let reason = reasons.into_iter().find(|(_, observed)| observed.is_some());

    let outcomes = reason.into_iter().chain(independent_checks(facts, is_hung));
    let found = outcomes.filter_map(|(check, observed)| Some(check.found(Some(member), observed?)));
    found.chain(of_certificates(member, facts)).collect()
}

fn independent_checks(facts: &Details, is_hung: bool) -> Vec<Outcome> {
    let lag = facts.commit_index.saturating_sub(facts.applied_index);
    let holder = facts.memory_holder.as_ref();
    let holder = holder.map(|it| format!("{} holds {}", it.client, format_bytes(it.bytes)));
    let overdue_seconds = facts.backup_image_overdue_seconds;
    let count = |count: u64| count.to_string();
    let recently = |age: Option<u64>| age.filter(|it| *it < DAY_SECONDS).map(format_seconds);
    vec![
        (WritesStalled, lasting(facts.commit_stalled_ms)),
        (WalSlow, over(facts.wal_sync_ms, WAL_SYNC_MS_MAX, format_ms)),
        (ApplyLag, over(lag, APPLY_LAG_MAX, count)),
        (FrequentElections, over(facts.elections, ELECTIONS_MAX, count)),
        (NeedsArbiter, flag(facts.needs_arbiter)),
        (MemoryShort, holder),
        (DiskLow, lowest_disk(facts, is_hung).map(format_bytes)),
        (QuotaLow, nearly_used_quota(facts.used_bytes, facts.quota_bytes)),
        (Quarantined, flag(facts.is_quarantined)),
        (WalCorrupted, flag(facts.is_wal_corrupted)),
        (Repaired, recently(facts.repair_age_seconds)),
        (DataUnconfirmed, over(facts.unconfirmed_seconds, UNCONFIRMED_SECONDS_MAX, format_seconds)),
        (OtherLineage, flag(facts.has_peers_of_other_lineage)),
        (MembersDiffer, flag(facts.has_differing_peers)),
        (MixedMode, flag(facts.is_mixed_without_etcd)),
        check_backup(facts),
        (BackupGap, recently(facts.backup_gap_age_seconds)),
        (BackupImageOverdue, over(overdue_seconds, IMAGE_OVERDUE_SECONDS_MAX, format_seconds)),
        (AuditFailing, flag(facts.is_audit_failing)),
        (AuditGap, recently(facts.audit_gap_age_seconds)),
    ]
}

fn flag(is_set: bool) -> Option<String> {
    is_set.then(String::new)
}

fn over(value: u64, max: u64, format: fn(u64) -> String) -> Option<String> {
    (value > max).then(|| format(value))
}

fn lasting(ms: u64) -> Option<String> {
    (ms >= LASTING_MS).then(|| format_ms(ms))
}

fn format_seconds(seconds: u64) -> String {
    format_ms(seconds.saturating_mul(1_000))
}

fn describe_hang(facts: &Details) -> String {
    match facts.wal_stalled_ms {
        0 => "the file system is not responding".to_owned(),
        ms => format!("a WAL sync has not finished for {}", format_ms(ms)),
    }
}

/// The free bytes of a disk that is nearly full.
fn lowest_disk(facts: &Details, is_hung: bool) -> Option<u64> {
    let low = facts.disks.iter().filter(|it| it.free_bytes < DISK_BYTES_AMPLE.min(it.bytes / 10));
    // This also covers inodes. A member whose disk hangs cannot measure it.
    let full = (facts.free_bytes == 0 && !is_hung).then_some(0);
    low.map(|it| it.free_bytes).chain(full).min()
}

/// The quota, if over 90% of it is used. A quota of 0 is unlimited.
pub fn nearly_used_quota(used_bytes: u64, quota_bytes: u64) -> Option<String> {
    (quota_bytes > 0 && used_bytes > quota_bytes / 10 * 9).then(|| format_bytes(quota_bytes))
}

fn check_backup(facts: &Details) -> Outcome {
    let age_seconds = facts.backup_age_seconds.unwrap_or(0);
    let error = &facts.backup_error;
    if age_seconds > BACKUP_AGE_SECONDS_MAX.max(facts.backup_usual_age_seconds) {
        let separator = if error.is_empty() { "" } else { ": " };
        (BackupBehind, Some(format!("{} behind{separator}{error}", format_seconds(age_seconds))))
    } else {
        let is_failing = !error.is_empty() && age_seconds >= LASTING_MS / 1_000;
        (BackupFailing, is_failing.then(|| error.to_owned()))
    }
}

fn of_certificates(member: &Member, facts: &Details) -> impl Iterator<Item = Finding> {
    facts.certificate_seconds_left.iter().filter_map(|(purpose, seconds)| {
        let (state, severity) = match seconds / DAY_SECONDS.cast_signed() {
            // A bundle may have an old CA that nothing uses.
            _ if *seconds <= 0 && purpose.ends_with(" ca") => {
                ("has expired".into(), Severity::Warning)
            }
            _ if *seconds <= 0 => ("has expired".into(), Severity::Critical),
            0 | 1 => (
                format!("expires in {}", format_seconds(seconds.unsigned_abs())),
                Severity::Warning,
            ),
            days @ ..CERTIFICATE_DAYS_MIN => (format!("expires in {days} days"), Severity::Warning),
            _ => return None,
        };
        let observed = format!("the {purpose} of {} {state}", label(member));
        Some(Finding { severity, ..CertificateExpiring.found(Some(member), observed) })
    })
}
