//! Commands on a directory that is shared, locked or read-only.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::time::SystemTime;

use serde_json::{Value, json};
use tensor_chain::dir::DataDir;

use crate::workdir::Workdir;

const DATA: &str = "tensorchain-data";

fn spawn(dir: &Workdir, args: &str) -> Child {
    dir.command(args).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
}

fn first_notice(child: &mut Child) -> String {
    let mut line = String::new();
    BufReader::new(child.stderr.as_mut().unwrap()).read_line(&mut line).unwrap();
    line
}

fn finish(child: Child) -> String {
    let output = child.wait_with_output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn ten_concurrent_puts_all_succeed() {
    let dir = Workdir::new();
    let children: Vec<_> = (0..10).map(|n| spawn(&dir, &format!("put k{n} v"))).collect();
    for child in children {
        finish(child);
    }
    assert_eq!(dir.ok("list").0.lines().count(), 10);
    assert!(dir.ok("verify --full").0.contains("11 blocks"));
}

#[test]
fn a_command_says_that_it_waits_for_the_lock_and_gives_up_after_the_timeout() {
    let dir = Workdir::new();
    dir.ok("put k old");
    let held = DataDir::open(dir.path(DATA)).unwrap();
    let mut waiting = spawn(&dir, "cas k new --expected old");
    for args in ["put k lost --lock-timeout-ms 20", "get k --lock-timeout-ms 0"] {
        dir.fails(args, 1, "Raise --lock-timeout-ms");
    }
    let notice = first_notice(&mut waiting);
    assert!(notice.starts_with("waiting up to 30s for the lock on tensorchain-data"), "{notice}");
    drop(held);
    assert!(finish(waiting).starts_with("block 2 "));
}

/// Everything at or below a path, with its length and modification time.
fn tree(path: &Path) -> BTreeMap<PathBuf, (u64, SystemTime)> {
    let metadata = path.metadata().unwrap();
    let mut all = BTreeMap::from([(path.to_owned(), (metadata.len(), metadata.modified().unwrap()))]);
    if metadata.is_dir() {
        all.extend(fs::read_dir(path).unwrap().flat_map(|entry| tree(&entry.unwrap().path())));
    }
    all
}

fn set_writable(dir: &Path, is_writable: bool) {
    for path in tree(dir).keys() {
        let mode = path.metadata().unwrap().permissions().mode() & 0o555;
        fs::set_permissions(path, Permissions::from_mode(if is_writable { mode | 0o200 } else { mode }))
            .unwrap();
    }
}

#[test]
fn a_read_only_directory_gives_the_same_results_and_is_not_written() {
    let dir = Workdir::new();
    dir.ok("tx put a 1 put b 2");
    dir.ok("put a 3");
    let reads = [
        "get a",
        "get a --at 1",
        "list",
        "history a",
        "prove a",
        "similar --block 1",
        "drift --train 2",
        "conflicts",
        "verify --full",
        "watch --from 1 --count 2",
    ];
    let expected = reads.map(|args| dir.ok(args).0);
    set_writable(&dir.path(DATA), false);
    let before = tree(&dir.path(DATA));
    assert_eq!(reads.map(|args| dir.ok(args).0), expected);
    dir.ok("backup copy");
    assert_eq!(tree(&dir.path(DATA)), before);
    set_writable(&dir.path(DATA), true);

    // A backup has no key and no index yet.
    set_writable(&dir.path("copy"), false);
    let before = tree(&dir.path("copy"));
    assert_eq!(dir.ok("get a --data-dir copy").0, "3");
    assert_eq!(tree(&dir.path("copy")), before);
    set_writable(&dir.path("copy"), true);
}

#[test]
fn a_watch_prints_what_other_commands_write_and_resumes() {
    let dir = Workdir::new();
    dir.fails("watch", 1, "no chain in");
    dir.ok("put app/old 0");
    let mut watch = spawn(&dir, "watch --prefix app/ --values --count 2");
    assert_eq!(first_notice(&mut watch), "watching from block 2\n");
    dir.ok("tx put app/a 1 put other 2 delete app/old");
    dir.ok("put other 3");
    dir.ok("put app/two\nlines 4");
    assert_eq!(
        finish(watch),
        "       2  put     app/a = 1\n       2  delete  app/old\n       4  put     app/two\\nlines = 4\n"
    );

    let resumed = dir.ok("watch --from 3 --count 2 --output json").0;
    let blocks: Vec<Value> = resumed.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!((&blocks[0]["height"], &blocks[1]["height"]), (&json!(3), &json!(4)));
    assert_eq!(blocks[0]["operations"], json!([{"key": "other", "operation": "put"}]));
    dir.fails("watch --from 6", 1, "the next block is 5");
}
