//! The active codebook: where the state keeps it, and its integer form.

use tensor_kernels::{ConsensusCodebook, DeltaBatch, DeltaSum, DeltaVector, KernelError, Kernels, Metric};

use crate::codebook::{CodebookError, GlobalCodebook};
use crate::contract::CONTRACT_KEY;
use crate::model::block::Block;
use crate::model::operation::Operation;
use crate::primitives::encoding::{Decode, DecodeError};
use crate::primitives::kernels::kernel_span;
use crate::storage::error::StoreError;
use crate::storage::tables::state::{Entry, State};

impl Operation {
    /// Whether it changes the codebook, the contract or a collection, which every shard holds.
    #[doc(hidden)]
    #[must_use]
    pub fn is_for_all_shards(&self) -> bool {
        [CODEBOOK_KEY, CONTRACT_KEY].contains(&self.key()) || self.writes_collection()
    }
}

/// The key under which the global codebook is stored.
pub const CODEBOOK_KEY: &str = "_codebook:global";

/// The integer form of the active codebook, and its lookup metric.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct ActiveCodebook {
    pub(crate) metric: Metric,
    pub(crate) book: ConsensusCodebook,
}

impl ActiveCodebook {
    /// # Errors
    /// A codebook without an integer form.
    pub(crate) fn of(codebook: &GlobalCodebook) -> Result<Self, CodebookError> {
        Ok(Self { metric: codebook.metric(), book: codebook.to_consensus()? })
    }

    pub(crate) const fn epoch(&self) -> u64 {
        self.book.epoch()
    }

    /// The code of a delta: its nearest entry. None in an empty codebook, and for a sum beyond the range of deltas.
    pub(crate) fn quantize(&self, kernels: &Kernels, delta: &DeltaSum) -> Result<Option<u16>, KernelError> {
        // Rounded twice, by operations that are the same on every machine.
        let Ok(delta) = delta.to_sparse().and_then(|sum| DeltaVector::from_sparse(&sum)) else {
            return Ok(None);
        };
        let batch = DeltaBatch::pack(delta.dim(), [&delta])?;
        let _span = kernel_span("quantize", batch.rows());
        let nearest = kernels.quantize_deltas(&self.book, &batch, self.metric)?.value;
        // A codebook has at most 65,536 entries.
        Ok(nearest.into_iter().flatten().next().map(|found| found.row as u16))
    }
}

/// The codebook that a block activates.
pub(crate) fn last_codebook(block: &Block) -> Option<ActiveCodebook> {
    let writes = block.transactions().filter(|transaction| transaction.key() == CODEBOOK_KEY);
    ActiveCodebook::of(&read(writes.last()?)?.ok()?).ok()
}

/// The global codebook in the state.
pub(crate) fn stored_codebook(state: State<'_>) -> Result<Option<GlobalCodebook>, StoreError> {
    let decode = |entry: Entry| GlobalCodebook::from_bytes(&entry.value.bytes);
    let codebook = state.get(CODEBOOK_KEY)?.map(decode).transpose();
    codebook.map_err(|source| StoreError::State { key: CODEBOOK_KEY.to_owned(), source })
}

/// The codebook that an operation puts, if it puts anything.
pub(crate) fn read(transaction: &Operation) -> Option<Result<GlobalCodebook, DecodeError>> {
    match transaction {
        Operation::Put { data, .. } => Some(GlobalCodebook::from_bytes(data)),
        _ => None,
    }
}
