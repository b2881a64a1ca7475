//! The state of a shard across restarts and snapshots, and the bytes of its formats.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use tensor_chain::replicated::two_phase::{Ended, Pending, PendingState};
use tensor_chain::{MAX_BLOCK_BYTES, StoreOptions};

use super::*;
use crate::replicated::snapshot;

fn store(dir: &Path) -> TensorStore {
    let identity = Arc::new(Identity::from_bytes(&[1; 32]));
    TensorStore::open_replicated_with(
        dir,
        &StoreOptions::default().with_identity(identity).with_memory_shares(64),
    )
    .unwrap()
}

fn unhex(text: &str) -> Vec<u8> {
    let text = text.replace(' ', "");
    (0..text.len()).step_by(2).map(|at| u8::from_str_radix(&text[at..at + 2], 16).unwrap()).collect()
}

/// A changeset as large as a block.
fn largest() -> Changeset {
    let of = |len| {
        let puts = [500_000, len].map(|len| Operation::Put { key: "large".to_owned(), data: vec![7; len] });
        Changeset::new(None, [].into(), puts.into(), None).unwrap()
    };
    of(500_000 + MAX_BLOCK_BYTES - of(500_000).encoded_len())
}

#[test]
fn locks_waiters_and_decisions_survive_a_restart_and_a_snapshot() {
    let [first, second] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let shard = Shard::over(store(first.path()), 0);
    let map = |epoch| ControlEntry::ShardMap { epoch, map: vec![7] };
    assert_eq!(
        [1, 1, 3].map(|epoch| shard.control(&map(epoch))),
        [ControlOutcome::Done, ControlOutcome::Stale, ControlOutcome::Stale]
    );
    assert_eq!(shard.control(&ControlEntry::Shard { number: 1, count: 2 }), ControlOutcome::Stale);
    shard.prepare(&tx(1), writes("done", ""));
    let committed = shard.commit(&tx(1));
    assert_eq!(shard.prepare(&tx(2), Part::Write(largest())), YES);
    assert_eq!(shard.prepare(&tx(3), reads(1, "read")), YES);
    assert_eq!(shard.prepare(&tx(4), writes("read", "")), blocked_by(3));
    let (status, (_, bytes)) = (shard.node.shard_status(), snapshot(&shard.node));
    shard.node.close().unwrap();
    drop(shard);

    let installed = Shard::open(store(second.path()));
    installed.node.install_snapshot(bytes.as_slice(), Some(first.path())).unwrap();
    installed.index.set(100);
    for (shard, dir) in [(Shard::open(store(first.path())), &first), (installed, &second)] {
        assert_eq!(shard.node.shard_status(), status);
        assert_eq!(shard.node.shard_map(), Some((1, [7].into())));
        for key in ["large", "read"] {
            assert_eq!(shard.write(single(put(key, ""))), locked(Some(key)));
        }
        assert_eq!(shard.abort(&tx(1)), committed);
        assert_eq!(height(&shard.commit(&tx(2))), 2);
        assert_eq!(
            fs::read_to_string(dir.path().join("FORMAT")).unwrap(),
            "tensor-chain data directory, format 4\n"
        );
        assert!(!dir.path().join("identity.key").exists());
    }
}

/// Id, participants 0 and 1, start time, priority, no session.
const TX: &str = "01010101010101010101010101010101 02 0000 0100 01 00000000 00";

#[test]
fn entries_keep_their_bytes() {
    for (entry, golden) in [
        (ControlEntry::Shard { number: 1, count: 2 }, "08 0100 0200"),
        (ControlEntry::ShardMap { epoch: 3, map: vec![7] }, "09 03 0107"),
    ] {
        assert_eq!(LogEntry::from_bytes(&unhex(golden)).unwrap(), entry.into());
    }
    let (commit, abort) =
        (Decision::Commit { votes: [0, 1].into() }, Decision::Abort(AbortCause::Deadlock.into()));
    for (step, golden) in [
        (Step::Prepare { tx: tx(1), part: reads(5, "k") }, format!("00 {TX} 01 0105 01 016b")),
        (Step::Prepare { tx: tx(1), part: Part::Exclusive }, format!("00 {TX} 02")),
        (Step::Decide { tx: tx(1), decision: commit }, format!("01 {TX} 01 02 0000 0100")),
        (Step::Finish { tx: tx(1), decision: abort }, format!("02 {TX} 00 4500")),
        (Step::Forget { ids: vec![tx(1).id] }, format!("03 01 {}", &TX[..32])),
    ] {
        // The tag, the time and no stamp come first.
        let bytes = unhex(&format!("0a 09 00 {golden}"));
        let LogEntry::TwoPhase(entry) = LogEntry::from_bytes(&bytes).unwrap() else { panic!("not a step") };
        assert_eq!((entry.step(), entry.timestamp_ms()), (&step, 9));
        assert_eq!(LogEntry::from(entry).to_bytes(), bytes);
    }
}

#[test]
fn rows_keep_their_bytes() {
    let shard = Shard::new(1);
    let apply = |step: String| {
        let LogEntry::TwoPhase(entry) = LogEntry::from_bytes(&unhex(&format!("0a 09 00 {step}"))).unwrap()
        else {
            panic!("not a step")
        };
        shard.node.apply_step(shard.next(), &entry).unwrap();
        snapshot(&shard.node).1
    };
    // Each row is the length of the key, the key, the length of the value and the value.
    let has = |bytes: &[u8], row: String| {
        assert!(bytes.windows(unhex(&row).len()).any(|part| part == unhex(&row)), "{row}")
    };
    let (id, pending, ended) =
        (&TX[..32], format!("{TX} 09 01 01000000 00"), format!("{TX} 00 00 09 00 4500"));

    let bytes = apply(format!("00 {TX} 01 00 01 016b"));
    has(&bytes, format!("11000000 70 {id} 24000000 {pending} 00 00"));
    has(&bytes, format!("11000000 71 {id} 05000000 01 00 01 016b"));
    has(&bytes, "01000000 73 04000000 0100 0200".to_owned());
    assert_eq!(
        Pending::from_bytes(&unhex(&pending)).unwrap().state,
        PendingState::Prepared { locks: 1, writes: false }
    );

    let bytes = apply(format!("02 {TX} 00 4500"));
    has(&bytes, format!("19000000 65 0000000000000000 {id} 21000000 {ended}"));
    has(&bytes, format!("11000000 6f {id} 01000000 00"));
    assert_eq!(Ended::from_bytes(&unhex(&ended)).ok(), shard.node.ended(tx(1).id).unwrap());

    has(&apply(format!("03 01 {id}")), "01000000 68 08000000 0200000000000000".to_owned());
}
