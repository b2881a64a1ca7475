//! The deterministic state transition: turns a batch of changesets into a block.
//!
//! [`validate`] accepts or rejects each changeset in order and collects the writes. [`link`] builds the block from the
//! accepted ones. Neither reads a clock, a random number or anything but the given index, so every node and every
//! replay produces the same bytes.

mod abort;
pub(crate) mod active_codebook;
pub(crate) mod additions;
pub(crate) mod batch;
mod codebook_rules;
pub(crate) mod contract_record;
pub(crate) mod contracts;
mod delta_conflicts;
mod documents;
mod effects;
pub(crate) mod head;
pub(crate) mod recent_deltas;
pub(crate) mod replay;
mod window;

use tensor_kernels::{DeltaSum, DeltaVector, KernelError};

pub(crate) use additions::LossySums;
pub(crate) use window::Window;

use crate::apply::abort::Abort;
use crate::apply::additions::Classes;
use crate::apply::contracts::Contracts;
use crate::apply::delta_conflicts::DeltaConflicts;
use crate::apply::effects::Effects;
use crate::apply::head::{Head, Rules};
use crate::error::ApplyError;
use crate::model::block::{BLOCK_VERSION, Block, BlockHeader, ProposerSignature, RejectedDigest, tx_root};
use crate::model::changeset::Changeset;
use crate::model::rejection::{ConflictCause, Rejection};
use crate::model::verdict::{Accepted, Refusal, Verdict};
use crate::primitives::ids::TxRoot;
use crate::storage::index::{IndexOp, Lookup};
use crate::storage::state_tree::StateTree;
use crate::storage::tables::history;
use crate::storage::tables::state::State;

/// A validated batch.
#[derive(Debug)]
pub(crate) struct Validated {
    /// One verdict for each changeset of the batch, in its order.
    pub(crate) verdicts: Vec<Verdict>,
    /// The changesets of the block: those that are accepted and not left out, with the results of their additions.
    pub(crate) accepted: Vec<Changeset>,
    /// Digests of rejected changesets that the proposer signed. Empty unless the caller fills it in.
    pub(crate) omitted: Vec<RejectedDigest>,
    /// What they write.
    effects: Effects,
}

impl Validated {
    /// The first refusal, with its position.
    pub(crate) fn first_refusal(&self) -> Option<(usize, &Refusal)> {
        self.verdicts
            .iter()
            .enumerate()
            .find_map(|(position, verdict)| Some((position, verdict.as_ref().err()?)))
    }
}

/// A block, its canonical bytes, what the index has to write for it, and the state tree after it.
#[derive(Debug)]
pub(crate) struct Applied {
    pub(crate) block: Block,
    pub(crate) bytes: Vec<u8>,
    pub(crate) ops: Vec<IndexOp>,
    pub(crate) tree: StateTree,
}

/// Validates each changeset against the state before the batch and the changesets accepted before it. The head must
/// have the recent deltas and additions that the batch meets: see `TensorStore::recall_for`.
pub(crate) fn validate(
    rules: &Rules,
    head: &Head,
    state: State<'_>,
    window: Window,
    lossy: LossySums,
    batch: Vec<Changeset>,
) -> Result<Validated, ApplyError> {
    let height = head.tip.height.next().ok_or(ApplyError::HeightExhausted)?;
    let conflicts = DeltaConflicts::find(rules, head, window, &batch)?;
    let mut classes = Classes::find(rules, head, &batch)?;
    let mut contracts = Contracts::prepare(rules, head, state, &batch)?;
    let mut is_accepted = vec![false; batch.len()];
    let mut effects = Effects::new(height);
    let (mut verdicts, mut accepted) = (Vec::with_capacity(batch.len()), Vec::with_capacity(batch.len()));
    for (row, changeset) in batch.iter().enumerate() {
        let mut validate_one = || {
            check_shape(rules, head, window, changeset)?;
            let merges = if head.began_below_horizon(changeset) {
                additions::recorded(changeset)
            } else {
                check_keys(changeset, head, &mut effects, state.index)?;
                classes.merges(row, height)?
            };
            let (resolved, merges) = additions::resolve(changeset, merges, lossy, &mut effects, state)?;
            let duplicates = merges.iter().filter(|merge| !merge.applied).count();
            let left_out = duplicates == resolved.transactions().len();
            if !left_out {
                conflicts.check(row, &is_accepted, height)?;
                documents::check(&resolved, (rules, head), &mut effects, state)?;
                contracts.check(row, &resolved, &mut effects, state)?;
                effects.run(&resolved, state)?;
                classes.accept(row, &merges);
                is_accepted[row] = true;
                accepted.push(resolved);
            }
            Ok(Accepted { merges, left_out })
        };
        verdicts.push(match validate_one() {
            Ok(verdict) => Ok(verdict),
            Err(Abort::Refused(refusal)) => Err(refusal),
            Err(Abort::Failed(error)) => return Err(error),
        });
    }
    Ok(Validated { verdicts, accepted, omitted: Vec::new(), effects })
}

/// Requires a begin height neither above the tip nor too old, a delta of the chain's dimension, and that a new codebook
/// has the next epoch.
fn check_shape(rules: &Rules, head: &Head, window: Window, changeset: &Changeset) -> Result<(), Abort> {
    let tip = head.tip.height;
    match changeset.begin_height() {
        Some(begin) if begin > tip => return Err(Rejection::BeginAboveTip { begin, tip }.into()),
        Some(begin) if window.excludes(changeset, head) => {
            return Err(Rejection::BeginTooOld { begin, tip }.into());
        }
        _ => {}
    }
    let expected = rules.params.embedding_dim.get();
    match changeset.supplied_delta().map(DeltaVector::dim) {
        Some(got) if got != expected => return Err(Rejection::DeltaDimension { got, expected }.into()),
        _ => {}
    }
    changeset
        .transactions()
        .iter()
        .try_for_each(|transaction| codebook_rules::check_codebook_write(transaction, rules, head))
}

/// First committer wins: no key that a changeset with a begin height read or wrote may have been written since. An
/// addition tolerates other additions.
fn check_keys(
    changeset: &Changeset,
    head: &Head,
    effects: &mut Effects,
    index: &dyn Lookup,
) -> Result<(), Abort> {
    let Some(begin) = changeset.begin_height() else {
        return Ok(()); // an auto-commit is based on no earlier state
    };
    let writes = changeset.operations().map(|(operation, addition)| (operation.key(), addition.is_some()));
    let reads = changeset.reads().iter().map(|key| (key.as_str(), false));
    for (key, is_addition) in writes.chain(reads) {
        let in_this_block = if is_addition { effects.overwrite(key) } else { effects.touch(key) };
        let last_write = if in_this_block {
            Some(effects.height())
        } else if begin == head.tip.height {
            None // nothing can have been written since
        } else if is_addition {
            head.additions.overwritten_since(index, key, begin)?
        } else {
            history::last_write(index, key)?
        };
        if let Some(with) = last_write.filter(|&height| height > begin) {
            let cause = ConflictCause::Key { key: key.to_owned() };
            return Err(Rejection::Conflict { cause, with }.into());
        }
    }
    Ok(())
}

/// The header fields that depend only on the changesets, not on the state.
#[derive(Debug, Clone)]
pub(crate) struct Summary {
    stamp: ProposerSignature,
    tx_root: TxRoot,
    delta: DeltaSum,
}

impl Summary {
    /// Summarizes the accepted changesets, with their proposer's stamp.
    pub(crate) fn of(
        rules: &Rules,
        stamp: ProposerSignature,
        accepted: &[Changeset],
    ) -> Result<Self, KernelError> {
        // One at a time, so that each is made in the memory that the one before has left.
        let mut made = Ok(());
        let deltas = accepted
            .iter()
            .map_while(|changeset| rules.delta(changeset).map_err(|error| made = Err(error)).ok());
        let delta = DeltaSum::of(rules.params.embedding_dim.get(), deltas)?;
        made.map(|()| Self { stamp, tx_root: tx_root(accepted), delta })
    }
}

/// Builds the block of the accepted changesets on top of the head. `tree` is the head's state tree. `summary` is called
/// after the tree is updated, so another thread can compute it meanwhile.
pub(crate) fn link(
    rules: &Rules,
    head: &Head,
    index: &dyn Lookup,
    Validated { accepted, omitted, effects, .. }: Validated,
    summary: impl FnOnce(&[Changeset]) -> Result<Summary, KernelError>,
    tree: StateTree,
) -> Result<Applied, ApplyError> {
    let height = effects.height();
    let mut tree = tree.apply(index, height, &accepted)?;
    let Summary { stamp, tx_root, delta } = summary(&accepted)?;
    let header = BlockHeader {
        version: BLOCK_VERSION,
        height,
        prev_hash: head.tip.hash,
        tx_root,
        tx_count: accepted.len() as u32, // at most 1,000
        state_root: tree.root(),
        quantized_codes: codebook_rules::quantize(rules, head, &delta)?,
        codebook_epoch: codebook_rules::epoch(head),
        delta,
        timestamp_ms: stamp.timestamp_ms,
        proposer: stamp.proposer,
        proposer_key: stamp.proposer_key,
        signature: stamp.signature,
    };
    let block = Block { header, changesets: accepted, omitted, signatures: Vec::new() };
    let (bytes, ends) = block.to_bytes_noting();
    let mut ops = tree.save_if_due();
    effects.add_index_ops(&ends, &mut ops);
    Ok(Applied { block, bytes, ops, tree })
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::model::genesis::ChainParams;
    use crate::model::operation::Operation;
    use crate::primitives::identity::Identity;
    use crate::primitives::ids::{ChainId, Height};
    use crate::storage::index::{Index, MemoryIndex};
    use crate::storage::log::MemoryLog;
    use tensor_kernels::{Kernels, SparseVec, Thresholds};

    /// The rules and the head of a new chain whose deltas have two components.
    fn new_chain() -> (Rules, Head) {
        let (chain_id, thresholds) = (ChainId::default(), Thresholds::default());
        let params = ChainParams { chain_id, embedding_dim: 2.try_into().unwrap(), thresholds };
        let genesis =
            params.genesis(ProposerSignature::sign(&Identity::from_bytes(&[1; 32]), chain_id, 0, &[]));
        (Rules::new(params, Kernels::scalar().unwrap()), Head::genesis(&genesis))
    }

    fn changeset(transaction: Operation, dense: [f32; 2]) -> Changeset {
        let delta = DeltaVector::from_sparse(&SparseVec::from_dense(&dense).unwrap()).unwrap();
        Changeset::new(Some(Height(0)), [].into(), vec![transaction], Some(delta)).unwrap()
    }

    fn delete(key: &str) -> Operation {
        Operation::Delete { key: key.to_owned() }
    }

    #[test]
    fn only_accepted_changesets_conflict_with_later_ones() {
        let ((rules, head), index, log) = (new_chain(), MemoryIndex::new(), MemoryLog::default());
        let fails = Operation::Update { key: "absent".to_owned(), data: Vec::new() };
        let batch = vec![
            changeset(fails, [1.0, 0.0]),
            changeset(delete("a"), [2.0, 0.0]), // like the first, which does not stand
            changeset(delete("b"), [3.0, 0.0]), // like the second, which does
            changeset(delete("c"), [0.0, 1.0]),
        ];
        let validated = validate(
            &rules,
            &head,
            State { index: &index, blocks: &log },
            Window::ForDeltas,
            LossySums::Refuse,
            batch.clone(),
        )
        .unwrap();
        assert_matches!(validated.verdicts[0], Err(Refusal::Rejected(Rejection::KeyAbsent { .. })));
        assert_eq!(validated.verdicts[1], Ok(Accepted::default()));
        assert_matches!(
            validated.verdicts[2],
            Err(Refusal::Rejected(Rejection::Conflict {
                cause: ConflictCause::Delta { .. },
                with: Height(1)
            }))
        );
        assert_eq!(validated.verdicts[3], Ok(Accepted::default()));
        assert_eq!(validated.accepted, [batch[1].clone(), batch[3].clone()]);
    }

    #[test]
    fn the_same_batch_makes_the_same_block_and_nothing_is_written() {
        let ((rules, head), index, log) = (new_chain(), MemoryIndex::new(), MemoryLog::default());
        let stamp = || ProposerSignature::sign(&Identity::from_bytes(&[1; 32]), ChainId::default(), 7, &[]);
        let block = || {
            let batch = vec![changeset(delete("a"), [1.0, 0.0]), changeset(delete("b"), [0.0, 1.0])];
            let validated = validate(
                &rules,
                &head,
                State { index: &index, blocks: &log },
                Window::ForDeltas,
                LossySums::Refuse,
                batch,
            )
            .unwrap();
            let summary = |accepted: &_| Summary::of(&rules, stamp(), accepted);
            link(&rules, &head, &index, validated, summary, StateTree::default()).unwrap().block
        };
        assert_eq!(block(), block());
        assert_eq!(index.entries(crate::storage::index::Keyspace::State).unwrap().count(), 0);
    }
}
