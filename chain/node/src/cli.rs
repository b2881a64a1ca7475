//! The command line: commands, flags and help texts.
//!
//! Configurable flags have no default here, because it would override the configuration file. Defaults
//! are in [`config`](crate::config).

use std::num::NonZeroUsize;
use std::path::PathBuf;

use clap::{ArgGroup, Args, Parser, Subcommand};
use tensor_client::Consistency;
use tensor_datasets::Name;

use crate::commands::{
    ClusterCommand, ConflictsArgs, DemoArgs, FileCommand, NodeArgs, ReadyArgs, SnapshotCommand,
};
pub use crate::config::GlobalArgs;

const EXIT_CODES: &str = "Exit codes:
    0  success
    1  failure without a more specific code
    2  invalid arguments
    3  cluster degraded
    4  cluster unavailable; nothing was changed
    5  verification failed
    6  device not available
    7  timeout; a write may or may not have been applied
    8  key not found or compare failed
   10  invalid configuration
   20  data corrupt
   21  fsync failed
   22  disk full
   30  node diverged from the cluster
  130  interrupted";

/// Exact vector search on data files, and a verifiable key-value ledger replicated with Raft.
///
/// search, pairs, kmeans, quantize and convert work on your files and need no setup. The ledger commands use the chain
/// (a signed log of blocks) in --data-dir, or a cluster at --endpoint. A write may carry an embedding, its delta, which
/// is used to detect conflicts and to find similar changes.
#[derive(Debug, Parser)]
#[command(name = "tensorchain", version, max_term_width = 100, after_help = EXIT_CODES)]
#[non_exhaustive]
pub struct Program {
    /// Flags of every command.
    #[command(flatten)]
    pub global: GlobalArgs,
    /// The command.
    #[command(subcommand)]
    pub command: AnyCommand,
}

/// Every command of the program.
#[derive(Debug, Subcommand)]
#[non_exhaustive]
pub enum AnyCommand {
    /// A command on data files.
    #[command(flatten)]
    File(FileCommand),
    /// Any other command.
    #[command(flatten)]
    Chain(Command),
}

/// The command line without the commands on data files. [`Program`] has all commands.
#[derive(Debug, Parser)]
#[command(name = "tensorchain", version, max_term_width = 100, after_help = EXIT_CODES)]
pub struct Cli {
    /// Flags of every command.
    #[command(flatten)]
    pub global: GlobalArgs,
    /// The command.
    #[command(subcommand)]
    pub command: Command,
}

/// The commands on chains and clusters, and the utilities.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Build and analyse an example chain of 27 years of exchange rates, with an HTML report.
    Demo(DemoArgs),
    /// Run a cluster node until SIGTERM or Ctrl-C.
    Node(NodeArgs),
    /// Show the status of a cluster, or change its membership.
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Check whether nodes are ready to serve, or wait until they are.
    ///
    /// Exits with 0 if all are ready, 4 if one is not, and 7 if --wait times out.
    Ready(ReadyArgs),
    /// Save a snapshot of a cluster to a file, or start a new cluster from one.
    #[command(subcommand)]
    Snapshot(SnapshotCommand),
    /// Write a value. Creates the chain if needed.
    Put {
        /// The key.
        key: String,
        /// The value. For binary data, use --file.
        #[arg(required_unless_present = "file")]
        value: Option<String>,
        /// Read the value from this file; - means standard input.
        #[arg(long, value_name = "FILE", conflicts_with = "value")]
        file: Option<PathBuf>,
        /// The embedding of this write: a .npy with one vector, a JSON array, or a JSON object with dim, indices and
        /// values. Open transactions are checked against it for conflicts; this put never conflicts itself. By default
        /// the vector is derived from the write and causes no conflicts.
        #[arg(long, value_name = "FILE")]
        embedding: Option<PathBuf>,
    },
    /// Print the value of a key. Adds a newline only on a terminal.
    Get {
        /// The key.
        key: String,
        /// Read the value as of this block [default: the latest].
        #[arg(long, value_name = "HEIGHT")]
        at: Option<u64>,
        /// Read consistency.
        #[command(flatten)]
        freshness: Freshness,
    },
    /// Delete a key. A missing key is not an error.
    Delete {
        /// The key.
        key: String,
    },
    /// Compare and swap: write a value only if the current one matches.
    ///
    /// Without --expected the key must not exist, and the chain is created if needed.
    Cas {
        /// The key.
        key: String,
        /// The required current value [default: the key must not exist].
        #[arg(long, value_name = "VALUE")]
        expected: Option<String>,
        /// The value to write.
        new: String,
    },
    /// List keys.
    List {
        /// List only keys with this prefix.
        #[arg(default_value = "")]
        prefix: String,
        /// Read consistency.
        #[command(flatten)]
        freshness: Freshness,
    },
    /// List every change of a key.
    History {
        /// The key.
        key: String,
        /// Read consistency.
        #[command(flatten)]
        freshness: Freshness,
    },
    /// Print a Merkle proof of a key's current value, or of its absence.
    Prove {
        /// The key.
        key: String,
    },
    /// Verify a Merkle proof offline.
    VerifyProof {
        /// The JSON output of `prove`.
        file: PathBuf,
        /// The block hash, from a source you trust [default: the hash in the file].
        #[arg(long, value_name = "HEX")]
        block_hash: Option<String>,
    },
    /// Find the blocks whose deltas are most similar to a vector or to a block.
    #[command(group(ArgGroup::new("change").required(true)))]
    Similar {
        /// The query vector, as a JSON array or an object with dim, indices and values.
        #[arg(long, value_name = "JSON", group = "change")]
        vector: Option<String>,
        /// Use this block's delta as the query.
        #[arg(long, value_name = "HEIGHT", group = "change")]
        block: Option<u64>,
        /// Number of results.
        #[arg(short, default_value_t = 10)]
        k: usize,
        /// Read consistency.
        #[command(flatten)]
        freshness: Freshness,
    },
    /// Show how far blocks are from the typical deltas (the codebook), and the trend.
    Drift {
        /// First block [default: 0].
        #[arg(long, value_name = "HEIGHT")]
        from: Option<u64>,
        /// Last block [default: the latest].
        #[arg(long, value_name = "HEIGHT")]
        to: Option<u64>,
        /// Train a codebook of this many entries on the range, instead of using the one in the chain.
        #[arg(long, value_name = "K")]
        train: Option<NonZeroUsize>,
        /// Read consistency.
        #[command(flatten)]
        freshness: Freshness,
    },
    /// Verify the hashes and signatures of a chain, read-only.
    Verify {
        /// The directory [default: the data directory].
        dir: Option<PathBuf>,
        /// Also replay every block, and check its conflict decisions and state root.
        #[arg(long)]
        full: bool,
    },
    /// Print every block, one per line, read-only.
    ///
    /// With --output json, each line is a JSON object: the block as the HTTP API returns it, its delta in sparse form,
    /// and its codebook codes.
    Dump {
        /// The directory [default: the data directory].
        dir: Option<PathBuf>,
    },
    /// Write a consistent copy of the chain to a new directory.
    Backup {
        /// The directory to create.
        to: PathBuf,
    },
    /// Count how many pairs of a chain's deltas would conflict.
    Conflicts(ConflictsArgs),
    /// Download, list and verify the benchmark data sets.
    ///
    /// They are stored in TENSORCHAIN_CACHE, or else in the user's cache directory.
    #[command(subcommand)]
    Data(DataCommand),
    /// Show the available SIMD levels and GPUs, and which one runs each kernel.
    Caps,
    /// Show the configuration.
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Print a completion script for a shell.
    Completions {
        /// The shell.
        shell: clap_complete::Shell,
    },
    /// Print the man page of the program or of a command.
    Man {
        /// The command, such as `put` or `cluster status`.
        command: Vec<String>,
    },
}

/// Read consistency: linearizable unless `--stale` is given.
#[derive(Debug, Clone, Copy, Args)]
pub struct Freshness {
    /// Read the node's local state without a quorum check; may miss acknowledged writes. Needs --endpoint.
    #[arg(long)]
    pub stale: bool,
}

impl Freshness {
    /// The consistency level to request.
    #[must_use]
    pub const fn consistency(self) -> Consistency {
        if self.stale { Consistency::Stale } else { Consistency::Linearizable }
    }
}

/// Subcommands of `data`.
#[derive(Debug, Subcommand)]
pub enum DataCommand {
    /// Download data sets with npm, pip or apt-get.
    Fetch {
        /// The data sets to download.
        #[arg(value_name = "NAME", required_unless_present = "all")]
        names: Vec<Name>,
        /// Download all data sets.
        #[arg(long, conflicts_with = "names")]
        all: bool,
    },
    /// List the data sets: shape, size, licence, and whether each is cached.
    List,
    /// Verify the checksums of cached data sets.
    Verify {
        /// The data sets to verify [default: all that are cached].
        #[arg(value_name = "NAME")]
        names: Vec<Name>,
    },
}

/// Subcommands of `config`.
#[derive(Debug, Subcommand)]
pub enum ConfigCommand {
    /// Show every setting.
    Show {
        /// Also show where each value comes from.
        #[arg(long)]
        origin: bool,
    },
}
