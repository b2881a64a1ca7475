//! Explains a conflict of deltas after the fact. A stored rejection holds only the cosine and the other block's height.

use std::fmt;

use tensor_kernels::{Decimal, DeltaVector, Thresholds};

use crate::chain::TensorChain;
use crate::delta::conflict_detector::similarity;
use crate::error::ChainError;
use crate::model::parameters::RETRY;
use crate::primitives::ids::Height;

/// Maximum number of the other transaction's keys in an explanation.
const MAX_KEYS: usize = 10;

/// The rule by which two deltas conflict.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum ConflictRule {
    /// They point in the same or the opposite direction. This rule is named if both apply.
    Cosine,
    /// They are non-zero in mostly the same positions.
    Jaccard,
}

impl ConflictRule {
    /// The name in JSON and tables: `cosine` or `jaccard`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Cosine => "cosine",
            Self::Jaccard => "jaccard",
        }
    }
}

/// The figures of two conflicting deltas. They are for people to read; no verdict uses them.
#[derive(Debug, Clone, Copy, PartialEq)]
#[non_exhaustive]
pub struct ConflictFigures {
    /// The rule that they meet.
    pub rule: ConflictRule,
    /// That rule's threshold.
    pub threshold: Decimal,
    /// Their cosine similarity.
    pub cosine: f64,
    /// The Jaccard index of their non-zero positions.
    pub jaccard: f64,
    /// Whether both are non-zero in at least three quarters of their positions.
    pub dense: bool,
}

impl ConflictFigures {
    /// The figures of two deltas that are known to conflict under `thresholds`.
    #[must_use]
    pub fn of(a: &DeltaVector, b: &DeltaVector, thresholds: &Thresholds) -> Self {
        let shared = match b.nnz() == b.dim() as usize && a.dim() == b.dim() {
            true => a.nnz(),
            false => a.indices().iter().filter(|index| b.indices().binary_search(index).is_ok()).count(),
        };
        let union = (a.nnz() + b.nnz() - shared).max(1);
        let (cosine, jaccard) = (similarity(a, b), shared as f64 / union as f64);
        let structural = u64::from(thresholds.structural.ten_thousandths().unsigned_abs());
        let meets_jaccard = shared as u64 * 10_000 >= structural * union as u64;
        let (rule, threshold) = match meets_jaccard && cosine.abs() < thresholds.conflict.to_f64() {
            true => (ConflictRule::Jaccard, thresholds.structural),
            false => (ConflictRule::Cosine, thresholds.conflict),
        };
        let dense = 4 * a.nnz().min(b.nnz()) >= 3 * a.dim() as usize;
        Self { rule, threshold, cosine, jaccard, dense }
    }

    /// What to change if the conflict comes only from using dense vectors under the Jaccard rule.
    #[must_use]
    pub fn remedy(&self) -> Option<&'static str> {
        (self.dense && self.rule == ConflictRule::Jaccard).then_some(
            "dense vectors share their positions and so always meet this rule: create the chain with \
             `--preset dense`, or set unimportant components to zero",
        )
    }
}

/// Why a delta conflicts with a committed transaction.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct ConflictExplanation {
    /// Height of the other transaction's block.
    pub with: Height,
    /// Its index among that block's changesets.
    pub position: u32,
    /// The first ten keys that it wrote, ascending.
    pub keys: Vec<String>,
    /// How many keys it wrote.
    pub key_count: usize,
    /// The rule and the figures.
    pub figures: ConflictFigures,
}

impl TensorChain {
    /// Explains a [`ConflictCause::Delta`](crate::ConflictCause::Delta), given the rejected delta and the height that
    /// the error names. `None` if no supplied delta of that block conflicts with `delta`.
    ///
    /// # Errors
    /// There is no such block, the delta's dimension differs from the chain's, or storage cannot be read.
    pub fn explain_conflict(
        &self,
        delta: &DeltaVector,
        with: Height,
    ) -> Result<Option<ConflictExplanation>, ChainError> {
        let rules = self.ledger()?.rules();
        let block = self.get_block(with)?.ok_or(ChainError::BlockNotFound(with))?;
        let supplied: Vec<_> = (0u32..)
            .zip(&block.changesets)
            .filter_map(|(position, changeset)| Some((position, changeset, changeset.supplied_delta()?)))
            .collect();
        let deltas: Vec<_> = supplied.iter().map(|&(.., other)| other).collect();
        // `apply` also names the first.
        let first = rules.conflict_detector.first_conflict(delta, &deltas)?;
        Ok(first.map(|row| {
            let (position, changeset, other) = supplied[row];
            let writes = changeset.writes();
            ConflictExplanation {
                with,
                position,
                key_count: writes.len(),
                keys: writes.into_iter().take(MAX_KEYS).map(str::to_owned).collect(),
                figures: ConflictFigures::of(delta, other, &rules.params.thresholds),
            }
        }))
    }
}

impl fmt::Display for ConflictExplanation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ConflictFigures { rule, threshold, cosine, jaccard, .. } = self.figures;
        let rule = match rule {
            ConflictRule::Cosine => "cosine",
            ConflictRule::Jaccard => "Jaccard",
        };
        let keys: Vec<_> = self.keys.iter().map(|key| format!("{key:?}")).collect();
        write!(
            f,
            "conflict with the block at height {}: the deltas conflict by the {rule} rule (threshold {threshold}; \
             cosine {cosine:.4}, Jaccard index {jaccard:.4}); the other transaction wrote {}",
            self.with,
            keys.join(", ")
        )?;
        if self.key_count > keys.len() {
            write!(f, " and {} more", self.key_count - keys.len())?;
        }
        write!(f, "; {}", self.figures.remedy().unwrap_or(RETRY))
    }
}
