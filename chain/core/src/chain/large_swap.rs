//! Compare-and-swap of values that do not fit a block together.

use std::collections::BTreeSet;

use super::TensorChain;
use crate::error::ChainError;
use crate::model::block::CommitReceipt;
use crate::model::changeset::Changeset;
use crate::model::operation::Operation;
use crate::model::rejection::Rejection;

impl TensorChain {
    /// Compares at a height and commits an update that began there, so the block holds only the new value. A retry
    /// is needed only if another commit succeeded meanwhile.
    pub(super) fn swap_large(
        &self,
        key: &str,
        expected: &[u8],
        new: &[u8],
    ) -> Result<CommitReceipt, ChainError> {
        loop {
            let height = self.height();
            let found = self.get_at(key, height)?;
            if found.as_deref() != Some(expected) {
                return Err(Rejection::value_differs(key, Some(expected), found).into());
            }
            let update = Operation::Update { key: key.to_owned(), data: new.to_vec() };
            match self.commit_changeset(Changeset::new(Some(height), BTreeSet::new(), vec![update], None)?) {
                Err(ChainError::ConflictDetected { .. }) => {}
                outcome => return outcome,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::store::TensorStore;
    use crate::model::operation::MAX_VALUE_BYTES;

    #[test]
    fn of_racing_swaps_of_the_largest_value_one_succeeds() {
        let chain = TensorChain::new(TensorStore::new(), "test");
        chain.initialize().unwrap();
        let value = |byte: u8| vec![byte; MAX_VALUE_BYTES];
        chain.put("k", value(0)).unwrap();
        let swap = |byte: u8| chain.compare_and_swap("k", Some(value(0)), value(byte)).map(|_| byte);
        let outcomes = std::thread::scope(|scope| {
            [1, 2, 3].map(|byte| scope.spawn(move || swap(byte))).map(|racer| racer.join().unwrap())
        });
        let winners: Vec<_> = outcomes.iter().flatten().collect();
        assert_eq!(winners.len(), 1, "{outcomes:?}");
        assert!(chain.get("k").unwrap() == Some(value(*winners[0])));
        for error in outcomes.iter().filter_map(|outcome| outcome.as_ref().err()) {
            assert!(error.to_string().contains("does not hold the expected value"), "{error}");
        }
    }
}
