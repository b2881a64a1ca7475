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
pub(crate) mod program;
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
pub use node::{AddressArgs, NodeArgs, RunNodeArgs};
use program::{AnyCommand, ConfigCommand, Program};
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

#[expect(deprecated, reason = "their released paths")]
pub use crate::compat::{ClusterCommand, SnapshotCommand, run};
use crate::config::Config;
use crate::exit::{Exit, Failure};

/// Runs any command of the program.
pub fn run_any(command: AnyCommand, config: &Config) -> Result<(), Failure> {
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
        AnyCommand::File(command) => Ok(files::run(command, &config.local())?),
        AnyCommand::Demo(args) => demo::run(config, args),
        AnyCommand::Node(args) => node::run(config, args),
        AnyCommand::Cluster(command) => cluster::run(config, command),
        AnyCommand::Shards(args) => shards::run(config, &args),
        AnyCommand::Ready(args) => ready::run(config, &args),
        AnyCommand::Snapshot(command) => snapshot::run(config, command),
        AnyCommand::Migrate(args) => migrate::run(config, args),
        AnyCommand::Token(action) => token::run(config, action),
        AnyCommand::Cert(args) => cert::run(config, args),
        AnyCommand::Init(args) => init::run(config, &args),
        AnyCommand::Info => info::run(config),
        AnyCommand::Put(args) => write::put(config, args),
        AnyCommand::Get(args) => get::run(config, args),
        AnyCommand::Delete(args) => write::delete(config, args),
        AnyCommand::Cas(args) => write::cas(config, args),
        AnyCommand::Add(args) => add::run(config, args),
        AnyCommand::Tx(args) => tx::run(config, args),
        AnyCommand::Sql(args) => sql::run(config, &args),
        AnyCommand::Import(args) => import::run(config, &args),
        AnyCommand::Export(args) => export::run(config, &args),
        AnyCommand::Watch(args) => watch::run(config, &args),
        AnyCommand::List(args) => read::list(config, args),
        AnyCommand::History(args) => history::run(config, args),
        AnyCommand::Prove(args) => prove::prove(config, args),
        AnyCommand::VerifyProof(args) => verify_proof::run(config, args),
        AnyCommand::Keys => checkpoint::keys(config),
        AnyCommand::Checkpoint => checkpoint::checkpoint(config),
        AnyCommand::Nearest(args) => nearest::run(config, args),
        AnyCommand::Collection(action) => documents::collection(config, action),
        AnyCommand::Document(action) => documents::document(config, action),
        AnyCommand::Similar(args) => search::similar(config, args),
        AnyCommand::Drift(args) => drift::run(config, args),
        AnyCommand::Codebook(action) => codebook::run(config, &action),
        AnyCommand::Verify(args) => verify::verify(config, args),
        AnyCommand::Dump(args) => verify::dump(config, args),
        AnyCommand::Backup(args) => backup::run(config, args),
        AnyCommand::Prune(args) => prune::run(config, &args),
        AnyCommand::Conflicts(args) => conflicts::run(config, &args),
        AnyCommand::Contract(action) => contract::run(config, action),
        AnyCommand::Crdt(action) => crdt::run(config, action),
        AnyCommand::Report(args) => report::run(config, &args),
        AnyCommand::Data(command) => Ok(data::run(&config.local(), &command)?),
        AnyCommand::Caps => Ok(caps::run(&config.local())?),
        AnyCommand::Config(ConfigCommand::Show { origin }) => config_show::run(config, origin),
        AnyCommand::Completions { shell } => completions::run(shell),
        AnyCommand::Man { command } => man::run(&command),
    }
}

/// Refuses directory-only commands on a cluster and cluster-only flags on a directory, so that a command never reads a
/// different chain than the user meant.
fn refuse_other_source(command: &AnyCommand, config: &Config) -> Result<(), Failure> {
    let needs_dir = match command {
        AnyCommand::Verify(VerifyArgs { dir, .. }) | AnyCommand::Dump(DumpArgs { dir, .. }) => dir.is_none(),
        AnyCommand::Conflicts(ConflictsArgs { file, .. }) => file.is_none(),
        AnyCommand::Backup(_) | AnyCommand::Report(_) => true,
        AnyCommand::Drift(DriftArgs { train, .. }) => train.is_some(),
        _ => false,
    };
    let is_stale = match command {
        AnyCommand::Get(GetArgs { freshness, .. })
        | AnyCommand::List(ListArgs { freshness, .. })
        | AnyCommand::Export(ExportArgs { freshness, .. })
        | AnyCommand::Contract(
            ContractAction::List { freshness } | ContractAction::Check(CheckArgs { freshness, .. }),
        )
        | AnyCommand::History(HistoryArgs { freshness, .. })
        | AnyCommand::Nearest(NearestArgs { freshness, .. })
        | AnyCommand::Similar(SimilarArgs { freshness, .. })
        | AnyCommand::Drift(DriftArgs { freshness, .. }) => freshness.stale,
        AnyCommand::Codebook(action) => action.is_stale(),
        AnyCommand::Collection(CollectionAction::List(state)) => state.freshness.stale,
        AnyCommand::Document(action) => action.state().is_some_and(|state| state.freshness.stale),
        _ => false,
    };
    let message = match config.endpoints.is_empty() {
        false if matches!(command, AnyCommand::Demo(_)) => {
            "the demo builds its own chain and does not accept --endpoint"
        }
        false if matches!(command, AnyCommand::Init(_)) => {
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
