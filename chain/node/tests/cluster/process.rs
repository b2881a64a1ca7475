//! Nodes as processes of their own: started, killed, paused, cut off, and started again.

use std::fs::{File, OpenOptions};
use std::io::{BufRead, BufReader, Read};
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;
use tempfile::TempDir;
use tensor_chain::ChainId;
use tensor_client::ClientConfig;
use tensor_client::blocking::Node as Client;
use tensor_tests::ports::reserve_address;

use crate::disk::SmallDisk;
use crate::proxy::Network;

pub const TOKEN: &str = "a token for tests alone";
/// Pause between two looks at a condition: the nodes need the processors.
const BETWEEN_LOOKS: Duration = Duration::from_millis(5);
/// How long anything may take here. Two busy cores have to serve three nodes.
pub const DEADLINE: Duration = Duration::from_secs(60);

/// What the nodes of a cluster have in common.
#[derive(Clone, Default)]
pub struct Setup {
    /// Settings besides those of every test.
    pub env: Vec<(&'static str, &'static str)>,
    /// Flags besides those of every test.
    pub flags: &'static [&'static str],
    /// Whether nodes reach each other through proxies whose links can be cut.
    pub proxied: bool,
    /// Another build for the nodes, until [`Cluster::use_this_build`].
    pub program: Option<PathBuf>,
}

/// A few nodes.
pub struct Cluster {
    pub nodes: Vec<Node>,
    pub network: Network,
    setup: Setup,
    dir: TempDir,
}

pub struct Node {
    pub dir: PathBuf,
    pub id: String,
    pub peer: String,
    pub http: String,
    process: Option<Child>,
    /// Asks it how it is, over one connection for as long as it runs: with one for each look there would soon be tens
    /// of thousands that linger, and looking through them for who dialled would take a second.
    inquirer: Option<Client>,
    /// What it says on stderr, and where this run's part of that begins.
    log: PathBuf,
    log_start: u64,
    namespace: Option<Namespace>,
}

/// The mount namespace of a node on a [`SmallDisk`].
struct Namespace {
    /// The program that enters it.
    enter: Vec<String>,
    /// The data directory as the node sees it.
    dir: PathBuf,
}

/// How a node exited.
#[derive(Debug)]
pub struct Ended {
    pub status: ExitStatus,
    /// What it had said on stderr since it was started.
    pub said: String,
}

impl Cluster {
    /// Three voters that agree.
    pub fn of_three() -> Self {
        Self::of(3, Setup::default())
    }

    /// Voters that agree.
    pub fn of(count: usize, setup: Setup) -> Self {
        Self::initialized_with(&[], count, setup)
    }

    /// As [`of`](Self::of), with flags for `cluster init`.
    pub fn initialized_with(flags: &[&str], count: usize, setup: Setup) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let mut cluster = Self { nodes: Vec::new(), network: Network::new(), setup, dir };
        cluster.launch(None);
        cluster.run(&[&["cluster", "init"], flags].concat());
        for n in 1..count {
            let ticket = cluster.run(&["cluster", "ticket"]);
            cluster.launch(Some(ticket.trim()));
            let id = cluster.nodes[n].id.clone();
            let promoted = || cluster.try_run(&["cluster", "promote", &id]).is_ok();
            await_that("the node is let in and promoted", promoted);
        }
        cluster.await_same_state();
        cluster
    }

    /// A node alone whose data are in a directory that only programs see which are run through another.
    pub fn of_one_through(through: &[String], data_dir: &Path, setup: Setup) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let mut cluster = Self { nodes: Vec::new(), network: Network::new(), setup, dir };
        let command = cluster.command(data_dir, &reserve_address(), &reserve_address());
        let node =
            Node::launch(&mut through_program(command, through), data_dir, &cluster.log_of(0)).unwrap();
        cluster.nodes.push(node);
        cluster.run(&["cluster", "init"]);
        cluster
    }

    /// The one node of a new cluster that is restored from a backup.
    pub fn restored(backup: &Path, setup: Setup) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let (data, peer, http) = (dir.path().join("0"), reserve_address(), reserve_address());
        let restored = restore(backup, &data, (&peer, &http)).output().unwrap();
        assert!(restored.status.success(), "{restored:?}");
        let mut cluster = Self { nodes: Vec::new(), network: Network::new(), setup, dir };
        let node = Node::launch(&mut cluster.command(&data, &peer, &http), &data, &cluster.log_of(0));
        cluster.nodes.push(node.unwrap());
        cluster.leader();
        cluster
    }

    /// Has one more node join, which does not vote yet. Returns which it is.
    pub fn join(&mut self) -> usize {
        let ticket = self.run(&["cluster", "ticket"]);
        let node = self.launch(Some(ticket.trim()));
        let id = self.nodes[node].id.clone();
        let is_member = |member: &Value| member["node"].as_str() == Some(id.as_str());
        await_that("the node is let in", || {
            let statuses = self.statuses();
            statuses
                .iter()
                .any(|status| status["members"].as_array().is_some_and(|all| all.iter().any(is_member)))
        });
        node
    }

    /// Where a node's stderr goes.
    fn log_of(&self, node: usize) -> PathBuf {
        self.dir.path().join(format!("{node}.log"))
    }

    /// Starts one more node. Returns which it is.
    pub fn launch(&mut self, ticket: Option<&str>) -> usize {
        let n = self.nodes.len();
        let peer = reserve_address();
        let mut command = self.command(&self.dir.path().join(n.to_string()), &peer, &reserve_address());
        let advertised = self.setup.proxied.then(|| self.network.listen());
        command.args(advertised.iter().flat_map(|address| ["--advertise-peer", address]));
        command.args(ticket.iter().flat_map(|ticket| ["--join", ticket]));
        let mut node =
            Node::launch(&mut command, &self.dir.path().join(n.to_string()), &self.log_of(n)).unwrap();
        if let Some(advertised) = &advertised {
            // It says what it advertises; where it listens is what the proxy has to know.
            node.peer = peer;
            self.network.attach(advertised, &node.peer, n);
        }
        self.network.is_run_by(n, node.pid());
        self.nodes.push(node);
        n
    }

    /// A node in a directory, of this cluster's settings.
    fn command(&self, dir: &Path, peer: &str, http: &str) -> Command {
        let args = ["node", "--output", "json", "--listen-peer", peer];
        let mut command =
            self.setup.program.as_ref().map_or_else(|| tensorchain(&args), |program| built(program, &args));
        command.args(["--listen-http", http, "--data-dir"]).arg(dir);
        command.args(self.setup.flags).envs(self.setup.env.iter().copied());
        command
    }

    /// Has the nodes that start from now on run the program under test.
    pub fn use_this_build(&mut self) {
        self.setup.program = None;
    }

    /// Where a node listens for clients.
    pub fn endpoint(&self, node: usize) -> String {
        format!("http://{}", self.nodes[node].http)
    }

    /// The cluster that they are part of.
    pub fn id(&self) -> ChainId {
        let file = std::fs::read_to_string(self.nodes[0].dir.join("cluster")).unwrap();
        file.lines().next().unwrap().parse().unwrap()
    }

    /// Where all do.
    pub fn endpoints(&self) -> Vec<String> {
        (0..self.nodes.len()).map(|node| self.endpoint(node)).collect()
    }

    /// The nodes that run.
    pub fn running(&self) -> Vec<usize> {
        (0..self.nodes.len()).filter(|&node| self.nodes[node].process.is_some()).collect()
    }

    /// Stops a node at once.
    pub fn kill(&mut self, node: usize) {
        let process = self.nodes[node].process.take().unwrap();
        assert_killed(process);
    }

    /// Stops a node at once, unless it has ended by itself.
    pub fn discard(&mut self, node: usize) {
        let mut process = self.nodes[node].process.take().unwrap();
        process.kill().unwrap();
        process.wait().unwrap();
    }

    /// Sends a node a signal by its name.
    pub fn signal(&self, node: usize, name: &str) {
        let pid = self.nodes[node].pid().to_string();
        assert!(Command::new("kill").args(["-s", name, &pid]).status().unwrap().success());
    }

    /// Asks a node to stop, which it does in good order.
    pub fn terminate(&mut self, node: usize) {
        self.signal(node, "TERM");
        let ended = self.await_end(node);
        assert_eq!(ended.status.code(), Some(0), "node {node} did not stop in good order: {}", ended.said);
    }

    /// Waits until a node ends by itself.
    pub fn await_end(&mut self, node: usize) -> Ended {
        await_that("the node ends", || self.has_ended(node));
        let mut process = self.nodes[node].process.take().unwrap();
        Ended { status: process.wait().unwrap(), said: self.nodes[node].said() }
    }

    /// Whether a node that was running has ended.
    pub fn has_ended(&mut self, node: usize) -> bool {
        self.nodes[node].process.as_mut().is_some_and(|process| process.try_wait().unwrap().is_some())
    }

    /// Starts a node again.
    pub fn start(&mut self, node: usize) {
        self.try_start(node, &[]).unwrap_or_else(|ended| panic!("node {node} does not start: {ended:?}"));
    }

    /// Starts a node again, by way of another program, and returns when it listens or has ended.
    pub fn try_start(&mut self, node: usize, through: &[String]) -> Result<(), Ended> {
        self.restart(node, through, &[])
    }

    /// Starts a node again with more flags, and returns when it listens or has ended.
    pub fn start_with(&mut self, node: usize, flags: &[String]) -> Result<(), Ended> {
        self.restart(node, &[], flags)
    }

    /// Stops a node, moves its directory onto a disk, and starts it there. Later starts enter the disk's namespace by
    /// themselves, and [`Node::dir`] stays a path that the test can open.
    pub fn move_onto(&mut self, node: usize, disk: &SmallDisk) {
        self.terminate(node);

        let target = disk.mounted.join("node");
        let moved = Command::new("mv").arg(&self.nodes[node].dir).arg(&target).status();
        assert!(moved.unwrap().success());
        self.nodes[node].dir = target;
        self.nodes[node].namespace =
            Some(Namespace { enter: disk.inside(), dir: disk.mount_point.join("node") });

        self.start(node);
    }

    /// The command that starts a node again, by way of another program.
    fn restart_command(&self, node: usize, through: &[String]) -> Command {
        let Node { dir, peer, http, namespace, .. } = &self.nodes[node];
        match namespace {
            Some(Namespace { enter, dir }) => {
                through_program(self.command(dir, peer, http), &[enter, through].concat())
            }
            None => through_program(self.command(dir, peer, http), through),
        }
    }

    /// Empties the directory of a stopped node that has been removed, and has it join as a learner with a new id.
    pub fn rejoin_empty(&mut self, node: usize) {
        std::fs::remove_dir_all(&self.nodes[node].dir).unwrap();
        let ticket = self.run(&["cluster", "ticket"]);
        self.relaunch(node, &[], &["--join".to_owned(), ticket.trim().to_owned()]).unwrap();
    }

    fn restart(&mut self, node: usize, through: &[String], flags: &[String]) -> Result<(), Ended> {
        let id = self.nodes[node].id.clone();
        self.relaunch(node, through, flags)?;
        assert_eq!(self.nodes[node].id, id);
        Ok(())
    }

    /// Starts a process with the directory and the addresses of a stopped node.
    fn relaunch(&mut self, node: usize, through: &[String], flags: &[String]) -> Result<(), Ended> {
        let Node { dir, peer, http, .. } = &self.nodes[node];
        let mut command = self.restart_command(node, through);
        let advertised = self.network.advertised(node);
        command.args(advertised.iter().flat_map(|address| ["--advertise-peer", address]));
        let mut again = Node::launch(command.args(flags), dir, &self.log_of(node))?;
        assert_eq!(&again.http, http);
        again.peer.clone_from(peer);
        again.namespace = self.nodes[node].namespace.take();
        self.network.is_run_by(node, again.pid());
        self.nodes[node] = again;
        Ok(())
    }

    /// Starts a node again and kills it a moment later, wherever it is then.
    pub fn start_and_kill(&mut self, node: usize, moment: Duration) {
        let process =
            self.restart_command(node, &[]).stderr(Stdio::null()).stdout(Stdio::null()).spawn().unwrap();
        thread::park_timeout(moment);
        assert_killed(process);
    }

    /// Waits until `cluster status`, asked of all, ends with a code.
    pub fn await_status(&self, code: i32) {
        let endpoints = self.endpoints().join(",");
        await_that(&format!("the status is {code}"), || {
            let status = tensorchain(&["cluster", "status", "--endpoint", &endpoints]).output().unwrap();
            status.status.code() == Some(code)
        });
    }

    /// The one that leads, once those that answer agree on it.
    pub fn leader(&self) -> usize {
        let mut leader = None;
        await_that("a leader", || {
            leader = self.leader_now();
            leader.is_some()
        });
        leader.unwrap()
    }

    /// The one that leads, if those that answer agree on one of them.
    pub fn leader_now(&self) -> Option<usize> {
        let statuses = self.statuses();
        let named: Vec<_> = statuses.iter().map(|status| &status["leader"]["node"]).collect();
        let leader = named.first()?.as_str()?;
        let agreed = named.iter().all(|name| name.as_str() == Some(leader));
        let answers = statuses.iter().any(|status| status["node"].as_str() == Some(leader));
        self.nodes.iter().position(|node| node.id == leader).filter(|_| agreed && answers)
    }

    /// The highest entry that any node knows to be committed.
    pub fn committed(&self) -> u64 {
        self.statuses().iter().filter_map(|status| status["committed"].as_u64()).max().unwrap_or(0)
    }

    /// The entry that a node has applied last, if it answers.
    pub fn applied(&self, node: usize) -> Option<u64> {
        let id = self.nodes[node].id.as_str();
        self.statuses().iter().find(|status| status["node"].as_str() == Some(id))?["applied"].as_u64()
    }

    /// Waits until this many more entries are committed.
    pub fn await_progress(&self, entries: u64) {
        let before = self.committed();
        await_that("a majority takes writes", || self.committed() > before + entries);
    }

    /// Waits until every node has applied the same entry and says the same of the state.
    pub fn await_same_state(&self) {
        await_that("the same state everywhere", || {
            let statuses = self.statuses();
            let of = |field: &str| statuses.iter().map(|status| status[field].clone()).collect::<Vec<_>>();
            let same = |field: &str| of(field).windows(2).all(|pair| pair[0] == pair[1]);
            statuses.len() == self.nodes.len()
                && same("applied")
                && same("tip_hash")
                && same("state_hash")
                && of("members")
                    .iter()
                    .all(|members| members.as_array().is_some_and(|all| all.len() == self.nodes.len()))
        });
    }

    /// What each node that answers says of itself.
    pub fn statuses(&self) -> Vec<Value> {
        let ask = |node: usize| {
            let inquirer = self.nodes[node].inquirer.as_ref()?;
            serde_json::to_value(inquirer.wait(inquirer.client().status()).ok()?).ok()
        };
        self.running().into_iter().filter_map(ask).collect()
    }

    /// What a command answers that is asked of all nodes in turn.
    pub fn run(&self, args: &[&str]) -> String {
        self.try_run(args).unwrap_or_else(|error| panic!("{args:?}: {error}"))
    }

    pub fn try_run(&self, args: &[&str]) -> Result<String, String> {
        let output = tensorchain(args).args(["--endpoint", &self.endpoints().join(",")]).output().unwrap();
        match output.status.success() {
            true => Ok(String::from_utf8(output.stdout).unwrap()),
            false => Err(String::from_utf8_lossy_owned(output.stderr)),
        }
    }
}

/// Prints the nodes' last log lines if the test failed.
impl Drop for Cluster {
    #[expect(clippy::print_stderr, reason = "it goes with the failure")]
    fn drop(&mut self) {
        if thread::panicking() {
            for (n, node) in self.nodes.iter().enumerate() {
                let said = node.said();
                let lines: Vec<_> = said.lines().rev().take(20).collect();
                eprintln!("--- node {n} said last:");
                lines.iter().rev().for_each(|line| eprintln!("{line}"));
            }
        }
    }
}

impl Node {
    /// A node that belongs to no [`Cluster`] of these tests. Returns when it listens.
    pub fn start_at(dir: &Path, peer: &str, http: &str, ticket: Option<&str>) -> Self {
        let mut command =
            tensorchain(&["node", "--output", "json", "--listen-peer", peer, "--listen-http", http]);
        command.arg("--data-dir").arg(dir);
        command.args(ticket.iter().flat_map(|ticket| ["--join", ticket]));
        Self::launch(&mut command, dir, &dir.with_added_extension("log")).unwrap()
    }

    /// Returns when the node listens, or has ended.
    fn launch(command: &mut Command, dir: &Path, log_path: &Path) -> Result<Self, Ended> {
        let log = OpenOptions::new().create(true).append(true).open(log_path).unwrap();
        let log_start = log.metadata().unwrap().len();
        let mut process = command.stdout(Stdio::piped()).stderr(log).spawn().unwrap();
        let stdout = process.stdout.take().unwrap();
        let mut node = Self {
            dir: dir.to_owned(),
            id: String::new(),
            peer: String::new(),
            http: String::new(),
            process: None,
            inquirer: None,
            log: log_path.to_owned(),
            log_start,
            namespace: None,
        };
        let (mut said, mut lines) = (String::new(), BufReader::new(stdout));
        while !said.ends_with("}\n") {
            if lines.read_line(&mut said).unwrap() == 0 {
                return Err(Ended { status: process.wait().unwrap(), said: node.said() });
            }
        }
        // Nothing else comes; the thread ends with the process.
        thread::spawn(move || lines.read_to_end(&mut Vec::new()));
        let said: Value = serde_json::from_str(&said).unwrap();
        let text = |field: &str| said[field].as_str().unwrap().to_owned();
        (node.id, node.peer, node.http) = (text("node"), text("peer_address"), text("http_address"));
        node.process = Some(process);
        let timeout = Duration::from_millis(500);
        let config = ClientConfig { attempt_timeout: timeout, deadline: timeout };
        node.inquirer = Some(Client::new([format!("http://{}", node.http)], config).unwrap());
        Ok(node)
    }

    pub fn pid(&self) -> u32 {
        self.process.as_ref().unwrap().id()
    }

    /// What it has said on stderr since it was started.
    pub fn said(&self) -> String {
        let mut bytes = Vec::new();
        File::open(&self.log).unwrap().read_to_end(&mut bytes).unwrap();
        String::from_utf8_lossy(&bytes[self.log_start as usize..]).into_owned()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if let Some(mut process) = self.process.take() {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

/// The same command, run by another program.
pub fn through_program(command: Command, through: &[String]) -> Command {
    let Some((program, args)) = through.split_first() else { return command };
    let mut outer = Command::new(program);
    outer.args(args).arg(command.get_program()).args(command.get_args());
    outer.envs(command.get_envs().filter_map(|(name, value)| Some((name, value?))));
    outer
}

/// The binary with arguments, and the token of these tests. `CLUSTER_PROGRAM` names another build.
pub fn tensorchain(args: &[&str]) -> Command {
    let program = std::env::var_os("CLUSTER_PROGRAM");
    built(program.unwrap_or_else(|| env!("CARGO_BIN_EXE_tensorchain").into()).as_ref(), args)
}

/// The command that restores a backup for a node with these addresses.
pub fn restore(backup: &Path, dir: &Path, (peer, http): (&str, &str)) -> Command {
    let mut command = tensorchain(&["snapshot", "restore", "--listen-peer", peer, "--listen-http", http]);
    command.arg(backup).arg("--data-dir").arg(dir);
    command
}

fn built(program: &Path, args: &[&str]) -> Command {
    let mut command = Command::new(program);
    command.args(args).env("TENSORCHAIN_ADMIN_TOKEN", TOKEN);
    // Elections that a busy machine does not start.
    command.env("TENSORCHAIN_TIMING", "wan");
    // Nor is it ill for being slow.
    command.env("TENSORCHAIN_HEALTH", "commit_p99_seconds=60:never,log_sync_p99_seconds=60:never");
    command
}

/// A client that has time.
pub fn client(endpoints: &[String]) -> Client {
    let config = ClientConfig { attempt_timeout: Duration::from_secs(3), deadline: Duration::from_secs(20) };
    Client::new(endpoints, config).unwrap()
}

/// Waits for a condition by name.
pub fn await_that(what: &str, holds: impl FnMut() -> bool) {
    await_within(DEADLINE, what, holds);
}

/// As [`await_that`], for what takes its time.
pub fn await_within(deadline: Duration, what: &str, mut holds: impl FnMut() -> bool) {
    let began = Instant::now();
    while !holds() {
        assert!(began.elapsed() < deadline, "waited in vain until {what}");
        thread::park_timeout(BETWEEN_LOOKS);
    }
}

/// Where the random choices begin.
pub fn seed() -> u64 {
    tensor_tests::faults::seed("CLUSTER_SEED")
}

/// Kills a process, which must not have ended by itself.
fn assert_killed(mut process: Child) {
    process.kill().unwrap();
    let status = process.wait().unwrap();
    assert_eq!(status.signal(), Some(9), "it had ended by itself: {status}");
}
