//! Chooses which queued changesets go into the next block.
//!
//! Two changesets can share a block if neither writes a key that the other reads or writes, so their order does not
//! matter, and their caller-supplied deltas do not conflict. Auto-commits can always share a block because they are
//! applied in order, unless they write the codebook or the contract. Additions to one key can share a block too,
//! because they merge. If two cannot share a block, one waits for another. This is only scheduling: `apply` validates
//! every changeset regardless.

use std::collections::{BTreeMap, BTreeSet};

use tensor_kernels::{KernelError, independent_set};

use crate::delta::conflict_detector::DeltaConflictDetector;
use crate::model::changeset::Changeset;
use crate::model::operation::{MAX_BLOCK_BYTES, Operation};

/// What a block may hold.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BatchLimits {
    pub(crate) changesets: usize,
    pub(crate) transactions: usize,
}

/// Positions of the waiting changesets that share the next block, ascending. The first one, which has waited longest,
/// is always among them, so that none waits for ever; and none overtakes another one that has a key in common with it,
/// unless both only add to that key.
pub(crate) fn choose(
    waiting: &[&Changeset],
    limits: BatchLimits,
    detector: &DeltaConflictDetector,
) -> Result<Vec<usize>, KernelError> {
    let rows = apart_by_keys(&waiting[..count_fitting(waiting, limits)]);
    let conflicts = delta_conflicts(waiting, &rows, detector)?;
    if conflicts.is_empty() {
        return Ok(rows);
    }
    let count = rows.len() as u32; // at most 1,000
    let (earliest, most) = (earliest_first(count, &conflicts), fewest_conflicts_first(count, conflicts));
    let chosen = if most.len() > earliest.len() { most } else { earliest };
    Ok(chosen.into_iter().map(|at| rows[at as usize]).collect())
}

/// How many of the waiting changesets, from the first on, can share the next block. None overtakes another.
pub(crate) fn count_in_order(
    waiting: &[&Changeset],
    limits: BatchLimits,
    detector: &DeltaConflictDetector,
) -> Result<usize, KernelError> {
    let rows = apart_by_keys(&waiting[..count_fitting(waiting, limits)]);
    let count = rows.iter().enumerate().take_while(|&(at, &row)| at == row).count();
    let conflicts = delta_conflicts(waiting, &rows[..count], detector)?;
    Ok(conflicts.iter().map(|&(_, later)| later as usize).min().unwrap_or(count))
}

/// The pairs (earlier, later) of positions in `rows` whose supplied deltas conflict, ascending.
fn delta_conflicts(
    waiting: &[&Changeset],
    rows: &[usize],
    detector: &DeltaConflictDetector,
) -> Result<Vec<(u32, u32)>, KernelError> {
    // Only what began at a height can be rejected for its delta, and one of another dimension is rejected for that.
    let compared = |(at, &row): (u32, &usize)| {
        let delta = waiting[row].begin_height().and(waiting[row].supplied_delta());
        delta.filter(|delta| delta.dim() == detector.dim()).map(|delta| (at, delta))
    };
    let (at, deltas): (Vec<_>, Vec<_>) = (0..).zip(rows).filter_map(compared).unzip();
    let conflicts = detector.conflicts_within(&deltas)?.into_iter();
    Ok(conflicts.map(|(earlier, later)| (at[earlier as usize], at[later as usize])).collect())
}

/// Takes each row that conflicts with none taken before it.
fn earliest_first(count: u32, conflicts: &[(u32, u32)]) -> Vec<u32> {
    let mut left_out = BTreeSet::new();
    for (earlier, later) in conflicts {
        if !left_out.contains(earlier) {
            left_out.insert(*later);
        }
    }
    (0..count).filter(|row| !left_out.contains(row)).collect()
}

/// Takes the first row, and an independent set of those that do not conflict with it.
fn fewest_conflicts_first(count: u32, mut conflicts: Vec<(u32, u32)>) -> Vec<u32> {
    let excluded: BTreeSet<u32> = conflicts.iter().filter(|pair| pair.0 == 0).map(|pair| pair.1).collect();
    conflicts.retain(|(earlier, later)| !excluded.contains(earlier) && !excluded.contains(later));
    // A row that is paired with itself is never taken.
    conflicts.extend(excluded.into_iter().map(|row| (row, row)));
    independent_set(count, &conflicts)
}

/// How many of the queued changesets, taken in order, fit in one block. It is at least one.
fn count_fitting(waiting: &[&Changeset], limits: BatchLimits) -> usize {
    let (mut transactions, mut bytes) = (0, 0);
    let fits = |changeset: &&&Changeset| {
        transactions += changeset.transactions().len();
        bytes += changeset.block_len();
        transactions <= limits.transactions && bytes <= MAX_BLOCK_BYTES
    };
    let count = waiting.iter().take(limits.changesets).take_while(fits).count();
    count.max(waiting.len().min(1))
}

/// Those before a changeset that have a key in common with it.
#[derive(Debug, Clone, Copy)]
struct Sharers {
    /// Whether one of them writes the key.
    write: bool,
    /// Whether all of them are auto-commits that are chosen.
    chosen_auto_commits: bool,
    /// Whether all of them are chosen and only add to the key.
    chosen_additions: bool,
}

/// What a changeset does with a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Access {
    Read,
    Add,
    Write,
}

fn accesses(changeset: &Changeset) -> impl Iterator<Item = (&str, Access)> {
    let writes = changeset.operations().map(|(operation, addition)| {
        (operation.key(), if addition.is_some() { Access::Add } else { Access::Write })
    });
    changeset.reads().iter().map(|key| (key.as_str(), Access::Read)).chain(writes)
}

/// Whether it is an auto-commit that may share a block with any other such. Not so a codebook, a contract or a
/// collection: of two the second follows the first, and has to see it.
fn goes_in_order(changeset: &Changeset) -> bool {
    changeset.begin_height().is_none() && !changeset.transactions().iter().any(Operation::is_for_all_shards)
}

/// Positions of those that no earlier one keeps from going by a key.
fn apart_by_keys(waiting: &[&Changeset]) -> Vec<usize> {
    if waiting.iter().copied().all(goes_in_order) {
        return (0..waiting.len()).collect();
    }
    let mut seen = BTreeMap::<&str, Sharers>::new();
    let mut rows = Vec::with_capacity(waiting.len());
    for (row, changeset) in waiting.iter().enumerate() {
        let is_auto_commit = goes_in_order(changeset);
        let can_share = |sharers: &Sharers, access| match access {
            _ if is_auto_commit && sharers.chosen_auto_commits => true,
            Access::Read => !sharers.write,
            Access::Add => sharers.chosen_additions,
            Access::Write => false,
        };
        let goes = accesses(changeset)
            .all(|(key, access)| seen.get(key).is_none_or(|sharers| can_share(sharers, access)));
        if goes {
            rows.push(row);
        }
        for (key, access) in accesses(changeset) {
            let nobody = Sharers { write: false, chosen_auto_commits: true, chosen_additions: true };
            let sharers = seen.entry(key).or_insert(nobody);
            sharers.write |= access != Access::Read;
            sharers.chosen_auto_commits &= is_auto_commit && goes;
            sharers.chosen_additions &= access == Access::Add && goes;
        }
    }
    rows
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::addition::Addition;
    use crate::primitives::ids::Height;
    use proptest::prelude::*;
    use tensor_kernels::{DeltaVector, Kernels, SparseVec, Thresholds};

    const LIMITS: BatchLimits = BatchLimits { changesets: 1_000, transactions: 1_000 };

    fn changeset(begin: Option<u64>, reads: &[&str], writes: &[&str], delta: Option<&[f32]>) -> Changeset {
        let delete = |key: &&str| Operation::Delete { key: (*key).to_owned() };
        let delta =
            delta.map(|dense| DeltaVector::from_sparse(&SparseVec::from_dense(dense).unwrap()).unwrap());
        let reads = reads.iter().map(|key| (*key).to_owned()).collect();
        Changeset::new(begin.map(Height), reads, writes.iter().map(delete).collect(), delta).unwrap()
    }

    fn detector() -> DeltaConflictDetector {
        DeltaConflictDetector::new(Kernels::scalar().unwrap(), Thresholds::default(), 2)
    }

    fn chosen(waiting: &[Changeset], limits: BatchLimits) -> Vec<usize> {
        choose(&waiting.iter().collect::<Vec<_>>(), limits, &detector()).unwrap()
    }

    #[test]
    fn writers_and_readers_of_one_key_go_apart_and_readers_go_together() {
        let write = changeset(Some(0), &[], &["k"], None);
        let read = changeset(Some(0), &["k"], &["a"], None);
        let also_read = changeset(Some(0), &["k"], &["b"], None);
        assert_eq!(chosen(&[write.clone(), write.clone()], LIMITS), [0]);
        assert_eq!(chosen(&[write.clone(), read.clone()], LIMITS), [0]);
        assert_eq!(chosen(&[read.clone(), write], LIMITS), [0]);
        assert_eq!(chosen(&[read, also_read], LIMITS), [0, 1]);
    }

    #[test]
    fn the_first_is_taken_even_where_more_could_go_without_it() {
        let both = changeset(Some(0), &[], &["a", "b"], None);
        let (a, b) = (changeset(Some(0), &[], &["a"], None), changeset(None, &[], &["b"], None));
        assert_eq!(chosen(&[both, a, b], LIMITS), [0]);
    }

    #[test]
    fn nobody_overtakes_one_who_waits_with_a_key_in_common() {
        let write = |keys: &[&str]| changeset(Some(0), &[], keys, None);
        assert_eq!(
            chosen(&[write(&["a"]), write(&["a", "b"]), write(&["b"]), write(&["c"])], LIMITS),
            [0, 3]
        );
        let read = changeset(Some(0), &["a", "b"], &["c"], None);
        assert_eq!(chosen(&[write(&["a"]), read, write(&["b"]), write(&["d"])], LIMITS), [0, 3]);
    }

    #[test]
    fn writes_that_are_based_on_no_state_go_together_unless_one_is_kept_between_them() {
        let (free, based) = (changeset(None, &[], &["k"], None), changeset(Some(0), &[], &["k"], None));
        let many = vec![free.clone(); 1_000];
        assert_eq!(chosen(&many, LIMITS).len(), 1_000);
        assert_eq!(chosen(&[free.clone(), based.clone(), free.clone()], LIMITS), [0]);
        assert_eq!(chosen(&[based, free.clone(), free], LIMITS), [0]);
        for key in [crate::CODEBOOK_KEY, crate::contract::CONTRACT_KEY] {
            let record = changeset(None, &[], &[key], None);
            assert_eq!(chosen(&[record.clone(), record], LIMITS), [0], "the second has to see the first");
        }
    }

    #[test]
    fn conflicting_deltas_get_separate_blocks_and_auto_commits_are_exempt() {
        let with = |begin, key: &str, delta: &[f32]| changeset(begin, &[], &[key], Some(delta));
        let rows = [
            with(Some(0), "a", &[1.0, 0.0]),
            with(Some(0), "b", &[2.0, 0.0]),
            with(Some(0), "c", &[0.0, 1.0]),
        ];
        assert_eq!(chosen(&rows, LIMITS), [0, 2]);
        let auto = [with(None, "a", &[1.0, 0.0]), with(None, "b", &[2.0, 0.0])];
        assert_eq!(chosen(&auto, LIMITS), [0, 1]);
        // The second is left out, so it stands in nobody's way.
        let chain = [
            with(Some(0), "a", &[1.0, 0.0]),
            with(Some(0), "b", &[1.0, 1.0]),
            with(Some(0), "c", &[0.0, 1.0]),
        ];
        assert_eq!(chosen(&chain, LIMITS), [0, 2]);
        let wide = with(Some(0), "d", &[1.0, 0.0, 0.0]);
        assert_eq!(chosen(&[rows[0].clone(), wide.clone(), wide, rows[2].clone()], LIMITS), [0, 1, 3]);
    }

    #[test]
    fn one_delta_gives_way_to_several_unless_it_is_the_first() {
        let with = |key: &str, delta: &[f32]| changeset(Some(0), &[], &[key], Some(delta));
        let (both, x, y) = (with("both", &[1.0, 1.0]), with("x", &[1.0, 0.0]), with("y", &[0.0, 1.0]));
        let first = changeset(None, &[], &["first"], None);
        assert_eq!(chosen(&[first.clone(), both.clone(), x.clone(), y.clone()], LIMITS), [0, 2, 3]);
        assert_eq!(count_in_order(&[&first, &both, &x, &y], LIMITS, &detector()), Ok(2));
        assert_eq!(chosen(&[first, both.clone(), x.clone()], LIMITS), [0, 1], "no gain");
        assert_eq!(chosen(&[both, x, y], LIMITS), [0]);
    }

    #[test]
    fn additions_to_one_key_share_a_block_that_has_room_for_their_results() {
        let add = |begin: Option<u64>, dim| {
            Changeset::addition(begin.map(Height), Addition::new("k", DeltaVector::zero(dim))).unwrap()
        };
        let (based, free) = (add(Some(0), 2), add(None, 2));
        assert_eq!(chosen(&[based.clone(), free.clone(), based.clone()], LIMITS), [0, 1, 2]);
        let (read, write) = (changeset(Some(0), &["k"], &["a"], None), changeset(None, &[], &["k"], None));
        assert_eq!(chosen(&[based.clone(), read, based.clone()], LIMITS), [0]);
        assert_eq!(chosen(&[write, free, based], LIMITS), [0, 1]);
        assert_eq!(chosen(&vec![add(None, 100_000); 4], LIMITS), [0, 1, 2]);
    }

    #[test]
    fn what_is_chosen_fits_a_block() {
        let rows: Vec<_> = ["a", "b", "c", "d"].map(|key| changeset(None, &[], &[key], None)).to_vec();
        assert_eq!(chosen(&rows, BatchLimits { transactions: 3, ..LIMITS }), [0, 1, 2]);
        assert_eq!(chosen(&rows, BatchLimits { changesets: 2, ..LIMITS }), [0, 1]);
        assert_eq!(chosen(&[], LIMITS), [0; 0]);
        let big = |key: &str| {
            Changeset::single(Operation::Put { key: key.to_owned(), data: vec![0; 400_000] }).unwrap()
        };
        assert_eq!(chosen(&[big("a"), big("b"), big("c")], LIMITS), [0, 1]);
    }

    proptest! {
        #[test]
        fn those_are_chosen_that_no_earlier_one_shares_a_written_key_with(
            rows in proptest::collection::vec(("[a-e]{0,3}", "[a-e]{1,3}"), 1..12),
        ) {
            let split = |text: &str| text.split("").filter(|c| !c.is_empty()).map(str::to_owned).collect::<Vec<_>>();
            let rows: Vec<_> = rows.iter().map(|(reads, writes)| {
                let (reads, writes) = (split(reads), split(writes));
                let writes: Vec<&str> = writes.iter().map(String::as_str).collect();
                changeset(Some(0), &reads.iter().map(String::as_str).collect::<Vec<_>>(), &writes, None)
            }).collect();
            let chosen = chosen(&rows, LIMITS);
            let conflict = |a: &Changeset, b: &Changeset| {
                let writes = a.writes();
                !writes.is_disjoint(&b.writes()) || b.reads().iter().any(|key| writes.contains(key.as_str()))
            };
            for (row, changeset) in rows.iter().enumerate() {
                let waits = rows[..row].iter().any(|earlier| conflict(earlier, changeset) || conflict(changeset, earlier));
                prop_assert_eq!(chosen.contains(&row), !waits);
            }
        }
    }
}
