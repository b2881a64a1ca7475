//! `kmeans`: the cluster of each row, and the centroids.

use std::fmt;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use serde::Serialize;
use tensor_datasets::files::write::{Cell, Column, ColumnType, FileFormat};
use tensor_datasets::matching::RowsView;
use tensor_datasets::{ENGLISH_STOP_WORDS, Terms};
use tensor_kernels::{
    Codebook, Control, KMeans, KMeansFitOptions, KMeansInit, KMeansOptions, KMeansRows, Kernels, Metric,
};

use super::centroids;
use super::cluster_report::Clusters;
use super::destination::Destination;
use super::flags::InputArgs;
use super::input::Input;
use super::loading::Loading;
use super::results::{Results, Side, integer};
use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::format::{counted, significant};
use crate::progress::Progress;
use crate::{device, notice};

/// The last is for texts only.
const COLUMNS: [Column; 4] = [
    Column::new("row", ColumnType::Integer),
    Column::new("cluster", ColumnType::Integer),
    Column::new("distance", ColumnType::Float),
    Column::new("cluster_name", ColumnType::Text),
];

/// Copies of the centroids that training holds at once, at most.
const CENTROID_COPIES: u64 = 4;
/// The most that training and the result take for each row, beside its values.
const ROW_BYTES: u64 = 128;

/// Arguments of `kmeans`.
#[derive(Debug, Args)]
pub struct KMeansArgs {
    /// A .csv, .xlsx, .parquet, .arrow, .jsonl, .npy or other data file; a folder or a pattern of them; or - for stdin.
    file: PathBuf,
    /// Number of clusters.
    #[arg(short, value_parser = crate::format::positive, required_unless_present = "given")]
    k: Option<NonZeroUsize>,
    /// How to compare rows [default: l2, or cosine with --text and --sets].
    #[arg(long)]
    metric: Option<KMeansMetric>,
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
    #[arg(long, value_name = "FILE", group = "given", conflicts_with = "words")]
    start: Option<PathBuf>,
    /// Assign the rows to the centroids in this file, without training.
    #[arg(long, value_name = "FILE", group = "given", conflicts_with_all = ["max_rounds", "tolerance", "words", "standardize"])]
    predict: Option<PathBuf>,
    /// A file with one weight for each row.
    #[arg(long, value_name = "FILE")]
    weights: Option<PathBuf>,
    /// Write the whole result to this .csv, .tsv, .xlsx, .parquet or .jsonl file, or with - to stdout.
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Write the centroids to this .npy, .npz, .csv, .tsv, .xlsx, .parquet or .jsonl file.
    #[arg(long, value_name = "FILE", conflicts_with = "words")]
    centroids: Option<PathBuf>,
    /// Write a page with the sizes of the clusters, a projection and typical rows to this .html file.
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
    /// Add these columns of the input to the result, separated by commas, or `all`.
    #[arg(long, value_name = "COLUMNS", value_delimiter = ',')]
    keep: Vec<String>,
    #[command(flatten)]
    input: InputArgs,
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
    #[value(alias = "euclidean")]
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
    /// The leading terms of each cluster of texts.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    names: Vec<String>,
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
    let out = args
        .out
        .as_deref()
        .map(|out| Destination::out(config, out, FileFormat::TABLES, &inputs))
        .transpose()?;
    let open = |path| Destination::open("--centroids", path, FileFormat::MATRICES, &inputs);
    let centroids = args.centroids.as_deref().map(open).transpose()?;
    Destination::check_distinct(out.as_ref(), centroids.as_ref())?;
    let report = args.report.as_deref().map(|path| Destination::report(path, &inputs)).transpose()?;
    // Whole numbers tell rows apart, not topics, and would change the clusters of a seed.
    let (input, _) =
        Loading { terms: Terms::Words, whole_numbers: false, ..Loading::new(&args.input, &args.file, &[]) }
            .load(config)?;
    if let Some(out) = &out {
        out.format().check_rows(input.rows()).map_err(|error| out.failure(error))?;
    }

    let has_names = input.texts().is_some();
    let metric = args.metric.unwrap_or(if has_names { KMeansMetric::Cosine } else { KMeansMetric::L2 });
    let columns = 3 + usize::from(has_names);
    let side = Side { column: 0, names: ["id", "text"], input: &input };
    let mut results = Results::new(config, out, &COLUMNS[..columns], &[side], &args.keep)?;

    let rows: KMeansRows<'_> = match input.view() {
        RowsView::Dense(rows) => rows.into(),
        RowsView::Sparse(rows) => rows.into(),
        RowsView::Bits(_) => return Err(input.failure("k-means takes no rows of bits")),
    };
    let trained = train(config, &kernels, args, metric, &input, rows)?;
    let distances = distances(&kernels, rows, &input, &trained)?;
    let KMeans { codebook, assignments, iterations: rounds, inertia, converged } = trained;
    let mut sizes = vec![0; codebook.len()];
    assignments.iter().for_each(|&cluster| sizes[cluster as usize] += 1);
    let names =
        if has_names { centroids::names(codebook.view(), &sizes, &input.columns) } else { Vec::new() };
    if args.input.stop_words.is_none() && !args.input.reads_sets() {
        suggest_stop_words(config, &input, &names);
    }
    if let Some(out) = centroids {
        centroids::write(&out, codebook.view(), &input)?;
        results.commit_last(out)?;
    }
    if let Some(report) = report {
        let (metric, names) = (codebook.metric(), &names);
        let clusters = Clusters {
            input: &input,
            metric,
            assignments: &assignments,
            distances: &distances,
            sizes: &sizes,
            names,
        };
        report.write_text(&clusters.to_html())?;
        results.commit_last(report)?;
    }
    for (row, cluster) in assignments.iter().map(|&cluster| cluster as usize).enumerate() {
        let name = Cell::Text(names.get(cluster).map_or("", String::as_str));
        results.push(&[integer(row), integer(cluster), Cell::Float(distances[row]), name][..columns])?;
    }
    let summary = Summary {
        metric,
        seed: args.seed,
        clusters: codebook.len(),
        sizes,
        names: names.clone(),
        inertia,
        rounds,
        converged,
        centroids: args.centroids.as_ref().map(|path| path.display().to_string()),
        is_prediction: args.predict.is_some(),
    };
    results.finish(config, &[&input], summary)
}

fn suggest_stop_words(config: &Config, input: &Input, names: &[String]) {
    let leads = names.iter().filter_map(|name| name.split(", ").next());
    let mut fillers = leads.filter(|lead| ENGLISH_STOP_WORDS.split(' ').any(|word| word == *lead));
    if let Some(first) = fillers.next() {
        let clusters = counted(fillers.count() as u64 + 1, "cluster");
        input.add_warnings(
            config,
            [format!("filler words such as {first:?} lead {clusters}; --stop-words leaves them out")],
        );
    }
}

fn train(
    config: &Config,
    kernels: &Kernels,
    args: &KMeansArgs,
    metric: KMeansMetric,
    input: &Input,
    rows: KMeansRows<'_>,
) -> Result<KMeans, Failure> {
    let metric = match metric {
        KMeansMetric::L2 => Metric::L2,
        KMeansMetric::Cosine => {
            input.warn_of_zero_rows(config);
            Metric::Cosine
        }
    };
    let given = args.start.as_deref().or(args.predict.as_deref());
    let given = given.map(|path| centroids::read(config, path, input, metric)).transpose()?;
    let weights =
        args.weights.as_deref().map(|path| centroids::read_weights(config, path, input)).transpose()?;
    let k = args.k.map(NonZeroUsize::get).or(given.as_ref().map(Codebook::len)).unwrap_or_default();
    if given.is_none() && k > input.rows() {
        let rows = counted(input.rows() as u64, "row");
        return Err(Failure::new(Exit::Usage, format!("-k {k}: {} has only {rows}", args.file.display())));
    }
    let centroid_bytes =
        (k as u64).saturating_mul(input.dim() as u64 * size_of::<f32>() as u64 * CENTROID_COPIES);
    if input.sparse_rows().is_some() {
        input.check_memory(centroid_bytes, "the centroids, which are dense")?;
    }
    // The kernel checks its normalised copy too, but it cannot see a container's limit. For a small one, the headroom
    // of this check would refuse work that fits.
    let copy = (input.rows() as u64).saturating_mul((input.dim() * size_of::<f32>()) as u64);
    let copy = if metric == Metric::Cosine && copy >= 128 << 20 { copy } else { 0 };
    let stored = input.sparse_rows().map_or(copy, |rows| 16 * rows.nnz() as u64);
    input.check_memory(centroid_bytes.saturating_add(input.rows() as u64 * ROW_BYTES + stored), "k-means")?;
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
