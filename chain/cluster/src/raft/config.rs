//! Settings of a replica.

use std::num::NonZeroU64;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use openraft::{Config, ConfigError, SnapshotPolicy};
use tensor_chain::ChainConfig;

#[cfg(feature = "simulation")]
use crate::raft::runtime::hooks::{Planted, Simulated};

/// The longest round trip that the timeouts of the transport and of reads allow.
const MAX_ROUND_TRIP_MS: u64 = 500;
const CHECKPOINT_EVERY: NonZeroU64 = NonZeroU64::new(1_000).unwrap();

/// Settings of a replica.
#[derive(Debug, Clone)]
pub struct ReplicaConfig {
    /// The data directory.
    pub dir: PathBuf,
    /// Chain settings. The genesis parameters apply only if this node creates the genesis block.
    pub chain: ChainConfig,
    /// Election timeout and heartbeat interval.
    pub timing: Timing,
    /// Take a snapshot after this many log entries. Default 10,000.
    pub snapshot_every: u64,
    /// Also take a snapshot when the log has grown by this many bytes. Default 32 MiB.
    pub snapshot_every_bytes: u64,
    /// Number of log entries before a snapshot to keep for lagging followers, as far as they fit in 32 MiB.
    /// Default 1,000.
    pub keep_entries: u64,
    /// Checkpoint interval in blocks. Each node signs the blocks whose height is a multiple of it, and a
    /// block signed by a quorum is final. Nodes with different intervals have fewer checkpoints in common.
    /// Default 1,000.
    pub checkpoint_every: NonZeroU64,
    /// Disk usage, in percent, at which writes are refused. Default 95.
    pub disk_limit_percent: u8,
    /// Health-check interval: how often a node samples its fsync latency, log size and round trips, and a
    /// leader considers a leadership transfer.
    /// A log counts as slow if a sync takes at least half this interval. Default 1 s.
    pub look_every: Duration,
    /// Timeout of a write, after which its outcome is reported as unknown. Default 10 s. With shards, a longer one
    /// also lengthens the timeouts of two-phase commit and of cuts.
    pub write_timeout: Duration,
    /// Timeout of a linearizable read. Default 5 s.
    pub read_timeout: Duration,
    /// The simulator's disk and injected bug. Default: none.
    #[cfg(feature = "simulation")]
    pub simulated: Option<Simulated>,
}

impl ReplicaConfig {
    /// Returns the default settings for a replica in `dir`.
    #[must_use]
    pub fn new(dir: impl Into<PathBuf>, chain: ChainConfig) -> Self {
        Self {
            dir: dir.into(),
            chain,
            timing: Timing::default(),
            snapshot_every: 10_000,
            snapshot_every_bytes: 32 << 20,
            keep_entries: 1_000,
            checkpoint_every: CHECKPOINT_EVERY,
            disk_limit_percent: 95,
            look_every: Duration::from_secs(1),
            write_timeout: Duration::from_secs(10),
            read_timeout: Duration::from_secs(5),
            #[cfg(feature = "simulation")]
            simulated: None,
        }
    }

    #[cfg(feature = "simulation")]
    pub(super) fn planted(&self, bug: Planted) -> bool {
        self.simulated.as_ref().is_some_and(|simulated| simulated.planted == Some(bug))
    }

    pub(super) const fn is_simulated(&self) -> bool {
        cfg_select! {
            feature = "simulation" => self.simulated.is_some(),
            _ => false,
        }
    }

    pub(super) fn raft(&self) -> Result<Arc<Config>, ConfigError> {
        let Timing { election_min_ms, election_max_ms, heartbeat_ms } = self.timing;
        let config = Config {
            cluster_name: "tensor-chain".to_owned(),
            election_timeout_min: election_min_ms,
            election_timeout_max: election_max_ms,
            // Used as the timeout of a heartbeat; `tasks/heartbeats.rs` keeps the interval.
            heartbeat_interval: heartbeat_ms.max(2 * self.timing.max_round_trip_ms()),
            enable_heartbeat: false,
            snapshot_policy: SnapshotPolicy::LogsSinceLast(self.snapshot_every),
            max_in_snapshot_log_to_keep: self.keep_entries,
            // A restarted leader waits for an ordinary election. Otherwise it would campaign at once, without a pre-vote.
            enable_leader_restore: Some(false),
            // Pre-vote keeps a node that returns from a partition from deposing the leader.
            enable_pre_vote: Some(true),
            ..Config::default()
        };
        config.validate().map(Arc::new)
    }
}

/// Raft election timeout and heartbeat interval, in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timing {
    /// Minimum election timeout.
    pub election_min_ms: u64,
    /// Maximum election timeout. The timeout is randomized each time, so that split votes are rare.
    pub election_max_ms: u64,
    /// Heartbeat interval.
    pub heartbeat_ms: u64,
}

impl Default for Timing {
    /// Election timeout 250 to 500 ms, heartbeat every 50 ms. For round trips up to 100 ms.
    fn default() -> Self {
        Self { election_min_ms: 250, election_max_ms: 500, heartbeat_ms: 50 }
    }
}

impl Timing {
    /// For a local network: election timeout 150 to 300 ms, heartbeat every 50 ms. For round trips up to
    /// 60 ms.
    #[must_use]
    pub const fn lan() -> Self {
        Self { election_min_ms: 150, election_max_ms: 300, heartbeat_ms: 50 }
    }

    /// Returns the longest round trip between nodes that this timing supports: two fifths of the minimum
    /// election timeout, and at most 500 ms. A heartbeat times out after twice that, which leaves a follower
    /// time to sync its log.
    #[must_use]
    pub fn max_round_trip(&self) -> Duration {
        Duration::from_millis(self.max_round_trip_ms())
    }

    fn max_round_trip_ms(&self) -> u64 {
        (self.election_min_ms / 5 * 2).min(MAX_ROUND_TRIP_MS)
    }

    /// Returns the presets with their names, from the fastest failover to the longest round trip.
    #[must_use]
    pub fn presets() -> Vec<(&'static str, Self)> {
        vec![("lan", Self::lan()), ("default", Self::default()), ("wan", Self::wan())]
    }

    /// Time without a response after which a peer counts as unreachable.
    pub(super) const fn peer_timeout(&self) -> Duration {
        Duration::from_millis(self.election_max_ms.saturating_mul(2))
    }

    /// For a wide-area network: election timeout 1,500 to 3,000 ms, heartbeat every 500 ms. For round trips
    /// up to 500 ms.
    #[must_use]
    pub const fn wan() -> Self {
        Self { election_min_ms: 1_500, election_max_ms: 3_000, heartbeat_ms: 500 }
    }
}
