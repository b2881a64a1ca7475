//! Why a changeset is not applied: it was rejected, or validating it failed.

use crate::error::ApplyError;
use crate::model::rejection::Rejection;

/// Why a changeset is not applied: it was rejected, or validation itself failed.
#[derive(Debug)]
pub(crate) enum Abort {
    Rejected(Rejection),
    Failed(ApplyError),
}

impl From<Rejection> for Abort {
    fn from(rejection: Rejection) -> Self {
        Self::Rejected(rejection)
    }
}

impl<E: Into<ApplyError>> From<E> for Abort {
    fn from(error: E) -> Self {
        Self::Failed(error.into())
    }
}
