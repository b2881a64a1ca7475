//! Group commit: a committer that finds no write in progress becomes the leader and writes all queued commits.
//!
//! A lone committer writes at once. Committers that arrive during a write form the next group. When its turn comes, its
//! leader wakes, picks the commits that can share a block, and writes it; each commit gets its own outcome. The leader
//! is the thread that wrote last if it is in the group, since its caches and allocator are warm, and otherwise the
//! first to arrive.
//!
//! The turn passes when the last member of a group has woken, not when the block is on disk. Threads that commit again
//! at once have joined the next group by then, so under load one fsync serves all committers instead of half of them,
//! without a timer.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread::{self, ThreadId};
use std::time::{Duration, Instant};

use crate::error::{ChainError, CommitError, TransactionFailure};
use crate::model::changeset::Changeset;
use crate::model::verdict::Commit;

/// What became of one commit.
pub(crate) type Outcome = Result<Commit, CommitError>;

/// Chooses and writes batches. Outside tests this is the [`Ledger`](crate::ledger::Ledger).
pub(crate) trait BlockWriter {
    /// Positions of those that go next, ascending; one at least.
    fn choose(&self, waiting: &[&Changeset]) -> Result<Vec<usize>, ChainError>;

    /// Writes them, and answers each in the same order.
    fn write(&self, batch: Vec<Changeset>) -> Vec<Outcome>;
}

/// Commits that wait, and whether somebody is writing.
#[derive(Debug)]
pub(crate) struct Committer {
    queue: Mutex<Queue>,
    arrived: Condvar,
    window: Duration,
    full: usize,
}

#[derive(Debug, Default)]
struct Queue {
    /// Whether some group has the turn.
    writing: bool,
    last_writer: Option<ThreadId>,
    /// The group that is taken up next.
    next: Forming,
}

/// A group that can be joined.
#[derive(Debug, Default)]
struct Forming {
    group: Arc<CommitGroup>,
    /// Its commits, those that have waited longest first.
    waiting: VecDeque<Waiting>,
    /// The thread that will write the group.
    leader: Candidate,
}

#[derive(Debug)]
struct Waiting {
    seat: usize,
    /// Until when it may wait for company.
    due: Instant,
    changeset: Changeset,
}

/// Commits that are processed together. The leader writes when the group's turn comes. The others sleep until then and
/// are woken by one call.
#[derive(Debug, Default)]
struct CommitGroup {
    /// What each [`Candidate`] waits for. For a candidate that does not lead, it is set after the decisions.
    turns: [OnceLock<()>; 2],
    /// The decision for each seat's commit.
    decisions: OnceLock<Vec<Decision>>,
    /// How many members have read their decision.
    woken: AtomicUsize,
}

/// A candidate for leading a commit group.
#[derive(Debug, Clone, Copy, Default)]
enum Candidate {
    #[default]
    First,
    LastWriter,
}

/// A committer's slot in a group.
#[derive(Debug, Clone)]
struct Slot {
    group: Arc<CommitGroup>,
    seat: usize,
    candidate: Option<Candidate>,
}

impl Slot {
    /// Whether this one has to write now; where it may have to, waits until that is known.
    fn leads(&self) -> bool {
        self.candidate.is_some_and(|candidate| {
            self.group.turns[candidate as usize].wait();
            self.group.decisions.get().is_none()
        })
    }
}

#[derive(Debug, Clone)]
enum Decision {
    Answer(Outcome),
    /// It may not share a block with the others of its group, and goes on waiting in a later one.
    Later(Slot),
}

impl Forming {
    /// Adds a commit to the group, with `behind` others queued before it.
    fn join(&mut self, behind: usize, due: Instant, changeset: Changeset) -> Slot {
        let seat = self.waiting.len();
        self.waiting.insert(behind, Waiting { seat, due, changeset });
        Slot { group: Arc::clone(&self.group), seat, candidate: (seat == 0).then_some(Candidate::First) }
    }
}

impl Committer {
    /// `window`: how long a commit may have to wait for company, unless `full` commits are waiting.
    pub(crate) fn new(window: Duration, full: usize) -> Self {
        Self { queue: Mutex::default(), arrived: Condvar::new(), window, full }
    }

    /// Returns when the changeset has been written or rejected. If the writer panicked on this thread, the panic
    /// resumes then, whatever the outcome.
    pub(crate) fn commit(&self, changeset: Changeset, writer: &dyn BlockWriter) -> Outcome {
        let mut slot = self.enter(changeset);
        let mut written = Ok(());
        loop {
            if slot.leads() {
                // Until this commit is answered others may wait for this thread to lead them.
                written = written.and(catch_unwind(AssertUnwindSafe(|| self.write_batch(writer))));
            }
            let decisions = slot.group.decisions.wait();
            if slot.group.woken.fetch_add(1, Ordering::Relaxed) + 1 == decisions.len() {
                self.pass_turn();
            }
            match &decisions[slot.seat] {
                Decision::Answer(outcome) => match written {
                    Ok(()) => return outcome.clone(),
                    Err(panic) => resume_unwind(panic),
                },
                Decision::Later(later) => slot = later.clone(),
            }
        }
    }

    /// Queues a commit. If no write is in progress, the caller also gets the turn to write.
    fn enter(&self, changeset: Changeset) -> Slot {
        let (due, thread) = (Instant::now() + self.window, thread::current().id());
        let mut queue = self.lock();
        let others = queue.next.waiting.len();
        let mut slot = queue.next.join(others, due, changeset);
        if queue.last_writer == Some(thread) {
            // Of no account where the turn has been given already.
            queue.next.leader = *slot.candidate.get_or_insert(Candidate::LastWriter);
        }
        if others + 1 == self.full {
            self.arrived.notify_one();
        }
        if !std::mem::replace(&mut queue.writing, true) {
            let _ = slot.group.turns[Candidate::First as usize].set(());
        }
        slot
    }

    /// The group, when it has company or has waited long enough for it. Those that arrive later form the next one.
    fn gather(&self) -> Forming {
        let mut queue = self.lock();
        while queue.next.waiting.len() < self.full
            && let Some(first) = queue.next.waiting.front()
            && let Some(left) = first.due.checked_duration_since(Instant::now())
        {
            queue = self.arrived.wait_timeout(queue, left).unwrap_or_else(PoisonError::into_inner).0;
        }
        queue.last_writer = Some(thread::current().id());
        // As many are likely to come again, and would grow it under the lock.
        let waiting = VecDeque::with_capacity(queue.next.waiting.len() + 1);
        std::mem::replace(&mut queue.next, Forming { waiting, ..Forming::default() })
    }

    /// Passes the turn to the next group or, if none is waiting, to the next committer that arrives.
    fn pass_turn(&self) {
        let mut queue = self.lock();
        queue.writing = !queue.next.waiting.is_empty();
        if queue.writing {
            let (next, leader) = (Arc::clone(&queue.next.group), queue.next.leader);
            drop(queue);
            let _ = next.turns[leader as usize].set(());
        }
    }

    /// Writes those of the group that may share a block; the others go on waiting.
    fn write_batch(&self, writer: &dyn BlockWriter) {
        let Forming { group, waiting, .. } = self.gather();
        let mut end = End { group, decisions: vec![lost(); waiting.len()] };
        let changesets: Vec<&Changeset> = waiting.iter().map(|waiting| &waiting.changeset).collect();
        let chosen = match writer.choose(&changesets) {
            Ok(chosen) => chosen,
            Err(error) => return end.decisions.fill(Decision::Answer(Err(error.into()))),
        };
        let (mut chosen, mut left) = (chosen.into_iter().peekable(), Vec::new());
        let (mut seats, mut batch) = (Vec::with_capacity(waiting.len()), Vec::with_capacity(waiting.len()));
        for (position, waiting) in waiting.into_iter().enumerate() {
            if chosen.next_if_eq(&position).is_some() {
                seats.push(waiting.seat);
                batch.push(waiting.changeset);
            } else {
                left.push(waiting);
            }
        }
        // Before those that came later, and due at once: they have waited for company already.
        for Waiting { seat, changeset, .. } in left.into_iter().rev() {
            end.decisions[seat] = Decision::Later(self.lock().next.join(0, Instant::now(), changeset));
        }
        for (seat, outcome) in seats.into_iter().zip(writer.write(batch)) {
            end.decisions[seat] = Decision::Answer(outcome);
        }
    }

    /// The queue is consistent whenever its lock is released, so its poison says nothing.
    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The outcome for commits whose writer did not finish.
fn lost() -> Decision {
    Decision::Answer(Err(ChainError::from(TransactionFailure::WriterLost).into()))
}

/// The end of a group: told when dropped, even where the writer panicked.
struct End {
    group: Arc<CommitGroup>,
    decisions: Vec<Decision>,
}

impl Drop for End {
    fn drop(&mut self) {
        let _ = self.group.decisions.set(std::mem::take(&mut self.decisions));
        self.group.turns.iter().for_each(|turn| _ = turn.set(()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::block::CommitReceipt;
    use crate::model::operation::Operation;
    use crate::primitives::ids::{BlockHash, Height};
    use std::panic::{AssertUnwindSafe, catch_unwind};
    use std::sync::mpsc;
    use std::thread;

    fn changeset(key: &str) -> Changeset {
        Changeset::single(Operation::Delete { key: key.to_owned() }).unwrap()
    }

    fn receipt(height: usize) -> Commit {
        CommitReceipt { height: Height(height as u64), hash: BlockHash::default() }.into()
    }

    /// Notes the size of each batch, and writes the first one only when told to.
    struct Slow {
        started: mpsc::Sender<usize>,
        go: Mutex<mpsc::Receiver<bool>>,
    }

    impl BlockWriter for Slow {
        fn choose(&self, waiting: &[&Changeset]) -> Result<Vec<usize>, ChainError> {
            Ok((0..waiting.len()).collect())
        }

        fn write(&self, batch: Vec<Changeset>) -> Vec<Outcome> {
            self.started.send(batch.len()).unwrap();
            assert!(self.go.lock().unwrap().recv().unwrap(), "told to panic");
            batch.iter().map(|_| Ok(receipt(batch.len()))).collect()
        }
    }

    fn slow() -> (Slow, mpsc::Receiver<usize>, mpsc::Sender<bool>) {
        let ((started, starts), (go, gone)) = (mpsc::channel(), mpsc::channel());
        (Slow { started, go: Mutex::new(gone) }, starts, go)
    }

    /// Returns once this many are waiting.
    fn await_waiting(committer: &Committer, count: usize) {
        while committer.lock().next.waiting.len() < count {
            thread::yield_now();
        }
    }

    #[test]
    fn a_lone_committer_goes_at_once_and_those_behind_it_share_the_next_batch() {
        let committer = Committer::new(Duration::ZERO, 100);
        let (writer, starts, go) = slow();
        thread::scope(|scope| {
            // Gone where an assertion fails: nobody waits for it then.
            let go = go;
            let commit = |key: String| committer.commit(changeset(&key), &writer).unwrap();
            let first = scope.spawn(move || commit("first".to_owned()));
            assert_eq!(starts.recv().unwrap(), 1);
            let others: Vec<_> = (0..5).map(|n| scope.spawn(move || commit(format!("{n}")))).collect();
            await_waiting(&committer, 5);
            go.send(true).unwrap();
            assert_eq!(first.join().unwrap(), receipt(1));
            assert_eq!(starts.recv().unwrap(), 5);
            go.send(true).unwrap();
            assert!(others.into_iter().all(|other| other.join().unwrap() == receipt(5)));
        });
    }

    #[test]
    fn the_turn_does_not_pass_until_the_whole_group_has_woken() {
        let committer = Committer::new(Duration::from_secs(3600), 2);
        let (writer, starts, go) = slow();
        go.send(true).unwrap();
        thread::scope(|scope| {
            let leader = scope.spawn(|| committer.commit(changeset("leads"), &writer));
            await_waiting(&committer, 1);
            committer.enter(changeset("sleeps on"));
            assert_eq!((leader.join().unwrap().unwrap(), starts.recv().unwrap()), (receipt(2), 2));
            assert!(
                committer.enter(changeset("comes again")).group.turns.iter().all(|turn| turn.get().is_none())
            );
        });
    }

    #[test]
    fn who_wrote_last_writes_again_though_another_came_first() {
        let committer = Committer::new(Duration::ZERO, 100);
        let [(own, own_starts, own_go), (other, other_starts, other_go)] = [slow(), slow()];
        [&own_go, &own_go, &other_go].into_iter().for_each(|go| go.send(true).unwrap());
        committer.commit(changeset("before"), &own).unwrap();
        committer.lock().writing = true; // as if one of that group had not woken
        thread::scope(|scope| {
            let first = scope.spawn(|| committer.commit(changeset("first"), &other));
            await_waiting(&committer, 1);
            scope.spawn(|| {
                await_waiting(&committer, 2);
                committer.pass_turn();
            });
            assert_eq!(committer.commit(changeset("again"), &own).unwrap(), receipt(2));
            assert_eq!(first.join().unwrap().unwrap(), receipt(2));
        });
        assert_eq!([own_starts, other_starts].map(|starts| starts.try_iter().count()), [2, 0]);
    }

    #[test]
    fn a_waiter_whose_writer_panics_is_told_and_the_next_one_goes_on() {
        let committer = Committer::new(Duration::from_secs(3600), 2);
        let (writer, starts, go) = slow();
        let lost = |outcome| {
            matches!(
                outcome,
                Err(CommitError::Failed(ChainError::TransactionFailed(TransactionFailure::WriterLost)))
            )
        };
        thread::scope(|scope| {
            // Two fill a batch; one of them writes and panics, the other waits.
            let commit = |key| catch_unwind(AssertUnwindSafe(|| committer.commit(changeset(key), &writer)));
            let two = ["a", "b"].map(|key| scope.spawn(move || commit(key)));
            assert_eq!(starts.recv().unwrap(), 2);
            go.send(false).unwrap();
            let results = two.map(|thread| thread.join().unwrap());
            let panicked = results.iter().filter(|result| result.is_err()).count();
            assert_eq!(panicked, 1);
            assert!(results.into_iter().flatten().all(lost));
        });
        assert!(!committer.lock().writing);
    }

    #[test]
    fn who_panics_while_its_own_commit_waits_leads_until_that_is_written() {
        /// Chooses the last only.
        struct LastFirst(Slow);
        impl BlockWriter for LastFirst {
            fn choose(&self, waiting: &[&Changeset]) -> Result<Vec<usize>, ChainError> {
                Ok(vec![waiting.len() - 1])
            }
            fn write(&self, batch: Vec<Changeset>) -> Vec<Outcome> {
                self.0.write(batch)
            }
        }
        let (writer, starts, go) = slow();
        let shared = Arc::new((Committer::new(Duration::from_secs(3600), 2), LastFirst(writer)));
        let (done, outcomes) = mpsc::channel();
        let commit = || {
            let (shared, done) = (Arc::clone(&shared), done.clone());
            thread::spawn(move || {
                let commit = || shared.0.commit(changeset("k"), &shared.1).is_ok();
                done.send(catch_unwind(AssertUnwindSafe(commit)).ok())
            });
        };
        let started = || starts.recv_timeout(Duration::from_secs(60)).unwrap();
        let outcome = || outcomes.recv_timeout(Duration::from_secs(60)).unwrap();
        // The leader's own commit is left for the next batch. A third one joins it there, then the leader panics.
        commit();
        commit();
        started();
        commit();
        await_waiting(&shared.0, 2);
        go.send(false).unwrap();
        assert_eq!(outcome(), Some(false), "its commit was in the batch that was lost");
        started();
        go.send(true).unwrap();
        assert_eq!(outcome(), Some(true), "others are led");
        started();
        go.send(true).unwrap();
        assert_eq!(outcome(), None, "the panic is not lost");
        assert!(!shared.0.lock().writing);
    }

    #[test]
    fn those_that_were_not_chosen_go_in_the_next_batch() {
        /// Chooses the first only and answers with the ordinal of the batch.
        struct OneByOne(Mutex<usize>);
        impl BlockWriter for OneByOne {
            fn choose(&self, _: &[&Changeset]) -> Result<Vec<usize>, ChainError> {
                Ok(vec![0])
            }
            fn write(&self, batch: Vec<Changeset>) -> Vec<Outcome> {
                assert_eq!(batch.len(), 1);
                let mut count = self.0.lock().unwrap();
                *count += 1;
                vec![Ok(receipt(*count))]
            }
        }
        let (committer, writer) = (Committer::new(Duration::ZERO, 8), OneByOne(Mutex::new(0)));
        let mut heights = thread::scope(|scope| {
            let commits = (0..8).map(|n| {
                scope.spawn({
                    let (committer, writer) = (&committer, &writer);
                    move || committer.commit(changeset(&format!("{n}")), writer)
                })
            });
            let commits: Vec<_> = commits.collect();
            commits
                .into_iter()
                .map(|commit| commit.join().unwrap().unwrap().receipt.height.0)
                .collect::<Vec<_>>()
        });
        heights.sort_unstable();
        assert_eq!(heights, [1, 2, 3, 4, 5, 6, 7, 8]);
    }
}
