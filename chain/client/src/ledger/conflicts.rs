//! Messages about delta conflicts: a warning if the ledger's thresholds do not suit a delta, and the explanation of a
//! rejection.

use std::num::NonZeroU32;

use tensor_chain::verdict::Refusal;
use tensor_chain::{CommitError, ConflictCause, Height, Parameters, Rejection};
use tensor_kernels::DeltaVector;

use super::{Ledger, LedgerError};
use crate::wire::{Problem, Vector, WriteBatch, WriteOperation};

impl Ledger {
    /// A warning if a delta with `nnz` non-zero components of `dim` is an embedding, and the ledger has the Jaccard
    /// rule. A cluster is asked only about an embedding, and one that does not answer gives no warning.
    #[doc(hidden)]
    #[must_use]
    pub fn warning_for_delta(&self, dim: u32, nnz: usize) -> Option<String> {
        let mut default = Parameters::sparse();
        default.dim = NonZeroU32::new(dim)?;
        default.warning_for_delta(nnz)?;
        self.own_parameters().filter(|own| own.dim.get() == dim)?.warning_for_delta(nnz)
    }

    /// If the error is a conflict of this delta: its rule, its remedy and, where they can be read, the other
    /// transaction's keys.
    #[doc(hidden)]
    #[must_use]
    pub fn explain_conflict(&self, delta: &DeltaVector, error: &LedgerError) -> Option<String> {
        let (with, cosine) = match (error, error.problem()) {
            (
                &LedgerError::Commit(CommitError::Refused(Refusal::Rejected(Rejection::Conflict {
                    cause: ConflictCause::Delta { similarity },
                    with,
                }))),
                _,
            ) => (with.0, similarity),
            (_, Some(&Problem::DeltaConflict { with, similarity })) => (with, similarity),
            _ => return None,
        };
        let explained = match self.chain() {
            Some(chain) => {
                chain.explain_conflict(delta, Height(with)).ok().flatten().map(|found| found.to_string())
            }
            None => {
                // The node compares only the delta and commits nothing, but a batch must have an operation.
                let mut batch = WriteBatch::new(vec![WriteOperation::Delete { key: "any".to_owned() }]);
                batch.embedding = Some(Vector::Dense(delta.to_sparse().to_dense()));
                self.ask(|client| client.explain_rejection(&batch, with)).ok().map(|found| found.message)
            }
        };
        explained.or_else(|| Some(format!("{error} {}", self.own_parameters()?.conflict_advice(cosine))))
    }

    fn own_parameters(&self) -> Option<Parameters> {
        self.parameters().ok()?.try_into().ok()
    }
}
