//! Power losses at the steps of making a base, pruning to it, and installing another node's.
//!
//! A kill leaves what a power loss with [`Fate::Kept`] does. POWER_BASE_IMAGES limits the number of moments of a node.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use rand_chacha::ChaCha8Rng;
use tempfile::TempDir;
use tensor_chain::{Height, TensorChain, TensorStore};
use tensor_client::Consistency;
use tensor_client::at::At;
use tensor_client::blocking::Node as Client;
use tensor_tests::ports::reserve_address;

use crate::crash::{FATES, Fate, below, write_image};
use crate::disk::{Change, Op, Syncs};
use crate::node::{Node, TOKEN};
use crate::recording::{Recording, tracing};
use crate::{can_trace, data, iterations, random, tensorchain, verify};

const KEYS: u64 = 3;
const TIP: u64 = 30;
const HORIZON: u64 = 10;

fn key(height: u64) -> String {
    format!("key-{}", height % KEYS)
}

/// Together they are worth a base, with small storage.
fn value(height: u64) -> Vec<u8> {
    format!("{height:03}.").repeat(if height.is_multiple_of(KEYS) { 2 } else { 30_000 }).into_bytes()
}

/// Each key at each height from the horizon on, and the height of its value there.
fn history() -> impl Iterator<Item = (String, u64, u64)> {
    (HORIZON..=TIP).flat_map(|at| (at + 1 - KEYS..=at).map(move |written| (key(written), at, written)))
}

/// What a power loss leaves after each sync and each change of a name, or at `most` of those moments.
fn lose_power(recording: &Recording, most: usize, check: impl Fn(&Path)) {
    let is_step = |op: &Op| matches!(op, Op::SyncEnds { .. } | Op::Change { change: Change::Names(_), .. });
    let mut moments: Vec<_> =
        (1..=recording.ops.len()).filter(|&at| is_step(&recording.ops[at - 1])).collect();
    let mut random: ChaCha8Rng = random();
    assert!(moments.len() > 20, "{} steps", moments.len());
    while moments.len() > most {
        moments.swap_remove(below(&mut random, moments.len()));
    }
    for moment in moments {
        for fate in [Fate::Kept, FATES[[0, 2, 3, 4][below(&mut random, 4)]]] {
            let name = format!("{moment}-of-{}-{fate:?}-", recording.ops.len());
            let image = tempfile::Builder::new().prefix(&name).tempdir().unwrap();
            write_image(&recording.disk_at(moment), fate, &mut random, image.path());
            let checked = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| check(image.path())));
            assert!(checked.is_ok(), "after operation {name}");
        }
    }
}

fn open(root: &Path) -> TensorChain {
    let chain = TensorChain::new(TensorStore::open(data(root)).unwrap(), "node1");
    chain.initialize().unwrap();
    chain
}

#[test]
#[ignore = "slow tier"]
fn no_power_loss_while_a_directory_is_pruned_takes_a_write_from_the_horizon_on() {
    if !can_trace() {
        return;
    }
    let (root, scratch) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let chain = open(root.path());
    for height in 1..=TIP {
        chain.put(key(height), value(height)).unwrap();
    }
    chain.close().unwrap();
    let (mut recording, trace) = (Recording::of(root.path(), Syncs::Honest), scratch.path().join("trace"));
    // The second replaces a base.
    for before in [HORIZON / 2, HORIZON] {
        let mut prune = tensorchain(Some(tracing(&trace)), root.path());
        let output = prune.args(["prune", "--before", &before.to_string()]).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        recording.add(&fs::read_to_string(&trace).unwrap());
    }
    lose_power(&recording, iterations("POWER_IMAGES", 96), |image| {
        verify(image, &["--full"]).unwrap();
        let chain = open(image);
        let is_whole = || {
            history()
                .all(|(key, at, written)| chain.get_at(&key, Height(at)).unwrap() == Some(value(written)))
        };
        assert!(is_whole());
        chain.prune(Height(HORIZON), None).unwrap();
        assert!(is_whole() && !chain.usage().unwrap().is_pruning);
    });
}

/// Where a node listens, and what it says.
struct Place {
    addresses: [String; 2],
    scratch: TempDir,
}

impl Place {
    fn new() -> Self {
        Self { addresses: [reserve_address(), reserve_address()], scratch: tempfile::tempdir().unwrap() }
    }

    fn start(&self, root: &Path, is_traced: bool, flags: &[&str]) -> Node {
        let mut command = tensorchain(is_traced.then(|| tracing(&self.scratch.path().join("trace"))), root);
        command.args([
            "node",
            "-v",
            "--listen-peer",
            &self.addresses[0],
            "--listen-http",
            &self.addresses[1],
        ]);
        command.args(flags).env("TENSOR_CHAIN_TEST_SMALL_STORAGE", "1");
        Node::start_as(command, self.scratch.path().join("log")).unwrap()
    }

    /// What a node does to its files while `work` runs.
    fn record(&self, root: &Path, work: impl FnOnce(&Node)) -> Recording {
        let mut recording = Recording::of(root, Syncs::Honest);
        let node = self.start(root, true, &[]);
        work(&node);
        node.stop().unwrap();
        recording.add(&fs::read_to_string(self.scratch.path().join("trace")).unwrap());
        recording
    }
}

fn await_that(what: &str, node: &Node, holds: impl Fn() -> bool) {
    let began = Instant::now();
    while !holds() {
        assert!(
            began.elapsed() < Duration::from_secs(90),
            "{what}: {}",
            fs::read_to_string(&node.log).unwrap()
        );
        std::thread::park_timeout(Duration::from_millis(20));
    }
}

fn write(client: &Client) {
    (1..=TIP).for_each(|height| drop(client.wait(client.client().put(&key(height), value(height))).unwrap()));
}

fn prune(node: &Node) {
    let client = node.client();
    client.wait(client.client().admin(TOKEN).prune(At::Height(HORIZON), false)).unwrap();
}

/// Waits until a node has the history from the horizon on, and no other.
fn await_history(node: &Node) {
    let client = node.client();
    await_that("the files are at the horizon", node, || {
        let usage = client.wait(client.client().usage());
        usage.is_ok_and(|usage| {
            (usage.horizon, usage.first_height, usage.pruning) == (HORIZON, HORIZON, false)
        })
    });
    for (key, at, written) in history() {
        let found = client.wait(client.client().get_with(&key, Some(at), Consistency::Linearizable)).unwrap();
        assert!(found.value == Some(value(written)), "{key} at {at}");
    }
}

fn first_node(place: &Place, root: &Path) -> Node {
    let node = place.start(root, false, &[]);
    let client = node.client();
    client.wait(client.client().admin(TOKEN).initialize()).unwrap();
    node
}

#[test]
#[ignore = "slow tier"]
fn no_power_loss_while_a_node_is_pruned_takes_a_write_from_the_horizon_on() {
    if !can_trace() {
        return;
    }
    let (place, root) = (Place::new(), tempfile::tempdir().unwrap());
    let node = first_node(&place, root.path());
    write(&node.client());
    node.stop().unwrap();
    let finish = |node: &Node| {
        prune(node);
        await_history(node);
    };
    lose_power(&place.record(root.path(), finish), iterations("POWER_BASE_IMAGES", 8), |image| {
        let node = place.start(image, false, &[]);
        finish(&node);
        node.stop().unwrap();
        verify(image, &["--full"]).unwrap();
    });
}

#[test]
#[ignore = "slow tier"]
fn no_power_loss_while_a_node_installs_a_base_keeps_it_from_the_whole_history() {
    if !can_trace() {
        return;
    }
    let ([first, second], [first_root, root]) =
        ([(); 2].map(|()| Place::new()), [(); 2].map(|()| tempfile::tempdir().unwrap()));
    let leader = first_node(&first, first_root.path());
    let client = leader.client();
    let ticket = client.wait(client.client().admin(TOKEN).issue_ticket(600)).unwrap();
    let follower = second.start(root.path(), false, &["--join", &ticket]);
    let of_follower = follower.client();
    await_that("the follower has joined", &follower, || {
        of_follower.wait(of_follower.client().ready(true)).is_ok()
    });
    follower.stop().unwrap();
    write(&client);
    prune(&leader);
    await_history(&leader);
    let recording = second.record(root.path(), |follower| {
        await_history(follower);
        let said = fs::read_to_string(&follower.log).unwrap();
        assert!(said.contains("started from a base") && said.contains("has the whole history"), "{said}");
    });
    leader.stop().unwrap();
    lose_power(&recording, iterations("POWER_BASE_IMAGES", 8), |image| {
        // One that had seen the follower's later responses would take it for damaged.
        let leader = first.start(first_root.path(), false, &[]);
        let follower = second.start(image, false, &[]);
        await_history(&follower);
        follower.stop().unwrap();
        leader.stop().unwrap();
        verify(image, &["--full"]).unwrap();
    });
}
