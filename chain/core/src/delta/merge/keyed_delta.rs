//! A delta vector with its write set and transaction id: the input of conflict detection and merging.
//!
//! Values are f32 so that deltas can be averaged, scaled and projected. The chain stores the integer [`DeltaVector`]
//! that [`KeyedDelta::to_delta_vector`] returns.

use std::collections::BTreeSet;

use tensor_kernels::{DeltaVector, KernelError, SparseVec};

/// A sparse delta, the keys its transaction writes, and the transaction's id (0 for a combined delta).
///
/// ```
/// use tensor_chain::KeyedDelta;
/// let a = KeyedDelta::new([1.0, 0.0, 0.0], ["users:1"], 1)?;
/// let b = KeyedDelta::new([0.0, 1.0, 0.0], ["users:2"], 2)?;
/// assert_eq!(a.add(&b)?.to_dense(), [1.0, 1.0, 0.0]);
/// assert!(!a.overlaps_with(&b));
/// # Ok::<(), tensor_kernels::KernelError>(())
/// ```
#[derive(Debug, Clone, PartialEq)]
pub struct KeyedDelta {
    vector: SparseVec,
    keys: BTreeSet<String>,
    tx_id: u64,
}

impl KeyedDelta {
    /// Creates a delta from a dense vector.
    ///
    /// # Errors
    /// A component is NaN or infinite.
    pub fn new(
        dense: impl AsRef<[f32]>,
        keys: impl IntoIterator<Item = impl Into<String>>,
        tx_id: u64,
    ) -> Result<Self, KernelError> {
        Ok(Self::from_sparse(SparseVec::from_dense(dense.as_ref())?, keys, tx_id))
    }

    /// Creates a delta from a sparse vector.
    pub fn from_sparse(
        vector: SparseVec,
        keys: impl IntoIterator<Item = impl Into<String>>,
        tx_id: u64,
    ) -> Self {
        Self { vector, keys: keys.into_iter().map(Into::into).collect(), tx_id }
    }

    /// The difference `after − before`, each component rounded to f32 once.
    ///
    /// # Errors
    /// The states differ in dimension, a component is NaN or infinite, or a difference overflows.
    pub fn from_states(
        before: impl AsRef<[f32]>,
        after: impl AsRef<[f32]>,
        keys: impl IntoIterator<Item = impl Into<String>>,
        tx_id: u64,
    ) -> Result<Self, KernelError> {
        Self::from_states_with_threshold(before, after, keys, tx_id, 0.0)
    }

    /// Like [`from_states`](Self::from_states), but keeps only differences whose magnitude exceeds `threshold`.
    ///
    /// # Errors
    /// Same as [`from_states`](Self::from_states).
    pub fn from_states_with_threshold(
        before: impl AsRef<[f32]>,
        after: impl AsRef<[f32]>,
        keys: impl IntoIterator<Item = impl Into<String>>,
        tx_id: u64,
        threshold: f32,
    ) -> Result<Self, KernelError> {
        let delta = SparseVec::from_diff(before.as_ref(), after.as_ref(), threshold)?;
        Ok(Self::from_sparse(delta, keys, tx_id))
    }

    /// The zero delta, with no keys.
    #[must_use]
    pub const fn zero(dim: u32) -> Self {
        Self { vector: SparseVec::zero(dim), keys: BTreeSet::new(), tx_id: 0 }
    }

    /// The delta as a sparse vector.
    #[must_use]
    pub const fn vector(&self) -> &SparseVec {
        &self.vector
    }

    /// The keys that the transaction writes, ascending.
    #[must_use]
    pub const fn affected_keys(&self) -> &BTreeSet<String> {
        &self.keys
    }

    /// The transaction this delta belongs to; 0 for a combination of several.
    #[must_use]
    pub const fn tx_id(&self) -> u64 {
        self.tx_id
    }

    /// Dimension of the vector, including zero components.
    #[must_use]
    pub const fn dim(&self) -> u32 {
        self.vector.dim()
    }

    /// Returns `self + other`, with the union of the keys and transaction id 0.
    ///
    /// # Errors
    /// The dimensions differ, or the sum overflows.
    pub fn add(&self, other: &Self) -> Result<Self, KernelError> {
        Ok(self.combined(other, self.vector.add(&other.vector)?))
    }

    /// Returns `(w1·self + w2·other) / (w1 + w2)`, with the union of the keys and transaction id 0.
    ///
    /// This is the plain average, so a component present in only one delta is scaled down too.
    /// [`ConflictDetector::merge`](crate::ConflictDetector::merge) keeps such components unchanged.
    ///
    /// # Errors
    /// The dimensions differ, the weights are not finite or sum to zero, or the average overflows.
    pub fn weighted_average(&self, other: &Self, w1: f64, w2: f64) -> Result<Self, KernelError> {
        Ok(self.combined(other, self.vector.weighted_average(&other.vector, w1, w2)?))
    }

    /// Removes the delta's projection onto `direction`; no change if `direction` is zero. Keeps the keys and
    /// transaction id.
    ///
    /// # Errors
    /// The dimensions differ, or the result overflows.
    pub fn project_non_conflicting(&self, direction: &SparseVec) -> Result<Self, KernelError> {
        Ok(self.replaced(self.vector.project_orthogonal(direction)?))
    }

    /// Multiplies every component by `factor`. Keeps the keys and transaction id.
    ///
    /// # Errors
    /// The factor is not finite, or a product overflows.
    pub fn scale(&self, factor: f64) -> Result<Self, KernelError> {
        Ok(self.replaced(self.vector.scale(factor)?))
    }

    /// Drops the components whose magnitude is at most `threshold`. Keeps the keys and transaction id.
    #[must_use]
    pub fn prune(&self, threshold: f32) -> Self {
        self.replaced(self.vector.prune(threshold))
    }

    /// Cosine similarity of the deltas; 0 if either is zero.
    ///
    /// # Errors
    /// The dimensions differ.
    pub fn cosine_similarity(&self, other: &Self) -> Result<f64, KernelError> {
        self.vector.cosine_similarity(&other.vector)
    }

    /// Jaccard index of the deltas' non-zero positions; 1 if both are zero.
    ///
    /// # Errors
    /// The dimensions differ.
    pub fn structural_similarity(&self, other: &Self) -> Result<f64, KernelError> {
        self.vector.jaccard_index(&other.vector)
    }

    /// Euclidean norm of the delta.
    #[must_use]
    pub fn magnitude(&self) -> f64 {
        self.vector.magnitude()
    }

    /// Whether the transactions write a common key.
    #[must_use]
    pub fn overlaps_with(&self, other: &Self) -> bool {
        !self.keys.is_disjoint(&other.keys)
    }

    /// The keys that both transactions write, ascending.
    #[must_use]
    pub fn overlapping_keys(&self, other: &Self) -> Vec<String> {
        self.keys.intersection(&other.keys).cloned().collect()
    }

    /// Whether the deltas share a non-zero position.
    #[must_use]
    pub fn overlaps_indices(&self, other: &Self) -> bool {
        let (mut left, mut right) = (self.vector.indices(), other.vector.indices());
        while let ([a, left_rest @ ..], [b, right_rest @ ..]) = (left, right) {
            match a.cmp(b) {
                std::cmp::Ordering::Less => left = left_rest,
                std::cmp::Ordering::Greater => right = right_rest,
                std::cmp::Ordering::Equal => return true,
            }
        }
        false
    }

    /// The delta as a dense vector.
    #[must_use]
    pub fn to_dense(&self) -> Vec<f32> {
        self.vector.to_dense()
    }

    /// Converts to the integer delta that a chain stores. The non-zero positions are kept; values are rounded within
    /// the error bound of [`DeltaVector::from_sparse`].
    ///
    /// # Errors
    /// There are more components, or larger ones, than a [`DeltaVector`] can hold.
    pub fn to_delta_vector(&self) -> Result<DeltaVector, KernelError> {
        DeltaVector::from_sparse(&self.vector)
    }

    /// A delta of both transactions.
    pub(crate) fn combined(&self, other: &Self, vector: SparseVec) -> Self {
        Self { vector, keys: &self.keys | &other.keys, tx_id: 0 }
    }

    fn replaced(&self, vector: SparseVec) -> Self {
        Self { vector, keys: self.keys.clone(), tx_id: self.tx_id }
    }
}
