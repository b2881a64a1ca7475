//! The commands on data files, which [`FileCommand`] lists. They use no chain.
//!
//! Each command checks its `flags`, opens its `destination`, loads its `input`, calls a task of `tensor_datasets`, and
//! streams the rows into `results`. A `comparison` shows the progress of `search`, `pairs` and `dedupe`, which work on
//! all rows or on `blocks` of them. They are exact unless there is a `recall` target.

mod blocks;
mod comparison;
mod compressing;
mod convert;
mod copy;
mod declared_metric;
mod decontaminate;
mod dedupe;
mod destination;
pub mod flags;
mod index;
pub mod input;
mod kept;
mod kmeans;
mod labels;
mod loading;
mod merge;
mod outliers;
mod pairs;
mod quantize;
mod recall;
mod recall_hint;
mod removal;
pub mod results;
mod sample;
mod search;
mod selection;
mod shards;
pub mod thresholds;

use clap::Subcommand;

pub use self::destination::{Destination, shared_file};
use crate::config::Config;
use crate::exit::Failure;

/// The commands on data files.
#[derive(Debug, Subcommand)]
#[non_exhaustive]
pub enum FileCommand {
    /// Find the nearest neighbours of vectors in a file.
    ///
    /// The search is exact unless you give --recall. The result has the columns query, rank, row and score. Rows and
    /// ranks count from 0, nearest first; a tie goes to the lower row. Without QUERIES, finds the neighbours of every row,
    /// excluding the row itself.
    #[command(after_help = "Examples:
  tensorchain search embeddings.npy -k 5 --out neighbours.csv
  tensorchain search docs.parquet questions.npy --column embedding --id-column url
  tensorchain search companies.csv customers.csv --text name -k 3
  tensorchain search fingerprints.npy queries.npy --packed --metric jaccard
  tensorchain search docs.index questions.npy --recall 0.95")]
    Search(search::SearchArgs),
    /// Find all pairs of similar vectors in a file, or groups of near-duplicates.
    ///
    /// The result has the columns left, right and score. Each pair appears once, sorted by left and then right. Memory
    /// use does not depend on the number of pairs, except with --one-to-one, --groups or --recall.
    #[command(after_help = "Examples:
  tensorchain pairs embeddings.npy --threshold 0.95 --out pairs.parquet
  tensorchain pairs tfidf.npz --metric jaccard --threshold 0.8 --groups
  tensorchain pairs people.csv --text name,born,town --threshold 0.5 --groups
  tensorchain pairs customers.csv suppliers.csv --text name --threshold 0.7
  tensorchain pairs shop.csv catalogue.csv --text name --threshold 0.3 --one-to-one --unmatched-left new.csv")]
    Pairs(pairs::PairsArgs),
    /// Write a file without its equal rows or near-duplicates.
    ///
    /// A row is dropped if it equals an earlier or a preferred row that is kept, or is within the threshold of one. The
    /// other rows keep their order and all their columns. The dropped rows are listed with the columns row, kept and
    /// score.
    #[command(after_help = "Examples:
  tensorchain dedupe new/ --text body --prefer quality --against old/ --out clean/
  tensorchain dedupe docs.parquet --threshold 0.95 --out unique.parquet --removed dropped.csv
  tensorchain dedupe articles.jsonl --text body --shingles 5 --threshold 0.8 --out unique.jsonl
  tensorchain dedupe shards/ --text body --shingles 5 --threshold 0.8 --out clean/ --memory 2GiB
  tensorchain dedupe companies.xlsx --text name --block country --fold-accents --threshold 0.8 \\
      --out clean.xlsx --report report.html")]
    Dedupe(dedupe::DedupeArgs),
    /// Write a file without the documents that contain a test item.
    ///
    /// Case, punctuation and spacing are ignored. The dropped rows are listed with the columns row, item and score,
    /// which is the share of the item that they contain.
    #[command(after_help = "Examples:
  tensorchain decontaminate train/ --text body --against test.jsonl --against-column question --out clean/
  tensorchain decontaminate train.parquet --text body --against questions.txt --report leaks.html")]
    Decontaminate(decontaminate::DecontaminateArgs),
    /// Choose distinct rows that cover a file.
    ///
    /// Takes the most typical row of each of N clusters of k-means. The list has the columns row and cluster_size.
    #[command(after_help = "Examples:
  tensorchain sample docs.parquet -n 1000 --out sample.parquet --report sample.html
  tensorchain sample tickets.csv --text subject -n 50 --list to-read.csv")]
    Sample(sample::SampleArgs),
    /// Score each row by the distance from its nearest neighbours.
    ///
    /// The list has the columns row, score and nearest, the strangest row first. Equal rows count as one.
    #[command(after_help = "Examples:
  tensorchain outliers docs.parquet --list scores.csv --report outliers.html
  tensorchain outliers shards/ --recall 0.95 --drop 0.01 --out clean/")]
    Outliers(outliers::OutliersArgs),
    /// Cluster the vectors in a file with k-means.
    ///
    /// The result has the columns row, cluster and distance. The same seed gives the same clusters on every machine.
    #[command(after_help = "Examples:
  tensorchain kmeans embeddings.npy -k 50 --out clusters.csv --centroids centroids.npy
  tensorchain kmeans tickets.csv --text subject -k 20 --keep all --out topics.csv --report topics.html")]
    Kmeans(kmeans::KMeansArgs),
    /// Quantize the vectors in a file to int8, with one scale per row.
    ///
    /// Writes the arrays `codes` and `scales`. In NumPy, `codes * scales[:, None]` restores the vectors approximately.
    /// With --mode minmax, use `(codes + 128.0) * scales[:, None] + offsets[:, None]`.
    Quantize(quantize::QuantizeArgs),
    /// Add up the deltas in a file that do not conflict, and list those that do.
    ///
    /// Deltas are taken from row 0 on, next always the one least like those before it. One is refused if it conflicts
    /// with one that was taken, or repeats it. --id-column names the key that each delta writes; without it they share none.
    #[command(after_help = "Examples:
  tensorchain merge deltas.npy --preset dense
  tensorchain merge changes.csv --id-column key --output json")]
    Merge(merge::MergeArgs),
    /// Convert a file of vectors to another format, or show what it holds.
    Convert(convert::ConvertArgs),
    /// Build or inspect an index, for repeated search in millions of vectors.
    #[command(subcommand)]
    Index(index::IndexCommand),
}

/// Runs one of these commands.
pub fn run(command: FileCommand, config: &Config) -> Result<(), Failure> {
    match command {
        FileCommand::Search(args) if index::is_index(&args.corpus) => index::search::run(config, &args),
        FileCommand::Search(args) => search::run(config, &args),
        FileCommand::Pairs(args) => pairs::run(config, &args),
        FileCommand::Dedupe(args) => dedupe::run(config, &args),
        FileCommand::Decontaminate(args) => decontaminate::run(config, &args),
        FileCommand::Sample(args) => sample::run(config, &args),
        FileCommand::Outliers(args) => outliers::run(config, &args),
        FileCommand::Kmeans(args) => kmeans::run(config, &args),
        FileCommand::Quantize(args) => quantize::run(config, &args),
        FileCommand::Merge(args) => merge::run(config, &args),
        FileCommand::Convert(args) => convert::run(config, &args),
        FileCommand::Index(command) => index::run(config, &command),
    }
}
