//! The rules for replacing the active codebook, and for quantizing a block's delta with it.
//!
//! A codebook is stored like any other value, by a `Put` of its canonical bytes under a reserved key. From the next
//! block on, each header holds the id of the entry nearest to the block's delta, found with the codebook's integer
//! form. Because the codebook is part of the state, a replay knows which one was active at every height.

use tensor_kernels::{DeltaSum, KernelError, Metric};

use crate::apply::abort::Abort;
use crate::apply::active_codebook::{ActiveCodebook, CODEBOOK_KEY, read};
use crate::apply::head::{Head, Rules};
use crate::model::operation::Operation;
use crate::model::rejection::{CodebookFault, Rejection};
use crate::primitives::kernels::shared_kernels;

/// Epoch of the active codebook; 0 if there is none.
pub(crate) fn epoch(head: &Head) -> u64 {
    head.codebook.as_deref().map_or(0, ActiveCodebook::epoch)
}

/// The code of a block's delta in the active codebook, if there is one.
pub(crate) fn quantize(rules: &Rules, head: &Head, delta: &DeltaSum) -> Result<Vec<u16>, KernelError> {
    let kernels = rules.conflict_detector.kernels();
    let code = head.codebook.as_deref().map(|book| book.quantize(kernels, delta)).transpose()?;
    Ok(code.flatten().into_iter().collect())
}

/// A write to the codebook's key must put a codebook of the chain's dimension, of the next epoch.
pub(crate) fn check_codebook_write(transaction: &Operation, rules: &Rules, head: &Head) -> Result<(), Abort> {
    if transaction.key() != CODEBOOK_KEY {
        return Ok(());
    }
    shared_kernels()?; // none can be read without them, which would be no fault of the write
    let (dim, next) = (rules.params.embedding_dim.get() as usize, epoch(head).checked_add(1));
    let fault = match read(transaction) {
        None => CodebookFault::NotAPut,
        Some(Err(error)) => CodebookFault::Record(error),
        Some(Ok(book)) if book.dimension() != dim => {
            CodebookFault::Dimension { got: book.dimension(), expected: dim }
        }
        Some(Ok(book)) if Some(book.epoch()) != next => {
            CodebookFault::Epoch { got: book.epoch(), in_force: epoch(head) }
        }
        Some(Ok(book)) if book.metric() == Metric::Dot || ActiveCodebook::of(&book).is_err() => {
            CodebookFault::NotForConsensus
        }
        Some(Ok(_)) => return Ok(()),
    };
    Err(Rejection::Codebook(fault).into())
}
