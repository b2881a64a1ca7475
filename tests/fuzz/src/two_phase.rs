//! The check and the seeds of the target `two_phase`.

use tensor_chain::encoding::{Decode, Encode, Reader};
use tensor_chain::replicated::two_phase::{
    AbortCause, Decision, Part, Step, StepOutcome, TwoPhaseEntry, Tx, TxId,
};
use tensor_chain::replicated::{ControlEntry, LogPosition, NODE_VERSION, ReplicatedChain};
use tensor_chain::{ChainConfig, Changeset, Height, Identity, Operation, TensorStore};

/// Entries one after the other, for shard 1 of 3. An error would stop every replica, so none may cause one.
pub fn two_phase(bytes: &[u8]) -> bool {
    let mut reader = Reader::new(bytes);
    let entries: Vec<_> = std::iter::from_fn(|| TwoPhaseEntry::decode(&mut reader).ok()).take(16).collect();
    if entries.is_empty() {
        return false;
    }
    assert!(
        bytes.starts_with(&entries.iter().flat_map(Encode::to_bytes).collect::<Vec<_>>()),
        "two encodings"
    );
    let shard = shard();
    for (index, entry) in (4..).step_by(2).zip(&entries) {
        apply(&shard, index, entry);
        // The fuzzer cannot sign, so only a step that the shard proposes itself can make a block.
        apply(&shard, index + 1, &shard.propose_step(entry.step().clone(), 0).expect("a proposal"));
    }
    true
}

fn apply(shard: &ReplicatedChain, index: u64, entry: &TwoPhaseEntry) {
    let before = shard.chain().height();
    let outcome = shard.apply_step(at(index), entry).expect("an outcome");
    StepOutcome::from_bytes(&outcome.to_bytes()).expect("an outcome that can be sent");
    let commits = matches!(&outcome, StepOutcome::Ended(outcome) if outcome.is_committed());
    assert!(commits || shard.chain().height() == before, "a block without a commit: {outcome:?}");
}

/// Two transactions on one key, of which the first commits or aborts, with this shard as the decider or not.
pub fn seeds() -> Vec<Vec<u8>> {
    let put = Operation::Put { key: "key".to_owned(), data: vec![1] };
    let write = Part::Write(Changeset::single(put).expect("a changeset"));
    let read = Part::Read { begin: Some(Height(0)), keys: ["key".to_owned()].into() };
    let (shard, mut seeds) = (shard(), Vec::new());
    for (participants, other) in [([1, 2], read), ([0, 1], Part::Exclusive)] {
        let tx = |id| Tx::new(TxId([id; 16]), participants, 1);
        for decision in
            [Decision::Commit { votes: participants.into() }, Decision::Abort(AbortCause::LockTimeout.into())]
        {
            let steps = [
                Step::Prepare { tx: tx(1), part: write.clone() },
                Step::Prepare { tx: tx(2), part: other.clone() },
                Step::Decide { tx: tx(1), decision: decision.clone() },
                Step::Finish { tx: tx(1), decision },
                Step::Prepare { tx: tx(2), part: other.clone() },
                Step::Forget { ids: vec![tx(1).id] },
            ];
            seeds
                .push(steps.map(|step| shard.propose_step(step, 0).expect("a proposal").to_bytes()).concat());
        }
    }
    seeds
}

fn shard() -> ReplicatedChain {
    let store = TensorStore::replicated(Identity::from_bytes(&[1; 32]));
    let shard = ReplicatedChain::open(store, ChainConfig::default()).expect("a chain in memory");
    shard.apply_control(at(1), &ControlEntry::Version(NODE_VERSION)).expect("the version");
    shard.apply(at(2), &shard.genesis_entry().expect("a genesis entry")).expect("the genesis block");
    shard.apply_control(at(3), &ControlEntry::Shard { number: 1, count: 3 }).expect("a shard");
    shard
}

const fn at(index: u64) -> LogPosition {
    LogPosition { term: 1, index }
}
