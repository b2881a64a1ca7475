//! The command line: commands, flags and help texts.
//!
//! Configurable flags have no default here, because it would override the configuration file. Defaults
//! are in [`config`](crate::config).

use clap::{Parser, Subcommand};
use tensor_shards::map::MAX_SHARDS;
pub use tensor_tools::commands::data::DataCommand;

use super::{
    AddArgs, BackupArgs, CasArgs, CertArgs, ClusterAction, CodebookAction, CollectionAction, ConflictsArgs,
    ContractAction, CrdtAction, DeleteArgs, DemoArgs, DocumentAction, DriftArgs, DumpArgs, ExportArgs,
    FileCommand, GetArgs, HistoryArgs, ImportArgs, InitArgs, ListArgs, MigrateArgs, NearestArgs, NodeArgs,
    ProveArgs, PruneArgs, PutArgs, ReadyArgs, ReportArgs, ShardsArgs, SimilarArgs, SnapshotAction, SqlArgs,
    TokenAction, TxArgs, VerifyArgs, VerifyProofArgs, WatchArgs, add, contract, crdt, documents, sql, tx,
};
use crate::chain_dir::SHARDS_DIR;
use crate::config::{ApiArgs, Config, ConnectionArgs, GlobalArgs, GpuArgs};
use crate::exit::Failure;

pub(crate) const EXIT_CODES: &str = "Exit codes:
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
/// The commands under Files need no setup. The others use the chain (a signed log of blocks) in --data-dir, or a cluster at
/// --endpoint. A write may carry a delta, a vector that is used to detect conflicts and to find similar changes.
#[derive(Debug, Parser)]
#[command(name = "tensorchain", version, max_term_width = 100, after_help = EXIT_CODES)]
#[non_exhaustive]
pub struct Program {
    /// Flags of every command.
    #[command(flatten)]
    pub global: GlobalArgs,
    /// More flags of every command.
    #[command(flatten)]
    pub connection: ConnectionArgs,
    /// Limits on the use of a GPU.
    #[command(flatten)]
    pub gpu: GpuArgs,
    /// Use only this shard of a sharded cluster. Needed with a height, as each shard has its own.
    #[arg(long, global = true, value_name = "N", help_heading = "Global options",
        value_parser = clap::value_parser!(u16).range(..i64::from(MAX_SHARDS)))]
    pub shard: Option<u16>,
    /// The command.
    #[command(subcommand)]
    pub command: Command,
}

impl Program {
    /// Loads the settings, with the flags of this command line on top.
    pub fn config(&self) -> Result<Config, Failure> {
        let mut config = match &self.command {
            Command::Node(args) => Config::load_with(&self.global, &self.connection, &self.gpu, &args.api),
            _ => Config::load_with(&self.global, &self.connection, &self.gpu, &ApiArgs::default()),
        }?;
        config.client.shard = self.shard;
        if let Some(shard @ 1..) = self.shard {
            config.data_dir.extend([SHARDS_DIR, &shard.to_string()]);
        }
        Ok(config)
    }
}

/// Every command of the program.
#[derive(Debug, Subcommand)]
#[non_exhaustive]
#[expect(clippy::large_enum_variant, reason = "a program has one")]
pub enum Command {
    /// A command on data files.
    #[command(flatten)]
    File(FileCommand),
    /// Build and analyse an example chain of 27 years of exchange rates, with an HTML report.
    Demo(DemoArgs),
    /// Run a cluster node until SIGTERM or Ctrl-C.
    Node(NodeArgs),
    /// Show the status of a cluster, or change its membership.
    #[command(subcommand)]
    Cluster(ClusterAction),
    /// Show each shard's leader, replicas and size, or the shard of a key or a vector.
    ///
    /// Needs --endpoint. Exits with 3 if a shard has no leader.
    Shards(ShardsArgs),
    /// Check whether nodes are ready to serve, or wait until they are.
    ///
    /// Exits with 0 if all are ready, 4 if one is not, and 7 if --wait times out.
    Ready(ReadyArgs),
    /// Save a snapshot of a cluster to a file, or start a new cluster from one.
    #[command(subcommand)]
    Snapshot(SnapshotAction),
    /// Create, list and revoke a cluster's access tokens.
    #[command(subcommand)]
    Token(TokenAction),
    /// Create TLS certificates for nodes, and a CA if there is none.
    Cert(CertArgs),
    /// Create the first node of a NEW cluster from a directory's chain.
    ///
    /// Copies every block into --data-dir, which must be empty or not exist, and verifies it. The cluster keeps the
    /// chain's values, history and block hashes, and the node gets a new key. The source is only read. Start the node
    /// with the same addresses, then add others with `cluster ticket`.
    Migrate(MigrateArgs),
    /// Create a chain in a directory, with a chosen dimension and conflict thresholds.
    ///
    /// They cannot be changed later. If the directory has a chain, this succeeds only if its parameters are the same.
    #[command(after_help = "Example:
  tensorchain init --dim 384 --preset dense")]
    Init(InitArgs),
    /// Show a chain's dimension, conflict thresholds, tip, size and horizon.
    Info,
    /// Write a value or a vector. Creates the chain if needed.
    Put(PutArgs),
    /// Print the value of a key. Adds a newline only on a terminal.
    ///
    /// A vector is printed as a JSON array of its numbers, with a newline.
    Get(GetArgs),
    /// Delete a key. A missing key is not an error.
    Delete(DeleteArgs),
    /// Compare and swap: write a value only if the current one matches.
    ///
    /// Without --expected the key must not exist, and the chain is created if needed.
    Cas(CasArgs),
    /// Add a vector to the one that a key holds, merging with concurrent additions.
    ///
    /// A missing key counts as zero, and the chain is created if needed. The sum is computed in integers and stored in
    /// 16-bit fixed point; the output says if it was rounded.
    #[command(after_help = add::HELP)]
    Add(AddArgs),
    /// Apply several writes atomically, if all conditions hold.
    ///
    /// Either all writes are committed, in one block of each shard, or none is. Exits with 8 if a condition or a compare fails. Creates
    /// the chain if needed.
    #[command(after_help = tx::HELP)]
    Tx(TxArgs),
    /// Run SQL statements, or start an interactive shell.
    ///
    /// Without -c it reads statements from stdin, which is a shell on a terminal. Outside BEGIN and COMMIT each
    /// statement is its own transaction. The first error ends a script. With --output json, each result is one line.
    #[command(after_help = sql::HELP)]
    Sql(SqlArgs),
    /// Write the rows of a data file to the chain. Creates the chain if needed.
    ///
    /// Checks every row before it writes any. If an import stops, the same command continues it, and no row is written
    /// twice. A new chain gets the file's dimension and the dense preset.
    #[command(after_help = "Examples:
  tensorchain import embeddings.npy --prefix doc/
  tensorchain import docs.parquet --key-column url --column embedding --value-column title
  tensorchain import docs.parquet --collection docs --key-column url --column embedding --value-column text
  tensorchain import rates.csv --key-column date --series --log-returns")]
    Import(ImportArgs),
    /// Write the state, the history, the vectors or a collection to a Parquet, CSV or JSON Lines file.
    ///
    /// All rows are from one height. The file appears only when it is complete.
    #[command(after_help = "Examples:
  tensorchain export vectors --out vectors.parquet
  tensorchain export state --prefix config/ --at 2026-01-31 --out config.csv")]
    Export(ExportArgs),
    /// Print changes as they are committed.
    ///
    /// Prints one line per operation or, with --output json, one JSON object per block. On a cluster it reconnects and
    /// fails over without losing or repeating a block. On a directory it takes no lock, so writers never wait for it.
    #[command(after_help = "Examples:
  tensorchain watch --prefix config/ --values
  tensorchain watch --from 1 --output json --endpoint http://127.0.0.1:8001
  tensorchain watch --prefix jobs/ --count 1")]
    Watch(WatchArgs),
    /// List keys.
    List(ListArgs),
    /// List every change of a key.
    History(HistoryArgs),
    /// Print a Merkle proof of a value, an absence, a write, or that history was kept.
    Prove(ProveArgs),
    /// Verify a Merkle proof or a checkpoint offline.
    ///
    /// Without --trust or --block-hash, this shows only that the file is consistent in itself.
    VerifyProof(VerifyProofArgs),
    /// Print the public key of a directory, or the keys of a cluster's voters, for --trust.
    Keys,
    /// Print a signed audit checkpoint: the number of blocks and the Merkle root over their hashes.
    ///
    /// It is a C2SP signed note, signed by the directory's key or by a quorum of the cluster's voters.
    Checkpoint,
    /// Find the keys whose vectors are nearest to a query.
    ///
    /// Searches the vectors that `put --vector` and `import` wrote, exactly; ties are ordered by key. Each line has the
    /// score, the height at which the vector was written, and the key.
    #[command(after_help = "Examples:
  tensorchain nearest --vector '[0.6, 0.8, 0]' -k 3
  tensorchain nearest --vector query.npy --prefix docs/ --metric l2
  tensorchain nearest --key docs/17 --at 2026-01-31")]
    Nearest(NearestArgs),
    /// Create, list and drop collections of documents, each with its own dimension and metric.
    #[command(subcommand)]
    Collection(CollectionAction),
    /// Write, search, list, count and delete documents: a vector, a text and JSON metadata under one id.
    #[command(subcommand, after_help = documents::HELP)]
    Document(DocumentAction),
    /// Find the blocks or transactions whose deltas are most similar to a query.
    Similar(SimilarArgs),
    /// Show how far the history is from the codebook, and where that changes for good.
    ///
    /// The series compares every block of the range with the current codebook. A lasting change is a height from which
    /// the mean error stays above, or below, its level since the previous change; it needs 8 blocks on each side. Unless
    /// the series is of stored vectors, a summary before it covers the blocks that were committed under a codebook,
    /// whatever --prefix says.
    #[command(after_help = "Examples:
  tensorchain codebook train -k 32 --to 1000 --install && tensorchain drift
  tensorchain drift --prefix sensor/ --points 100 --output json")]
    Drift(DriftArgs),
    /// Train, install and show the codebook: the chain's list of typical vectors.
    #[command(subcommand)]
    Codebook(CodebookAction),
    /// Verify the hashes and signatures of a chain, read-only.
    Verify(VerifyArgs),
    /// Print every block, one per line, read-only.
    ///
    /// With --output json, each line is a JSON object: the block as the HTTP API returns it, its delta in sparse form,
    /// and its codebook codes.
    Dump(DumpArgs),
    /// Write a consistent copy of the chain to a new directory.
    Backup(BackupArgs),
    /// Give up the history below a height or a time, to free the disk or to erase deleted values.
    ///
    /// Current values stay, and everything at or above that horizon answers as before. It cannot be undone: try --dry-run
    /// first. A cluster needs TENSORCHAIN_ADMIN_TOKEN.
    Prune(PruneArgs),
    /// Count or list the deltas that would conflict, or choose thresholds for a new chain.
    ///
    /// Thresholds cannot be changed later, so try them first: `conflicts deltas.npy --sweep --concurrent 100 --sliding`.
    Conflicts(ConflictsArgs),
    /// Add, list, remove and try out the geometric rules that every commit must satisfy.
    ///
    /// A rule keeps the vectors written under a key prefix inside a shape. Every node checks it exactly. A write that
    /// breaks one exits with 1, and the error names the rule and the margin.
    #[command(subcommand, after_help = contract::HELP)]
    Contract(ContractAction),
    /// Use counters, registers, logs and patterns that any node serves without a quorum.
    ///
    /// This store is not the ledger. A write is durable on the node that confirms it and reaches the others later; a read
    /// returns what that node has received so far. There is no history and no proof. Needs --endpoint.
    #[command(subcommand, after_help = crdt::HELP)]
    Crdt(CrdtAction),
    /// Write an HTML report of a chain: its moves, conflicts and typical deltas.
    Report(ReportArgs),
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
