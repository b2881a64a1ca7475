//! The metrics of sparse search.

use std::fmt;
use std::str::FromStr;

use crate::types::Metric;

/// How near two sparse rows are. Smaller is nearer for `L2`, greater for the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
#[non_exhaustive]
pub enum SparseMetric {
    /// Σ aᵢbᵢ / (‖a‖ ‖b‖); 0 if either row is empty.
    #[default]
    Cosine,
    /// Inner product Σ aᵢbᵢ.
    Dot,
    /// Euclidean distance √Σ (aᵢ − bᵢ)².
    L2,
    /// Columns stored in both rows over columns stored in either; 1 if both rows are empty. Values are ignored.
    Jaccard,
}

impl From<Metric> for SparseMetric {
    fn from(metric: Metric) -> Self {
        match metric {
            Metric::Cosine => Self::Cosine,
            Metric::Dot => Self::Dot,
            Metric::L2 => Self::L2,
        }
    }
}

impl SparseMetric {
    /// A dense metric whose scores grow in the same direction.
    pub(crate) fn order(self) -> Metric {
        if self == Self::L2 { Metric::L2 } else { Metric::Dot }
    }
}

impl fmt::Display for SparseMetric {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Cosine => "cosine",
            Self::Dot => "dot",
            Self::L2 => "l2",
            Self::Jaccard => "jaccard",
        })
    }
}

impl FromStr for SparseMetric {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let metric =
            [Self::Cosine, Self::Dot, Self::L2, Self::Jaccard].into_iter().find(|m| m.to_string() == text);
        metric.ok_or_else(|| format!("unknown metric {text:?}: expected cosine, dot, l2 or jaccard"))
    }
}
