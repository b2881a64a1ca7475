//! Whatever a read token sends over HTTP, three nodes stay within 1 GiB each, keep their leader and commit writes.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde_json::{Value, json};
use tensor_tests::faults::iterations;

use crate::http::send;
use crate::process::{Cluster, Setup, TOKEN, await_that};

const LIMIT_KIB: u64 = 1 << 20;
const DIM: usize = 1_024;

/// A request, the number of connections that send it, and whether they read the responses and ask again.
struct Flood {
    request: (&'static str, String, String),
    connections: usize,
    reads: bool,
}

#[test]
#[ignore = "runs in the full checks"]
fn readers_neither_exhaust_memory_nor_depose_the_leader() {
    withstands(&[]);
}

#[test]
#[ignore = "runs in the full checks"]
fn nor_do_they_with_shards() {
    withstands(&["--shards", "2"]);
}

/// READER_SECONDS is the length of each flood.
#[expect(clippy::print_stderr, reason = "the figures say how much room is left")]
fn withstands(init: &[&str]) {
    let most = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: most, maximum: most }).unwrap();
    let dim = DIM.to_string();
    let cluster = Cluster::initialized_with(&[init, &["--dim", &dim]].concat(), 3, Setup::default());
    let leader = cluster.nodes[cluster.leader()].http.clone();
    let admin = format!("Bearer {TOKEN}");
    let write = |method: &str, path: &str, body: &str| {
        let headers = [("authorization", admin.as_str()), ("content-type", "application/json")];
        let (status, answer) = send(&leader, method, path, &headers, body);
        assert_eq!(status, 200, "{path}: {answer}");
        answer
    };
    let floods = floods(&write);
    let secret = cluster.run(&["token", "create", "reader", "--role", "read"]);
    let term = || write("GET", "/status", "")["term"].as_u64().unwrap();
    let before = term();

    for flood in floods {
        let (stop, began) = (AtomicBool::new(false), Instant::now());
        let (mut writes, name) = (0, format!("{} {}", flood.request.0, flood.request.1));
        thread::scope(|scope| {
            let _stop = SetOnDrop(&stop);
            scope.spawn(|| flood.run(&leader, secret.trim(), &stop));
            // The system's limit would need a control group, so the test kills a node that exceeds it.
            scope.spawn(|| {
                while !stop.load(Relaxed) {
                    if let Some(node) = (0..3).find(|&node| peak_kib(&cluster, node) > LIMIT_KIB) {
                        cluster.signal(node, "KILL");
                        panic!("{name}: node {node} needs more than 1 GiB");
                    }
                    thread::park_timeout(Duration::from_millis(20));
                }
            });
            while began.elapsed().as_secs() < iterations("READER_SECONDS", 10).into() {
                // Too large to be exempt from the budget for bodies.
                write("PUT", "/v1/kv/during", &"x".repeat(20_000));
                writes += 1;
            }
        });
        let peak = (0..3).map(|node| peak_kib(&cluster, node) >> 10).max().unwrap();
        eprintln!("{name}: {writes} writes, at most {peak} MiB so far");
        assert_eq!(term(), before, "{name} caused an election");
    }
}

/// Stores data that make large responses, and returns the requests for them.
fn floods(write: &dyn Fn(&str, &str, &str) -> Value) -> Vec<Flood> {
    // Each of these bytes takes six in JSON.
    let key = |n: usize| format!("{{k}}{n:05}{}", "\u{1}".repeat(1_000));
    write("PUT", "/v1/kv/%7Bk%7D", &"\u{1}".repeat(1_000_000));
    let mut last = Value::Null;
    for batch in 0..12 {
        let embed = |n: usize| {
            let vector: Vec<_> = (0..DIM).map(|at| (at * 7 + n * at / 5) % 9 + 1).collect();
            json!({ "op": "embed", "key": key(n), "vector": vector })
        };
        let ops: Vec<_> = (batch * 200..(batch + 1) * 200).map(embed).collect();
        last = write("POST", "/v1/batch", &json!({ "ops": ops }).to_string());
    }
    let shard = last["shard"].as_u64().unwrap_or(0);

    let zeros = format!("[{}0]", "0,".repeat(2_000_000));
    let nearest =
        |k: usize, prefix: &str| json!({ "vector": vec![1; DIM], "k": k, "prefix": prefix }).to_string();
    let get = |path: String| ("GET", path, String::new());
    let post = |path: String, body: String| ("POST", path, body);
    let unread = [
        get(format!("/v1/watch?from=2&shard={shard}")),
        get("/v1/kv/%7Bk%7D".to_owned()),
        get(format!("/v1/blocks/{}?vectors=true&shard={shard}", last["height"])),
        get("/v1/kv".to_owned()),
    ];
    let repeated = [
        get("/v1/history/%7Bk%7D".to_owned()),
        get("/v1/audit/proof/%7Bk%7D".to_owned()),
        get("/openapi.json".to_owned()),
        post("/v1/nearest".to_owned(), nearest(1_200, "")),
        post("/v1/nearest".to_owned(), nearest(10_000, "")),
        post("/v1/nearest".to_owned(), nearest(1, &"p".repeat(4_000_000))),
        post(
            format!("/v1/conflict?with=1&shard={shard}"),
            format!(r#"{{"ops":[{{"vector":{zeros},"op":"x"}}]}}"#),
        ),
        post(
            format!("/v1/contract-check?shard={shard}"),
            format!(r#"{{"rules":[{{"shape":{{"lower":{zeros}}}}}]}}"#),
        ),
    ];
    let unread = unread.map(|request| Flood { request, connections: 1_900, reads: false });
    unread
        .into_iter()
        .chain(repeated.map(|request| Flood { request, connections: 300, reads: true }))
        .collect()
}

impl Flood {
    fn run(&self, address: &str, secret: &str, stop: &AtomicBool) {
        let (method, path, body) = &self.request;
        let request = format!(
            "{method} {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\nauthorization: Bearer {secret}\r\n\
             content-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        );
        let ask = || {
            let mut stream = TcpStream::connect(address).ok()?;
            stream.set_read_timeout(Some(Duration::from_secs(2))).unwrap();
            stream.set_write_timeout(Some(Duration::from_secs(2))).unwrap();
            stream.write_all(request.as_bytes()).ok().map(|()| stream)
        };
        if !self.reads {
            let open: Vec<_> =
                (0..self.connections).take_while(|_| !stop.load(Relaxed)).filter_map(|_| ask()).collect();
            return await_that("the flood ends", || stop.load(Relaxed) || open.is_empty());
        }
        thread::scope(|scope| {
            for _ in 0..self.connections {
                scope.spawn(|| {
                    while !stop.load(Relaxed) {
                        // A client that waits in vain hangs up.
                        let mut response = Vec::new();
                        let _ = ask().map(|mut stream| stream.read_to_end(&mut response));
                        assert!(
                            !response.starts_with(b"HTTP/1.1 401") && !response.starts_with(b"HTTP/1.1 404")
                        );
                        // The nodes share the processors with this test.
                        thread::park_timeout(Duration::from_millis(500));
                    }
                });
            }
        });
    }
}

/// The most memory that a node has had resident.
fn peak_kib(cluster: &Cluster, node: usize) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", cluster.nodes[node].pid())).unwrap();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
    peak.trim().trim_end_matches(" kB").parse().unwrap()
}

/// Ends the threads of a flood, also if the test fails.
struct SetOnDrop<'s>(&'s AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Relaxed);
    }
}
