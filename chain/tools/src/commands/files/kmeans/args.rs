//! The flags of `kmeans`.

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use serde::Serialize;
use tensor_kernels::{KMeansOptions, Metric};

use crate::commands::files::flags::InputArgs;
use crate::exit::{Exit, Failure};

/// Arguments of `kmeans`.
#[derive(Debug, Args)]
pub struct KMeansArgs {
    /// A .csv, .xlsx, .parquet, .arrow, .jsonl, .npy or other data file; a folder or a pattern of them; or - for stdin.
    pub(super) file: PathBuf,
    /// Number of clusters.
    #[arg(short, value_parser = crate::format::positive, required_unless_present = "given")]
    pub(super) k: Option<NonZeroUsize>,
    /// How to compare rows [default: l2, or cosine with --text and --sets].
    #[arg(long)]
    pub(super) metric: Option<KMeansMetric>,
    /// How to train [default: local for a large job without --init or --tolerance, or else lloyd].
    #[arg(long, conflicts_with = "predict")]
    pub(super) method: Option<Method>,
    /// With the local method, never compare all rows with all centroids in training.
    #[arg(long)]
    pub(super) no_full_round: bool,
    /// With the local method, skip the final search for each row's nearest centroid.
    #[arg(long)]
    pub(super) no_exact_labels: bool,
    /// Seed of all random choices.
    #[arg(long, value_name = "N", default_value_t = KMeansOptions::default().seed)]
    pub(super) seed: u64,
    /// Stop after this many rounds, even if the clusters still change.
    #[arg(long, value_name = "N", default_value_t = 300)]
    pub(super) max_rounds: usize,
    /// Stop Lloyd's method once a round moves the centroids this little, relative to the variance [default: 0.0001].
    #[arg(long, value_name = "X", value_parser = tolerance)]
    pub(super) tolerance: Option<f64>,
    /// Run this many times from different centroids, and keep the least inertia.
    #[arg(long, value_name = "N", default_value = "1", value_parser = crate::format::positive)]
    #[arg(conflicts_with = "given")]
    pub(super) runs: NonZeroUsize,
    /// How Lloyd's method chooses the first centroids [default: k-means++].
    #[arg(long, value_name = "METHOD", conflicts_with = "given")]
    pub(super) init: Option<Init>,
    /// Start from the centroids in this file.
    #[arg(long, value_name = "FILE", group = "given", conflicts_with = "words")]
    pub(super) start: Option<PathBuf>,
    /// Assign the rows to the centroids in this file, without training.
    #[arg(long, value_name = "FILE", group = "given", conflicts_with_all = ["max_rounds", "tolerance", "words", "standardize"])]
    pub(super) predict: Option<PathBuf>,
    /// A file with one weight for each row.
    #[arg(long, value_name = "FILE")]
    pub(super) weights: Option<PathBuf>,
    /// Write the whole result to this .csv, .tsv, .xlsx, .parquet or .jsonl file, or with - to stdout. DIR/ writes each
    /// shard of JSON Lines, Parquet or Arrow to a new folder, with the result as further columns.
    #[arg(long, value_name = "FILE")]
    pub(super) out: Option<PathBuf>,
    /// Write the centroids to this .npy, .npz, .csv, .tsv, .xlsx, .parquet or .jsonl file.
    #[arg(long, value_name = "FILE", conflicts_with = "words")]
    pub(super) centroids: Option<PathBuf>,
    /// Write a page with the sizes of the clusters, a projection and typical rows to this .html file.
    #[arg(long, value_name = "FILE")]
    pub(super) report: Option<PathBuf>,
    /// Name the clusters of vectors by the words in this column [default: in a report, the one with the most text].
    #[arg(long, value_name = "COLUMN", conflicts_with = "words")]
    pub(super) label: Option<String>,
    /// Add these columns of the input to the result, separated by commas, or `all`.
    #[arg(long, value_name = "COLUMNS", value_delimiter = ',')]
    pub(super) keep: Vec<String>,
    #[command(flatten)]
    pub(super) input: InputArgs,
}

impl KMeansArgs {
    /// The file of `--start` or `--predict`.
    pub(super) fn given(&self) -> Option<&Path> {
        self.start.as_deref().or(self.predict.as_deref())
    }

    /// The method that the flags name or imply. Without one, the shape decides.
    pub(super) fn named_method(&self) -> Option<Method> {
        let is_for_lloyd = self.init.is_some() || self.tolerance.is_some() || self.given().is_some();
        self.method.or(is_for_lloyd.then_some(Method::Lloyd))
    }

    /// The parser cannot make a flag require a certain value of another.
    pub(super) fn check(&self) -> Result<(), Failure> {
        for (flag, is_set) in
            [("--no-full-round", self.no_full_round), ("--no-exact-labels", self.no_exact_labels)]
        {
            if is_set && self.named_method() == Some(Method::Lloyd) {
                return Err(Failure::new(Exit::Usage, format!("{flag} needs --method local")));
            }
        }
        Ok(())
    }
}

fn tolerance(text: &str) -> Result<f64, &'static str> {
    text.parse().ok().filter(|x| (0.0..f64::INFINITY).contains(x)).ok_or("expected a number of at least 0")
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Method {
    /// Lloyd's algorithm: each round finds the nearest centroid of every row.
    Lloyd,
    /// A few rounds that compare a row only with nearby centroids: much faster for a large -k.
    Local,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
pub(super) enum Init {
    /// Rows that are far from each other.
    #[value(name = "k-means++")]
    PlusPlus,
    /// Random rows.
    Random,
    /// k-means++ on 16 random rows for each centroid: faster on many rows.
    Sampled,
}

#[derive(Debug, Clone, Copy, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum KMeansMetric {
    /// Ordinary k-means; `distance` is the Euclidean distance.
    #[value(alias = "euclidean")]
    L2,
    /// Spherical k-means; `distance` is 1 - cosine.
    Cosine,
}

impl From<KMeansMetric> for Metric {
    fn from(metric: KMeansMetric) -> Self {
        match metric {
            KMeansMetric::L2 => Self::L2,
            KMeansMetric::Cosine => Self::Cosine,
        }
    }
}
