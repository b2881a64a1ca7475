//! Group commit: queued writes share one log entry, and so one fsync on each node.
//!
//! One task takes the queued writes, lets the chain choose those that can share a batch, and proposes the
//! batch. A single write is proposed at once. While entries are in flight, the next batch waits briefly until
//! it has as many writes as they have together, or until they finish. This spreads the fixed cost of an entry
//! (signature, fsyncs, messages) over many writes. Each write gets its own result when the entry is applied.
//!
//! The writes of one request are applied in order, and a gap is not allowed. The log may refuse one entry and
//! accept the next, so no write is proposed while an earlier write of its request is in flight, or after one
//! has failed without a verdict.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use openraft::Raft;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{ClientWriteError, ForwardReason, ForwardToLeader, RaftError};
use openraft::impls::ProgressResponder;
use openraft::raft::ClientWriteResult;
use tensor_chain::Changeset;
use tensor_chain::replicated::{EntryOutcome, LogEntry, ReplicatedChain, ReplicatedEntry, WriteOutcome};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::api::{Committed, Peer, SubmitError, Write, WriteResult, undecided};
use crate::raft::command::Command;
use crate::raft::linger::Linger;
use crate::raft::state_machine::StateMachine;
use crate::raft::types::{Answer, TypeConfig, peer};

/// Maximum entries in flight: enough to apply one while the next is being written.
pub(super) const ENTRIES_IN_FLIGHT: usize = 3;
/// The longest interval between entries while writes are queued. After it, another entry is proposed regardless of
/// those in flight. A leader that has lost its quorum then gets an error, and its clients can fail over.
const LONGEST_WAIT: Duration = Duration::from_millis(100);
/// Writes that are looked at for one batch; no more fit a block.
const CONSIDERED: usize = 1_000;
/// Maximum bytes of queued and in-flight writes.
const WAITING_BYTES: usize = 64 << 20;
/// What a write takes besides its changeset.
const OVERHEAD_BYTES: usize = 256;
/// Requests that may wait, each of one write or of many.
const WAITING: usize = 65_536;

/// Where writes wait.
#[derive(Debug, Clone)]
pub(super) struct Queue {
    sender: mpsc::Sender<Vec<Waiting>>,
    /// Writes that are not proposed yet.
    waiting: Arc<AtomicUsize>,
    /// The remaining byte budget for queued writes.
    room: Arc<Semaphore>,
    stamps: SharedStamps,
}

/// Held from signing an entry until it is proposed, so that timestamps never go back in the log.
type SharedStamps = Arc<tokio::sync::Mutex<Stamps>>;

/// The times before which this node dates no entry.
#[derive(Debug, Default)]
pub(super) struct Stamps {
    /// The timestamp of its latest batch or step, which may not be applied yet.
    pub(super) last_ms: u64,
    /// The time of a quorum's clocks when they were last asked, if this node's was behind.
    pub(super) quorum_ms: Option<u64>,
}

impl Stamps {
    pub(super) fn earliest_ms(&self) -> u64 {
        self.last_ms.max(self.quorum_ms.unwrap_or(0))
    }
}

/// A write that waits for its outcome.
#[derive(Debug)]
struct Waiting {
    write: Write,
    caller: Caller,
}

/// The submitter of a write, who waits for its outcome.
#[derive(Debug)]
struct Caller {
    answer: oneshot::Sender<WriteResult>,
    /// The request that the write belongs to, if that has several writes.
    request: Option<Arc<Request>>,
    _room: OwnedSemaphorePermit,
}

/// Writes that were submitted together.
#[derive(Debug, Default)]
struct Request {
    /// How many of them are in flight.
    in_flight: AtomicUsize,
    /// The error, if one of them failed without a verdict.
    broken: OnceLock<SubmitError>,
}

impl Caller {
    /// Whether this write is held back, because another of its request is in flight or failed without a verdict.
    fn is_kept(&self) -> bool {
        // In this order: `end` notes that a request is broken before it lowers `in_flight`.
        let is_behind = |request: &Request| request.in_flight.load(Ordering::Acquire) > 0;
        self.request.as_ref().is_some_and(|request| is_behind(request) || request.broken.get().is_some())
    }

    fn broken(&self) -> Option<&SubmitError> {
        self.request.as_ref()?.broken.get()
    }

    /// Marks the write as in flight.
    fn begin(&self) {
        if let Some(request) = &self.request {
            request.in_flight.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Records the outcome of an in-flight write, and sends it to the caller.
    fn end(self, outcome: WriteResult) {
        if let Some(request) = &self.request {
            self.note(&outcome);
            request.in_flight.fetch_sub(1, Ordering::Release);
        }
        self.tell(outcome);
    }

    /// A write that fails without a verdict fails the rest of its request.
    fn note(&self, outcome: &WriteResult) {
        if let Some(request) = &self.request
            && let Some(error) = undecided(outcome)
        {
            let _ = request.broken.set(error.clone()); // the first says why
        }
    }

    fn tell(self, outcome: WriteResult) {
        // The caller may have stopped waiting.
        drop(self.answer.send(outcome));
    }
}

impl Queue {
    /// The queue and its end, for [`run`].
    pub(super) fn new() -> (Self, QueueEnd) {
        let (sender, receiver) = mpsc::channel(WAITING);
        let waiting = Arc::new(AtomicUsize::new(0));
        let stamps = SharedStamps::default();
        let end = QueueEnd { receiver, waiting: Arc::clone(&waiting), stamps: Arc::clone(&stamps) };
        (Self { sender, waiting, room: Arc::new(Semaphore::new(WAITING_BYTES)), stamps }, end)
    }

    /// Takes room for an entry that bypasses the queue, for as long as it is in flight.
    pub(super) fn reserve(&self, bytes: usize) -> Result<OwnedSemaphorePermit, SubmitError> {
        let bytes = u32::try_from(bytes + OVERHEAD_BYTES).map_err(|_| SubmitError::Busy)?;
        Arc::clone(&self.room).try_acquire_many_owned(bytes).map_err(|_| SubmitError::Busy)
    }

    pub(super) fn stamps(&self) -> &tokio::sync::Mutex<Stamps> {
        &self.stamps
    }

    /// Queues as many of a request's writes as fit, in order. The receivers fail only when the node stops.
    pub(super) fn push(
        &self,
        writes: Vec<Write>,
    ) -> Vec<Result<oneshot::Receiver<WriteResult>, SubmitError>> {
        let request = (writes.len() > 1).then(Arc::<Request>::default);
        let (mut taken, mut outcomes) = (Vec::with_capacity(writes.len()), Vec::with_capacity(writes.len()));
        for write in writes {
            // A changeset has at most 1 MiB.
            let bytes = (write.changeset.encoded_len() + OVERHEAD_BYTES) as u32;
            // Nothing overtakes what finds no room.
            let all_taken = taken.len() == outcomes.len();
            let room = Arc::clone(&self.room).try_acquire_many_owned(bytes).ok().filter(|_| all_taken);
            let Some(room) = room else {
                outcomes.push(Err(SubmitError::Busy));
                continue;
            };
            let (answer, outcome) = oneshot::channel();
            let caller = Caller { answer, request: request.clone(), _room: room };
            taken.push(Waiting { write, caller });
            outcomes.push(Ok(outcome));
        }
        let count = taken.len();
        self.waiting.fetch_add(count, Ordering::Relaxed);
        let refused = match self.sender.try_send(taken) {
            Ok(()) => return outcomes,
            Err(mpsc::error::TrySendError::Full(_)) => SubmitError::Busy,
            Err(mpsc::error::TrySendError::Closed(_)) => SubmitError::Stopped,
        };
        self.waiting.fetch_sub(count, Ordering::Relaxed);
        outcomes.iter().map(|_| Err(refused.clone())).collect()
    }

    /// How many writes wait to be proposed.
    pub(super) fn waiting(&self) -> u64 {
        self.waiting.load(Ordering::Relaxed) as u64
    }

    /// The fraction of the byte budget that queued and in-flight writes use.
    pub(super) fn room_used(&self) -> f64 {
        1.0 - self.room.available_permits() as f64 / WAITING_BYTES as f64
    }
}

/// Where writes are taken from.
#[derive(Debug)]
pub(super) struct QueueEnd {
    receiver: mpsc::Receiver<Vec<Waiting>>,
    waiting: Arc<AtomicUsize>,
    stamps: SharedStamps,
}

impl QueueEnd {
    /// Takes up what has arrived, as far as it may be looked at for the next batch.
    fn gather(&mut self, first: Vec<Waiting>, waiting: &mut Vec<Waiting>) {
        waiting.extend(first);
        while waiting.len() < CONSIDERED
            && let Ok(request) = self.receiver.try_recv()
        {
            waiting.extend(request);
        }
    }

    /// Nothing of what waits is proposed.
    fn turn_away(&self, waiting: &mut Vec<Waiting>, error: &SubmitError) {
        self.waiting.fetch_sub(waiting.len(), Ordering::Relaxed);
        for Waiting { caller, .. } in waiting.drain(..) {
            caller.note(&Err(error.clone()));
            caller.tell(Err(error.clone()));
        }
    }

    /// Tells those whose request was broken meanwhile.
    fn answer_broken(&self, waiting: &mut Vec<Waiting>) {
        let is_broken = |waiting: &mut Waiting| waiting.caller.broken().is_some();
        let broken: Vec<_> = waiting.extract_if(.., is_broken).collect();
        self.waiting.fetch_sub(broken.len(), Ordering::Relaxed);
        for Waiting { caller, .. } in broken {
            let error = caller.broken().cloned().unwrap_or(SubmitError::Retry);
            caller.tell(Err(error));
        }
    }

    /// Takes the next batch out of those that wait; it is empty where none can go. Those that cannot before an entry is
    /// done are moved to `kept`.
    fn take_batch(
        &self,
        waiting: &mut Vec<Waiting>,
        kept: &mut Vec<Waiting>,
        chain: &ReplicatedChain,
    ) -> Result<Vec<Waiting>, tensor_chain::ChainError> {
        self.answer_broken(waiting);
        keep_back(waiting, kept);
        if waiting.is_empty() {
            return Ok(Vec::new());
        }
        let changesets: Vec<&Changeset> =
            waiting.iter().take(CONSIDERED).map(|waiting| &waiting.write.changeset).collect();
        let chosen = chain.choose(&changesets)?;
        let (mut rows, mut left_behind) = (0.., BTreeSet::new());
        let goes = |waiting: &mut Waiting| {
            // Those that are chosen have no key in common with one that is left; of one request they wait all the same.
            let request = waiting.caller.request.as_ref().map(Arc::as_ptr);
            let is_chosen = rows.next().is_some_and(|row| chosen.binary_search(&row).is_ok());
            let goes = is_chosen && request.is_none_or(|request| !left_behind.contains(&request));
            left_behind.extend(request.filter(|_| !goes));
            goes
        };
        let batch: Vec<Waiting> = waiting.extract_if(.., goes).collect();
        self.waiting.fetch_sub(batch.len(), Ordering::Relaxed);
        Ok(batch)
    }
}

/// Moves writes that cannot go before an entry is done to the front of `kept`, where later ones of the same requests
/// are.
fn keep_back(waiting: &mut Vec<Waiting>, kept: &mut Vec<Waiting>) {
    // An entry may be done meanwhile and free its request. Asked from the last to the first, a later write may be kept
    // while an earlier one goes, and never the other way round.
    let mut are_kept: Vec<bool> =
        waiting.iter().map(|waiting| &waiting.caller).rev().map(Caller::is_kept).collect();
    let newly: Vec<Waiting> = waiting.extract_if(.., |_| are_kept.pop().unwrap_or_default()).collect();
    kept.splice(0..0, newly);
}

/// Entries that are proposed and not yet applied.
#[derive(Debug, Default)]
struct InFlight {
    /// Each ends with its number of writes and the time that it took.
    entries: JoinSet<(usize, Duration)>,
    writes: usize,
    linger: Option<Linger>,
}

impl InFlight {
    /// Whether an entry of this many writes may go now.
    fn may_follow(&self, waiting: usize) -> bool {
        let company = waiting >= self.writes.min(CONSIDERED);
        let least = self.linger.map_or(1, |linger| linger.writes.min(CONSIDERED));
        waiting >= least && (self.entries.is_empty() || company && self.entries.len() < ENTRIES_IN_FLIGHT)
    }
}

/// Proposes what waits, until the queue is closed.
pub(super) async fn run(
    mut queue: QueueEnd,
    raft: Raft<TypeConfig, StateMachine>,
    chain: Arc<ReplicatedChain>,
) {
    let mut in_flight = InFlight::default();
    // Those who may go next, and those who may not before an entry is done.
    let (mut waiting, mut kept) = (Vec::new(), Vec::new());
    let mut too_long = pin!(sleep(LONGEST_WAIT));
    loop {
        while !in_flight.may_follow(waiting.len()) {
            let until = in_flight.linger.filter(|_| in_flight.entries.is_empty()).map(|linger| linger.until);
            tokio::select! {
                biased;
                arrived = queue.receiver.recv(), if waiting.len() < CONSIDERED => match arrived {
                    Some(request) => queue.gather(request, &mut waiting),
                    // Their writers still hear of them.
                    None => return in_flight.entries.detach_all(),
                },
                Some(ended) = in_flight.entries.join_next() => {
                    let (writes, took) = ended.unwrap_or_default();
                    // The rest of a large request does not wait for others.
                    in_flight.linger = Linger::after(in_flight.writes + waiting.len(), took).filter(|_| kept.is_empty());
                    in_flight.writes -= writes;
                    waiting.append(&mut kept); // behind what is left of their requests, which was here before
                }
                () = sleep_until(until.unwrap_or_else(Instant::now)), if until.is_some() => in_flight.linger = None,
                () = too_long.as_mut(), if !waiting.is_empty() => break,
            }
        }
        too_long.as_mut().reset(Instant::now() + LONGEST_WAIT);
        if let Some(leader) = other_leader(&raft) {
            // Spared the signature of a batch that the log would not take.
            waiting.append(&mut kept);
            queue.turn_away(&mut waiting, &SubmitError::NotLeader { leader: Some(leader) });
            continue;
        }
        let batch = match queue.take_batch(&mut waiting, &mut kept, &chain) {
            Ok(batch) if batch.is_empty() => continue,
            Ok(batch) => batch,
            Err(error) => {
                // Before the chain begins there is nothing to propose to.
                tracing::debug!(%error, "no batch was made");
                queue.turn_away(&mut waiting, &SubmitError::Retry);
                continue;
            }
        };
        let (writes, callers): (Vec<_>, Vec<_>) =
            batch.into_iter().map(|Waiting { write, caller }| (write, caller)).unzip();
        callers.iter().for_each(Caller::begin);
        let (responder, result) = ProgressResponder::complete_only();
        let mut stamps = queue.stamps.lock().await;
        let refused = match chain.propose(writes, stamps.earliest_ms()) {
            Ok(Some(batch)) => {
                stamps.last_ms = batch.stamp().timestamp_ms;
                let command = Command::new(ReplicatedEntry::Batch(batch));
                raft.client_write_ff(command, Some(responder)).await.err().map(|_| SubmitError::Stopped)
            }
            // What was chosen fits a block; a chain that can choose can sign.
            _ => Some(SubmitError::Retry),
        };
        drop(stamps);
        if let Some(error) = refused {
            callers.into_iter().for_each(|caller| caller.end(Err(error.clone())));
            continue;
        }
        in_flight.writes += callers.len();
        let proposed = Instant::now();
        in_flight.entries.spawn(async move {
            let writes = callers.len();
            let mut outcomes = outcomes(result.await.ok(), writes).into_iter();
            // End every write: one that stayed in flight would block the rest of its request forever.
            callers
                .into_iter()
                .for_each(|caller| caller.end(outcomes.next().unwrap_or(Err(SubmitError::Unknown))));
            (writes, proposed.elapsed())
        });
    }
}

/// Proposes an entry that is not a batch, and waits until it is applied on this node.
pub(super) async fn propose_entry(
    raft: &Raft<TypeConfig, StateMachine>,
    entry: LogEntry,
    within: Duration,
) -> Result<Answer, SubmitError> {
    match timeout(within, raft.client_write(Command::new(entry))).await {
        Ok(Ok(response)) => Ok(response.data),
        Ok(Err(RaftError::APIError(error))) => Err(submit_error(error)),
        Ok(Err(RaftError::Fatal(_))) => Err(SubmitError::Stopped),
        Err(_) => Err(SubmitError::Unknown),
    }
}

/// The current leader, if it is another node.
fn other_leader(raft: &Raft<TypeConfig, StateMachine>) -> Option<Peer> {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let leader = metrics.current_leader.filter(|leader| *leader != metrics.id)?;
    Some(peer(leader, metrics.membership_config.membership().get_node(&leader)?))
}

/// The result for each write of an entry.
fn outcomes(result: Option<ClientWriteResult<TypeConfig>>, count: usize) -> Vec<WriteResult> {
    let error = match result.map(|result| result.map(|response| response.data.outcome)) {
        Some(Ok(Some(EntryOutcome::Writes(outcomes)))) => return outcomes.into_iter().map(outcome).collect(),
        Some(Err(error)) => submit_error(error),
        // The node stopped with the entry in progress.
        Some(Ok(_)) | None => SubmitError::Unknown,
    };
    vec![Err(error); count]
}

fn outcome(outcome: WriteOutcome) -> WriteResult {
    Err(match outcome {
        WriteOutcome::Committed { receipt, log_index, merges } => {
            return Ok(Committed { height: receipt.height, block_hash: receipt.hash, log_index, merges });
        }
        WriteOutcome::Refused(refusal) => SubmitError::Refused(refusal),
        WriteOutcome::SessionExpired => SubmitError::SessionExpired,
        WriteOutcome::SequenceTooOld { oldest } => SubmitError::SequenceTooOld { oldest },
        WriteOutcome::SequenceReused => SubmitError::SequenceReused,
        // A new leader whose clock is behind stamped it before it had applied everything: nothing was changed.
        WriteOutcome::BadStamp => SubmitError::Retry,
    })
}

/// What an error of the consensus library says about a write.
pub(super) fn submit_error(error: ClientWriteError<TypeConfig>) -> SubmitError {
    match error {
        ClientWriteError::ForwardToLeader(forward) => forwarded(forward),
        // The entry was in the log of a leader that was replaced: it may have been kept.
        _ => SubmitError::Unknown,
    }
}

/// A leader that is not ready says to go nowhere: it must be asked again.
fn forwarded(ForwardToLeader { leader_id, leader_node, reason }: ForwardToLeader<TypeConfig>) -> SubmitError {
    match (leader_id.zip(leader_node), reason) {
        (None, ForwardReason::LeaseExpired | ForwardReason::LeadershipTransfer) => SubmitError::Retry,
        (leader, _) => SubmitError::NotLeader { leader: leader.map(|(node, at)| peer(node, &at)) },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::types::{Addresses, RaftNode};
    use tensor_chain::replicated::LogPosition;
    use tensor_chain::{ChainConfig, TensorStore};

    #[test]
    fn a_leader_that_is_not_ready_is_asked_again_and_another_leader_is_named() {
        let forward = |reason| ForwardToLeader::empty().with_reason(reason);
        let told = |forward| submit_error(ClientWriteError::ForwardToLeader(forward));
        assert_eq!(told(forward(ForwardReason::LeaseExpired)), SubmitError::Retry);
        assert_eq!(told(forward(ForwardReason::LeadershipTransfer)), SubmitError::Retry);
        assert_eq!(told(forward(ForwardReason::NotLeader)), SubmitError::NotLeader { leader: None });
        let (node, at) = (RaftNode([7; 32]), Addresses { peer: "a:1".to_owned(), http: "a:2".to_owned() });
        let leader = Some(peer(node, &at));
        assert_eq!(told(ForwardToLeader::new(node, at)), SubmitError::NotLeader { leader });
    }

    #[test]
    fn an_entry_that_was_discarded_has_an_unknown_outcome() {
        let discarded = ClientWriteError::LogEntryDiscarded(ForwardToLeader::empty());
        assert_eq!(submit_error(discarded), SubmitError::Unknown);
    }

    #[test]
    fn who_waits_takes_room_until_there_is_none() {
        let (queue, end) = Queue::new();
        let write = || {
            let data = vec![0; 1_000_000];
            let put = tensor_chain::Operation::Put { key: "k".to_owned(), data };
            Write { changeset: Changeset::single(put).unwrap(), session: None }
        };
        let mut waiting = Vec::new();
        let refused = loop {
            match queue.push(vec![write()]).remove(0) {
                Ok(outcome) => waiting.push(outcome),
                Err(error) => break error,
            }
        };
        assert_eq!(refused, SubmitError::Busy);
        assert_eq!(waiting.len(), WAITING_BYTES / 1_000_300);
        drop(end);
        assert_eq!(queue.push(vec![write()]).remove(0).unwrap_err(), SubmitError::Stopped);
    }

    #[test]
    fn those_that_are_kept_stay_in_order() {
        let chain = begun_chain();
        let ((queue, mut end), mut waiting) = (Queue::new(), Vec::new());
        let _outcomes = queue.push((0..4).map(|n| write(&n.to_string())).collect());
        let request = end.receiver.try_recv().unwrap();
        end.gather(request, &mut waiting);
        // As if an entry had ended while it was asked who is kept: the later two were, the earlier two were not.
        let mut kept = waiting.split_off(2);
        waiting[0].caller.begin();
        assert_eq!(end.take_batch(&mut waiting, &mut kept, &chain).unwrap().len(), 0);
        let keys = kept.iter().map(|kept| kept.write.changeset.transactions()[0].key());
        assert_eq!(keys.collect::<Vec<_>>(), ["0", "1", "2", "3"]);
    }

    #[test]
    fn nothing_of_a_request_passes_what_was_not_chosen() {
        let chain = begun_chain();
        let ((queue, mut end), mut waiting) = (Queue::new(), Vec::new());
        let put = tensor_chain::Operation::Put { key: "a".to_owned(), data: Vec::new() };
        let based = Changeset::new(Some(tensor_chain::Height(0)), [].into(), vec![put], None).unwrap();
        let _lone = queue.push(vec![Write { changeset: based, session: None }]);
        let _outcomes = queue.push(vec![write("a"), write("b")]);
        let _other = queue.push(vec![write("c")]);
        let first = end.receiver.try_recv().unwrap();
        end.gather(first, &mut waiting);
        let batch = end.take_batch(&mut waiting, &mut Vec::new(), &chain).unwrap();
        let keys = |writes: &[Waiting]| -> Vec<String> {
            writes.iter().map(|of| of.write.changeset.transactions()[0].key().to_owned()).collect()
        };
        assert_eq!(
            (keys(&batch), keys(&waiting)),
            (vec!["a".into(), "c".into()], vec!["a".into(), "b".into()])
        );
    }

    /// A chain of its genesis block.
    fn begun_chain() -> ReplicatedChain {
        let identity = tensor_chain::Identity::from_bytes(&[1; 32]);
        let chain = ReplicatedChain::open(TensorStore::replicated(identity), ChainConfig::default()).unwrap();
        chain.apply(LogPosition { term: 1, index: 1 }, &chain.genesis_entry().unwrap()).unwrap();
        chain
    }

    fn write(key: &str) -> Write {
        let put = tensor_chain::Operation::Put { key: key.to_owned(), data: Vec::new() };
        Write { changeset: Changeset::single(put).unwrap(), session: None }
    }

    /// A request of 1,001 writes needs two entries. The second is proposed only after the first has its verdicts.
    #[test]
    fn nothing_of_a_request_goes_before_what_is_before_it_was_judged() {
        for (error, goes) in [(SubmitError::SessionExpired, true), (SubmitError::Retry, false)] {
            let outcome: WriteResult = Err(error);
            let chain = begun_chain();
            let (queue, mut end) = Queue::new();
            let (mut waiting, mut kept) = (Vec::new(), Vec::new());
            let mut outcomes = queue.push((0..=CONSIDERED).map(|_| write("k")).collect());
            let mut alone = queue.push(vec![write("k")]);
            let request = end.receiver.try_recv().unwrap();
            end.gather(request, &mut waiting);
            let first = end.take_batch(&mut waiting, &mut kept, &chain).unwrap();
            assert_eq!((first.len(), waiting.len(), queue.waiting()), (CONSIDERED, 1, 2));
            first.iter().for_each(|waiting| waiting.caller.begin());
            assert_eq!(end.take_batch(&mut waiting, &mut kept, &chain).unwrap().len(), 0);
            assert_eq!((waiting.len(), kept.len()), (0, 1));
            // Others do not wait for that.
            let other = end.receiver.try_recv().unwrap();
            end.gather(other, &mut waiting);
            let other = end.take_batch(&mut waiting, &mut kept, &chain).unwrap();
            assert_eq!((other.len(), waiting.len(), kept.len()), (1, 0, 1));
            other.into_iter().for_each(|waiting| waiting.caller.tell(Err(SubmitError::Busy)));
            assert_eq!(alone.remove(0).unwrap().try_recv(), Ok(Err(SubmitError::Busy)));

            first.into_iter().for_each(|waiting| waiting.caller.end(outcome.clone()));
            waiting.append(&mut kept);
            assert_eq!(end.take_batch(&mut waiting, &mut kept, &chain).unwrap().len(), usize::from(goes));
            assert_eq!((waiting.len(), queue.waiting()), (0, 0));
            let last = outcomes.pop().unwrap().unwrap().try_recv();
            assert!(if goes { last.is_err() } else { last == Ok(outcome) }, "{last:?}");
        }
    }
}
