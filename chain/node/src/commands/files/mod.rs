//! The commands on data files: `search`, `pairs`, `kmeans`, `quantize` and `convert`. They use no chain.
//!
//! Each command checks its options, opens its `destination`, loads its `input`, computes, and streams the rows into
//! `results`. `search` runs its queries through `neighbors` in `batches`, and `pairs` runs a `join`. Both can read `text`.

mod batches;
mod convert;
mod destination;
mod groups;
pub(super) mod input;
mod join;
mod kmeans;
mod neighbors;
mod pairs;
mod quantize;
pub(super) mod results;
mod search;
mod text;

use clap::Subcommand;

pub(super) use self::destination::Destination;
use crate::config::Config;
use crate::exit::Failure;

/// The commands on data files.
#[derive(Debug, Subcommand)]
#[non_exhaustive]
pub enum FileCommand {
    /// Find the exact nearest neighbours of vectors in a file.
    ///
    /// The result has the columns query, rank, row and score. Rows and ranks count from 0, nearest first; a tie goes to
    /// the lower row. Without QUERIES, finds the neighbours of every row, excluding the row itself.
    #[command(after_help = "Examples:
  tensorchain search embeddings.npy -k 5 --out neighbours.csv
  tensorchain search docs.parquet questions.npy --column embedding --id-column url
  tensorchain search companies.csv customers.csv --text name -k 3")]
    Search(search::SearchArgs),
    /// Find all pairs of similar vectors in a file, or groups of near-duplicates.
    ///
    /// The result has the columns left, right and score. Each pair appears once, sorted by left and then right. Memory
    /// use does not depend on the number of pairs.
    #[command(after_help = "Examples:
  tensorchain pairs embeddings.npy --threshold 0.95 --out pairs.parquet
  tensorchain pairs tfidf.npz --metric jaccard --threshold 0.8 --groups
  tensorchain pairs customers.csv suppliers.csv --text name --threshold 0.7")]
    Pairs(pairs::PairsArgs),
    /// Cluster the vectors in a file with k-means.
    ///
    /// The result has the columns row, cluster and distance. The same seed gives the same clusters on every machine.
    #[command(after_help = "Example:
  tensorchain kmeans embeddings.npy -k 50 --out clusters.csv --centroids centroids.npy")]
    Kmeans(kmeans::KMeansArgs),
    /// Quantize the vectors in a file to int8, with one scale per row.
    ///
    /// Writes the arrays `codes` and `scales`. In NumPy, `codes * scales[:, None]` restores the vectors approximately.
    Quantize(quantize::QuantizeArgs),
    /// Convert a file of vectors to another format, or show what it holds.
    Convert(convert::ConvertArgs),
}

pub(super) fn run(command: FileCommand, config: &Config) -> Result<(), Failure> {
    match command {
        FileCommand::Search(args) => search::run(config, &args),
        FileCommand::Pairs(args) => pairs::run(config, &args),
        FileCommand::Kmeans(args) => kmeans::run(config, &args),
        FileCommand::Quantize(args) => quantize::run(config, &args),
        FileCommand::Convert(args) => convert::run(config, &args),
    }
}
