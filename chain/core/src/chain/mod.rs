//! [`TensorChain`], the entry point of the crate: opening a chain and committing to it.

mod additions;
mod backup;
pub(crate) mod block_builder;
mod bulk;
mod codebooks;
mod contracts;
mod documents;
mod large_swap;
pub(crate) mod retention;
mod transition_check;

use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use tensor_kernels::Kernels;

use crate::apply::active_codebook;
use crate::apply::batch::BatchLimits;
use crate::apply::head::Rules;
use crate::chain::transition_check::{CodebookSetup, Codebooks};
use crate::config::ChainConfig;
use crate::error::{ChainError, CommitError, TransactionFailure};
use crate::ledger::Ledger;
use crate::ledger::group_commit::Committer;
use crate::ledger::past_tree::PastTree;
use crate::ledger::recovery::{open_head, open_params};
use crate::ledger::store::TensorStore;
use crate::model::block::{CommitReceipt, Tip};
use crate::model::changeset::Changeset;
use crate::model::genesis::ChainParams;
use crate::model::operation::{MAX_BLOCK_TRANSACTIONS, Operation};
use crate::model::verdict::Commit;
use crate::primitives::ids::{BlockHash, Height, StateRoot};
use crate::primitives::kernels::shared_kernels;
use crate::transaction::manager::TransactionManager;
use crate::transaction::workspace::TransactionWorkspace;
use crate::vectors::VectorIndex;

/// A transactional key-value store whose commits form a chain of blocks. Synchronous; share it between threads in an
/// [`Arc`].
///
/// ```
/// use tensor_chain::{TensorChain, TensorStore, Operation};
/// let chain = TensorChain::new(TensorStore::new(), "node1");
/// chain.initialize()?;
/// let tx = chain.begin()?;
/// tx.add_operation(Operation::Put { key: "users:123".into(), data: vec![1, 2, 3, 4] })?;
/// let receipt = chain.commit(tx)?;
/// assert_eq!(receipt.hash, chain.tip_hash());
/// assert_eq!(chain.get("users:123")?, Some(vec![1, 2, 3, 4]));
/// assert_eq!(chain.history("users:123")?.len(), 1);
/// # Ok::<(), tensor_chain::ChainError>(())
/// ```
#[derive(Debug)]
pub struct TensorChain {
    config: ChainConfig,
    setup: Option<CodebookSetup>,
    store: Arc<TensorStore>,
    running: OnceLock<Running>,
    initializing: Mutex<()>,
}

/// What exists once there is a genesis block.
#[derive(Debug)]
pub(crate) struct Running {
    pub(crate) ledger: Arc<Ledger>,
    committer: Committer,
    transactions: TransactionManager,
    pub(crate) codebooks: Codebooks,
    pub(crate) vectors: VectorIndex,
    count: Mutex<Option<retention::Count>>,
    /// The state tree at the earlier height that was proved last.
    pub(crate) past_tree: Mutex<Option<PastTree>>,
}

impl TensorChain {
    /// Creates a chain on `store` with the default configuration. `node_name` is used only in log messages; the node's
    /// identity is the key in the store.
    #[must_use]
    pub fn new(store: TensorStore, node_name: impl Into<String>) -> Self {
        Self::with_config(store, ChainConfig::new(node_name))
    }

    /// Creates a chain on `store`. Nothing is read or written until [`initialize`](Self::initialize).
    #[must_use]
    pub fn with_config(store: TensorStore, config: ChainConfig) -> Self {
        Self::with_setup(store, config, None)
    }

    pub(crate) fn with_setup(store: TensorStore, config: ChainConfig, setup: Option<CodebookSetup>) -> Self {
        let (running, initializing) = (OnceLock::new(), Mutex::new(()));
        Self { config, setup, store: Arc::new(store), running, initializing }
    }

    /// Opens the chain in the store, or creates one: writes the genesis block if there is none, and brings the index up
    /// to date with the log. Idempotent.
    ///
    /// # Errors
    /// The configuration is invalid or names another node, the log is corrupt or cannot be written, or the kernels
    /// cannot be started.
    pub fn initialize(&self) -> Result<(), ChainError> {
        let _one_at_a_time = self.initializing.lock().unwrap_or_else(PoisonError::into_inner);
        if self.running.get().is_none() {
            let running = self.open()?;
            let tip = running.ledger.tip();
            tracing::info!(node = self.config.node_name, height = tip.height.0, tip = %tip.hash, "chain open");
            self.running.get_or_init(|| running);
        }
        Ok(())
    }

    /// Begins a transaction on a snapshot of the current state. The cost does not depend on the size of the chain.
    ///
    /// # Errors
    /// The chain is not initialized.
    pub fn begin(&self) -> Result<Arc<TransactionWorkspace>, ChainError> {
        let running = self.running()?;
        Ok(running.transactions.begin(&running.ledger))
    }

    /// Commits a transaction atomically. Concurrent commits share a block where possible, and each succeeds or fails on
    /// its own. A transaction without operations changes nothing and returns the tip.
    ///
    /// # Errors
    /// - [`ConflictDetected`](ChainError::ConflictDetected): a conflicting transaction committed first.
    /// - [`TransactionFailed`](ChainError::TransactionFailed): the operations cannot be applied.
    /// - [`InvalidTransition`](ChainError::InvalidTransition): the embeddings failed the codebook check.
    /// - [`StorageError`](ChainError::StorageError): the block could not be written.
    pub fn commit(&self, workspace: Arc<TransactionWorkspace>) -> Result<CommitReceipt, ChainError> {
        Ok(self.commit_detailed(workspace)?.receipt)
    }

    /// Like [`commit`](Self::commit), and also reports what became of each addition.
    ///
    /// # Errors
    /// [`Refused`](CommitError::Refused) with the reason. Otherwise the same as [`commit`](Self::commit).
    pub fn commit_detailed(&self, workspace: Arc<TransactionWorkspace>) -> Result<Commit, CommitError> {
        let running = self.running()?;
        workspace.start_commit(&running.ledger)?;
        let outcome = self.commit_started(running, &workspace);
        workspace.end_commit(outcome.is_ok());
        outcome
    }

    /// Discards a transaction. Its writes were never visible to others.
    ///
    /// # Errors
    /// The transaction is already committed or rolled back.
    pub fn rollback(&self, workspace: Arc<TransactionWorkspace>) -> Result<(), ChainError> {
        workspace.roll_back()
    }

    /// Commits one operation that depends on no earlier read. Operations on a key are applied in arrival order and
    /// never rejected as conflicts.
    ///
    /// # Errors
    /// Same as [`commit`](Self::commit), except that there are no conflicts.
    pub fn auto_commit(&self, transaction: Operation) -> Result<CommitReceipt, ChainError> {
        if let Operation::CompareAndSwap { key, expected: Some(expected), new } = &transaction
            && transaction.check().is_ok()
            && !transaction.fits_a_block()
        {
            return self.swap_large(key, expected, new);
        }
        Ok(self.submit(self.running()?, Changeset::single(transaction)?)?.receipt)
    }

    /// Commits a changeset that was built elsewhere, for example by a remote client that was given a begin height.
    ///
    /// # Errors
    /// Same as [`commit`](Self::commit).
    pub fn commit_changeset(&self, changeset: Changeset) -> Result<CommitReceipt, ChainError> {
        Ok(self.commit_changeset_detailed(changeset)?.receipt)
    }

    /// Like [`commit_changeset`](Self::commit_changeset), with the result of
    /// [`commit_detailed`](Self::commit_detailed).
    ///
    /// # Errors
    /// Same as [`commit_detailed`](Self::commit_detailed).
    pub fn commit_changeset_detailed(&self, changeset: Changeset) -> Result<Commit, CommitError> {
        self.submit(self.running()?, changeset)
    }

    /// Commits a [`Operation::Put`].
    ///
    /// # Errors
    /// Same as [`auto_commit`](Self::auto_commit).
    pub fn put(&self, key: impl Into<String>, data: impl Into<Vec<u8>>) -> Result<CommitReceipt, ChainError> {
        self.auto_commit(Operation::Put { key: key.into(), data: data.into() })
    }

    /// Commits a [`Operation::Delete`].
    ///
    /// # Errors
    /// Same as [`auto_commit`](Self::auto_commit).
    pub fn delete(&self, key: impl Into<String>) -> Result<CommitReceipt, ChainError> {
        self.auto_commit(Operation::Delete { key: key.into() })
    }

    /// Commits a [`Operation::Update`].
    ///
    /// # Errors
    /// The key does not exist. Otherwise the same as [`auto_commit`](Self::auto_commit).
    pub fn update(
        &self,
        key: impl Into<String>,
        data: impl Into<Vec<u8>>,
    ) -> Result<CommitReceipt, ChainError> {
        self.auto_commit(Operation::Update { key: key.into(), data: data.into() })
    }

    /// Commits a [`Operation::CompareAndSwap`]. If the two values do not fit a block together, the block records
    /// it as a [`Operation::Update`].
    ///
    /// # Errors
    /// The key does not have the expected value; the error reports the value found. Otherwise the same as
    /// [`auto_commit`](Self::auto_commit).
    pub fn compare_and_swap(
        &self,
        key: impl Into<String>,
        expected: Option<Vec<u8>>,
        new: impl Into<Vec<u8>>,
    ) -> Result<CommitReceipt, ChainError> {
        self.auto_commit(Operation::CompareAndSwap { key: key.into(), expected, new: new.into() })
    }

    /// Closes the chain cleanly. On disk this writes a marker with the tip, so that the next open and any verification
    /// detect changes or losses in between. Dropping a chain instead loses no data, but damage to its last block could
    /// be mistaken for a torn write, and the next open has to bring the state tree up to date.
    ///
    /// # Errors
    /// Storage cannot be written.
    pub fn close(self) -> Result<(), ChainError> {
        self.running.get().map_or(Ok(()), |running| running.ledger.close())
    }

    /// The height, hash, state root and timestamp of the latest block, read atomically.
    #[must_use]
    pub fn tip(&self) -> Tip {
        self.running.get().map_or_else(Tip::default, |running| running.ledger.tip())
    }

    /// Height of the tip; 0 before the chain is initialized.
    #[must_use]
    pub fn height(&self) -> Height {
        self.tip().height
    }

    /// Hash of the tip; all zeros before the chain is initialized.
    #[must_use]
    pub fn tip_hash(&self) -> BlockHash {
        self.tip().hash
    }

    /// State root at the tip; all zeros before the chain is initialized.
    #[must_use]
    pub fn state_root(&self) -> StateRoot {
        self.tip().state_root
    }

    /// The parameters that the chain was created with.
    ///
    /// # Errors
    /// The chain is not initialized.
    pub fn params(&self) -> Result<&ChainParams, ChainError> {
        Ok(&self.running()?.ledger.rules().params)
    }

    /// The kernels that the chain uses.
    ///
    /// # Errors
    /// The chain is not initialized.
    pub fn kernels(&self) -> Result<&Kernels, ChainError> {
        Ok(self.ledger()?.rules().conflict_detector.kernels())
    }

    /// The registry of open transactions.
    ///
    /// # Errors
    /// The chain is not initialized.
    pub fn transaction_manager(&self) -> Result<&TransactionManager, ChainError> {
        Ok(&self.running()?.transactions)
    }

    /// Number of open transactions.
    #[must_use]
    pub fn active_transactions(&self) -> usize {
        self.running.get().map_or(0, |running| running.transactions.active().len())
    }

    /// The chain's storage.
    #[must_use]
    pub fn store(&self) -> &TensorStore {
        &self.store
    }

    /// A chain of a cluster takes no writes but the cluster's.
    pub(crate) fn refuse_replicated(&self) -> Result<(), ChainError> {
        if self.store.is_replicated() { Err(ChainError::Replicated) } else { Ok(()) }
    }

    pub(crate) fn running(&self) -> Result<&Running, ChainError> {
        self.running.get().ok_or(ChainError::NotInitialized)
    }

    pub(crate) fn ledger(&self) -> Result<&Arc<Ledger>, ChainError> {
        Ok(&self.running()?.ledger)
    }

    fn commit_started(
        &self,
        running: &Running,
        workspace: &TransactionWorkspace,
    ) -> Result<Commit, CommitError> {
        let Some(changeset) = workspace.changeset()? else {
            return Ok(running.ledger.receipt().into()); // nothing to commit, no block
        };
        if let Some((before, after)) = workspace.transition() {
            running.codebooks.check(&before, &after)?;
        }
        self.submit(running, changeset)
    }

    fn submit(&self, running: &Running, changeset: Changeset) -> Result<Commit, CommitError> {
        self.refuse_replicated()?;
        let (got, limit) = (changeset.transactions().len(), self.config.max_txs_per_block);
        if got > limit {
            return Err(ChainError::from(TransactionFailure::TooManyOperations { got, limit }).into());
        }
        changeset.check_import_keys()?;
        running.ledger.rules().prepare(&changeset).map_err(ChainError::from)?;
        running.committer.commit(changeset, &*running.ledger)
    }

    fn open(&self) -> Result<Running, ChainError> {
        // A block of more would be refused by everyone else.
        let transactions = self.config.max_txs_per_block;
        if !(1..=MAX_BLOCK_TRANSACTIONS).contains(&transactions) {
            return Err(ChainError::BlockLimit { got: transactions });
        }
        let node_id = self.store.identity()?.node_id();
        if let Some(expected) = self.config.node_id.filter(|expected| *expected != node_id) {
            return Err(ChainError::NodeIdMismatch { expected, actual: node_id });
        }
        let kernels = match &self.config.kernels {
            Some(kernels) => kernels.clone(),
            None => shared_kernels()?,
        };
        let rules = Rules::new(open_params(&self.store, &self.config)?, kernels);
        let head = open_head(&self.store, &rules)?;
        let stored = active_codebook::stored_codebook(self.store.state()?)?;
        let codebooks = Codebooks::open(self.setup.as_ref(), stored, rules.params.embedding_dim.get())?;
        let merge = &self.config.auto_merge;
        let most = if merge.enabled { merge.max_merge_batch.max(1) } else { 1 };
        let limits = BatchLimits { changesets: most, transactions };
        let clock = Arc::clone(&self.config.clock);
        let ledger = Ledger::new(Arc::clone(&self.store), rules, head, limits, clock);
        Ok(Running {
            ledger: Arc::new(ledger),
            committer: Committer::new(Duration::from_millis(merge.merge_window_ms), most),
            transactions: TransactionManager::default(),
            codebooks,
            vectors: VectorIndex::new(&self.store),
            count: Mutex::default(),
            past_tree: Mutex::default(),
        })
    }
}
