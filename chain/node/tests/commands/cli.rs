//! Golden tests of the program's output. Each file in `cmd/` is a shell session with its expected output.
//!
//! `TRYCMD=overwrite cargo test -p tensor-node --test commands` writes the present answers into the files.

use std::process::{Command, Stdio};

use crate::workdir::Workdir;

#[test]
fn sessions() {
    let cases = trycmd::TestCases::new();
    cases.case("tests/cmd/*.trycmd").case("tests/cmd/*.toml");
    if cfg!(feature = "gpu") {
        // What it says depends on the machine; tests of the demo ask that.
        cases.skip("tests/cmd/device.trycmd");
    }
}

#[test]
fn commands_on_files_accept_the_flags_of_a_ledger_and_do_not_show_them() {
    let dir = Workdir::new();
    for (command, is_shown) in [("search -h", false), ("help index build", false), ("put -h", true)] {
        let help = dir.ok(command).0;
        assert!(help.contains("--threads") && help.contains("--shard") == is_shown, "{help}");
    }
    dir.write("rows.csv", "x,y\n1,2\n");
    assert!(dir.ok("convert rows.csv --data-dir unused").1.contains("--data-dir"));
}

/// As in `tensorchain completions bash | head -0`.
#[test]
fn a_reader_that_has_seen_enough_is_no_failure() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tensorchain"));
    let mut child =
        command.args(["completions", "bash"]).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    drop(child.stdout.take());
    let output = child.wait_with_output().unwrap();
    assert!(output.status.success(), "{output:?}");
    assert!(output.stderr.is_empty(), "{output:?}");
}

#[test]
fn a_log_that_cannot_be_written_is_no_failure() {
    for format in ["text", "json"] {
        let dir = tempfile::tempdir().unwrap();
        let full = std::fs::File::create("/dev/full").unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_tensorchain"));
        command.args(["-vv", "put", "key", "value"]).env("TENSORCHAIN_LOG_FORMAT", format);
        let output = command.current_dir(dir.path()).stderr(full).output().unwrap();
        assert!(output.status.success() && !output.stdout.is_empty(), "{format}: {output:?}");
    }
}

/// The exit code, stdout and stderr of `config show` with variables set, and with a configuration file.
fn config_show(variables: &[(&str, &str)], file: Option<&str>) -> (i32, String, String) {
    let dir = tempfile::tempdir().unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_tensorchain"));
    for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("TENSORCHAIN_")) {
        command.env_remove(name);
    }
    if let Some(text) = file {
        std::fs::write(dir.path().join("file.toml"), text).unwrap();
        command.env("TENSORCHAIN_CONFIG", "file.toml");
    }
    command.envs(variables.iter().copied()).args(["config", "show"]).current_dir(dir.path());
    let output = command.output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
}

#[test]
fn environment_variables_are_taken_as_they_are_written() {
    for dir in ["2024", "true", "[a]", "\"quoted\"", "{a=1}", "1e3", "-1"] {
        let (code, shown, stderr) = config_show(&[("TENSORCHAIN_DATA_DIR", dir)], None);
        assert!(
            code == 0 && shown.contains(&format!("data_dir                   {dir}\n")),
            "{dir}: {stderr}"
        );
    }
    let numbers = [("TENSORCHAIN_THREADS", "3"), ("TENSORCHAIN_CHECKPOINT_EVERY", "7")];
    let (code, shown, stderr) = config_show(&numbers, None);
    assert!(code == 0 && shown.contains("threads                    3\n"), "{stderr}");
    assert!(shown.contains("checkpoint_every           7\n"), "{shown}");
    for wrong in ["three", "", "-1", "1.5", "1025"] {
        let (code, _, stderr) = config_show(&[("TENSORCHAIN_THREADS", wrong)], None);
        assert!(code == 10 && stderr.contains("THREADS"), "{wrong:?}: {stderr}");
    }
}

#[test]
fn the_variables_of_a_kubernetes_service_are_ignored_without_a_warning() {
    let services = [
        ("TENSORCHAIN_PORT", "tcp://10.0.0.1:80"),
        ("TENSORCHAIN_PORT_80_TCP_ADDR", "10.0.0.1"),
        ("TENSORCHAIN_SERVICE_HOST", "10.0.0.1"),
        ("TENSORCHAIN_SERVICE_PORT_HTTP", "80"),
        // Services named tensorchain-peer and tensorchain-0.
        ("TENSORCHAIN_PEER_PORT", "tcp://10.0.0.2:7080"),
        ("TENSORCHAIN_PEER_PORT_7080_TCP", "tcp://10.0.0.2:7080"),
        ("TENSORCHAIN_0_SERVICE_HOST", "10.0.0.3"),
    ];
    assert_eq!(config_show(&services, None), (0, config_show(&[], None).1, String::new()));
}

#[test]
fn an_unknown_variable_is_a_warning_without_its_value() {
    let variables = [("TENSORCHAIN_TOKN", "secret"), ("TENSORCHAIN_PORT", "8080"), ("TENSORCHAIN_A.B", "1")];
    let (code, _, stderr) = config_show(&variables, None);
    assert!(code == 0 && stderr.lines().count() == 3 && !stderr.contains("secret"), "{stderr}");
    assert!(stderr.contains("TENSORCHAIN_TOKN; did you mean TENSORCHAIN_TOKEN?"), "{stderr}");
}

#[test]
fn a_token_comes_from_a_variable_or_a_file_and_is_never_shown() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("token");
    let file = ("TENSORCHAIN_TOKEN_FILE", path.to_str().unwrap());
    let (code, shown, stderr) = config_show(&[("TENSORCHAIN_TOKEN", "s3cret")], None);
    assert!(
        code == 0 && shown.contains("\ntoken                      (set)\n") && !shown.contains("s3cret"),
        "{stderr}"
    );
    let long = "s3cret".repeat(1_000);
    for (content, cause) in [("\n", "empty"), ("s3cret\nmore", "single line"), (long.as_str(), "longer than")]
    {
        std::fs::write(&path, content).unwrap();
        let (code, _, stderr) = config_show(&[file], None);
        assert!(code == 10 && stderr.contains(cause) && !stderr.contains("s3cret"), "{stderr}");
    }
    std::fs::write(&path, "s3cret\r\n").unwrap();
    assert_eq!(config_show(&[file], Some("token = \"other\"")).0, 0);
    let (code, _, stderr) = config_show(&[file, ("TENSORCHAIN_TOKEN", "other")], None);
    assert!(code == 10 && stderr.contains("both set"), "{stderr}");
}

/// A file that names a directory must not write into the cluster that the environment names.
#[test]
fn a_directory_and_a_cluster_from_different_places_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("file.toml"), "data_dir = \"data\"").unwrap();
    let run = |args: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tensorchain"));
        command.env("TENSORCHAIN_ENDPOINT", "http://127.0.0.1:1").current_dir(dir.path());
        command.args(["put", "k", "v", "--config", "file.toml"]).args(args).output().unwrap()
    };
    let refused = run(&[]);
    let says = String::from_utf8(refused.stderr).unwrap();
    assert!(
        refused.status.code() == Some(10) && says.contains("choose with --data-dir or --endpoint"),
        "{says}"
    );
    let written = run(&["--data-dir", "data"]);
    assert!(written.status.success() && dir.path().join("data").exists(), "{written:?}");
}

#[test]
fn a_secret_is_shown_nowhere() {
    const TOKEN: &str = "1234567890123456";
    let (code, shown, stderr) = config_show(&[("TENSORCHAIN_ADMIN_TOKEN", TOKEN)], None);
    assert!(code == 0 && shown.contains("admin_token                (set)\n"), "{stderr}");
    assert!(!shown.contains(TOKEN), "{shown}");
    let (code, _, stderr) = config_show(&[("TENSORCHAIN_ADMIN_TOKEN", "12345")], None);
    assert!(code == 10 && stderr.contains("16 bytes") && !stderr.contains("12345"), "{stderr}");
    for file in [
        "admin_token = 1234567890123456",
        "admin_token = 1234567890123456.5",
        "admin_token = \"1234567890123456",
        "admin_token = \"1234567890123456\" x",
        "admin_token = 1234567890123456x",
        "admin_token = [1234567890123456]",
        "threads = 1\nadmin_token = \"1234567890123456\"\nthreads = 2",
    ] {
        let (code, shown, stderr) = config_show(&[], Some(file));
        assert!(code == 10 && stderr.contains("file.toml"), "{file}: {stderr}");
        assert!(!(shown + &stderr).contains(TOKEN), "{file}: {stderr}");
    }
}
