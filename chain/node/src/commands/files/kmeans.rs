//! `kmeans`: the cluster of each row, and the centroids.

use std::fmt;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use serde::Serialize;
use tensor_datasets::files::write::{Cell, Column, ColumnType, FileFormat, write_matrix};
use tensor_datasets::files::{ReadOptions, load};
use tensor_kernels::{
    Codebook, Control, KMeans, KMeansFitOptions, KMeansInit, KMeansOptions, KMeansRows, Kernels, Metric,
};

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

/// Copies of the centroids that training holds at once, at most.
const CENTROID_COPIES: u64 = 4;

/// Arguments of `kmeans`.
#[derive(Debug, Args)]
pub struct KMeansArgs {
    /// The vectors: .npy, .npz, .parquet, .csv, .tsv, .jsonl, .safetensors, .fvecs and others.
    file: PathBuf,
    /// Number of clusters.
    #[arg(short, value_parser = crate::format::positive, required_unless_present = "given")]
    k: Option<NonZeroUsize>,
    /// How to compare vectors.
    #[arg(long, default_value = "l2")]
    metric: KMeansMetric,
    /// Seed of the k-means++ initialisation.
    #[arg(long, value_name = "N", default_value_t = KMeansOptions::default().seed)]
    seed: u64,
    /// Stop after this many rounds, even if the clusters still change.
    #[arg(long, value_name = "N", default_value_t = 300)]
    max_rounds: usize,
    /// Stop once a round moves the centroids this little, relative to the variance.
    #[arg(long, value_name = "X", default_value_t = 0.0, value_parser = tolerance)]
    tolerance: f64,
    /// Run this many times from different centroids, and keep the least inertia.
    #[arg(long, value_name = "N", default_value = "1", value_parser = crate::format::positive)]
    #[arg(conflicts_with = "given")]
    runs: NonZeroUsize,
    /// How to choose the first centroids.
    #[arg(long, value_name = "METHOD", default_value = "k-means++", conflicts_with = "given")]
    init: Init,
    /// Start from the centroids in this file.
    #[arg(long, value_name = "FILE", group = "given")]
    start: Option<PathBuf>,
    /// Assign the rows to the centroids in this file, without training.
    #[arg(long, value_name = "FILE", group = "given", conflicts_with_all = ["max_rounds", "tolerance"])]
    predict: Option<PathBuf>,
    /// A file with one weight for each row.
    #[arg(long, value_name = "FILE")]
    weights: Option<PathBuf>,
    /// Write the whole result to this .csv, .tsv, .parquet or .jsonl file.
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Write the centroids to this .npy, .npz, .csv, .tsv, .parquet or .jsonl file.
    #[arg(long, value_name = "FILE")]
    centroids: Option<PathBuf>,
    #[command(flatten)]
    columns: ColumnArgs,
}

fn tolerance(text: &str) -> Result<f64, &'static str> {
    text.parse().ok().filter(|x| (0.0..f64::INFINITY).contains(x)).ok_or("expected a number of at least 0")
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Init {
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
enum KMeansMetric {
    /// Ordinary k-means; `distance` is the Euclidean distance.
    L2,
    /// Spherical k-means; `distance` is 1 - cosine.
    Cosine,
}

/// The column `distance`.
fn distances(
    kernels: &Kernels,
    rows: KMeansRows<'_>,
    input: &Input,
    trained: &KMeans,
) -> Result<Vec<f64>, Failure> {
    let book = trained.codebook.view();
    let sum = |a: &[f32], b: &[f32], term: fn(f64, f64) -> f64| -> f64 {
        a.iter().zip(b).map(|(&x, &c)| term(x.into(), c.into())).sum()
    };
    let dot = |a: &[f32], b: &[f32]| sum(a, b, |x, c| x * c);
    let squares: Vec<f64> = book.iter().map(|centroid| dot(centroid, centroid)).collect();
    let by_cosine = |row: &[f32], centroid: &[f32], cluster: usize| {
        let norms = (dot(row, row) * squares[cluster]).sqrt();
        if norms == 0.0 { 1.0 } else { (1.0 - dot(row, centroid) / norms).max(0.0) }
    };
    let clusters = trained.assignments.iter().map(|&cluster| cluster as usize).enumerate();
    Ok(match (trained.codebook.metric(), input.dense_rows(), input.sparse_rows()) {
        (Metric::Cosine, Some(rows), _) => {
            clusters.map(|(row, cluster)| by_cosine(rows.row(row), book.row(cluster), cluster)).collect()
        }
        (Metric::Cosine, _, Some(rows)) => {
            let distance = |(row, cluster)| {
                let (columns, values) = rows.row(row);
                let shared: Vec<f32> =
                    columns.iter().map(|&column| book.row(cluster)[column as usize]).collect();
                by_cosine(values, &shared, cluster)
            };
            clusters.map(distance).collect()
        }
        (_, Some(rows), _) => {
            let square = |(row, cluster)| sum(rows.row(row), book.row(cluster), |x, c| (x - c) * (x - c));
            clusters.map(square).map(f64::sqrt).collect()
        }
        _ => {
            let found = kernels.kmeans_predict(&trained.codebook, rows)?.value;
            found.squared_distances.into_iter().map(f64::sqrt).collect()
        }
    })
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
    #[serde(skip)]
    is_prediction: bool,
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (smallest, largest) = (self.sizes.iter().min(), self.sizes.iter().max());
        write!(
            f,
            "{} of {} to {}; inertia {}",
            counted(self.clusters as u64, "cluster"),
            smallest.unwrap_or(&0),
            counted(*largest.unwrap_or(&0), "row"),
            significant(self.inertia),
        )?;
        if !self.is_prediction {
            let outcome = if self.converged { "converged" } else { "not converged; raise --max-rounds" };
            write!(f, " after {} ({outcome})", counted(self.rounds as u64, "round"))?;
        }
        self.centroids.as_ref().map_or(Ok(()), |file| write!(f, "\nwrote the centroids to {file}"))
    }
}

pub(super) fn run(config: &Config, args: &KMeansArgs) -> Result<(), Failure> {
    let kernels = device::open(config)?;
    let given = args.start.as_deref().or(args.predict.as_deref());
    let inputs: Vec<&Path> =
        [Some(&*args.file), given, args.weights.as_deref()].into_iter().flatten().collect();
    let open = |flag, path: &Option<PathBuf>, formats| {
        path.as_deref().map(|path| Destination::open(flag, path, formats, &inputs)).transpose()
    };
    let out = open("--out", &args.out, FileFormat::TABLES)?;
    let centroids = open("--centroids", &args.centroids, FileFormat::MATRICES)?;
    if out.as_ref().zip(centroids.as_ref()).is_some_and(|(out, centroids)| out.is_same_file(centroids)) {
        return Err(Failure::new(Exit::Usage, "--out and --centroids name the same file"));
    }
    let input = Input::load(config, &args.file, &args.columns)?;
    let rows: KMeansRows<'_> = (input.dense_rows().map(Into::into))
        .or_else(|| input.sparse_rows().map(Into::into))
        .ok_or_else(|| input.failure("the rows are neither dense nor sparse"))?;
    let trained = train(config, &kernels, args, &input, rows)?;
    let distances = distances(&kernels, rows, &input, &trained)?;
    let KMeans { codebook, assignments, iterations: rounds, inertia, converged } = trained;
    let ids = [IdColumn { name: "id", row_column: 0, input: &input }];
    let mut results = Results::new(config, out, &COLUMNS, &ids)?;
    if let Some(out) = centroids {
        out.write(|file| write_matrix(file, out.format(), codebook.view(), None))?;
        results.commit_last(out)?;
    }
    let mut sizes = vec![0; codebook.len()];
    for (row, cluster) in assignments.iter().map(|&cluster| cluster as usize).enumerate() {
        sizes[cluster] += 1;
        results.push(&[integer(row), integer(cluster), Cell::Float(distances[row])])?;
    }
    let summary = Summary {
        metric: args.metric,
        seed: args.seed,
        clusters: codebook.len(),
        sizes,
        inertia,
        rounds,
        converged,
        centroids: args.centroids.as_ref().map(|path| path.display().to_string()),
        is_prediction: args.predict.is_some(),
    };
    results.finish(config, &[&input], summary)
}

fn train(
    config: &Config,
    kernels: &Kernels,
    args: &KMeansArgs,
    input: &Input,
    rows: KMeansRows<'_>,
) -> Result<KMeans, Failure> {
    let metric = match args.metric {
        KMeansMetric::L2 => Metric::L2,
        KMeansMetric::Cosine => {
            input.warn_of_zero_rows(config);
            Metric::Cosine
        }
    };
    let given = args.start.as_deref().or(args.predict.as_deref());
    let given = given.map(|path| read_centroids(config, path, input, metric)).transpose()?;
    let weights = args.weights.as_deref().map(|path| read_weights(config, path, input)).transpose()?;
    let k = args.k.map(NonZeroUsize::get).or(given.as_ref().map(Codebook::len)).unwrap_or_default();
    if given.is_none() && k > input.rows() {
        let rows = counted(input.rows() as u64, "row");
        return Err(Failure::new(Exit::Usage, format!("-k {k}: {} has only {rows}", args.file.display())));
    }
    if input.sparse_rows().is_some() {
        let bytes = (k as u64).saturating_mul(input.dim() as u64 * size_of::<f32>() as u64 * CENTROID_COPIES);
        input.check_memory(bytes, "the centroids, which are dense")?;
    }
    let mut options = KMeansFitOptions::new(k);
    options.metric = metric;
    options.max_iterations = if args.predict.is_some() { 0 } else { args.max_rounds };
    options.seed = args.seed;
    options.runs = args.runs.get();
    options.tolerance = args.tolerance;
    options.weights = weights.as_deref();
    options.init = match (&given, args.init) {
        (Some(given), _) => KMeansInit::Given(given.view()),
        (None, Init::PlusPlus) => KMeansInit::PlusPlus,
        (None, Init::Random) => KMeansInit::Random,
        (None, Init::Sampled) => KMeansInit::Sampled,
    };
    let control = Control::new();
    let progress = Progress::of_kernel(config, "k-means", &control);
    let run = kernels.with_control(&control).kmeans_fit(rows, &options)?;
    drop(progress);
    notice::detail(config, format_args!("k-means ran on {}", run.info));
    let clusters = run.value.codebook.len();
    if clusters == 0 {
        return Err(input.failure("all vectors are zero, so they cannot be clustered by cosine"));
    } else if clusters < k {
        let found = counted(clusters as u64, "cluster");
        input.warn(config, format_args!("too few distinct vectors for -k {k}; found {found}"));
    }
    Ok(run.value)
}

fn read_centroids(config: &Config, path: &Path, input: &Input, metric: Metric) -> Result<Codebook, Failure> {
    let (values, rows, dim) = read_matrix(config, path)?;
    if dim != input.dim() {
        let (path, expected) = (path.display(), counted(input.dim() as u64, "component"));
        return Err(
            input.failure(format_args!("the vectors have {expected}, but those of {path} have {dim}"))
        );
    }
    Ok(Codebook::new(metric, rows, dim, values)?)
}

fn read_weights(config: &Config, path: &Path, input: &Input) -> Result<Vec<f32>, Failure> {
    let (values, rows, dim) = read_matrix(config, path)?;
    if values.len() != input.rows() || rows.min(dim) > 1 {
        let (path, expected) = (path.display(), counted(input.rows() as u64, "weight"));
        return Err(input.failure(format_args!("needs a column of {expected}, but {path} is {rows} x {dim}")));
    }
    Ok(values)
}

/// The values of a small dense file, its rows and its columns.
fn read_matrix(config: &Config, path: &Path) -> Result<(Vec<f32>, usize, usize), Failure> {
    let loaded = load(path, &ReadOptions::default())?;
    for warning in &loaded.warnings {
        notice::warning(config, format_args!("{}: {warning}", path.display()));
    }
    let sparse = || Failure::new(Exit::Failed, format!("{}: is sparse; convert it to .npy", path.display()));
    let rows = loaded.rows.dense().ok_or_else(sparse)?;
    Ok((rows.iter().flatten().copied().collect(), rows.rows(), rows.dim()))
}
