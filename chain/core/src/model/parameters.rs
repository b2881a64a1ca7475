//! The parameters that a user chooses for a new chain, and their presets.

use std::fmt;
use std::num::NonZeroU32;

use tensor_kernels::{Decimal, KernelError, Thresholds, ThresholdsBuilder};

use crate::delta::encoder::DEFAULT_EMBEDDING_DIM;
use crate::model::genesis::{ChainParams, MAX_EMBEDDING_DIM};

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
