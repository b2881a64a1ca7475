//! The argument types of the first release. Callers match on them exhaustively, so they cannot grow; each converts into
//! the type that the program parses today. Also the released parts of the modules that are in `tensor-tools`.
#![expect(deprecated, reason = "they name each other")]

use std::num::NonZeroUsize;
use std::path::PathBuf;

use clap::{ArgGroup, Parser, Subcommand};

use crate::commands::program::{AnyCommand, ConfigCommand, DataCommand, EXIT_CODES};
use crate::commands::source::Freshness;
use crate::commands::{
    AddressArgs, BackupArgs, CasArgs, ClusterAction, ConflictsArgs, DeleteArgs, DemoArgs, DriftArgs,
    DumpArgs, GetArgs, HistoryArgs, ListArgs, NodeArgs, PeerArgs, ProveArgs, PutArgs, ReadyArgs, SimilarArgs,
    SnapshotAction, VerifyArgs, VerifyProofArgs,
};
use crate::config::{Config, GlobalArgs};
use crate::exit::Failure;

#[deprecated(note = "use `Program`")]
#[derive(Debug, Parser)]
#[command(name = "tensorchain", version, max_term_width = 100, after_help = EXIT_CODES)]
pub struct Cli {
    #[command(flatten)]
    pub global: GlobalArgs,
    #[command(subcommand)]
    pub command: Command,
}

#[deprecated(note = "use `AnyCommand`")]
#[derive(Debug, Subcommand)]
pub enum Command {
    Demo(DemoArgs),
    Node(NodeArgs),
    #[command(subcommand)]
    Cluster(ClusterCommand),
    Ready(ReadyArgs),
    #[command(subcommand)]
    Snapshot(SnapshotCommand),
    Put {
        key: String,
        #[arg(required_unless_present = "file")]
        value: Option<String>,
        #[arg(long, value_name = "FILE", conflicts_with = "value")]
        file: Option<PathBuf>,
        #[arg(long, value_name = "FILE")]
        embedding: Option<PathBuf>,
    },
    Get {
        key: String,
        #[arg(long, value_name = "HEIGHT")]
        at: Option<u64>,
        #[command(flatten)]
        freshness: Freshness,
    },
    Delete {
        key: String,
    },
    Cas {
        key: String,
        #[arg(long, value_name = "VALUE")]
        expected: Option<String>,
        new: String,
    },
    List {
        #[arg(default_value = "")]
        prefix: String,
        #[command(flatten)]
        freshness: Freshness,
    },
    History {
        key: String,
        #[command(flatten)]
        freshness: Freshness,
    },
    Prove {
        key: String,
    },
    VerifyProof {
        file: PathBuf,
        #[arg(long, value_name = "HEX")]
        block_hash: Option<String>,
    },
    #[command(group(ArgGroup::new("change").required(true)))]
    Similar {
        #[arg(long, value_name = "JSON", group = "change")]
        vector: Option<String>,
        #[arg(long, value_name = "HEIGHT", group = "change")]
        block: Option<u64>,
        #[arg(short, default_value_t = 10)]
        k: usize,
        #[command(flatten)]
        freshness: Freshness,
    },
    Drift {
        #[arg(long, value_name = "HEIGHT")]
        from: Option<u64>,
        #[arg(long, value_name = "HEIGHT")]
        to: Option<u64>,
        #[arg(long, value_name = "K")]
        train: Option<NonZeroUsize>,
        #[command(flatten)]
        freshness: Freshness,
    },
    Verify {
        dir: Option<PathBuf>,
        #[arg(long)]
        full: bool,
    },
    Dump {
        dir: Option<PathBuf>,
    },
    Backup {
        to: PathBuf,
    },
    Conflicts(ConflictsArgs),
    #[command(subcommand)]
    Data(DataCommand),
    Caps,
    #[command(subcommand)]
    Config(ConfigCommand),
    Completions {
        shell: clap_complete::Shell,
    },
    Man {
        command: Vec<String>,
    },
}

#[deprecated(note = "use `ClusterAction`")]
#[derive(Debug, Subcommand)]
pub enum ClusterCommand {
    Init,
    Status,
    Ticket {
        #[arg(long, value_name = "SECONDS", default_value_t = 3_600)]
        valid_for: u64,
    },
    AddLearner(PeerArgs),
    Promote {
        node: String,
        #[arg(long)]
        force: bool,
    },
    Remove {
        node: String,
    },
    Transfer {
        node: String,
    },
    Snapshot,
}

#[deprecated(note = "use `SnapshotAction`")]
#[derive(Debug, Subcommand)]
pub enum SnapshotCommand {
    Save {
        file: PathBuf,
        #[arg(long)]
        stale: bool,
    },
    Restore {
        file: PathBuf,
        #[command(flatten)]
        addresses: AddressArgs,
    },
}

#[deprecated(note = "use `run_any`")]
pub fn run(command: Command, config: &Config) -> Result<(), Failure> {
    crate::commands::run_any(command.into(), config)
}

impl From<Command> for AnyCommand {
    fn from(command: Command) -> Self {
        match command {
            Command::Demo(args) => Self::Demo(args),
            Command::Node(args) => Self::Node(args.into()),
            Command::Cluster(command) => Self::Cluster(command.into()),
            Command::Ready(args) => Self::Ready(args),
            Command::Snapshot(command) => Self::Snapshot(command.into()),
            Command::Put { key, value, file, embedding } => {
                Self::Put(PutArgs { key, value, file, embedding, vector: None })
            }
            Command::Get { key, at, freshness } => {
                Self::Get(GetArgs { key, at: at.map(tensor_client::at::At::Height), raw: false, freshness })
            }
            Command::Delete { key } => Self::Delete(DeleteArgs { key }),
            Command::Cas { key, expected, new } => Self::Cas(CasArgs { key, expected, new }),
            Command::List { prefix, freshness } => Self::List(ListArgs { prefix, at: None, freshness }),
            Command::History { key, freshness } => {
                Self::History(HistoryArgs { key, freshness, ..HistoryArgs::default() })
            }
            Command::Prove { key } => Self::Prove(ProveArgs { key: Some(key), ..Default::default() }),
            Command::VerifyProof { file, block_hash } => {
                Self::VerifyProof(VerifyProofArgs { file, block_hash, ..Default::default() })
            }
            Command::Similar { vector, block, k, freshness } => {
                Self::Similar(SimilarArgs { vector, block, k, freshness, ..Default::default() })
            }
            Command::Drift { from, to, train, freshness } => {
                Self::Drift(DriftArgs { from, to, train, freshness, ..Default::default() })
            }
            Command::Verify { dir, full } => Self::Verify(VerifyArgs { dir, full, ..Default::default() }),
            Command::Dump { dir } => Self::Dump(DumpArgs { dir }),
            Command::Backup { to } => Self::Backup(BackupArgs { to, incremental: false }),
            Command::Completions { shell } => Self::Completions { shell },
            Command::Man { command } => Self::Man { command },
            Command::Conflicts(args) => Self::Conflicts(args),
            Command::Data(command) => Self::Data(command),
            Command::Caps => Self::Caps,
            Command::Config(command) => Self::Config(command),
        }
    }
}

impl From<ClusterCommand> for ClusterAction {
    fn from(command: ClusterCommand) -> Self {
        match command {
            ClusterCommand::Init => Self::Init(Default::default()),
            ClusterCommand::Status => Self::Status,
            ClusterCommand::Ticket { valid_for } => Self::Ticket { valid_for },
            ClusterCommand::AddLearner(peer) => Self::AddLearner(peer),
            ClusterCommand::Promote { node, force } => Self::Promote { node, force },
            ClusterCommand::Remove { node } => Self::Remove { node },
            ClusterCommand::Transfer { node } => Self::Transfer { node },
            ClusterCommand::Snapshot => Self::Snapshot,
        }
    }
}

impl From<SnapshotCommand> for SnapshotAction {
    fn from(command: SnapshotCommand) -> Self {
        match command {
            SnapshotCommand::Save { file, stale } => Self::Save { file, stale },
            SnapshotCommand::Restore { file, addresses } => Self::Restore { file, addresses },
        }
    }
}

pub mod format {
    pub use tensor_tools::format::{grouped, percent};
}

pub mod interrupt {
    pub use tensor_tools::interrupt::end;
}

pub mod output {
    pub use tensor_tools::output::{Answer, OutputError, answer, bytes, json_line, value};
}

pub mod progress {
    use super::Config;

    #[derive(Debug)]
    pub struct Progress(tensor_tools::progress::Progress);

    impl Progress {
        #[must_use]
        pub fn new(config: &Config, what: &'static str, total: usize) -> Self {
            Self(tensor_tools::progress::Progress::new(&config.local(), what, total))
        }

        pub fn step(&self) {
            self.0.step();
        }
    }
}
