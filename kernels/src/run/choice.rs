//! The selector's choice between CPU and accelerator, with the estimates behind it.

use std::fmt;
use std::time::Duration;

/// How many times as fast the other side has to be before work of a size moves there.
pub(crate) const MARGIN: f64 = 1.3;

/// A workload class: an operation and kind of input that is calibrated separately.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "gpu", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "snake_case"))]
pub enum Class {
    /// Conflict classes of deltas.
    ConflictMatrix,
    /// Cosine classes of int8 rows.
    CosineBytes,
    /// Cosine classes of deltas.
    CosineDeltas,
    /// Search for few queries.
    SearchFew,
    /// Search for many queries at once.
    SearchMany,
    /// k-means on codes.
    KMeans,
    /// Pairs of sparse rows by Jaccard index.
    AllPairs,
}

impl Class {
    /// Every class.
    pub const ALL: [Self; 7] = [
        Self::ConflictMatrix,
        Self::CosineBytes,
        Self::CosineDeltas,
        Self::SearchFew,
        Self::SearchMany,
        Self::KMeans,
        Self::AllPairs,
    ];

    /// The name used in reports.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::ConflictMatrix => "conflict_matrix",
            Self::CosineBytes => "cosine_classes of bytes",
            Self::CosineDeltas => "cosine_classes of deltas",
            Self::SearchFew => "search, one query",
            Self::SearchMany => "search, 64 queries",
            Self::KMeans => "kmeans, k = 64",
            Self::AllPairs => "all_pairs by Jaccard",
        }
    }
}

/// The side chosen for a piece of work, and the estimated times of both.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Choice {
    /// The workload class.
    pub class: Class,
    /// Whether the accelerator was chosen.
    pub on_gpu: bool,
    /// Whether work of this size last ran on the accelerator.
    pub was_on_gpu: bool,
    /// The CPU's time.
    pub cpu: Duration,
    /// Accelerator: opening and compiling, if still needed.
    pub cold: Duration,
    /// Accelerator: round-trip latency of its submissions.
    pub round_trips: Duration,
    /// Sending the input.
    pub upload: Duration,
    /// Computing, and what the CPU does before and after.
    pub compute: Duration,
    /// Reading the output.
    pub download: Duration,
}

impl Choice {
    /// The accelerator's total time.
    #[must_use]
    pub fn gpu(&self) -> Duration {
        let parts = [self.cold, self.round_trips, self.upload, self.compute, self.download];
        parts.into_iter().fold(Duration::ZERO, Duration::saturating_add)
    }
}

/// Why, in plain words.
impl fmt::Display for Choice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { on_gpu, was_on_gpu, cpu, cold, round_trips, upload, compute, download, .. } = self;
        let who = if *on_gpu { "gpu" } else { "cpu" };
        write!(f, "{who}: expected {:.3?} on the GPU (", self.gpu())?;
        if !cold.is_zero() {
            write!(f, "opening {cold:.3?}, ")?;
        }
        write!(f, "round trips {round_trips:.3?}, upload {upload:.3?}, computing {compute:.3?}, ")?;
        write!(f, "download {download:.3?}) and {cpu:.3?} on the CPU")?;
        let cpu = *cpu;
        let gpu = self.gpu();
        match (on_gpu, was_on_gpu) {
            (true, true) if cpu < gpu => write!(f, "; it stays until the CPU is {MARGIN} times as fast"),
            (false, false) if gpu < cpu => write!(f, "; it stays until the GPU is {MARGIN} times as fast"),
            _ => Ok(()),
        }
    }
}
