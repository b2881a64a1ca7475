//! Why a changeset is not applied: it was refused, or validating it failed.

use crate::contract::{RecordFault, Violation};
use crate::error::ApplyError;
use crate::model::addition::Fault;
use crate::model::rejection::Rejection;
use crate::model::verdict::Refusal;

/// Why a changeset is not applied: it was refused, or validation itself failed.
#[derive(Debug)]
pub(crate) enum Abort {
    Refused(Refusal),
    Failed(ApplyError),
}

macro_rules! refused_for {
    ($($reason:ty),*) => {$(
        impl From<$reason> for Abort {
            fn from(reason: $reason) -> Self {
                Self::Refused(reason.into())
            }
        }
    )*};
}

refused_for!(Refusal, Rejection, Violation, RecordFault, Fault);

impl<E: Into<ApplyError>> From<E> for Abort {
    fn from(error: E) -> Self {
        Self::Failed(error.into())
    }
}
