//! Makes sure that `--data-dir`, `--endpoint` and `--shard` are never silently ignored.
//!
//! Only flags count: a configuration file or an environment is shared by many commands, each of which takes what it
//! needs.

use tensor_chain::dir::holds_chain;

use super::{ClusterAction, CollectionAction, Command, ContractAction, SnapshotAction};
use crate::config::Config;
use crate::exit::{Exit, Failure};

/// What a command acts on.
enum Target {
    /// A directory or a cluster, as the settings say.
    Either,
    /// A running cluster. Holds the advice for a user who named a directory.
    Cluster(&'static str),
    /// A node's directory. Holds the advice for a user who named a cluster.
    Directory(&'static str),
    /// Neither. Holds the reason.
    Neither(&'static str),
}

fn target(command: &Command) -> Target {
    match command {
        Command::Snapshot(SnapshotAction::Save { .. }) => {
            Target::Cluster("to copy the chain in a directory, use `tensorchain backup`")
        }
        Command::Cluster(_) | Command::Ready(_) | Command::Token(_) => {
            Target::Cluster("a directory does not say where its node listens")
        }
        Command::Crdt(_) => Target::Cluster("only a node opens its CRDT store"),
        Command::Node(_) => {
            Target::Directory("choose its address with --listen-http, and its cluster with --join")
        }
        Command::Snapshot(SnapshotAction::Restore { .. }) | Command::Migrate(_) => {
            Target::Directory("it creates a new cluster there and cannot change a running one")
        }
        Command::Verify(args) if args.dir.is_some() => {
            Target::Neither("the directory is given as an argument")
        }
        Command::Dump(args) if args.dir.is_some() => Target::Neither("the directory is given as an argument"),
        Command::Codebook(action) if !action.uses_chain() => {
            Target::Neither("training on a file uses no chain without --install")
        }
        Command::File(_)
        | Command::VerifyProof(_)
        | Command::Data(_)
        | Command::Caps
        | Command::Cert(_)
        | Command::Completions { .. }
        | Command::Man { .. } => Target::Neither("this command uses no chain"),
        _ => Target::Either,
    }
}

/// Refuses a flag if ignoring it would save or change another chain than the user meant. Otherwise returns a warning,
/// because scripts often pass the same flags to every command.
pub(super) fn check(command: &Command, config: &Config) -> Result<Option<String>, Failure> {
    let (names_dir, names_cluster) = (config.is_flag("data_dir"), config.is_flag("endpoint"));
    let refuse = |message: String| Err(Failure::new(Exit::Usage, message));
    // The parser sees this only if both are on the same side of the command's name.
    if names_dir && names_cluster {
        return refuse("--data-dir cannot be used with --endpoint".to_owned());
    }
    match target(command) {
        Target::Cluster(advice)
            if names_dir && matches!(command, Command::Snapshot(_) | Command::Crdt(_)) =>
        {
            refuse(format!(
                "this command needs a running node: use --endpoint instead of --data-dir; {advice}"
            ))
        }
        Target::Cluster(advice) if names_dir => {
            Ok(Some(format!("ignoring --data-dir: {advice}; choose the node with --endpoint")))
        }
        // It has no default address, so without an endpoint the command itself refuses.
        Target::Cluster(_) if matches!(command, Command::Crdt(_)) => Ok(None),
        Target::Cluster(_)
            if config.data_dir_given && config.endpoints.is_empty() && config.is_default("listen_http") =>
        {
            let address = config.node.listen_http;
            Ok(Some(format!("ignoring data_dir: using the node at {address}; choose one with --endpoint")))
        }
        Target::Directory(advice) if names_cluster => {
            Ok(Some(format!("ignoring --endpoint: this command works on --data-dir; {advice}")))
        }
        Target::Neither(reason) if names_dir => Ok(Some(format!("ignoring --data-dir: {reason}"))),
        Target::Neither(reason) if names_cluster => Ok(Some(format!("ignoring --endpoint: {reason}"))),
        _ => Ok(None),
    }
}

/// Refuses `--shard` where it would have no effect, or would change one shard's directory behind the cluster's back.
pub(super) fn check_shard(command: &Command, config: &Config) -> Result<(), Failure> {
    use Command as C;
    let Some(shard) = config.client.shard else { return Ok(()) };
    // It always asks a node, at the default address if there is no endpoint.
    if matches!(command, C::Cluster(ClusterAction::Transfer { .. })) {
        return Ok(());
    }
    let on_cluster = !config.endpoints.is_empty();
    let applies = match command {
        C::Get(_) | C::List(_) | C::History(_) | C::Nearest(_) | C::Similar(_) | C::Export(_) => true,
        C::Watch(_) | C::Drift(_) | C::Conflicts(_) | C::Report(_) | C::Backup(_) | C::Verify(_) => true,
        C::Contract(action) => matches!(action, ContractAction::Check(_)),
        C::Collection(action) => matches!(action, CollectionAction::List(_) | CollectionAction::Leftovers),
        C::Document(action) => action.state().is_some(),
        C::Prune(_) => on_cluster,
        C::Dump(args) => args.dir.is_none(),
        C::Info => !on_cluster,
        C::Tx(args) => on_cluster && !args.is_list(),
        C::Put(_) | C::Delete(_) | C::Cas(_) | C::Add(_) | C::Codebook(_) => on_cluster,
        C::Prove(_) | C::Keys | C::Checkpoint => true,
        _ => false,
    };
    if !applies {
        let place = if on_cluster { "" } else { " without --endpoint" };
        return Err(Failure::new(Exit::Usage, format!("this command does not accept --shard{place}")));
    }
    let has_own_path = matches!(command, C::Verify(args) if args.dir.is_some());
    if !on_cluster && !has_own_path && !holds_chain(&config.data_dir) {
        let dir = config.data_dir.display();
        let message = format!("no replica of shard {shard} in {dir}; `tensorchain shards` names its nodes");
        return Err(Failure::new(Exit::Failed, message));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::commands::Program;

    /// Checks a command line without running it.
    fn checked(line: &str) -> Result<Option<String>, Failure> {
        let program = Program::try_parse_from(["tensorchain"].into_iter().chain(line.split(' '))).unwrap();
        check(&program.command, &program.config().unwrap())
    }

    #[test]
    fn a_flag_that_names_another_chain_is_refused() {
        for (line, advice) in [
            ("snapshot save file --data-dir d", "tensorchain backup"),
            ("--data-dir d snapshot save file", "use --endpoint"),
            ("--data-dir d put k v --endpoint http://node.invalid", "cannot be used with"),
        ] {
            let failure = checked(line).unwrap_err();
            assert_eq!(failure.exit(), Exit::Usage, "{line}");
            assert!(failure.message().unwrap().contains(advice), "{line}: {failure:?}");
        }
    }

    #[test]
    fn a_flag_without_effect_is_a_warning() {
        for command in ["verify dir", "dump dir", "verify-proof file", "search file.npy", "data list", "caps"]
        {
            for (flag, value) in [("--data-dir", "d"), ("--endpoint", "http://node.invalid")] {
                let warning = checked(&format!("{command} {flag} {value}")).unwrap().unwrap();
                assert!(warning.starts_with(&format!("ignoring {flag}: ")), "{command}: {warning}");
            }
        }
        for (line, advice) in [
            ("cluster status --data-dir d", "with --endpoint"),
            ("ready --data-dir d", "with --endpoint"),
            ("node --endpoint http://node.invalid", "--join"),
            ("snapshot restore file --endpoint http://node.invalid", "new cluster"),
        ] {
            assert!(checked(line).unwrap().unwrap().contains(advice), "{line}");
        }
        for line in
            ["verify --data-dir d", "node --data-dir d", "snapshot save f --endpoint http://node.invalid"]
        {
            assert_eq!(checked(line).unwrap(), None, "{line}");
        }
    }

    #[test]
    fn a_shared_configuration_file_warns_only_if_it_names_no_address() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("node.toml");
        let line = format!("snapshot save f --config {}", file.display());
        std::fs::write(&file, "data_dir = \"d\"").unwrap();
        assert!(checked(&line).unwrap().unwrap().starts_with("ignoring data_dir"));
        std::fs::write(&file, "data_dir = \"d\"\nlisten_http = \"127.0.0.1:8001\"").unwrap();
        assert_eq!(checked(&line).unwrap(), None);
    }
}
