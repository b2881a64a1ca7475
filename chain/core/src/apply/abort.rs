//! Why a changeset is not applied: it was rejected, or validating it failed.

use crate::error::ApplyError;
use crate::model::rejection::Rejection;

/// Why a changeset does not stand: a verdict against it, or a failure to come to one.
#[derive(Debug)]
pub(crate) enum Refusal {
    Rejected(Rejection),
    Failed(ApplyError),
}

impl From<Rejection> for Refusal {
    fn from(rejection: Rejection) -> Self {
        Self::Rejected(rejection)
    }
}

impl<E: Into<ApplyError>> From<E> for Refusal {
    fn from(error: E) -> Self {
        Self::Failed(error.into())
    }
}
