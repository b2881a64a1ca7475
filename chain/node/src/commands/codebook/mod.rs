//! `codebook`: trains, installs and shows the chain's codebook, and checks the history against it.

mod code;
mod install;
mod reports;
pub(super) mod scope;
mod train;

use clap::Subcommand;
use tensor_chain::codebooks;

use crate::config::Config;
use crate::exit::{Exit, Failure};

/// Subcommands of `codebook`.
#[derive(Debug, Subcommand)]
#[non_exhaustive]
pub enum CodebookAction {
    /// Train a codebook with k-means, on the chain's history or on a file.
    ///
    /// The same vectors and options give the same bytes on every machine and device. From a long history it takes a
    /// uniform sample of at most 65,536 vectors. On a cluster it needs the admin role.
    #[command(after_help = "Examples:
  tensorchain codebook train -k 64 --install
  tensorchain codebook train -k 16 --prefix sensor/ --to 5000 --out codebook.npy
  tensorchain codebook train -k 256 embeddings.npy --install")]
    Train(train::TrainArgs),
    /// Install the rows of a file as the chain's codebook, in a new epoch.
    ///
    /// It applies from the next block on. On a cluster it needs the admin role.
    Install(install::InstallArgs),
    /// Show the codebook's epoch and entries, how often each is used, and the error left.
    ///
    /// A vector's error is its distance to the nearest entry, relative to its norm. With the cosine metric, 0 is the
    /// same direction and 1 is orthogonal or worse.
    #[command(after_help = "Examples:
  tensorchain codebook show --from 1000
  tensorchain codebook show --local sensor/")]
    Show(reports::ShowArgs),
    /// Check the successive vectors of each key against the codebook.
    ///
    /// A transition from one vector to the next is valid if both are similar to some entry and the step between them is
    /// short. This only reports; to refuse such writes, use `contract add`.
    Analyze(reports::AnalyzeArgs),
    /// Print the two-stage code of a vector: its nearest entry, and the local entry nearest to what that leaves.
    ///
    /// The first is the same on every node. The second depends on what the node has learned for the key's prefix.
    #[command(after_help = "Example:
  tensorchain codebook code --vector '[0.6, 0.8, 0]' --key sensor/17")]
    Code(code::CodeArgs),
}

impl CodebookAction {
    /// Whether `--stale` was given.
    pub(super) const fn is_stale(&self) -> bool {
        match self {
            Self::Show(args) => args.freshness.stale,
            Self::Analyze(args) => args.freshness.stale,
            Self::Code(args) => args.freshness.stale,
            Self::Train(_) | Self::Install(_) => false,
        }
    }

    pub(super) const fn uses_chain(&self) -> bool {
        !matches!(self, Self::Train(train::TrainArgs { file: Some(_), install: false, .. }))
    }
}

pub(super) fn run(config: &Config, action: &CodebookAction) -> Result<(), Failure> {
    match action {
        CodebookAction::Train(args) => train::run(config, args),
        CodebookAction::Install(args) => install::run(config, args),
        CodebookAction::Show(args) => reports::show(config, args),
        CodebookAction::Analyze(args) => reports::analyze(config, args),
        CodebookAction::Code(args) => code::run(config, args),
    }
}

impl From<codebooks::Error> for Failure {
    fn from(error: codebooks::Error) -> Self {
        match error {
            codebooks::Error::Chain(error) => error.into(),
            error => Self::new(Exit::Failed, error),
        }
    }
}
