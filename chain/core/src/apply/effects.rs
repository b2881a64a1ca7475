//! The writes of a batch: the final value of each key it touches, and a history row for each operation.

use std::borrow::Cow;
use std::collections::BTreeMap;

use crate::apply::abort::Abort;
use crate::model::addition::Held;
use crate::model::changeset::Changeset;
use crate::model::operation::Operation;
use crate::model::rejection::Rejection;
use crate::primitives::ids::Height;
use crate::storage::error::StoreError;
use crate::storage::index::IndexOp;
use crate::storage::tables::history;
use crate::storage::tables::position::OpPosition;
use crate::storage::tables::state::{self, State};

/// About how much the index writes for a block itself: its place, the tip, the position in a replicated log.
const OPS_OF_A_BLOCK: usize = 8;

/// The writes of the changesets accepted so far, on top of the state before the batch.
#[derive(Debug)]
pub(crate) struct Effects {
    height: Height,
    /// The operations of the block, each as its changeset and its number there.
    operations: Vec<(Changeset, usize)>,
    /// The last writer of each key among the first `sorted` changesets. It is extended lazily, because plain puts never
    /// need it.
    last: BTreeMap<String, Writes>,
    sorted: usize,
}

/// The operations of the block on one key.
#[derive(Debug, Clone, Copy)]
struct Writes {
    /// Position of the last one.
    last: usize,
    /// Whether all of them are additions.
    only_additions: bool,
}

impl Effects {
    /// No writes yet, for the block at `height`.
    pub(crate) const fn new(height: Height) -> Self {
        Self { height, operations: Vec::new(), last: BTreeMap::new(), sorted: 0 }
    }

    /// The height of the block.
    pub(crate) const fn height(&self) -> Height {
        self.height
    }

    /// Whether an accepted changeset has written the key.
    pub(crate) fn touch(&mut self, key: &str) -> bool {
        self.last_on(key).is_some()
    }

    /// Whether an accepted changeset has written the key with anything but an addition.
    pub(crate) fn overwrite(&mut self, key: &str) -> bool {
        self.writes(key).is_some_and(|writes| !writes.only_additions)
    }

    /// What a key holds after the accepted changesets.
    pub(crate) fn held(&mut self, key: &str, state: State<'_>) -> Result<Held, StoreError> {
        match self.last_on(key) {
            Some(operation) => Ok(Held::after(operation)),
            None => state::held(key, state.get(key)?.map(|entry| entry.value)),
        }
    }

    /// Runs all operations of a changeset, or none of them where a condition fails.
    pub(crate) fn run(&mut self, changeset: &Changeset, state: State<'_>) -> Result<(), Abort> {
        let transactions = changeset.transactions();
        if transactions.iter().any(has_condition) {
            self.check_conditions(transactions, state)?;
        }
        self.operations.extend((0..transactions.len()).map(|number| (changeset.clone(), number)));
        Ok(())
    }

    /// Each operation sees those before it.
    fn check_conditions(&mut self, transactions: &[Operation], state: State<'_>) -> Result<(), Abort> {
        // Only the keys with a condition are followed: an import has one among a thousand.
        let conditional = transactions.iter().filter(|operation| has_condition(operation));
        let mut staged: BTreeMap<&str, Option<&Operation>> =
            conditional.map(|operation| (operation.key(), None)).collect();
        for transaction in transactions {
            let key = transaction.key();
            let Some(last) = staged.get_mut(key) else { continue };
            let earlier = last.replace(transaction).or_else(|| self.last_on(key));
            match transaction {
                Operation::Update { .. } => {
                    let is_live =
                        earlier.map_or_else(|| state.has(key), |write| Ok(write.written().is_some()));
                    if !is_live? {
                        return Err(Rejection::KeyAbsent { key: key.to_owned() }.into());
                    }
                }
                Operation::CompareAndSwap { expected, .. } => {
                    let found = match earlier {
                        Some(write) => write.written().map(Cow::into_owned),
                        None => state.get(key)?.map(|entry| entry.value.bytes),
                    };
                    if found != *expected {
                        return Err(Rejection::value_differs(key, expected.as_deref(), found).into());
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn operation(&self, position: usize) -> Option<&Operation> {
        let (changeset, number) = self.operations.get(position)?;
        changeset.transactions().get(*number)
    }

    /// The last operation on a key.
    pub(super) fn last_on(&mut self, key: &str) -> Option<&Operation> {
        let last = self.writes(key)?.last;
        self.operation(last)
    }

    fn writes(&mut self, key: &str) -> Option<Writes> {
        for (last, (changeset, number)) in self.operations.iter().enumerate().skip(self.sorted) {
            let key = changeset.transactions()[*number].key().to_owned();
            let writes = self.last.entry(key).or_insert(Writes { last, only_additions: true });
            *writes =
                Writes { last, only_additions: writes.only_additions && changeset.is_addition(*number) };
        }
        self.sorted = self.operations.len();
        self.last.get(key).copied()
    }

    /// Adds what the index has to write, in this order, for state and history, where the operations end at these bytes
    /// of the block.
    pub(crate) fn add_index_ops(&self, ends: &[u32], ops: &mut Vec<IndexOp>) {
        ops.reserve(2 * ends.len() + OPS_OF_A_BLOCK);
        let operations = (0..).map_while(|position| self.operation(position));
        for ((position, operation), &end) in (0..).zip(operations).zip(ends) {
            let place = OpPosition { height: self.height, position };
            ops.extend([state::effect(operation, place, end), history::put(operation.key(), place)]);
        }
    }
}

const fn has_condition(transaction: &Operation) -> bool {
    !matches!(transaction, Operation::Put { .. } | Operation::Delete { .. } | Operation::Embed { .. })
}
