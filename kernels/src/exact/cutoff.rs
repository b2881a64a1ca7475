//! The threshold of a join. Kernels compare with four decimal places; further places are decided afterwards.

use super::{Dyadic, shared_values};
use crate::types::{Decimal, KernelError, Pairs, ScoredPair, Similarity, Threshold};

/// More than the error of an f64 score: (2n + 16) · 2⁻⁵³ for rows of n < 2³² entries.
const SCORE_ERROR: f64 = 2e-6;

/// A threshold from 0.0001 to 1.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Cutoff(Threshold);

impl Cutoff {
    pub(crate) fn new(threshold: Threshold) -> Result<Self, KernelError> {
        let inverse = |n: i32| threshold.cmp_ratio(&Dyadic::integer(1), &Dyadic::integer(n));
        if inverse(10_000).is_gt() || inverse(1).is_lt() {
            let reason = "a join of sparse rows needs one from 0.0001 to 1";
            return Err(KernelError::InvalidThreshold { got: threshold.to_string(), reason });
        }
        Ok(Self(threshold))
    }

    /// A positive decimal that is at most the threshold, and close to it.
    pub(crate) fn floor(self) -> Decimal {
        if let Some(decimal) = self.0.to_decimal() {
            return decimal;
        }
        // The subtraction outweighs the roundings, which could otherwise carry it up to the next decimal.
        let ten_thousandths = (self.0.to_f64() * 1e4 - 1e-6) as i32;
        Decimal::from_ten_thousandths(ten_thousandths.max(1))
    }

    /// Corrects the rounding of scores that reach the threshold: none is below it, and equal rows score 1.
    pub(crate) fn correct_scores(self, pairs: &Pairs<'_>, found: &mut [ScoredPair]) {
        for pair in found {
            let are_equal = pair.score > 1.0 - SCORE_ERROR
                && pairs.left().row(pair.left as usize) == pairs.right().row(pair.right as usize);
            pair.score = if are_equal { 1.0 } else { pair.score.max(self.0.to_f64()) };
        }
    }

    /// Of pairs that reach the [`floor`](Self::floor), keeps those that reach the threshold.
    pub(crate) fn retain(self, pairs: &Pairs<'_>, similarity: Similarity, found: &mut Vec<ScoredPair>) {
        if self.0.to_decimal().is_some() {
            return;
        }

        found.retain(|pair| {
            let excess = pair.score - self.0.to_f64();
            if excess.abs() > SCORE_ERROR {
                return excess > 0.0;
            }

            let a = pairs.left().row(pair.left as usize);
            let b = pairs.right().row(pair.right as usize);
            match similarity {
                Similarity::Cosine => {
                    let square = |values: &[f32]| Dyadic::dot(values.iter().map(|&value| (value, value)));
                    let dot = Dyadic::dot(shared_values(a, b));
                    let norms = square(a.1) * square(b.1);
                    self.0.cmp_cosine(&dot, &norms).is_ge()
                }
                Similarity::Jaccard => {
                    let shared = shared_values(a, b).count();
                    let union = a.0.len() + b.0.len() - shared;
                    union == 0 || self.0.cmp_ratio(&Dyadic::integer(shared), &Dyadic::integer(union)).is_ge()
                }
            }
        });
    }
}
