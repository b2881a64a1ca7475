//! A node whose clock ran a year ahead and was corrected.

use super::*;

const AHEAD: u64 = NOW + 365 * 86_400_000;

fn set(store: &Store, key: &str, value: u8, now_ms: u64) {
    store.write(key, Operation::Set(vec![value]), None, now_ms).unwrap();
}

#[test]
fn new_writes_spread_and_no_increment_is_lost() {
    for restarts in [false, true] {
        let (mut store, peer) = (Store::in_memory(1), Store::in_memory(2));
        add(&peer, "visits", 100);
        store.write("visits", Operation::Add(1), None, AHEAD).unwrap();
        set(&store, "motd", 1, AHEAD);
        if restarts {
            store = Store::reopen_in_memory(&store.export().unwrap(), 3).unwrap();
        }
        set(&store, "new", 1, NOW);
        add(&store, "visits", 10);
        assert_eq!(peer.merge(entries(&store), NOW).unwrap().refused, 1, "only the register from the future");
        assert_eq!((counter(&peer, "visits"), peer.keys()), (Some(111), 2));
        assert_eq!(peer.statistics().stamp_refused_at_ms, Some(NOW));

        set(&store, "motd", 2, NOW);
        exchange(&store, &peer);
        assert_eq!(peer.get("motd").unwrap().value(), Some(Value::Register(vec![2])));
        take_checkpoint(&[&store, &peer]);
    }
}

#[test]
fn a_counter_from_the_future_does_not_move_the_receivers_clock() {
    let (store, peer) = (Store::in_memory(1), Store::in_memory(2));
    store.write("visits", Operation::Add(1), None, AHEAD).unwrap();
    exchange(&store, &peer);
    assert!(peer.committer().unwrap().clock.last().millis() <= NOW);
}

#[test]
fn a_log_keeps_its_order_and_spreads_once_it_is_written_anew() {
    let (store, peer) = (Store::in_memory(1), Store::in_memory(2));
    let append = |item, now_ms| store.write("log", Operation::Append(vec![item]), None, now_ms).unwrap();
    let items = |store: &Store| match store.get("log").unwrap().value() {
        Some(Value::Log(items)) => items.iter().map(|item| item.value[0]).collect::<Vec<_>>(),
        other => panic!("{other:?}"),
    };
    append(1, AHEAD);
    append(2, NOW);
    assert_eq!(items(&store), [1, 2]);
    store.delete("log", NOW).unwrap();
    append(1, NOW);
    append(2, NOW);
    exchange(&store, &peer);
    assert_eq!(items(&peer), [1, 2]);
}
