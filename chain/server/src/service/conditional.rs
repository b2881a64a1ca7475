//! Writes of one key under a condition, atomic with respect to all other writes.
//!
//! The node evaluates the condition on the state at a height, and commits the write as a transaction that began
//! there. The chain rejects it if the key was written in between. So a condition needs no operation of its own in
//! blocks, and the old value takes no room in them.

use std::collections::BTreeSet;

use tensor_chain::hash::{Hash, sha256};
use tensor_chain::{Changeset, Height, Operation};
use tensor_client::at::At;
use tensor_client::text::hex;
use tensor_client::wire::{BatchError, Problem, Refused};
use tensor_cluster::api::SessionRequest;

use super::Service;
use super::commit::Written;
use super::ledger::{Past, View, keys};
use super::refusal::Refusal;

/// Attempts of a write whose condition stays true while others keep writing its key.
const ATTEMPTS: usize = 16;
/// A begin height that the chain always rejects.
const NEVER: Height = Height(u64::MAX);

/// The part of an entity tag that depends on the value.
#[derive(Debug)]
pub(crate) struct Fingerprint(String);

impl Fingerprint {
    pub(crate) fn of(value: &[u8]) -> Self {
        Self::of_digest(sha256(&[value]))
    }

    fn of_digest(digest: Hash) -> Self {
        Self(hex(&digest[..16]))
    }

    /// The entity tag of the value as the block at `written` wrote it. The height alone would not do: one block can
    /// write a key twice, and heights are used again after a restore.
    pub(crate) fn tag(&self, written: Height) -> String {
        format!("\"{written}-{}\"", self.0)
    }
}

/// A committed write of one key.
#[derive(Debug)]
pub(crate) struct KeyWrite {
    pub(crate) written: Written,
    changeset: Changeset,
}

impl KeyWrite {
    /// The entity tag of the value that was written.
    pub(crate) fn tag(&self) -> String {
        Fingerprint::of_digest(self.changeset.value_digest()).tag(self.written.committed.height)
    }
}

/// The value of `If-Match` or `If-None-Match`.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Tags {
    /// `*`: any value.
    Any,
    /// Tags with their quotes, each with whether it is weak.
    List(Vec<(String, bool)>),
}

impl Tags {
    fn matches(&self, current: Option<&str>, weak_too: bool) -> bool {
        current.is_some_and(|current| match self {
            Self::Any => true,
            Self::List(tags) => tags.iter().any(|(tag, is_weak)| tag == current && (weak_too || !is_weak)),
        })
    }
}

/// The conditions of a request on a key. Their argument is the key's entity tag, or `None` if it has no value.
#[derive(Debug)]
pub(crate) struct Preconditions {
    pub(crate) if_match: Option<Tags>,
    pub(crate) if_none_match: Option<Tags>,
}

impl Preconditions {
    pub(crate) fn match_holds(&self, current: Option<&str>) -> bool {
        self.if_match.as_ref().is_none_or(|tags| tags.matches(current, false))
    }

    pub(crate) fn none_match_holds(&self, current: Option<&str>) -> bool {
        self.if_none_match.as_ref().is_none_or(|tags| !tags.matches(current, true))
    }
}

/// What must be true of a key.
#[derive(Debug)]
enum Condition {
    Headers(Preconditions),
    Value(Vec<u8>),
}

/// Commits a write or a delete of one key if the request's preconditions hold.
pub(crate) async fn write(
    service: &Service,
    session: Option<SessionRequest>,
    preconditions: Preconditions,
    transaction: Operation,
) -> Result<KeyWrite, Refusal> {
    // The chain can decide by itself whether a key exists.
    let transaction = match (&preconditions.if_match, &preconditions.if_none_match, transaction) {
        (None, None, transaction) => transaction,
        (Some(Tags::Any), None, Operation::Put { key, data }) => Operation::Update { key, data },
        (None, Some(Tags::Any), Operation::Put { key, data }) => {
            Operation::CompareAndSwap { key, expected: None, new: data }
        }
        (_, _, transaction) => {
            let committed =
                commit_if(service, session, Condition::Headers(preconditions), transaction).await?;
            return committed.ok_or_else(|| Refused::PreconditionFailed.into());
        }
    };
    match commit(service, session, None, transaction).await {
        Err(Refusal {
            problem:
                Problem::KeyAbsent { .. } | Problem::ValueDiffers { .. } | Problem::LongValueDiffers { .. },
            ..
        }) => Err(Refused::PreconditionFailed.into()),
        outcome => outcome,
    }
}

/// Commits a compare-and-swap, also one whose two values do not fit a block together.
pub(crate) async fn swap(
    service: &Service,
    session: Option<SessionRequest>,
    swap: Operation,
) -> Result<KeyWrite, Refusal> {
    let is_large = swap.check().is_ok() && !swap.fits_a_block();
    match swap {
        Operation::CompareAndSwap { key, expected: Some(expected), new } if is_large => {
            let update = Operation::Update { key: key.clone(), data: new };
            let committed = commit_if(service, session, Condition::Value(expected), update).await?;
            committed.ok_or_else(|| Problem::LongValueDiffers { key }.into())
        }
        swap => commit(service, session, None, swap).await,
    }
}

/// Returns `None` if the condition is false.
async fn commit_if(
    service: &Service,
    session: Option<SessionRequest>,
    condition: Condition,
    transaction: Operation,
) -> Result<Option<KeyWrite>, Refusal> {
    let key = transaction.key();
    if session.is_some() {
        // The session may already have an outcome for this request, which the state no longer shows, and it must
        // remember a failure too. So exactly one write goes to the log, even if the condition is false.
        let begin = evaluate(service, &condition, key, None).await?.unwrap_or(NEVER);
        return match commit(service, session, Some(begin), transaction.clone()).await {
            Err(Refusal { problem: Problem::BeginOutOfRange { begin, .. }, .. }) if begin == NEVER.0 => {
                Ok(None)
            }
            Err(Refusal { problem: conflict @ Problem::KeyConflict { with, .. }, .. }) => {
                match evaluate(service, &condition, key, Some(Height(with))).await? {
                    Some(_) => Err(conflict.into()),
                    None => Ok(None),
                }
            }
            outcome => outcome.map(Some),
        };
    }
    let mut attempts = 0;
    loop {
        let Some(begin) = evaluate(service, &condition, key, None).await? else { return Ok(None) };
        attempts += 1;
        match commit(service, session, Some(begin), transaction.clone()).await {
            Err(Refusal {
                problem: Problem::KeyConflict { .. } | Problem::BeginOutOfRange { .. }, ..
            }) if attempts < ATTEMPTS => {}
            outcome => return outcome.map(Some),
        }
    }
}

/// Evaluates the condition at a height, by default the latest. Returns that height if the condition is true.
async fn evaluate(
    service: &Service,
    condition: &Condition,
    key: &str,
    at: Option<Height>,
) -> Result<Option<Height>, Refusal> {
    let view =
        View { shard: service.shard_of(key), at: at.map(|at| Past::At(At::Height(at.0))), ..View::default() };
    let read = keys::read(service, key, &view, false).await?;
    let (height, found) = (read.point.height, read.found());
    let holds = match condition {
        Condition::Value(expected) => found.is_some_and(|(_, value)| value == *expected),
        Condition::Headers(headers) => {
            let tag = found.map(|(written, value)| Fingerprint::of(&value).tag(written));
            headers.match_holds(tag.as_deref()) && headers.none_match_holds(tag.as_deref())
        }
    };
    Ok(holds.then_some(height))
}

async fn commit(
    service: &Service,
    session: Option<SessionRequest>,
    begin: Option<Height>,
    transaction: Operation,
) -> Result<KeyWrite, Refusal> {
    let changeset =
        Changeset::new(begin, BTreeSet::new(), vec![transaction], None).map_err(BatchError::from)?;
    // The leader hashes the values of a whole batch in less time than each request would take for its own.
    changeset.request_value_digest();
    let written = service.commit_changeset(changeset.clone(), session).await?;
    Ok(KeyWrite { written, changeset })
}
