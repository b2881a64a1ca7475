//! Gathers the requests for one leader into frames, with several calls in flight.
//!
//! Frames use [`Channel::Bulk`], a connection of their own, so large writes delay no heartbeat, vote or read.
//!
//! An empty frame probes the leader before the first request and after any failure. A link reports a peer
//! without the service and a service that failed halfway alike, as refused. Only the probe tells them apart:
//! after a refused probe nothing is sent, and a refused frame after an accepted one has an unknown outcome.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::sync::mpsc::error::TryRecvError;
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot};
use tokio::task::{JoinError, JoinSet};
use tokio::time::{Instant, sleep_until, timeout};

use super::Counters;
use super::messages::{FULL_FRAME_BYTES, Request, Response, decode_frame, encode_frame};
use crate::api::Peer;
use crate::link::{Channel, LinkError, PeerLink};

/// Maximum calls in flight, far below the transport's limit on streams.
const MAX_CALLS: usize = 128;
/// No call starts while this many bytes are in flight. It is half of what the transport buffers for a
/// connection before it resets streams.
const MAX_BYTES_IN_FLIGHT: usize = 16 << 20;
/// Timeout of a probe. A slower connection attempt continues, and serves the next probe.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// When a frame is sent.
#[derive(Debug, Clone, Copy)]
pub(super) struct Framing {
    /// A frame with this many writes is sent without waiting for more.
    enough_writes: usize,
    /// So is one with this percentage of the writes in flight.
    enough_percent: usize,
    /// Longest time that a request waits for others to share its frame.
    linger: Duration,
}

impl Framing {
    pub(super) const UNSHARDED: Self =
        Self { enough_writes: 32, enough_percent: 25, linger: Duration::from_millis(1) };
    /// A busy shard waits for its writes anyway, so smaller frames would only cost more.
    pub(super) const SHARD: Self =
        Self { enough_writes: 128, enough_percent: 100, linger: Duration::from_millis(2) };
}

/// Why a request got no response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Undelivered {
    /// It never left this node.
    NotSent,
    /// The leader may have received it.
    Lost,
}

type Reply = oneshot::Sender<Result<Response, Undelivered>>;

/// A request and its caller.
pub(super) struct Job {
    pub(super) request: Request,
    pub(super) reply: Reply,
    pub(super) queued: Instant,
    pub(super) _room: Arc<OwnedSemaphorePermit>,
}

/// The handle of the task. Dropping it refuses the requests that are not sent yet; calls in flight finish.
pub(super) struct Batcher(mpsc::UnboundedSender<Job>); // bounded by the room that each job holds

impl Batcher {
    pub(super) fn start(
        link: Arc<dyn PeerLink>,
        leader: Peer,
        framing: Framing,
        call_timeout: Duration,
        counters: Arc<Counters>,
    ) -> Self {
        let (sender, jobs) = mpsc::unbounded_channel();
        let task = Task {
            link,
            leader,
            framing,
            call_timeout,
            counters,
            is_probed: Arc::default(),
            waiting: VecDeque::new(),
            calls: JoinSet::new(),
            in_flight: Load::default(),
        };
        tokio::spawn(task.run(jobs));
        Self(sender)
    }

    pub(super) fn push(&self, job: Job) {
        if let Err(mpsc::error::SendError(job)) = self.0.send(job) {
            drop(job.reply.send(Err(Undelivered::NotSent)));
        }
    }
}

#[derive(Clone, Copy, Default)]
struct Load {
    writes: usize,
    bytes: usize,
}

struct Task {
    link: Arc<dyn PeerLink>,
    leader: Peer,
    framing: Framing,
    call_timeout: Duration,
    counters: Arc<Counters>,
    /// A failed call clears it before it replies, so that a caller's next request is probed.
    is_probed: Arc<AtomicBool>,
    waiting: VecDeque<Job>,
    /// Each ends with its load.
    calls: JoinSet<Load>,
    in_flight: Load,
}

impl Task {
    async fn run(mut self, mut jobs: mpsc::UnboundedReceiver<Job>) {
        while self.gather(&mut jobs) {
            let has_room = self.calls.len() < MAX_CALLS && self.in_flight.bytes < MAX_BYTES_IN_FLIGHT;
            let due = self.waiting.front().filter(|_| has_room).map(|job| job.queued + self.framing.linger);
            if due.is_some_and(|due| self.has_enough() || due <= Instant::now()) {
                if self.is_probed.load(Relaxed) {
                    self.send();
                } else {
                    self.probe().await;
                }
                continue;
            }
            tokio::select! {
                biased;
                job = jobs.recv() => self.waiting.extend(job),
                Some(finished) = self.calls.join_next() => self.finish(finished),
                () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => {}
            }
        }
        self.refuse_waiting();
        self.calls.detach_all();
    }

    /// Takes in finished calls and new jobs. Returns false once the handle is gone.
    fn gather(&mut self, jobs: &mut mpsc::UnboundedReceiver<Job>) -> bool {
        while let Some(finished) = self.calls.try_join_next() {
            self.finish(finished);
        }
        loop {
            match jobs.try_recv() {
                Ok(job) => self.waiting.push_back(job),
                Err(error) => return error == TryRecvError::Empty,
            }
        }
    }

    /// The more writes are in flight, the sooner others follow, so the larger a frame is worth waiting for.
    /// A single client never waits.
    fn has_enough(&self) -> bool {
        let Framing { enough_writes, enough_percent, .. } = self.framing;
        let writes: usize = self.waiting.iter().take(enough_writes).map(|job| job.request.writes()).sum();
        writes >= enough_writes.min(self.in_flight.writes * enough_percent / 100)
    }

    async fn probe(&mut self) {
        let call = self.link.call(&self.leader, Channel::Bulk, encode_frame::<Request>(&[]));
        match timeout(PROBE_TIMEOUT, call).await {
            Ok(Ok(_)) => self.is_probed.store(true, Relaxed),
            _ => self.refuse_waiting(),
        }
    }

    fn refuse_waiting(&mut self) {
        self.waiting.drain(..).for_each(|job| drop(job.reply.send(Err(Undelivered::NotSent))));
    }

    /// Starts a call with the waiting requests that fit a frame.
    fn send(&mut self) {
        let (mut load, mut jobs) = (Load::default(), Vec::new());
        while let Some(job) = self.waiting.pop_front() {
            if job.reply.is_closed() {
                continue;
            }
            let bytes = job.request.cost();
            if !jobs.is_empty() && load.bytes + bytes > FULL_FRAME_BYTES {
                self.waiting.push_front(job);
                break;
            }
            load = Load { writes: load.writes + job.request.writes(), bytes: load.bytes + bytes };
            jobs.push(job);
        }
        if jobs.is_empty() {
            return;
        }
        let (requests, replies): (Vec<Request>, Vec<Reply>) =
            jobs.into_iter().map(|job| (job.request, job.reply)).unzip();
        let sessions = requests.iter().filter(|request| matches!(request, Request::Session(_))).count();
        let call = self.link.call(&self.leader, Channel::Bulk, encode_frame(&requests));
        let (call, counters) = (timeout(self.call_timeout, call), Arc::clone(&self.counters));
        let is_probed = Arc::clone(&self.is_probed);
        self.in_flight.writes += load.writes;
        self.in_flight.bytes += load.bytes;
        self.calls.spawn(async move {
            let responses: Result<Vec<Response>, Undelivered> = match call.await {
                Ok(Ok(frame)) => decode_frame(&frame).map_err(|_| Undelivered::Lost),
                Ok(Err(LinkError::Unreachable { .. })) => Err(Undelivered::NotSent),
                _ => Err(Undelivered::Lost),
            };
            let failure = match &responses {
                Ok(responses) => (responses.len() != replies.len()).then_some(Undelivered::Lost),
                Err(why) => Some(*why),
            };
            is_probed.fetch_and(failure.is_none(), Relaxed);
            if failure != Some(Undelivered::NotSent) {
                counters.calls.fetch_add(1, Relaxed);
                counters.lost_calls.fetch_add(u64::from(failure.is_some()), Relaxed);
                counters.sessions.fetch_add(sessions as u64, Relaxed);
                counters.writes.fetch_add((load.writes - sessions) as u64, Relaxed);
            }
            let mut responses = responses.unwrap_or_default().into_iter();
            for reply in replies {
                drop(reply.send(failure.map_or_else(|| responses.next().ok_or(Undelivered::Lost), Err)));
            }
            load
        });
    }

    fn finish(&mut self, finished: Result<Load, JoinError>) {
        let load = finished.unwrap_or_default();
        self.in_flight.writes -= load.writes;
        self.in_flight.bytes -= load.bytes;
    }
}
