//! What the other users of a machine can get from a node's files and from its ports.

use std::fs::{self, Permissions};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::thread;

use rustix::process::{Uid, geteuid};
use tensor_tests::ports::reserve_address;

use crate::disk::files_below;
use crate::http::send;
use crate::process::{Cluster, Setup, TOKEN, restore, tensorchain};

const SECRET: &str = "a value that no other user may read";
const NOBODY: u32 = 65_534;

fn set_mode(path: &Path, mode: u32) {
    fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
}

fn mode(path: &Path) -> u32 {
    path.metadata().unwrap().permissions().mode() & 0o777
}

/// A folder as `mkdir` makes it.
fn open_folder(parent: &Path, name: &str) -> PathBuf {
    let folder = parent.join(name);
    fs::create_dir(&folder).unwrap();
    set_mode(&folder, 0o755);
    folder
}

/// Checks that the value is in the folder, and that each entry with it is closed even if the folder itself is not.
#[track_caller]
fn assert_private(folder: &Path) {
    let has_secret = |file: &PathBuf| {
        let bytes = fs::read(file).unwrap_or_default();
        bytes.windows(SECRET.len()).any(|window| window == SECRET.as_bytes())
    };
    // The index has a large sparse journal, and no values.
    let files =
        files_below(folder).into_iter().filter(|file| file.extension().is_none_or(|kind| kind != "jnl"));
    let files: Vec<_> = files.filter(has_secret).collect();
    assert!(!files.is_empty(), "{} lacks the value", folder.display());
    for file in files {
        let entry = file.ancestors().find(|entry| entry.parent() == Some(folder)).unwrap();
        assert_eq!(mode(entry) & 0o077, 0, "{}", file.display());
    }
}

fn run_in(dir: &Path, args: &[&str]) {
    let output = tensorchain(args).arg("--data-dir").arg(dir).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn data_is_private_in_folders_that_were_made_beforehand() {
    let parent = tempfile::tempdir().unwrap();
    let folder = |name| open_folder(parent.path(), name);
    let (peer, http) = (reserve_address(), reserve_address());

    let embedded = folder("embedded");
    run_in(&embedded, &["put", "key", SECRET]);
    let (copy, migrated, archive) = (folder("copy"), folder("migrated"), folder("archive"));
    run_in(&embedded, &["backup", copy.to_str().unwrap()]);
    run_in(
        &migrated,
        &["migrate", embedded.to_str().unwrap(), "--listen-peer", &peer, "--listen-http", &http],
    );
    run_in(&embedded, &["put", "other", "value"]);
    run_in(&embedded, &["prune", "--before", "2", "--archive", archive.to_str().unwrap()]);

    let node = folder("node");
    let cluster = Cluster::of_one_through(&[], &node, Setup::default());
    cluster.run(&["put", "key", SECRET]);
    cluster.run(&["crdt", "set", "register", SECRET]);
    let (backups, restored) = (folder("backups"), folder("restored"));
    cluster.run(&["snapshot", "save", backups.to_str().unwrap()]);
    assert!(restore(&backups, &restored, (&peer, &http)).output().unwrap().status.success());

    for folder in [embedded, copy, migrated, archive, node, backups, restored] {
        assert_private(&folder);
    }
}

#[test]
fn existing_data_loses_the_access_of_others_and_keeps_that_of_a_chosen_group() {
    let mut cluster = Cluster::of(1, Setup::default());
    let dir = cluster.nodes[0].dir.clone();
    let backups = dir.with_extension("backups");
    let save = ["snapshot", "save", &format!("{}/", backups.display())];
    cluster.run(&["put", "key", SECRET]);
    cluster.run(&save);

    for (top, blocks) in [(0o750, 0o644), (0o755, 0o600)] {
        cluster.terminate(0);
        for folder in [&dir, &backups] {
            set_mode(&folder.join("blocks.log"), 0o644);
            set_mode(folder, top);
        }
        set_mode(&dir.join("raft"), 0o755);
        cluster.start(0);

        let kept = if top == 0o750 { top } else { 0o700 };
        assert_eq!(
            [&dir, &dir.join("raft"), &dir.join("blocks.log")].map(|path| mode(path)),
            [kept, kept, blocks]
        );
    }
    cluster.run(&save);
    assert_private(&backups);
}

/// Logs in over the Postgres protocol, and returns what the server sends up to its verdict.
fn log_in(address: &str, user: &str, password: Option<&str>) -> String {
    const PROTOCOL_3: [u8; 4] = [0, 3, 0, 0];
    let with_length = |body: &[u8]| [&(body.len() as u32 + 4).to_be_bytes(), body].concat();

    let mut messages = with_length(&[&PROTOCOL_3, format!("user\0{user}\0\0").as_bytes()].concat());
    if let Some(password) = password {
        messages.push(b'p');
        messages.extend(with_length(format!("{password}\0").as_bytes()));
    }
    let mut stream = TcpStream::connect(address).unwrap();
    stream.write_all(&messages).unwrap();

    let mut response = String::new();
    while !response.contains("server_version") {
        let mut part = [0; 1_024];
        let len @ 1.. = stream.read(&mut part).unwrap() else { break };
        response.push_str(&String::from_utf8_lossy(&part[..len]));
    }
    response
}

#[test]
fn another_user_needs_a_token_on_loopback() {
    if !geteuid().is_root() {
        return tensor_tests::tell("SKIPPED: only root can connect as another user");
    }
    let postgres = reserve_address().leak();
    let cluster =
        Cluster::of(1, Setup { env: vec![("TENSORCHAIN_LISTEN_PG", postgres)], ..Setup::default() });
    let http = &cluster.nodes[0].http;
    assert_eq!(send(http, "PUT", "/v1/kv/key", &[], SECRET).0, 200);
    assert!(log_in(postgres, "anyone", None).contains("server_version"));

    let as_another_user = || {
        rustix::thread::set_thread_uid(Uid::from_raw(NOBODY)).unwrap();
        for (method, path) in
            [("GET", "/v1/kv/key"), ("PUT", "/v1/kv/key"), ("GET", "/metrics"), ("GET", "/none")]
        {
            let (status, body) = send(http, method, path, &[], "");
            assert!(status == 401 && body.to_string().contains("tensorchain token create"), "{path}: {body}");
            assert_eq!(send(http, method, path, &[("authorization", "Bearer wrong")], "").0, 401);
        }
        for path in ["/livez", "/readyz"] {
            assert_eq!(send(http, "GET", path, &[], "").0, 200);
        }
        let token = format!("Bearer {TOKEN}");
        assert_eq!(send(http, "GET", "/v1/kv/key", &[("authorization", &token)], "").1, SECRET);

        assert!(log_in(postgres, "anyone", None).contains("serves only its own user"));
        assert!(log_in(postgres, "admin", Some("wrong")).contains("the token is missing, wrong or revoked"));
        assert!(log_in(postgres, "admin", Some(TOKEN)).contains("server_version"));
    };
    thread::scope(|scope| scope.spawn(as_another_user).join()).unwrap();
}
