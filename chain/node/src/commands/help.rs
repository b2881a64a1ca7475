//! The help pages: commands in groups, and no flags of a ledger where they have no use.

use clap::{Command, CommandFactory};

use super::Program;

/// The commands on data files.
const FILES: &[&str] = &[
    "search",
    "pairs",
    "dedupe",
    "decontaminate",
    "sample",
    "outliers",
    "kmeans",
    "quantize",
    "merge",
    "convert",
    "index",
];

/// Every command, under its heading.
const GROUPS: [(&str, &[&str]); 6] = [
    ("Files", FILES),
    (
        "Ledger",
        &[
            "init", "info", "put", "get", "delete", "cas", "tx", "list", "history", "watch", "sql", "import",
            "export", "backup", "prune",
        ],
    ),
    (
        "Vectors",
        &[
            "nearest",
            "collection",
            "document",
            "add",
            "similar",
            "conflicts",
            "codebook",
            "drift",
            "contract",
            "report",
        ],
    ),
    ("Audit", &["prove", "verify-proof", "keys", "checkpoint", "verify", "dump"]),
    ("Cluster", &["node", "cluster", "shards", "ready", "snapshot", "migrate", "token", "cert", "crdt"]),
    ("Tools", &["demo", "caps", "config", "data", "completions", "man", "help"]),
];

/// Global flags that the commands on data files accept, and have no use for.
const LEDGER_FLAGS: [&str; 6] = ["data_dir", "endpoint", "ca_file", "token_file", "lock_timeout_ms", "shard"];

impl Program {
    /// The parser with its help laid out for reading. It takes longer to build than the one that only parses.
    #[must_use]
    pub fn with_help() -> Command {
        let mut program = Self::command();
        let unused = program.get_arguments().filter(|flag| LEDGER_FLAGS.contains(&flag.get_id().as_str()));
        let hidden: Vec<_> = unused.map(|flag| flag.clone().hide(true)).collect();
        let lists: String = GROUPS.iter().map(|&(heading, names)| list(&program, heading, names)).collect();
        for name in FILES {
            // A command's own flag takes the place of the global one.
            program = program.mut_subcommand(name, |command| command.args(&hidden));
        }
        program
            .mut_subcommands(|command| command.hide(true))
            .override_usage("tensorchain [OPTIONS] <COMMAND>")
            .help_template(format!(
                "{{about}}\n\n{{usage-heading}} {{usage}}\n\n{lists}{{all-args}}{{after-help}}"
            ))
    }
}

fn list(program: &Command, heading: &str, names: &[&'static str]) -> String {
    let entry = |&name: &&'static str| {
        let about = program.find_subcommand(name).and_then(Command::get_about).cloned();
        Command::new(name).about(about.unwrap_or_else(|| "Print the help of a command".into()))
    };
    let mut group = Command::new("group")
        .max_term_width(100)
        .disable_help_subcommand(true)
        .help_template("{subcommands}")
        .subcommands(names.iter().map(entry));
    format!("{heading}:\n{}\n\n", group.render_help().to_string().trim_end())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_is_in_one_group() {
        let mut program = Program::command();
        program.build();
        let mut all: Vec<_> = program.get_subcommands().map(Command::get_name).collect();
        let mut grouped = GROUPS.map(|(_, names)| names).concat();
        all.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, all);
    }
}
