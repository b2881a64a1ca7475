//! Change-point detection in a series of errors.
//!
//! Binary segmentation cuts the series into segments of different means. The lasting change is the start of the final
//! run of segments that all differ from the first one in the same direction.

use std::cmp::Ordering;
use std::ops::Range;

const MIN_SEGMENT: usize = 8;
const MIN_SHIFT: f64 = 0.01;
/// Real series are autocorrelated, so that in a long one even a trivial shift is many standard errors.
const MIN_DEVIATIONS: f64 = 0.5;
/// High, because the best of all possible cuts is tested.
const MIN_STANDARD_ERRORS: f64 = 6.0;
/// Bounds the work at this many passes over the series.
const MAX_DEPTH: u32 = 16;
/// A steady trend is a change at every step; each costs a segmentation.
const MAX_CHANGES: usize = 32;

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Change {
    /// The first value at the new level.
    pub(super) index: usize,
    pub(super) before: f64,
    pub(super) after: f64,
}

/// The first lasting change, then the first one of the values from there on, and so on. The `after` of each is the mean
/// up to the next.
pub(super) fn lasting_changes(values: &[f64]) -> Vec<Change> {
    let (mut changes, mut start) = (Vec::<Change>::new(), 0);
    while changes.len() < MAX_CHANGES
        && let Some(change) = lasting_change(&values[start..])
    {
        if let Some(last) = changes.last_mut() {
            last.after = PrefixSums::of(&values[start..]).moments(0..change.index).mean;
        }
        start += change.index;
        changes.push(Change { index: start, ..change });
    }
    changes
}

pub(super) fn lasting_change(values: &[f64]) -> Option<Change> {
    let sums = PrefixSums::of(values);
    let mut segments = Vec::new();
    sums.segment(0..values.len(), MAX_DEPTH, &mut segments);
    let (first, later) = segments.split_first()?;
    let initial = sums.moments(first.clone());
    let direction = |segment: &Range<usize>| initial.shift_to(sums.moments(segment.clone()));
    let last = direction(later.last()?)?;
    let index = later.iter().rev().take_while(|segment| direction(segment) == Some(last)).last()?.start;
    Some(Change { index, before: initial.mean, after: sums.moments(index..values.len()).mean })
}

/// For each prefix, the sum of its values and of their squares.
struct PrefixSums(Vec<(f64, f64)>);

impl PrefixSums {
    fn of(values: &[f64]) -> Self {
        let sums = values.iter().scan((0.0, 0.0), |sums, value| {
            *sums = (sums.0 + value, sums.1 + value * value);
            Some(*sums)
        });
        Self(std::iter::once((0.0, 0.0)).chain(sums).collect())
    }

    #[expect(clippy::cast_precision_loss, reason = "a count far below 2^53")]
    fn moments(&self, range: Range<usize>) -> Moments {
        let (count, start, end) = (range.len() as f64, self.0[range.start], self.0[range.end]);
        let mean = (end.0 - start.0) / count;
        Moments { count, mean, variance: ((end.1 - start.1) / count - mean * mean).max(0.0) }
    }

    /// Appends the segments of `range` in order. Of the significant cuts, it takes the least-squares one.
    fn segment(&self, range: Range<usize>, depth: u32, segments: &mut Vec<Range<usize>>) {
        let cuts = range.start + MIN_SEGMENT..=range.end.saturating_sub(MIN_SEGMENT);
        let gains = cuts.filter_map(|cut| {
            let (left, right) = (self.moments(range.start..cut), self.moments(cut..range.end));
            let shift = right.mean - left.mean;
            left.shift_to(right).map(|_| (cut, left.count * right.count * shift * shift))
        });
        match gains.max_by(|a, b| a.1.total_cmp(&b.1)) {
            Some((cut, _)) if depth > 0 => {
                self.segment(range.start..cut, depth - 1, segments);
                self.segment(cut..range.end, depth - 1, segments);
            }
            _ => segments.push(range),
        }
    }
}

#[derive(Clone, Copy)]
struct Moments {
    count: f64,
    mean: f64,
    variance: f64,
}

impl Moments {
    /// The direction in which the mean moves from `self` to `other`, if the shift is significant.
    fn shift_to(self, other: Self) -> Option<Ordering> {
        let pooled = (self.count * self.variance + other.count * other.variance) / (self.count + other.count);
        // Welch's term keeps one outlier from making a short segment significant. The pooled one does the same for a
        // short segment whose variance is small by chance.
        let squared_error = self.variance.max(pooled) / self.count + other.variance.max(pooled) / other.count;
        let least =
            MIN_SHIFT.max(MIN_DEVIATIONS * pooled.sqrt()).max(MIN_STANDARD_ERRORS * squared_error.sqrt());
        ((other.mean - self.mean).abs() >= least).then(|| other.mean.total_cmp(&self.mean))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The change in runs of (length, level), with uniform noise of ±0.1.
    fn found(seed: u64, runs: &[(usize, f64)]) -> Option<usize> {
        let mut state = seed;
        let levels = runs.iter().flat_map(|&(length, level)| std::iter::repeat_n(level, length));
        let noisy = levels.map(|level| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            level + (f64::from((state >> 48) as u16) / 65_535.0 - 0.5) * 0.2
        });
        lasting_change(&noisy.collect::<Vec<_>>()).map(|change| change.index)
    }

    #[test]
    fn a_lasting_change_is_located() {
        let cases: [(&[(usize, f64)], usize); 7] = [
            (&[(700, 0.3), (300, 0.45)], 700),
            (&[(700, 0.6), (300, 0.3)], 700),
            (&[(12, 0.3), (2_000, 0.8)], 12),
            (&[(2_000, 0.3), (12, 0.8)], 2_000),
            // The first of two, although the second is larger.
            (&[(300, 0.2), (300, 0.35), (300, 0.9)], 300),
            // An earlier burst, and a partial recovery.
            (&[(300, 0.2), (50, 0.9), (300, 0.2), (300, 0.6)], 650),
            (&[(300, 0.2), (300, 0.9), (300, 0.5)], 300),
        ];
        for (runs, expected) in cases {
            for seed in 0..20 {
                let index = found(seed, runs);
                assert!(index.is_some_and(|at| at.abs_diff(expected) <= 10), "{runs:?}, {seed}: {index:?}");
            }
        }
    }

    #[test]
    fn an_early_change_hides_no_later_one() {
        for last in [0.55, 0.9] {
            let runs = [(10, 0.3), (31, 0.7), (20, last)].map(|(length, level)| vec![level; length]);
            let changes = lasting_changes(&runs.concat());
            let found = changes
                .iter()
                .map(|change| (change.index, format!("{:.2} {:.2}", change.before, change.after)));
            assert_eq!(
                Vec::from_iter(found),
                [(10, "0.30 0.70".to_owned()), (41, format!("0.70 {last:.2}"))]
            );
        }
        assert_eq!(lasting_changes(&[0.3; 500]), []);
    }

    #[test]
    fn noise_bursts_and_outliers_are_not_changes() {
        let cases: [&[(usize, f64)]; 7] = [
            &[],
            &[(7, 0.1), (7, 0.9)],
            &[(3_000, 0.5)],
            &[(400, 0.2), (100, 0.9), (400, 0.2)],
            &[(800, 0.2), (100, 0.9), (30, 0.2)],
            &[(2_000, 0.2), (1, 50.0)],
            &[(1, 0.9), (2_000, 0.2)],
        ];
        for runs in cases {
            for seed in 0..20 {
                assert_eq!(found(seed, runs), None, "{runs:?}, {seed}");
            }
        }
        assert_eq!(lasting_change(&[0.3; 500]), None);
    }
}
