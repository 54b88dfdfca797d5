//! The mutants: what each breaks, and which checker has to find it.
//!
//! That a simulator finds no bug is of value only if it finds the bugs that exist. So the code of
//! the members contains deliberate bugs (`drystone_probe::mutant!`), like those that stores of this
//! kind had or could easily have, and every one must be found. `tests/it/tables.rs` compares this
//! table with the sources.

/// A mutant: a bug that the simulator can switch on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mutant {
    /// The name in the sources: the crate, then what goes wrong.
    pub name: &'static str,
    /// What the broken code does.
    pub what: &'static str,
    /// The number of etcd's issue that it resembles, if there is one.
    pub like: Option<u32>,
    /// Which checkers should find it, and from what.
    pub judges: &'static str,
}

const fn mutant(
    name: &'static str,
    like: Option<u32>,
    what: &'static str,
    checkers: &'static str,
) -> Mutant {
    Mutant { name, what, like, judges: checkers }
}

/// Every mutant, by name.
pub const MUTANTS: &[Mutant] = &[
    mutant(
        "admin.joins_under_used_id",
        None,
        "A member that lost its data joins under its old ID.",
        "admin: a member starts empty under an ID that has run",
    ),
    mutant(
        "admin.removed_without_room_for_learner",
        None,
        "A member is removed although its replacement cannot be added.",
        "admin: the cluster refuses the replacement",
    ),
    mutant(
        "admin.replace_ignores_health",
        None,
        "A running member is replaced while another one is down.",
        "admin: the cluster loses its quorum",
    ),
    mutant(
        "admin.rerun_restores_twice",
        None,
        "A rerun does not notice that the interrupted restore has switched.",
        "admin: one task switches twice",
    ),
    mutant(
        "archive.batch_hides_a_hole",
        None,
        "A batch joins the entries before and after a snapshot that the member installed.",
        "backup: the lag is low, and the newest state cannot be restored",
    ),
    mutant(
        "archive.continued_by_index_and_term",
        None,
        "A leader continues any timeline that ends at an index and term of its log.",
        "backup: a restore mixes two clusters, or is refused while the lag is low",
    ),
    mutant(
        "archive.follower_keeps_no_log",
        None,
        "A follower truncates its log without regard to what the archive has.",
        "backup: an outage with a leader change leaves a gap",
    ),
    mutant(
        "archive.lag_ignores_images",
        None,
        "The lag is low whenever the batches are written, also without a base image.",
        "backup: the lag is low, and the newest state cannot be restored",
    ),
    mutant(
        "archive.late_times_taken_as_exact",
        None,
        "Entries count as applied at the time at which they were read back from the log.",
        "backup: a restore of a time gives an older state",
    ),
    mutant(
        "archive.leader_trusts_its_apply_time",
        None,
        "A leader that was frozen or stalled takes the state before as current until it applies.",
        "backup: a restore of a time gives an older state",
    ),
    mutant(
        "archive.retention_takes_any_timeline",
        None,
        "The retention removes from every earlier timeline, whichever cluster wrote it.",
        "backup: a cluster removes an object of another one",
    ),
    mutant(
        "archive.retention_trusts_the_clock",
        None,
        "A clock that jumps ahead makes all images look old.",
        "backup: a state within the retention is gone",
    ),
    mutant(
        "archive.timeline_continued_with_another_key",
        None,
        "A leader with a new key continues a timeline whose image has the old one.",
        "backup: the lag is low, and the new key restores nothing",
    ),
    mutant(
        "audit.gap_not_reported",
        None,
        "An audit trail goes on after a snapshot or a refused line without saying what it lacks.",
        "audit: a revision is neither in a line nor in a gap",
    ),
    mutant(
        "audit.replayed_entry_recorded_again",
        None,
        "An audit trail gets the lines of entries again that a restart applies again.",
        "audit: a revision is in the trail twice",
    ),
    mutant(
        "backend.flush_reports_unflushed",
        None,
        "A flush of the store reports what is visible and makes nothing durable.",
        "raft: the log is cut beyond what the store flushed; life: a member cannot start \
         after a power cut",
    ),
    mutant(
        "backend.snapshot_without_leases",
        None,
        "A snapshot of the store leaves its leases out.",
        "store: leases of the receiver are not the model's",
    ),
    mutant(
        "delta.base_dies_with_its_record",
        None,
        "A base is collected once the record that it was copied from is deleted.",
        "deltas: a live record has no base",
    ),
    mutant(
        "delta.base_of_another_tenant",
        None,
        "A value is encoded against the base of a neighboring tenant.",
        "deltas: two tenants share a base",
    ),
    mutant(
        "delta.checksum_ignored",
        None,
        "A decoded value is not compared with its checksum.",
        "deltas: a corrupted base gives a wrong value",
    ),
    mutant(
        "delta.collection_misses_new_deltas",
        None,
        "A collection ignores the deltas that are written behind its scan.",
        "deltas: a live record has no base",
    ),
    mutant(
        "delta.delete_forgotten_early",
        None,
        "A deferred delete is forgotten while the engine still has the record.",
        "deltas: a compacted record returns",
    ),
    mutant(
        "delta.delete_not_stored",
        None,
        "A deferred delete is kept only in memory.",
        "deltas: a compacted record returns after a restart",
    ),
    mutant(
        "delta.deleted_base_used_again",
        None,
        "A collected base stays among the hints for new values.",
        "deltas: a live record has no base",
    ),
    mutant(
        "delta.erased_base_used_again",
        None,
        "An erasure encodes values against the bases that it should replace.",
        "deltas: a deleted value stays in the store",
    ),
    mutant(
        "lease.checkpoint_grows_the_ttl",
        None,
        "A checkpoint adds what is left of a lease to its granted time.",
        "witness: a keep-alive or a time-to-live answers another granted time",
    ),
    mutant(
        "lease.grant_not_recorded",
        None,
        "A grant is kept in memory and not in the store.",
        "store: leases after a restart are not the model's",
    ),
    mutant(
        "lease.overwrite_keeps_the_old_lease",
        None,
        "A key that gets another lease stays with the old one too, and ends with it.",
        "store: the end of the old lease deletes keys that the model keeps",
    ),
    mutant(
        "lease.promoted_without_time",
        None,
        "A new leader gives every lease one election timeout and not its time.",
        "witness: a lease ended before its time",
    ),
    mutant(
        "lease.renewal_keeps_the_checkpoint",
        None,
        "A renewal does not reset the logged remaining time, so that the next leader starts \
         with it.",
        "witness: a lease ended before its time",
    ),
    mutant(
        "lease.revoke_leaves_a_key",
        None,
        "The end of a lease forgets the last of its keys.",
        "store: a pair lives on that the model deleted",
    ),
    mutant(
        "lease.revoke_not_recorded",
        None,
        "The end of a lease is kept in memory and not in the store.",
        "store: leases after a restart are not the model's",
    ),
    mutant(
        "lease.time_kept_over_demotion",
        None,
        "A member that ceases to lead goes on timing leases, and trusts those times when it \
         leads again.",
        "witness: a lease ended before its time, renewed with the leader between",
    ),
    mutant(
        "machine.alarm_not_recorded",
        None,
        "An alarm is kept in memory and not in the store.",
        "store: alarms after a restart are not the model's",
    ),
    mutant(
        "machine.arrived_lease_keeps_its_clock",
        None,
        "A lease that has moved does not start again with its full TTL.",
        "tenants: a lease expires earlier than the source promised",
    ),
    mutant(
        "machine.checkpoints_kept_for_etcd",
        None,
        "Leases keep their remaining times when the cluster is opened to etcd.",
        "store: leases of an open cluster do not have their whole TTL",
    ),
    mutant(
        "machine.frozen_tenant_writes",
        None,
        "A frozen tenant can still write.",
        "tenants: its write is not refused",
    ),
    mutant(
        "machine.import_after_resume",
        None,
        "An import begins although the tenant was resumed after its keys were saved.",
        "tenants: the import is not refused",
    ),
    mutant(
        "machine.incomplete_restore_switched",
        None,
        "A restore switches before all of its source has arrived.",
        "admin: the keys differ from the source",
    ),
    mutant(
        "machine.index_after_data",
        None,
        "The applied index is written after the data, in a write of its own: a crash between \
         makes an entry apply twice.",
        "store: revision and pairs after a restart are not the model's",
    ),
    mutant(
        "machine.index_before_data",
        Some(13766),
        "The applied index is written before the data, in a write of its own: a crash between \
         loses the data.",
        "store: revision and pairs after a restart are not the model's",
    ),
    mutant(
        "machine.kept_state_swept",
        None,
        "The state before a restore is deleted as garbage.",
        "admin: a rollback lacks keys",
    ),
    mutant(
        "machine.late_transfer_write_applied",
        None,
        "A delayed write of a restore or a move is applied after that has ended.",
        "tenants: an acknowledged key changes",
    ),
    mutant(
        "machine.lease_judged_by_clock",
        Some(14571),
        "The leader refuses a put when the lease has run out by its own clock, which no other \
         member knows.",
        "store: the answer and the pairs are not the model's; hashes: members differ",
    ),
    mutant(
        "machine.lease_of_another_tenant",
        None,
        "A tenant can use and revoke the lease of another one.",
        "tenants: an answer is not that of the private store",
    ),
    mutant(
        "machine.leases_missing_after_reopening",
        None,
        "A restart or an installed snapshot begins without leases.",
        "store: leases after a restart are not the model's",
    ),
    mutant(
        "machine.local_settings_applied",
        None,
        "The limit of learners is that of the member that applies an entry.",
        "store: the addition is not answered as the log requires",
    ),
    mutant(
        "machine.move_without_proof",
        None,
        "The source gives up a tenant without comparing fingerprints.",
        "tenants: a write during the hold is lost",
    ),
    mutant(
        "machine.permission_asked_of_one_branch",
        None,
        "Of a transaction only the branch that is taken when it succeeds is asked about.",
        "store: what is applied is not the model's",
    ),
    mutant(
        "machine.range_end_without_prefix",
        None,
        "The end of a tenant's range does not get its prefix.",
        "tenants: an answer is not that of the private store",
    ),
    mutant(
        "machine.recovery_keeps_leases",
        None,
        "Leases can still be renewed after a recovery.",
        "admin: a lease outlasts a recovery",
    ),
    mutant(
        "machine.recovery_lowers_mod_revisions",
        None,
        "A recovery numbers its keys below the lost writes.",
        "admin: a modification revision does not rise",
    ),
    mutant(
        "machine.recovery_reuses_revisions",
        None,
        "A recovery does not skip the revisions of lost writes.",
        "admin: a watcher continues without listing again",
    ),
    mutant(
        "machine.removed_forgotten_after_reopening",
        None,
        "A restarted member does not know any more who was removed.",
        "store: members are not those of the log",
    ),
    mutant(
        "machine.removed_id_taken_back",
        None,
        "A member may be added under the id of one that was removed.",
        "store: the addition is not answered as the log requires",
    ),
    mutant(
        "machine.restore_revives_locks",
        None,
        "A restore brings back the keys of released locks.",
        "admin: a lock gets another holder",
    ),
    mutant(
        "machine.restore_robs_live_leases",
        None,
        "A restore does not carry over the keys of live leases.",
        "admin: a live lease loses its keys",
    ),
    mutant(
        "machine.restore_spares_unheld_keys",
        None,
        "A restore or a rollback treats the leases that an earlier restore granted as live.",
        "admin: a key keeps the value of the earlier restore",
    ),
    mutant(
        "machine.revoke_in_many_revisions",
        None,
        "The end of a lease deletes each of its keys in a revision of its own.",
        "store: revisions are not the model's",
    ),
    mutant(
        "machine.revoked_lease_imported_again",
        None,
        "The rerun of an import grants a lease that the first run has revoked.",
        "tenants: a client renews a lease whose key is gone",
    ),
    mutant(
        "machine.rights_missing_after_reopening",
        None,
        "A restart or an installed snapshot begins without users, roles and permissions.",
        "store: users, roles and permissions after a restart are not the model's",
    ),
    mutant(
        "machine.rollback_sweeps_under_readers",
        None,
        "A rollback removes old records while a read from before the restore needs them.",
        "life",
    ),
    mutant(
        "machine.stale_copy_renews_leases",
        None,
        "A cluster renews the leases of a tenant that it does not serve.",
        "tenants: two clusters renew one lease",
    ),
    mutant(
        "machine.switch_lowers_mod_revisions",
        None,
        "A switch ignores the writes since its keys were numbered.",
        "admin: a modification revision does not rise",
    ),
    mutant(
        "machine.tenant_compacts_for_root",
        None,
        "A tenant's compaction removes its history at once.",
        "tenants: root can no longer read it",
    ),
    mutant(
        "machine.tenant_keeps_old_history",
        None,
        "The history from before an import or a purge stays readable.",
        "tenants: a read of an old revision succeeds",
    ),
    mutant(
        "machine.tenants_share_a_prefix",
        None,
        "A tenant can be added with the prefix of another one.",
        "tenants: it is not refused",
    ),
    mutant(
        "member.abandoned_hold_stays",
        None,
        "The hold of a move that has died never ends.",
        "transfers",
    ),
    mutant(
        "member.arbiter_never_leads",
        None,
        "A member of priority 0 never campaigns.",
        "liveness: a majority finds no leader",
    ),
    mutant(
        "member.campaigns_in_quarantine",
        None,
        "A quarantined member stands for election.",
        "quarantine: it is elected",
    ),
    mutant(
        "member.campaigns_while_stalled",
        None,
        "A member whose log or apply side is stalled stands for election all the same.",
        "stall: it requests votes",
    ),
    mutant(
        "member.commit_index_not_synced",
        None,
        "A commit index is durable only with the next write, also that of a membership change.",
        "liveness: a majority elects no leader after a quiet time and a power failure",
    ),
    mutant(
        "member.flushed_is_applied",
        None,
        "What was applied is taken for flushed, and the log is cut as far.",
        "raft: the log is cut beyond what the store flushed; life: a member cannot start \
         after a power cut",
    ),
    mutant(
        "member.fork_in_one_term_accepted",
        None,
        "Members take entries with equal index and term for equal, also those of old copies.",
        "history: a fork is not found",
    ),
    mutant(
        "member.frozen_tenant_reclaimed",
        None,
        "A full cluster takes the history that an export may be reading.",
        "tenants",
    ),
    mutant(
        "member.history_reclaimed_in_vain",
        None,
        "A full cluster takes the history of tenants for a request that still does not fit.",
        "tenants",
    ),
    mutant(
        "member.install_before_log",
        None,
        "A snapshot is installed before the log names it.",
        "life: a member does not start, its store being ahead of its log",
    ),
    mutant(
        "member.last_copy_discarded",
        None,
        "A damaged member moves its files away without a sound majority.",
        "raft: no other member has the last committed entry",
    ),
    mutant(
        "member.lease_ended_unconfirmed",
        Some(15247),
        "A leader ends leases by its clock without asking whether it still leads.",
        "expiry: no member has confirmed the leader since it decided",
    ),
    mutant(
        "member.other_history_accepted",
        None,
        "Members take equal ids for one history, also after a restore of some of them.",
        "history: the restored member takes the messages of the others",
    ),
    mutant(
        "member.outvoted_by_one",
        None,
        "A member of an open cluster quarantines itself if any voter differs from it.",
        "quarantine: a sound member is taken out of service",
    ),
    mutant(
        "member.persisted_before_sync",
        Some(14370),
        "Entries count as durable on their own member before the log is synced, so that a \
         lone member answers too early.",
        "raft: a majority does not hold what is applied; witness: an answered write is lost",
    ),
    mutant(
        "member.priority_ignored",
        None,
        "A leader never hands over to a member of higher priority.",
        "liveness: leadership does not settle on the best member",
    ),
    mutant(
        "member.proposal_duplicated",
        None,
        "A follower passes each proposal on twice, in case the first is lost.",
        "witness: one request is in the log twice",
    ),
    mutant(
        "member.proposed_again_after_snapshot",
        None,
        "A proposal that may be inside a snapshot is made again.",
        "witness: one request is in the log twice",
    ),
    mutant(
        "member.proposed_again_too_early",
        None,
        "A proposal is made again as soon as the term changes.",
        "witness: one request is in the log twice",
    ),
    mutant(
        "member.quarantine_ends_at_restart",
        None,
        "A quarantine is kept in memory only.",
        "quarantine: the member starts without it",
    ),
    mutant(
        "member.quarantined_never_leads",
        None,
        "A quarantined member never campaigns, also if it alone has the newest entries.",
        "liveness: two damaged members and a restart leave no leader",
    ),
    mutant(
        "member.read_before_applied",
        None,
        "A confirmed read is served before its index is applied.",
        "witness: a read misses a write that was answered before",
    ),
    mutant(
        "member.read_before_first_commit",
        None,
        "A new leader serves reads at its commit index before it has committed anything in \
         its term.",
        "witness: a read misses a write that was answered before",
    ),
    mutant(
        "member.read_context_reused",
        Some(20418),
        "Rounds of reads share one context: a late answer to an earlier round confirms a later \
         one.",
        "witness: a read misses a write that was answered before",
    ),
    mutant(
        "member.read_without_quorum",
        None,
        "A leader serves reads at its commit index without asking anyone.",
        "witness: a deposed leader's read misses a write that was answered before",
    ),
    mutant(
        "member.refused_change_carried_out",
        None,
        "A change of membership that the machine refused is carried out by raft.",
        "raft: it counts others than those who belong to the cluster",
    ),
    mutant(
        "member.rejoins_under_old_id",
        None,
        "A member that lost its data takes its start for the first one.",
        "life: a member that has run keeps its id",
    ),
    mutant(
        "member.removed_voter_exits_early",
        None,
        "A removed voter exits before any other member has recorded the removal.",
        "liveness: the remaining voter elects no leader",
    ),
    mutant(
        "member.repaired_from_other_history",
        None,
        "A damaged member counts on members that were restored without it.",
        "raft: no other member has the last committed entry",
    ),
    mutant(
        "member.repaired_without_commit",
        None,
        "A damaged member counts on members that know of no damage, although their disks hang.",
        "repair: the others are no quorum",
    ),
    mutant(
        "member.restored_log_begins_at_one",
        None,
        "The log of a restored member is sent to a new one from entry 1 on.",
        "store: the new member lacks the restored pairs",
    ),
    mutant(
        "member.send_before_sync",
        None,
        "Messages that promise what is on disk leave before the sync.",
        "raft: a vote is sent, or entries are acknowledged, before they are durable",
    ),
    mutant(
        "member.slow_leader_steps_down",
        None,
        "A stalled leader steps down even if its followers are just as slow.",
        "liveness: the leader changes while all disks are equally slow",
    ),
    mutant(
        "member.snapshot_sent_once",
        Some(18055),
        "The second snapshot for the same member is never made.",
        "liveness: a member that fell behind twice does not catch up",
    ),
    mutant(
        "member.stalled_leader_stays",
        Some(15247),
        "A leader whose log or apply side is stalled stays leader.",
        "stall: it still leads after two election timeouts",
    ),
    mutant(
        "member.tenant_grace_skipped",
        None,
        "The leader removes the history that a tenant has compacted without a grace period.",
        "tenants",
    ),
    mutant(
        "member.term_limit_not_raised",
        None,
        "The file with the limit of terms is written only at the start.",
        "raft: a repaired member has an earlier term",
    ),
    mutant(
        "member.transfer_overfills_cluster",
        None,
        "A transfer writes to a full cluster without giving up its tenant's history.",
        "transfers",
    ),
    mutant(
        "member.unflushed_log_erased",
        None,
        "A defragmentation erases entries that the store has not flushed.",
        "raft: the log is cut beyond what the store flushed",
    ),
    mutant(
        "member.vote_not_synced",
        None,
        "A vote or a term that comes without entries is not synced before it is sent.",
        "raft: a durable vote is gone after a crash; two votes or two leaders in a term",
    ),
    mutant(
        "mvcc.compaction_mark_lost",
        None,
        "A compaction is not recorded when it is requested, and is forgotten by a crash before \
         its end.",
        "store: the compacted revision after a restart is not the model's",
    ),
    mutant(
        "mvcc.compaction_removes_what_is_visible",
        None,
        "Compaction removes the version that reads at the compacted revision see, if a newer \
         one exists.",
        "witness: a read of an old revision misses a key; hashes: members differ",
    ),
    mutant(
        "mvcc.compare_of_missing_key_fails",
        None,
        "A comparison with a key that does not exist never holds.",
        "store: a transaction takes another branch than the model",
    ),
    mutant(
        "mvcc.copied_key_is_new",
        None,
        "A restored or moved key gets a new create revision and version.",
        "tenants: the copy never matches",
    ),
    mutant(
        "mvcc.count_stops_at_limit",
        None,
        "The count of a read stops at its limit.",
        "store and witness: the count is not the model's",
    ),
    mutant(
        "mvcc.delete_keeps_lease",
        None,
        "A deleted key stays with its lease, whose end deletes it again when it is back.",
        "store: the end of a lease deletes keys that the model keeps",
    ),
    mutant(
        "mvcc.delete_takes_the_end",
        None,
        "A delete takes the end of its range along.",
        "store: the answer and the pairs are not the model's",
    ),
    mutant(
        "mvcc.deleted_key_forgotten",
        None,
        "A switch does not know which keys were deleted during staging.",
        "admin: a modification revision does not rise",
    ),
    mutant(
        "mvcc.events_in_key_order",
        None,
        "Live events of one revision come in the order of keys, not of the changes.",
        "watch: events are not in the order of the log",
    ),
    mutant(
        "mvcc.history_misses_its_first_key",
        None,
        "A watcher that catches up misses keys whose last change is at its position.",
        "watches: watch-7-reliable",
    ),
    mutant(
        "mvcc.history_skips_a_revision",
        None,
        "Where a piece of history ends, the next one begins a revision too late.",
        "watch: an event is missing",
    ),
    mutant(
        "mvcc.history_with_gaps_hashed",
        None,
        "A compaction hashes history from which prefixes were swept.",
        "tenants: members have different hashes of a compaction",
    ),
    mutant(
        "mvcc.ignore_lease_drops_lease",
        None,
        "A put that is to keep the key's lease takes it away.",
        "store: pairs are not the model's",
    ),
    mutant(
        "mvcc.large_delete_published_in_part",
        None,
        "Of a delete that is written in parts, watchers get the events of the last part only.",
        "watch: events are missing",
    ),
    mutant(
        "mvcc.limit_before_sort",
        None,
        "A sorted read is cut before it is sorted.",
        "store and witness: the answer is not the model's",
    ),
    mutant(
        "mvcc.live_revisions_not_stored",
        None,
        "A restart forgets which revisions belong to a standby state.",
        "admin: a restart changes the keys",
    ),
    mutant(
        "mvcc.prefix_compaction_takes_all_keys",
        None,
        "The compaction of a prefix compacts all keys.",
        "tenants: another tenant is compacted",
    ),
    mutant(
        "mvcc.preloaded_another_state",
        None,
        "A switch uses the index that was loaded for another state.",
        "admin: the members differ after a switch",
    ),
    mutant(
        "mvcc.prev_kv_too_old",
        None,
        "The pair before an event is that of one revision too early.",
        "watch: prev_kv is not the pair in the log",
    ),
    mutant(
        "mvcc.quota_judged_by_old_count",
        None,
        "A write is judged by a count from before the last compaction of the store.",
        "tenants: members answer differently",
    ),
    mutant(
        "mvcc.quota_without_reserve",
        None,
        "A full prefix refuses an update like a new key.",
        "tenants: a full tenant cannot renew a key",
    ),
    mutant(
        "mvcc.restore_keeps_watchers",
        None,
        "A restore compacts one revision too little.",
        "admin: a watcher continues without listing again",
    ),
    mutant(
        "mvcc.restored_history_hashed",
        None,
        "The compaction of a rollback takes a hash of partly swept history.",
        "admin: members have different hashes",
    ),
    mutant(
        "mvcc.revision_falls_at_restart",
        Some(17780),
        "A restart takes the revision of the newest pair and passes over tombstones.",
        "store: the revision after a restart is not the model's",
    ),
    mutant(
        "mvcc.standby_records_visible",
        None,
        "Scans of the live state include the records of standby states.",
        "admin: a restart changes the keys",
    ),
    mutant(
        "mvcc.summaries_not_swept",
        None,
        "A compaction leaves old blocks of summaries in the store.",
        "life: no member stops by itself",
    ),
    mutant(
        "mvcc.summary_without_lease",
        None,
        "After a restart the index has keys without their leases.",
        "store: answers are the model's",
    ),
    mutant(
        "mvcc.sweep_goes_one_too_far",
        None,
        "The removal of compacted records takes those of the next revision along.",
        "hashes: members differ; life: a member finds a record missing",
    ),
    mutant(
        "mvcc.tombstone_at_compaction_lost",
        Some(18089),
        "Compaction at a delete removes its tombstone, so that a watch from there misses the \
         delete (as in 19179).",
        "watch: the delete at the compacted revision is missing",
    ),
    mutant(
        "mvcc.txn_decided_on_published_state",
        None,
        "A transaction is decided on what readers see, which lacks the entries before it in \
         its batch.",
        "store: a transaction takes another branch than the model; hashes: members differ",
    ),
    mutant(
        "mvcc.txn_half_applied",
        Some(18667),
        "A transaction that reads a compacted or a future revision fails when it is half done \
         (as in 21432).",
        "store: pairs are not the model's",
    ),
    mutant(
        "mvcc.txn_judged_by_sweep",
        Some(21432),
        "A read inside a transaction is refused by what the member has removed so far, not by \
         what is compacted.",
        "store: the answer and the pairs are not the model's; hashes: members differ",
    ),
    mutant(
        "mvcc.version_survives_delete",
        None,
        "A key that comes back after a delete goes on with its old version and its old \
         creation.",
        "store: pairs are not the model's",
    ),
    mutant(
        "raft.cold_start_ignores_newest_log",
        None,
        "After all members restart, the first majority elects a leader.",
        "raft: a leader restored from a volume snapshot lacks committed entries",
    ),
    mutant(
        "raft.election_ignores_slow_disks",
        None,
        "The election timer keeps running while votes are synced.",
        "liveness: members on slow disks elect no leader",
    ),
    mutant(
        "raft.entries_acknowledged_unsynced",
        None,
        "A follower acknowledges entries before they are on its disk.",
        "raft: entries are acknowledged before they are durable",
    ),
    mutant(
        "raft.learner_votes",
        None,
        "Raft counts a learner as a voter.",
        "raft: it counts others than those who belong to the cluster",
    ),
    mutant(
        "raft.old_proposal_taken",
        None,
        "A leader takes a proposal of an earlier term.",
        "witness: one request is in the log twice",
    ),
    mutant(
        "raft.read_nonce_repeated",
        Some(20418),
        "The replica names all reads alike: a late answer to one confirms another.",
        "an assertion of the replica in debug builds; witness: a read misses a write that was \
         answered before",
    ),
    mutant(
        "raft.removed_member_counts",
        None,
        "Raft goes on counting a member that was removed.",
        "raft: it counts others than those who belong to the cluster",
    ),
    mutant(
        "raft.vote_given_after_loss",
        None,
        "A member that knows that it lost what it had acknowledged goes on voting.",
        "raft: it votes; a leader lacks what was committed",
    ),
    mutant(
        "raft.vote_given_during_repair",
        None,
        "A member that has set its log aside votes before it has caught up.",
        "raft: it votes without what was committed",
    ),
    mutant(
        "raft.vote_given_unsynced",
        None,
        "A member votes before its vote is on its disk.",
        "raft: a vote is sent before it is durable; two votes in a term",
    ),
    mutant(
        "transfer.released_lock_restored",
        None,
        "A restore brings back a key that the holder of its lease has deleted.",
        "tenants: a lease has other keys than its holder knows",
    ),
    mutant(
        "transfer.robbed_lease_lives_on",
        None,
        "An import takes a key from a lease without revoking it.",
        "tenants: a client renews a lease whose key is gone",
    ),
    mutant(
        "wal.segment_dropped_too_far",
        None,
        "When segments are dropped, one that is still needed goes with them.",
        "life: a member does not start, its log being damaged",
    ),
    mutant(
        "wal.sync_skipped_in_new_segment",
        None,
        "The first batch in a new segment is not synced.",
        "raft: what was durable is gone after a crash",
    ),
    mutant(
        "wal.torn_tail_cut_early",
        None,
        "With a torn record the last whole entry before it is cut off.",
        "raft: what was durable is gone after a crash; life: the store is ahead of the log",
    ),
    mutant(
        "watch.compacted_prefix_skipped",
        None,
        "A watcher skips the changes that a compaction of its prefix has removed.",
        "tenants: an answer is not that of the private store",
    ),
    mutant(
        "watch.compaction_skips_history",
        None,
        "A watcher that compaction passed goes on at the compacted revision instead of being \
         cancelled.",
        "watch: events are missing and nothing was cancelled",
    ),
    mutant(
        "watch.event_twice_after_overflow",
        Some(17247),
        "Whether a queue had room is asked after the events are in it: they come again from \
         history.",
        "watch: an event comes twice",
    ),
    mutant(
        "watch.filter_ignored_in_history",
        None,
        "Filters do not hold for events from history.",
        "watch: an event comes that the filter leaves out",
    ),
    mutant(
        "watch.future_watcher_gets_old_events",
        Some(20221),
        "A watcher that starts in the future receives events from before its start.",
        "watch: an event comes from before the start",
    ),
    mutant(
        "watch.future_watcher_gets_progress",
        Some(20221),
        "A watcher that starts in the future receives progress notices before its start.",
        "watch: a progress notice comes before the start",
    ),
    mutant(
        "watch.goes_back_when_restored",
        Some(15271),
        "When a snapshot replaces the store, watchers go on from their start instead of where \
         they stood.",
        "watch: events come twice and out of order",
    ),
    mutant(
        "watch.last_fragment_loses_an_event",
        None,
        "The last fragment of a response lacks its last event.",
        "watch: an event is missing",
    ),
    mutant(
        "watch.progress_ahead_of_events",
        Some(15220),
        "A progress request is answered while watchers of the stream still catch up.",
        "watch: an event comes after progress that had passed it",
    ),
    mutant(
        "watch.progress_overtaken",
        Some(15220),
        "Events join a response that waits before a progress response.",
        "watch: progress comes after newer events",
    ),
    mutant(
        "watch.restored_watchers_stay_synced",
        Some(15271),
        "When a snapshot replaces the store, watchers miss what happened between.",
        "watch: an event is missing",
    ),
    mutant(
        "watch.resynced_watcher_not_indexed",
        None,
        "A tenant's watcher that has caught up does not return to the live path.",
        "watch: an event is missing",
    ),
    mutant(
        "watch.stalled_watcher_loses_events",
        Some(17529),
        "An event that finds its stream's queue full is dropped.",
        "watch: an event is missing",
    ),
    mutant(
        "watch.start_off_by_one",
        None,
        "A watch begins one revision after its start.",
        "watch: the first event is missing",
    ),
    mutant(
        "watch.starved_watcher_skips_history",
        Some(17529),
        "A piece of history that finds the stream's queue full is dropped.",
        "watch: an event is missing",
    ),
    mutant(
        "watch.unsynced_watcher_hears_live",
        Some(17247),
        "A watcher that still catches up receives live events too.",
        "watch: events come out of order and twice",
    ),
];

// Former names, kept for existing users.
pub use self::{MUTANTS as FAULTS, Mutant as PlantedFault};
