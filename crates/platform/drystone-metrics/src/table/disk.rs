//! Log, store and snapshots.

use super::of;
use crate::family::{Family, NONE, Section, doubling, gauge, histogram};

const NO_BBOLT: &str = "the store writes a batch in one step, with no pages to rebalance or spill";

pub(super) const FAMILIES: [Family; 19] = of(
    Section::Disk,
    [
        histogram(
            "etcd_disk_wal_fsync_duration_seconds",
            NONE,
            doubling(0.001, 14),
            "Latency of WAL syncs.",
        ),
        histogram(
            "etcd_disk_wal_write_duration_seconds",
            NONE,
            doubling(0.001, 14),
            "Latency of WAL writes, excluding the sync.",
        ),
        gauge("etcd_disk_wal_write_bytes_total", NONE, "Bytes written to the WAL."),
        histogram(
            "etcd_disk_backend_commit_duration_seconds",
            NONE,
            doubling(0.001, 14),
            "Time to write a batch to the store.",
        )
        .nearest(
            "this excludes syncing, because the WAL provides durability; see also \
             drystone_store_flush_duration_seconds",
        ),
        histogram(
            "etcd_debugging_disk_backend_commit_rebalance_duration_seconds",
            NONE,
            doubling(0.001, 14),
            "Duration of the rebalance phase of a bbolt commit.",
        )
        .idle(NO_BBOLT),
        histogram(
            "etcd_debugging_disk_backend_commit_spill_duration_seconds",
            NONE,
            doubling(0.001, 14),
            "Duration of the spill phase of a bbolt commit.",
        )
        .idle(NO_BBOLT),
        histogram(
            "etcd_debugging_disk_backend_commit_write_duration_seconds",
            NONE,
            doubling(0.001, 14),
            "Duration of the write phase of a bbolt commit.",
        )
        .idle(NO_BBOLT),
        histogram(
            "etcd_disk_backend_defrag_duration_seconds",
            NONE,
            doubling(0.1, 13),
            "Duration of a defragmentation.",
        )
        .idle("the store frees space automatically, and Defragment does not block the store"),
        histogram(
            "etcd_disk_backend_snapshot_duration_seconds",
            NONE,
            doubling(0.01, 17),
            "Time to copy the store for another member or a backup.",
        )
        .nearest(
            "the copy is a checkpoint, which shares the store's files if the file system allows \
             it",
        ),
        gauge("etcd_disk_defrag_inflight", NONE, "1 while the store is being defragmented.")
            .idle("the store frees space automatically, and Defragment does not block the store"),
        gauge(
            "etcd_mvcc_db_total_size_in_bytes",
            NONE,
            "Size of the store in bytes, as reported by Status.",
        ),
        gauge(
            "etcd_mvcc_db_total_size_in_use_in_bytes",
            NONE,
            "Bytes in use in the store, as reported by Status.",
        ),
        gauge("etcd_mvcc_db_open_read_transactions", NONE, "Open read-only views of the store."),
        histogram(
            "etcd_snap_fsync_duration_seconds",
            NONE,
            doubling(0.001, 14),
            "Time to sync a .snap file.",
        )
        .idle("Drystone has no .snap files, because the store records its own applied index"),
        histogram(
            "etcd_snap_db_save_total_duration_seconds",
            NONE,
            doubling(0.1, 10),
            "Time to receive a snapshot and sync it to disk.",
        ),
        histogram(
            "etcd_snap_db_fsync_duration_seconds",
            NONE,
            doubling(0.001, 14),
            "Time to sync a received snapshot.",
        )
        .idle(
            "each file is synced as soon as it is complete, and the sync time is included in \
             etcd_snap_db_save_total_duration_seconds",
        ),
        histogram(
            "etcd_debugging_snap_save_total_duration_seconds",
            NONE,
            doubling(0.001, 14),
            "Duration of the store flush that allows the WAL to be truncated.",
        )
        .nearest("flushing the store replaces writing a .snap file"),
        histogram(
            "etcd_debugging_snap_save_marshalling_duration_seconds",
            NONE,
            doubling(0.001, 14),
            "Time to encode a .snap file.",
        )
        .idle("Drystone has no .snap files"),
        gauge(
            "etcd_debugging_mvcc_db_compaction_last",
            NONE,
            "Unix time of the last compaction, or 0 before the first compaction.",
        ),
    ],
);
