//! Finds large groups of equal rows, such as rows of zeros. No filter can tell them apart, but ties go to the lower
//! row, so all but the first `k` of a group can be left out of a search.

use crate::coding::sample;
use crate::types::{Cancellation, EqualRows, RowHash, RowMask, SearchRows, SearchSpec};

/// A group that has a hundredth of the rows is nearly always drawn three times.
const SAMPLE_ROWS: usize = 512;
const MIN_DRAWS: usize = 3;
/// The sample has at most one row in this many.
const MIN_ROWS_PER_DRAW: usize = 16;
/// A mask is made only if it leaves out more than one row in this many.
const MAX_ROWS_PER_COPY: usize = 512;

/// The rows of each group, in ascending order.
#[derive(Debug)]
pub(super) struct Copies(Vec<Vec<u32>>);

impl Copies {
    /// Reads only a sample, unless that has such a group. Even then it reads one cache line of most rows, where
    /// [`EqualRows`] of the whole table would read them all.
    pub(super) fn find(rows: SearchRows<'_>, cancellation: &Cancellation) -> Option<Self> {
        let frequent: Vec<_> =
            frequent_rows(rows).into_iter().map(|row| (hash_of_middle(rows, row), row)).collect();

        let mut groups = vec![Vec::new(); frequent.len()];
        for row in 0..rows.rows() {
            if frequent.is_empty() || cancellation.is_cancelled() {
                break;
            }
            let own = hash_of_middle(rows, row);
            let group =
                frequent.iter().position(|&(hash, other)| hash == own && rows.are_identical(row, other));
            if let Some(group) = group {
                groups[group].push(row as u32);
            }
        }

        if cancellation.is_cancelled() {
            return None;
        }
        Some(Self(groups))
    }

    /// The rows that the search allows, without the surplus copies; `None` if there are hardly any.
    pub(super) fn thinned(&self, rows: usize, spec: &SearchSpec<'_>) -> Option<RowMask> {
        let k = spec.goal.k?;
        let has_surplus = self.0.iter().any(|group| group.len().saturating_sub(k) > rows / MAX_ROWS_PER_COPY);
        if !has_surplus {
            return None;
        }

        let mut mask = spec.only.cloned().unwrap_or_else(|| RowMask::from_fn(rows, |_| true));
        for group in &self.0 {
            let allowed = group.iter().filter(|&&row| spec.allows(row as usize));
            for &row in allowed.skip(k) {
                mask.forbid(row as usize);
            }
        }
        Some(mask)
    }
}

/// One row of each group that a sample draws at least [`MIN_DRAWS`] times.
fn frequent_rows(rows: SearchRows<'_>) -> Vec<usize> {
    let draws = SAMPLE_ROWS.min(rows.rows() / MIN_ROWS_PER_DRAW);
    let drawn: Vec<usize> = (0..draws).map(|draw| sample::nth(rows.rows(), draw)).collect();
    let hash = |draw: usize| RowHash::of_row(rows, drawn[draw]);
    let equal = EqualRows::on_this_thread(draws, hash, |a, b| rows.are_identical(drawn[a], drawn[b]));

    let firsts = (0..draws).filter(|&draw| equal.first(draw) as usize == draw);
    firsts.filter(|&draw| equal.group(draw).len() >= MIN_DRAWS).map(|draw| drawn[draw]).collect()
}

/// The middle of a row tells it from most others, and is one cache line.
fn hash_of_middle(rows: SearchRows<'_>, row: usize) -> u32 {
    let bytes = rows.stored(row);
    let middle_line = bytes.chunks(64).nth(bytes.len() / 128);
    RowHash::of_components(rows, middle_line.unwrap_or(bytes)).finish()
}
