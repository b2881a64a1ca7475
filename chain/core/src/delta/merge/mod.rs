//! Merging compatible deltas: a pair according to its conflict class, or many by summing them.

pub(crate) mod config;
pub(crate) mod keyed_delta;
pub(crate) mod manager;
mod scores;

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use tensor_kernels::{ConflictClass, KernelError, SparseVec};

use crate::delta::merge::keyed_delta::KeyedDelta;
use crate::delta::merge::manager::{ConflictDetector, ConsensusError, MergeAction};

/// The result of a merge.
#[derive(Debug, Clone, PartialEq)]
pub struct MergeResult {
    /// Whether the deltas could be merged.
    pub success: bool,
    /// The merged delta; `None` if the merge was rejected or the input was empty.
    pub merged_delta: Option<KeyedDelta>,
    /// The input transaction ids: in argument order for `merge`, ascending for `merge_all`.
    pub parent_ids: Vec<u64>,
    /// How they were merged.
    pub action: MergeAction,
    /// Why the merge was rejected.
    pub error: Option<MergeRejection>,
}

/// The pairs that prevent a merge, ascending by transaction id.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[error("cannot merge {}", list(pairs))]
pub struct MergeRejection {
    /// Every ambiguous or conflicting pair; never empty.
    pub pairs: Vec<RejectedPair>,
}

/// Two deltas that cannot be merged.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct RejectedPair {
    /// Transaction of one delta.
    pub tx_a: u64,
    /// Transaction of the other.
    pub tx_b: u64,
    /// `Ambiguous` or `Conflicting`.
    pub class: ConflictClass,
    /// Their cosine similarity; informational.
    pub similarity: f64,
}

impl fmt::Display for RejectedPair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { tx_a, tx_b, class, similarity } = self;
        write!(f, "transactions {tx_a} and {tx_b}: {class} (cosine {similarity:.3})")
    }
}

fn list(pairs: &[RejectedPair]) -> String {
    pairs.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")
}

impl ConflictDetector {
    /// Merges two deltas according to their conflict class:
    ///
    /// | class | result |
    /// |---|---|
    /// | orthogonal | the sum |
    /// | low conflict | shared positions become `(w1·a + w2·b) / (w1 + w2)`; the others keep their values |
    /// | identical | the delta with the lower transaction id |
    /// | opposite | the sum, without components at or below the sparsity threshold |
    /// | ambiguous, conflicting | rejected |
    ///
    /// # Errors
    /// The deltas differ in dimension, or the sum overflows. A rejected merge is not an error: `success` is false.
    pub fn merge(&self, a: &KeyedDelta, b: &KeyedDelta) -> Result<MergeResult, ConsensusError> {
        let conflict = self.detect_conflict(a, b)?;
        let parent_ids = vec![a.tx_id(), b.tx_id()];
        let merged = match conflict.action {
            MergeAction::VectorAdd => a.add(b)?,
            MergeAction::WeightedAverage { weight1, weight2 } => {
                overlap_weighted_sum(a, b, weight1, weight2)?
            }
            MergeAction::Deduplicate if b.tx_id() < a.tx_id() => b.clone(),
            MergeAction::Deduplicate => a.clone(),
            MergeAction::Cancel => a.add(b)?.prune(self.sparsity_threshold),
            MergeAction::Reject => {
                let (class, similarity) = (conflict.class, conflict.similarity);
                let pair = RejectedPair { tx_a: a.tx_id(), tx_b: b.tx_id(), class, similarity };
                return Ok(MergeResult::rejected(parent_ids, vec![pair]));
            }
        };
        Ok(MergeResult::merged(parent_ids, Some(merged), conflict.action))
    }

    /// Merges any number of deltas, or rejects the merge and lists every pair that prevents it.
    ///
    /// The result is the f64 sum of the deltas, each component rounded to f32 once. Of identical deltas, only the one
    /// with the lowest transaction id is included. Deltas are summed by ascending transaction id, so the input order
    /// does not matter. Low-conflict pairs are summed too, because averaging would depend on which pair came first. An
    /// empty input gives no delta, and a single delta is returned unchanged.
    ///
    /// # Errors
    /// The deltas differ in dimension, or the sum overflows. A rejected merge is not an error: `success` is false.
    pub fn merge_all(&self, deltas: &[KeyedDelta]) -> Result<MergeResult, ConsensusError> {
        let mut rows: Vec<_> = deltas.iter().collect();
        rows.sort_by(|a, b| canonical_order(a, b));
        let parent_ids: Vec<_> = rows.iter().map(|delta| delta.tx_id()).collect();
        if let [] | [_] = rows[..] {
            return Ok(MergeResult::merged(parent_ids, deltas.first().cloned(), MergeAction::VectorAdd));
        }

        let list = self.conflict_list(&rows)?;
        let mut rejected = Vec::new();
        let mut duplicate = vec![false; rows.len()];
        for pair in list.pairs() {
            let (a, b) = (pair.left as usize, pair.right as usize);
            if pair.class.should_reject() {
                let (tx_a, tx_b) = (rows[a].tx_id(), rows[b].tx_id());
                let similarity = rows[a].cosine_similarity(rows[b])?;
                rejected.push(RejectedPair { tx_a, tx_b, class: pair.class, similarity });
            }
            // Pairs ascend, so whether `a` is itself a duplicate is known by now.
            duplicate[b] |= pair.class == ConflictClass::Identical && !duplicate[a];
        }
        if !rejected.is_empty() {
            return Ok(MergeResult::rejected(parent_ids, rejected));
        }
        let kept = rows.iter().zip(&duplicate).filter(|&(_, &duplicate)| !duplicate).map(|(delta, _)| *delta);
        Ok(MergeResult::merged(parent_ids, Some(sum(kept)?), MergeAction::VectorAdd))
    }
}

impl MergeResult {
    fn merged(parent_ids: Vec<u64>, merged_delta: Option<KeyedDelta>, action: MergeAction) -> Self {
        Self { success: true, merged_delta, parent_ids, action, error: None }
    }

    fn rejected(parent_ids: Vec<u64>, pairs: Vec<RejectedPair>) -> Self {
        let error = Some(MergeRejection { pairs });
        Self { success: false, merged_delta: None, parent_ids, action: MergeAction::Reject, error }
    }
}

/// Positions that one delta holds alone keep their value; shared ones become `(w1·a + w2·b) / (w1 + w2)`.
fn overlap_weighted_sum(a: &KeyedDelta, b: &KeyedDelta, w1: f64, w2: f64) -> Result<KeyedDelta, KernelError> {
    let mut components: BTreeMap<_, _> = a.vector().iter().map(|(i, value)| (i, f64::from(value))).collect();
    for (index, value) in b.vector().iter() {
        let value = f64::from(value);
        components
            .entry(index)
            .and_modify(|held| *held = (w1 * *held + w2 * value) / (w1 + w2))
            .or_insert(value);
    }
    Ok(a.combined(b, rounded(a.dim(), components)?))
}

/// The sum of deltas of one dimension in the order given, keys united.
fn sum<'a>(deltas: impl Iterator<Item = &'a KeyedDelta>) -> Result<KeyedDelta, KernelError> {
    let (mut dim, mut components, mut keys) = (0, Vec::new(), BTreeSet::new());
    for delta in deltas {
        dim = delta.dim();
        keys.extend(delta.affected_keys());
        components.extend(delta.vector().iter().map(|(index, value)| (index, f64::from(value))));
    }
    // Stable, so each component is summed in the order of the deltas.
    components.sort_by_key(|&(index, _)| index);
    let total = |same: &[(u32, f64)]| (same[0].0, same.iter().map(|&(_, value)| value).sum());
    Ok(KeyedDelta::from_sparse(rounded(dim, components.chunk_by(|a, b| a.0 == b.0).map(total))?, keys, 0))
}

/// The vector of these components, each rounded to f32; those that round to zero are left out.
fn rounded(dim: u32, components: impl IntoIterator<Item = (u32, f64)>) -> Result<SparseVec, KernelError> {
    let values = components.into_iter().map(|(index, value)| (index, value as f32));
    let (indices, values) = values.filter(|&(_, value)| value != 0.0).unzip();
    SparseVec::new(dim, indices, values)
}

/// Ascending transaction id; equal ids by their components, so that no order of the input shows.
fn canonical_order(a: &KeyedDelta, b: &KeyedDelta) -> Ordering {
    let bits =
        |delta: &KeyedDelta| delta.vector().values().iter().map(|value| value.to_bits()).collect::<Vec<_>>();
    a.tx_id()
        .cmp(&b.tx_id())
        .then_with(|| a.vector().indices().cmp(b.vector().indices()))
        .then_with(|| bits(a).cmp(&bits(b)))
}
