//! Thresholds for conflict detection and merging.
//!
//! Every threshold that decides a conflict class is an exact decimal. The sparsity threshold only prunes merge results.

use tensor_kernels::{Decimal, KernelError, Thresholds, ThresholdsBuilder};

/// Thresholds for conflict detection and merging; unrelated to Raft.
///
/// They must satisfy −1 ≤ opposite < 0 < orthogonal < conflict ≤ identical ≤ 1.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct ConsensusConfig {
    /// Deltas are orthogonal if their |cosine| is below this. Default 0.1.
    pub orthogonal_threshold: Decimal,
    /// Deltas conflict if their |cosine| is at least this. Default 0.7.
    pub conflict_threshold: Decimal,
    /// Minimum cosine of identical deltas. Default 0.99.
    pub identical_threshold: Decimal,
    /// Maximum cosine of opposite deltas. Default −0.95.
    pub opposite_threshold: Decimal,
    /// Whether deltas of transactions that share keys may be merged. Default false.
    pub allow_key_overlap_merge: bool,
    /// Deltas conflict if the Jaccard index of their non-zero positions is at least this. Default 0.5.
    pub structural_conflict_threshold: Decimal,
    /// Minimum ratio between the norms of identical deltas. Default 0.99.
    pub identical_magnitude_ratio: Decimal,
    /// Minimum ratio between the norms of opposite deltas. Default 0.95.
    pub opposite_magnitude_ratio: Decimal,
    /// When opposite deltas cancel, components of at most this magnitude are dropped. Default 1e-6.
    pub sparsity_threshold: f32,
}

impl Default for ConsensusConfig {
    fn default() -> Self {
        let kernel = ThresholdsBuilder::default();
        Self {
            orthogonal_threshold: kernel.orthogonal,
            conflict_threshold: kernel.conflict,
            identical_threshold: kernel.identical,
            opposite_threshold: kernel.opposite,
            allow_key_overlap_merge: kernel.allow_key_overlap_merge,
            structural_conflict_threshold: kernel.structural,
            identical_magnitude_ratio: kernel.identical_ratio,
            opposite_magnitude_ratio: kernel.opposite_ratio,
            sparsity_threshold: 1e-6,
        }
    }
}

impl ConsensusConfig {
    /// Converts to the kernels' threshold type.
    ///
    /// # Errors
    /// [`KernelError::BadThreshold`] for the first threshold that is out of order.
    pub fn thresholds(&self) -> Result<Thresholds, KernelError> {
        ThresholdsBuilder {
            orthogonal: self.orthogonal_threshold,
            conflict: self.conflict_threshold,
            identical: self.identical_threshold,
            opposite: self.opposite_threshold,
            structural: self.structural_conflict_threshold,
            identical_ratio: self.identical_magnitude_ratio,
            opposite_ratio: self.opposite_magnitude_ratio,
            allow_key_overlap_merge: self.allow_key_overlap_merge,
        }
        .build()
    }
}
