//! The rules of an online restore (`docs/internals/formats/online-restore.md`).
//!
//! The data travels through the log and lives in the member's one store. So crash recovery, snapshots and members
//! that were down need no rules of their own.

pub mod accounts;
pub(crate) mod incoming;
pub(crate) mod owned;
pub mod plan;
pub(crate) mod rules;
pub mod tenants;

use crate::{FeatureLevel, Membership};
use drystone_api::adminpb::restore_step::Action;
use drystone_api::adminpb::{Chunk, Prepared, Record, RestoreStep, Restores, Staged, Switch};
use drystone_api::mvccpb::KeyValue;
use drystone_backend::own::{TENANCY_PREFIX, meta_records, standby_prefix};
use drystone_backend::{BackendError, Read, Table};
use drystone_mvcc::scope::Scoped;
use drystone_probe::mutant;
use prost::Message;
use rules::Rules;
use std::ops::{Bound, ControlFlow, Range};

/// How many replaced states the cluster keeps. A further restore is refused until one is dropped.
pub const KEPT_MAX: usize = 8;

/// How far a step may exceed `--max-request-bytes`, so that the largest value that a client could write still fits.
pub const REQUEST_SLACK_BYTES: u64 = 4 << 10;

/// Leaves room for all writes that a cluster will ever see.
const REVISION_MAX: i64 = 1 << 61;
const KEYS_MAX: u64 = 1 << 40;
const NAME_BYTES_MAX: usize = 1 << 10;

/// What a restore replaces besides the keys: tables, each with the prefix of its records.
pub const TABLES: [(Table, &[u8]); 5] = [
    (Table::Auth, b""),
    (Table::AuthRoles, b""),
    (Table::AuthUsers, b""),
    (Table::Lease, b""),
    (Table::Meta, TENANCY_PREFIX),
];

/// Why a step is refused.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum Refusal {
    #[error("the cluster is in mixed mode: run `drystone ctl migrate finish` first")]
    Mixed,
    /// The level is too low. The text is for the operator.
    #[error("{0}")]
    Level(String),
    #[error(
        "another command canceled or superseded this restore: see `drystone ctl cluster status`"
    )]
    Overtaken,
    #[error(
        "the cluster already has {KEPT_MAX} previous states saved for rollback, which is the \
         maximum: delete one with `drystone ctl cluster drop`"
    )]
    TooManyKept,
    #[error(
        "the cluster has no previous state {0}: list the previous states with \
         `drystone ctl cluster status`"
    )]
    NotKept(i64),
    #[error(
        "the staged data does not match the source of the restore. The source may have changed \
         while it was being read. Discard the staged data with \
         `drystone ctl cluster drop staged`, then run the restore again"
    )]
    Incomplete,
    #[error("the source has an invalid {0}: use a different snapshot")]
    Invalid(&'static str),
    #[error(
        "the source is from another cluster, or from before a recovery, and its {0} is missing or \
         different here. To restore only the keys, pass --keep-users. To replace the users, roles, \
         tenants and quotas too, pass --restore-users"
    )]
    OtherAccounts(String),
    #[error(
        "this cluster no longer has tenant {0}, so that state may have its only copy. To discard \
         that copy, pass --keep-users. To bring back the tenant, along with the users and roles of \
         that state, pass --restore-users"
    )]
    OnlyCopy(String),
    #[error(
        "a restore may have replaced the accounts of that state, and {0} now differs from it. \
         To bring back its users, roles, tenants and quotas too, pass --restore-users. To keep the \
         current ones and discard those, pass --keep-users"
    )]
    ReplacedAccounts(String),
    #[error(
        "tenant {0} is exported or in an unfinished transfer, so the rollback would not restore its \
         keys, and that state may have their only copy. Run `drystone ctl tenant resume {0}` or \
         finish the transfer first. To discard that copy, pass --keep-users or --restore-users"
    )]
    OfflineNow(String),
    #[error(
        "the earlier state has authentication disabled, but tenant {0} exists now and requires it. \
         Pass --keep-users to restore only the keys, or remove and purge the tenant first"
    )]
    TenantWithoutAuth(String),
    #[error(
        "the earlier state uses the name or prefix of tenant {0} for another tenant, user, role or \
         quota. Pass --keep-users to restore only the keys, or remove and purge the tenant first"
    )]
    TakenThen(String),
    #[error(
        "tenant {tenant} would come back, but {obstacle}. Pass --keep-users to restore only the \
         keys; the plan then shows how to bring back the tenant separately"
    )]
    TakenNow { tenant: String, obstacle: String },
}

/// Whether a cluster at `revision` has never had a key. Staging a restore does not raise the revision.
pub fn is_unused(revision: i64) -> bool {
    revision <= 1
}

/// Whether a step has to be applied. False if it has already taken effect.
pub fn check_step(
    step: &RestoreStep,
    state: &Restores,
    membership: &Membership,
) -> Result<bool, Refusal> {
    let level = membership.feature_level();
    require(!membership.is_open_to_etcd(), Refusal::Mixed)?;
    if level < FeatureLevel::ONLINE_RESTORE {
        return Err(Refusal::Level(format!("feature level {level} has no online restores")));
    }

    let rules = Rules::at(level);
    let staged = state.staged.as_ref().filter(|staged| staged.id == step.id);
    let switched = state.last.as_ref().filter(|last| last.id == step.id);
    let prepared = state.prepared.filter(|prepared| prepared.id == step.id);
    let copying = unfinished_rollback(state).filter(|prepared| prepared.id == step.id);
    let is_kept = |revision| state.kept.iter().any(|kept| kept.revision == revision);

    match step.action.as_ref().ok_or(Refusal::Invalid("step"))? {
        Action::Cancel(_) => return Ok(staged.is_some() || copying.is_some()),
        Action::Drop(revision) => return Ok(is_kept(*revision)),
        Action::Acknowledge(_) => return Ok(switched.is_some_and(|it| !it.is_acknowledged)),
        _ if switched.is_some() => return Ok(false),
        Action::Begin(_) if staged.is_some() => return Ok(false),
        Action::Begin(begin) => {
            let source = begin.source.as_ref().ok_or(Refusal::Invalid("description"))?;
            require(state.staged.is_none() && begin.version == state.version, Refusal::Overtaken)?;
            require(state.kept.len() < KEPT_MAX, Refusal::TooManyKept)?;
            require((0..REVISION_MAX).contains(&source.revision), Refusal::Invalid("revision"))?;
            require(
                !rules.keeps_mod_revisions || begin.min_revision < REVISION_MAX,
                Refusal::Invalid("revision"),
            )?;
            require(source.keys.max(source.records) < KEYS_MAX, Refusal::Invalid("size"))?;
            require(source.name.len() <= NAME_BYTES_MAX, Refusal::Invalid("name"))?;
        }
        // A late retry must not discard the copy.
        Action::Prepare(revision) if copying.is_some_and(|it| it.kept_revision == *revision) => {
            return Ok(false);
        }
        Action::Prepare(revision) => require(is_kept(*revision), Refusal::NotKept(*revision))?,
        Action::Copy(copy) => {
            require(rules.keeps_mod_revisions, Refusal::Invalid("step"))?;
            require(
                !rules.stages_ahead || copy.min_revision < REVISION_MAX,
                Refusal::Invalid("revision"),
            )?;
            let prepared =
                prepared.filter(|it| copy.offset <= it.copied_keys).ok_or(Refusal::Overtaken)?;
            return Ok(copy.offset == prepared.copied_keys && !is_copied(&prepared));
        }
        Action::Write(chunk) => return check_chunk(chunk, staged.ok_or(Refusal::Overtaken)?),
        Action::Switch(switch) => {
            require(switch.min_revision < REVISION_MAX, Refusal::Invalid("revision"))?;
            match switch.kept_revision {
                0 => require(is_complete(staged.ok_or(Refusal::Overtaken)?), Refusal::Incomplete)?,
                revision => require(is_kept(revision), Refusal::NotKept(revision))?,
            }
        }
    }
    Ok(true)
}

fn check_chunk(chunk: &Chunk, staged: &Staged) -> Result<bool, Refusal> {
    let end = chunk.offset.saturating_add((chunk.records.len() + chunk.pairs.len()) as u64);
    if end <= staged.items {
        return Ok(false);
    }
    require(chunk.offset == staged.items, Refusal::Overtaken)?;

    // More keys than announced would overwrite live revisions.
    let source = staged.source.clone().unwrap_or_default();
    let first_pair = end - chunk.pairs.len() as u64;
    let fits = end <= source.records + source.keys
        && (chunk.pairs.is_empty() || first_pair >= source.records);
    require(fits, Refusal::Incomplete)?;

    require(
        chunk.records.iter().all(|record| table_of(record).is_some()),
        Refusal::Invalid("record"),
    )?;
    require(
        chunk.pairs.iter().all(|pair| is_valid(pair, source.revision)),
        Refusal::Invalid("key"),
    )?;
    Ok(true)
}

fn require(holds: bool, refusal: Refusal) -> Result<(), Refusal> {
    if holds { Ok(()) } else { Err(refusal) }
}

/// Whether a source at `revision` can have this key.
pub fn is_valid(pair: &KeyValue, revision: i64) -> bool {
    !pair.key.is_empty()
        && (1..REVISION_MAX).contains(&pair.version)
        && (1..=revision).contains(&pair.create_revision)
}

pub(crate) fn table_of(record: &Record) -> Option<Table> {
    let has = |(table, prefix): &(Table, &[u8])| {
        table.name() == record.table && record.key.starts_with(prefix)
    };
    TABLES.into_iter().find(has).map(|(table, _)| table).filter(|_| !record.key.is_empty())
}

/// Whether all of the source has arrived.
pub fn is_complete(staged: &Staged) -> bool {
    let expected = staged.source.as_ref().map(|it| (it.records + it.keys, it.fingerprint));
    expected == Some((staged.items, staged.fingerprint))
        || mutant!("machine.incomplete_restore_switched")
}

/// The ID of the state that a switch makes live.
pub fn standby_id(state: &Restores, switch: &Switch) -> i64 {
    let staged = state.staged.as_ref().filter(|_| switch.kept_revision == 0);
    staged.map_or(switch.kept_revision, |it| it.first_revision)
}

/// The rollback whose copy has begun.
pub fn unfinished_rollback(state: &Restores) -> Option<Prepared> {
    state.prepared.filter(|it| it.first_revision > 0)
}

/// Whether all keys of a rollback have their new revisions.
pub fn is_copied(prepared: &Prepared) -> bool {
    prepared.first_revision > 0 && prepared.copied_keys == prepared.keys
}

/// Whether the store has any state besides the live one.
pub fn has_standby(state: &Restores) -> bool {
    state.staged.is_some() || !state.kept.is_empty()
}

/// The revisions for the keys of a restore. There is at least one, so that the first identifies it.
pub(crate) fn reserved(staged: &Staged) -> Range<i64> {
    let keys = staged.source.as_ref().map_or(0, |source| source.keys);
    staged.first_revision..staged.first_revision + keys.max(1).cast_signed()
}

/// The revisions for the keys of a rollback, once its copy has begun.
pub(crate) fn reserved_for_copy(prepared: Prepared) -> Option<Range<i64>> {
    let first = prepared.first_revision;
    (first > 0).then(|| first..first + prepared.keys.max(1).cast_signed())
}

/// Adds a chunk to a fingerprint. The result does not depend on where chunks end.
pub fn fingerprint(before: u64, chunk: &Chunk) -> u64 {
    let pairs =
        chunk.pairs.iter().map(|pair| KeyValue { mod_revision: 0, ..pair.clone() }.encode_to_vec());
    let items = chunk.records.iter().map(Message::encode_to_vec).chain(pairs);
    items
        .map(|item| (item.len() as u64) << 32 | u64::from(crc32c::crc32c(&item)))
        .fold(before, u64::wrapping_add)
}

/// Everything of the standby state `id` except its keys.
pub(crate) fn standby_records(store: &dyn Read, id: i64) -> Result<Vec<Record>, BackendError> {
    let mut records = Vec::new();
    for (table, _) in TABLES {
        for (key, value) in meta_records(store, &standby_prefix(id, table))? {
            records.push(Record { table: table.name().to_owned(), key, value });
        }
    }
    Ok(records)
}

/// Reads a staged restore back from a store, and compares it with the fingerprint of its source.
pub fn verify(store: &dyn Read, staged: &Staged) -> Result<bool, BackendError> {
    let records = standby_records(store, staged.first_revision)?;
    let mut sum = fingerprint(0, &Chunk { records, ..Chunk::default() });

    let keys = Scoped::standby(store, reserved(staged).into());
    keys.scan(Table::Key, (Bound::Unbounded, Bound::Unbounded), &mut |_, pair| {
        let pairs = Vec::from_iter(KeyValue::decode(pair));
        sum = fingerprint(sum, &Chunk { pairs, ..Chunk::default() });
        ControlFlow::Continue(())
    })?;
    Ok(staged.source.as_ref().is_some_and(|source| source.fingerprint == sum))
}
