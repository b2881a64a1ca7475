//! The configuration of a chain.

use std::fmt::Debug;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use tensor_kernels::{Decimal, KernelError, Kernels, Thresholds, ThresholdsBuilder};

use crate::delta::encoder::DEFAULT_EMBEDDING_DIM;
use crate::model::operation::MAX_BLOCK_TRANSACTIONS;
use crate::model::parameters::Parameters;
use crate::primitives::ids::{ChainId, NodeId};

/// The configuration for creating and running a chain.
///
/// ```
/// use tensor_chain::{AutoMergeConfig, ChainConfig};
/// let config = ChainConfig {
///     auto_merge: AutoMergeConfig { max_merge_batch: 10, ..AutoMergeConfig::default() },
///     ..ChainConfig::new("node1")
/// };
/// assert_eq!(config.max_txs_per_block, 1_000);
/// ```
#[derive(Debug, Clone)]
pub struct ChainConfig {
    /// The node's name in log messages. Its identity is the key stored with the data.
    pub node_name: String,
    /// If set, the stored key must belong to this node. Default: not checked.
    pub node_id: Option<NodeId>,
    /// Maximum operations per block, 1 to [`MAX_BLOCK_TRANSACTIONS`]. Default 1,000.
    pub max_txs_per_block: usize,
    /// Group commit settings.
    pub auto_merge: AutoMergeConfig,
    /// The source of block timestamps. Default: the system clock.
    pub clock: Arc<dyn Clock>,
    /// The kernels to use. Default: the fastest on this machine.
    pub kernels: Option<Kernels>,

    /// The unique id of a new chain. Default: random. This field and those below are fixed at genesis; an existing
    /// chain keeps its own values.
    pub chain_id: Option<ChainId>,
    /// Dimension of deltas, at most 65,536. Default 128.
    pub embedding_dim: NonZeroU32,
    /// Two caller-supplied deltas conflict if their |cosine similarity| is at least this. Default 0.7.
    pub conflict_threshold: Decimal,
    /// Two caller-supplied deltas conflict if the Jaccard index of their non-zero positions is at least this. Default
    /// 0.5.
    pub structural_threshold: Decimal,
}

impl Default for ChainConfig {
    fn default() -> Self {
        let ThresholdsBuilder { conflict, structural, .. } = ThresholdsBuilder::default();
        Self {
            node_name: String::new(),
            node_id: None,
            max_txs_per_block: MAX_BLOCK_TRANSACTIONS,
            auto_merge: AutoMergeConfig::default(),
            clock: Arc::new(SystemClock),
            kernels: None,
            chain_id: None,
            embedding_dim: DEFAULT_EMBEDDING_DIM,
            conflict_threshold: conflict,
            structural_threshold: structural,
        }
    }
}

impl ChainConfig {
    /// The default configuration with the given node name.
    #[must_use]
    pub fn new(node_name: impl Into<String>) -> Self {
        Self { node_name: node_name.into(), ..Self::default() }
    }

    /// Sets the dimension and the thresholds of a new chain.
    #[must_use]
    pub fn with_parameters(mut self, parameters: Parameters) -> Self {
        self.embedding_dim = parameters.dim;
        self.conflict_threshold = parameters.conflict_threshold;
        self.structural_threshold = parameters.structural_threshold;
        self.auto_merge.orthogonal_threshold = parameters.orthogonal_threshold;
        self
    }

    /// The conflict thresholds for a new chain. The thresholds that cannot be configured only distinguish deltas on the
    /// same keys, which are never compared because the key conflict check comes first.
    ///
    /// # Errors
    /// The thresholds are out of order.
    pub fn thresholds(&self) -> Result<Thresholds, KernelError> {
        ThresholdsBuilder {
            orthogonal: self.auto_merge.orthogonal_threshold,
            conflict: self.conflict_threshold,
            structural: self.structural_threshold,
            ..ThresholdsBuilder::default()
        }
        .build()
    }
}

/// Group commit settings: how concurrent commits are batched into one block. Open transactions are never merged, only
/// those whose commit has been requested.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AutoMergeConfig {
    /// Whether commits can share a block. Default true.
    pub enabled: bool,
    /// Two deltas are orthogonal if their |cosine similarity| is below this. Fixed at genesis. Default 0.1.
    pub orthogonal_threshold: Decimal,
    /// Maximum commits per block. Default 1,000.
    pub max_merge_batch: usize,
    /// How long a commit waits for others to join its block. Default 0: it is written at once, and commits that arrive
    /// meanwhile share the next block.
    pub merge_window_ms: u64,
}

impl Default for AutoMergeConfig {
    fn default() -> Self {
        Self {
            enabled: true,
            orthogonal_threshold: ThresholdsBuilder::default().orthogonal,
            max_merge_batch: MAX_BLOCK_TRANSACTIONS,
            merge_window_ms: 0,
        }
    }
}

impl AutoMergeConfig {
    /// Disables group commit: each commit gets its own block.
    #[must_use]
    pub fn disabled() -> Self {
        Self { enabled: false, ..Self::default() }
    }

    /// Sets the maximum number of commits per block.
    #[must_use]
    pub fn with_max_batch(self, max_merge_batch: usize) -> Self {
        Self { max_merge_batch, ..self }
    }

    /// Sets how long a commit waits for others, in milliseconds.
    #[must_use]
    pub fn with_window(self, merge_window_ms: u64) -> Self {
        Self { merge_window_ms, ..self }
    }
}

/// A source of timestamps.
pub trait Clock: Debug + Send + Sync {
    /// Milliseconds since 1970-01-01 UTC.
    fn now_ms(&self) -> u64;
}

/// The system clock.
#[derive(Debug, Clone, Copy, Default)]
pub struct SystemClock;

impl Clock for SystemClock {
    fn now_ms(&self) -> u64 {
        // A clock before 1970 or after the year 584,000,000 counts as 1970: blocks never go back in time anyway.
        let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        u64::try_from(since_epoch.as_millis()).unwrap_or_default()
    }
}
