//! `demo --nodes N`: starts a cluster of local child processes, and replays the rates into it.

use std::fmt;
use std::io::{self, BufRead, BufReader, Read};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use tensor_chain::{ChainId, Parameters};
use tensor_client::blocking::Node as Client;
use tensor_client::text::Data;
use tensor_client::{ClientConfig, ClientError, wire};
use tensor_datasets::EcbFx;
use tensor_tools::demo::{content, round};
use tensor_tools::output;
use tensor_tools::progress::Progress;
use tokio::runtime::Builder;
use tokio::signal::unix::{SignalKind, signal};

use crate::config::Config;
use crate::exit::{Exit, Failure};

/// How long the nodes may take to agree on something.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Settings that the nodes have from this process, and variables that they must not have.
const OF_DEVICE: [&str; 4] = ["device", "threads", "on_fallback", "gpu_memory_mib"];
const OF_A_PLACE: [&str; 8] = [
    "TENSORCHAIN_CONFIG",
    "TENSORCHAIN_ENDPOINT",
    "TENSORCHAIN_ADVERTISE_PEER",
    "TENSORCHAIN_ADVERTISE_HTTP",
    "TENSORCHAIN_TLS_CERT",
    "TENSORCHAIN_TLS_KEY",
    "TENSORCHAIN_BEHIND_PROXY",
    "TENSORCHAIN_ADMIN_TOKEN_FILE",
];
/// Pause between two questions.
const PAUSE: Duration = Duration::from_millis(50);

/// What a cluster has made of the rates.
#[derive(Debug, Serialize)]
pub struct ClusterDemo {
    /// Business days, each a transaction of its rates with its log returns as the delta.
    days: usize,
    /// Height of the chain.
    height: u64,
    /// Root of the state, the same on every node.
    state_hash: String,
    /// Where the nodes listen for clients, the leader first.
    endpoints: Vec<String>,
    /// The leader's process id.
    leader_pid: u32,
    /// Seconds from the first transaction to the last.
    replay_s: f64,
}

impl fmt::Display for ClusterDemo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { days, height, state_hash, endpoints, leader_pid, replay_s } = self;
        writeln!(
            f,
            "replayed  {days} days in {height} blocks, each on the disks of a majority  [{replay_s:.2} s]"
        )?;
        writeln!(f, "state     {state_hash} on all {} nodes", endpoints.len())?;
        for (n, endpoint) in endpoints.iter().enumerate() {
            writeln!(f, "{}{endpoint}", if n == 0 { "leader    " } else { "follower  " })?;
        }
        // It can show the leader's failure.
        let follower = endpoints.last().map_or("", String::as_str);
        writeln!(f, "console   {follower}/ui")?;
        writeln!(f, "try       tensorchain get CHF --endpoint {follower}")?;
        writeln!(f, "          tensorchain cluster status --endpoint {follower}")?;
        writeln!(
            f,
            "          kill -STOP {leader_pid}; sleep 20; kill -CONT {leader_pid}    # fails the leader"
        )?;
        write!(f, "Ctrl-C stops the nodes and removes their data.")
    }
}

/// Starts the nodes, replays the rates, answers, and waits until it is interrupted or told to end.
///
/// # Errors
/// Nodes that cannot be started or do not agree in time.
pub fn run(config: &Config, nodes: usize, threshold: f64) -> Result<(), Failure> {
    run_workload(config, nodes, Workload::Rates { threshold })
}

/// What the cluster is to do.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Workload {
    /// Replay the rates into one chain.
    Rates { threshold: f64 },
    /// Transfer between accounts in several shards.
    Bank { shards: u16 },
}

/// Like [`run`], for either workload.
pub(crate) fn run_workload(config: &Config, nodes: usize, workload: Workload) -> Result<(), Failure> {
    let interrupted = watch_for_signals().map_err(|error| {
        Failure::new(Exit::Failed, format!("cannot install the signal handlers: {error}"))
    })?;
    let folder = Folder::new()?;
    // Known to this process and its nodes alone.
    let token = ChainId::random().map_err(|error| Failure::new(Exit::Failed, error))?.to_string();
    let is_interrupted = || match interrupted.try_recv() {
        Ok(()) => Err(Failure::silent(Exit::Interrupted)),
        Err(_) => Ok(()),
    };
    let nodes = start(config, &folder.0, nodes, workload, &token, &is_interrupted)?;
    let endpoints: Vec<String> =
        nodes.iter().map(|node| format!("http://{}", node.said.http_address)).collect();
    // Not `config.connect`: the user's token and CA belong to another cluster.
    let client = Client::new(&endpoints, ClientConfig::default())?;
    match workload {
        Workload::Rates { threshold } => {
            let mut answer = replay(config, &client, &endpoints, threshold, &is_interrupted)?;
            let leader = endpoints.iter().position(|endpoint| Some(endpoint) == answer.endpoints.first());
            answer.leader_pid = nodes[leader.unwrap_or(0)].process.id();
            output::answer(config.output, &answer)?;
        }
        Workload::Bank { .. } => {
            output::answer(config.output, &super::bank::run(config, &client, endpoints, &is_interrupted)?)?;
        }
    }
    let _ = interrupted.recv();
    Ok(())
}

fn replay(
    config: &Config,
    client: &Client,
    endpoints: &[String],
    threshold: f64,
    is_interrupted: &dyn Fn() -> Result<(), Failure>,
) -> Result<ClusterDemo, Failure> {
    let fx = EcbFx::embedded()?;
    let (began, progress) = (Instant::now(), Progress::new(&config.local(), "chain", fx.dates().len()));
    for day in 0..fx.dates().len() {
        is_interrupted()?;
        client.wait(client.client().commit_batch(&transaction(&fx, day, threshold)?))?;
        progress.step();
    }
    let replay_s = began.elapsed().as_secs_f64();
    drop(progress);
    let mut answer = agreement(endpoints)?;
    (answer.days, answer.replay_s) = (fx.dates().len(), round(replay_s, 1e3));
    Ok(answer)
}

/// Hears of Ctrl-C, SIGTERM and SIGHUP, which would end this process and leave its nodes.
fn watch_for_signals() -> io::Result<mpsc::Receiver<()>> {
    let runtime = Builder::new_current_thread().enable_io().build()?;
    let (mut interrupt, mut terminate, mut hang_up) = {
        let _context = runtime.enter();
        (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?, signal(SignalKind::hangup())?)
    };
    let (told, interrupted) = mpsc::channel();
    thread::spawn(move || {
        runtime.block_on(async {
            tokio::select! { _ = interrupt.recv() => (), _ = terminate.recv() => (), _ = hang_up.recv() => () }
        });
        told.send(())
    });
    Ok(interrupted)
}

/// A day's rates as writes, and its log returns as the delta.
fn transaction(fx: &EcbFx, day: usize, threshold: f64) -> Result<wire::WriteBatch, Failure> {
    let (operations, delta) = content(fx, day, threshold)?;
    let put = |operation: tensor_chain::Operation| {
        let value = operation.written().unwrap_or_default();
        wire::WriteOperation::Put { key: operation.key().to_owned(), value: Data::of(&value) }
    };
    let mut embedding = delta.to_sparse().to_dense();
    embedding.resize(tensor_chain::ChainConfig::new("demo").embedding_dim.get() as usize, 0.0);
    let mut batch = wire::WriteBatch::new(operations.into_iter().map(put).collect());
    batch.embedding = Some(wire::Vector::Dense(embedding));
    Ok(batch)
}

/// What the nodes say, once all say the same.
fn agreement(endpoints: &[String]) -> Result<ClusterDemo, Failure> {
    let began = Instant::now();
    loop {
        let ask = |endpoint: &String| -> Result<wire::Status, ClientError> {
            let node = Client::new([endpoint], ClientConfig::default())?;
            node.wait(node.client().status())
        };
        let statuses = endpoints.iter().map(ask).collect::<Result<Vec<_>, _>>()?;
        let same = statuses
            .windows(2)
            .all(|two| two[0].applied == two[1].applied && two[0].state_hash == two[1].state_hash);
        if let (true, Some(first)) = (same, statuses.first()) {
            let mut endpoints = endpoints.to_vec();
            let leader = statuses.iter().position(|status| status.role == "leader").unwrap_or(0);
            endpoints.swap(0, leader);
            let (height, state_hash) = (first.height, first.state_hash.clone());
            return Ok(ClusterDemo { days: 0, height, state_hash, endpoints, leader_pid: 0, replay_s: 0.0 });
        }
        in_time(began, "the nodes did not converge")?;
    }
}

/// What a node says when it listens.
#[derive(Debug, Deserialize)]
struct Said {
    node: String,
    http_address: String,
}

/// A node of the demo. It ends with this.
struct Node {
    process: Child,
    said: Said,
}

impl Node {
    fn start(config: &Config, dir: &Path, token: &str, ticket: Option<&str>) -> Result<Self, Failure> {
        let failed =
            |error: &dyn fmt::Display| Failure::new(Exit::Failed, format!("cannot start a node: {error}"));
        let program = std::env::current_exe().map_err(|error| failed(&error))?;
        let mut command = Command::new(program);
        command.args(["node", "-q", "--output", "json", "--listen-peer", "127.0.0.1:0"]);
        command.args(["--listen-http", "127.0.0.1:0", "--data-dir"]).arg(dir);
        command.args(ticket.iter().flat_map(|ticket| ["--join", ticket]));
        // What computes is as for this process; where it is to be reached is not.
        for setting in config.settings().iter().filter(|setting| OF_DEVICE.contains(&setting.key.as_str())) {
            command.arg(format!("--{}", setting.key.replace('_', "-"))).arg(&setting.value);
        }
        OF_A_PLACE.iter().for_each(|name| _ = command.env_remove(name));
        command.env("TENSORCHAIN_ADMIN_TOKEN", token);
        // Ctrl-C is for this process, which ends its nodes.
        command.process_group(0);
        let mut process = command.stdout(Stdio::piped()).spawn().map_err(|error| failed(&error))?;
        let mut lines = process.stdout.take().map(BufReader::new);
        let mut text = String::new();
        while let Some(lines) = lines.as_mut().filter(|_| !text.ends_with("}\n")) {
            match lines.read_line(&mut text) {
                Ok(0) => return Err(failed(&"it exited immediately")),
                Ok(_) => {}
                Err(error) => return Err(failed(&error)),
            }
        }
        // It says no more; the pipe stays open until it ends.
        thread::spawn(move || lines.map(|mut lines| lines.read_to_end(&mut Vec::new())));
        let said = serde_json::from_str(&text).map_err(|error| failed(&error))?;
        Ok(Self { process, said })
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Nodes that vote, of a cluster of theirs.
fn start(
    config: &Config,
    folder: &Path,
    count: usize,
    workload: Workload,
    token: &str,
    is_interrupted: &dyn Fn() -> Result<(), Failure>,
) -> Result<Vec<Node>, Failure> {
    let first = Node::start(config, &folder.join("1"), token, None)?;
    let client = Client::new([format!("http://{}", first.said.http_address)], ClientConfig::default())?;
    let admin = client.client().admin(token);
    match workload {
        Workload::Rates { .. } => client.wait(admin.initialize())?,
        Workload::Bank { shards } => {
            client.wait(admin.initialize_sharded(shards, Parameters::default().into()))?;
        }
    }
    let mut nodes = vec![first];
    while nodes.len() < count {
        is_interrupted()?;
        let ticket = client.wait(admin.issue_ticket(TIMEOUT.as_secs()))?;
        let node = Node::start(config, &folder.join((nodes.len() + 1).to_string()), token, Some(&ticket))?;
        let began = Instant::now();
        // It has a vote once it has been let in.
        while client.wait(admin.promote(&node.said.node)).is_err() {
            is_interrupted()?;
            in_time(began, "a node did not join")?;
        }
        nodes.push(node);
    }
    Ok(nodes)
}

/// Waits a little; fails where that has been going on for too long.
pub(super) fn in_time(began: Instant, what: &str) -> Result<(), Failure> {
    if began.elapsed() > TIMEOUT {
        return Err(Failure::new(Exit::Failed, format!("{what} within {} s", TIMEOUT.as_secs())));
    }
    thread::park_timeout(PAUSE);
    Ok(())
}

/// A folder that goes when this does.
struct Folder(PathBuf);

impl Folder {
    fn new() -> Result<Self, Failure> {
        let path = std::env::temp_dir().join(format!("tensorchain-demo-{}", std::process::id()));
        let failed = |error| Failure::new(Exit::Failed, format!("{}: {error}", path.display()));
        std::fs::create_dir(&path).map_err(failed)?;
        Ok(Self(path))
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        if let Err(error) = std::fs::remove_dir_all(&self.0) {
            tracing::warn!(%error, "cannot remove {}", self.0.display());
        }
    }
}
