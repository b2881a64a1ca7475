//! Semantic conflict detection, for callers who compare and merge deltas themselves. It is unrelated to Raft, and
//! commits use `delta/conflict_detector.rs` instead.
//!
//! The kernels evaluate the nine rules of [`ConflictClass`] exactly; this module never compares a float with a
//! threshold. The similarities and overlaps in results are informational.

use std::collections::HashMap;

use tensor_kernels::{
    ConflictClass, ConflictList, ConflictPair, KernelError, Kernels, KeyRelation, KeySets, Rule, SparseBatch,
    Thresholds, independent_set,
};

use crate::delta::merge::config::ConsensusConfig;
use crate::delta::merge::keyed_delta::KeyedDelta;
use crate::delta::merge::scores::{Scores, scores_of};
use crate::primitives::kernels::{kernel_span, shared_kernels};

/// Why deltas could not be compared or merged. A *rejected* merge is a result, not an error.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum ConsensusError {
    /// The deltas differ in dimension, a sum overflows, or the thresholds are out of order.
    #[error(transparent)]
    Kernel(#[from] KernelError),
    /// The sparsity threshold is negative or not finite.
    #[error("sparsity threshold {got} must be finite and not negative")]
    BadSparsityThreshold {
        /// The threshold as given.
        got: f32,
    },
}

/// How two deltas of a given conflict class are merged.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum MergeAction {
    /// Orthogonal: the sum.
    VectorAdd,
    /// Low conflict: shared positions are averaged, and the others keep their values.
    WeightedAverage {
        /// Weight of the first delta at shared positions.
        weight1: f64,
        /// Weight of the second delta at shared positions.
        weight2: f64,
    },
    /// Identical: the delta with the lower transaction id is kept.
    Deduplicate,
    /// Opposite: the sum, which is close to zero.
    Cancel,
    /// Ambiguous or conflicting: nothing is merged.
    Reject,
}

impl From<ConflictClass> for MergeAction {
    fn from(class: ConflictClass) -> Self {
        match class {
            ConflictClass::Orthogonal => Self::VectorAdd,
            ConflictClass::LowConflict => Self::WeightedAverage { weight1: 0.5, weight2: 0.5 },
            ConflictClass::Identical => Self::Deduplicate,
            ConflictClass::Opposite => Self::Cancel,
            ConflictClass::Ambiguous | ConflictClass::Conflicting => Self::Reject,
        }
    }
}

/// The classification of a pair of deltas.
#[derive(Debug, Clone, PartialEq)]
pub struct ConflictResult {
    /// The conflict class, computed exactly.
    pub class: ConflictClass,
    /// The rule that decided it.
    pub rule: Rule,
    /// Cosine similarity of the deltas; informational.
    pub similarity: f64,
    /// Jaccard index of their non-zero positions; informational.
    pub structural_overlap: f64,
    /// The keys that both transactions write, ascending.
    pub overlapping_keys: Vec<String>,
    /// Whether the deltas may be merged.
    pub can_merge: bool,
    /// How they would be merged.
    pub action: MergeAction,
}

/// Two deltas of a batch that are not orthogonal.
#[derive(Debug, Clone, PartialEq)]
pub struct BatchConflict {
    /// Index of the first delta, the lower one.
    pub index_a: usize,
    /// Index of the second delta.
    pub index_b: usize,
    /// Transaction of the first delta.
    pub tx_a: u64,
    /// Transaction of the second delta.
    pub tx_b: u64,
    /// The classification of the pair.
    pub result: ConflictResult,
}

/// Detects conflicts between deltas and merges compatible ones; unrelated to Raft.
///
/// ```
/// use tensor_chain::{ConflictClass, ConsensusConfig, ConflictDetector, KeyedDelta};
/// let manager = ConflictDetector::new(ConsensusConfig::default())?;
/// let a = KeyedDelta::new([1.0, 0.0, 0.0], ["users:1"], 1)?;
/// let b = KeyedDelta::new([0.0, 1.0, 0.0], ["users:2"], 2)?;
/// assert_eq!(manager.detect_conflict(&a, &b)?.class, ConflictClass::Orthogonal);
/// let merged = manager.merge(&a, &b)?.merged_delta;
/// assert_eq!(merged.map(|delta| delta.to_dense()), Some(vec![1.0, 1.0, 0.0]));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct ConflictDetector {
    kernels: Kernels,
    thresholds: Thresholds,
    pub(crate) sparsity_threshold: f32,
}

impl ConflictDetector {
    /// Creates a manager that uses the process-wide default kernels.
    ///
    /// # Errors
    /// The thresholds are out of order, or the kernels cannot be started.
    pub fn new(config: ConsensusConfig) -> Result<Self, ConsensusError> {
        Self::with_kernels(config, shared_kernels()?)
    }

    /// Creates a manager that uses the given kernels. Results do not depend on the kernels.
    ///
    /// # Errors
    /// The thresholds are out of order.
    pub fn with_kernels(config: ConsensusConfig, kernels: Kernels) -> Result<Self, ConsensusError> {
        let got = config.sparsity_threshold;
        if !(got.is_finite() && got >= 0.0) {
            return Err(ConsensusError::BadSparsityThreshold { got });
        }
        Ok(Self { kernels, thresholds: config.thresholds()?, sparsity_threshold: got })
    }

    /// Classifies a pair of deltas.
    ///
    /// # Errors
    /// The deltas differ in dimension.
    pub fn detect_conflict(&self, a: &KeyedDelta, b: &KeyedDelta) -> Result<ConflictResult, ConsensusError> {
        let shared = a.overlapping_keys(b);
        let keys = match shared.len() {
            0 => KeyRelation::Disjoint,
            count if [a, b].iter().all(|delta| delta.affected_keys().len() == count) => KeyRelation::Equal,
            _ => KeyRelation::Overlapping,
        };
        let pair = self.kernels.classify_pair(a.vector(), b.vector(), keys, &self.thresholds)?;
        Ok(ConflictResult::new(pair.class, pair.rule, (pair.cosine, pair.jaccard), shared))
    }

    /// All pairs that are not orthogonal, ascending by (index_a, index_b).
    ///
    /// # Errors
    /// The deltas differ in dimension.
    pub fn batch_detect_conflicts(
        &self,
        deltas: &[KeyedDelta],
    ) -> Result<Vec<BatchConflict>, ConsensusError> {
        let list = self.conflict_list(&deltas.iter().collect::<Vec<_>>())?;
        let mut scores = Scores::new(&self.kernels, deltas, list.pairs().len());
        let conflict = |pair: &ConflictPair| {
            let (index_a, index_b) = (pair.left as usize, pair.right as usize);
            let (a, b) = (&deltas[index_a], &deltas[index_b]);
            let scores =
                scores.as_mut().map_or_else(|| scores_of(a, b), |scores| Ok(scores.of(index_a, index_b)))?;
            let result = ConflictResult::new(pair.class, pair.rule, scores, a.overlapping_keys(b));
            Ok(BatchConflict { index_a, index_b, tx_a: a.tx_id(), tx_b: b.tx_id(), result })
        };
        list.pairs().iter().map(conflict).collect()
    }

    /// Returns the ascending indices of a maximal set of pairwise orthogonal deltas: no other delta could be added.
    ///
    /// Deltas are picked greedily, ordered by the number of deltas they are not orthogonal to and then by transaction
    /// id. If the ids are distinct, the set does not depend on the order of `deltas`.
    ///
    /// # Errors
    /// The deltas differ in dimension.
    pub fn find_orthogonal_set(&self, deltas: &[KeyedDelta]) -> Result<Vec<usize>, ConsensusError> {
        let mut by_id: Vec<usize> = (0..deltas.len()).collect();
        by_id.sort_by_key(|&index| deltas[index].tx_id());
        let rows: Vec<_> = by_id.iter().map(|&index| &deltas[index]).collect();
        let list = self.conflict_list(&rows)?;
        let edges: Vec<_> = list.pairs().iter().map(|pair| (pair.left, pair.right)).collect();
        // `conflict_list` has refused more rows than u32 counts.
        let taken = independent_set(rows.len() as u32, &edges);
        let mut indices: Vec<_> = taken.into_iter().map(|row| by_id[row as usize]).collect();
        indices.sort_unstable();
        Ok(indices)
    }

    /// Returns a merge order that puts dissimilar deltas first. It starts at index 0 and repeatedly picks the delta
    /// whose maximum |cosine| to those already picked is lowest. Ties go to the lower index.
    ///
    /// # Errors
    /// The deltas differ in dimension.
    pub fn find_merge_order(&self, deltas: &[KeyedDelta]) -> Result<Vec<usize>, ConsensusError> {
        let mut order = Vec::with_capacity(deltas.len());
        let has_one_dim = deltas.iter().all(|delta| delta.dim() == deltas[0].dim());
        let pairs = deltas.len() * deltas.len().saturating_sub(1) / 2;
        // Spreading a delta out does not pay for a handful.
        let mut scores =
            (has_one_dim && deltas.len() > 16).then(|| Scores::new(&self.kernels, deltas, pairs)).flatten();
        // (greatest |cosine| to the deltas in `order`, index)
        let mut left: Vec<(f64, usize)> = (0..deltas.len()).map(|index| (0.0, index)).collect();
        while let Some(next) = (0..left.len()).min_by(|&i, &j| left[i].0.total_cmp(&left[j].0)) {
            let (_, taken) = left.remove(next);
            for (greatest, index) in &mut left {
                let cosine = match &mut scores {
                    Some(scores) => scores.cosine(taken, *index),
                    None => deltas[*index].cosine_similarity(&deltas[taken])?,
                };
                *greatest = greatest.max(cosine.abs());
            }
            order.push(taken);
        }
        Ok(order)
    }

    /// One kernel call for the classes of all pairs.
    pub(crate) fn conflict_list(&self, deltas: &[&KeyedDelta]) -> Result<ConflictList, KernelError> {
        let dim = deltas.first().map_or(0, |delta| delta.dim());
        let batch = SparseBatch::from_rows(dim, deltas.iter().map(|delta| delta.vector()))?;
        let keys = key_sets(deltas)?;
        let _span = kernel_span("conflict_matrix", batch.rows());
        Ok(self.kernels.conflict_matrix((&batch).into(), Some(&keys), &self.thresholds)?.value)
    }
}

impl ConflictResult {
    fn new(class: ConflictClass, rule: Rule, scores: (f64, f64), overlapping_keys: Vec<String>) -> Self {
        let (similarity, structural_overlap) = scores;
        let (can_merge, action) = (class.can_merge(), class.into());
        Self { class, rule, similarity, structural_overlap, overlapping_keys, can_merge, action }
    }
}

/// The deltas' keys as numbers, equal numbers for equal keys.
fn key_sets(deltas: &[&KeyedDelta]) -> Result<KeySets, KernelError> {
    let mut numbers = HashMap::new();
    let mut number_of = |key| {
        let next = numbers.len();
        *numbers.entry(key).or_insert(next)
    };
    let mut rows = Vec::with_capacity(deltas.len());
    for delta in deltas {
        let number = |key| {
            let got = number_of(key);
            let limit = u32::MAX as usize;
            u32::try_from(got).map_err(|_| KernelError::TooLarge { what: "distinct keys", got, limit })
        };
        let mut row = delta.affected_keys().iter().map(number).collect::<Result<Vec<u32>, _>>()?;
        row.sort_unstable();
        rows.push(row);
    }
    KeySets::new(rows.iter().map(Vec::as_slice))
}
