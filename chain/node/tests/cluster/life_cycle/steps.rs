//! What an operator does to a cluster under load, and what goes wrong meanwhile.

use std::thread;
use std::time::{Duration, Instant, UNIX_EPOCH};

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use tensor_client::wire::ShardInfo;
use tensor_shards::map::shard_of;

use super::writers::{HASTY, STEADY, Writers, impatient};
use crate::clocks::Clocks;
use crate::process::{Cluster, Setup, await_that, await_within, client, seed, tensorchain};

/// More log entries than a node keeps behind its snapshot.
const ENTRIES_TO_PURGE: u64 = 1_050;
/// How long a connected majority may take to serve again: many elections.
const RECOVERY: Duration = Duration::from_secs(25);
/// How far a clock jumps, in seconds.
const DAY: i32 = 86_400;

/// A node is not ill for being slow on a busy machine.
const HEALTH: &str = "commit_p99_seconds=60:never,log_sync_p99_seconds=60:never,round_trip_ratio=never:never";

pub struct Life {
    pub cluster: Cluster,
    /// Oldest first.
    pub voters: Vec<usize>,
    shards: u16,
    writers: Writers,
    clocks: Clocks,
    random: ChaCha8Rng,
}

impl Life {
    /// Voters under load, which have joined without any fault.
    pub fn of(voters: usize, shards: u16, proxied: bool) -> Self {
        let clocks = Clocks::new();
        let setup = Setup {
            env: [[("TENSORCHAIN_TIMING", "default"), ("TENSORCHAIN_HEALTH", HEALTH)], clocks.env()].concat(),
            proxied,
            ..Setup::default()
        };
        let cluster = Cluster::initialized_with(&["--shards", &shards.to_string()], 1, setup);
        let random = ChaCha8Rng::seed_from_u64(seed());
        let mut life = Self { cluster, voters: vec![0], shards, writers: Writers::default(), clocks, random };
        life.writers.add(0, &life.cluster.endpoint(0), STEADY);
        // So that the first membership alone fills the start of the log.
        life.cluster.await_progress(10);
        for _ in 1..voters {
            let node = life.join();
            let promote = ["cluster", "promote", "--force", &life.id(node)];
            await_that("the node is promoted", || {
                // What an earlier release says after an attempt with an unknown outcome.
                life.run(&promote).err().is_none_or(|said| said.contains("not a learner"))
            });
            life.voters.push(node);
        }
        life.await_healthy();
        life
    }

    pub fn id(&self, node: usize) -> String {
        self.cluster.nodes[node].id.clone()
    }

    fn endpoints(&self, nodes: &[usize]) -> Vec<String> {
        nodes.iter().map(|&node| self.cluster.endpoint(node)).collect()
    }

    pub fn voters_but(&self, nodes: &[usize]) -> Vec<usize> {
        self.voters.iter().copied().filter(|voter| !nodes.contains(voter)).collect()
    }

    pub fn below(&mut self, bound: usize) -> usize {
        self.random.next_u32() as usize % bound
    }

    pub fn run(&self, args: &[&str]) -> Result<(), String> {
        self.run_through(&self.voters, args)
    }

    pub fn run_through(&self, nodes: &[usize], args: &[&str]) -> Result<(), String> {
        let output =
            tensorchain(args).args(["--endpoint", &self.endpoints(nodes).join(",")]).output().unwrap();
        let said = || String::from_utf8_lossy_owned([output.stdout, output.stderr].concat());
        if output.status.success() { Ok(()) } else { Err(said()) }
    }

    /// Makes every voter drop the start of its log, so that the next node joins by snapshot.
    pub fn purge_logs(&self) {
        let (tag, node) = (self.key_in(0), client(&self.endpoints(&self.voters)));
        let session = node.wait(node.client().session()).unwrap();
        // One after the other, because writes that arrive together share an entry.
        for n in self.cluster.committed()..ENTRIES_TO_PURGE {
            node.wait(session.put(&format!("{{{tag}}}{n}"), "filler")).unwrap();
        }
        let committed = self.cluster.committed();
        for &voter in &self.voters {
            await_that("a voter has the filler", || self.cluster.applied(voter) >= Some(committed));
            self.run_through(&[voter], &["cluster", "snapshot"]).unwrap();
        }
        await_that("every voter has a snapshot", || {
            self.checks("entries_since_snapshot").iter().all(|&entries| entries < 1_000.0)
        });
    }

    /// Gives up all history, so that the next node starts from a base.
    pub fn prune(&self) {
        await_within(RECOVERY, "every shard is pruned", || {
            self.run(&["prune", "--before", "2999-01-01"]).is_ok()
        });
    }

    /// The value of a health check on each node that has it.
    pub fn checks(&self, name: &str) -> Vec<f64> {
        let statuses = self.cluster.statuses();
        let checks = statuses.iter().flat_map(|status| status["health"]["checks"].as_array().unwrap());
        checks.filter(|check| check["name"] == name).map(|check| check["value"].as_f64().unwrap()).collect()
    }

    /// A new learner, which gets writes from the moment it listens. Returns when it is ready.
    pub fn join(&mut self) -> usize {
        let node = loop {
            let ticket = self.cluster.run(&["cluster", "ticket"]);
            let node = self.cluster.launch(Some(ticket.trim()));
            self.writers.add(node, &self.cluster.endpoint(node), HASTY);
            let [new, old] = [node, self.voters[0]].map(|node| self.cluster.nodes[node].http.as_str());
            self.writers.add_repeater(node, new, old);
            let probe = impatient(&self.endpoints(&[node]), Duration::from_millis(500));
            let mut has_ended = false;
            await_within(RECOVERY, "the new node is ready", || {
                has_ended = self.cluster.has_ended(node);
                has_ended || probe.wait(probe.client().ready(true)).is_ok()
            });
            if !has_ended {
                break node;
            }
            // A ticket is void once its issuer no longer leads, and the operator asks for another.
            let said = self.cluster.await_end(node).said;
            assert!(said.contains("refused the join request"), "{said}");
            self.writers.stop(node);
        };
        let committed = self.cluster.committed();
        await_that("the new node catches up", || self.cluster.applied(node) >= Some(committed));
        self.writers.stop(node);
        self.writers.add(node, &self.cluster.endpoint(node), STEADY);
        node
    }

    /// Runs a command once, while the leader's followers stall for longer than its lease.
    fn run_stalled(&mut self, through: &[usize], args: &[&str]) -> Result<(), String> {
        let stalled = self.voters_but(&[self.cluster.leader()]);
        let stall = Duration::from_millis(600 + self.below(300) as u64);
        stalled.iter().for_each(|&node| self.cluster.signal(node, "STOP"));
        thread::scope(|scope| {
            let command = scope.spawn(|| self.run_through(through, args));
            // The length of the stall is the fault.
            let began = Instant::now();
            await_that("the leader's lease has run out", || began.elapsed() >= stall);
            stalled.iter().for_each(|&node| self.cluster.signal(node, "CONT"));
            command.join().unwrap()
        })
    }

    /// Promotes a learner during a stall, and then once more.
    pub fn promote(&mut self, node: usize) {
        let promote = ["cluster", "promote", "--force", &self.id(node)];
        self.run_stalled(&[self.cluster.leader()], &promote).unwrap();
        self.voters.push(node);
        self.run(&promote).unwrap();
    }

    /// Promotes a learner while the followers' responses take longer than the leader's lease, which has then run out
    /// between the two steps. Says what the command said.
    pub fn promote_slowly(&mut self, node: usize) -> Result<(), String> {
        let (leader, promote) = (self.cluster.leader(), ["cluster", "promote", "--force", &self.id(node)]);
        let responses = self.voters_but(&[leader]).into_iter().map(|follower| (follower, leader));
        self.cluster.network.delay(responses, Duration::from_millis(600));
        let promoted = thread::scope(|scope| {
            let (command, began) = (scope.spawn(|| self.run_through(&[leader], &promote)), Instant::now());
            await_that("the first step is committed", || began.elapsed() >= Duration::from_millis(1_300));
            self.cluster.network.heal();
            command.join().unwrap()
        });
        self.voters.push(node);
        promoted
    }

    /// Removes a voter during a stall, and then once more. It keeps running.
    pub fn remove(&mut self, node: usize) {
        let (remove, others) = (["cluster", "remove", &self.id(node)], self.voters_but(&[node]));
        self.run_stalled(&others, &remove).unwrap();
        self.voters = others;
        self.run(&remove).unwrap();
    }

    /// Sets the leader's clock a day ahead, until a block bears that time.
    pub fn advance_clock(&self) {
        let (node, key) = (client(&self.endpoints(&self.voters)), self.key_in(0));
        await_that("a block is stamped in the future", || {
            self.clocks.shift(self.cluster.nodes[self.cluster.leader()].pid(), DAY);
            let Ok(receipt) = node.wait(node.client().put(&key, "value")) else { return false };
            let block = node.wait(node.client().on_shard(0).block(receipt.height)).unwrap();
            let ahead =
                Duration::from_millis(block.timestamp_ms).saturating_sub(UNIX_EPOCH.elapsed().unwrap());
            ahead.as_secs() > u64::from(DAY.unsigned_abs() / 2)
        });
    }

    /// Sets any voter's clock a day back.
    pub fn set_back_clock(&mut self) {
        let place = self.below(self.voters.len());
        self.clocks.shift(self.cluster.nodes[self.voters[place]].pid(), -DAY);
    }

    pub fn correct_clocks(&self) {
        self.clocks.shift(0, 0);
    }

    /// Ends a node that is no longer a member.
    pub fn retire(&mut self, node: usize) {
        self.writers.stop(node);
        self.cluster.kill(node);
    }

    pub fn kill_and_restart_one(&mut self) {
        let place = self.below(self.voters.len());
        self.cluster.kill(self.voters[place]);
        self.await_writes("a voter is killed", &self.voters_but(&[self.voters[place]]));
        self.cluster.start(self.voters[place]);
        self.await_healthy();
    }

    /// With as many voters dead as an odd number of them can lose, removing a live one must change nothing.
    pub fn try_unsafe_removal(&mut self) {
        let wanted = |life: &Self| life.shard_map().into_iter().map(|shard| shard.wanted).collect::<Vec<_>>();
        let (before, leader) = (wanted(self), self.cluster.leader());
        let followers = self.voters_but(&[leader]);
        let (dead, live) = followers.split_at(self.voters.len() / 2);
        dead.iter().for_each(|&node| self.cluster.kill(node));
        let refusal = self.run_through(&[leader], &["cluster", "remove", &self.id(live[0])]).unwrap_err();
        dead.iter().for_each(|&node| self.cluster.start(node));
        self.await_healthy();
        assert_eq!(wanted(self), before, "replicas have moved for a removal that failed: {refusal}");
        assert!(refusal.contains("quorum"), "{refusal}");
    }

    /// The leader reaches one follower. That one and two others reach each other, and nobody reaches the rest.
    pub fn partition_partly(&mut self) {
        let leader = self.cluster.leader();
        let followers = self.voters_but(&[leader]);
        let (majority, isolated) = followers.split_at(3);
        let apart =
            isolated.iter().flat_map(|&one| self.voters_but(&[one]).into_iter().map(move |to| (one, to)));
        let links = apart.chain(majority[1..].iter().map(|&other| (leader, other)));
        self.cluster.network.cut(links.flat_map(|(a, b)| [(a, b), (b, a)]));
        // Only shard 0 is certain to have a majority of its voters among them.
        self.await_write("the leader reaches only a minority", majority, 0);
        self.cluster.network.heal();
        self.await_healthy();
    }

    /// The leader is not heard, or does not hear.
    pub fn partition_one_way(&mut self) {
        let (leader, is_mute) = (self.cluster.leader(), self.below(2) == 0);
        let others = self.voters_but(&[leader]);
        self.cluster
            .network
            .cut(others.iter().map(|&other| if is_mute { (leader, other) } else { (other, leader) }));
        self.await_writes("the leader's links work one way", &others);
        self.cluster.network.heal();
        self.await_healthy();
    }

    /// Once the status says healthy, each of `voters` in turn can be lost.
    pub fn check_redundancy(&self, voters: &[usize]) {
        for &voter in voters {
            self.await_healthy();
            self.cluster.signal(voter, "STOP");
            self.await_writes("a voter of a healthy cluster is stopped", &self.voters_but(&[voter]));
            self.cluster.signal(voter, "CONT");
        }
        self.await_healthy();
    }

    pub fn await_healthy(&self) {
        let began = Instant::now();
        loop {
            let (status, shards) = (self.run(&["cluster", "status"]), self.shard_map());
            if status.is_ok() && shards.iter().all(ShardInfo::is_settled) {
                return;
            }
            assert!(
                began.elapsed() < 2 * RECOVERY,
                "not healthy: {}\n{shards:?}",
                status.err().unwrap_or_default()
            );
            // Each look starts a process, and the nodes need the processors.
            thread::park_timeout(Duration::from_millis(200));
        }
    }

    fn shard_map(&self) -> Vec<ShardInfo> {
        let node = client(&self.endpoints(&self.voters));
        node.wait(node.client().shards()).unwrap().shards
    }

    fn key_in(&self, shard: u16) -> String {
        (0..u32::MAX).map(|n| format!("probe-{n}")).find(|key| shard_of(key, self.shards) == shard).unwrap()
    }

    fn await_writes(&self, when: &str, through: &[usize]) {
        (0..self.shards).for_each(|shard| self.await_write(when, through, shard));
    }

    fn await_write(&self, when: &str, through: &[usize], shard: u16) {
        let (node, key) = (impatient(&self.endpoints(through), Duration::from_secs(1)), self.key_in(shard));
        let what = format!("shard {shard} takes a write while {when}");
        await_within(RECOVERY, &what, || node.wait(node.client().put(&key, "value")).is_ok());
    }

    /// Ends the load, and holds that no write is lost or misplaced.
    #[expect(clippy::print_stderr, reason = "it says how much was checked")]
    pub fn finish(mut self) {
        let endpoints = self.endpoints(&self.voters);
        eprintln!("{} acknowledged writes are in their shards", self.writers.check(&endpoints, self.shards));
    }
}
