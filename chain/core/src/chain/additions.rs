//! Adding to the vector that a key holds.

use tensor_kernels::DeltaVector;

use crate::chain::TensorChain;
use crate::error::CommitError;
use crate::model::addition::Addition;
use crate::model::changeset::Changeset;
use crate::model::verdict::Commit;

impl TensorChain {
    /// Adds `delta` to the vector that a key holds; an absent key counts as zero. It has no begin height, so it never
    /// conflicts. The [`addition`](crate::addition) module explains rounding, and additions with a begin height.
    ///
    /// ```
    /// use tensor_chain::{TensorChain, TensorStore};
    /// use tensor_kernels::{DeltaVector, SparseVec};
    /// let vector = |dense: &[f32]| DeltaVector::from_sparse(&SparseVec::from_dense(dense)?);
    /// let chain = TensorChain::new(TensorStore::new(), "node1");
    /// chain.initialize()?;
    /// chain.add("votes", vector(&[1.0, 0.0])?)?;
    /// let commit = chain.add("votes", vector(&[1.0, 3.0])?)?;
    /// assert!(!commit.merges[0].rounded);
    /// assert_eq!(chain.get_embedding("votes")?, Some(vector(&[2.0, 3.0])?));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// The key holds plain bytes or a vector of another dimension, the sum is too large, or it violates the contract.
    /// Otherwise the same as [`auto_commit`](Self::auto_commit).
    pub fn add(&self, key: impl Into<String>, delta: DeltaVector) -> Result<Commit, CommitError> {
        self.commit_changeset_detailed(Changeset::addition(None, Addition::new(key, delta))?)
    }
}
