//! What each type does, by example.

use std::assert_matches;

use tensor_chain::encoding::{Decode, Encode};

use super::Operation::{Add, Append, Delete, Resolve, Set};
use super::*;

fn log_text(replica: &Replica) -> String {
    let Some(Value::Log(items)) = replica.value() else { panic!("no log") };
    String::from_utf8(items.into_iter().flat_map(|item| item.value).collect()).unwrap()
}

#[test]
fn a_counter_takes_the_latest_share_of_each_replica() {
    let [mut a, mut b] = replicas();
    b.entry.join(&a.write(Add(3)));
    a.write(Add(2));
    b.write(Add(7));
    sync(&mut a, &mut b);
    assert_eq!(a.value(), Some(Value::Counter(12)));
    a.write(Add(-11));
    assert_eq!(a.value(), Some(Value::Counter(1)));
}

#[test]
fn a_counter_goes_beyond_64_bits() {
    let [mut a] = replicas();
    (0..4).for_each(|_| drop(a.write(Add(i64::MIN))));
    assert_eq!(a.value(), Some(Value::Counter(-(1 << 65))));
}

#[test]
fn deleting_a_counter_spares_concurrent_additions() {
    let [mut a, mut b] = replicas();
    b.entry.join(&a.write(Add(5)));
    b.write(Delete);
    assert_eq!(b.value(), None);
    a.write(Add(2));
    sync(&mut a, &mut b);
    assert_eq!(a.value(), Some(Value::Counter(2)));
}

#[test]
fn a_counter_restarts_while_only_some_have_collected_its_tombstone() {
    for writer_collected in [false, true] {
        let [mut a, mut b] = replicas();
        let delayed = a.write(Add(5));
        a.write(Delete);
        sync(&mut a, &mut b);
        let checkpoint = a.entry.dots().collect();
        let collector = if writer_collected { &mut a.entry } else { &mut b.entry };
        assert!(!collector.collect(&delayed.dots().collect()), "that checkpoint is before the deletion");
        assert!(collector.collect(&checkpoint) && collector.is_empty());
        assert!(delayed.above(&checkpoint).is_empty());
        a.write(Add(1));
        sync(&mut a, &mut b);
        assert_eq!(b.value(), Some(Value::Counter(1)));
    }
}

#[test]
fn the_last_writer_of_a_register_wins_also_on_ties_and_with_a_slow_clock() {
    let [mut a, mut b] = replicas();
    a.write(Set("first".into()));
    a.write(Set("same millisecond".into()));
    assert_eq!(a.value(), Some(Value::Register("same millisecond".into())));
    b.write(Set("first".into()));
    b.write(Set("higher replica".into()));
    assert_eq!(a.entry.latest_stamp(), b.entry.latest_stamp());
    sync(&mut a, &mut b);
    assert_eq!(a.value(), Some(Value::Register("higher replica".into())));
    a.wall_ms = 0;
    b.entry.join(&a.write(Set("slow clock".into())));
    assert_eq!(b.value(), Some(Value::Register("slow clock".into())));
    a.wall_ms = 2_000;
    a.write(Set("later".into()));
    b.write(Set("earlier".into()));
    sync(&mut a, &mut b);
    assert_eq!(b.value(), Some(Value::Register("later".into())));
}

#[test]
fn a_log_has_one_causal_order_and_no_duplicates() {
    let [mut a, mut b] = replicas();
    b.wall_ms = 5_000;
    let first = a.write(Append("a".into()));
    b.write(Append("b".into()));
    b.write(Append("c".into()));
    b.entry.join(&first);
    sync(&mut a, &mut b);
    assert_eq!(log_text(&b), "abc");
    let delta = a.write(Append("d".into()));
    assert_eq!(log_text(&a), "abcd", "although its wall clock is behind");
    assert_eq!(delta.to_bytes().len(), first.to_bytes().len(), "an append does not resend the log");
}

#[test]
fn deleting_a_log_spares_an_earlier_item_that_had_not_arrived() {
    let [mut a, mut b] = replicas();
    a.write(Append("delayed".into()));
    b.entry.join(&a.write(Append("seen".into())));
    b.write(Delete);
    sync(&mut a, &mut b);
    assert_eq!(log_text(&a), "delayed");
}

#[test]
fn a_later_pattern_wins_whatever_its_confidence() {
    let [mut a, mut b] = replicas();
    b.entry.join(&a.write(pattern(&[1.0, 0.0], 0.9, &["x"])));
    b.write(pattern(&[0.0, 1.0], 0.1, &["y"]));
    let before = a.entry.pattern().unwrap();
    sync(&mut a, &mut b);
    let after = a.entry.pattern().unwrap();
    assert_eq!((after.winner.confidence, after.others.len()), (0.1, 0));
    assert_eq!(after.citations, ["x", "y"]);
    assert!(after.clock.includes(&before.clock) && !before.clock.includes(&after.clock));
    assert!(after.created == before.created && after.updated > before.updated);
}

#[test]
fn concurrent_patterns_conflict_only_if_their_vectors_differ_much() {
    for (other, conflict) in [(&[1.0, 0.7][..], false), (&[1.0, 0.8], true), (&[1.0], true)] {
        let [mut a, mut b] = replicas();
        a.write(pattern(&[1.0, 0.0], 0.9, &["x"]));
        b.write(pattern(other, 0.5, &["y"]));
        sync(&mut a, &mut b);
        let joined = a.entry.pattern().unwrap();
        assert_eq!((joined.winner.vector.values(), joined.has_conflict()), (vec![1.0, 0.0], conflict));

        let loser = joined.others[0].dot;
        b.entry.join(&a.write(Resolve { keep: Some(loser.to_string().parse().unwrap()) }));
        let resolved = b.entry.pattern().unwrap();
        assert!(resolved.winner.vector.values() == other && resolved.others.is_empty());
        assert_eq!(resolved.citations, ["x", "y"]);
        assert_eq!(b.try_write(&Resolve { keep: Some(loser) }), Err(CrdtError::NoSuchVersion(loser)));
    }
}

#[test]
fn types_created_concurrently_are_all_kept_until_a_deletion() {
    let [mut a, mut b] = replicas();
    a.write(Set("text".into()));
    b.write(Add(1));
    sync(&mut a, &mut b);
    assert_eq!(a.entry.values().collect::<Vec<_>>(), [Value::Counter(1), Value::Register("text".into())]);
    let wrong = CrdtError::WrongType { holds: Kind::Counter, wanted: Kind::Log };
    assert_eq!(a.try_write(&Append("x".into())), Err(wrong));
    a.write(Delete);
    assert!(a.write(Delete).is_empty());
    a.write(Append("x".into()));
    assert_eq!(log_text(&a), "x");
}

#[test]
fn bad_writes_are_refused_with_their_cause() {
    let [mut a] = replicas();
    let mut refusal = |operation| a.try_write(&operation).unwrap_err().to_string();
    assert_eq!(refusal(Set(vec![0; 65_537])), "the value would be 65537 bytes; the limit is 65536");
    assert!(refusal(pattern(&[1.0], f64::NAN, &[])).contains("confidence"));
    assert!(refusal(pattern(&[1.0], 1.5, &[])).contains("confidence"));
    assert!(refusal(pattern(&[1.0], 1.0, &[&"x".repeat(1_025)])).contains("a citation"));
    assert!(refusal(Resolve { keep: None }).contains("no pattern"));
    assert!(check_key("").is_err() && check_key(&"k".repeat(1_025)).is_err() && check_key("k").is_ok());
    a.write(Add(1));
    a.last.sequence -= 1;
    assert_matches!(a.try_write(&Add(1)), Err(CrdtError::OutOfSequence(_)));
}

#[test]
fn a_full_log_refuses_appends_but_still_joins() {
    let [mut a, mut b] = replicas();
    let item = Append(vec![0; MAX_VALUE_BYTES]);
    for replica in [&mut a, &mut b] {
        assert_eq!((0..20).filter(|_| replica.try_write(&item).is_ok()).count(), 15);
    }
    sync(&mut a, &mut b);
    assert_matches!(a.value(), Some(Value::Log(items)) if items.len() == 30);
}

#[test]
fn citations_united_beyond_the_limit_can_still_be_resolved() {
    let [mut a, mut b] = replicas();
    for i in 0..64 {
        a.write(pattern(&[1.0], 1.0, &[&format!("{i:a>1024}")]));
        b.write(pattern(&[-1.0], 1.0, &[&format!("{i:b>1024}")]));
    }
    assert_matches!(a.try_write(&pattern(&[1.0], 1.0, &["x"])), Err(CrdtError::TooLarge { .. }));
    sync(&mut a, &mut b);
    a.write(Resolve { keep: None });
    assert_eq!(a.entry.pattern().unwrap().citations.len(), 128);
}

#[test]
fn the_bytes_of_an_entry_never_change() {
    let (replica, stamp) = (&[0; 8][..], &[0, 0, 0xe8, 3, 0, 0, 0, 0][..]);
    let vector = &[0, 0, 0, 0, 0, 4, 1, 1, 0, 0x3c][..];
    let half = &[0, 0, 0, 0, 0, 0, 0xe0, 0x3f][..];
    for (operations, bytes) in [
        (vec![Add(-2)], [&[1, 4], replica, &[1, 1], stamp, &[3]].concat()),
        (vec![Add(-2), Delete], [&[1, 8], replica, &[1, 1, 3], replica, &[2]].concat()),
        (vec![Set("r".into())], [&[1, 5], replica, &[1], stamp, b"\x01r"].concat()),
        (vec![Append("l".into())], [&[1, 6], replica, &[1, 1], stamp, b"\x01l"].concat()),
        (
            vec![pattern(&[1.0], 0.5, &["c"])],
            [&[1, 7], replica, &[1], stamp, vector, half, stamp, b"\x01\x01c"].concat(),
        ),
    ] {
        let [mut a] = replicas();
        operations.into_iter().for_each(|operation| drop(a.write(operation)));
        assert_eq!(a.entry.to_bytes(), bytes);
        assert_eq!(Entry::from_bytes(&bytes), Ok(a.entry));
    }
}
