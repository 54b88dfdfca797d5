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
    /// The checker that must find it.
    pub checker: &'static str,
}

const fn mutant(name: &'static str, checker: &'static str, what: &'static str) -> Mutant {
    Mutant { name, what, checker }
}

/// Every mutant, by name.
pub const MUTANTS: &[Mutant] = &[
    mutant(
        "admin.joins_under_used_id",
        "replace",
        "A member that lost its data joins under its old ID.",
    ),
    mutant(
        "admin.removed_without_room_for_learner",
        "replace",
        "A member is removed although its replacement cannot be added.",
    ),
    mutant(
        "admin.replace_ignores_health",
        "replace",
        "A running member is replaced while another one is down.",
    ),
    mutant(
        "admin.rerun_restores_twice",
        "restores",
        "A rerun does not notice that the interrupted restore has switched.",
    ),
    mutant(
        "archive.batch_hides_a_hole",
        "backup",
        "A batch joins the entries before and after a snapshot that the member installed.",
    ),
    mutant(
        "archive.continued_by_index_and_term",
        "backup",
        "A leader continues any timeline that ends at an index and term of its log.",
    ),
    mutant(
        "archive.follower_keeps_no_log",
        "backup",
        "A follower truncates its log without regard to what the archive has.",
    ),
    mutant(
        "archive.lag_ignores_images",
        "backup",
        "The lag is low whenever the batches are written, also without a base image.",
    ),
    mutant(
        "archive.late_times_taken_as_exact",
        "backup",
        "Entries count as applied at the time at which they were read back from the log.",
    ),
    mutant(
        "archive.leader_trusts_its_apply_time",
        "backup",
        "A leader that was frozen or stalled takes the state before as current until it applies.",
    ),
    mutant(
        "archive.plaintext_follows_encryption",
        "backup",
        "A leader without a key writes to an archive that is encrypted.",
    ),
    mutant(
        "archive.retention_takes_any_timeline",
        "backup",
        "The retention removes from every earlier timeline, whichever cluster wrote it.",
    ),
    mutant(
        "archive.retention_trusts_the_clock",
        "backup",
        "A clock that jumps ahead makes all images look old.",
    ),
    mutant(
        "archive.timeline_continued_with_another_key",
        "backup",
        "A leader with a new key continues a timeline whose image has the old one.",
    ),
    mutant(
        "audit.gap_not_reported",
        "audit",
        "An audit trail goes on after a snapshot or a refused line without saying what it lacks.",
    ),
    mutant(
        "audit.replayed_entry_recorded_again",
        "audit",
        "An audit trail gets the lines of entries again that a restart applies again.",
    ),
    mutant(
        "backend.flush_reports_unflushed",
        "raft",
        "A flush of the store reports what is visible and makes nothing durable.",
    ),
    mutant(
        "backend.snapshot_without_leases",
        "store",
        "A snapshot of the store leaves its leases out.",
    ),
    mutant(
        "delta.base_dies_with_its_record",
        "deltas",
        "A base is collected once the record that it was copied from is deleted.",
    ),
    mutant(
        "delta.base_of_another_tenant",
        "deltas",
        "A value is encoded against the base of a neighboring tenant.",
    ),
    mutant(
        "delta.checksum_ignored",
        "deltas",
        "A decoded value is not compared with its checksum.",
    ),
    mutant(
        "delta.collection_misses_new_deltas",
        "deltas",
        "A collection ignores the deltas that are written behind its scan.",
    ),
    mutant(
        "delta.delete_forgotten_early",
        "deltas",
        "A deferred delete is forgotten while the engine still has the record.",
    ),
    mutant("delta.delete_not_stored", "deltas", "A deferred delete is kept only in memory."),
    mutant(
        "delta.deleted_base_used_again",
        "deltas",
        "A collected base stays among the hints for new values.",
    ),
    mutant(
        "delta.erased_base_used_again",
        "deltas",
        "An erasure encodes values against the bases that it should replace.",
    ),
    mutant(
        "lease.checkpoint_grows_the_ttl",
        "witness",
        "A checkpoint adds what is left of a lease to its granted time.",
    ),
    mutant("lease.grant_not_recorded", "store", "A grant is kept in memory and not in the store."),
    mutant(
        "lease.overwrite_keeps_the_old_lease",
        "store",
        "A key that gets another lease stays with the old one too, and ends with it.",
    ),
    mutant(
        "lease.promoted_without_time",
        "leases",
        "A new leader gives every lease one election timeout and not its time.",
    ),
    mutant(
        "lease.renewal_keeps_the_checkpoint",
        "leases",
        "A renewal does not reset the logged remaining time, so that the next leader starts with \
         it.",
    ),
    mutant(
        "lease.revoke_leaves_a_key",
        "store",
        "The end of a lease forgets the last of its keys.",
    ),
    mutant(
        "lease.revoke_not_recorded",
        "store",
        "The end of a lease is kept in memory and not in the store.",
    ),
    mutant(
        "lease.time_kept_over_demotion",
        "leases",
        "A member that ceases to lead goes on timing leases, and trusts those times when it leads \
         again.",
    ),
    mutant(
        "machine.alarm_not_recorded",
        "store",
        "An alarm is kept in memory and not in the store.",
    ),
    mutant(
        "machine.arrived_lease_keeps_its_clock",
        "transfers",
        "A lease that has moved does not start again with its full TTL.",
    ),
    mutant(
        "machine.checkpoints_kept_for_etcd",
        "store",
        "Leases keep their remaining times when the cluster is opened to etcd.",
    ),
    mutant(
        "machine.compactor_key_lost",
        "restores",
        "A switch replaces or deletes the API servers' compaction key.",
    ),
    mutant(
        "machine.etcd_gets_restored_history",
        "transfers",
        "A cluster opens to etcd with the history from before a tenant restore.",
    ),
    mutant("machine.frozen_tenant_writes", "tenants", "A frozen tenant can still write."),
    mutant(
        "machine.import_after_resume",
        "tenants",
        "An import begins although the tenant was resumed after its keys were saved.",
    ),
    mutant(
        "machine.incomplete_restore_switched",
        "restores",
        "A restore switches before all of its source has arrived.",
    ),
    mutant(
        "machine.index_after_data",
        "store",
        "The applied index is written after the data, in a write of its own: a crash between \
         makes an entry apply twice.",
    ),
    mutant(
        "machine.index_before_data",
        "store",
        "The applied index is written before the data, in a write of its own: a crash between \
         loses the data (etcd #13766).",
    ),
    mutant(
        "machine.kept_state_swept",
        "restores",
        "The state before a restore is deleted as garbage.",
    ),
    mutant(
        "machine.late_transfer_write_applied",
        "transfers",
        "A delayed write of a restore or a move is applied after that has ended.",
    ),
    mutant(
        "machine.lease_judged_by_clock",
        "store",
        "The leader refuses a put when the lease has run out by its own clock, which no other \
         member knows (etcd #14571).",
    ),
    mutant(
        "machine.lease_object_restored",
        "restores",
        "A switch overwrites the Lease object of a running Kubernetes election.",
    ),
    mutant(
        "machine.lease_of_another_tenant",
        "tenants",
        "A tenant can use and revoke the lease of another one.",
    ),
    mutant(
        "machine.leases_missing_after_reopening",
        "store",
        "A restart or an installed snapshot begins without leases.",
    ),
    mutant(
        "machine.local_settings_applied",
        "store",
        "The limit of learners is that of the member that applies an entry.",
    ),
    mutant(
        "machine.lookalikes_not_tracked",
        "restores",
        "A restored key with the live key's version keeps a low revision.",
    ),
    mutant(
        "machine.lost_lock_lease_granted_again",
        "restores",
        "A lease ID is granted while a lost lock is named after it.",
    ),
    mutant(
        "machine.move_without_proof",
        "transfers",
        "The source gives up a tenant without comparing fingerprints.",
    ),
    mutant(
        "machine.new_tenant_gets_old_keys",
        "transfers",
        "A switch that keeps the users gives a new tenant the old keys below its prefix.",
    ),
    mutant(
        "machine.permission_asked_of_one_branch",
        "store",
        "Of a transaction only the branch that is taken when it succeeds is asked about.",
    ),
    mutant(
        "machine.range_end_without_prefix",
        "tenants",
        "The end of a tenant's range does not get its prefix.",
    ),
    mutant(
        "machine.recovery_keeps_leases",
        "restores",
        "Leases can still be renewed after a recovery.",
    ),
    mutant(
        "machine.recovery_lowers_mod_revisions",
        "restores",
        "A recovery numbers its keys below the lost writes.",
    ),
    mutant(
        "machine.recovery_reuses_revisions",
        "restores",
        "A recovery does not skip the revisions of lost writes.",
    ),
    mutant(
        "machine.removed_forgotten_after_reopening",
        "store",
        "A restarted member does not know any more who was removed.",
    ),
    mutant(
        "machine.removed_id_taken_back",
        "store",
        "A member may be added under the id of one that was removed.",
    ),
    mutant(
        "machine.restore_revives_locks",
        "restores",
        "A restore brings back the keys of released locks.",
    ),
    mutant(
        "machine.restore_robs_live_leases",
        "restores",
        "A restore does not carry over the keys of live leases.",
    ),
    mutant(
        "machine.restore_spares_unheld_keys",
        "restores",
        "A restore or a rollback treats the leases that an earlier restore granted as live.",
    ),
    mutant(
        "machine.restored_keys_look_unchanged",
        "restores",
        "A switch leaves the keys that it changes below revisions that clients have read.",
    ),
    mutant(
        "machine.revoke_in_many_revisions",
        "store",
        "The end of a lease deletes each of its keys in a revision of its own.",
    ),
    mutant(
        "machine.revoked_lease_imported_again",
        "transfers",
        "The rerun of an import grants a lease that the first run has revoked.",
    ),
    mutant(
        "machine.rights_missing_after_reopening",
        "store",
        "A restart or an installed snapshot begins without users, roles and permissions.",
    ),
    mutant(
        "machine.rollback_sweeps_under_readers",
        "life",
        "A rollback removes old records while a read from before the restore needs them.",
    ),
    mutant(
        "machine.stale_copy_renews_leases",
        "transfers",
        "A cluster renews the leases of a tenant that it does not serve.",
    ),
    mutant(
        "machine.switch_lowers_mod_revisions",
        "restores",
        "A switch ignores the writes since its keys were numbered.",
    ),
    mutant(
        "machine.tenant_compacts_for_root",
        "tenants",
        "A tenant's compaction removes its history at once.",
    ),
    mutant(
        "machine.tenant_keeps_old_history",
        "tenants",
        "The history from before an import or a purge stays readable.",
    ),
    mutant(
        "machine.tenants_share_a_prefix",
        "tenants",
        "A tenant can be added with the prefix of another one.",
    ),
    mutant(
        "machine.transfer_stops_for_space",
        "transfers",
        "The NOSPACE alarm stops a restore, an import or a move of a tenant.",
    ),
    mutant(
        "member.abandoned_hold_stays",
        "transfers",
        "The hold of a move that has died never ends.",
    ),
    mutant("member.arbiter_never_leads", "liveness", "A member of priority 0 never campaigns."),
    mutant(
        "member.campaigns_in_quarantine",
        "quarantine",
        "A quarantined member stands for election.",
    ),
    mutant(
        "member.campaigns_while_stalled",
        "stall",
        "A member whose log or apply side is stalled stands for election all the same.",
    ),
    mutant(
        "member.commit_index_not_synced",
        "panic",
        "A commit index is durable only with the next write, also that of a membership change.",
    ),
    mutant(
        "member.flushed_is_applied",
        "raft",
        "What was applied is taken for flushed, and the log is cut as far.",
    ),
    mutant(
        "member.fork_in_one_term_accepted",
        "history",
        "Members take entries with equal index and term for equal, also those of old copies.",
    ),
    mutant(
        "member.frozen_tenant_reclaimed",
        "tenants",
        "A full cluster takes the history that an export may be reading.",
    ),
    mutant(
        "member.history_reclaimed_in_vain",
        "tenants",
        "A full cluster takes the history of tenants for a request that still does not fit.",
    ),
    mutant("member.idle_leader_stalls", "liveness", "A leader without work counts as stalled."),
    mutant("member.install_before_log", "life", "A snapshot is installed before the log names it."),
    mutant(
        "member.last_copy_discarded",
        "raft",
        "A damaged member moves its files away without a sound majority.",
    ),
    mutant(
        "member.lease_ended_unconfirmed",
        "expiry",
        "A leader ends leases by its clock without asking whether it still leads (etcd #15247).",
    ),
    mutant(
        "member.other_history_accepted",
        "history",
        "Members take equal ids for one history, also after a restore of some of them.",
    ),
    mutant(
        "member.outage_counts_against_leases",
        "liveness",
        "Leases keep running out while the cluster cannot renew them.",
    ),
    mutant(
        "member.outvoted_by_one",
        "quarantine",
        "A member of an open cluster quarantines itself if any voter differs from it.",
    ),
    mutant(
        "member.persisted_before_sync",
        "raft",
        "Entries count as durable on their own member before the log is synced, so that a lone \
         member answers too early (etcd #14370).",
    ),
    mutant(
        "member.priority_ignored",
        "liveness",
        "A leader never hands over to a member of higher priority.",
    ),
    mutant(
        "member.proposal_duplicated",
        "witness",
        "A follower passes each proposal on twice, in case the first is lost.",
    ),
    mutant(
        "member.proposed_again_after_snapshot",
        "witness",
        "A proposal that may be inside a snapshot is made again.",
    ),
    mutant(
        "member.proposed_again_too_early",
        "witness",
        "A proposal is made again as soon as the term changes.",
    ),
    mutant(
        "member.quarantine_ends_at_restart",
        "quarantine",
        "A quarantine is kept in memory only.",
    ),
    mutant(
        "member.quarantined_never_leads",
        "liveness",
        "A quarantined member never campaigns, also if it alone has the newest entries.",
    ),
    mutant(
        "member.read_before_applied",
        "witness",
        "A confirmed read is served before its index is applied.",
    ),
    mutant(
        "member.read_before_first_commit",
        "witness",
        "A new leader serves reads at its commit index before it has committed anything in its \
         term.",
    ),
    mutant(
        "member.read_context_reused",
        "witness",
        "Rounds of reads share one context: a late answer to an earlier round confirms a later \
         one (etcd #20418).",
    ),
    mutant(
        "member.read_without_quorum",
        "witness",
        "A leader serves reads at its commit index without asking anyone.",
    ),
    mutant(
        "member.refused_change_carried_out",
        "raft",
        "A change of membership that the machine refused is carried out by raft.",
    ),
    mutant(
        "member.rejoins_under_old_id",
        "life",
        "A member that lost its data takes its start for the first one.",
    ),
    mutant(
        "member.removed_voter_exits_early",
        "liveness",
        "A removed voter exits before any other member has recorded the removal.",
    ),
    mutant(
        "member.renewal_overtakes_revocation",
        "witness",
        "A renewal does not wait for a committed revocation of its lease.",
    ),
    mutant(
        "member.renewal_waits_for_apply",
        "liveness",
        "A renewal waits until the leader has applied all earlier entries.",
    ),
    mutant(
        "member.repaired_from_other_history",
        "raft",
        "A damaged member counts on members that were restored without it.",
    ),
    mutant(
        "member.repaired_without_commit",
        "repair",
        "A damaged member counts on members that know of no damage, although their disks hang.",
    ),
    mutant(
        "member.restored_log_begins_at_one",
        "panic",
        "The log of a restored member is sent to a new one from entry 1 on.",
    ),
    mutant(
        "member.send_before_sync",
        "raft",
        "Messages that promise what is on disk leave before the sync.",
    ),
    mutant(
        "member.short_stall_deposes_leader",
        "liveness",
        "A stall of half an election timeout costs a leader its role.",
    ),
    mutant(
        "member.silent_follower_keeps_leases",
        "liveness",
        "No lease expires while any follower is silent.",
    ),
    mutant(
        "member.slow_follower_challenges",
        "liveness",
        "A follower challenges a slow leader although its own disk is as slow.",
    ),
    mutant(
        "member.slow_leader_steps_down",
        "liveness",
        "A stalled leader steps down even if its followers are just as slow.",
    ),
    mutant(
        "member.slow_link_deposes_leader",
        "liveness",
        "A follower challenges its leader while the missing entry is arriving.",
    ),
    mutant(
        "member.snapshot_sent_once",
        "liveness",
        "The second snapshot for the same member is never made (etcd #18055).",
    ),
    mutant(
        "member.stall_not_announced",
        "liveness",
        "A leader that makes no progress keeps its followers from electing another.",
    ),
    mutant(
        "member.stalled_apply_never_leads",
        "liveness",
        "A member whose apply side is stalled never campaigns, also if it alone has the newest entries.",
    ),
    mutant(
        "member.stalled_leader_stays",
        "stall",
        "A leader whose log or apply side is stalled stays leader (etcd #15247).",
    ),
    mutant(
        "member.stalled_leader_waits",
        "liveness",
        "A stalled leader waits for a challenge, although that needs its vote.",
    ),
    mutant(
        "member.tenant_grace_skipped",
        "tenants",
        "The leader removes the history that a tenant has compacted without a grace period.",
    ),
    mutant(
        "member.term_limit_not_raised",
        "raft",
        "The file with the limit of terms is written only at the start.",
    ),
    mutant(
        "member.transfer_overfills_cluster",
        "transfers",
        "A transfer writes to a full cluster without giving up its tenant's history.",
    ),
    mutant(
        "member.unflushed_log_erased",
        "raft",
        "A defragmentation erases entries that the store has not flushed.",
    ),
    mutant(
        "member.vote_not_synced",
        "panic",
        "A vote or a term that comes without entries is not synced before it is sent.",
    ),
    mutant(
        "mvcc.compaction_mark_lost",
        "store",
        "A compaction is not recorded when it is requested, and is forgotten by a crash before \
         its end.",
    ),
    mutant(
        "mvcc.compaction_removes_what_is_visible",
        "witness",
        "Compaction removes the version that reads at the compacted revision see, if a newer one \
         exists.",
    ),
    mutant(
        "mvcc.compare_of_missing_key_fails",
        "store",
        "A comparison with a key that does not exist never holds.",
    ),
    mutant(
        "mvcc.copied_key_is_new",
        "transfers",
        "A restored or moved key gets a new create revision and version.",
    ),
    mutant("mvcc.count_stops_at_limit", "store", "The count of a read stops at its limit."),
    mutant(
        "mvcc.delete_keeps_lease",
        "store",
        "A deleted key stays with its lease, whose end deletes it again when it is back.",
    ),
    mutant("mvcc.delete_takes_the_end", "store", "A delete takes the end of its range along."),
    mutant(
        "mvcc.deleted_key_forgotten",
        "restores",
        "A switch does not know which keys were deleted during staging.",
    ),
    mutant(
        "mvcc.events_in_key_order",
        "watches",
        "Live events of one revision come in the order of keys, not of the changes.",
    ),
    mutant(
        "mvcc.history_misses_its_first_key",
        "watches",
        "A watcher that catches up misses keys whose last change is at its position.",
    ),
    mutant(
        "mvcc.history_skips_a_revision",
        "watches",
        "Where a piece of history ends, the next one begins a revision too late.",
    ),
    mutant(
        "mvcc.history_with_gaps_hashed",
        "tenants",
        "A compaction hashes history from which prefixes were swept.",
    ),
    mutant(
        "mvcc.ignore_lease_drops_lease",
        "store",
        "A put that is to keep the key's lease takes it away.",
    ),
    mutant(
        "mvcc.large_delete_published_in_part",
        "watches",
        "Of a delete that is written in parts, watchers get the events of the last part only.",
    ),
    mutant("mvcc.limit_before_sort", "store", "A sorted read is cut before it is sorted."),
    mutant(
        "mvcc.live_revisions_not_stored",
        "restores",
        "A restart forgets which revisions belong to a standby state.",
    ),
    mutant(
        "mvcc.prefix_compaction_takes_all_keys",
        "tenants",
        "The compaction of a prefix compacts all keys.",
    ),
    mutant(
        "mvcc.preloaded_another_state",
        "restores",
        "A switch uses the index that was loaded for another state.",
    ),
    mutant(
        "mvcc.prev_kv_too_old",
        "watches",
        "The pair before an event is that of one revision too early.",
    ),
    mutant(
        "mvcc.quota_judged_by_old_count",
        "tenants",
        "A write is judged by a count from before the last compaction of the store.",
    ),
    mutant(
        "mvcc.quota_without_reserve",
        "tenants",
        "A full prefix refuses an update like a new key.",
    ),
    mutant(
        "mvcc.restore_keeps_watchers",
        "restores",
        "A restore compacts one revision too little.",
    ),
    mutant(
        "mvcc.restored_history_hashed",
        "restores",
        "The compaction of a rollback takes a hash of partly swept history.",
    ),
    mutant(
        "mvcc.revision_falls_at_restart",
        "store",
        "A restart takes the revision of the newest pair and passes over tombstones (etcd \
         #17780).",
    ),
    mutant(
        "mvcc.snapshot_keeps_restored_history",
        "transfers",
        "A snapshot has the history from before a tenant restore.",
    ),
    mutant(
        "mvcc.standby_records_visible",
        "restores",
        "Scans of the live state include the records of standby states.",
    ),
    mutant(
        "mvcc.summaries_not_swept",
        "life",
        "A compaction leaves old blocks of summaries in the store.",
    ),
    mutant(
        "mvcc.summary_without_lease",
        "store",
        "After a restart the index has keys without their leases.",
    ),
    mutant(
        "mvcc.sweep_goes_one_too_far",
        "hashes",
        "The removal of compacted records takes those of the next revision along.",
    ),
    mutant(
        "mvcc.tombstone_at_compaction_lost",
        "watches",
        "Compaction at a delete removes its tombstone, so that a watch from there misses the \
         delete (as in 19179) (etcd #18089).",
    ),
    mutant(
        "mvcc.txn_decided_on_published_state",
        "store",
        "A transaction is decided on what readers see, which lacks the entries before it in its \
         batch.",
    ),
    mutant(
        "mvcc.txn_half_applied",
        "store",
        "A transaction that reads a compacted or a future revision fails when it is half done (as \
         in 21432) (etcd #18667).",
    ),
    mutant(
        "mvcc.txn_judged_by_sweep",
        "store",
        "A read inside a transaction is refused by what the member has removed so far, not by \
         what is compacted (etcd #21432).",
    ),
    mutant(
        "mvcc.version_survives_delete",
        "store",
        "A key that comes back after a delete goes on with its old version and its old creation.",
    ),
    mutant(
        "mvcc.write_takes_reserved_revision",
        "restores",
        "A write takes a revision that is reserved for a staged key.",
    ),
    mutant(
        "raft.cold_start_ignores_newest_log",
        "raft",
        "After all members restart, the first majority elects a leader.",
    ),
    mutant(
        "raft.election_ignores_slow_disks",
        "liveness",
        "The election timer keeps running while votes are synced.",
    ),
    mutant(
        "raft.entries_acknowledged_unsynced",
        "raft",
        "A follower acknowledges entries before they are on its disk.",
    ),
    mutant("raft.learner_votes", "raft", "Raft counts a learner as a voter."),
    mutant("raft.old_proposal_taken", "witness", "A leader takes a proposal of an earlier term."),
    mutant(
        "raft.read_answered_before_first_commit",
        "witness",
        "A new leader answers a follower's read before it has committed anything in its term.",
    ),
    mutant(
        "raft.read_confirmed_by_learner",
        "witness",
        "A leader takes itself and an asking learner for a quorum.",
    ),
    mutant(
        "raft.read_confirmed_by_minority",
        "witness",
        "A leader of four or more voters takes itself and the asking one for a quorum.",
    ),
    mutant(
        "raft.read_nonce_repeated",
        "panic",
        "The replica names all reads alike: a late answer to one confirms another (etcd #20418).",
    ),
    mutant(
        "raft.removed_member_counts",
        "raft",
        "Raft goes on counting a member that was removed.",
    ),
    mutant(
        "raft.vote_given_after_loss",
        "raft",
        "A member that knows that it lost what it had acknowledged goes on voting.",
    ),
    mutant(
        "raft.vote_given_during_repair",
        "raft",
        "A member that has set its log aside votes before it has caught up.",
    ),
    mutant("raft.vote_given_unsynced", "raft", "A member votes before its vote is on its disk."),
    mutant(
        "transfer.lease_object_restored",
        "transfers",
        "A tenant restore gives a Kubernetes Lease object its earlier holder.",
    ),
    mutant(
        "transfer.released_lock_restored",
        "transfers",
        "A restore brings back a key that the holder of its lease has deleted.",
    ),
    mutant(
        "transfer.robbed_lease_lives_on",
        "transfers",
        "An import takes a key from a lease without revoking it.",
    ),
    mutant(
        "transfer.writes_before_deleting",
        "transfers",
        "A transfer creates keys while others that it will delete still take up space.",
    ),
    mutant(
        "wal.segment_dropped_too_far",
        "panic",
        "When segments are dropped, one that is still needed goes with them.",
    ),
    mutant(
        "wal.sync_skipped_in_new_segment",
        "panic",
        "The first batch in a new segment is not synced.",
    ),
    mutant(
        "wal.torn_tail_cut_early",
        "raft",
        "With a torn record the last whole entry before it is cut off.",
    ),
    mutant(
        "watch.compacted_prefix_skipped",
        "tenants",
        "A watcher skips the changes that a compaction of its prefix has removed.",
    ),
    mutant(
        "watch.compaction_skips_history",
        "watches",
        "A watcher that compaction passed goes on at the compacted revision instead of being \
         cancelled.",
    ),
    mutant(
        "watch.event_twice_after_overflow",
        "watches",
        "Whether a queue had room is asked after the events are in it: they come again from \
         history (etcd #17247).",
    ),
    mutant(
        "watch.filter_ignored_in_history",
        "watches",
        "Filters do not hold for events from history.",
    ),
    mutant(
        "watch.future_watcher_gets_old_events",
        "watches",
        "A watcher that starts in the future receives events from before its start (etcd #20221).",
    ),
    mutant(
        "watch.future_watcher_gets_progress",
        "watches",
        "A watcher that starts in the future receives progress notices before its start (etcd \
         #20221).",
    ),
    mutant(
        "watch.goes_back_when_restored",
        "watches",
        "When a snapshot replaces the store, watchers go on from their start instead of where \
         they stood (etcd #15271).",
    ),
    mutant(
        "watch.last_fragment_loses_an_event",
        "watches",
        "The last fragment of a response lacks its last event.",
    ),
    mutant(
        "watch.progress_ahead_of_events",
        "watches",
        "A progress request is answered while watchers of the stream still catch up (etcd \
         #15220).",
    ),
    mutant(
        "watch.progress_overtaken",
        "watches",
        "Events join a response that waits before a progress response (etcd #15220).",
    ),
    mutant(
        "watch.restored_watchers_stay_synced",
        "watches",
        "When a snapshot replaces the store, watchers miss what happened between (etcd #15271).",
    ),
    mutant(
        "watch.resynced_watcher_not_indexed",
        "watches",
        "A tenant's watcher that has caught up does not return to the live path.",
    ),
    mutant(
        "watch.stalled_watcher_loses_events",
        "watches",
        "An event that finds its stream's queue full is dropped (etcd #17529).",
    ),
    mutant("watch.start_off_by_one", "watches", "A watch begins one revision after its start."),
    mutant(
        "watch.starved_watcher_skips_history",
        "watches",
        "A piece of history that finds the stream's queue full is dropped (etcd #17529).",
    ),
    mutant(
        "watch.switch_leaves_stream_open",
        "restores",
        "A switch cancels watchers, but leaves their streams open.",
    ),
    mutant(
        "watch.unsynced_watcher_hears_live",
        "watches",
        "A watcher that still catches up receives live events too (etcd #17247).",
    ),
];
