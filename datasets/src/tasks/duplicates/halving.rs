//! Decides from samples whether some rows have too many pairs for one join.
//!
//! For an exact join, that decides only the time. An approximate one holds all its pairs, and its answer depends on which
//! rows it gets. So no rule here may look at the budget or the threads.

use xxhash_rust::xxh3::xxh3_64;

use super::joiner::Joiner;

/// So many rows are joined at once, however many pairs they have.
const SMALL_BLOCK: usize = if cfg!(test) { 4 } else { 256 };
/// With about this many pairs for each row, listing them costs more than preparing the rows for two joins.
const CROWDED_PAIRS_PER_ROW: usize = if cfg!(test) { 1 } else { 32 };
/// The pairs that an approximate join may hold for each row of the table, and in any case.
const HELD_PAIRS_PER_ROW: f64 = 0.6;
const MIN_HELD_PAIRS: f64 = 30_000.0;
/// A first sample has this many rows for the square root of their number.
const SAMPLE_FACTOR: usize = 4;
/// If that has pairs, so many rows are compared with all others.
const PROBES: usize = 128;
/// If a smaller share of the rows would be dropped, halving them multiplies the time.
const MIN_DROPPED_SHARE: f64 = 0.4;

pub(super) fn should_halve<J: Joiner>(
    joiner: &mut J,
    some: &[u32],
    table_rows: usize,
) -> Result<bool, J::Error> {
    if some.len() <= SMALL_BLOCK {
        return Ok(false);
    }
    let held_pairs = held_pairs(table_rows);
    Ok(is_crowded(joiner, some)?
        || joiner.approximates(some.len())
            && estimate_pairs(joiner, some)? > held_pairs / 2.0
            && are_mostly_copies(joiner, some, held_pairs)?)
}

/// The pairs that one approximate join may find in a table of so many rows.
pub(super) fn held_pairs(table_rows: usize) -> f64 {
    (HELD_PAIRS_PER_ROW * table_rows as f64).max(MIN_HELD_PAIRS)
}

fn is_crowded<J: Joiner>(joiner: &mut J, some: &[u32]) -> Result<bool, J::Error> {
    let mut pairs = 0;
    joiner.pairs_among(0.0, &spread_sample(some, some.len().isqrt()), None, &mut |_, _, _| pairs += 1)?;
    // Each pair of the sample stands for as many pairs as there are rows.
    Ok(pairs >= CROWDED_PAIRS_PER_ROW)
}

/// Its sample may have neighbouring rows, since the frames of a video are like no others.
fn estimate_pairs<J: Joiner>(joiner: &mut J, some: &[u32]) -> Result<f64, J::Error> {
    let one_in = (some.len().isqrt() / SAMPLE_FACTOR).max(1) as u64;
    let sample = Vec::from_iter(some.iter().copied().filter(|&row| hash(row).is_multiple_of(one_in)));
    let mut pairs = 0;
    if !sample.is_empty() {
        joiner
            .exact_pairs_between(&sample, &sample, &mut |left, right, _| pairs += u64::from(left < right))?;
    }
    Ok((pairs * one_in * one_in) as f64)
}

/// Whether the rows have more than `held_pairs`, and many of them would be dropped.
fn are_mostly_copies<J: Joiner>(joiner: &mut J, some: &[u32], held_pairs: f64) -> Result<bool, J::Error> {
    let probes = spread_sample(some, some.len().div_ceil(PROBES));
    let mut partners = vec![0.0; probes.len()];
    joiner.exact_pairs_between(&probes, some, &mut |probe, row, _| {
        partners[probes.partition_point(|&other| (other as usize) < probe)] += f64::from(probe != row);
    })?;

    let mean = |of: fn(f64) -> f64| partners.iter().copied().map(of).sum::<f64>() / probes.len() as f64;
    let pairs = some.len() as f64 * mean(|partners| partners / 2.0);
    Ok(pairs > held_pairs && mean(|partners| partners / (partners + 1.0)) >= MIN_DROPPED_SHARE)
}

/// One row from each stretch of so many, at an offset that no period in the file follows.
pub(super) fn spread_sample(rows: &[u32], stretch: usize) -> Vec<u32> {
    rows.chunks(stretch).map(|rows| rows[(hash(rows[0]) % rows.len() as u64) as usize]).collect()
}

fn hash(row: u32) -> u64 {
    xxh3_64(&row.to_le_bytes())
}

#[cfg(test)]
mod tests {
    use std::cmp::Ordering;
    use std::convert::Infallible;

    use foldhash::HashMap;

    use super::super::found::Duplicates;
    use super::super::joiner::{Link, Pair};
    use super::*;

    const ROWS: usize = 60_000;

    /// Pairs the rows of each group.
    struct Grouped<'a> {
        group_of: &'a dyn Fn(u32) -> u32,
        /// The greatest difference between the numbers of two rows in a pair.
        reach: u32,
        /// Of any join that may be approximate.
        most_pairs: usize,
    }

    impl Grouped<'_> {
        fn join(&self, left: &[u32], right: Option<&[u32]>, pair: &mut Pair<'_>) -> usize {
            let mut groups = HashMap::<u32, Vec<u32>>::default();
            for &row in right.unwrap_or(left) {
                groups.entry((self.group_of)(row)).or_default().push(row);
            }

            let mut pairs = 0;
            for &row in left {
                let group = groups.get(&(self.group_of)(row)).into_iter().flatten();
                let is_partner =
                    |&&other: &&u32| (right.is_some() || other > row) && other.abs_diff(row) <= self.reach;
                for &other in group.filter(is_partner) {
                    pair(row as usize, other as usize, 1.0);
                    pairs += 1;
                }
            }
            pairs
        }
    }

    impl Joiner for Grouped<'_> {
        type Error = Infallible;

        fn pairs_among(
            &mut self,
            share: f64,
            left: &[u32],
            right: Option<&[u32]>,
            pair: &mut Pair<'_>,
        ) -> Result<(), Infallible> {
            let pairs = self.join(left, right, pair);
            if share > 0.0 {
                self.most_pairs = self.most_pairs.max(pairs);
            }
            Ok(())
        }

        fn links_among(&mut self, rows: &[u32], link: &mut Link<'_>) -> Result<(), Infallible> {
            self.pairs_among(1.0, rows, None, &mut |left, right, _| link(left, right))
        }

        fn set_copies_aside(&mut self, _: &mut Vec<u32>, _: usize) -> Result<Vec<(u32, u32)>, Infallible> {
            Ok(Vec::new())
        }

        fn nearest_first(&self, a: f64, b: f64) -> Ordering {
            b.total_cmp(&a)
        }

        fn approximates(&self, _rows: usize) -> bool {
            true
        }
    }

    #[test]
    fn the_pairs_of_a_join_follow_the_rows_for_groups_of_any_size() {
        for size in [1, 2, 3, 10, 40, 300, 5_000] {
            let groups = ROWS as u32 / size;
            let adjacent = |row| row / size;
            let scattered = |row| row % groups;
            for group_of in [&adjacent as &dyn Fn(u32) -> u32, &scattered] {
                for chains in [false, true] {
                    let mut joiner = Grouped { group_of, reach: u32::MAX, most_pairs: 0 };
                    let mut found = Duplicates::new(ROWS).unwrap();
                    let Ok(()) = found.add_or_chain(&mut joiner, (0..ROWS as u32).collect(), chains);

                    assert_eq!(ROWS - found.removed().count(), groups as usize);
                    assert!(joiner.most_pairs <= ROWS, "groups of {size}: {} pairs", joiner.most_pairs);
                }
            }
        }
    }

    #[test]
    fn a_chain_is_whole_if_its_rows_reach_only_their_neighbours() {
        for (size, reach) in [(12, 1), (60, 2), (300, 7), (600, 40)] {
            let mut joiner = Grouped { group_of: &|row| row / size, reach, most_pairs: 0 };
            let mut found = Duplicates::new(ROWS).unwrap();
            let Ok(()) = found.add_or_chain(&mut joiner, (0..ROWS as u32).collect(), true);

            let first_of_group = |row: usize| row - row % size as usize;
            assert!((0..ROWS).all(|row| found.kept_for(row) == first_of_group(row)), "groups of {size}");
            assert!(joiner.most_pairs <= ROWS, "groups of {size}: {} pairs", joiner.most_pairs);
        }
    }
}
