//! Changesets with additions: a request holds the deltas, and a block holds the results too.

use std::collections::BTreeSet;
use std::sync::Arc;

use tensor_kernels::DeltaVector;

use super::{Changeset, ChangesetError, Parts};
use crate::model::addition::{Addition, Step};
use crate::model::operation::Operation;
use crate::primitives::ids::Height;

impl Changeset {
    /// Like [`new`](Self::new), for operations that may be [additions](crate::addition).
    ///
    /// # Errors
    /// An addition's dimension exceeds [`MAX_ADDITION_DIM`](crate::addition::MAX_ADDITION_DIM), or the
    /// [length in a block](Self::block_len) is too large. Otherwise the same as [`new`](Self::new).
    pub fn from_steps(
        begin_height: Option<Height>,
        reads: BTreeSet<String>,
        steps: Vec<Step>,
        delta: Option<DeltaVector>,
    ) -> Result<Self, ChangesetError> {
        let mut parts = Parts { begin_height, reads, delta, ..Parts::default() };
        parts.transactions.reserve_exact(steps.len());
        for (position, step) in steps.into_iter().enumerate() {
            match step {
                Step::Write(transaction) => parts.transactions.push(transaction),
                Step::Add(addition) => {
                    parts.transactions.push(addition.placeholder());
                    parts.additions.push((position, addition.with_left_out(false)));
                }
            }
        }
        Self::request(parts)
    }

    /// Creates a changeset of one addition. With a begin height it is classified against the additions to its key
    /// since.
    ///
    /// # Errors
    /// Same as [`from_steps`](Self::from_steps).
    pub fn addition(begin_height: Option<Height>, addition: Addition) -> Result<Self, ChangesetError> {
        Self::from_steps(begin_height, BTreeSet::new(), vec![addition.into()], None)
    }

    /// Whether any operation is an addition.
    #[must_use]
    pub fn has_additions(&self) -> bool {
        !self.0.additions.is_empty()
    }

    /// The additions in order, each with its position in [`transactions`](Self::transactions).
    pub fn additions(&self) -> impl ExactSizeIterator<Item = (usize, &Addition)> {
        self.0.additions.iter().map(|(position, addition)| (*position, addition))
    }

    /// Like [`transactions`](Self::transactions), each with the addition that it stands for, if any.
    pub fn operations(&self) -> impl Iterator<Item = (&Operation, Option<&Addition>)> {
        self.0.operations()
    }

    /// The operations as the caller gave them, without results.
    pub fn steps(&self) -> impl Iterator<Item = Step> {
        self.operations().map(|(transaction, addition)| match addition {
            Some(addition) => Step::Add(addition.clone().with_left_out(false)),
            None => Step::Write(transaction.clone()),
        })
    }

    /// Whether the operation at a position is an addition.
    pub(crate) fn is_addition(&self, position: usize) -> bool {
        self.0.additions.binary_search_by_key(&position, |(own, _)| *own).is_ok()
    }

    /// Whether it has additions that have not been applied.
    pub(crate) fn lacks_results(&self) -> bool {
        self.has_additions() && !self.0.has_results
    }

    /// The changeset as a block holds it. Takes for each addition its result and whether it was left out.
    pub(crate) fn with_results(&self, results: impl IntoIterator<Item = (DeltaVector, bool)>) -> Self {
        let mut parts = Parts {
            begin_height: self.0.begin_height,
            reads: self.0.reads.clone(),
            transactions: self.0.transactions.clone(),
            has_results: self.has_additions(),
            delta: self.0.delta.clone(),
            block_len: self.0.block_len,
            digest: self.0.digest.clone(),
            ..Parts::default()
        };
        for ((position, addition), (vector, left_out)) in self.additions().zip(results) {
            parts.transactions[position] = Operation::Embed { key: addition.key().to_owned(), vector };
            parts.additions.push((position, addition.clone().with_left_out(left_out)));
        }
        parts.encoded_len = parts.measure();
        Self(Arc::new(parts))
    }
}

impl Parts {
    pub(super) fn operations(&self) -> impl Iterator<Item = (&Operation, Option<&Addition>)> {
        let mut additions = self.additions.iter().peekable();
        self.transactions.iter().enumerate().map(move |(position, transaction)| {
            (transaction, additions.next_if(|(own, _)| *own == position).map(|(_, addition)| addition))
        })
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::model::addition::MAX_ADDITION_DIM;
    use crate::model::operation::{MAX_BLOCK_BYTES, MAX_KEY_BYTES};
    use crate::primitives::encoding::{Decode, Encode, Reader};
    use tensor_kernels::SparseVec;

    fn ones(dim: u32) -> DeltaVector {
        DeltaVector::from_sparse(&SparseVec::from_dense(&vec![1.0; dim as usize]).unwrap()).unwrap()
    }

    #[test]
    fn results_change_the_leaf_and_not_what_is_signed() {
        let add = |key| Step::from(Addition::new(key, DeltaVector::zero(3)).deduplicate(true));
        let steps = vec![add("a"), Operation::Delete { key: "b".to_owned() }.into(), add("c")];
        let request = Changeset::from_steps(Some(Height(1)), [].into(), steps.clone(), None).unwrap();
        let stored = request.with_results([(ones(3), false), (ones(3), true)]);
        for changeset in [&request, &stored] {
            let bytes = changeset.to_bytes();
            let back = Changeset::decode(&mut Reader::new(&bytes)).unwrap();
            assert_eq!(&back, changeset);
            assert_eq!((back.digest(), back.block_len()), (request.digest(), request.block_len()));
            assert_eq!((back.leaf(), changeset.encoded_len()), (changeset.leaf(), bytes.len()));
            assert_eq!(back.steps().collect::<Vec<_>>(), steps);
        }
        assert_ne!(stored.leaf(), request.leaf());
    }

    #[test]
    fn the_largest_addition_fits_a_block_with_its_result() {
        let dense = ones(MAX_ADDITION_DIM);
        let largest = Addition::new("k".repeat(MAX_KEY_BYTES), dense.clone());
        let stored = Changeset::addition(None, largest).unwrap().with_results([(dense, false)]);
        assert_eq!(stored.encoded_len(), stored.block_len());
        assert_eq!(Changeset::from_bytes(&stored.to_bytes()).unwrap(), stored);

        let add = |dim| Step::from(Addition::new("k", DeltaVector::zero(dim)));
        let error = |steps| Changeset::from_steps(None, [].into(), steps, None).unwrap_err();
        assert_eq!(
            error(vec![add(MAX_ADDITION_DIM + 1)]).to_string(),
            "vector of 131073 components: at most 131072 are allowed in an addition"
        );
        let too_many = error(vec![add(MAX_ADDITION_DIM); 3]);
        assert_matches!(too_many, ChangesetError::TooLarge { got } if got > MAX_BLOCK_BYTES);
    }
}
