//! The parameters that a user chooses for a new chain, and their presets.

use std::fmt;
use std::num::NonZeroU32;

use tensor_kernels::{Decimal, KernelError, Thresholds, ThresholdsBuilder};

use crate::delta::encoder::DEFAULT_EMBEDDING_DIM;
use crate::model::genesis::{ChainParams, MAX_EMBEDDING_DIM};

const DENSE_REMEDY: &str = "use the dense preset, which must be chosen when a chain is created";
/// What helps against any single conflict.
pub(crate) const RETRY: &str = "run the transaction again if its change is still needed";

/// The dimension and the conflict thresholds of a chain. They are fixed at genesis.
///
/// ```
/// use tensor_chain::{ChainConfig, Parameters};
/// let mut parameters = Parameters::dense();
/// parameters.dim = 384.try_into()?;
/// let config = ChainConfig::new("node1").with_parameters(parameters);
/// assert_eq!(config.structural_threshold, Parameters::JACCARD_OFF);
/// # Ok::<(), std::num::TryFromIntError>(())
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Parameters {
    /// Dimension of deltas, at most [`MAX_EMBEDDING_DIM`].
    pub dim: NonZeroU32,
    /// Two deltas conflict if their |cosine| is at least this. At most 0.99.
    pub conflict_threshold: Decimal,
    /// Two deltas conflict if the Jaccard index of their non-zero positions is at least this.
    pub structural_threshold: Decimal,
    /// Two deltas are orthogonal if their |cosine| is below this. Less than the conflict threshold.
    pub orthogonal_threshold: Decimal,
}

impl Parameters {
    /// A structural threshold that no Jaccard index reaches: 1.0001.
    pub const JACCARD_OFF: Decimal = Decimal::from_ten_thousandths(10_001);

    /// The defaults, for deltas that are mostly zero: a cosine of 0.7 or a Jaccard index of 0.5 is a conflict.
    #[must_use]
    pub fn sparse() -> Self {
        Self::of(DEFAULT_EMBEDDING_DIM, &Thresholds::default())
    }

    /// For the output of an embedding model. The Jaccard rule is off, because dense vectors share all positions. A
    /// conflict needs a cosine of 0.95, because unrelated sentences reach 0.8 in some models.
    #[must_use]
    pub fn dense() -> Self {
        let conflict_threshold = Decimal::from_ten_thousandths(9_500);
        Self { conflict_threshold, structural_threshold: Self::JACCARD_OFF, ..Self::sparse() }
    }

    /// The parameters for a chain whose first vector has `nnz` non-zero components of `dim`: [`dense`](Self::dense) for
    /// an embedding, which has 64 or more components and nine in ten not zero, and else [`sparse`](Self::sparse).
    #[must_use]
    pub fn for_vector(dim: NonZeroU32, nnz: usize) -> Self {
        Self { dim, ..if is_embedding(dim, nnz) { Self::dense() } else { Self::sparse() } }
    }

    /// A warning if a delta with `nnz` non-zero components is an embedding and the Jaccard rule is on.
    #[must_use]
    pub fn warning_for_delta(&self, nnz: usize) -> Option<String> {
        let threshold = self.structural_threshold;
        (threshold != Self::JACCARD_OFF && is_embedding(self.dim, nnz)).then(|| {
            format!(
                "embeddings share all their positions, so any two concurrent ones conflict by the Jaccard rule \
                 (threshold {threshold}); {DENSE_REMEDY}"
            )
        })
    }

    /// The rule by which two deltas with this cosine have conflicted, and what to do about it.
    #[must_use]
    pub fn conflict_advice(&self, cosine: f64) -> String {
        let Self { conflict_threshold: conflict, structural_threshold: structural, .. } = *self;
        match structural != Self::JACCARD_OFF && cosine.abs() < conflict.to_f64() {
            true => format!(
                "by the Jaccard rule (threshold {structural}), because they are non-zero in the same positions; {RETRY}. If they \
                 are embeddings, {DENSE_REMEDY}"
            ),
            false => {
                format!(
                    "by the cosine rule (threshold {conflict}), because they are alike or opposite; {RETRY}"
                )
            }
        }
    }

    /// Checks that a chain can have these parameters.
    ///
    /// # Errors
    /// The dimension is too large, or a threshold is out of range.
    pub fn check(&self) -> Result<(), KernelError> {
        let (got, limit) = (self.dim.get() as usize, MAX_EMBEDDING_DIM as usize);
        if got > limit {
            return Err(KernelError::TooLarge { what: "embedding dimension", got, limit });
        }
        let thresholds = ThresholdsBuilder {
            orthogonal: self.orthogonal_threshold,
            conflict: self.conflict_threshold,
            structural: self.structural_threshold,
            ..ThresholdsBuilder::default()
        };
        thresholds.build().map(drop)
    }

    fn of(dim: NonZeroU32, thresholds: &Thresholds) -> Self {
        Self {
            dim,
            conflict_threshold: thresholds.conflict,
            structural_threshold: thresholds.structural,
            orthogonal_threshold: thresholds.orthogonal,
        }
    }
}

const fn is_embedding(dim: NonZeroU32, nnz: usize) -> bool {
    dim.get() >= 64 && 10 * nnz as u64 >= 9 * dim.get() as u64
}

impl Default for Parameters {
    fn default() -> Self {
        Self::sparse()
    }
}

impl From<&ChainParams> for Parameters {
    fn from(params: &ChainParams) -> Self {
        Self::of(params.embedding_dim, &params.thresholds)
    }
}

impl fmt::Display for Parameters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { dim, conflict_threshold, structural_threshold, orthogonal_threshold } = *self;
        write!(f, "dimension {dim}, conflict threshold {conflict_threshold}, structural threshold ")?;
        match structural_threshold {
            Self::JACCARD_OFF => f.write_str("off")?,
            threshold => write!(f, "{threshold}")?,
        }
        write!(f, ", orthogonal threshold {orthogonal_threshold}")
    }
}
