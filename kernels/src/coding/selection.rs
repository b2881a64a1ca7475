//! Which rows a scan visits, and in which order.

use std::ops::Range;

/// Some rows of a corpus, in ascending order. A scan counts them by *position*, from 0.
#[derive(Debug, Clone, Copy)]
pub(crate) enum RowSelection<'a> {
    Span { first: usize, len: usize },
    Listed(&'a [u32]),
}

impl<'a> RowSelection<'a> {
    /// All of this many rows.
    pub(crate) const fn all(len: usize) -> Self {
        Self::Span { first: 0, len }
    }

    pub(crate) const fn len(self) -> usize {
        match self {
            Self::Span { len, .. } => len,
            Self::Listed(rows) => rows.len(),
        }
    }

    /// The row at a position.
    #[inline(always)]
    pub(crate) fn row(self, position: usize) -> usize {
        match self {
            Self::Span { first, .. } => first + position,
            Self::Listed(rows) => rows[position] as usize,
        }
    }

    /// Those at some positions, of which the last may not exist.
    pub(crate) fn part(self, positions: Range<usize>) -> Self {
        let start = positions.start;
        let end = positions.end.min(self.len());
        match self {
            Self::Span { first, .. } => Self::Span { first: first + start, len: end - start },
            Self::Listed(rows) => Self::Listed(&rows[start..end]),
        }
    }

    pub(crate) fn iter(self) -> impl ExactSizeIterator<Item = usize> + use<'a> {
        (0..self.len()).map(move |position| self.row(position))
    }
}

/// `0..len` in an order of which every beginning is spread evenly.
///
/// Rows often come sorted or grouped. In this order the first blocks are a fair sample, so cutoffs rise as they do on
/// shuffled rows. The step is near the golden section of `len`, and coprime to it.
pub(crate) fn spread(len: usize) -> impl Iterator<Item = usize> {
    let golden = (len as f64 * 0.618_034).round() as usize;
    let step = (golden..len).find(|&step| greatest_common_divisor(step, len) == 1).unwrap_or(1);
    std::iter::successors(Some(0), move |&at| Some((at + step) % len.max(1))).take(len)
}

const fn greatest_common_divisor(a: usize, b: usize) -> usize {
    if b == 0 { a } else { greatest_common_divisor(b, a % b) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_spread_order_has_every_number_once() {
        for len in 0..200 {
            let mut order: Vec<usize> = spread(len).collect();
            order.sort_unstable();
            assert!(order.into_iter().eq(0..len), "{len}");
        }
    }

    #[test]
    fn the_first_forty_reach_every_tenth() {
        for len in [100, 1_000, 1_563, 4_096, 31_250] {
            let mut tenths = [false; 10];
            spread(len).take(40).for_each(|at| tenths[at * 10 / len] = true);
            assert_eq!(tenths, [true; 10], "{len}");
        }
    }
}
