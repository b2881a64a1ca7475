//! The states and steps of the protocol.

pub(crate) const SHARDS: usize = 3;
pub(crate) const TRANSACTIONS: usize = 2;

/// What a transaction does with a shard's key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// The shard is not a participant.
    Skip,
    /// It reads the key, under a shared lock.
    Read,
    /// It reads the key and writes it, under an exclusive lock.
    Write,
}

/// A planted bug, which the properties must detect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bug {
    /// A prepared participant aborts on its own timeout.
    TimesOutAlone,
    /// A commit is proposed and accepted although a vote is missing.
    IncompleteVotes,
    /// A snapshot has the intents but not their locks.
    SnapshotWithoutLocks,
    /// An outcome is deleted while a participant is still prepared.
    ForgetsTooEarly,
    /// A driver begins the next attempt once it has proposed a restart, without waiting for the decider's outcome.
    RestartsUndecided,
}

/// The protocol on one workload.
#[derive(Debug, Clone, Copy)]
pub struct Protocol {
    /// By transaction and shard.
    pub access: [[Access; SHARDS]; TRANSACTIONS],
    /// Whether transaction 1 is the next attempt of transaction 0. It then begins only after a restart.
    pub is_one_request: bool,
    /// The planted bug, if any.
    pub bug: Option<Bug>,
}

/// The state of all shards and drivers, and the entries that were sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct State {
    /// By transaction and shard.
    pub(crate) parts: [[Part; SHARDS]; TRANSACTIONS],
    pub(crate) sent: [Sent; TRANSACTIONS],
}

/// One transaction in one shard.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(crate) struct Part {
    /// Whether the client saw the other transaction's write; `None` until it has read the key.
    pub(crate) saw_other: Option<bool>,
    /// Whether the driver has this shard's yes vote. It is only in the driver's memory.
    pub(crate) voted: bool,
    pub(crate) phase: Phase,
    pub(crate) locked: bool,
    /// Whether it is in the shard's chain, which outlasts the outcome.
    pub(crate) applied: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(crate) enum Phase {
    /// Also a part that is waiting, since it holds no lock.
    #[default]
    Unknown,
    Prepared,
    Ended {
        committed: bool,
    },
    Forgotten,
}

/// The entries that need a reason to be sent. Prepare and Decide(Abort) need none.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(crate) struct Sent {
    decide_commit: bool,
    finish_commit: bool,
    finish_abort: bool,
    /// Everything of the next attempt.
    next_attempt: bool,
}

/// A step. The numbers are a transaction and then a shard, except where stated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    /// The client reads a key, whether or not it is locked.
    Read(usize, usize),
    /// The shard applies a Prepare.
    Prepare(usize, usize),
    /// The shard refuses a Prepare for a reason outside the model, such as a contract.
    Refuse(usize, usize),
    /// The driver sends Decide(Commit).
    SendCommit(usize),
    /// The decider applies Decide(Commit).
    DecideCommit(usize),
    /// The decider applies Decide(Abort): after a refusal, a deadlock or a timeout, or from recovery.
    DecideAbort(usize),
    /// The decider applies Decide(Abort) for a restart of transaction 0, and a driver gets the outcome.
    Restart,
    /// The shard applies Finish(Commit).
    FinishCommit(usize, usize),
    /// The shard applies Finish(Abort).
    FinishAbort(usize, usize),
    /// The shard deletes the outcome.
    Forget(usize, usize),
    /// The driver crashes, and the client retries on another node.
    CrashDriver(usize),
    /// The shard with this number crashes and restarts from a snapshot.
    CrashShard(usize),
    /// The shard aborts by itself; only with [`Bug::TimesOutAlone`].
    TimeOut(usize, usize),
}

impl Protocol {
    /// Appends the steps that are possible in a state.
    pub fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        actions.extend((0..SHARDS).map(Action::CrashShard));
        actions.extend(self.is_one_request.then_some(Action::Restart));
        let begun = if self.is_one_request && !state.sent[0].next_attempt { 1 } else { TRANSACTIONS };
        for tx in 0..begun {
            let unread = self.participants(tx).filter(|&shard| state.parts[tx][shard].saw_other.is_none());
            let before = actions.len();
            actions.extend(unread.map(|shard| Action::Read(tx, shard)));
            if actions.len() == before {
                self.commit_actions(state, tx, actions);
            }
        }
    }

    fn commit_actions(&self, state: &State, tx: usize, actions: &mut Vec<Action>) {
        let (parts, sent) = (&state.parts[tx], state.sent[tx]);
        let mut allow = |is_possible: bool, action| actions.extend(is_possible.then_some(action));
        let missing = self.participants(tx).filter(|&shard| !parts[shard].voted).count();
        let is_pending = parts.iter().any(|part| part.phase == Phase::Prepared);
        allow(missing <= usize::from(self.has(Bug::IncompleteVotes)), Action::SendCommit(tx));
        allow(sent.decide_commit, Action::DecideCommit(tx));
        allow(true, Action::DecideAbort(tx));
        allow(true, Action::CrashDriver(tx));
        for shard in self.participants(tx) {
            let (phase, decides) = (parts[shard].phase, shard == self.decider(tx));
            let may_forget = !is_pending || self.has(Bug::ForgetsTooEarly);
            allow(true, Action::Prepare(tx, shard));
            allow(phase == Phase::Unknown, Action::Refuse(tx, shard));
            allow(sent.finish_commit && !decides, Action::FinishCommit(tx, shard));
            allow(sent.finish_abort && !decides, Action::FinishAbort(tx, shard));
            allow(matches!(phase, Phase::Ended { .. }) && may_forget, Action::Forget(tx, shard));
            allow(phase == Phase::Prepared && self.has(Bug::TimesOutAlone), Action::TimeOut(tx, shard));
        }
    }

    /// The state after a step.
    #[must_use]
    pub fn step(&self, mut state: State, action: Action) -> State {
        match action {
            Action::Read(tx, shard) => {
                state.parts[tx][shard].saw_other = Some(self.has_written(&state, other(tx), shard));
            }
            Action::Prepare(tx, shard) => self.prepare(&mut state, tx, shard),
            Action::SendCommit(tx) => state.sent[tx].decide_commit = true,
            Action::DecideCommit(tx) => _ = self.decide(&mut state, tx, true),
            Action::DecideAbort(tx) => _ = self.decide(&mut state, tx, false),
            Action::Restart => {
                self.decide(&mut state, 0, false);
                let is_aborted = state.parts[0][self.decider(0)].phase == Phase::Ended { committed: false };
                state.sent[0].next_attempt |= is_aborted || self.has(Bug::RestartsUndecided);
            }
            Action::FinishCommit(tx, shard) => state.parts[tx][shard].end(true),
            Action::FinishAbort(tx, shard) | Action::Refuse(tx, shard) | Action::TimeOut(tx, shard) => {
                state.parts[tx][shard].end(false);
            }
            Action::Forget(tx, shard) => state.parts[tx][shard].phase = Phase::Forgotten,
            Action::CrashDriver(tx) => state.parts[tx].iter_mut().for_each(|part| part.voted = false),
            Action::CrashShard(shard) => {
                let keeps_locks = !self.has(Bug::SnapshotWithoutLocks);
                state.parts.iter_mut().for_each(|parts| parts[shard].locked &= keeps_locks);
            }
        }
        state
    }

    fn prepare(&self, state: &mut State, tx: usize, shard: usize) {
        let is_blocked = self.is_blocked(state, tx, shard);
        let is_written = self.has_written(state, other(tx), shard);
        let part = &mut state.parts[tx][shard];
        if part.phase == Phase::Unknown && !is_blocked {
            if part.saw_other == Some(is_written) {
                (part.phase, part.locked) = (Phase::Prepared, true);
            } else {
                part.end(false);
            }
        }
        part.voted |= part.phase == Phase::Prepared;
    }

    /// The first decision wins. Whoever gets the answer sends Finish. Returns whether that is a commit.
    pub(crate) fn decide(&self, state: &mut State, tx: usize, commit: bool) -> bool {
        let part = &mut state.parts[tx][self.decider(tx)];
        part.end(commit);
        let committed = part.phase == Phase::Ended { committed: true };
        state.sent[tx].finish_commit |= committed;
        state.sent[tx].finish_abort |=
            matches!(part.phase, Phase::Ended { committed: false } | Phase::Forgotten);
        committed
    }

    pub(crate) fn is_blocked(&self, state: &State, tx: usize, shard: usize) -> bool {
        state.parts[other(tx)][shard].locked
            && self.access.iter().any(|access| access[shard] == Access::Write)
    }

    fn has_written(&self, state: &State, tx: usize, shard: usize) -> bool {
        self.access[tx][shard] == Access::Write && state.parts[tx][shard].applied
    }

    pub(crate) fn participants(&self, tx: usize) -> impl Iterator<Item = usize> {
        (0..SHARDS).filter(move |&shard| self.access[tx][shard] != Access::Skip)
    }

    fn decider(&self, tx: usize) -> usize {
        self.participants(tx).next().unwrap_or_default()
    }

    fn has(&self, bug: Bug) -> bool {
        self.bug == Some(bug)
    }
}

impl Part {
    /// Only a prepared part commits, and an outcome never changes. An abort is kept, so that a late Prepare meets it.
    pub(crate) fn end(&mut self, committed: bool) {
        if self.phase == Phase::Prepared || (self.phase == Phase::Unknown && !committed) {
            (self.phase, self.locked, self.applied) = (Phase::Ended { committed }, false, committed);
        }
    }
}

pub(crate) const fn other(tx: usize) -> usize {
    1 - tx
}
