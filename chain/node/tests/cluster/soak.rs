//! Mixed reads and writes for a long time, during which each node's memory, open files and threads stay flat, and its
//! disk too, because it keeps only the latest history.

use std::fs;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use tensor_client::text::Data;
use tensor_client::wire::{WriteBatch, WriteOperation};
use tensor_client::{Client, ClientConfig, Consistency};
use tensor_tests::faults::iterations;
use tokio::task::JoinSet;

use crate::process::{Cluster, Node, Setup};

const CLIENTS: usize = 24;
/// Keys of each client. The state stays the same size.
const KEYS: u64 = 200;
/// Rounds after which a client drops its connections, its session and its watch, and opens new ones.
const ROUNDS_PER_VISIT: u64 = 100;
/// Between a client's rounds. The history that is kept follows the rate, which must therefore not follow the machine's
/// load.
const PACE: Duration = Duration::from_millis(300);
const SAMPLES: u32 = 100;

/// A resource of a process, and how much it may grow between the second and the last quarter of the run. The first
/// quarter fills the caches.
struct Resource {
    name: &'static str,
    used_by: fn(&Node) -> u64,
    limit: fn(u64) -> u64,
}

const RESOURCES: [Resource; 4] = [
    Resource { name: "KiB of disk", used_by: disk, limit: |early| early + early / 4 },
    Resource {
        name: "KiB of memory",
        used_by: |node| status(node.pid(), "RssAnon:"),
        limit: |early| early + early / 10,
    },
    Resource { name: "open files", used_by: open_files, limit: |early| early + 16 },
    Resource { name: "threads", used_by: |node| status(node.pid(), "Threads:"), limit: |early| early + 8 },
];

fn status(pid: u32, field: &str) -> u64 {
    let text = fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let line = text.lines().find_map(|line| line.strip_prefix(field)).unwrap();
    line.split_whitespace().next().unwrap().parse().unwrap()
}

fn open_files(node: &Node) -> u64 {
    fs::read_dir(format!("/proc/{}/fd", node.pid())).unwrap().count() as u64
}

/// Without the hashes of all blocks, which a base keeps for audits. A file may be removed while this counts.
fn disk(node: &Node) -> u64 {
    let said = Command::new("du").arg("-ak").arg(&node.dir).output().unwrap().stdout;
    let said = String::from_utf8(said).unwrap();
    let horizons = said.lines().filter_map(|line| line.rsplit_once("/base-")?.1.parse::<u64>().ok());
    let total: u64 = said.lines().last().unwrap().split_whitespace().next().unwrap().parse().unwrap();
    total - horizons.sum::<u64>() * 32 / 1_024
}

#[test]
#[ignore = "takes SOAK_SECONDS; run it with tests/long.sh soak"]
#[expect(clippy::print_stderr, reason = "the measurements are the result")]
fn disk_memory_open_files_and_threads_stay_flat() {
    let duration = Duration::from_secs(iterations("SOAK_SECONDS", 1_800).into());
    let cluster =
        Cluster::of(3, Setup { env: vec![("TENSORCHAIN_KEEP_HISTORY", "60s")], ..Setup::default() });
    let (endpoints, start) = (cluster.endpoints(), Instant::now());
    let load = thread::spawn(move || load(&endpoints, start + duration));
    let mut samples = Vec::new();
    for sample in 0..SAMPLES {
        let due = start + duration * sample / SAMPLES;
        while Instant::now() < due && !load.is_finished() {
            thread::park_timeout(due.saturating_duration_since(Instant::now()));
        }
        let of_node = |node: usize| RESOURCES.map(|resource| (resource.used_by)(&cluster.nodes[node]));
        samples.push([0, 1, 2].map(of_node));
    }
    let rounds = load.join().unwrap();
    cluster.await_same_state();
    eprintln!("{rounds} rounds of a write and two reads in {duration:?}; medians of each quarter:");
    let mut grown = Vec::new();
    for node in 0..3 {
        for (place, Resource { name, limit, .. }) in RESOURCES.iter().enumerate() {
            let median = |quarter: &[[[u64; RESOURCES.len()]; 3]]| {
                let mut values: Vec<u64> = quarter.iter().map(|sample| sample[node][place]).collect();
                values.sort_unstable();
                values[values.len() / 2]
            };
            let quarters: Vec<u64> = samples.chunks(samples.len() / 4).map(median).collect();
            let line = format!("node {node}, {name}: {quarters:?}, limit {}", limit(quarters[1]));
            eprintln!("{line}");
            grown.extend((quarters[3] > limit(quarters[1])).then_some(line));
        }
    }
    assert!(grown.is_empty(), "not flat: {grown:#?}");
}

/// Runs the clients, a third of them through each node, and returns the number of their rounds.
fn load(endpoints: &[String], end: Instant) -> u64 {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let mut clients = JoinSet::new();
        for number in 0..CLIENTS {
            clients.spawn(visits(endpoints[number % endpoints.len()].clone(), number, end));
        }
        clients.join_all().await.into_iter().sum()
    })
}

/// One client. It alone writes its keys, so it knows what each read must return.
async fn visits(endpoint: String, number: usize, end: Instant) -> u64 {
    let config =
        ClientConfig { attempt_timeout: Duration::from_secs(30), deadline: Duration::from_secs(120) };
    let (prefix, mut round) = (format!("soak/{number:02}/"), 0);
    let mut pace = tokio::time::interval(PACE);
    while Instant::now() < end {
        let client = Client::with_config([&endpoint], config).unwrap();
        let session = client.session().await.unwrap();
        let tip = client.get(&prefix).await.unwrap().height;
        let mut watch = client.watch(tip);
        assert_eq!(watch.next().await.unwrap().height, tip);
        let last = round + ROUNDS_PER_VISIT;
        while round < last && Instant::now() < end {
            pace.tick().await;
            let (key, value) = (format!("{prefix}{:03}", round % KEYS), format!("{round:0256}"));
            // 7 does not divide KEYS, so every key gets each kind of write.
            let (receipt, expected) = match round % 7 {
                0 => (session.delete(&key).await, None),
                1 => {
                    let ops =
                        vec![WriteOperation::Put { key: key.clone(), value: Data::Text(value.clone()) }];
                    (session.commit_batch(&WriteBatch::new(ops)).await, Some(value.into_bytes()))
                }
                _ => (session.put(&key, value.clone()).await, Some(value.into_bytes())),
            };
            let height = receipt.unwrap().height;
            assert_eq!(client.get(&key).await.unwrap().value, expected, "{key}");
            match round % 10 {
                0 => assert_eq!(
                    client.list(&prefix, None).await.unwrap().keys.contains(&key),
                    expected.is_some()
                ),
                1 => assert_eq!(client.block(height).await.unwrap().height, height),
                _ => {
                    let then = client.get_with(&key, Some(height), Consistency::Linearizable).await.unwrap();
                    assert_eq!(then.value, expected, "{key} at {height}");
                }
            }
            round += 1;
        }
    }
    round
}
