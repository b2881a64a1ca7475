//! Which rows a scan visits, and in which order.

use std::ops::Range;

use crate::types::SearchRows;

/// Some rows of a corpus, in ascending order. A scan counts them by *position*, from 0.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Picks<'a> {
    Span { first: usize, len: usize },
    Listed(&'a [u32]),
}

impl<'a> Picks<'a> {
    /// All of this many rows.
    pub(crate) const fn all(len: usize) -> Self {
        Self::Span { first: 0, len }
    }

    pub(super) const fn len(self) -> usize {
        match self {
            Self::Span { len, .. } => len,
            Self::Listed(rows) => rows.len(),
        }
    }

    /// The row at a position.
    #[inline(always)]
    pub(super) fn row(self, position: usize) -> usize {
        match self {
            Self::Span { first, .. } => first + position,
            Self::Listed(rows) => rows[position] as usize,
        }
    }

    /// Those at some positions, of which the last may not exist.
    pub(super) fn part(self, positions: Range<usize>) -> Self {
        let Range { start, end } = positions.start..positions.end.min(self.len());
        match self {
            Self::Span { first, .. } => Self::Span { first: first + start, len: end - start },
            Self::Listed(rows) => Self::Listed(&rows[start..end]),
        }
    }

    pub(super) fn iter(self) -> impl ExactSizeIterator<Item = usize> + use<'a> {
        (0..self.len()).map(move |position| self.row(position))
    }
}

/// `0..len` in an order of which every beginning is spread evenly, in runs of `run` consecutive numbers.
///
/// Rows often come sorted or grouped. In this order the first ones are a fair sample, so floors rise as they do on
/// shuffled rows. The runs are a step apart that is near the golden section of their number, and coprime to it.
pub(super) fn spread(len: usize, run: usize) -> impl Iterator<Item = usize> {
    let runs = len.div_ceil(run);
    let golden = (runs as f64 * 0.618_034).round() as usize;
    let step = (golden..runs).find(|&step| greatest_common_divisor(step, runs) == 1).unwrap_or(1);
    let starts = std::iter::successors(Some(0), move |&at| Some((at + step) % runs.max(1))).take(runs);
    starts.flat_map(move |at| at * run..((at + 1) * run).min(len))
}

/// The row with this index in an endless sample. Steps of the golden ratio do not fall in with a period of the data.
pub(super) fn sample(rows: SearchRows<'_>, index: usize) -> usize {
    let fraction = u64::from((index as u32).wrapping_mul(0x9e37_79b9));
    ((fraction * rows.rows() as u64) >> 32) as usize
}

/// The median of at least one value.
pub(super) fn median(mut values: Vec<f64>) -> f64 {
    let middle = values.len() / 2;
    *values.select_nth_unstable_by(middle, f64::total_cmp).1
}

const fn greatest_common_divisor(a: usize, b: usize) -> usize {
    if b == 0 { a } else { greatest_common_divisor(b, a % b) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_spread_order_has_every_number_once() {
        for (len, run) in (0..200).flat_map(|len| [1, 2, 7].map(|run| (len, run))) {
            let mut order: Vec<usize> = spread(len, run).collect();
            order.sort_unstable();
            assert!(order.into_iter().eq(0..len), "{len} in runs of {run}");
        }
    }

    #[test]
    fn the_first_forty_reach_every_tenth() {
        for len in [100, 1_000, 1_563, 4_096, 31_250] {
            let mut tenths = [false; 10];
            spread(len, 1).take(40).for_each(|at| tenths[at * 10 / len] = true);
            assert_eq!(tenths, [true; 10], "{len}");
        }
    }
}
