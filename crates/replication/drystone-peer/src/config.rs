//! Settings of a [`Transport`](crate::Transport).

use crate::{ApiVersion, PeerUrl};
use drystone_types::{ClusterId, MemberId};
use std::time::Duration;

/// Settings of a transport. [`Config::new`] uses etcd's values where etcd has one.
#[derive(Clone, Debug)]
pub struct Config {
    /// This member.
    pub member: MemberId,
    /// The cluster it belongs to; peers of other clusters are refused.
    pub cluster: ClusterId,
    /// The URLs at which this member listens, sent to peers that do not know it yet.
    pub peer_urls: Vec<PeerUrl>,
    /// A hash of the cluster's initial token. It is sent with the list of members, so that a member
    /// which bootstraps at the same URLs can distinguish the two clusters.
    pub token_hash: Option<u64>,
    /// The etcd version to announce: at most the newest minor of the cluster, since an older etcd
    /// refuses unknown versions.
    pub version: ApiVersion,

    /// Timeout for establishing a connection, without the name lookup and the TLS handshake, which have their own.
    pub dial_timeout: Duration,
    /// Read timeout of a peer that has to send a response or a heartbeat.
    pub read_timeout: Duration,
    /// Write timeout: how long a peer may accept no byte.
    pub write_timeout: Duration,
    /// Delay before a lost or refused stream is dialled again.
    pub redial_pause: Duration,
    /// A stream without messages for this long sends a heartbeat. Keep it well below the peer's
    /// `read_timeout`.
    pub heartbeat_pause: Duration,
    /// Interval of the probes to one peer.
    pub probe_pause: Duration,
    /// Idle timeout of incoming connections, also for receiving the head of a request.
    pub idle_timeout: Duration,
    /// How long [`Transport::stop`](crate::Transport::stop) waits for connections to end by
    /// themselves.
    pub stop_timeout: Duration,

    /// The most messages queued for one stream; further ones are dropped.
    pub stream_messages_max: usize,
    /// The most bytes of messages queued for one stream. A single message is always accepted.
    pub stream_bytes_max: usize,
    /// The most messages queued for one lane of POSTs, of which a peer has two.
    pub pipeline_messages_max: usize,
    /// The most bytes of messages queued for one lane of POSTs. A single message is always
    /// accepted.
    pub pipeline_bytes_max: usize,
    /// The largest accepted message, or item of a stream. It must be well above the largest entry,
    /// or the log cannot be replicated.
    pub frame_bytes_max: usize,
    /// The most peers that are answered although they are not in the membership (yet).
    pub remotes_max: usize,
    /// The most incoming connections.
    pub connections_max: usize,

    /// Payload of one chunk of a snapshot; the memory of a transfer is a few times this.
    pub snapshot_chunk_bytes: usize,
    /// Rate limit of an outgoing snapshot in bytes per second; 0 for none.
    pub snapshot_bytes_per_second: u64,
    /// The most concurrent outgoing snapshots.
    pub snapshot_sends_max: usize,
    /// The most concurrent incoming snapshots.
    pub snapshot_receives_max: usize,
    /// The most files of an incoming snapshot.
    pub snapshot_files_max: u32,
    /// The most bytes of an incoming snapshot; 0 for no limit.
    pub snapshot_bytes_max: u64,
    /// Write timeout for a snapshot: how long its receiver may accept no byte, for instance while
    /// its disk hangs.
    pub snapshot_write_timeout: Duration,
    /// Read timeout for a snapshot, whose sender's disk may hang too.
    pub snapshot_read_timeout: Duration,
    /// How long a receiver may take to sync a whole snapshot before it responds.
    pub snapshot_settle_timeout: Duration,
    /// Delay before another snapshot is sent to a receiver that had too little disk space, and after
    /// a failed one from or to etcd.
    pub snapshot_no_room_pause: Duration,
}

/// Why a [`Config`] is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// A limit of zero, with which nothing would work.
    #[error("{0} must not be zero")]
    Zero(&'static str),
    /// A chunk outside 4 KiB to 1 MiB.
    #[error("snapshot_chunk_bytes is {0}, but must be between 4096 and 1048576")]
    ChunkBytes(usize),
    /// Streams would time out between two heartbeats.
    #[error("heartbeat_pause must be shorter than read_timeout")]
    HeartbeatPause,
    /// The member id is zero.
    #[error("the local member has no ID")]
    NoMember,
    /// The transport spawns tasks, so it must be created inside a tokio runtime.
    #[error("must be called from within a tokio runtime")]
    NoRuntime,
}

impl Config {
    /// etcd's timeouts and limits; `peer_urls` is empty.
    #[must_use]
    pub fn new(member: MemberId, cluster: ClusterId) -> Self {
        Self {
            member,
            cluster,
            peer_urls: Vec::new(),
            token_hash: None,
            version: ApiVersion::new(3, 7, 0),
            dial_timeout: Duration::from_secs(2),
            read_timeout: Duration::from_secs(5),
            write_timeout: Duration::from_secs(5),
            redial_pause: Duration::from_millis(100),
            heartbeat_pause: Duration::from_millis(5000 / 3),
            probe_pause: Duration::from_secs(4),
            idle_timeout: Duration::from_secs(300),
            stop_timeout: Duration::from_secs(1),
            stream_messages_max: 4096,
            stream_bytes_max: 64 << 20,
            pipeline_messages_max: 64,
            pipeline_bytes_max: 16 << 20,
            frame_bytes_max: 64 << 20,
            remotes_max: 64,
            connections_max: 1024,
            snapshot_chunk_bytes: 128 << 10,
            snapshot_bytes_per_second: 0,
            snapshot_sends_max: 16,
            snapshot_receives_max: 1,
            snapshot_files_max: 1 << 16,
            snapshot_bytes_max: 0,
            snapshot_write_timeout: Duration::from_secs(120),
            snapshot_read_timeout: Duration::from_secs(30),
            snapshot_settle_timeout: Duration::from_secs(600),
            snapshot_no_room_pause: Duration::from_secs(10),
        }
    }

    /// Checks that no limit is zero and that the timeouts are consistent.
    ///
    /// # Errors
    /// The first invalid setting.
    pub fn check(&self) -> Result<(), ConfigError> {
        if self.member.is_none() {
            return Err(ConfigError::NoMember);
        }
        let bounds = [
            ("stream_messages_max", self.stream_messages_max),
            ("stream_bytes_max", self.stream_bytes_max),
            ("pipeline_messages_max", self.pipeline_messages_max),
            ("pipeline_bytes_max", self.pipeline_bytes_max),
            ("frame_bytes_max", self.frame_bytes_max),
            ("connections_max", self.connections_max),
            ("snapshot_sends_max", self.snapshot_sends_max),
            ("snapshot_receives_max", self.snapshot_receives_max),
        ];
        if let Some((name, _)) = bounds.iter().find(|(_, bound)| *bound == 0) {
            return Err(ConfigError::Zero(name));
        }
        if !(4096..=1 << 20).contains(&self.snapshot_chunk_bytes) {
            return Err(ConfigError::ChunkBytes(self.snapshot_chunk_bytes));
        }
        if self.heartbeat_pause >= self.read_timeout {
            return Err(ConfigError::HeartbeatPause);
        }
        Ok(())
    }
}
