//! Tests that the locks of a prepared transaction block every write that could invalidate it.

use std::assert_matches;

use tensor_chain::addition::Addition;
use tensor_chain::contract::{Contract, Rule, Shape, Subject};
use tensor_chain::replicated::RESTARTS;
use tensor_chain::replicated::two_phase::{MAX_PENDING, PendingState};
use tensor_chain::{BEGIN_WINDOW, ConflictCause, Rejection};

use super::*;
use crate::common::delta;

fn with_delta(begin: Option<u64>, key: &str, dense: &[f32]) -> Changeset {
    Changeset::new(begin.map(Height), [].into(), vec![put(key, "")], Some(delta(dense))).unwrap()
}

fn conflict(outcome: StepOutcome) -> ConflictCause {
    match outcome {
        StepOutcome::Ended(Outcome::Aborted(Refusal::Rejected(Rejection::Conflict { cause, .. }))) => cause,
        other => panic!("{other:?}"),
    }
}

#[test]
fn readers_share_a_key_and_a_writer_waits_without_holding_any_lock() {
    let shard = Shard::new(1);
    assert_eq!([1, 2].map(|number| shard.prepare(&tx(number), reads(0, "k"))), [YES, YES]);
    assert_eq!(shard.node.write_lock("k"), None);
    assert_eq!(shard.write(single(put("k", ""))), locked(Some("k")));

    let both = Changeset::new(None, [].into(), vec![put("free", ""), put("k", "")], None).unwrap();
    let holders = vec![tx(1).id, tx(2).id];
    assert_eq!(shard.node.blockers(&both).unwrap(), holders);
    assert_eq!(shard.prepare(&tx(3), Part::Write(both.clone())), StepOutcome::Blocked { holders });
    assert_eq!(shard.write(single(put("free", ""))), None);

    assert_eq!(height(&shard.commit(&tx(1))), 1, "a read makes no block");
    let waiting = PendingState::Waiting { holders: vec![tx(2).id], key: Some("k".to_owned()) };
    assert_eq!(shard.node.shard_status().pending[1].state, waiting);
    shard.abort(&tx(2));
    assert_eq!(shard.prepare(&tx(3), Part::Write(both)), YES);

    // Write skew: the reader waits for the writer, and is then stale.
    assert_eq!(shard.prepare(&tx(4), reads(1, "k")), blocked_by(3));
    shard.commit(&tx(3));
    assert_eq!(conflict(shard.prepare(&tx(4), reads(1, "k"))), ConflictCause::Key { key: "k".to_owned() });
    assert_eq!(shard.node.shard_status().pending, []);
}

#[test]
fn a_released_key_goes_to_the_first_waiter_in_its_decider_from_version_6() {
    for (number, version, queues) in [(0, RESTARTS, true), (0, RESTARTS - 1, false), (1, RESTARTS, false)] {
        let shard = Shard::new(number);
        shard.control(&ControlEntry::Version(version));
        let prepare = |number| shard.prepare(&tx(number), writes("k", ""));
        assert_eq!([1, 2].map(prepare), [YES, blocked_by(1)]);
        shard.commit(&tx(1));
        assert_eq!(shard.prepare(&tx(9), writes("other", "")), YES);
        if !queues {
            assert_eq!(prepare(3), YES);
            continue;
        }
        assert_eq!([3, 4, 3, 2].map(prepare), [blocked_by(2), blocked_by(3), blocked_by(2), YES]);
        shard.abort(&tx(3));
        assert_eq!(prepare(4), blocked_by(2));
        shard.commit(&tx(2));
        assert_eq!(prepare(4), YES);
    }
}

#[test]
fn a_similar_delta_waits_and_a_commit_outlasts_the_begin_window() {
    let (shard, x, y) = (Shard::new(1), [1.0, 0.0, 0.0, 0.0], [0.0, 1.0, 0.0, 0.0]);
    assert_eq!(shard.prepare(&tx(1), Part::Write(with_delta(Some(0), "a", &x))), YES);
    assert_eq!(shard.prepare(&tx(2), Part::Write(with_delta(Some(0), "b", &x))), blocked_by(1));
    assert_eq!(shard.write(with_delta(Some(0), "c", &x)), locked(None));
    assert_eq!(shard.prepare(&tx(3), Part::Write(with_delta(Some(0), "d", &y))), YES);
    shard.commit(&tx(1));
    let similar = conflict(shard.prepare(&tx(2), Part::Write(with_delta(Some(0), "b", &x))));
    assert_matches!(similar, ConflictCause::Delta { .. });

    // An auto-commit never conflicts, so its delta does not wait.
    for _ in 0..BEGIN_WINDOW {
        assert_eq!(shard.write(with_delta(None, "e", &y)), None);
    }
    assert_eq!(height(&shard.commit(&tx(3))), BEGIN_WINDOW + 2);
}

#[test]
fn a_new_contract_needs_the_whole_shard_and_is_not_starved() {
    let shard = Shard::new(1);
    let mut contract = Contract::default();
    contract.insert(Rule::new("short", "v", Subject::Step, Shape::MaxStep { limit: 1.0 }).unwrap()).unwrap();
    let install = contract.to_changeset().unwrap();
    let long =
        |length| Part::Write(single(Operation::Embed { key: "v".to_owned(), vector: delta(&[length, 0.0]) }));

    assert_eq!(shard.prepare(&tx(1), long(5.0)), YES);
    assert_eq!(shard.write(install.clone()), locked(None));
    assert_eq!(shard.prepare(&tx(2), Part::Write(install.clone())), blocked_by(1));
    let later = Tx::new(tx(3).id, [0, 1], u64::MAX);
    assert_eq!(shard.prepare(&later, writes("other", "")), blocked_by(2));
    assert_eq!(height(&shard.commit(&tx(1))), 1);

    assert_eq!(shard.prepare(&tx(2), Part::Write(install)), YES);
    assert_eq!(shard.write(single(put("other", ""))), locked(None));
    shard.commit(&tx(2));
    let broken = shard.prepare(&tx(4), long(50.0));
    assert_matches!(broken, StepOutcome::Ended(Outcome::Aborted(Refusal::Contract(_))));

    assert_eq!(shard.prepare(&tx(5), Part::Exclusive), YES);
    assert_eq!(shard.prepare(&later, writes("other", "")), blocked_by(5));
    shard.abort(&tx(5));
    assert_eq!(shard.prepare(&later, writes("other", "")), YES);
    shard.node.chain().verify_full().unwrap();
}

#[test]
fn a_duplicate_addition_is_left_out_of_the_commit_as_it_was_voted() {
    let shard = Shard::new(1);
    let add = |key| Addition::new(key, delta(&[1.0, 0.0])).deduplicate(true);
    assert_eq!(shard.write(Changeset::addition(Some(Height(0)), add("old")).unwrap()), None);
    for (number, keys, applied) in [(1, &["old"][..], &[false][..]), (2, &["old", "new"], &[false, true])] {
        let steps = keys.iter().map(|&key| add(key).into()).collect();
        shard.prepare(&tx(number), Part::new(Some(Height(0)), [].into(), steps, None).unwrap());
        assert_eq!(shard.write(single(put("old", ""))), locked(Some("old")));
        let StepOutcome::Ended(Outcome::Committed { receipt, merges, .. }) = shard.commit(&tx(number)) else {
            panic!("not committed")
        };
        assert_eq!(receipt.height.0, u64::from(number));
        assert_eq!(merges.iter().map(|merge| merge.applied).collect::<Vec<_>>(), applied);
    }
    for key in ["old", "new"] {
        assert_eq!(shard.node.chain().get_embedding(key).unwrap(), Some(delta(&[1.0, 0.0])));
    }
    shard.node.chain().verify_full().unwrap();
}

#[test]
fn a_shard_refuses_more_pending_transactions_than_its_limit() {
    let shard = Shard::new(1);
    let numbered = |number: usize| Tx::new(TxId((number as u128).to_be_bytes()), [0, 1], 1);
    for number in 0..MAX_PENDING {
        assert_eq!(shard.prepare(&numbered(number), reads(0, "k")), YES);
    }
    assert_eq!(shard.prepare(&tx(1), reads(0, "k")), aborted(AbortCause::Overloaded));
    shard.abort(&numbered(0));
    assert_eq!(shard.prepare(&tx(2), reads(0, "k")), YES);
}
