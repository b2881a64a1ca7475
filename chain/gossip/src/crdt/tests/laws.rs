//! Properties of random histories on three replicas, with deltas lost, repeated and reordered.

use proptest::prelude::*;
use proptest::sample::Index;
use proptest::test_runner::RngSeed;
use tensor_chain::encoding::{Decode, Encode};
use tensor_tests::allocation::peak_bytes;

use super::*;
use crate::merkle::Position;

#[derive(Debug, Clone)]
enum Step {
    Write(Operation),
    Receive(Index),
}

type History = Vec<(usize, Step)>;

fn history_of(write: impl Strategy<Value = Operation> + 'static) -> impl Strategy<Value = History> {
    let step = prop_oneof![
        4 => write.prop_map(Step::Write),
        1 => Just(Step::Write(Operation::Delete)),
        4 => any::<Index>().prop_map(Step::Receive),
    ];
    prop::collection::vec((0..3_usize, step), 0..40)
}

fn history() -> impl Strategy<Value = History> {
    let add = any::<i64>().prop_map(Operation::Add).boxed();
    let set = any::<u8>().prop_map(|byte| Operation::Set(vec![byte])).boxed();
    let append = any::<u8>().prop_map(|byte| Operation::Append(vec![byte])).boxed();
    let version = (-1.0..1.0_f32, 0..3_u8, "[a-d]")
        .prop_map(|(x, confidence, citation)| pattern(&[x, 0.5], f64::from(confidence) / 2.0, &[&citation]));
    let version = prop_oneof![3 => version, 1 => Just(Operation::Resolve { keep: None })].boxed();
    let any_type = prop_oneof![add.clone(), set.clone(), append.clone(), version.clone()];
    prop_oneof![
        history_of(add),
        history_of(set),
        history_of(append),
        history_of(version),
        history_of(any_type)
    ]
}

/// Plays `history` and adds its deltas to `deltas`.
fn play(history: &History, replicas: &mut [Replica; 3], deltas: &mut Vec<Entry>) {
    for (at, step) in history {
        match step {
            Step::Write(operation) => deltas.extend(replicas[*at].try_write(operation)),
            Step::Receive(which) if !deltas.is_empty() => drop(replicas[*at].entry.join(which.get(deltas))),
            Step::Receive(_) => {}
        }
    }
}

fn states(history: &History) -> [Entry; 3] {
    let mut replicas = replicas();
    play(history, &mut replicas, &mut Vec::new());
    replicas.map(|replica| replica.entry)
}

fn joined<'a>(entries: impl IntoIterator<Item = &'a Entry>) -> Entry {
    entries.into_iter().fold(Entry::default(), |mut sum, entry| {
        let before = sum.clone();
        assert_eq!(sum.join(entry), sum != before);
        sum
    })
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(29), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn the_join_is_commutative_associative_and_idempotent_on_bytes(one in history(), other in history()) {
        let ([a, b, c], [forged, ..]) = (states(&one), states(&other));
        // `forged` uses the same dots for other updates.
        for c in [&c, &forged] {
            prop_assert_eq!(joined([&a, c]).to_bytes(), joined([c, &a]).to_bytes());
            prop_assert_eq!(joined([&a, &b, c]).to_bytes(), joined([&a, &joined([&b, c])]).to_bytes());
            prop_assert_eq!(joined([c, c]).to_bytes(), c.to_bytes());
            let all = joined([&a, &b, c]);
            prop_assert_eq!(Entry::from_bytes(&all.to_bytes()), Ok(all));
        }
    }

    #[test]
    fn deltas_parts_and_whole_states_give_the_same_entry(history in history(), max_bytes in 100..400_usize) {
        let (mut replicas, mut deltas) = (replicas(), Vec::new());
        play(&history, &mut replicas, &mut deltas);
        let all = joined(replicas.iter().map(|replica| &replica.entry));
        prop_assert_eq!(&joined(deltas.iter().rev()), &all);
        let parts = all.split(max_bytes);
        prop_assert!(parts.iter().all(|part| part.to_bytes().len() <= max_bytes));
        prop_assert_eq!(&joined(&parts), &all);
        let known = &replicas[0].entry;
        prop_assert_eq!(&joined([known, &all.missing_from(known)]), &all);
        prop_assert!(known.missing_from(&all).is_empty());
    }

    #[test]
    fn without_deletions_no_addition_item_or_citation_is_lost(mut history in history()) {
        history.retain(|(_, step)| !matches!(step, Step::Write(Operation::Delete)));
        let (mut replicas, mut deltas) = (replicas(), Vec::new());
        let (mut sum, mut appended, mut cited) = (0, 0, std::collections::BTreeSet::new());
        for step in history {
            let before = deltas.len();
            play(&vec![step.clone()], &mut replicas, &mut deltas);
            match step.1 {
                _ if deltas.len() == before => {}
                Step::Write(Operation::Add(amount)) => sum += i128::from(amount),
                Step::Write(Operation::Append(_)) => appended += 1,
                Step::Write(Operation::Pattern { citations, .. }) => cited.extend(citations),
                _ => {}
            }
        }
        let all = joined(&deltas);
        prop_assert_eq!(all.value_of(Kind::Counter).unwrap_or(Value::Counter(0)), Value::Counter(sum));
        prop_assert_eq!(all.live(Kind::Log).count(), appended);
        prop_assert_eq!(all.pattern().map_or(Vec::new(), |pattern| pattern.citations), Vec::from_iter(cited));
    }

    #[test]
    fn collecting_tombstones_changes_no_outcome(before in history(), after in history()) {
        let outcome = |collectors: usize| {
            let (mut replicas, mut old, mut new) = (replicas(), Vec::new(), Vec::new());
            play(&before, &mut replicas, &mut old);
            let agreed = joined(&old);
            let checkpoint: Frontier = agreed.dots().collect();
            for (i, replica) in replicas.iter_mut().enumerate() {
                replica.entry = agreed.clone();
                if i < collectors {
                    replica.entry.collect(&checkpoint);
                    assert!(!replica.entry.has_tombstones());
                }
            }
            play(&after, &mut replicas, &mut new);
            let late: Vec<_> = old.into_iter().chain(new).map(|delta| delta.above(&checkpoint)).collect();
            let mut entry = joined(late.iter().chain([&replicas[0].entry]));
            entry.collect(&entry.dots().collect());
            entry
        };
        prop_assert_eq!(outcome(1), outcome(0));
        prop_assert_eq!(outcome(3), outcome(0));
    }

    #[test]
    fn damaged_bytes_are_refused_or_canonical_within_an_allocation_bound(
        history in history(),
        damage in prop::collection::vec(any::<(Index, u8)>(), 1..4),
        noise in prop::collection::vec(any::<u8>(), 0..24),
    ) {
        let entry = joined(&states(&history));
        for mut bytes in [entry.to_bytes(), entry.dots().collect::<Frontier>().to_bytes(), Position::of_key("k").to_bytes()] {
            for (at, byte) in &damage {
                *at.get_mut(&mut bytes) = *byte;
            }
            for bytes in [&bytes[..], &bytes[..bytes.len() / 2], &noise] {
                check_decoder::<Entry>(bytes);
                check_decoder::<Frontier>(bytes);
                check_decoder::<Position>(bytes);
            }
        }
    }
}

fn check_decoder<T: Decode + Encode>(bytes: &[u8]) {
    assert!(peak_bytes(|| vec![0_u8; 64]).1 >= 64, "the counting allocator is not installed");
    let (decoded, peak) = peak_bytes(|| T::from_bytes(bytes));
    assert!(peak <= 1_024 + 32 * bytes.len(), "{peak} bytes allocated for {}", bytes.len());
    assert!(decoded.ok().is_none_or(|decoded| decoded.to_bytes() == bytes));
}
