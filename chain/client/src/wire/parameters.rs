//! A chain's parameters, and the explanation of a conflict under them.

use serde::{Deserialize, Serialize};
use tensor_chain::ConflictExplanation;
use tensor_kernels::{Decimal, KernelError};

/// The dimension and the conflict thresholds of a chain, fixed at genesis.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Parameters {
    /// Dimension of deltas.
    pub dim: u32,
    /// Two deltas conflict if their |cosine| is at least this.
    pub conflict_threshold: f64,
    /// Two deltas conflict if the Jaccard index of their non-zero positions is at least this. 1.0001 means never.
    pub structural_threshold: f64,
    /// Two deltas are orthogonal if their |cosine| is below this.
    pub orthogonal_threshold: f64,
}

impl From<tensor_chain::Parameters> for Parameters {
    fn from(parameters: tensor_chain::Parameters) -> Self {
        Self {
            dim: parameters.dim.get(),
            conflict_threshold: parameters.conflict_threshold.to_f64(),
            structural_threshold: parameters.structural_threshold.to_f64(),
            orthogonal_threshold: parameters.orthogonal_threshold.to_f64(),
        }
    }
}

impl TryFrom<Parameters> for tensor_chain::Parameters {
    type Error = String;

    fn try_from(wire: Parameters) -> Result<Self, String> {
        let decimal = |name: &str, value: f64| {
            value.to_string().parse::<Decimal>().map_err(|error: KernelError| format!("{name}: {error}"))
        };
        let mut parameters = Self::default();
        parameters.dim = wire.dim.try_into().map_err(|_| "dim: must be at least 1".to_owned())?;
        parameters.conflict_threshold = decimal("conflict_threshold", wire.conflict_threshold)?;
        parameters.structural_threshold = decimal("structural_threshold", wire.structural_threshold)?;
        parameters.orthogonal_threshold = decimal("orthogonal_threshold", wire.orthogonal_threshold)?;
        Ok(parameters)
    }
}

/// Why a batch's embedding conflicts with a committed transaction.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Conflict {
    /// The explanation as a sentence.
    pub message: String,
    /// The rule that the deltas meet: `cosine` or `jaccard`.
    pub rule: String,
    /// That rule's threshold.
    pub threshold: f64,
    /// Cosine similarity of the deltas.
    pub cosine: f64,
    /// Jaccard index of their non-zero positions.
    pub jaccard: f64,
    /// Height of the other transaction's block.
    pub with: u64,
    /// Its index among that block's transactions.
    pub position: u32,
    /// The first ten keys that it wrote, ascending.
    pub keys: Vec<String>,
    /// How many keys it wrote.
    pub key_count: usize,
}

impl From<ConflictExplanation> for Conflict {
    fn from(explanation: ConflictExplanation) -> Self {
        let message = explanation.to_string();
        let ConflictExplanation { with, position, keys, key_count, figures, .. } = explanation;
        Self {
            message,
            rule: figures.rule.name().to_owned(),
            threshold: figures.threshold.to_f64(),
            cosine: figures.cosine,
            jaccard: figures.jaccard,
            with: with.0,
            position,
            keys,
            key_count,
        }
    }
}
