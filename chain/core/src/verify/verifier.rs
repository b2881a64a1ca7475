//! Verifies a sequence of blocks, each against its predecessor.
//!
//! Checks of a block on its own, mainly the signature, run in parallel on all cores. Checks that depend on the previous
//! block run in order, beside those of the next blocks. The first error is the same as in a sequential run.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::{iter, thread};

use crate::apply::head::{Head, Rules};
use crate::apply::replay::{self, ReplayError};
use crate::error::ChainError;
use crate::ledger::base;
use crate::ledger::store::TensorStore;
use crate::model::block::{Block, Tip};
use crate::model::block_check::{self, BlockFault};
use crate::model::genesis::ChainParams;
use crate::primitives::encoding::Encode;
use crate::primitives::ids::Height;
use crate::storage::error::StoreError;
use crate::storage::log::{BlockBytes, Tail};
use crate::storage::tables::blocks;
use crate::storage::tables::state::State;
use crate::verify::report::{VerifyDepth, VerifyReport};

/// Blocks that are checked at once.
const BLOCKS_AT_ONCE: usize = 256;
/// Bytes of changesets after which fewer blocks than that are enough.
const BYTES_AT_ONCE: usize = 16 << 20;

pub(crate) struct Verifier<'l> {
    rules: Rules,
    tip: Option<Tip>,
    replica: Option<Replica<'l>>,
    /// The block of the base, which the log must start with.
    first: Option<Block>,
    transactions: u64,
}

/// A second chain that is built while the first is verified, over the same log.
struct Replica<'l> {
    store: TensorStore,
    blocks: &'l dyn BlockBytes,
    head: Option<Head>,
}

/// A block, and where it is in the log.
pub(crate) type Placed = (u64, Block);

impl<'l> Verifier<'l> {
    /// Verifies the chain whose blocks are in `blocks`, starting with its base if it has one.
    pub(crate) fn new(
        rules: Rules,
        depth: VerifyDepth,
        blocks: &'l dyn BlockBytes,
    ) -> Result<Self, ChainError> {
        let base = blocks.base();
        if let Some(base) = base.as_ref().filter(|base| base.params != rules.params.to_bytes()) {
            return Err(base.corrupt().into());
        }
        let first = base.as_ref().map(base::check).transpose()?;
        let mut replica =
            (depth == VerifyDepth::Full).then(|| Replica { store: TensorStore::new(), blocks, head: None });
        if let Some((replica, base)) = replica.as_mut().zip(base) {
            replica.store = TensorStore::over_base(Arc::clone(&base));
            replica.head = Some(base::load(&replica.store, &base)?);
        }
        Ok(Self { rules, tip: None, replica, first, transactions: 0 })
    }

    /// Verifies blocks, the first of which follows the last one taken before.
    ///
    /// # Errors
    /// The first block that is wrong or cannot be read.
    pub(crate) fn take(
        &mut self,
        mut blocks: impl Iterator<Item = Result<Placed, StoreError>>,
    ) -> Result<(), ChainError> {
        let params = self.rules.params.clone();
        let (mut chunk, mut end) = next_chunk(&mut blocks);
        let mut checked = Vec::new();
        loop {
            let (faults, next) = check_contents(&chunk, &params, || {
                self.push_all(checked).map(|()| end.is_none().then(|| next_chunk(&mut blocks)))
            });
            checked = chunk.into_iter().zip(faults).collect();
            let Some(next) = next? else { break };
            (chunk, end) = next;
        }
        self.push_all(checked)?;
        Ok(end.unwrap_or(Ok(()))?)
    }

    fn push_all(&mut self, checked: Vec<(Placed, Result<(), BlockFault>)>) -> Result<(), ChainError> {
        checked.into_iter().try_for_each(|((offset, block), contents)| self.push(&block, offset, contents))
    }

    /// Verifies the next block, of which it is known what is wrong with its contents.
    fn push(
        &mut self,
        block: &Block,
        offset: u64,
        contents: Result<(), BlockFault>,
    ) -> Result<(), ChainError> {
        if let Some(first) = self.first.take() {
            self.tip = Some(Tip::of(block));
            self.transactions += block.transactions().count() as u64;
            return if first == *block {
                Ok(())
            } else {
                Err(StoreError::OtherBlock { height: first.header.height }.into())
            };
        }
        let next = self.tip.map_or(Some(Height::GENESIS), |tip| tip.height.next());
        let height = next.unwrap_or(block.header.height);
        let fault = |fault| ChainError::ValidationFailed { height, fault };
        block_check::check_place(block, self.tip.as_ref(), &self.rules.params).map_err(fault)?;
        contents.map_err(fault)?;
        let tip = Tip::of(block);
        if let Some(replica) = &mut self.replica {
            replica.push(&self.rules, block, offset, tip).map_err(|error| error.at(height))?;
        }
        self.tip = Some(tip);
        self.transactions += block.transactions().count() as u64;
        Ok(())
    }

    pub(crate) fn finish(self, torn_tail: Option<Tail>) -> Result<VerifyReport, ChainError> {
        let tip = self.tip.ok_or(ChainError::EmptyChain)?;
        Ok(VerifyReport {
            blocks: tip.height.0.saturating_add(1),
            transactions: self.transactions,
            height: tip.height,
            tip_hash: tip.hash,
            torn_tail,
        })
    }
}

impl Replica<'_> {
    fn push(&mut self, rules: &Rules, block: &Block, offset: u64, tip: Tip) -> Result<(), ReplayError> {
        let index = self.store.index();
        index.write(vec![blocks::put(tip.height, blocks::Row::of(block, tip.hash, offset))])?;
        match &mut self.head {
            None => {
                replay::check_genesis(rules, block)?;
                self.head = Some(Head::genesis(block));
            }
            Some(head) => {
                // It is there: nothing is verified after a block that failed.
                let tree = head.tree.take().unwrap_or_default();
                let state = State { index, blocks: self.blocks };
                let applied = replay::replay(rules, head, tree, state, block)?;
                index.write(applied.ops)?;
                head.advance(block, tip, applied.tree);
            }
        }
        Ok(())
    }
}

/// As many blocks as are checked at once, and how the blocks end where they do.
fn next_chunk(
    blocks: &mut impl Iterator<Item = Result<Placed, StoreError>>,
) -> (Vec<Placed>, Option<Result<(), StoreError>>) {
    let (mut chunk, mut bytes) = (Vec::new(), 0);
    while chunk.len() < BLOCKS_AT_ONCE && bytes < BYTES_AT_ONCE {
        match blocks.next() {
            Some(Ok(placed)) => {
                bytes += placed.1.changeset_bytes();
                chunk.push(placed);
            }
            Some(Err(error)) => return (chunk, Some(Err(error))),
            None => return (chunk, Some(Ok(()))),
        }
    }
    (chunk, None)
}

/// What is wrong with the contents of each block, in order. This thread joins the others after `meanwhile`.
fn check_contents<T>(
    blocks: &[Placed],
    params: &ChainParams,
    meanwhile: impl FnOnce() -> T,
) -> (Vec<Result<(), BlockFault>>, T) {
    let check = |(_, block): &Placed| block_check::check_contents(block, params);
    let verdicts: Vec<_> = blocks.iter().map(|_| OnceLock::new()).collect();
    let next = AtomicUsize::new(0);
    let work = || {
        let unclaimed = iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        for at in unclaimed.take_while(|&at| at < blocks.len()) {
            verdicts[at].get_or_init(|| check(&blocks[at]));
        }
    };
    let threads = thread::available_parallelism().map_or(1, usize::from).min(blocks.len());
    let result = thread::scope(|scope| {
        for _ in 1..threads {
            scope.spawn(work);
        }
        let result = meanwhile();
        work();
        result
    });
    let verdicts = verdicts.into_iter().zip(blocks);
    (verdicts.map(|(verdict, block)| verdict.into_inner().unwrap_or_else(|| check(block))).collect(), result)
}
