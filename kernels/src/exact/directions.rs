//! Exact classification of a pair of dense rows by their cosine.

use std::sync::OnceLock;

use super::{CodePair, FloatPair, PairView, PositionCounts, SquaredNorm, classify, shared_values};
use crate::types::{
    ByteView, ConflictClass, ConflictPair, CosineRows, DeltaBatch, DenseView, KeyRelation, Rule, Thresholds,
};

/// Dense rows for exact classification. Norms are computed lazily, because a good filter leaves few rows to check.
pub(crate) enum Directions<'a> {
    F32 { rows: DenseView<'a>, norms: Vec<OnceLock<SquaredNorm<f64>>>, positions: Vec<u32> },
    Bytes { rows: ByteView<'a>, norms: Vec<OnceLock<SquaredNorm<u64>>> },
    Deltas { rows: &'a DeltaBatch, norms: Vec<OnceLock<SquaredNorm<u64>>> },
}

impl<'a> Directions<'a> {
    pub(crate) fn new(rows: CosineRows<'a>) -> Self {
        fn unknown<T>(rows: usize) -> Vec<OnceLock<T>> {
            std::iter::repeat_with(OnceLock::new).take(rows).collect()
        }
        let count = rows.rows();
        match rows {
            CosineRows::F32(rows) => {
                Self::F32 { rows, norms: unknown(count), positions: (0..).take(rows.dim()).collect() }
            }
            CosineRows::Bytes(rows) => Self::Bytes { rows, norms: unknown(count) },
            CosineRows::Deltas(rows) => Self::Deltas { rows, norms: unknown(count) },
        }
    }

    /// The pair i < j, unless it is orthogonal. Row numbers fit in 32 bits.
    pub(crate) fn pair(&self, i: usize, j: usize, thresholds: &Thresholds) -> Option<ConflictPair> {
        let rule = self.rule(i, j, thresholds);
        if rule == 0 {
            return None;
        }
        Some(ConflictPair {
            left: i as u32,
            right: j as u32,
            class: Rule::class_of(rule),
            rule: Rule::new(rule),
        })
    }

    /// The number of the rule that decides the pair, or 0 where it is orthogonal: rules 4, 6, 7 and 9 of
    /// [`ConflictClass`], and rule 1 for rows of zeros. Dense rows use every position, so by rule 5 all
    /// of them would conflict: it is left out.
    pub(crate) fn rule(&self, i: usize, j: usize, thresholds: &Thresholds) -> u8 {
        match self {
            Self::F32 { rows, norms, positions } => {
                let (a, b) = (rows.row(i), rows.row(j));
                let norm = |row: usize, values| *norms[row].get_or_init(|| norm_of(values));
                let (left, right) = (norm(i, a), norm(j, b));
                let has_zero_row = left.squared == 0.0 || right.squared == 0.0;
                let dot = if has_zero_row { 0.0 } else { dot(a, b) };
                let pair = FloatPair::new(dot, (left, right), (positions, a), (positions, b));
                rule_of(has_zero_row, &pair, thresholds)
            }
            Self::Bytes { rows, norms } => {
                let (a, b) = (rows.row(i), rows.row(j));
                let norm = |row: usize, codes| *norms[row].get_or_init(|| SquaredNorm::of_bytes(codes));
                let dot = a.iter().zip(b).map(|(&a, &b)| i64::from(i16::from(a) * i16::from(b))).sum();
                let pair = CodePair { dot, left: norm(i, a), right: norm(j, b), exponents: (0, 0) };
                rule_of(pair.left.squared == 0 || pair.right.squared == 0, &pair, thresholds)
            }
            Self::Deltas { rows, norms } => {
                let (a, b) = (rows.row(i), rows.row(j));
                let norm = |row: usize, codes| *norms[row].get_or_init(|| SquaredNorm::of_codes(codes));
                let dot = shared_values(a, b).map(|(a, b)| i64::from(a) * i64::from(b)).sum();
                let pair = CodePair { dot, left: norm(i, a.1), right: norm(j, b.1), exponents: (0, 0) };
                rule_of(pair.left.squared == 0 || pair.right.squared == 0, &pair, thresholds)
            }
        }
    }
}

fn rule_of(has_zero_row: bool, pair: &impl PairView, thresholds: &Thresholds) -> u8 {
    if has_zero_row {
        return 0;
    }
    // Not the real counts of positions: with these rule 5 never matches.
    let counts = PositionCounts { left: 1, right: 1, shared: 0 };
    match classify(counts, pair, || KeyRelation::Disjoint, thresholds) {
        (ConflictClass::Orthogonal, _) => 0,
        (_, rule) => rule.number(),
    }
}

/// Σ aᵢbᵢ in f64, sixteen sums side by side: [`FloatPair`] allows any order.
fn dot(a: &[f32], b: &[f32]) -> f64 {
    let mut sums = [0.0; 16];
    let (a, a_tail) = a.as_chunks::<16>();
    let (b, b_tail) = b.as_chunks::<16>();
    for (a, b) in a.iter().zip(b) {
        for (sum, (&a, &b)) in sums.iter_mut().zip(a.iter().zip(b)) {
            *sum += f64::from(a) * f64::from(b);
        }
    }

    let tail: f64 = a_tail.iter().zip(b_tail).map(|(&a, &b)| f64::from(a) * f64::from(b)).sum();
    let quarters: [f64; 4] =
        std::array::from_fn(|at| (sums[at] + sums[at + 4]) + (sums[at + 8] + sums[at + 12]));
    quarters.iter().sum::<f64>() + tail
}

fn norm_of(values: &[f32]) -> SquaredNorm<f64> {
    let squared = dot(values, values);
    SquaredNorm { squared, root: squared.sqrt() }
}
