//! `kmeans`: the cluster of each row, and the centroids.

use std::fmt;
use std::num::NonZeroUsize;
use std::path::PathBuf;

use clap::{Args, ValueEnum};
use serde::Serialize;
use tensor_datasets::files::write::{Cell, Column, ColumnType, FileFormat, write_matrix};
use tensor_kernels::{KMeans, KMeansOptions, Metric};

use super::destination::Destination;
use super::input::{ColumnArgs, Input};
use super::results::{IdColumn, Results, integer};
use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::format::{counted, significant};
use crate::progress::Progress;
use crate::{device, notice};

const COLUMNS: [Column; 3] = [
    Column::new("row", ColumnType::Integer),
    Column::new("cluster", ColumnType::Integer),
    Column::new("distance", ColumnType::Float),
];

/// Arguments of `kmeans`.
#[derive(Debug, Args)]
pub struct KMeansArgs {
    /// The vectors: .npy, .npz, .parquet, .csv, .tsv, .jsonl, .safetensors, .fvecs and others.
    file: PathBuf,
    /// Number of clusters.
    #[arg(short, value_parser = crate::format::positive)]
    k: NonZeroUsize,
    /// How to compare vectors.
    #[arg(long, default_value = "l2")]
    metric: KMeansMetric,
    /// Seed of the k-means++ initialisation.
    #[arg(long, value_name = "N", default_value_t = KMeansOptions::default().seed)]
    seed: u64,
    /// Stop after this many rounds, even if the clusters still change.
    #[arg(long, value_name = "N", default_value_t = 300)]
    max_rounds: usize,
    /// Write the whole result to this .csv, .tsv, .parquet or .jsonl file.
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Write the centroids to this .npy, .npz, .csv, .tsv, .parquet or .jsonl file.
    #[arg(long, value_name = "FILE")]
    centroids: Option<PathBuf>,
    #[command(flatten)]
    columns: ColumnArgs,
}

#[derive(Debug, Clone, Copy, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
enum KMeansMetric {
    /// Ordinary k-means; `distance` is the Euclidean distance.
    L2,
    /// Spherical k-means; `distance` is 1 - cosine.
    Cosine,
}

impl KMeansMetric {
    fn distance(self, row: &[f32], centroid: &[f32]) -> f64 {
        let sum = |term: fn(f64, f64) -> f64| -> f64 {
            row.iter().zip(centroid).map(|(&x, &c)| term(x.into(), c.into())).sum()
        };
        match self {
            Self::L2 => sum(|x, c| (x - c) * (x - c)).sqrt(),
            Self::Cosine => {
                let norms = (sum(|x, _| x * x) * sum(|_, c| c * c)).sqrt();
                if norms == 0.0 { 1.0 } else { (1.0 - sum(|x, c| x * c) / norms).max(0.0) }
            }
        }
    }
}

#[derive(Serialize)]
struct Summary {
    metric: KMeansMetric,
    seed: u64,
    clusters: usize,
    /// Rows in each cluster.
    sizes: Vec<u64>,
    inertia: f64,
    rounds: usize,
    converged: bool,
    centroids: Option<String>,
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (smallest, largest) = (self.sizes.iter().min(), self.sizes.iter().max());
        write!(
            f,
            "{} of {} to {}; inertia {} after {} ({})",
            counted(self.clusters as u64, "cluster"),
            smallest.unwrap_or(&0),
            counted(*largest.unwrap_or(&0), "row"),
            significant(self.inertia),
            counted(self.rounds as u64, "round"),
            if self.converged { "converged" } else { "not converged; raise --max-rounds" },
        )?;
        self.centroids.as_ref().map_or(Ok(()), |file| write!(f, "\nwrote the centroids to {file}"))
    }
}

pub(super) fn run(config: &Config, args: &KMeansArgs) -> Result<(), Failure> {
    let kernels = device::open(config)?;
    let open = |flag, path: &Option<PathBuf>, formats| {
        path.as_deref().map(|path| Destination::open(flag, path, formats, &[&args.file])).transpose()
    };
    let out = open("--out", &args.out, FileFormat::TABLES)?;
    let centroids = open("--centroids", &args.centroids, FileFormat::MATRICES)?;
    if out.as_ref().zip(centroids.as_ref()).is_some_and(|(out, centroids)| out.is_same_file(centroids)) {
        return Err(Failure::new(Exit::Usage, "--out and --centroids name the same file"));
    }
    let input = Input::load(config, &args.file, &args.columns)?;
    let k = args.k.get();
    if k > input.rows() {
        let rows = counted(input.rows() as u64, "row");
        return Err(Failure::new(Exit::Usage, format!("-k {k}: {} has only {rows}", args.file.display())));
    }
    let metric = match args.metric {
        KMeansMetric::L2 => Metric::L2,
        KMeansMetric::Cosine => {
            input.warn_of_zero_rows(config);
            Metric::Cosine
        }
    };
    input.with_dense(|rows| {
        let progress = Progress::spinner(config, "k-means");
        let options = KMeansOptions { k, max_iterations: args.max_rounds, seed: args.seed, metric };
        let run = kernels.kmeans(rows, &options)?;
        drop(progress);
        notice::detail(config, format_args!("k-means ran on {}", run.info));
        let KMeans { codebook, assignments, iterations: rounds, inertia, converged } = run.value;
        let clusters = codebook.len();
        if clusters == 0 {
            return Err(input.failure("all vectors are zero, so they cannot be clustered by cosine"));
        } else if clusters < k {
            let found = counted(clusters as u64, "cluster");
            input.warn(config, format_args!("too few distinct vectors for -k {k}; found {found}"));
        }
        let ids = [IdColumn { name: "id", row_column: 0, input: &input }];
        let mut results = Results::new(config, out, &COLUMNS, &ids)?;
        if let Some(out) = centroids {
            out.write(|file| write_matrix(file, out.format(), codebook.view(), None))?;
            results.commit_last(out)?;
        }
        let centroids = args.centroids.as_ref().map(|path| path.display().to_string());
        let mut sizes = vec![0; clusters];
        for (row, cluster) in assignments.iter().map(|&cluster| cluster as usize).enumerate() {
            sizes[cluster] += 1;
            let distance = args.metric.distance(rows.row(row), codebook.view().row(cluster));
            results.push(&[integer(row), integer(cluster), Cell::Float(distance)])?;
        }
        let (metric, seed) = (args.metric, args.seed);
        let summary = Summary { metric, seed, clusters, sizes, inertia, rounds, converged, centroids };
        results.finish(config, &[&input], summary)
    })
}
