//! The metrics of all kinds of rows, and which of them each kernel takes.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;

use tensor_kernels::{BitMetric, Metric, Similarity, SparseMetric};

use crate::files::{EMBEDDING_COLUMNS, Narrowing};

/// How two rows are compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum RowMetric {
    /// A metric of vectors. Bits count as the values 0 and 1.
    Vectors(SparseMetric),
    /// The number of bits that differ.
    Hamming,
}

impl RowMetric {
    /// The metric of the dense kernels.
    #[must_use]
    pub const fn dense(self) -> Option<Metric> {
        match self {
            Self::Vectors(SparseMetric::Cosine) => Some(Metric::Cosine),
            Self::Vectors(SparseMetric::Dot) => Some(Metric::Dot),
            Self::Vectors(SparseMetric::L2) => Some(Metric::L2),
            _ => None,
        }
    }

    /// How a file is read for this metric. Only distances depend on the digits that f32 lacks.
    #[must_use]
    pub const fn narrowing(self) -> Narrowing {
        match self {
            Self::Vectors(SparseMetric::L2) => Narrowing::Keep,
            _ => Narrowing::Round,
        }
    }

    pub(super) const fn bits(self) -> Option<BitMetric> {
        match self {
            Self::Hamming => Some(BitMetric::Hamming),
            Self::Vectors(SparseMetric::Jaccard) => Some(BitMetric::Jaccard),
            Self::Vectors(_) => None,
        }
    }

    /// The measure of the sparse join.
    pub(super) const fn similarity(self) -> Option<Similarity> {
        match self {
            Self::Vectors(SparseMetric::Cosine) => Some(Similarity::Cosine),
            Self::Vectors(SparseMetric::Jaccard) => Some(Similarity::Jaccard),
            _ => None,
        }
    }

    /// Orders scores, the nearest first.
    #[must_use]
    pub fn nearest_first(self, a: f64, b: f64) -> Ordering {
        let ascending = a.partial_cmp(&b).unwrap_or(Ordering::Equal);
        if matches!(self, Self::Hamming | Self::Vectors(SparseMetric::L2)) {
            ascending
        } else {
            ascending.reverse()
        }
    }
}

/// Why rows are not dropped by the cosine unless the user has chosen it, if they come from so many named numeric columns.
#[must_use]
pub fn why_metric_is_needed(named_columns: usize) -> Option<&'static str> {
    (1..EMBEDDING_COLUMNS).contains(&named_columns).then_some(
        "a table of a few numeric columns has no default metric, because the cosine takes rows in the same \
         proportions for equal",
    )
}

impl From<SparseMetric> for RowMetric {
    fn from(metric: SparseMetric) -> Self {
        Self::Vectors(metric)
    }
}

impl fmt::Display for RowMetric {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Vectors(metric) => metric.fmt(f),
            Self::Hamming => f.pad("hamming"),
        }
    }
}

impl FromStr for RowMetric {
    type Err = <SparseMetric as FromStr>::Err;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text == "hamming" { Ok(Self::Hamming) } else { text.parse().map(Self::Vectors) }
    }
}
