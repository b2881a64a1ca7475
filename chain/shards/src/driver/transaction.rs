//! A transaction as its client sees it, and its split into one part for each shard.

use std::collections::{BTreeMap, BTreeSet};

use tensor_chain::addition::{Merge, Step};
use tensor_chain::contract::CONTRACT_KEY;
use tensor_chain::replicated::two_phase::{Part, TxId};
use tensor_chain::{CODEBOOK_KEY, Changeset, ChangesetError, check_import_keys};
use tensor_cluster::api::{Committed, SessionRequest, SubmitError};
use tensor_cluster::forward::Denied;
use tensor_kernels::DeltaVector;

use crate::cut::Cut;
use crate::map::{ROOT, ShardId, shard_of};

/// Operations on any keys, to be committed atomically.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Transaction {
    /// The keys that it has read.
    pub reads: BTreeSet<String>,
    /// Its operations, in order. Without any, a commit only checks that the reads are still current.
    pub steps: Vec<Step>,
    /// The caller's delta. Every shard that is written gets it.
    pub delta: Option<DeltaVector>,
    /// From [`Driver::begin`](super::Driver::begin). It conflicts if one of its keys has been written since.
    pub begin: Option<Cut>,
    /// With it, the transaction commits at most once however often it is sent. An abort is final too.
    pub session: Option<SessionRequest>,
    /// For choosing the victim of a deadlock. A higher number is a lower priority.
    pub priority: u32,
    /// Whether to wait one more round, for the receipts of the shards other than the decider.
    pub all_receipts: bool,
}

/// A committed transaction.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Commit {
    /// `None` if it touched one shard, and so needed no two-phase commit.
    pub id: Option<TxId>,
    /// The shards that it read or wrote.
    pub participants: BTreeSet<ShardId>,
    /// Where it is in the lowest participant. With [`all_receipts`](Transaction::all_receipts), also in every other
    /// that responded in time. Empty if it only read one shard.
    pub receipts: BTreeMap<ShardId, Committed>,
    /// One for each addition in any shard, in order.
    pub merges: Vec<Merge>,
}

/// Why a transaction did not commit, or is not known to have.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum CommitError {
    /// As for a write to one shard. Only after [`SubmitError::Unknown`] may the transaction have committed.
    #[error(transparent)]
    Write(#[from] SubmitError),
    /// A leader did not accept the caller.
    #[error(transparent)]
    Denied(#[from] Denied),
    /// A shard's part exceeds a limit.
    #[error(transparent)]
    Changeset(#[from] ChangesetError),
    /// There is nothing to commit.
    #[error("a transaction needs at least one operation or read")]
    Empty,
    /// The begin token has the wrong number of heights.
    #[error(
        "the begin token is for {got} shards, but this cluster has {expected}: begin again on this cluster"
    )]
    ForeignToken {
        /// Number of heights in the token.
        got: usize,
        /// Number of shards.
        expected: ShardId,
    },
    /// A shard refused a step as a violation of the protocol.
    #[error("two-phase commit failed: {0}")]
    Protocol(String),
}

/// A transaction's parts.
pub(super) struct Split {
    /// Never empty.
    pub(super) parts: BTreeMap<ShardId, Part>,
    /// The shard of each addition, in order.
    pub(super) additions: Vec<ShardId>,
}

impl Transaction {
    /// A transaction without a begin token, a delta or a session.
    #[must_use]
    pub fn new(reads: BTreeSet<String>, steps: Vec<Step>) -> Self {
        Self { reads, steps, ..Self::default() }
    }

    /// Every shard has a copy of the codebook and the contract, so a write to either goes to all. A read of either
    /// is checked where it was served: in the shard of its key.
    pub(super) fn split(self, count: ShardId) -> Result<Split, CommitError> {
        let heights = self.begin.as_ref().map(Cut::heights);
        if let Some(got) = heights.map(<[_]>::len).filter(|&got| got != usize::from(count)) {
            return Err(CommitError::ForeignToken { got, expected: count });
        }
        let operations = self.steps.iter().map(|step| match step {
            Step::Write(operation) => (step.key(), Some(operation)),
            _ => (step.key(), None),
        });
        check_import_keys(operations, self.delta.is_some()).map_err(SubmitError::from)?;
        let is_everywhere = |step: &Step| match step {
            Step::Write(operation) => operation.is_for_all_shards(),
            _ => [CODEBOOK_KEY, CONTRACT_KEY].contains(&step.key()),
        };
        let mut contents = BTreeMap::<ShardId, (BTreeSet<String>, Vec<Step>)>::new();
        for key in self.reads {
            contents.entry(shard_of(&key, count)).or_default().0.insert(key);
        }
        let mut additions = Vec::new();
        for step in self.steps {
            let shard = if is_everywhere(&step) { ROOT } else { shard_of(step.key(), count) };
            if matches!(step, Step::Add(_)) {
                additions.push(shard);
            }
            if is_everywhere(&step) {
                (ROOT + 1..count).for_each(|other| contents.entry(other).or_default().1.push(step.clone()));
            }
            contents.entry(shard).or_default().1.push(step);
        }
        let mut parts = BTreeMap::new();
        for (shard, (reads, steps)) in contents {
            let begin = heights.map(|heights| heights[usize::from(shard)]);
            parts.insert(shard, Part::new(begin, reads, steps, self.delta.clone())?);
        }
        if parts.is_empty() { Err(CommitError::Empty) } else { Ok(Split { parts, additions }) }
    }
}

/// Takes the reads, the operations and the delta. A begin height names no shard, so it is left out.
impl From<&Changeset> for Transaction {
    fn from(changeset: &Changeset) -> Self {
        let delta = changeset.supplied_delta().cloned();
        Self { delta, ..Self::new(changeset.reads().clone(), changeset.steps().collect()) }
    }
}
