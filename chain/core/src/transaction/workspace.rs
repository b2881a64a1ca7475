//! An open transaction: its read set, its buffered writes and its embedding.
//!
//! A transaction is private to its client: only `commit` affects others. Reads see a snapshot of the state at `begin`,
//! plus the transaction's own writes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use tensor_kernels::{DeltaVector, SparseVec};

use crate::delta::embedding::{Computed, EmbeddingError, EmbeddingState, Initial};
use crate::delta::merge::keyed_delta::KeyedDelta;
use crate::error::{ChainError, TransactionFailure, WorkspaceState};
use crate::ledger::Ledger;
use crate::model::addition::{Addition, Step};
use crate::model::changeset::{Changeset, ChangesetError};
use crate::model::operation::{Operation, is_key};
use crate::model::verdict::Refusal;
use crate::primitives::encoding::Encode;
use crate::primitives::ids::Height;
use crate::storage::tables::state::{self, Value};

/// An open transaction. It can be shared between threads.
#[derive(Debug)]
pub struct TransactionWorkspace {
    id: u64,
    begin: Height,
    ledger: Arc<Ledger>,
    open: Arc<OpenWorkspaces>,
    contents: Mutex<Contents>,
}

impl Drop for TransactionWorkspace {
    fn drop(&mut self) {
        self.open.remove(self.id);
    }
}

#[derive(Debug)]
struct Contents {
    state: WorkspaceState,
    reads: BTreeSet<String>,
    steps: Vec<Step>,
    embedding: WorkspaceEmbedding,
}

/// How the embedding moves during a transaction.
#[derive(Debug, Clone, Default)]
enum WorkspaceEmbedding {
    /// Nothing was said: the deterministic encoder will supply a delta.
    #[default]
    Unknown,
    /// The state before is known.
    Initial(EmbeddingState<Initial>),
    /// The state after is known.
    Computed {
        state: EmbeddingState<Computed>,
        /// Whether the state before was said, too, and is not zero for want of it.
        is_step: bool,
    },
    /// The caller brought the delta itself.
    Delta(DeltaVector),
}

impl TransactionWorkspace {
    pub(crate) fn new(id: u64, ledger: Arc<Ledger>, open: Arc<OpenWorkspaces>) -> Self {
        let contents = Contents {
            state: WorkspaceState::Active,
            reads: BTreeSet::new(),
            steps: Vec::new(),
            embedding: WorkspaceEmbedding::Unknown,
        };
        let begin = ledger.tip().height;
        Self { id, begin, ledger, open, contents: Mutex::new(contents) }
    }

    /// The transaction's id, unique among this chain's transactions.
    #[must_use]
    pub const fn id(&self) -> u64 {
        self.id
    }

    /// Height of the snapshot that the transaction reads.
    #[must_use]
    pub const fn begin_height(&self) -> Height {
        self.begin
    }

    /// The transaction's lifecycle state.
    #[must_use]
    pub fn state(&self) -> WorkspaceState {
        self.lock().state
    }

    /// Buffers an operation. Operations are applied in order on commit.
    ///
    /// # Errors
    /// The transaction is not active, or the operation exceeds a limit.
    pub fn add_operation(&self, transaction: Operation) -> Result<(), ChainError> {
        transaction.check().map_err(ChangesetError::from).map_err(ChainError::from)?;
        self.active()?.steps.push(transaction.into());
        Ok(())
    }

    /// Buffers an [addition](crate::addition). Unless the transaction also reads the key or writes it otherwise, the
    /// addition can merge with concurrent ones. [`commit_detailed`](crate::TensorChain::commit_detailed) says how it
    /// did.
    ///
    /// # Errors
    /// Same as [`add_operation`](Self::add_operation).
    pub fn add_vector(&self, addition: Addition) -> Result<(), ChainError> {
        addition.check().map_err(ChangesetError::from)?;
        self.active()?.steps.push(addition.into());
        Ok(())
    }

    /// Reads a key: the transaction's own latest write, or else the value in its snapshot. A key read from the snapshot
    /// joins the read set, and the commit fails if another transaction writes it first. The transaction's own additions
    /// are added to what is read.
    ///
    /// # Errors
    /// The transaction is not active, one of its additions does not fit the value, or storage cannot be read.
    pub fn get(&self, key: &str) -> Result<Option<Vec<u8>>, ChainError> {
        let mut contents = self.active()?;
        let (mut own, mut deltas) = (None, Vec::new());
        for step in contents.steps.iter().rev().filter(|step| step.key() == key) {
            match step {
                Step::Add(addition) => deltas.push(addition.delta().clone()),
                Step::Write(transaction) => {
                    own = Some(Value::written_by(transaction));
                    break;
                }
            }
        }
        // Nobody can write an invalid key, so it need not join the read set.
        if own.is_none() && is_key(key) {
            contents.reads.insert(key.to_owned());
        }
        drop(contents);
        let mut value = own.map_or_else(|| self.ledger.value_at(key, self.begin), Ok)?;
        for delta in deltas.iter().rev() {
            let sum = state::held(key, value)?.plus(key, delta).map_err(Refusal::from)?;
            value = Some(Value { is_vector: true, bytes: sum.vector.to_bytes() });
        }
        Ok(value.map(|value| value.bytes))
    }

    /// The write set, ascending.
    #[must_use]
    pub fn affected_keys(&self) -> BTreeSet<String> {
        self.lock().steps.iter().map(|step| step.key().to_owned()).collect()
    }

    /// The operations so far. An addition has no result yet, and shows as an `Embed` of its delta.
    #[must_use]
    pub fn operations(&self) -> Vec<Operation> {
        self.lock().steps.iter().map(Step::to_transaction).collect()
    }

    /// Sets the embedding before the transaction, discarding any embedding or delta set earlier.
    ///
    /// # Errors
    /// The transaction is not active, a component is NaN or infinite, or the dimension differs from the chain's.
    pub fn set_before_embedding(&self, before: impl AsRef<[f32]>) -> Result<(), ChainError> {
        let before = self.vector(before.as_ref())?;
        self.active()?.embedding = WorkspaceEmbedding::Initial(EmbeddingState::new(before));
        Ok(())
    }

    /// Sets the embedding after the transaction, which determines the delta. The embedding before defaults to zero.
    ///
    /// # Errors
    /// Same as [`set_before_embedding`](Self::set_before_embedding).
    pub fn set_after_embedding(&self, after: impl AsRef<[f32]>) -> Result<(), ChainError> {
        self.compute_delta(after).map(drop)
    }

    /// Like [`set_after_embedding`](Self::set_after_embedding), and returns the delta.
    ///
    /// # Errors
    /// Same as [`set_before_embedding`](Self::set_before_embedding).
    pub fn compute_delta(&self, after: impl AsRef<[f32]>) -> Result<SparseVec, ChainError> {
        let after = self.vector(after.as_ref())?;
        let mut contents = self.active()?;
        let (initial, is_step) = match &contents.embedding {
            WorkspaceEmbedding::Initial(initial) => (initial.clone(), true),
            WorkspaceEmbedding::Computed { state, is_step } => {
                (EmbeddingState::new(state.before().clone()), *is_step)
            }
            WorkspaceEmbedding::Unknown | WorkspaceEmbedding::Delta(_) => {
                (EmbeddingState::empty(after.dim()), false)
            }
        };
        let state = initial.compute(after)?;
        let delta = state.delta_or_zero();
        contents.embedding = WorkspaceEmbedding::Computed { state, is_step };
        Ok(delta)
    }

    /// Sets the delta directly.
    ///
    /// # Errors
    /// The transaction is not active, or the dimension differs from the chain's.
    pub fn set_delta(&self, delta: DeltaVector) -> Result<(), ChainError> {
        self.check_dim(delta.dim())?;
        self.active()?.embedding = WorkspaceEmbedding::Delta(delta);
        Ok(())
    }

    /// Whether the caller has set a delta, directly or through embeddings.
    #[must_use]
    pub fn has_delta(&self) -> bool {
        matches!(self.lock().embedding, WorkspaceEmbedding::Computed { .. } | WorkspaceEmbedding::Delta(_))
    }

    /// The delta, if set.
    #[must_use]
    pub fn delta(&self) -> Option<SparseVec> {
        match &self.lock().embedding {
            WorkspaceEmbedding::Computed { state, .. } => state.delta().cloned(),
            WorkspaceEmbedding::Delta(delta) => Some(delta.to_sparse()),
            WorkspaceEmbedding::Unknown | WorkspaceEmbedding::Initial(_) => None,
        }
    }

    /// The delta (zero if not set) with the transaction's write set and id. Use [`KeyedDelta::to_delta_vector`] to
    /// convert it to an integer [`DeltaVector`].
    #[must_use]
    pub fn to_delta_vector(&self) -> KeyedDelta {
        let delta = self.delta().unwrap_or_else(|| SparseVec::zero(self.ledger.embedding_dim()));
        KeyedDelta::from_sparse(delta, self.affected_keys(), self.id)
    }

    /// The embeddings before and after, where the caller has said both.
    pub(crate) fn transition(&self) -> Option<(SparseVec, SparseVec)> {
        match &self.lock().embedding {
            WorkspaceEmbedding::Computed { state, is_step: true } => {
                Some((state.before().clone(), state.after()?.clone()))
            }
            _ => None,
        }
    }

    /// Closes the workspace for operations: it is this workspace's one commit.
    pub(crate) fn start_commit(&self, ledger: &Arc<Ledger>) -> Result<(), ChainError> {
        if !Arc::ptr_eq(&self.ledger, ledger) {
            return Err(TransactionFailure::OtherChain.into());
        }
        self.active()?.state = WorkspaceState::Committing;
        Ok(())
    }

    /// The changeset to commit, or `None` if there is nothing to commit.
    pub(crate) fn changeset(&self) -> Result<Option<Changeset>, ChainError> {
        let contents = self.lock();
        if contents.steps.is_empty() {
            return Ok(None);
        }
        let delta = match &contents.embedding {
            WorkspaceEmbedding::Computed { state, .. } => {
                Some(DeltaVector::from_sparse(&state.delta_or_zero()).map_err(EmbeddingError::from)?)
            }
            WorkspaceEmbedding::Delta(delta) => Some(delta.clone()),
            WorkspaceEmbedding::Unknown | WorkspaceEmbedding::Initial(_) => None,
        };
        let (reads, steps) = (contents.reads.clone(), contents.steps.clone());
        Ok(Some(Changeset::from_steps(Some(self.begin), reads, steps, delta)?))
    }

    /// Notes how the commit ended.
    pub(crate) fn end_commit(&self, committed: bool) {
        self.lock().state = if committed { WorkspaceState::Committed } else { WorkspaceState::Failed };
    }

    /// Discards everything.
    pub(crate) fn roll_back(&self) -> Result<(), ChainError> {
        self.active()?.state = WorkspaceState::RolledBack;
        Ok(())
    }

    fn vector(&self, dense: &[f32]) -> Result<SparseVec, ChainError> {
        let vector = SparseVec::from_dense(dense).map_err(EmbeddingError::from)?;
        self.check_dim(vector.dim())?;
        Ok(vector)
    }

    fn check_dim(&self, got: u32) -> Result<(), ChainError> {
        let expected = self.ledger.embedding_dim();
        match got == expected {
            true => Ok(()),
            false => Err(EmbeddingError::DimensionMismatch { before: expected, after: got }.into()),
        }
    }

    fn active(&self) -> Result<MutexGuard<'_, Contents>, ChainError> {
        let contents = self.lock();
        match contents.state {
            WorkspaceState::Active => Ok(contents),
            state => Err(TransactionFailure::NotActive { state }.into()),
        }
    }

    /// Every method leaves the contents consistent, so a poisoned lock says nothing.
    fn lock(&self) -> MutexGuard<'_, Contents> {
        self.contents.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Open workspaces by id. A workspace takes itself out when it is dropped.
#[derive(Debug, Default)]
pub(crate) struct OpenWorkspaces {
    by_id: Mutex<BTreeMap<u64, Weak<TransactionWorkspace>>>,
}

impl OpenWorkspaces {
    pub(crate) fn remove(&self, id: u64) {
        self.lock().remove(&id);
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Weak<TransactionWorkspace>>> {
        self.by_id.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
