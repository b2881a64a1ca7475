//! Two-phase commit in one shard's state machine: decisions here, and locks, sessions and stored state below.

mod locks;
mod sessions;
mod stored;

use std::assert_matches;
use std::cell::Cell;

use tensor_chain::encoding::{Decode, Encode};
use tensor_chain::replicated::two_phase::{
    AbortCause, Decision, MAX_FORGOTTEN, Outcome, Part, ShardId, Step, StepOutcome, Tx, TxId,
};
use tensor_chain::replicated::{
    ControlEntry, ControlOutcome, LogEntry, LogPosition, ReplicatedChain, ReplicatedEntry, SHARDS,
    SessionRequest, Write, WriteOutcome,
};
use tensor_chain::verdict::Refusal;
use tensor_chain::{Changeset, Height, Identity, Operation, TensorStore};

use crate::common::{config, put};
use crate::replicated::{at, outcomes};
use crate::verdicts::refusal_of;

/// One of two shards, with the index of its last log entry.
struct Shard {
    node: ReplicatedChain,
    index: Cell<u64>,
}

impl Shard {
    fn new(number: ShardId) -> Self {
        Self::over(TensorStore::replicated(Identity::from_bytes(&[1; 32])), number)
    }

    fn over(store: TensorStore, number: ShardId) -> Self {
        let shard = Self::open(store);
        shard.control(&ControlEntry::Version(SHARDS));
        assert_eq!(shard.control(&ControlEntry::Shard { number, count: 2 }), ControlOutcome::Done);
        shard.node.apply(shard.next(), &shard.node.genesis_entry().unwrap()).unwrap();
        shard
    }

    fn open(store: TensorStore) -> Self {
        let node = ReplicatedChain::open(store, config()).unwrap();
        let index = Cell::new(node.applied().unwrap().map_or(0, |position| position.index));
        Self { node, index }
    }

    fn next(&self) -> LogPosition {
        self.index.set(self.index.get() + 1);
        at(self.index.get())
    }

    fn control(&self, entry: &ControlEntry) -> ControlOutcome {
        self.node.apply_control(self.next(), entry).unwrap()
    }

    /// Applies a step as a follower would: from its bytes.
    fn step(&self, step: Step) -> StepOutcome {
        let bytes = LogEntry::from(self.node.propose_step(step, 0).unwrap()).to_bytes();
        let LogEntry::TwoPhase(entry) = LogEntry::from_bytes(&bytes).unwrap() else { panic!("not a step") };
        self.node.apply_step(self.next(), &entry).unwrap()
    }

    fn prepare(&self, tx: &Tx, part: Part) -> StepOutcome {
        self.step(Step::Prepare { tx: tx.clone(), part })
    }

    /// Decides or finishes, whichever is this shard's role.
    fn end(&self, tx: &Tx, decision: Decision) -> StepOutcome {
        let tx = tx.clone();
        match self.node.shard().unwrap().number == tx.decider() {
            true => self.step(Step::Decide { tx, decision }),
            false => self.step(Step::Finish { tx, decision }),
        }
    }

    fn commit(&self, tx: &Tx) -> StepOutcome {
        self.end(tx, Decision::Commit { votes: tx.participants.clone() })
    }

    fn abort(&self, tx: &Tx) -> StepOutcome {
        self.end(tx, Decision::Abort(AbortCause::Abandoned.into()))
    }

    fn write_in(&self, session: Option<SessionRequest>, changeset: Changeset) -> WriteOutcome {
        let batch = self.node.propose(vec![Write { changeset, session }], 0).unwrap().unwrap();
        outcomes(&self.node, self.next().index, &ReplicatedEntry::Batch(batch)).remove(0)
    }

    fn write(&self, changeset: Changeset) -> Option<Refusal> {
        refusal_of(&self.write_in(None, changeset))
    }

    fn get(&self, key: &str) -> Option<String> {
        self.node.chain().get(key).unwrap().map(|value| String::from_utf8(value).unwrap())
    }
}

const YES: StepOutcome = StepOutcome::Prepared { merges: Vec::new() };

fn tx(number: u8) -> Tx {
    Tx::new(TxId([number; 16]), [0, 1], number.into())
}

fn single(operation: Operation) -> Changeset {
    Changeset::single(operation).unwrap()
}

fn writes(key: &str, value: &str) -> Part {
    Part::Write(single(put(key, value)))
}

fn reads(begin: u64, key: &str) -> Part {
    Part::new(Some(Height(begin)), [key.to_owned()].into(), Vec::new(), None).unwrap()
}

fn aborted(cause: AbortCause) -> StepOutcome {
    StepOutcome::Ended(Outcome::Aborted(cause.into()))
}

fn blocked_by(number: u8) -> StepOutcome {
    StepOutcome::Blocked { holders: vec![tx(number).id] }
}

fn locked(key: Option<&str>) -> Option<Refusal> {
    Some(Refusal::Locked { key: key.map(str::to_owned) })
}

/// The height of a commit.
#[track_caller]
fn height(outcome: &StepOutcome) -> u64 {
    match outcome {
        StepOutcome::Ended(Outcome::Committed { receipt, .. }) => receipt.height.0,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_commit_is_applied_once_in_each_shard_and_the_balances_show_when_it_is_half_done() {
    let (shards, tx) = ([0, 1].map(Shard::new), tx(1));
    let balance = || shards.iter().fold(0, |sum, shard| sum ^ shard.node.shard_status().balance);
    for shard in &shards {
        assert_eq!([(); 2].map(|()| shard.prepare(&tx, writes("k", "new"))), [YES, YES]);
        assert_eq!((shard.get("k"), shard.node.write_lock("k")), (None, Some(tx.id)));
    }
    assert_eq!(balance(), 0);
    for (shard, is_whole) in shards.iter().zip([false, true]) {
        let committed = shard.commit(&tx);
        assert_eq!(height(&committed), 1);
        for repeated in [shard.commit(&tx), shard.abort(&tx), shard.prepare(&tx, writes("k", "new"))] {
            assert_eq!(repeated, committed);
        }
        assert_eq!(balance() == 0, is_whole);
        assert_eq!((shard.get("k").as_deref(), shard.node.write_lock("k")), (Some("new"), None));
        let status = shard.node.shard_status();
        assert_eq!((status.height, status.pending), (Height(1), Vec::new()));
        shard.node.chain().verify_full().unwrap();
    }
}

#[test]
fn an_abort_that_comes_first_wins_over_a_commit_and_a_late_prepare() {
    let abandoned = aborted(AbortCause::Abandoned);
    for shard in [0, 1].map(Shard::new) {
        assert_eq!(shard.prepare(&tx(1), writes("k", "new")), YES);
        assert_eq!(shard.abort(&tx(1)), abandoned);
        assert_eq!(shard.commit(&tx(1)), abandoned);
        assert_eq!(shard.abort(&tx(2)), abandoned);
        assert_eq!(shard.prepare(&tx(2), writes("k", "late")), abandoned);
        assert_eq!((shard.get("k"), shard.node.write_lock("k")), (None, None));
    }
}

#[test]
fn a_no_vote_is_final_even_when_the_condition_holds_later() {
    let shard = Shard::new(1);
    let update = || Part::Write(single(Operation::Update { key: "k".to_owned(), data: Vec::new() }));
    let refused = shard.prepare(&tx(1), update());
    assert_matches!(refused, StepOutcome::Ended(Outcome::Aborted(Refusal::Rejected(_))));
    assert_eq!(shard.write(single(put("k", "now"))), None);
    assert_eq!(shard.prepare(&tx(1), update()), refused);
}

#[test]
fn a_step_that_breaks_the_protocol_changes_nothing() {
    let [decider, other] = [0, 1].map(Shard::new);
    let abort = || Decision::Abort(AbortCause::Abandoned.into());
    for shard in [&decider, &other] {
        assert_eq!(shard.prepare(&tx(1), writes("k", "new")), YES);
    }
    let before = [&decider, &other].map(|shard| shard.node.shard_status());
    let among = |number, participants: &[ShardId]| Tx::new(tx(number).id, participants.iter().copied(), 1);
    for (outcome, fault) in [
        (decider.end(&tx(1), Decision::Commit { votes: [0].into() }), "the vote of every participant"),
        (decider.commit(&among(1, &[0])), "other participants"),
        (decider.commit(&tx(2)), "not prepared"),
        (decider.step(Step::Finish { tx: tx(1), decision: abort() }), "has not decided"),
        (other.step(Step::Decide { tx: tx(1), decision: abort() }), "not its decider"),
        (other.prepare(&among(3, &[0]), writes("a", "")), "include this shard"),
        (other.prepare(&among(3, &[1, 2]), writes("a", "")), "exist"),
        (other.prepare(&tx(3), Part::Read { begin: None, keys: [String::new()].into() }), "key"),
        (other.step(Step::Forget { ids: vec![tx(1).id; MAX_FORGOTTEN + 1] }), "at most"),
    ] {
        assert_matches!(&outcome, StepOutcome::Invalid(text) if text.contains(fault),
            "{fault}: {outcome:?}");
    }
    assert_eq!([&decider, &other].map(|shard| shard.node.shard_status()), before);
}

#[test]
fn a_commit_signed_before_the_leader_saw_the_prepare_keeps_the_locks_and_can_be_repeated() {
    let shard = Shard::new(1);
    let finish = Step::Finish { tx: tx(1), decision: Decision::Commit { votes: [0, 1].into() } };
    let early = shard.node.propose_step(finish.clone(), 0).unwrap();
    assert_eq!(shard.prepare(&tx(1), writes("k", "new")), YES);
    assert_eq!(shard.node.apply_step(shard.next(), &early).unwrap(), StepOutcome::BadStamp);
    assert_eq!(shard.node.write_lock("k"), Some(tx(1).id));
    assert_eq!(height(&shard.step(finish)), 1);
}

#[test]
fn ended_transactions_are_listed_in_pages_and_a_forgotten_one_cannot_run_again() {
    let shard = Shard::new(0);
    shard.abort(&tx(3));
    shard.prepare(&tx(2), writes("k", "once"));
    shard.commit(&tx(2));
    shard.abort(&tx(4));
    let page = |from, after: Option<u8>, limit| {
        let ended = shard.node.ended_from(Height(from), after.map(|number| tx(number).id), limit).unwrap();
        ended.iter().map(|ended| (ended.tx.id.0[0], ended.height.0, ended.wrote)).collect::<Vec<_>>()
    };
    assert_eq!(page(0, None, 2), [(3, 0, false), (2, 1, true)]);
    assert_eq!(page(1, Some(2), 2), [(4, 1, false)]);

    let from_the_future = Tx::new(tx(9).id, [0, 1], u64::MAX);
    shard.abort(&from_the_future);
    assert_eq!(
        shard.step(Step::Forget { ids: [2, 3, 9].map(|number| tx(number).id).into() }),
        StepOutcome::Forgotten
    );
    assert_eq!(page(0, None, 9), [(4, 1, false), (9, 1, false)]);
    assert_eq!(shard.prepare(&tx(2), writes("k", "twice")), aborted(AbortCause::TooOld));
    assert_eq!(shard.prepare(&tx(5), writes("k", "next")), YES);
}

#[test]
fn a_prepared_write_is_in_no_proof_until_it_commits() {
    let (shard, tx) = (Shard::new(1), Tx::new(TxId([1; 16]), [0, 1], 1));
    let prepared = shard.prepare(&tx, Part::Write(Changeset::single(put("k", "v")).unwrap()));
    assert_matches!(prepared, StepOutcome::Prepared { .. });
    let chain = shard.node.chain();
    let proven = || {
        let proof = chain.prove("k").unwrap();
        let has_value = proof.verify(&proof.header().hash(), "k").unwrap().is_some();
        (has_value, tensor_chain::audit::BlockTree::new().prove_write(chain, "k", chain.height()).is_ok())
    };
    assert_eq!(proven(), (false, false));
    shard.end(&tx, Decision::Commit { votes: [0, 1].into() });
    assert_eq!(proven(), (true, true));
}
