//! A stopped cluster of three nodes, and a snapshot that was saved from it.

use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tensor_chain::{ChainConfig, NodeId};
use tensor_client::blocking::Node as Client;
use tensor_client::text::hex;
use tensor_client::{ClientConfig, Credentials};
use tensor_cluster::api::Peer;
use tensor_cluster::memory_link::MemoryNetwork;
use tensor_cluster::{NODE_VERSION, Replica, ReplicaConfig};
use tensor_tests::ports::reserve_address;

use super::{Fixture, assert_includes, sorted_keys, text};
use crate::process::{TOKEN, await_within};

pub(super) const DIRS: [&str; 3] = ["n1", "n2", "n3"];
const TIMEOUT: Duration = Duration::from_secs(60);

/// Polls until `probe` returns a value.
pub(super) fn wait_for<T>(what: &str, mut probe: impl FnMut() -> Option<T>) -> T {
    let mut found = None;
    await_within(TIMEOUT, what, || {
        found = probe();
        found.is_some()
    });
    found.unwrap()
}

/// The two loopback addresses of a node.
pub(super) struct Addresses {
    peer: String,
    pub(super) http: String,
}

impl Addresses {
    pub(super) fn reserve() -> Self {
        Self { peer: reserve_address(), http: reserve_address() }
    }

    fn args(&self) -> [&str; 4] {
        ["--listen-peer", &self.peer, "--listen-http", &self.http]
    }

    fn client(&self) -> Client {
        let config = ClientConfig { deadline: TIMEOUT, ..ClientConfig::default() };
        let credentials = Credentials::default().with_token(TOKEN.to_owned());
        let client =
            tensor_client::Client::with_credentials([format!("http://{}", self.http)], config, credentials);
        Client::from_client(client.unwrap()).unwrap()
    }
}

/// A node process. Dropping it kills the process.
pub(super) struct Process(Child);

impl Process {
    /// Starts a node and waits until it listens.
    pub(super) fn start(fixture: &Fixture, dir: &str, addresses: &Addresses) -> Self {
        Self::spawn(fixture.command(&["node", "--quiet"]), dir, addresses)
    }

    /// Starts a node, stops it once it listens, and returns its log.
    pub(super) fn start_and_stop(fixture: &Fixture, dir: &str, addresses: &Addresses) -> String {
        let log = fixture.path().join(format!("{dir}.log"));
        let mut command = fixture.command(&["node"]);
        command.stderr(File::create(&log).unwrap());
        Self::spawn(command, dir, addresses).stop();
        std::fs::read_to_string(log).unwrap()
    }

    fn spawn(mut command: Command, dir: &str, addresses: &Addresses) -> Self {
        command.args(["--data-dir", dir]).args(addresses.args());
        let mut node = Self(command.stdout(Stdio::piped()).spawn().unwrap());
        let mut line = String::new();
        BufReader::new(node.0.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
        assert!(!line.is_empty(), "{dir} did not start: {:?}", node.0.wait());
        node
    }

    pub(super) fn stop(mut self) {
        kill_process(Pid::from_child(&self.0), Signal::TERM).unwrap();
        assert_eq!(self.0.wait().unwrap().code(), Some(0));
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Both fail harmlessly if it has already exited.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Opens a directory on an in-process network, which never dials the stored addresses.
pub(super) async fn start_in_process(fixture: &Fixture, dir: &str, network: &MemoryNetwork) -> Replica {
    let dir = fixture.path().join(dir);
    let ids = std::fs::read_to_string(dir.join("cluster")).unwrap();
    let ids: Vec<&str> = ids.lines().collect();
    let node: NodeId = ids[1].parse().unwrap();
    let chain = ChainConfig { chain_id: Some(ids[0].parse().unwrap()), ..ChainConfig::new("tensorchain") };
    let replica = Replica::start(ReplicaConfig::new(dir, chain), Arc::new(network.link(node))).await.unwrap();
    assert_eq!(replica.node(), node);
    network.attach(node, replica.service());
    replica
}

/// Opens the released directories, checks their membership, and changes the members' addresses. The first three are
/// the voters, and any other is added as a learner.
///
/// The stored membership has fixed ports, which may belong to another program. So this first run is in process.
pub(super) fn move_to_addresses(fixture: &Fixture, dirs: &[&str], addresses: &[Addresses]) {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let network = MemoryNetwork::default();
    let replicas: Vec<_> =
        dirs.iter().map(|dir| runtime.block_on(start_in_process(fixture, dir, &network))).collect();
    for replica in &replicas[..DIRS.len()] {
        wait_for("a leader", || runtime.block_on(replica.read_barrier()).ok());
        let members = replica.status().members.into_iter().map(|member| {
            let Peer { node, peer_address, http_address } = member.peer;
            let (node, voter) = (node.to_string(), member.voter);
            json!({ "node": node, "peer_address": peer_address, "http_address": http_address, "voter": voter })
        });
        if let Some(expected) = fixture.expected.get("members") {
            assert_eq!(&members.collect::<Value>(), expected);
        }
    }
    for (replica, Addresses { peer, http, .. }) in replicas.iter().zip(addresses) {
        let moved = Peer { node: replica.node(), peer_address: peer.clone(), http_address: http.clone() };
        // Only the leader accepts the change.
        wait_for("the address change", || {
            replicas.iter().find_map(|replica| runtime.block_on(replica.add_learner(moved.clone())).ok())
        });
    }
    // An applied entry is in the node's own log on disk, so no node restarts with the old addresses.
    for replica in &replicas {
        wait_for("the change to be applied", || runtime.block_on(replica.read_barrier()).ok());
    }
    for replica in replicas {
        network.detach(replica.node());
        runtime.block_on(replica.shutdown()).unwrap();
    }
}

/// Checks one node's keys, values, histories, proof and status through the HTTP API.
fn assert_contents(addresses: &Addresses, expected: &Value) {
    let node = addresses.client();
    let client = node.client();
    node.wait(client.ready(true)).unwrap();
    assert_eq!(node.wait(client.list("", None)).unwrap().keys, sorted_keys(&expected["values_hex"]));
    for (key, changes) in expected["history"].as_object().unwrap() {
        let value = node.wait(client.get(key)).unwrap().value;
        assert_eq!(value.as_deref().map(hex).as_deref(), expected["values_hex"][key].as_str(), "{key}");
        let history = node.wait(client.history(key, 0, None)).unwrap().changes.into_iter().map(|change| {
            let value = change.value.map(|data| hex(&data.into_bytes().unwrap()));
            json!({ "height": change.height, "operation": change.operation, "hex": value })
        });
        assert_eq!(&history.collect::<Value>(), changes, "{key}");
    }
    let proof = node.wait(client.prove(text(&expected["proof"]["key"]))).unwrap();
    assert_includes(&json!(proof), &expected["proof"]);
    let status = json!(node.wait(client.status()).unwrap());
    for field in ["height", "tip_hash", "state_hash", "finalized"] {
        assert_includes(&status[field], &expected[field]);
    }
}

/// Sends the released session's last write again. `None` while there is no leader.
fn repeat_last_write(addresses: &Addresses, session: &Value) -> Option<Value> {
    let [key, value, client] = ["key", "value", "client_id"].map(|field| text(&session[field]));
    let request = format!(
        "PUT /v1/kv/{key} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\nx-client-id: {client}\r\n\
         x-sequence: {}\r\ncontent-length: {}\r\n\r\n{value}",
        session["sequence"],
        value.len()
    );
    let (mut stream, mut response) = (TcpStream::connect(&addresses.http).unwrap(), String::new());
    stream.write_all(request.as_bytes()).unwrap();
    stream.read_to_string(&mut response).unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    let has_leader = head.split(' ').nth(1) != Some("503");
    has_leader.then(|| serde_json::from_str(body).unwrap())
}

/// Prunes every shard to its tip, and waits until each node has done so with shard 0.
pub(super) fn prune(fixture: &Fixture, addresses: &[Addresses]) {
    let run = |args: &[&str], at: &Addresses| {
        let output =
            fixture.command(args).args(["--endpoint", &format!("http://{}", at.http)]).output().unwrap();
        serde_json::from_slice::<Value>(&output.stdout).ok().filter(|_| output.status.success())
    };
    let pruned =
        wait_for("every member's version", || run(&["prune", "--before", "2999-01-01"], &addresses[0]));
    assert!(pruned["blocks"].as_u64() > Some(0), "{pruned}");
    for at in addresses {
        let is_done = |info: &Value| info["first_height"] == pruned["horizon"] && info["pruning"] == false;
        wait_for("the files to be pruned", || run(&["info"], at).filter(is_done));
    }
}

/// Runs nodes on these directories, checks their contents, writes once more, and verifies what they leave on disk.
fn check_and_write(fixture: &Fixture, dirs: &[&str], addresses: &[Addresses]) {
    let expected = &fixture.expected;
    let start = |(dir, addresses): (&&str, _)| Process::start(fixture, dir, addresses);
    let nodes: Vec<_> = dirs.iter().zip(addresses).map(start).collect();
    addresses.iter().for_each(|addresses| assert_contents(addresses, expected));

    let session = &expected["session"];
    let repeated = wait_for("a leader", || addresses.iter().find_map(|at| repeat_last_write(at, session)));
    assert_includes(&repeated, &session["receipt"]);

    let writer = addresses[0].client();
    let new_session = writer.wait(writer.client().session()).unwrap();
    assert_ne!(new_session.id(), session["client_id"]);
    let receipt = writer.wait(new_session.put("after the upgrade", "value")).unwrap();
    assert_eq!(receipt.height, expected["height"].as_u64().unwrap() + 1);
    for node in addresses.iter().map(Addresses::client) {
        let found = node.wait(node.client().get("after the upgrade")).unwrap();
        assert_eq!(found.value.as_deref(), Some(&b"value"[..]));
    }

    prune(fixture, addresses);
    nodes.into_iter().for_each(Process::stop);
    for dir in dirs {
        assert_eq!(fixture.run(&["verify", "--full", dir])["tip_hash"], receipt.hash, "{dir}");
    }
}

#[test]
#[ignore = "slow tier"]
fn a_released_cluster_restarts_and_accepts_writes() {
    let fixture = Fixture::unpack("cluster");
    let version_file = fixture.path().join("n1/raft/FORMAT");
    assert!(!version_file.exists(), "the released Raft log has no format version");
    let addresses = DIRS.map(|_| Addresses::reserve());
    move_to_addresses(&fixture, &DIRS, &addresses);
    check_and_write(&fixture, &DIRS, &addresses);
    assert_eq!(std::fs::read_to_string(&version_file).unwrap(), "tensor-chain raft log, format 1\n");

    // The same node refuses a log that a later version has written.
    std::fs::write(&version_file, "tensor-chain raft log, format 2\n").unwrap();
    let mut command = fixture.command(&["node", "--data-dir", "n1"]);
    let mut node = Process(command.args(addresses[0].args()).stderr(Stdio::piped()).spawn().unwrap());
    let status = wait_for("the node to exit", || node.0.try_wait().unwrap());
    let stderr = std::io::read_to_string(node.0.stderr.take().unwrap()).unwrap();
    assert_eq!(status.code(), Some(20), "{stderr}");
    assert!(stderr.contains("n1/raft/FORMAT: format version 2 is newer than version 1"), "{stderr}");
}

/// These releases take part in no rolling upgrade.
#[test]
#[ignore = "slow tier"]
fn a_stopped_cluster_from_before_0_1_3_restarts_at_the_current_version() {
    for (release, name) in [("bc88793", "cluster"), ("861618f", "stored"), ("3cb09fd", "stored")] {
        let fixture = Fixture::unpack_of(release, name);
        let addresses = DIRS.map(|_| Addresses::reserve());
        move_to_addresses(&fixture, &DIRS, &addresses);
        let start = |(dir, addresses): (&&str, _)| Process::start(&fixture, dir, addresses);
        let nodes: Vec<_> = DIRS.iter().zip(&addresses).map(start).collect();

        let clients = addresses.each_ref().map(Addresses::client);
        for node in &clients {
            let version = || node.wait(node.client().versions()).unwrap().cluster_version;
            await_within(TIMEOUT, "the cluster version rises", || version() == NODE_VERSION);
        }

        let session = clients[0].wait(clients[0].client().session()).unwrap();
        clients[0].wait(session.put("after the upgrade", release)).unwrap();
        for node in &clients {
            let found = node.wait(node.client().get("after the upgrade")).unwrap();
            assert_eq!(found.value.as_deref(), Some(release.as_bytes()));
        }

        nodes.into_iter().for_each(Process::stop);
        for dir in DIRS {
            fixture.run(&["verify", "--full", dir]);
        }
    }
}

/// Restores `cluster.snapshot` into the directory `restored`.
pub(super) fn restore(fixture: &Fixture, from: &str) -> Addresses {
    let addresses = Addresses::reserve();
    // An explicit endpoint keeps the command off its default address. It conflicts with the flag `--data-dir`.
    let endpoint = format!("http://{}", addresses.http);
    let mut restore = fixture.command(&["snapshot", "restore", from, "--endpoint", &endpoint]);
    let output = restore.args(addresses.args()).env("TENSORCHAIN_DATA_DIR", "restored").output().unwrap();
    assert!(output.status.success(), "{output:?}");
    addresses
}

#[test]
fn a_released_snapshot_restores_and_accepts_writes() {
    let fixture = Fixture::unpack("cluster");
    check_and_write(&fixture, &["restored"], &[restore(&fixture, "cluster.snapshot")]);
}
