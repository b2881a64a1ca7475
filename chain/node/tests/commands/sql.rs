//! `tensorchain sql` on a directory: from arguments, from stdin and on a terminal.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use serde_json::{Value, json};

use crate::workdir::Workdir;

/// The exit code, stdout and stderr of a script on stdin.
fn script(dir: &Workdir, args: &str, text: &str) -> (i32, String, String) {
    dir.write("script.sql", text);
    let output = dir.command(args).stdin(File::open(dir.path("script.sql")).unwrap()).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
}

#[test]
fn a_script_may_begin_with_a_byte_order_mark() {
    let dir = Workdir::new();
    dir.ok("init --dim 2");
    let (code, stdout, stderr) = script(&dir, "sql", "\u{feff}SELECT 6 * 7;\r\n");
    assert!(code == 0 && stdout.contains("42"), "{stdout}{stderr}");
}

#[test]
fn a_script_prints_tables_and_stops_at_its_first_error() {
    let dir = Workdir::new();
    dir.ok("init --dim 2");
    let text = "INSERT INTO kv (key, value) VALUES ('a;', 'two;\nlines\x1b');\nSELECT * FROM kv;\n\
                -- a comment\nSELECT key,\n  colour FROM kv;\nDELETE FROM kv;";
    let (code, stdout, stderr) = script(&dir, "sql", text);
    let table = "key | value             | height\n----+-------------------+-------\na;  | two;\\nlines\\u{1b} | 1\n(1 row)\n";
    assert_eq!((code, stdout), (1, format!("INSERT 0 1\n{table}")), "{stderr}");
    assert!(stderr.contains("(SQLSTATE 42703)\nline 6:   colour FROM kv;\n          ^\n"), "{stderr}");
    assert_eq!(dir.ok("get a;").0, "two;\nlines\x1b");
    assert_eq!(script(&dir, "sql", "INSERT INTO kv (key, value) VALUES ('a;', '')").0, 8);
    assert_eq!(script(&dir, "sql", "BEGIN; DELETE FROM kv").0, 1);
    assert_eq!(dir.ok("list").0, "a;\n");
}

#[test]
fn json_has_one_line_for_each_result_however_long() {
    let dir = Workdir::new();
    dir.ok("init --dim 2");
    let rows: Vec<_> = (0..300).map(|row| format!("('{row:03}', '{row:0500}')")).collect();
    let text = format!(
        "INSERT INTO kv (key, value) VALUES {}; SELECT value FROM kv; SELECT '[0.1,2]'::vector AS v",
        rows.join(",")
    );
    let (code, stdout, stderr) = script(&dir, "sql --output json", &text);
    let lines: Vec<Value> = stdout.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!((code, lines.len()), (0, 3), "{stderr}");
    assert_eq!(lines[0], json!({ "columns": [], "rows": [], "tag": "INSERT 0 300" }));
    assert!(lines[1]["rows"] == (0..300).map(|row| json!([format!("{row:0500}")])).collect::<Value>());
    let columns = json!([{ "name": "v", "type": "vector" }]);
    assert_eq!(lines[2], json!({ "columns": columns, "rows": [[[0.1, 2.0]]], "tag": "SELECT 1" }));
}

/// Waits until the terminal has shown these texts, in order.
fn expect(screen: &Receiver<u8>, texts: &[&str]) {
    for text in texts {
        let mut shown = Vec::new();
        while !shown.ends_with(text.as_bytes()) {
            let byte = screen.recv_timeout(Duration::from_secs(60));
            shown.push(
                byte.unwrap_or_else(|_| panic!("no {text:?} in {:?}", String::from_utf8_lossy(&shown))),
            );
        }
    }
}

#[test]
fn the_shell_completes_words_survives_errors_and_keeps_a_history() {
    let dir = Workdir::new();
    dir.ok("put greeting hello");
    fs::create_dir(dir.path("home")).unwrap();
    let mut terminal = File::from(openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap());
    grantpt(&terminal).unwrap();
    unlockpt(&terminal).unwrap();
    let name = ptsname(&terminal, Vec::new()).unwrap().into_string().unwrap();
    let end = || File::options().read(true).write(true).open(&name).unwrap();
    let mut shell =
        dir.command("sql").env("TERM", "xterm").stdin(end()).stdout(end()).stderr(end()).spawn().unwrap();
    let ((sender, screen), mut reader) = (channel(), terminal.try_clone().unwrap());
    std::thread::spawn(move || {
        let mut byte = [0];
        while reader.read_exact(&mut byte).is_ok() && sender.send(byte[0]).is_ok() {}
    });

    expect(&screen, &["chain> "]);
    for (keys, shown) in [
        ("nonsense;\r", &["SQLSTATE 42601", "chain> "][..]),
        ("SEL\t value\rFROM kv;\r", &["hello\r\n(1 row)", "chain> "]),
        ("\x1b[A\r", &["hello\r\n(1 row)", "chain> "]),
        ("BEGIN;\r", &["chain*> "]),
        ("\\q\r", &["rolled back"]),
    ] {
        terminal.write_all(keys.as_bytes()).unwrap();
        expect(&screen, shown);
    }
    assert!(shell.wait().unwrap().success());
    assert!(dir.read("home/.tensorchain_history").contains("SELECT value\\nFROM kv;"));
}

#[test]
fn a_node_refuses_to_serve_postgres_to_the_network_without_tls() {
    let dir = Workdir::new();
    let node = "node --listen-peer 127.0.0.1:0 --listen-http 127.0.0.1:0 --listen-pg 0.0.0.0:0";
    dir.fails(node, 10, "the Postgres protocol needs TLS");
    dir.fails(&format!("{node} --behind-proxy"), 10, "the Postgres protocol needs TLS");
    dir.ok("cert localhost");
    dir.fails(
        &format!("{node} --tls-cert certs/localhost.pem --tls-key certs/localhost.key"),
        10,
        "needs a token",
    );
}
