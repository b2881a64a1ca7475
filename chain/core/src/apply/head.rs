//! The inputs of `apply` besides the index: the rules fixed at genesis, and the head, which advances with each block.

use std::borrow::Cow;
use std::sync::Arc;

use tensor_kernels::{DeltaVector, KernelError, Kernels};

use crate::apply::Window;
use crate::apply::active_codebook::{self, ActiveCodebook};
use crate::apply::additions::RecentAdditions;
use crate::apply::contract_record;
use crate::apply::contracts::ContractMonitor;
use crate::apply::recent_deltas::RecentDeltas;
use crate::contract::Contract;
use crate::delta::conflict_detector::DeltaConflictDetector;
use crate::delta::encoder::OperationEncoder;
use crate::model::block::{Block, Tip};
use crate::model::changeset::Changeset;
use crate::model::genesis::ChainParams;
use crate::primitives::ids::Height;
use crate::storage::state_tree::StateTree;

/// The delta of a shorter changeset is sooner made than fetched from the caches of another processor.
const PREPARED_FROM_BYTES: usize = 256;

/// What never changes during the life of a chain.
#[derive(Debug, Clone)]
pub(crate) struct Rules {
    pub(crate) params: ChainParams,
    pub(crate) conflict_detector: DeltaConflictDetector,
    pub(crate) contract_monitor: Arc<ContractMonitor>,
    encoder: OperationEncoder,
}

impl Rules {
    /// The rules of a chain with these parameters.
    pub(crate) fn new(params: ChainParams, kernels: Kernels) -> Self {
        let ChainParams { embedding_dim, thresholds, .. } = params;
        let conflict_detector = DeltaConflictDetector::new(kernels, thresholds, embedding_dim.get());
        Self {
            params,
            conflict_detector,
            contract_monitor: Arc::default(),
            encoder: OperationEncoder::new(embedding_dim),
        }
    }

    /// The delta of a changeset: the caller's, or else the encoder's.
    pub(crate) fn delta<'c>(&self, changeset: &'c Changeset) -> Result<Cow<'c, DeltaVector>, KernelError> {
        // What was kept may be of another chain.
        let kept = || changeset.encoded_delta().filter(|delta| delta.dim() == self.encoder.dim());
        match changeset.supplied_delta().or_else(kept) {
            Some(delta) => Ok(Cow::Borrowed(delta)),
            None => self.encode(changeset).map(Cow::Owned),
        }
    }

    /// Makes the delta of a long changeset that has none, which is better done by the thread of each caller than by the
    /// one that writes for all of them.
    pub(crate) fn prepare(&self, changeset: &Changeset) -> Result<(), KernelError> {
        if changeset.supplied_delta().is_none() && changeset.encoded_len() >= PREPARED_FROM_BYTES {
            changeset.keep_encoded_delta(self.encode(changeset)?);
        }
        Ok(())
    }

    fn encode(&self, changeset: &Changeset) -> Result<DeltaVector, KernelError> {
        let operations = changeset.transactions().iter();
        self.encoder.encode_each(operations.map(|op| (op.key(), op.written().unwrap_or_default())))
    }
}

/// The tip and what `apply` remembers of the blocks up to it.
#[derive(Debug)]
pub(crate) struct Head {
    pub(crate) tip: Tip,
    /// Transactions that began below it are refused.
    pub(crate) horizon: Height,
    pub(crate) deltas: RecentDeltas,
    pub(crate) additions: RecentAdditions,
    pub(crate) codebook: Option<Arc<ActiveCodebook>>,
    pub(crate) contract: Contract,
    /// The tip's state tree, if it is loaded. Applying a block takes it and puts the updated tree back.
    pub(crate) tree: Option<StateTree>,
}

impl Head {
    /// The head of a chain of one block.
    pub(crate) fn genesis(block: &Block) -> Self {
        Self {
            tip: Tip::of(block),
            horizon: Height::GENESIS,
            deltas: RecentDeltas::after(block.header.delta.dim(), Height::GENESIS, false),
            additions: RecentAdditions::default(),
            codebook: None,
            contract: Contract::default(),
            tree: Some(StateTree::default()),
        }
    }

    pub(crate) fn began_below_horizon(&self, changeset: &Changeset) -> bool {
        changeset.begin_height().is_some_and(|begin| begin < self.horizon)
    }

    /// Raises the horizon, and frees the deltas and additions up to it. No verdict depends on those: a transaction is
    /// compared only with the blocks above its begin height, which is at least the horizon.
    pub(crate) fn raise_horizon(&mut self, horizon: Height) {
        self.horizon = self.horizon.max(horizon);
        self.deltas.forget_through(self.horizon);
        self.additions.forget(self.horizon);
        self.additions.shrink_to_fit();
    }

    /// Moves on to the next block, whose tip the caller has computed and whose effects the index has.
    pub(crate) fn advance(&mut self, block: &Block, tip: Tip, tree: StateTree) {
        self.tip = tip;
        self.tree = Some(tree);
        self.deltas.push(block);
        self.additions.push(block, Window::start(tip.height));
        if let Some(codebook) = active_codebook::last_codebook(block) {
            self.codebook = Some(Arc::new(codebook));
        }
        if let Some(contract) = contract_record::last_contract(block) {
            self.contract = contract;
        }
    }
}
