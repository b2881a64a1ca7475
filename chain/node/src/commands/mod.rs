//! Dispatches to the commands, which have one file each.

mod add;
mod backup;
mod cert;
mod checkpoint;
mod cluster;
mod cluster_status;
mod codebook;
mod completions;
mod config_show;
mod conflict_pairs;
mod conflicts;
mod contract;
mod crdt;
mod demo;
mod documents;
mod drift;
mod export;
mod get;
mod help;
mod history;
mod import;
mod info;
mod init;
mod join;
mod json_input;
mod man;
mod migrate;
mod nearest;
mod node;
pub mod program;
mod prove;
mod prune;
mod read;
mod ready;
mod relocation;
mod report;
mod search;
mod shards;
mod snapshot;
pub(crate) mod source;
mod sql;
mod target;
mod tickets;
mod token;
mod trust;
mod tx;
mod vector_input;
mod verify;
mod verify_proof;
mod verify_shards;
mod watch;
mod write;

pub use add::AddArgs;
pub use backup::BackupArgs;
pub use cert::CertArgs;
pub use cluster::{ClusterAction, ClusterInitArgs, PeerArgs};
pub use codebook::CodebookAction;
pub use conflicts::ConflictsArgs;
pub use contract::{CheckArgs, ContractAction, RuleArgs};
pub use crdt::{CrdtAction, CrdtConflictsArgs, CrdtNearestArgs, CrdtValueArgs, PatternArgs, RetryArgs};
pub use demo::DemoArgs;
pub use documents::{CollectionAction, DocumentAction, SelectionArgs, StateArgs};
pub use drift::DriftArgs;
pub use export::{ExportArgs, ExportKind};
pub use files::FileCommand;
pub use get::GetArgs;
pub use history::HistoryArgs;
pub use import::{ImportArgs, ImportKind};
pub use migrate::MigrateArgs;
pub use nearest::NearestArgs;
pub use node::{AddressArgs, NodeArgs};
use program::{Command, ConfigCommand, Program};
pub use prove::ProveArgs;
pub use prune::PruneArgs;
pub use read::ListArgs;
pub use ready::ReadyArgs;
pub use report::ReportArgs;
pub use search::{SimilarArgs, SimilarBy};
pub use shards::ShardsArgs;
pub use snapshot::SnapshotAction;
use source::Freshness;
pub use sql::SqlArgs;
pub use tensor_tools::commands::parameters::{InitArgs, Preset};
use tensor_tools::commands::{caps, data, files};
use tensor_tools::notice;
pub use token::TokenAction;
pub use trust::TrustArgs;
pub use tx::TxArgs;
pub use verify::{DumpArgs, VerifyArgs};
pub use verify_proof::VerifyProofArgs;
pub use watch::WatchArgs;
pub use write::{CasArgs, DeleteArgs, PutArgs};

use crate::config::Config;
use crate::exit::{Exit, Failure};

/// Runs a command.
pub fn run(command: Command, config: &Config) -> Result<(), Failure> {
    for warning in config.warnings().iter().chain(&target::check(&command, config)?) {
        notice::warning(&config.local(), warning);
    }
    refuse_other_source(&command, config)?;
    target::check_shard(&command, config)?;
    if config.data_dir.starts_with("~") {
        let dir = config.data_dir.display();
        tracing::warn!(
            "using the existing chain in ./{dir}; move it to your home directory, or write ./{dir}"
        );
    }
    match command {
        Command::File(command) => Ok(files::run(command, &config.local())?),
        Command::Demo(args) => demo::run(config, args),
        Command::Node(args) => node::run(config, args),
        Command::Cluster(command) => cluster::run(config, command),
        Command::Shards(args) => shards::run(config, &args),
        Command::Ready(args) => ready::run(config, &args),
        Command::Snapshot(command) => snapshot::run(config, command),
        Command::Migrate(args) => migrate::run(config, args),
        Command::Token(action) => token::run(config, action),
        Command::Cert(args) => cert::run(config, args),
        Command::Init(args) => init::run(config, &args),
        Command::Info => info::run(config),
        Command::Put(args) => write::put(config, args),
        Command::Get(args) => get::run(config, args),
        Command::Delete(args) => write::delete(config, args),
        Command::Cas(args) => write::cas(config, args),
        Command::Add(args) => add::run(config, args),
        Command::Tx(args) => tx::run(config, args),
        Command::Sql(args) => sql::run(config, &args),
        Command::Import(args) => import::run(config, &args),
        Command::Export(args) => export::run(config, &args),
        Command::Watch(args) => watch::run(config, &args),
        Command::List(args) => read::list(config, args),
        Command::History(args) => history::run(config, args),
        Command::Prove(args) => prove::prove(config, args),
        Command::VerifyProof(args) => verify_proof::run(config, args),
        Command::Keys => checkpoint::keys(config),
        Command::Checkpoint => checkpoint::checkpoint(config),
        Command::Nearest(args) => nearest::run(config, args),
        Command::Collection(action) => documents::collection(config, action),
        Command::Document(action) => documents::document(config, action),
        Command::Similar(args) => search::similar(config, args),
        Command::Drift(args) => drift::run(config, args),
        Command::Codebook(action) => codebook::run(config, &action),
        Command::Verify(args) => verify::verify(config, args),
        Command::Dump(args) => verify::dump(config, args),
        Command::Backup(args) => backup::run(config, args),
        Command::Prune(args) => prune::run(config, &args),
        Command::Conflicts(args) => conflicts::run(config, &args),
        Command::Contract(action) => contract::run(config, action),
        Command::Crdt(action) => crdt::run(config, action),
        Command::Report(args) => report::run(config, &args),
        Command::Data(command) => Ok(data::run(&config.local(), &command)?),
        Command::Caps => Ok(caps::run(&config.local())?),
        Command::Config(ConfigCommand::Show { origin }) => config_show::run(config, origin),
        Command::Completions { shell } => completions::run(shell),
        Command::Man { command } => man::run(&command),
    }
}

/// Refuses directory-only commands on a cluster and cluster-only flags on a directory, so that a command never reads a
/// different chain than the user meant.
fn refuse_other_source(command: &Command, config: &Config) -> Result<(), Failure> {
    let needs_dir = match command {
        Command::Verify(VerifyArgs { dir, .. }) | Command::Dump(DumpArgs { dir, .. }) => dir.is_none(),
        Command::Conflicts(ConflictsArgs { file, .. }) => file.is_none(),
        Command::Backup(_) | Command::Report(_) => true,
        Command::Drift(DriftArgs { train, .. }) => train.is_some(),
        _ => false,
    };
    let is_stale = match command {
        Command::Get(GetArgs { freshness, .. })
        | Command::List(ListArgs { freshness, .. })
        | Command::Export(ExportArgs { freshness, .. })
        | Command::Contract(
            ContractAction::List { freshness } | ContractAction::Check(CheckArgs { freshness, .. }),
        )
        | Command::History(HistoryArgs { freshness, .. })
        | Command::Nearest(NearestArgs { freshness, .. })
        | Command::Similar(SimilarArgs { freshness, .. })
        | Command::Drift(DriftArgs { freshness, .. }) => freshness.stale,
        Command::Codebook(action) => action.is_stale(),
        Command::Collection(CollectionAction::List(state)) => state.freshness.stale,
        Command::Document(action) => action.state().is_some_and(|state| state.freshness.stale),
        _ => false,
    };
    let message = match config.endpoints.is_empty() {
        false if matches!(command, Command::Demo(_)) => {
            "the demo builds its own chain and does not accept --endpoint"
        }
        false if matches!(command, Command::Init(_)) => {
            "init creates a chain in a directory: use --data-dir, or `tensorchain cluster init` for a cluster"
        }
        false if needs_dir => {
            "this command needs the chain's directory: use --data-dir instead of --endpoint"
        }
        true if is_stale => "--stale needs --endpoint: reads from a local directory are never stale",
        _ => return Ok(()),
    };
    Err(Failure::new(Exit::Usage, message))
}
