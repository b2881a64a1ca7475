//! Chains crowds before a join that cannot skip the pairs within a group: one of texts, of bits or of rows in batches.
//!
//! A crowd is flooded from one of its rows. A run of the rows that were reached is compared with those that were not,
//! and the run is then done, since all its other partners are in its group already. So no two reached rows are compared.

use super::halving::spread_sample;
use super::joiner::{Joiner, Link};

/// Fewer rows have too few pairs to repay any further join.
const MIN_ROWS: usize = if cfg!(test) { 8 } else { 512 };
/// A crowd repays its joins with this many rows for the square root of the table's.
const CROWD_FACTOR: usize = if cfg!(test) { 1 } else { 8 };
/// The sample has this many rows for that square root.
const SAMPLE_FACTOR: usize = 2;
/// Each round prepares the unreached rows again. A long chain would take many, and is left to the join.
const MAX_ROUNDS: usize = 6;
/// A run is at most this many times as long as the one before.
const RUN_GROWTH: usize = 32;
/// It is shorter if it would find more pairs than this for each row of the table.
const PAIRS_PER_ROW: usize = 8;

/// Links the rows of crowds, and removes those from the ascending `open` rows that need no further comparison.
pub(super) fn chain_crowds<J: Joiner>(
    joiner: &mut J,
    open: &mut Vec<u32>,
    link: &mut Link<'_>,
) -> Result<(), J::Error> {
    while open.len() >= MIN_ROWS
        && let Some(seed) = crowded_row(joiner, open)?
    {
        let before = open.len();
        flood(joiner, seed, open, link)?;
        if before - open.len() < CROWD_FACTOR * before.isqrt() / 2 {
            break;
        }
    }
    Ok(())
}

/// The row of a sample that has the most partners in it, if those stand for a crowd.
fn crowded_row<J: Joiner>(joiner: &mut J, open: &[u32]) -> Result<Option<u32>, J::Error> {
    let sample = spread_sample(open, (open.len().isqrt() / SAMPLE_FACTOR).max(1));
    let mut partners = vec![0; sample.len()];
    joiner.exact_pairs_between(&sample, &sample, &mut |row, partner, _| {
        partners[sample.partition_point(|&other| (other as usize) < row)] += usize::from(row != partner);
    })?;

    let most = partners.into_iter().zip(sample).max();
    Ok(most.filter(|&(partners, _)| partners >= CROWD_FACTOR * SAMPLE_FACTOR).map(|(_, row)| row))
}

fn flood<J: Joiner>(
    joiner: &mut J,
    seed: u32,
    open: &mut Vec<u32>,
    link: &mut Link<'_>,
) -> Result<(), J::Error> {
    let affordable_pairs = PAIRS_PER_ROW * open.len();
    open.retain(|&row| row != seed);
    let mut reached = vec![seed];
    let mut run_len = 1;

    for _ in 0..MAX_ROUNDS {
        if reached.is_empty() {
            break;
        }
        let mut run = reached.split_off(reached.len().saturating_sub(run_len));
        run.sort_unstable();

        let mut pairs = 0;
        let mut is_reached = vec![false; open.len()];
        joiner.exact_pairs_between(&run, open, &mut |_, partner, _| {
            pairs += 1;
            is_reached[open.partition_point(|&other| (other as usize) < partner)] = true;
        })?;

        let first_new = reached.len();
        let mut is_reached = is_reached.into_iter();
        reached.extend(open.extract_if(.., |_| is_reached.next() == Some(true)));
        reached[first_new..].iter().for_each(|&row| link(seed as usize, row as usize));
        run_len = match affordable_pairs.checked_div(pairs) {
            Some(growth) => run.len() * growth.clamp(1, RUN_GROWTH),
            None => reached.len(),
        };
    }

    open.append(&mut reached);
    open.sort_unstable();
    Ok(())
}
