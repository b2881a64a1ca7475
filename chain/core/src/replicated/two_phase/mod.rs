//! Two-phase commit between shards, as one shard's state machine sees it.
//!
//! Any node may drive a transaction, and every [`Step`] may be repeated:
//!
//! 1. [`Prepare`](Step::Prepare) goes to every participant. It validates that shard's [`Part`] and locks its keys.
//! 2. [`Decide`](Step::Decide) goes to the [decider](Tx::decider). The first decision wins, and ends the decider's
//!    part.
//! 3. [`Finish`](Step::Finish) takes that decision to the other participants.
//!
//! A prepared participant never gives up by itself. Whoever finds it waiting proposes an abort to the decider, and
//! finishes it with the [`Outcome`] that comes back, which may be a commit.
//!
//! To release its locks early, a transaction is aborted as [`Restarted`](AbortCause::Restarted) and runs again under
//! the next id. Only the decider's outcome permits that, so at most one attempt commits.
//!
//! A commit cannot be refused, because the locks keep out whatever could change the verdict: writes to its keys, and a
//! new contract or codebook. Its block holds the changeset without a begin height, so a replay needs no locks.

mod apply;
mod encoding;
mod locks;
mod prepare;
mod query;
mod rows;
mod step;
mod tx;

pub use crate::model::verdict::AbortCause;
pub(super) use locks::Locks;
pub use locks::{MAX_PENDING, MAX_PENDING_BYTES};
pub use query::{Ended, Pending, PendingState, ShardStatus};
pub(super) use rows::erase_values;
pub use step::{Decision, MAX_FORGOTTEN, Outcome, Step, StepOutcome, TwoPhaseEntry};
pub use tx::{MAX_SHARDS, Part, ShardId, Tx, TxId};
