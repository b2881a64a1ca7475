//! Writes through any node: a follower or learner forwards them to the leader over the peer link.
//!
//! ```text
//! Forwarder ─► batcher ─► link (Channel::Bulk) ─► service ─► the leader's Replica
//! ```
//!
//! The leader applies a forwarded request itself or refuses it, so there is never a second hop. A request is
//! sent again only if it was certainly not appended. Otherwise its outcome is unknown.

mod batcher;
mod caller;
mod messages;
mod remote;
mod service;

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tensor_chain::replicated::check_proposal;
use tensor_chain::replicated::two_phase::{Step, StepOutcome};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::{Instant, sleep, timeout};

use self::batcher::{Batcher, Framing, Job, Undelivered};
pub use self::caller::Caller;
pub(crate) use self::messages::fuzz_frames;
use self::messages::{FULL_FRAME_BYTES, Request, Response, cost};
pub use self::remote::Remote;
use self::service::Service;
use crate::Replica;
use crate::api::{Peer, SubmitError, Write, WriteResult, undecided};
use crate::multiplexer::ServiceId;

/// How long a request waits for a leader. It covers an election with the default timing, and is well below a
/// client's timeout for one attempt, so that the client learns that nothing was applied.
pub const LEADER_WAIT: Duration = Duration::from_millis(2_500);
/// Pause between attempts to reach a leader.
const RETRY_PAUSE: Duration = Duration::from_millis(20);
/// Bytes of requests that may wait for a leader or for its response. Further ones are refused as busy.
const QUEUE_BYTES: usize = 64 << 20;

const NO_LEADER: SubmitError = SubmitError::NotLeader { leader: None };

/// Where a write must go.
pub(crate) enum Route {
    /// To this node's replica: it leads, or it will say why it takes no writes.
    Local,
    /// To the leader of this term.
    Leader(u64, Peer),
    /// No leader is known at the moment.
    Unknown,
}

/// The leader did not accept the [`Caller`]. Nothing was done.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the token is missing, wrong or revoked")]
pub struct Denied;

/// Counters of a [`Forwarder`] since it started.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct ForwardStatistics {
    /// Writes sent to a leader. One that is sent again counts again.
    pub writes: u64,
    /// Requests to open a session sent to a leader.
    pub sessions: u64,
    /// Calls that carried them.
    pub calls: u64,
    /// Calls without a response. Their requests have an unknown outcome.
    pub lost_calls: u64,
    /// Bytes of the requests that are waiting for a leader or for its response.
    pub queued_bytes: u64,
}

#[derive(Default)]
struct Counters {
    writes: AtomicU64,
    sessions: AtomicU64,
    calls: AtomicU64,
    lost_calls: AtomicU64,
}

/// Accepts writes on any member. Every node of the cluster needs one, since it also serves the writes that
/// others forward. Clones share it.
#[derive(Clone)]
pub struct Forwarder(Arc<Inner>);

struct Inner {
    replica: Replica,
    /// The batcher for the latest leader, with that leader's term.
    batcher: Mutex<Option<(u64, Peer, Batcher)>>,
    room: Arc<Semaphore>,
    outage: Mutex<Option<Outage>>,
    counters: Arc<Counters>,
}

/// A period in which requests keep failing to reach a leader.
#[derive(Clone, Copy)]
struct Outage {
    term: u64,
    first: Instant,
    last: Instant,
}

/// One request across its attempts.
struct Attempts {
    began: Instant,
    bytes: usize,
    /// Its share of [`QUEUE_BYTES`]. A write that the local leader takes at once needs none.
    room: Option<Arc<OwnedSemaphorePermit>>,
}

impl Attempts {
    fn of(bytes: usize) -> Self {
        Self { began: Instant::now(), bytes, room: None }
    }

    fn room(&mut self, room: &Arc<Semaphore>) -> Result<Arc<OwnedSemaphorePermit>, SubmitError> {
        if self.room.is_none() {
            let bytes = self.bytes.min(QUEUE_BYTES) as u32; // 64 MiB fits
            self.room = Arc::clone(room).try_acquire_many_owned(bytes).ok().map(Arc::new);
        }
        self.room.clone().ok_or(SubmitError::Busy)
    }
}

impl fmt::Debug for Forwarder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Forwarder").field("replica", &self.0.replica).finish_non_exhaustive()
    }
}

impl Forwarder {
    /// Creates the forwarder of a replica. It serves other nodes until its last clone is dropped.
    #[must_use]
    pub fn new(replica: Replica) -> Self {
        let inner = Arc::new(Inner {
            replica,
            batcher: Mutex::default(),
            room: Arc::new(Semaphore::new(QUEUE_BYTES)),
            outage: Mutex::default(),
            counters: Arc::default(),
        });
        inner.replica.register(ServiceId::Forward, Arc::new(Service(Arc::downgrade(&inner))));
        Self(inner)
    }

    /// Returns the replica.
    #[must_use]
    pub fn replica(&self) -> &Replica {
        &self.0.replica
    }

    /// Like [`Replica::submit`], on any member. On `Ok` the write is durable on a majority and applied on
    /// the leader. Call [`Replica::read_barrier`] before reading it on this node.
    ///
    /// # Errors
    /// [`NotLeader`](SubmitError::NotLeader) without a leader if none took the write within [`LEADER_WAIT`].
    pub async fn submit(&self, write: Write) -> WriteResult {
        self.submit_many(vec![write]).await.pop().unwrap_or(Err(SubmitError::Unknown))
    }

    /// Like [`Replica::submit_many`], on any member.
    pub async fn submit_many(&self, writes: Vec<Write>) -> Vec<WriteResult> {
        let count = writes.len();
        let outcomes = self.submit_for(Caller::Trusted, writes).await;
        outcomes.unwrap_or_else(|Denied| vec![Err(SubmitError::Retry); count])
    }

    /// Like [`submit_many`](Self::submit_many), if the leader accepts the caller. If its token is
    /// revoked after some of the writes were applied, the others fail with [`Retry`](SubmitError::Retry).
    ///
    /// # Errors
    /// The leader does not accept the caller.
    pub async fn submit_for(&self, caller: Caller, writes: Vec<Write>) -> Result<Vec<WriteResult>, Denied> {
        let mut attempts = Attempts::of(writes.iter().map(cost).sum());
        let mut outcomes: Vec<WriteResult> = Vec::with_capacity(writes.len());
        while outcomes.len() < writes.len() {
            let mut results = match self.try_writes(caller, &writes[outcomes.len()..], &mut attempts).await {
                Ok(results) => results,
                Err(Denied) if outcomes.is_empty() => return Err(Denied),
                Err(Denied) => {
                    outcomes.resize(writes.len(), Err(SubmitError::Retry));
                    break;
                }
            };
            // No write is applied after one that has no verdict, so the rest can be retried in order.
            let failed =
                results.split_off(results.iter().take_while(|result| undecided(result).is_none()).count());
            outcomes.append(&mut results);
            let Some(error) = failed.first().and_then(undecided) else { continue };
            if let Err(error) = self.pause_for_retry(error.clone(), &mut attempts).await {
                outcomes.resize(writes.len(), Err(error));
            }
        }
        Ok(outcomes)
    }

    /// Like [`Replica::open_session`], on any member.
    ///
    /// # Errors
    /// As [`submit`](Self::submit).
    pub async fn open_session(&self) -> Result<u64, SubmitError> {
        self.open_session_for(Caller::Trusted).await.unwrap_or(Err(SubmitError::Retry))
    }

    /// Like [`open_session`](Self::open_session), if the leader accepts the caller.
    ///
    /// # Errors
    /// The leader does not accept the caller.
    pub async fn open_session_for(&self, caller: Caller) -> Result<Result<u64, SubmitError>, Denied> {
        let mut attempts = Attempts::of(Request::Session(caller).cost());
        loop {
            let error = match self.send(self.0.replica.route(), Request::Session(caller), &mut attempts).await
            {
                Ok(Response::Session(Ok(client))) => return Ok(Ok(client)),
                Ok(Response::Session(Err(error))) => without_leader(error),
                Ok(Response::Denied) => return Err(Denied),
                Ok(_) => SubmitError::Unknown,
                Err(error) => error,
            };
            if let Err(error) = self.pause_for_retry(error, &mut attempts).await {
                return Ok(Err(error));
            }
        }
    }

    /// Like [`Replica::propose`], on any member, if the leader accepts the caller.
    ///
    /// # Errors
    /// The leader does not accept the caller.
    pub async fn propose_for(
        &self,
        caller: Caller,
        step: Step,
    ) -> Result<Result<StepOutcome, SubmitError>, Denied> {
        let request = || Request::Step(caller, Box::new(step.clone()));
        let mut attempts = Attempts::of(request().cost());
        loop {
            let error = match self.send(self.0.replica.route(), request(), &mut attempts).await {
                Ok(Response::Step(Ok(outcome))) => return Ok(Ok(outcome)),
                Ok(Response::Step(Err(error))) => without_leader(error),
                Ok(Response::Denied) => return Err(Denied),
                Ok(_) => SubmitError::Unknown,
                Err(error) => error,
            };
            if let Err(error) = self.pause_for_retry(error, &mut attempts).await {
                return Ok(Err(error));
            }
        }
    }

    /// Pauses before another attempt of a request that began at `began` and has reached no leader. Returns
    /// false at once if the request should fail instead: after [`LEADER_WAIT`], or if other requests have been
    /// failing for that long. A node that is cut off thus sends its clients elsewhere without delay.
    pub async fn wait_for_leader(&self, began: Instant) -> bool {
        let (now, term) = (Instant::now(), self.0.replica.term());
        let first = {
            let mut outage = self.0.outage.lock().unwrap_or_else(PoisonError::into_inner);
            let ongoing = outage.filter(|outage| outage.term == term && now - outage.last < LEADER_WAIT);
            let first = ongoing.map_or(now, |outage| outage.first);
            *outage = Some(Outage { term, first, last: now });
            first
        };
        let is_worth_it = self.0.replica.has_members() && now - first.min(began) < LEADER_WAIT;
        if is_worth_it {
            sleep(RETRY_PAUSE).await;
        }
        is_worth_it
    }

    /// Returns the counters.
    #[must_use]
    pub fn statistics(&self) -> ForwardStatistics {
        let Counters { writes, sessions, calls, lost_calls } = &*self.0.counters;
        let [writes, sessions, calls, lost_calls] =
            [writes, sessions, calls, lost_calls].map(|counter| counter.load(Ordering::Relaxed));
        let queued_bytes = (QUEUE_BYTES - self.0.room.available_permits()) as u64;
        ForwardStatistics { writes, sessions, calls, lost_calls, queued_bytes }
    }

    /// Makes one attempt and returns the results of a non-empty prefix of the writes.
    async fn try_writes(
        &self,
        caller: Caller,
        writes: &[Write],
        attempts: &mut Attempts,
    ) -> Result<Vec<WriteResult>, Denied> {
        // What the cluster version does not support is never sent, since the leader might not decode it.
        let version = match self.0.replica.version_for(writes).await {
            Ok(version) => version,
            Err(error) => return Ok(vec![Err(without_leader(error))]),
        };
        let supported = |write: &Write| check_proposal(&write.changeset, version);
        let refusals = writes.iter().map_while(|write| supported(write).err());
        let refused: Vec<WriteResult> = refusals.map(|refusal| Err(refusal.into())).collect();
        if !refused.is_empty() {
            return Ok(refused);
        }
        let route = self.0.replica.route();
        let (is_local, mut bytes) = (matches!(route, Route::Local), 0);
        let fits = |write: &&Write| {
            let has_room = is_local || bytes < FULL_FRAME_BYTES;
            bytes += cost(write);
            has_room && supported(write).is_ok()
        };
        let part: Vec<Write> = writes.iter().take_while(fits).cloned().collect();
        let count = part.len();
        match self.send(route, Request::Writes(caller, part), attempts).await {
            Ok(Response::Writes(results)) if results.len() == count => {
                Ok(results.into_iter().map(|result| result.map_err(without_leader)).collect())
            }
            Ok(Response::Denied) => Err(Denied),
            Ok(_) => Ok(vec![Err(SubmitError::Unknown)]),
            Err(error) => Ok(vec![Err(error)]),
        }
    }

    async fn send(
        &self,
        route: Route,
        request: Request,
        attempts: &mut Attempts,
    ) -> Result<Response, SubmitError> {
        let (term, leader) = match route {
            Route::Local => return Ok(service::serve(&self.0.replica, request).await),
            Route::Unknown => return Err(NO_LEADER),
            Route::Leader(term, leader) => (term, leader),
        };
        let (reply, response) = oneshot::channel();
        let job = Job { request, reply, queued: Instant::now(), _room: attempts.room(&self.0.room)? };
        self.enqueue(term, &leader, job);
        match timeout(self.0.replica.write_timeout(), response).await {
            Ok(Ok(Ok(response))) => Ok(response),
            Ok(Ok(Err(Undelivered::NotSent))) => Err(NO_LEADER),
            _ => Err(SubmitError::Unknown),
        }
    }

    /// Each leader gets a batcher of its own, so that calls stuck at a former leader hold up nothing.
    fn enqueue(&self, term: u64, leader: &Peer, job: Job) {
        let mut current = self.0.batcher.lock().unwrap_or_else(PoisonError::into_inner);
        current.take_if(|(its_term, its_leader, _)| *its_term != term || its_leader != leader);
        let (_, _, batcher) = current.get_or_insert_with(|| {
            let Inner { replica, counters, .. } = &*self.0;
            let link = replica.link(ServiceId::Forward);
            let framing = replica.replicated().shard().map_or(Framing::UNSHARDED, |_| Framing::SHARD);
            let batcher =
                Batcher::start(link, leader.clone(), framing, replica.write_timeout(), Arc::clone(counters));
            (term, leader.clone(), batcher)
        });
        batcher.push(job);
    }

    /// Returns `Ok` when the request is to be sent again, or else the error to report.
    async fn pause_for_retry(&self, error: SubmitError, attempts: &mut Attempts) -> Result<(), SubmitError> {
        if !matches!(error, SubmitError::Retry | SubmitError::NotLeader { leader: None }) {
            return Err(error);
        }
        attempts.room(&self.0.room)?;
        if self.wait_for_leader(attempts.began).await { Ok(()) } else { Err(NO_LEADER) }
    }
}

/// A leader that was replaced names its successor. The forwarder goes there itself.
fn without_leader(error: SubmitError) -> SubmitError {
    if matches!(error, SubmitError::NotLeader { .. }) { NO_LEADER } else { error }
}
