//! Checks the deployment files and the runbook: configurations must load, and commands must parse.

use std::assert_matches;
use std::path::{Path, PathBuf};

use clap::Parser;
use tensor_node::commands::SnapshotAction;
use tensor_node::commands::program::{Command, Program};
use tensor_node::config::Config;

/// Relative to the deploy folder.
const RUNBOOK: &str = "../../../docs/guides/operations.md";

fn deploy() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("deploy")
}

fn read(file: &str) -> String {
    std::fs::read_to_string(deploy().join(file)).unwrap()
}

/// A line of a shell as the binary sees it.
fn parse(line: &str) -> Program {
    let words = line.split(['#', '&']).next().unwrap_or_default().split_whitespace();
    Program::try_parse_from(words).unwrap_or_else(|error| panic!("{line}: {error}"))
}

#[test]
fn every_example_configuration_loads() {
    let files = ["embedded", "local-1", "local-2", "local-3", "machine"];
    let there = deploy().join("config").read_dir().unwrap().count();
    assert_eq!(files.len(), there, "each file has its line here");
    let etc = tempfile::tempdir().unwrap();
    std::fs::write(etc.path().join("admin.token"), "a token of some length").unwrap();
    let load = |name: &str| {
        let file = etc.path().join(format!("{name}.toml"));
        let text =
            read(&format!("config/{name}.toml")).replace("/etc/tensorchain", etc.path().to_str().unwrap());
        std::fs::write(&file, text).unwrap();
        let cli =
            Program::try_parse_from(["tensorchain", "node", "--config", file.to_str().unwrap()]).unwrap();
        Config::load(&cli.global).unwrap_or_else(|failure| panic!("{name}: {:?}", failure.message()))
    };
    let loaded = files.map(load);
    let local: std::collections::BTreeSet<_> = loaded[1..4]
        .iter()
        .flat_map(|config| {
            let directory = config.data_dir.display().to_string();
            [directory, config.node.listen_peer.to_string(), config.node.listen_http.to_string()]
        })
        .collect();
    assert_eq!(local.len(), 9, "three nodes on one machine share nothing: {local:?}");
    let machine = &loaded[4].node;
    assert!(!machine.listen_http.ip().is_loopback() && !machine.listen_peer.ip().is_loopback());
    assert!(machine.advertise_peer.is_some() && machine.advertise_http.is_some());
    assert!(loaded[4].api.tls_cert.is_some() && machine.admin_token.is_some());
}

#[test]
fn every_command_of_the_runbook_is_one() {
    let text = read(RUNBOOK);
    let commands: Vec<_> = text.lines().filter(|line| line.starts_with("tensorchain ")).map(parse).collect();
    assert!(commands.len() > 20, "{} commands", commands.len());
}

#[test]
fn every_alert_has_its_line_in_the_runbook_and_the_other_way_round() {
    let (alerts, runbook) = (read("alerts.yml"), read(RUNBOOK));
    let named: std::collections::BTreeSet<_> =
        alerts.lines().filter_map(|line| line.trim().strip_prefix("- alert: ")).collect();
    let table = runbook.split("## Alerts").nth(1).unwrap();
    let explained: std::collections::BTreeSet<_> =
        table.split('`').filter(|word| word.starts_with("Tensorchain")).collect();
    assert_eq!(named, explained);
}

#[test]
fn the_unit_runs_a_node_and_leaves_alone_what_a_restart_would_not_mend() {
    let unit = read("tensorchain.service");
    let setting = |name: &str| unit.lines().find_map(|line| line.strip_prefix(&format!("{name}="))).unwrap();
    let started = parse(&setting("ExecStart").replace("$NODE_ARGS", "--join TICKET"));
    assert_matches!(started.command, Command::Node(_));
    assert_eq!(setting("Type"), "notify");
    let left_alone: Vec<u8> =
        setting("RestartPreventExitStatus").split(' ').map(|code| code.parse().unwrap()).collect();
    for code in [20, 21, 30] {
        assert!(left_alone.contains(&code), "{code}");
    }
}

#[test]
fn the_backup_unit_saves_and_then_expires() {
    let unit = read("tensorchain-backup.service").replace("${KEEP}", "28");
    let commands = unit.lines().filter_map(|line| line.strip_prefix("ExecStart="));
    let commands: Vec<_> = commands.map(|line| parse(line).command).collect();
    let [
        Command::Snapshot(SnapshotAction::Save { file, .. }),
        Command::Snapshot(SnapshotAction::Expire { folder, .. }),
    ] = &commands[..]
    else {
        panic!("{commands:?}");
    };
    assert_eq!(file, folder);
}
