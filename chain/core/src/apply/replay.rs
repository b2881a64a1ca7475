//! Re-applies existing blocks and checks their derived header fields against the result. Used for blocks from other
//! nodes, index rebuilds and full verification.

use crate::apply::head::{Head, Rules};
use crate::apply::{self, Applied, LossySums, Summary, Window};
use crate::error::{ApplyError, ChainError};
use crate::model::block::{Block, BlockHeader, tx_root};
use crate::model::block_check::BlockFault;
use crate::model::changeset::Changeset;
use crate::primitives::ids::Height;
use crate::storage::state_tree::StateTree;
use crate::storage::tables::state::State;

/// Why a block cannot be applied.
#[derive(Debug)]
pub(crate) enum ReplayError {
    /// The block is wrong.
    Fault(BlockFault),
    /// Validation itself failed.
    Failed(ApplyError),
}

impl ReplayError {
    /// The same of the block at a height.
    pub(crate) fn at(self, height: Height) -> ChainError {
        match self {
            Self::Fault(fault) => ChainError::ValidationFailed { height, fault },
            Self::Failed(error) => error.into(),
        }
    }
}

impl From<BlockFault> for ReplayError {
    fn from(fault: BlockFault) -> Self {
        Self::Fault(fault)
    }
}

impl<E: Into<ApplyError>> From<E> for ReplayError {
    fn from(error: E) -> Self {
        Self::Failed(error.into())
    }
}

/// The effects of a block on top of the head; any block but genesis. Its place and contents are the caller's to
/// check, as far as it wants to: see [`block_check`](crate::model::block_check). `tree` is the head's.
pub(crate) fn replay(
    rules: &Rules,
    head: &Head,
    tree: StateTree,
    state: State<'_>,
    block: &Block,
) -> Result<Applied, ReplayError> {
    let validated =
        apply::validate(rules, head, state, Window::Replay, LossySums::Accept, block.changesets.clone())?;
    if let Some((position, refusal)) = validated.first_refusal() {
        return Err(BlockFault::Rejected { position, refusal: refusal.clone() }.into());
    }
    // The results of additions were computed again, and a changeset of duplicates was left out.
    if block.changesets.iter().any(Changeset::has_additions) && validated.accepted != block.changesets {
        let (expected, actual) = (tx_root(&validated.accepted), block.compute_tx_root());
        return Err(BlockFault::TxRoot { expected, actual }.into());
    }
    let summary = |accepted: &_| Summary::of(rules, block.stamp(), accepted);
    let applied = apply::link(rules, head, state.index, validated, summary, tree)?;
    compare(block, &applied.block)?;
    Ok(applied)
}

/// Checks that a genesis block says of an empty state what there is to say.
pub(crate) fn check_genesis(rules: &Rules, block: &Block) -> Result<(), BlockFault> {
    compare(block, &rules.params.genesis(block.stamp()))
}

/// The first derived field of a header in which two blocks of the same changesets differ.
fn compare(actual: &Block, expected: &Block) -> Result<(), BlockFault> {
    let (actual, expected) = (&actual.header, &expected.header);
    if actual.state_root != expected.state_root {
        return Err(BlockFault::StateRoot { expected: expected.state_root, actual: actual.state_root });
    }
    if actual.delta != expected.delta {
        return Err(BlockFault::Delta);
    }
    let codes = |header: &BlockHeader| (header.quantized_codes.clone(), header.codebook_epoch);
    let ((actual, actual_epoch), (expected, expected_epoch)) = (codes(actual), codes(expected));
    if (&actual, actual_epoch) != (&expected, expected_epoch) {
        return Err(BlockFault::Codes { expected, expected_epoch, actual, actual_epoch });
    }
    Ok(())
}
