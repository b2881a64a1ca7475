//! `kmeans`: the cluster of each row, and the centroids.

mod args;
mod centroids;
mod report;
mod shards;
mod training;

use std::fmt;
use std::path::Path;

use serde::Serialize;
use tensor_datasets::files::write::{Cell, Column, ColumnType, FileFormat};
use tensor_datasets::tasks::{self, Clustering};
use tensor_datasets::{ENGLISH_STOP_WORDS, Terms};
use tensor_kernels::{KMeans, KMeansRows};

pub(super) use self::args::KMeansArgs;
use self::args::{KMeansMetric, Method};
use self::report::Clusters;
use self::shards::ClusteredShards;
use self::training::{Trained, Training};
use super::destination::Destination;
use super::input::Input;
use super::labels::Labels;
use super::loading::Loading;
use super::results::{Results, Side, integer};
use crate::config::Config;
use crate::device;
use crate::exit::Failure;
use crate::format::{counted, significant};

/// The characters of a text that count for the name of its cluster of vectors.
const NAMING_CHARS: usize = 1_000;

/// The last is for texts and `--label` only.
const COLUMNS: [Column; 4] = [
    Column::new("row", ColumnType::Integer),
    Column::new("cluster", ColumnType::Integer),
    Column::new("distance", ColumnType::Float),
    Column::new("cluster_name", ColumnType::Text),
];

#[derive(Serialize)]
struct Summary {
    metric: KMeansMetric,
    /// The method that ran.
    method: Method,
    /// Why that is Lloyd's although the flags or the shape chose the local one.
    #[serde(skip_serializing_if = "Option::is_none")]
    lloyd_reason: Option<String>,
    exact_labels: bool,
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
        let smallest = self.sizes.iter().min();
        let largest = self.sizes.iter().max();
        write!(
            f,
            "{} of {} to {}; inertia {}",
            counted(self.clusters as u64, "cluster"),
            smallest.unwrap_or(&0),
            counted(*largest.unwrap_or(&0), "row"),
            significant(self.inertia),
        )?;
        if !self.is_prediction {
            let outcome = match self.method {
                Method::Local => "local method",
                Method::Lloyd if self.converged => "converged",
                Method::Lloyd => "not converged; raise --max-rounds",
            };
            write!(f, " after {} ({outcome})", counted(self.rounds as u64, "round"))?;
        }
        self.centroids.as_ref().map_or(Ok(()), |file| write!(f, "\nwrote the centroids to {file}"))
    }
}

pub(super) fn run(config: &Config, args: &KMeansArgs) -> Result<(), Failure> {
    args.check()?;
    let kernels = device::open(config)?;
    let inputs: Vec<&Path> =
        [Some(&*args.file), args.given(), args.weights.as_deref()].into_iter().flatten().collect();
    let shards = ClusteredShards::open(config, args)?;
    let out = args
        .out
        .as_deref()
        .filter(|_| shards.is_none())
        .map(|out| Destination::out(config, out, FileFormat::TABLES, &inputs))
        .transpose()?;
    let open = |path| Destination::open("--centroids", path, FileFormat::MATRICES, &inputs);
    let centroids = args.centroids.as_deref().map(open).transpose()?;
    Destination::check_distinct(out.as_ref(), centroids.as_ref())?;
    let report = args.report.as_deref().map(|path| Destination::report(path, &inputs)).transpose()?;

    let default_metric = if args.input.reads_words() { KMeansMetric::Cosine } else { KMeansMetric::L2 };
    let metric = args.metric.unwrap_or(default_metric);
    // Whole numbers tell rows apart, not topics, and would change the clusters of a seed.
    let (input, _) = Loading {
        terms: Terms::Words,
        whole_numbers: false,
        weighs_columns: false,
        narrowing: centroids::narrowing(metric.into()),
        ..Loading::new(&args.input, &args.file, &[])
    }
    .load(config)?;
    if let Some(out) = &out {
        out.format().check_rows(input.rows()).map_err(|error| out.failure(error))?;
    }

    let labels = Labels::choose(&input, args.label.as_deref(), report.is_some())?;
    let has_names = input.texts().is_some() || args.label.is_some();
    let columns = 3 + usize::from(has_names);
    let side = Side { column: 0, names: ["id", "text"], input: &input };
    let mut results = Results::new(config, out, &COLUMNS[..columns], &[side], &args.keep)?;

    let rows = rows_of(&input)?;
    let training = Training { config, args, input: &input, rows, metric: metric.into() };
    let Trained { clustering, given_centroids, distances, method } = training.run(&kernels)?;
    let Clustering { kmeans, lloyd, .. } = clustering;

    let KMeans { codebook, assignments, iterations: rounds, inertia, converged } = kmeans;
    let mut sizes = vec![0; codebook.len()];
    assignments.iter().for_each(|&cluster| sizes[cluster as usize] += 1);
    let names = match input.texts() {
        Some(_) => centroids::names(codebook.view(), &sizes, &input.columns),
        None => names_by_labels(config, &input, &labels, (&assignments, &sizes))?,
    };
    if args.input.stop_words.is_none() && !args.input.reads_sets() {
        suggest_stop_words(config, &input, &names);
    }

    if let Some(out) = &centroids {
        match &given_centroids {
            Some(given) => centroids::write_given(out, given, &input)?,
            None => centroids::write(out, codebook.view(), &input)?,
        }
    }
    if let Some(report) = &report {
        let clusters = Clusters {
            input: &input,
            labels: &labels,
            metric: codebook.metric(),
            assignments: &assignments,
            distances: &distances,
            sizes: &sizes,
            names: &names,
        };
        report.write_text(&clusters.to_html()?)?;
    }
    let names = if has_names { names } else { Vec::new() };
    if let Some(shards) = shards {
        shards.write(config, &input, (&assignments, &distances, &names), &mut results)?;
    }
    centroids.into_iter().chain(report).try_for_each(|file| results.commit_last(file))?;
    for (row, cluster) in assignments.iter().map(|&cluster| cluster as usize).enumerate() {
        let name = Cell::Text(names.get(cluster).map_or("", String::as_str));
        results.push(&[integer(row), integer(cluster), Cell::Float(distances[row]), name][..columns])?;
    }

    let summary = Summary {
        metric,
        method,
        lloyd_reason: lloyd.map(|reason| reason.to_string()),
        exact_labels: !(method == Method::Local && args.no_exact_labels),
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

fn rows_of(input: &Input) -> Result<KMeansRows<'_>, Failure> {
    match (input.view().dense(), input.sparse_rows()) {
        (Some(rows), _) => Ok(rows.into()),
        (None, Some(rows)) => Ok(rows.into()),
        (None, None) => Err(input.failure("k-means takes no rows of bits")),
    }
}

/// Empty unless a column labels the rows.
fn names_by_labels(
    config: &Config,
    input: &Input,
    labels: &Labels<'_>,
    (assignments, sizes): (&[u32], &[u64]),
) -> Result<Vec<String>, Failure> {
    if !labels.has_column() {
        return Ok(Vec::new());
    }
    let rows = tasks::rows_for_names(assignments, sizes);
    let clusters = Vec::from_iter(rows.iter().map(|&row| assignments[row]));
    let texts = labels.texts(&rows, NAMING_CHARS)?;
    tasks::cluster_names(&texts, &clusters[..texts.len()], sizes.len(), config.threads)
        .map_err(input.too_large())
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
