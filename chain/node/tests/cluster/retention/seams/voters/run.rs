//! The cluster of a sequence, and the steps and checks that the incidents share.

use std::error::Error;
use std::os::unix::process::ExitStatusExt;
use std::process::Output;
use std::thread;
use std::time::{Duration, Instant};

use tensor_client::Consistency;
use tensor_client::wire::{Band, Problem, Status};

use super::oracle::{INIT_FLAGS, Oracle, Write};
use crate::disk::SmallDisk;
use crate::http::try_send;
use crate::process::{Cluster, DEADLINE, Ended, Setup, tensorchain};
use crate::retention::seams::model::Model;
use crate::retention::{self, running, usage, verify};

pub const VOTERS: [usize; 3] = [0, 1, 2];
const DISK_MEGABYTES: [u32; 3] = [96, 112, 128];
const KEYS: u64 = 8;
/// Several sequences share the processors, so they poll less often than other tests.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const STATUS_TIMEOUT: Duration = Duration::from_secs(3);
/// The exit code for corrupt data.
const CORRUPT: i32 = 20;
const SIGKILL: i32 = 9;

/// The error says why a condition does not hold yet.
pub type Attempt<T = ()> = Result<T, Box<dyn Error>>;

pub struct Run<'m> {
    pub model: &'m mut Model,
    pub cluster: Cluster,
    pub disks: Vec<SmallDisk>,
    pub oracle: Oracle,
    /// The one node that may exit by itself.
    pub damaged: Option<usize>,
    horizon: u64,
    /// Takes the writes to each node in turn.
    requests: usize,
}

impl<'m> Run<'m> {
    /// `None` where no disk can be mounted.
    pub fn start(model: &'m mut Model) -> Option<Self> {
        let mut disks = Vec::new();
        for megabytes in model.shuffled(DISK_MEGABYTES) {
            model.steps.push(format!("give node {} a disk of {megabytes} MiB", disks.len()));
            disks.push(SmallDisk::mount(model.new_path("disk").as_ref(), megabytes)?);
        }

        let mut cluster = Cluster::initialized_with(&INIT_FLAGS, VOTERS.len(), setup());
        for node in VOTERS {
            cluster.move_onto(node, &disks[node]);
        }

        let oracle = Oracle::new(&cluster.endpoints());
        Some(Self { model, cluster, disks, oracle, damaged: None, horizon: 0, requests: 0 })
    }

    pub fn note(&mut self, step: impl Into<String>) {
        self.model.steps.push(step.into());
    }

    /// Waits for a condition, and watches the processes meanwhile.
    pub fn wait_until<T>(&mut self, what: &str, mut attempt: impl FnMut(&mut Self) -> Attempt<T>) -> T {
        let began = Instant::now();
        loop {
            self.collect_exits();
            match attempt(self) {
                Ok(found) => return found,
                Err(why) => assert!(
                    began.elapsed() < DEADLINE,
                    "waited in vain until {what}: {why}\n{}",
                    String::from_utf8_lossy(&self.command(&["cluster", "status"]).stdout)
                ),
            }
            thread::park_timeout(POLL_INTERVAL);
        }
    }

    // Processes

    /// The leader, and then the followers in random order.
    pub fn leader_and_followers(&mut self) -> [usize; 3] {
        let leader = self.cluster.leader();
        self.note(format!("node {leader} leads"));
        let [first, second] = self.model.shuffled([1, 2]).map(|offset| (leader + offset) % VOTERS.len());
        [leader, first, second]
    }

    pub fn is_running(&self, node: usize) -> bool {
        self.cluster.running().contains(&node)
    }

    /// Kills a node, or less often shuts it down. The damaged one may have exited already.
    pub fn stop(&mut self, node: usize) {
        let signal = self.model.pick(&["KILL", "KILL", "TERM"]);
        if !self.is_running(node) {
            return;
        }

        self.note(format!("stop node {node} with SIG{signal}"));
        self.cluster.signal(node, signal);
        let ended = self.cluster.await_end(node);
        if !ended.status.success() && ended.status.signal() != Some(SIGKILL) {
            self.check_exit(node, &ended);
        }
    }

    pub fn restart(&mut self, node: usize) {
        self.note(format!("start node {node}"));
        if let Err(ended) = self.cluster.try_start(node, &[]) {
            self.check_exit(node, &ended);
        }
    }

    fn collect_exits(&mut self) {
        for node in VOTERS {
            if self.cluster.has_ended(node) {
                let ended = self.cluster.await_end(node);
                self.check_exit(node, &ended);
            }
        }
    }

    fn check_exit(&mut self, node: usize, Ended { status, said }: &Ended) {
        self.note(format!("node {node} ends with {status}: {}", said.lines().last().unwrap_or_default()));
        assert_eq!(self.damaged, Some(node), "a sound node has exited: {said}");
        assert_eq!(status.code(), Some(CORRUPT), "the damage has the wrong exit code: {said}");
        assert!(!said.contains("panicked"), "{said}");

        let (_, message) = said.rsplit_once("tensorchain: ").unwrap_or_default();
        assert!(message.contains(self.disks[node].mount_point.to_str().unwrap()), "no path is named: {said}");
    }

    // Requests

    /// Some writes, and at times a pruning or a snapshot. A majority must be sound and have room.
    pub fn work(&mut self) {
        for _ in 0..=self.model.below(6) {
            let write = self.draw_write();
            self.commit(write);
        }

        match self.model.below(6) {
            0 => {
                let horizon = self.model.horizon(self.horizon, self.oracle.height());
                self.prune(horizon);
            }
            1 => {
                self.note("take a snapshot");
                self.wait_until("a snapshot is taken", |run| run.try_command(&["cluster", "snapshot"]));
            }
            _ => {}
        }
    }

    /// Short values live in the index, and long ones only in their blocks.
    pub fn draw_write(&mut self) -> Write {
        let len = self.model.pick(&[0, 16, 400, 8_000]);
        self.draw_write_of(len)
    }

    /// A write of a unique value of about this length. For 0 it is a deletion.
    pub fn draw_write_of(&mut self, len: usize) -> Write {
        let word = format!("<{:014}>", self.model.below(1 << 46));
        Write {
            key: format!("key-{}", self.model.below(KEYS)),
            value: (len > 0).then(|| word.repeat(len / word.len())),
            has_delta: self.model.one_in(2),
            has_addition: self.model.one_in(3),
        }
    }

    /// Sends the pending write once, to the next running node.
    pub fn send(&mut self) -> Result<(), Problem> {
        let nodes = self.cluster.running();
        self.requests += 1;
        self.oracle.send(&self.cluster.nodes[nodes[self.requests % nodes.len()]].http)
    }

    /// Sends a write once, at a time when it may be refused. It then stays pending.
    pub fn offer(&mut self, write: Write) {
        self.note(format!("try to {write}"));
        self.oracle.offer(write);
        if let Err(problem) = self.send() {
            self.note(format!("not acknowledged: {problem}"));
        }
    }

    /// Makes a write that must succeed, after the one that may be pending.
    pub fn commit(&mut self, write: Write) {
        self.wait_until("the pending write succeeds", |run| Ok(run.send()?));

        self.note(format!("block {}: {write}", self.oracle.height() + 1));
        self.oracle.offer(write);
        self.wait_until("a write succeeds", |run| Ok(run.send()?));
    }

    pub fn prune(&mut self, horizon: u64) {
        self.note(format!("prune to height {horizon}"));
        let prune = ["prune", "--before", &horizon.to_string()];
        self.wait_until("the pruning commits", |run| run.try_command(&prune));
        self.horizon = horizon;
    }

    pub fn try_command(&self, args: &[&str]) -> Attempt {
        let output = self.command(args);
        require(output.status.success(), &String::from_utf8_lossy(&output.stderr))
    }

    fn command(&self, args: &[&str]) -> Output {
        tensorchain(args).args(["--endpoint", &running(&self.cluster).join(",")]).output().unwrap()
    }

    pub fn status(&self, node: usize) -> Attempt<Status> {
        let response =
            try_send(&self.cluster.nodes[node].http, ("GET", "/status"), &[], "", Some(STATUS_TIMEOUT));
        let (_, body) = response.ok_or(format!("node {node} does not respond"))?;
        Ok(serde_json::from_value(body)?)
    }

    /// The names of a node's critical health checks.
    pub fn critical_checks(&self, node: usize) -> Attempt<Vec<String>> {
        let checks = self.status(node)?.health.checks.into_iter();
        Ok(checks.filter(|check| check.band == Band::Critical).map(|check| check.name).collect())
    }

    // Checks

    pub fn read(&self, node: usize, consistency: Consistency) -> Attempt {
        Ok(self.oracle.read(&self.cluster.endpoint(node), consistency)?)
    }

    /// Reads from each running node at a time when it may refuse. The oracle still checks every answer.
    pub fn probe(&self) {
        for node in self.cluster.running() {
            let _ = self.read(node, Consistency::Stale);
            let _ = self.read(node, Consistency::Linearizable);
        }
    }

    pub fn is_called_healthy(&self) -> bool {
        self.command(&["cluster", "status"]).status.success()
    }

    /// Waits until a node has applied every acknowledged write, and has exactly the blocks from the horizon on.
    pub fn await_caught_up(&mut self, node: usize) {
        self.wait_until(&format!("node {node} has caught up"), |run| run.has_caught_up(node));
    }

    pub fn has_applied_all(&self, node: usize) -> Attempt {
        require(self.status(node)?.height >= self.oracle.height(), "it lacks writes")
    }

    pub fn has_caught_up(&self, node: usize) -> Attempt {
        self.has_applied_all(node)?;
        let usage = usage(&self.cluster.endpoint(node)).ok_or("it does not report its usage")?;
        require(usage.first_height == self.horizon && !usage.pruning, "it is pruning or fetching blocks")
    }

    /// All three voters must give the right verdicts and values, agree, and be called healthy.
    pub fn check_recovery(&mut self) {
        self.note("check that the cluster has recovered");
        self.wait_until("old transactions get their verdicts", |run| {
            Ok(run.oracle.check_conflicts(&run.cluster.nodes[0].http, run.horizon)?)
        });
        let write = self.draw_write();
        self.commit(write);

        let tips = VOTERS.map(|node| {
            self.await_caught_up(node);
            self.wait_until("every write is readable", |run| run.read(node, Consistency::Linearizable));
            self.wait_until("the node reports its tip", |run| run.status(node)).tip_hash
        });
        assert!(tips.iter().all(|tip| *tip == tips[0]), "the voters have forked: {tips:?}");

        self.wait_until("the cluster is healthy", |run| run.try_command(&["cluster", "status"]));
    }

    /// What was called healthy must have sound files.
    pub fn stop_and_verify(mut self) {
        self.note("stop and verify all nodes");
        for node in VOTERS {
            self.cluster.terminate(node);
            assert_eq!(verify(&self.cluster.nodes[node].dir, &[])["height"], self.oracle.height());
        }
    }
}

/// Nodes start often here, and would look for a GPU each time.
pub fn setup() -> Setup {
    let mut setup = retention::setup();
    setup.env.push(("TENSORCHAIN_DEVICE", "simd"));
    setup
}

pub fn require(holds: bool, otherwise: &str) -> Attempt {
    if holds { Ok(()) } else { Err(otherwise.into()) }
}
