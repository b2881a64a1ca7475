//! The steps of two-phase commit, their log entry, and their outcomes.

use std::collections::BTreeSet;

use super::tx::{Part, ShardId, Tx, TxId};
use crate::model::addition::Merge;
use crate::model::block::{CommitReceipt, ProposerSignature};
use crate::model::verdict::{AbortCause, Refusal};

/// Maximum ids in one [`Step::Forget`].
pub const MAX_FORGOTTEN: usize = 4_096;

/// What a driver asks of a shard. The shard's leader turns it into a [`TwoPhaseEntry`].
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum Step {
    /// Validates a part and takes all of its locks, or none. Answered by [`Prepared`](StepOutcome::Prepared),
    /// [`Blocked`](StepOutcome::Blocked) or [`Ended`](StepOutcome::Ended); a refusal ends the transaction here.
    Prepare {
        /// The transaction.
        tx: Tx,
        /// This shard's part.
        part: Part,
    },
    /// Proposes a decision to the decider. Answered by [`Ended`](StepOutcome::Ended) with the decision that won.
    Decide {
        /// The transaction.
        tx: Tx,
        /// The proposal.
        decision: Decision,
    },
    /// Carries out the decider's decision in another participant. Answered by [`Ended`](StepOutcome::Ended).
    Finish {
        /// The transaction.
        tx: Tx,
        /// From [`Outcome::decision`].
        decision: Decision,
    },
    /// Deletes the outcomes of transactions. From then on the shard refuses to prepare one that started no later.
    ///
    /// A participant that asks about a forgotten commit would be told to abort. So list the outcomes first, then the
    /// pending transactions of all shards, and leave those out.
    Forget {
        /// At most [`MAX_FORGOTTEN`].
        ids: Vec<TxId>,
    },
}

// The only floats are the figures in a refusal, which are finite.
impl Eq for Step {}

/// Whether a transaction commits.
#[derive(Debug, Clone, PartialEq)]
pub enum Decision {
    /// It commits.
    Commit {
        /// The shards that answered [`Prepared`](StepOutcome::Prepared). They must be all of the participants.
        votes: BTreeSet<ShardId>,
    },
    /// It aborts: with a participant's refusal, or with [`Refusal::Aborted`].
    Abort(Refusal),
}

/// How a transaction ended in one shard. It never changes.
#[derive(Debug, Clone, PartialEq)]
pub enum Outcome {
    /// It committed.
    Committed {
        /// The block with this shard's part. If there was nothing to write, the tip at that time.
        receipt: CommitReceipt,
        /// Index of the log entry that committed it.
        log_index: u64,
        /// One for each addition of the part.
        merges: Vec<Merge>,
    },
    /// It aborted and changed nothing.
    Aborted(Refusal),
}

impl Outcome {
    /// Whether the transaction committed.
    #[must_use]
    pub const fn is_committed(&self) -> bool {
        matches!(self, Self::Committed { .. })
    }

    /// Whether only this attempt has ended, and the request goes on with the [next](TxId::next_attempt).
    #[doc(hidden)]
    #[must_use]
    pub const fn is_restart(&self) -> bool {
        matches!(self, Self::Aborted(Refusal::Aborted(AbortCause::Restarted)))
    }

    /// What the other participants have to be told, if this is the decider's outcome.
    #[must_use]
    pub fn decision(&self, tx: &Tx) -> Decision {
        match self {
            Self::Committed { .. } => Decision::Commit { votes: tx.participants.clone() },
            Self::Aborted(refusal) => Decision::Abort(refusal.clone()),
        }
    }
}

/// The outcome of applying a [`Step`].
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum StepOutcome {
    /// A yes vote: the part holds its locks until the transaction is decided.
    Prepared {
        /// What will become of each addition of the part.
        merges: Vec<Merge>,
    },
    /// The part holds no lock and is recorded as waiting. Prepare it again when a holder has ended, or abort it.
    Blocked {
        /// The transactions that it waits for.
        holders: Vec<TxId>,
    },
    /// The transaction has ended in this shard, by this step or an earlier one.
    Ended(Outcome),
    /// The outcomes are deleted.
    Forgotten,
    /// Nothing changed, because the leader was not up to date when it signed. Propose the step again.
    BadStamp,
    /// Nothing changed, because the step breaks the protocol. Repeating it does not help.
    Invalid(String),
}

/// A [`Step`] in the log, from [`propose_step`](crate::replicated::ReplicatedChain::propose_step).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TwoPhaseEntry {
    pub(super) step: Step,
    pub(super) timestamp_ms: u64,
    /// For the block of a commit, over the prepared changeset.
    pub(super) stamp: Option<ProposerSignature>,
}

impl TwoPhaseEntry {
    /// The step.
    #[must_use]
    pub const fn step(&self) -> &Step {
        &self.step
    }

    /// The leader's signature for the block that this step may make.
    #[doc(hidden)]
    #[must_use]
    pub const fn stamp(&self) -> Option<&ProposerSignature> {
        self.stamp.as_ref()
    }

    /// The leader's time. Its next batch or step must not have an earlier one.
    #[must_use]
    pub const fn timestamp_ms(&self) -> u64 {
        self.timestamp_ms
    }
}
