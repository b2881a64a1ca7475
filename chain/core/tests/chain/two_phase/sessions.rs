//! One session on every shard, and transactions that are applied once in it.

use std::assert_matches;

use tensor_chain::replicated::WriteOutcome;

use super::*;

fn open_session(shard: &Shard, offset: u64) -> u64 {
    match shard.control(&ControlEntry::Session { offset }) {
        ControlOutcome::Session { client } => client,
        other => panic!("{other:?}"),
    }
}

fn request(client: u64, sequence: u64, part: &Part, started_ms: u64) -> Tx {
    let request = SessionRequest { client, sequence };
    let mut tx = Tx::new(TxId::of_request(request, [part, part]), [0, 1], started_ms);
    tx.session = Some(request);
    tx
}

#[test]
fn ids_ascend_whatever_the_offsets_and_only_other_shards_adopt_them() {
    let [first, second] = [0, 1].map(Shard::new);
    let ids = [u64::MAX, u64::MAX, 0, 77].map(|offset| open_session(&first, offset));
    assert!(ids.is_sorted_by(|a, b| a < b) && ids[0] >= 1 << 52 && ids[3] < 1 << 53, "{ids:?}");
    assert_eq!(
        [7, ids[0], ids[3], ids[3] + 1].map(|id| first.node.has_issued(id)),
        [false, true, true, false]
    );

    let write = |shard: &Shard, client| {
        shard.write_in(Some(SessionRequest { client, sequence: 1 }), single(put("k", "")))
    };
    assert_eq!(write(&first, ids[3] + 1), WriteOutcome::SessionExpired);
    let adopted = write(&second, ids[0]);
    assert_matches!(adopted, WriteOutcome::Committed { .. });
    assert_eq!(write(&second, ids[0]), adopted);
}

#[test]
fn a_retry_is_not_applied_again_after_the_shards_forgot_the_transaction() {
    let (shards, part) = ([0, 1].map(Shard::new), writes("k", "once"));
    let client = open_session(&shards[0], 0);
    for shard in &shards {
        let (first, retry) = (request(client, 1, &part, 1), request(client, 1, &part, 2));
        assert_eq!(shard.prepare(&first, part.clone()), YES);
        let committed = shard.commit(&first);
        shard.step(Step::Forget { ids: vec![first.id] });
        assert_eq!(shard.node.ended(first.id).unwrap(), None);
        assert_eq!(shard.prepare(&retry, part.clone()), committed);
        assert_eq!(shard.abort(&retry), committed);

        let other = writes("k", "other");
        assert_eq!(shard.prepare(&request(client, 1, &other, 3), other), aborted(AbortCause::SequenceReused));
        assert_eq!(shard.commit(&retry), committed);
        assert_eq!(shard.node.chain().height(), Height(1));
    }
    let unknown = request(client + 1, 1, &part, 4);
    assert_eq!(shards[0].prepare(&unknown, part), aborted(AbortCause::SessionExpired));
}

#[test]
fn a_locked_write_keeps_its_sequence_number_and_a_retry_is_answered_despite_a_lock() {
    let shard = Shard::new(0);
    let session = Some(SessionRequest { client: open_session(&shard, 0), sequence: 1 });
    let write = || shard.write_in(session, single(put("k", "plain")));
    shard.prepare(&tx(1), writes("k", "first"));
    assert_eq!(refusal_of(&write()), locked(Some("k")));
    shard.commit(&tx(1));
    let committed = write();
    assert_eq!(shard.get("k").as_deref(), Some("plain"));
    shard.prepare(&tx(2), writes("k", "second"));
    assert_eq!(write(), committed);
}
