//! `search`: the exact nearest neighbours of each query.

use std::num::NonZeroUsize;
use std::path::PathBuf;

use clap::Args;
use tensor_datasets::files::write::{Cell, Column, ColumnType, FileFormat};
use tensor_kernels::Threshold;

use super::destination::Destination;
use super::neighbors::{MetricArg, Search};
use super::results::{IdColumn, Results, integer};
use super::text::InputArgs;
use crate::config::Config;
use crate::device;
use crate::exit::Failure;

const DEFAULT_K: usize = 10;
const COLUMNS: [Column; 4] = [
    Column::new("query", ColumnType::Integer),
    Column::new("rank", ColumnType::Integer),
    Column::new("row", ColumnType::Integer),
    Column::new("score", ColumnType::Float),
];

/// Arguments of `search`.
#[derive(Debug, Args)]
pub struct SearchArgs {
    /// The vectors to search: .npy, .npz, .parquet, .csv, .tsv, .jsonl, .safetensors, .fvecs and others.
    corpus: PathBuf,
    /// The query vectors [default: every row of CORPUS].
    #[arg(id = "second", value_name = "QUERIES")]
    queries: Option<PathBuf>,
    /// Neighbours per query [default: 10, or no limit with --threshold].
    #[arg(short, value_parser = crate::format::positive)]
    k: Option<NonZeroUsize>,
    /// Return only rows with a score of at least T, or for l2 a distance of at most T.
    #[arg(long, value_name = "T", allow_hyphen_values = true)]
    threshold: Option<Threshold>,
    /// How to compare vectors.
    #[arg(long, default_value = "cosine")]
    metric: MetricArg,
    /// Write the whole result to this .csv, .tsv, .parquet or .jsonl file.
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    #[command(flatten)]
    input: InputArgs,
}

pub(super) fn run(config: &Config, args: &SearchArgs) -> Result<(), Failure> {
    let SearchArgs { metric, threshold, .. } = *args;
    threshold.map_or(Ok(()), |threshold| metric.check(threshold))?;
    let kernels = device::open(config)?;
    let paths: Vec<_> = std::iter::once(args.corpus.as_path()).chain(args.queries.as_deref()).collect();
    let open = |out| Destination::open("--out", out, FileFormat::TABLES, &paths);
    let out = args.out.as_deref().map(open).transpose()?;
    let (corpus, queries) = args.input.load(config, &args.corpus, args.queries.as_deref())?;
    let queries = queries.as_ref();

    let ids = [
        IdColumn { name: "query_id", row_column: 0, input: queries.unwrap_or(&corpus) },
        IdColumn { name: "row_id", row_column: 2, input: &corpus },
    ];
    let mut results = Results::with_texts(config, out, &COLUMNS, &ids, &["query_text", "row_text"])?;
    let k = args.k.map(NonZeroUsize::get).or(threshold.is_none().then_some(DEFAULT_K));
    let k = k.map(|k| k.min(corpus.rows()));
    // A row is removed from its own list by number, not by rank: among duplicates it need not come first.
    let excludes_self = queries.is_none();
    let k_with_self = k.map(|k| k + usize::from(excludes_self));
    let search = Search { corpus: &corpus, queries, metric, k: k_with_self, threshold };
    // Texts that share no term are no match, even if fewer than k others are.
    let drops_zeros = corpus.texts().is_some() && threshold.is_none() && metric != MetricArg::L2;
    let summary = search.run(config, &kernels, |query, neighbors| {
        let others = neighbors.iter().filter(|neighbor| !excludes_self || neighbor.row as usize != query);
        let others = others.filter(|neighbor| !drops_zeros || neighbor.score > 0.0);
        others.take(k.unwrap_or(usize::MAX)).enumerate().try_for_each(|(rank, neighbor)| {
            let row = integer(neighbor.row as usize);
            results.push(&[integer(query), integer(rank), row, Cell::Float(neighbor.score)])
        })
    })?;
    let inputs: Vec<_> = std::iter::once(&corpus).chain(queries).collect();
    results.finish(config, &inputs, summary)
}
