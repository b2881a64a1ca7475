//! `index build`, `index prepare` and `index info`, and `search` in an index file. All of them work on files larger
//! than memory, except that a graph is built and prepared in memory.

mod build;
mod info;
mod prepare;
mod rows;
pub(super) mod search;

use std::path::{Path, PathBuf};

use clap::Subcommand;
use tensor_kernels::{IndexError, MappedIndex};

use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::notice;

/// A smaller graph loads too quickly to mention it.
const NOTICED_GRAPH_BYTES: usize = 64 << 20;

/// The commands on index files.
#[derive(Debug, Subcommand)]
#[non_exhaustive]
#[expect(clippy::large_enum_variant, reason = "one is parsed for each run")]
pub enum IndexCommand {
    /// Build an index of the vectors in a file, for faster exact search and for search with a recall.
    ///
    /// Writes FILE.index and FILE.index.codes, together about 1.2 times the size of the vectors in float32. With a graph it
    /// writes FILE.index and FILE.index.nodes, together about 1.5 times that size. The same input gives the same answers on every machine.
    #[command(after_help = "Examples:
  tensorchain index build docs.parquet --column embedding --id-column url --out docs.index
  tensorchain index build docs.npy --method graph --out docs.index
  tensorchain index build docs.npy --method graph --dtype float16 --out docs.index
  tensorchain search docs.index questions.npy --recall 0.95")]
    Build(build::BuildArgs),
    /// Show the size of an index, and measure its speed at several recalls.
    Info(info::InfoArgs),
    /// Write the codes or nodes of an index again, if they are outdated, missing or damaged.
    ///
    /// Replaces FILE.codes, or FILE.nodes for a graph, and only reads the index itself. Searches give the same answers as before.
    Prepare(prepare::PrepareArgs),
}

pub(super) fn run(config: &Config, command: &IndexCommand) -> Result<(), Failure> {
    match command {
        IndexCommand::Build(args) => build::run(config, args),
        IndexCommand::Info(args) => info::run(config, args),
        IndexCommand::Prepare(args) => prepare::run(config, args),
    }
}

/// Whether the path names an index file.
pub(super) fn is_index(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("index")) && !path.is_dir()
}

/// The codes lie beside the file that a link points to.
fn resolve(path: &Path) -> PathBuf {
    std::fs::canonicalize(path).ok().filter(|_| path.is_symlink()).unwrap_or_else(|| path.to_owned())
}

/// The kernels name the Rust type that opens another kind of index, which is no help on the command line.
fn explain(error: IndexError) -> Failure {
    match error {
        IndexError::WrongKind { path, kind } => {
            let kind = if kind == "BitIndex" { "an index of bits" } else { "a sparse index" };
            Failure::new(
                Exit::Failed,
                format!("{} is {kind}, which only Python and Rust search", path.display()),
            )
        }
        error => error.into(),
    }
}

/// Opens an index, and warns if it has lost its codes.
fn open(config: &Config, path: &Path) -> Result<MappedIndex, Failure> {
    let path = &resolve(path);
    let index = MappedIndex::open(path).map_err(explain)?;
    let has_lists = index.training().is_some_and(|training| training.lists() > 0);
    if has_lists && index.lacks_codes() {
        let codes = MappedIndex::codes_path(path);
        let fault = if MappedIndex::has_outdated_codes(path) {
            "has an earlier format"
        } else {
            "is missing, damaged or of another index"
        };
        notice::warning(
            config,
            format_args!(
                "{} {fault}, so searches read all rows and are slower; `index prepare {}` writes it",
                codes.display(),
                path.display()
            ),
        );
    } else if index.lacks_codes() && index.prepared_bytes() >= NOTICED_GRAPH_BYTES {
        let nodes = MappedIndex::nodes_path(path);
        notice::info(
            config,
            format_args!(
                "loaded the whole graph, because {} is missing, damaged or of another index; `index prepare {}` writes it",
                nodes.display(),
                path.display()
            ),
        );
    }
    Ok(index)
}
