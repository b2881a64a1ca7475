//! Metrics, the rows that a search wants, and the neighbours that it returns.

use std::fmt;
use std::str::FromStr;

use crate::types::Decimal;

/// How near two vectors are. Greater is nearer for `Dot` and `Cosine`, smaller for `L2`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum Metric {
    /// Inner product Σ aᵢbᵢ.
    Dot,
    /// Σ aᵢbᵢ / (‖a‖ ‖b‖); 0 where either vector is zero.
    #[default]
    Cosine,
    /// Euclidean distance √Σ (aᵢ − bᵢ)².
    L2,
}

impl Metric {
    /// Whether score `a` is that of a nearer row than score `b`.
    #[inline]
    pub(crate) fn is_nearer(self, a: f64, b: f64) -> bool {
        if self == Self::L2 { a < b } else { a > b }
    }

    /// Replaces each score of a ranked list that is better than the one before it by that one.
    ///
    /// The order is exact and the scores are rounded, so they can disagree in their last digits. Clamping parts of a
    /// list first does not change what clamping all of it gives.
    pub(crate) fn clamp_scores<'a>(self, mut scores: impl Iterator<Item = &'a mut f64>) {
        let Some(mut before) = scores.next() else { return };
        for score in scores {
            if self.is_nearer(*score, *before) {
                *score = *before;
            }
            before = score;
        }
    }

    /// [`clamp_scores`](Self::clamp_scores) for each list.
    pub(crate) fn clamp_lists(self, lists: &mut [Vec<Neighbor>]) {
        for list in lists {
            self.clamp_scores(list.iter_mut().map(|near| &mut near.score));
        }
    }
}

impl fmt::Display for Metric {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Dot => "dot",
            Self::Cosine => "cosine",
            Self::L2 => "l2",
        })
    }
}

impl FromStr for Metric {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "dot" => Ok(Self::Dot),
            "cosine" => Ok(Self::Cosine),
            "l2" => Ok(Self::L2),
            other => Err(format!("unknown metric {other:?}: expected dot, cosine or l2")),
        }
    }
}

/// Which rows a search returns for each query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wanted {
    /// The `k` nearest rows (all of them where there are fewer).
    Top(usize),
    /// Every row at least this near: score ≥ threshold for `Dot` and `Cosine`, distance ≤ threshold for `L2`.
    /// [`Kernels::search_within`](crate::Kernels::search_within) takes thresholds of any size and precision.
    Within(Decimal),
}

/// One row found by a search. Results are ordered nearest first, ties by the lower row.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Neighbor {
    /// Row of the corpus.
    pub row: u32,
    /// Dot product, cosine or distance: sums in f64 in ascending dimension, the same on every backend. Equal
    /// rows that are not zero have a cosine of exactly 1. A score that rounding would put on the wrong side of the
    /// search's threshold is replaced by the threshold, and one that it would make better than the score before it in
    /// its list by that score.
    pub score: f64,
}
