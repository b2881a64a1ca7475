//! Reports that compare the history with the codebook: the drift series, and the analysis of transitions.

use std::fmt;

use serde::{Deserialize, Serialize};
use tensor_chain::codebooks;

use super::scope::{Errors, Scanned};

/// Response of `GET /v1/drift/series`: the error against one codebook, over heights.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct DriftSeries {
    /// Epoch of the codebook; 0 for one that was trained for this report.
    pub epoch: u64,
    /// The vectors that were compared with it.
    pub scanned: Scanned,
    /// All of them together.
    #[serde(flatten)]
    pub errors: Errors,
    /// Ascending. Each point covers about the same number of blocks with vectors.
    pub points: Vec<DriftPoint>,
    /// The first lasting change; null if there is none. It does not depend on the number of points.
    pub change: Option<DriftChange>,
    /// Every lasting change, up to 32. Each is measured from the one before, and its `after` reaches to the next.
    #[serde(default)]
    pub changes: Vec<DriftChange>,
}

/// The errors of consecutive blocks.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct DriftPoint {
    /// First block.
    pub from: u64,
    /// Last block.
    pub to: u64,
    /// Their vectors.
    #[serde(flatten)]
    pub errors: Errors,
}

/// The height from which the mean error stays above, or stays below, its level at the start of the range.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct DriftChange {
    /// The first block at the new level.
    pub height: u64,
    /// Mean error at the initial level.
    pub before: f64,
    /// Mean error from `height` on.
    pub after: f64,
}

impl DriftSeries {
    /// Number of points if a request names none.
    pub const DEFAULT_POINTS: usize = 20;
}

impl From<codebooks::DriftSeries> for DriftSeries {
    fn from(series: codebooks::DriftSeries) -> Self {
        let point = |codebooks::DriftPoint { from, to, errors, .. }| DriftPoint {
            from: from.0,
            to: to.0,
            errors: errors.into(),
        };
        let change = |codebooks::DriftChange { height, before, after, .. }| DriftChange {
            height: height.0,
            before,
            after,
        };
        Self {
            epoch: series.epoch,
            scanned: series.scanned.into(),
            errors: series.errors.into(),
            points: series.points.into_iter().map(point).collect(),
            change: series.change.map(change),
            changes: series.changes.into_iter().map(change).collect(),
        }
    }
}

impl fmt::Display for DriftSeries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.scanned, self.errors)?;
        if self.points.is_empty() {
            return Ok(());
        }
        write!(f, "\n    from        to  {}", Errors::HEADING)?;
        for DriftPoint { from, to, errors } in &self.points {
            write!(f, "\n{from:>8}  {to:>8}  {}", errors.columns())?;
        }
        for DriftChange { height, before, after } in &self.changes {
            write!(
                f,
                "\nlasting change at height {height}: mean error {before:.4} before, {after:.4} after"
            )?;
        }
        if self.changes.is_empty() { f.write_str("\nno lasting change") } else { Ok(()) }
    }
}

/// Response of `GET /v1/codebook/analysis`. A transition is a write that replaces a key's vector with another. An
/// invalid one is counted under the first check that it fails.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Analysis {
    /// Epoch of the codebook.
    pub epoch: u64,
    /// The range and prefix.
    pub scanned: Scanned,
    /// The cosine with some entry that a valid vector must reach.
    pub min_similarity: f64,
    /// The longest valid step.
    pub max_step: f64,
    /// Number of vectors written, including each key's first.
    pub vectors: u64,
    /// Number of transitions.
    pub transitions: u64,
    /// Transitions that pass every check.
    pub valid: u64,
    /// Transitions from a vector that is near no entry.
    pub invalid_from: u64,
    /// Transitions to a vector that is near no entry.
    pub invalid_to: u64,
    /// Transitions whose step is too long.
    pub too_far: u64,
    /// Mean distance between the old and the new vector; 0 if there are no transitions.
    pub mean_step: f64,
    /// The largest such distance.
    pub longest_step: f64,
    /// Mean cosine of the old and the new vector; 0 if there are no transitions.
    pub mean_similarity: f64,
    /// The earliest invalid transitions, at most 20.
    pub first_invalid: Vec<InvalidTransition>,
    /// Percentiles of the cosine that `min_similarity` is compared with, ascending. Each transition counts with the lower
    /// cosine of its two vectors.
    #[serde(default)]
    pub similarity_percentiles: Vec<Percentile>,
    /// The highest `min_similarity` with two decimals that 99 % of the transitions reach; null if there are none.
    #[serde(default)]
    pub suggested_min_similarity: Option<f64>,
}

/// A cosine that all but a share of the transitions reach.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Percentile {
    /// That share, in percent.
    pub percent: u8,
    /// The cosine, rounded down to three decimals.
    pub similarity: f64,
}

/// A transition that failed a check.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct InvalidTransition {
    /// The key.
    pub key: String,
    /// Height of the block that wrote the new vector.
    pub height: u64,
    /// Distance between the two vectors.
    pub step: f64,
    /// The first check that failed, as a sentence.
    pub reason: String,
}

impl From<codebooks::Analysis> for Analysis {
    fn from(analysis: codebooks::Analysis) -> Self {
        let invalid = |codebooks::InvalidTransition { key, height, step, reason, .. }| InvalidTransition {
            key,
            height: height.0,
            step,
            reason: reason.to_string(),
        };
        let percentiles = analysis.similarity_percentiles.iter();
        let percentiles =
            percentiles.map(|&(percent, cosine)| Percentile { percent, similarity: cosine.to_f64() });
        Self {
            similarity_percentiles: percentiles.collect(),
            suggested_min_similarity: analysis.suggested_min_similarity().map(|cosine| cosine.to_f64()),
            epoch: analysis.epoch,
            scanned: analysis.scanned.into(),
            min_similarity: analysis.config.state_threshold.to_f64(),
            max_step: analysis.config.max_transition_magnitude.to_f64(),
            vectors: analysis.vectors,
            transitions: analysis.transitions,
            valid: analysis.valid,
            invalid_from: analysis.invalid_from,
            invalid_to: analysis.invalid_to,
            too_far: analysis.too_far,
            mean_step: analysis.mean_step,
            longest_step: analysis.max_step,
            mean_similarity: analysis.mean_similarity,
            first_invalid: analysis.first_invalid.into_iter().map(invalid).collect(),
        }
    }
}

impl fmt::Display for Analysis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { epoch, scanned, vectors, transitions, min_similarity, max_step, .. } = self;
        write!(f, "{scanned}, codebook epoch {epoch}: {vectors} vectors, {transitions} transitions")?;
        if *transitions == 0 {
            return f.write_str("\nnothing to analyze: no key's vector was replaced with another");
        }
        write!(f, "\n{:>8} valid", self.valid)?;
        write!(f, "\n{:>8} from a vector near no entry (cosine below {min_similarity})", self.invalid_from)?;
        write!(f, "\n{:>8} to such a vector", self.invalid_to)?;
        write!(f, "\n{:>8} with a step longer than {max_step}", self.too_far)?;
        let Self { mean_step, longest_step, mean_similarity, .. } = self;
        write!(f, "\nstep mean {mean_step:.4}, max {longest_step:.4}; mean cosine {mean_similarity:.4}")?;
        for (number, Percentile { percent, similarity }) in self.similarity_percentiles.iter().enumerate() {
            let before = if number == 0 { "\ncosine with the nearest entry: " } else { ", " };
            write!(f, "{before}p{percent} {similarity:.3}")?;
        }
        if let Some(suggested) = self.suggested_min_similarity {
            write!(f, "\n99 % of the transitions reach --min-similarity {suggested}")?;
        }
        self.first_invalid.iter().try_for_each(|InvalidTransition { key, height, reason, .. }| {
            write!(f, "\nblock {height}, {key:?}: {reason}")
        })
    }
}
