//! Saving, restoring and verifying a sharded cluster.

use std::fs;
use std::path::Path;
use std::process::Output;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::thread;

use serde_json::Value;
use tensor_client::{Client, ClientError};
use tensor_shards::map::shard_of;
use tensor_tests::faults::iterations;
use tensor_tests::ports::reserve_address;

use crate::process::{Cluster, Node, Setup, await_that, client, tensorchain};

const SHARDS: u16 = 3;

fn key(name: &str, shard: u16) -> String {
    (0..).map(|n| format!("{name}-{n}")).find(|key| shard_of(key, SHARDS) == shard).unwrap()
}

/// Writes the same number to every shard, in one transaction.
async fn count(client: &Client, number: u64) -> Result<(), ClientError> {
    let mut tx = client.begin().await?;
    (0..SHARDS).for_each(|shard| tx.put(key("count", shard), number.to_string()));
    tx.commit().await.map(drop)
}

fn run(args: &[&str], path: &Path) -> Output {
    tensorchain(args).args(["--output", "json"]).arg(path).output().unwrap()
}

fn json(output: &Output) -> Value {
    assert!(output.status.success(), "{output:?}");
    serde_json::from_slice(&output.stdout).unwrap()
}

/// SHARD_BACKUPS says how many snapshots are taken and restored.
#[test]
#[ignore = "slow tier"]
fn a_snapshot_under_load_restores_whole_transactions() {
    let mut old = Cluster::initialized_with(&["--shards", &SHARDS.to_string()], 1, Setup::default());
    // It holds only shard 0, so it has to fetch the others.
    let learner = old.join();
    let (node, dir) = (client(&[old.endpoint(0)]), tempfile::tempdir().unwrap());
    // Together more than one part of a transfer.
    let large = vec![7; 600_000];
    for name in ["large", "larger"] {
        node.wait(node.client().put(&key(name, 1), large.clone())).unwrap();
    }
    let (acknowledged, stop) = (AtomicU64::new(0), AtomicBool::new(false));
    let saves: Vec<_> = thread::scope(|scope| {
        scope.spawn(|| {
            let node = client(&[old.endpoint(0)]);
            for number in (1..).take_while(|_| !stop.load(Relaxed)) {
                if node.wait(count(node.client(), number)).is_ok() {
                    acknowledged.store(number, Relaxed);
                }
            }
        });
        let _stop = StopOnDrop(&stop);
        await_that("transactions commit", || acknowledged.load(Relaxed) > 2);
        old.run(&["ready", "--wait", "--timeout-ms", "60000"]);
        let save = |n: u32| {
            let (file, before) = (dir.path().join(format!("{n}.snapshot")), acknowledged.load(Relaxed));
            let saved = json(&run(&["snapshot", "save", "--endpoint", &old.endpoint(learner)], &file));
            assert_eq!(saved["shards"], SHARDS);
            (file, before)
        };
        (0..iterations("SHARD_BACKUPS", 1)).map(save).collect()
    });

    let (peer, http) = (reserve_address(), reserve_address());
    let restore = |file: &Path, to: &Path| {
        let to = to.to_str().unwrap();
        run(&["snapshot", "restore", "--listen-peer", &peer, "--listen-http", &http, "--data-dir", to], file)
    };
    for (file, before) in &saves {
        let data = file.with_extension("data");
        let restored = json(&restore(file, &data));
        let (first, new) = (Node::start_at(&data, &peer, &http, None), client(&[format!("http://{http}")]));
        let value = |key: &str| new.wait(new.client().get(key)).ok().map(|read| read.value.unwrap());
        await_that("the intents in the snapshot are finished", || {
            let pending = new.wait(new.client().pending_transactions());
            pending.is_ok_and(|pending| pending.transactions.is_empty() && pending.unreachable.is_empty())
        });
        let number =
            |shard| String::from_utf8(value(&key("count", shard)).unwrap()).unwrap().parse::<u64>().unwrap();
        let numbers: Vec<_> = (0..SHARDS).map(number).collect();
        assert!(
            numbers.iter().all(|number| *number == numbers[0] && number >= before),
            "{numbers:?}, {before}"
        );
        assert_eq!(value(&key("larger", 1)).as_ref(), Some(&large));
        new.wait(count(new.client(), 0)).unwrap();
        await_that("the map names the new node", || {
            let map = new.wait(new.client().shards()).unwrap();
            map.shards.iter().all(|shard| shard.is_settled() && shard.wanted == [first.id.clone()])
        });
        assert_eq!(restored["node"], *first.id);
        let running = json(&run(&["verify"], &data));
        assert!(
            running["transactions"]["skipped"].as_str().unwrap().starts_with("stop the node"),
            "{running}"
        );
    }

    let (damaged, nowhere) = (dir.path().join("damaged"), dir.path().join("nowhere"));
    let mut bytes = fs::read(&saves[0].0).unwrap();
    bytes[500_000] ^= 1;
    fs::write(&damaged, bytes).unwrap();
    let refused = restore(&damaged, &nowhere);
    assert_eq!(refused.status.code(), Some(5), "{refused:?}");
    assert!(String::from_utf8_lossy(&refused.stderr).contains("shard 1") && !nowhere.exists(), "{refused:?}");

    await_that("every transaction has finished", || {
        node.wait(node.client().pending_transactions()).unwrap().transactions.is_empty()
    });
    old.await_same_state();
    old.terminate(learner);
    old.terminate(0);
    let (holder, other) = (old.nodes[0].dir.to_str().unwrap(), &old.nodes[learner].dir);
    let verified = json(&run(&["verify", "--with", holder], other));
    assert!(verified["transactions"]["compared"].as_u64() > Some(2), "{verified}");
    assert_eq!(verified["transactions"]["balanced"], true, "{verified}");
    assert_eq!(run(&["backup", "--data-dir", holder], &nowhere).status.code(), Some(2));
}

/// Stops the load also when the test fails.
struct StopOnDrop<'s>(&'s AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Relaxed);
    }
}
