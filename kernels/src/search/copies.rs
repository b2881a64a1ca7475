//! Finds large groups of equal rows, such as rows of zeros. No filter can tell them apart, but ties go to the lower
//! row, so all but the first `k` of a group can be left out of a search.

use crate::coding::sample;
use crate::types::{Cancellation, RowMask, SearchRows, SearchSpec};

/// A group that has a hundredth of the rows is nearly always drawn three times.
const SAMPLE_ROWS: usize = 512;
const MIN_DRAWS: usize = 3;

/// The rows of each group, in ascending order.
#[derive(Debug)]
pub(super) struct Copies(Vec<Vec<u32>>);

impl Copies {
    /// Reads only a sample, unless that has such a group.
    pub(super) fn find(rows: SearchRows<'_>, cancellation: &Cancellation) -> Option<Self> {
        let drawn = (0..SAMPLE_ROWS.min(rows.rows() / 16)).map(|index| sample::nth(rows.rows(), index));
        let mut drawn: Vec<_> = drawn.map(|row| (hash(rows.stored(row)), row)).collect();
        drawn.sort_unstable();
        // The middle of a row tells it from most others, and is one cache line.
        let middle =
            |row| hash(rows.stored(row).chunks(64).nth(rows.stored(row).len() / 128).unwrap_or_default());
        let groups = drawn
            .chunk_by(|a, b| a.0 == b.0 && rows.are_identical(a.1, b.1))
            .filter(|group| group.len() >= MIN_DRAWS);
        let samples: Vec<_> = groups.map(|group| (middle(group[0].1), group[0].1)).collect();
        let mut groups = vec![Vec::new(); samples.len()];
        for row in (0..rows.rows()).take_while(|_| !samples.is_empty() && !cancellation.is_cancelled()) {
            let own = middle(row);
            if let Some(group) =
                samples.iter().position(|&(middle, other)| middle == own && rows.are_identical(row, other))
            {
                groups[group].push(row as u32);
            }
        }
        (!cancellation.is_cancelled()).then_some(Self(groups))
    }

    /// The rows that the search allows, without the surplus copies; `None` if there are hardly any.
    pub(super) fn thinned(&self, rows: usize, spec: &SearchSpec<'_>) -> Option<RowMask> {
        let k =
            spec.goal.k.filter(|&k| self.0.iter().any(|group| group.len().saturating_sub(k) > rows / 512))?;
        let mut mask = spec.only.cloned().unwrap_or_else(|| RowMask::from_fn(rows, |_| true));
        for group in &self.0 {
            group
                .iter()
                .filter(|&&row| spec.allows(row as usize))
                .skip(k)
                .for_each(|&row| mask.forbid(row as usize));
        }
        Some(mask)
    }
}

/// It ignores the sign bits, so that zeros of both signs are alike.
fn hash(bytes: &[u8]) -> u32 {
    let words = bytes.as_chunks().0.iter().map(|&word| u32::from_le_bytes(word) & 0x7FFF_7FFF);
    words
        .zip(0_u32..)
        .fold(0, |sum, (word, at)| sum.wrapping_add((word ^ word >> 15).wrapping_mul(at << 1 | 1)))
}
