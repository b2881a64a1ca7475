//! Training, installing and showing codebooks.

use std::fmt;

use serde::{Deserialize, Serialize};
use tensor_chain::codebooks::{self, TrainOptions};
use tensor_chain::{CodebookError, GlobalCodebook};

use super::receipt::Receipt;
use super::scope::{Errors, Scanned, Scope, VectorKind};
use super::search::MetricName;

/// Body of `PUT /v1/codebook`: the entries of a codebook.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct CodebookFile {
    /// How the nearest entry is found: cosine (default) or l2.
    #[serde(default)]
    pub metric: MetricName,
    /// One vector of the chain's dimension per entry.
    pub centroids: Vec<Vec<f32>>,
}

impl From<&GlobalCodebook> for CodebookFile {
    fn from(codebook: &GlobalCodebook) -> Self {
        let centroids = codebook.iter().map(|entry| entry.centroid.to_vec()).collect();
        Self { metric: codebook.metric().into(), centroids }
    }
}

impl TryFrom<CodebookFile> for GlobalCodebook {
    type Error = CodebookError;

    fn try_from(file: CodebookFile) -> Result<Self, CodebookError> {
        Self::from_centroids(file.centroids)?.with_metric(file.metric.into())
    }
}

/// Response of `PUT /v1/codebook`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Installed {
    /// The block that holds the codebook. It applies from the next one on.
    #[serde(flatten)]
    pub receipt: Receipt,
    /// Its epoch.
    pub epoch: u64,
}

impl Installed {
    /// Combines the two.
    #[must_use]
    pub const fn new(receipt: Receipt, epoch: u64) -> Self {
        Self { receipt, epoch }
    }
}

impl fmt::Display for Installed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "installed as epoch {} in {}", self.epoch, self.receipt)
    }
}

/// Body of `POST /v1/codebook/train`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct TrainQuery {
    /// Number of entries. The codebook has fewer if fewer vectors are distinct.
    pub k: usize,
    /// First block. Default 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<u64>,
    /// Last block. Default: the tip.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<u64>,
    /// Only keys with this prefix, or the transactions or blocks that write one.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub prefix: String,
    /// Default: keys or deltas, whichever the range's last vectors mostly are, and blocks if it has neither.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<VectorKind>,
    /// Cosine (default) or l2.
    #[serde(default)]
    pub metric: MetricName,
    /// Seed of the sample and of the first centroids. Default 42.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seed: Option<u64>,
    /// Maximum k-means iterations, at most 1,000. Default 100.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_rounds: Option<usize>,
    /// Also install the codebook.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub install: bool,
}

impl TrainQuery {
    /// Asks for `k` entries with the default options, without installing them.
    #[must_use]
    pub fn new(k: usize, Scope { from, to, prefix, kind }: Scope) -> Self {
        Self {
            k,
            from,
            to,
            prefix,
            kind,
            metric: MetricName::Cosine,
            seed: None,
            max_rounds: None,
            install: false,
        }
    }

    /// Returns the vectors to train on.
    #[must_use]
    pub fn scope(&self) -> codebooks::Scope {
        (&Scope::new(self.from, self.to, &self.prefix, self.kind)).into()
    }

    /// Returns the options, with their defaults filled in.
    #[must_use]
    pub fn options(&self) -> TrainOptions {
        let mut options = TrainOptions::new(self.k);
        options.metric = self.metric.into();
        options.seed = self.seed.unwrap_or(options.seed);
        options.max_rounds = self.max_rounds.unwrap_or(options.max_rounds);
        options
    }
}

/// Response of `POST /v1/codebook/train`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Trained {
    /// The codebook, as `PUT /v1/codebook` takes it.
    pub codebook: CodebookFile,
    /// The part of the history that it was trained on. Omitted for the rows of a file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scanned: Option<Scanned>,
    /// Number of vectors found.
    pub vectors: u64,
    /// How many of them k-means ran on.
    pub sampled: u64,
    /// Number of k-means iterations.
    pub rounds: usize,
    /// Whether the last iteration changed no assignment.
    pub converged: bool,
    /// Mean error of the sampled vectors.
    pub mean_error: f64,
    /// Where the codebook was installed. Omitted if it was not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub installed: Option<Installed>,
}

impl From<&codebooks::Trained> for Trained {
    fn from(trained: &codebooks::Trained) -> Self {
        let codebooks::Trained { vectors, sampled, rounds, converged, mean_error, .. } = *trained;
        let (codebook, scanned) = ((&trained.codebook).into(), trained.scanned.clone().map(Into::into));
        Self { codebook, scanned, vectors, sampled, rounds, converged, mean_error, installed: None }
    }
}

impl fmt::Display for Trained {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { codebook, scanned, vectors, sampled, rounds, converged, mean_error, installed } = self;
        write!(f, "trained {} entries on ", codebook.centroids.len())?;
        if sampled < vectors {
            write!(f, "{sampled} of ")?;
        }
        match scanned {
            Some(scanned) => write!(f, "{vectors} {scanned}")?,
            None => write!(f, "{vectors} rows")?,
        }
        let end = if *converged { "converged" } else { "stopped" };
        write!(f, "\n{end} after {rounds} rounds; mean error {mean_error:.4}")?;
        installed.iter().try_for_each(|installed| write!(f, "\n{installed}"))
    }
}

/// Response of `GET /v1/codebook`: the installed codebook and its use.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Codebook {
    /// Its epoch.
    pub epoch: u64,
    /// Height of the block that installed it.
    pub installed_at: u64,
    /// Dimension of the entries.
    pub dim: usize,
    /// How the nearest entry is found.
    pub metric: MetricName,
    /// The vectors that were compared with it, which may be older than the codebook.
    pub scanned: Scanned,
    /// All of them together.
    #[serde(flatten)]
    pub errors: Errors,
    /// The entries, by id.
    pub entries: Vec<CodebookEntry>,
}

/// An entry of the installed codebook.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct CodebookEntry {
    /// Its index: the code of the vectors that are nearest to it.
    pub id: u16,
    /// Those vectors.
    #[serde(flatten)]
    pub errors: Errors,
    /// Its components.
    pub centroid: Vec<f32>,
}

impl From<codebooks::Usage> for Codebook {
    fn from(
        codebooks::Usage { codebook, installed_at, scanned, entries, errors, .. }: codebooks::Usage,
    ) -> Self {
        let entries = codebook.iter().zip(entries).map(|(entry, errors)| CodebookEntry {
            id: entry.id,
            errors: errors.into(),
            centroid: entry.centroid.to_vec(),
        });
        Self {
            epoch: codebook.epoch(),
            installed_at: installed_at.0,
            dim: codebook.dimension(),
            metric: codebook.metric().into(),
            scanned: scanned.into(),
            errors: errors.into(),
            entries: entries.collect(),
        }
    }
}

impl fmt::Display for Codebook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { epoch, installed_at, dim, metric, scanned, errors, entries } = self;
        let metric = match metric {
            MetricName::Cosine => "cosine",
            MetricName::Dot => "dot",
            MetricName::L2 => "l2",
        };
        write!(f, "epoch {epoch}, installed in block {installed_at}: ")?;
        write!(f, "{} entries of dimension {dim}, metric {metric}", entries.len())?;
        write!(f, "\n{scanned}: {errors}\n   entry  {}", Errors::HEADING)?;
        entries.iter().try_for_each(|entry| write!(f, "\n{:>8}  {}", entry.id, entry.errors.columns()))
    }
}
