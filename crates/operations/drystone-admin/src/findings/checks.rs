//! The fixed list of health checks: each one's name, severity and message.

use crate::survey::{argument, label};
use drystone_api::adminpb::Member;

/// The number is the exit code, as for monitoring plugins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// Worth knowing, but no reason to stop a script: a past event, or an early sign.
    Notice = 0,
    /// It needs attention, but the cluster serves its clients.
    Warning = 1,
    /// Clients or data are affected, or soon will be.
    Critical = 2,
}

/// Who can find it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// It takes a survey of all members, so there is no metric for it.
    Survey,
    /// A member, about itself.
    Own,
    /// Any member, about the cluster. It is shown only once.
    Shared,
}

macro_rules! checks {
    ($($check:ident: $severity:ident, $scope:ident, $text:literal;)*) => {
        /// What a finding is about. Alerts and scripts rely on the names, so they never change.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
        #[strum(serialize_all = "snake_case")]
        #[expect(missing_docs, reason = "the messages and the runbook describe the variants")]
        pub enum Check { $($check),* }

        const TABLE: &[(Check, Severity, Scope, &str)] =
            &[$((Check::$check, Severity::$severity, Scope::$scope, $text)),*];
    };
}

// A message gives the cause, and then the next step. `{member}` stands for a name, `{argument}` for that
// name in a command, and `{}` for what was observed.
checks! {
    StatusUnknown: Critical, Survey, "{}";
    EndpointUnreachable: Warning, Survey, "{}";
    SeparateCluster: Critical, Survey, "{}. Remove it from your clients' endpoints, or stop that server";
    NoQuorum: Critical, Survey, "the cluster has no quorum. {}";
    NoTolerance: Warning, Survey, "the cluster can lose quorum if one more member fails. Do not restart a healthy member";
    OnlyVoter: Warning, Survey, "{member} has been the only voter since its recovery: bring the \
        other members back{}. To keep a single-member cluster, restart {member}";
    Alarm: Critical, Survey, "{}";
    MemberUnreachable: Warning, Survey, "{member} is {}";
    ClockSkew: Notice, Survey, "the clock of {member} differs from {}. Synchronize the clocks";
    LinkSlow: Notice, Survey, "{member}: a round trip to {}. Check the network, or raise --election-timeout";
    OlderRelease: Warning, Survey,
        "only basic checks are possible for members that run etcd or an older release: {}";
    UnsupportedUpgrade: Warning, Survey,
        "{member} runs Drystone {}, which is too old for a rolling upgrade to this release. If other members \
         already run this release, upgrade it now. Otherwise go through the previous release, or stop all members";
    SettingsDiffer: Warning, Survey, "{}";

    LinkFailing: Warning, Own, "{member} {}. Check the peer URLs, routes, firewalls and certificates";
    MemberNotServing: Warning, Own, "{member} is {}";
    WalStalled: Warning, Own, "{member}: {}. Check its disk";
    StoreStopped: Warning, Own, "{member}: the store is not accepting writes. Check whether its disk is full, \
        failing or far too slow";
    ApplyStalled: Warning, Own, "{member} has applied nothing for {}. Check its data disk and CPU";
    LeftBehind: Warning, Own, "{member} is not receiving the entries that the cluster commits. Check its log, and \
        whether large packets pass between it and the leader (MTU)";
    WritesStalled: Critical, Shared, "no write has been committed for {}. Check the members' disks, and \
        whether large packets pass between them (MTU)";
    WalSlow: Warning, Own, "{member}: WAL syncs take {}. Move other work off its disk, or use a faster one";
    ApplyLag: Notice, Own, "{member} has {} committed entries to apply. Check its data disk and CPU";
    FrequentElections: Notice, Shared, "there were {} elections in 15 minutes. Unless members were \
        restarted, check their disks, CPUs and network";
    NeedsArbiter: Notice, Shared, "every write waits for an arbiter. Start or repair the other members";
    MemoryShort: Notice, Own, "{member} is at its memory limit for clients, and {}. Check that client, or \
        give the member more memory";
    DiskLow: Warning, Own, "the disk on {member} is nearly full, with {} available. Check its free space \
        and its free inodes";
    QuotaLow: Warning, Shared, "{member} is using over 90% of its storage quota of {}. Compact the \
        history (with etcd, also run `defrag`), or raise --quota-backend-bytes";
    CertificateExpiring: Warning, Own, "{}: renew it";

    Quarantined: Warning, Own, "{member} is quarantined, because its data is corrupted or differs \
        from the majority's. If its log shows no repair within a few minutes, run `drystone ctl member replace {argument}`";
    WalCorrupted: Warning, Own, "{member} has a corrupted WAL, and would fail to restart. Check its log to see \
        why it is not repairing itself";
    Repaired: Notice, Own, "{member} repaired corrupted data {} ago. Check its disk and memory";
    DataUnconfirmed: Notice, Own, "no majority has confirmed the data on {member} for {}. Start any \
        members that are down";
    OtherLineage: Warning, Own, "{member} is rejecting members of a different cluster lineage. \
        Decide which members have the data to keep, then stop and replace the others";
    MembersDiffer: Critical, Shared, "the data on {member} differs from another member's. Do not \
        replace any more members, and run `drystone ctl migrate status`";
    MixedMode: Notice, Shared, "the cluster is still in mixed mode, although no member runs etcd. Run \
        `drystone ctl migrate finish` unless you plan to roll back";

    BackupFailing: Notice, Shared, "the backup is failing on {member}: {}. Check the storage at --backup-url";
    BackupBehind: Warning, Shared, "the backup is {}. Check the log of {member}, and its --backup-url";
    BackupGap: Notice, Shared, "{member} found a gap in the backup {} ago. Run `drystone utl backup verify \
        --all URL` to list what cannot be restored";
    BackupImageOverdue: Warning, Shared, "the backup's next base image is {} overdue. Check the leader's log";
    AuditFailing: Warning, Own, "{member} cannot write its audit log. Check the disk of --audit-log-path";
    AuditGap: Notice, Own, "{member} omitted changes from its audit log {} ago. A `gap` line in that log lists them. \
        Look for them in the other members' audit logs";
}

impl Check {
    /// Every check, in the order of the table.
    pub fn all() -> impl Iterator<Item = Self> {
        TABLE.iter().map(|(check, ..)| *check)
    }

    /// The name in the runbook and in the metric.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Who can find it.
    pub fn scope(self) -> Scope {
        TABLE[self as usize].2
    }

    /// `observed` may come from another member, so it must not break the line or control the terminal.
    pub fn found(self, member: Option<&Member>, observed: impl std::fmt::Display) -> Finding {
        let (_, severity, _, text) = TABLE[self as usize];
        let name = member.map(label).unwrap_or_default();
        let observed = observed.to_string().trim_end_matches('.').replace(char::is_control, " ");
        let word = member.map(argument).unwrap_or_default();
        let fill = |part: &str| {
            let pieces = part.split("{argument}").map(|piece| piece.replace("{member}", &name));
            Vec::from_iter(pieces).join(&word)
        };
        let parts = Vec::from_iter(text.split("{}").map(fill));
        Finding {
            check: self,
            severity,
            member: member.map(|it| it.id),
            text: parts.join(&observed),
        }
    }
}

/// One thing that needs attention.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// What it is about.
    pub check: Check,
    /// How urgent it is.
    pub severity: Severity,
    /// The ID of the member that needs attention. `None` for the cluster as a whole.
    pub member: Option<u64>,
    /// The cause and the next step. It may contain user names and error messages.
    pub text: String,
}
