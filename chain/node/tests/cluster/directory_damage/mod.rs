//! Damages each kind of file and folder that a node's data directory has, one at a time, and starts the node.
//!
//! * Every acknowledged write is readable, or the node refuses and says why. No node answers wrongly.
//! * The cluster becomes healthy again, unless [`expectation`] lets the node refuse.
//! * An operator only starts nodes, and restarts one that asks for it.
//!
//! The kinds come from a listing of the directory, so a new one has to recover until it is classified here.
//! `DAMAGE_CASES` says how many cases each test draws, and `DAMAGE_KIND` keeps those whose kind or damage has a text.

mod cases;
mod contents;
mod image;
mod misplaced;
mod reports;

use std::time::Instant;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use tensor_tests::faults::iterations;

use self::cases::{Case, Damage};
use self::contents::Shortfall;
use self::image::{COMPLETE, End, Images, LAGGING, VICTIM};
use crate::http::try_send;
use crate::process::{DEADLINE, Ended, await_within, seed, tensorchain};

/// The cases that every run includes, if the directory has their kind.
const ALWAYS: [(&str, Damage, End); 12] = [
    ("shards/N/", Damage::Remove, End::Stopped),
    ("shards/N/", Damage::Exchange, End::Stopped),
    ("shards/N/", Damage::EarlierSelf, End::Killed),
    ("shards/N/", Damage::RemoveBeforeUpgrade, End::Stopped),
    ("shards/N/raft/", Damage::Exchange, End::Killed),
    ("crdt/", Damage::RemoveBeforeUpgrade, End::Stopped),
    ("crdt/store.log", Damage::Remove, End::Stopped),
    ("index/N/fjall/keyspaces/1/tables/N", Damage::FlipBit, End::Stopped),
    ("index/N/fjall/N.jnl", Damage::Remove, End::Killed),
    ("raft/r-N.wal", Damage::FlipBit, End::Stopped),
    ("shards/N/raft/r-N.wal", Damage::FlipBit, End::Killed),
    ("snapshot/N.state", Damage::FlipBit, End::Stopped),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Expectation {
    Recovers,
    /// It may also exit with 20, or fail a health check, if it names the damage.
    MayRefuse,
    /// No node can tell this from a crash. `docs/reference/replication.md` lists these losses.
    Undetectable,
}

fn expectation(case: &Case, end: End, has_peers: bool) -> Expectation {
    let is_lost = matches!(case.damage, Damage::Remove | Damage::Empty);
    let recovers_from_peers = if has_peers { Expectation::Recovers } else { Expectation::MayRefuse };
    match case.kind.trim_prefix("shards/N/") {
        // These say what the directory is, and whose.
        "FORMAT" | "REPLICATED" | "cluster" | "identity.key" => Expectation::MayRefuse,
        "" | "crdt/" | "raft/" | "snapshot/" if case.damage == Damage::Exchange => Expectation::MayRefuse,
        "LABEL" | "crdt/LABEL" => recovers_from_peers,
        // One bit can make it the version of a later release.
        "raft/FORMAT" if case.damage == Damage::FlipBit => Expectation::MayRefuse,
        // A peer's copy of a block is accepted only if what is left of the log confirms it.
        "blocks.log" | "blocks-N-N.log" if case.damage != Damage::FlipBit => Expectation::MayRefuse,
        "crdt/store.log" if !is_lost && end == End::Killed && !has_peers => Expectation::Undetectable,
        "crdt/store.log" if case.damage != Damage::Remove => Expectation::MayRefuse,
        "" | "shards/" | "crdt/" | "crdt/store.log" => recovers_from_peers,
        "blocks.log" | "blocks-N-N.log" | "base-N" => recovers_from_peers,
        "raft/" | "raft/FORMAT" | "raft/r-N.wal" => recovers_from_peers,
        _ => Expectation::Recovers,
    }
}

/// How a case has ended, unless it has failed.
#[derive(Debug)]
enum Outcome {
    Recovered,
    Refused(String),
}

impl Images {
    fn has_peers(&self) -> bool {
        self.cluster.nodes.len() > 1
    }

    /// Starts the nodes on a damaged directory.
    fn run(&mut self, expectation: Expectation) -> Result<Outcome, String> {
        if self.has_peers() {
            // The victim and the lagging node are a majority, and only the victim knows of the last transaction.
            self.cluster.start(LAGGING);
            if self.cluster.try_start(VICTIM, &[]).is_ok() {
                self.wait_for(Self::serves_or_says_why)?;
            }
            self.cluster.start(COMPLETE);
        }

        if !self.cluster.running().contains(&VICTIM)
            && let Err(ended) = self.cluster.try_start(VICTIM, &[])
        {
            return self.refusal(&ended);
        }
        self.wait_for(|images| images.settles(expectation))
    }

    /// Polls until a step has a result. A step fails with the outer error, and asks to wait with the inner one.
    fn wait_for<T>(&mut self, mut step: impl FnMut(&mut Self) -> Step<T>) -> Result<T, String> {
        let began = Instant::now();
        let mut last = Ok(Err(String::new()));
        await_within(2 * DEADLINE, "a step has a result", || {
            last = step(self);
            !matches!(last, Ok(Err(_))) || began.elapsed() > DEADLINE
        });
        last?.map_err(|state| format!("it stays like this: {state}"))
    }

    fn serves_or_says_why(&mut self) -> Step<()> {
        if self.cluster.has_ended(VICTIM) {
            let ended = self.cluster.await_end(VICTIM);
            return self.refusal(&ended).map(|_| Ok(()));
        }
        if !self.alarms().is_empty() {
            return Ok(Ok(()));
        }
        self.answers(VICTIM)
    }

    fn settles(&mut self, expectation: Expectation) -> Step<Outcome> {
        if self.cluster.has_ended(VICTIM) {
            let ended = self.cluster.await_end(VICTIM);
            if !ended.said.contains("start the node again") {
                return self.refusal(&ended).map(Ok);
            }
            self.cluster.try_start(VICTIM, &[]).map_err(|ended| ended.said)?;
        }

        let answers = self.answers(VICTIM)?;
        let alarms = self.alarms();
        if !alarms.is_empty() && !alarms.contains("index_damaged") && expectation == Expectation::MayRefuse {
            return Ok(Ok(Outcome::Refused(alarms)));
        }
        if let Err(refusal) = answers {
            return Ok(Err(format!("{refusal}; critical checks: [{alarms}]")));
        }

        let status =
            tensorchain(&["cluster", "status", "--endpoint", &self.cluster.endpoint(VICTIM)]).output();
        let status = status.unwrap();
        Ok(match status.status.success() {
            true => Ok(Outcome::Recovered),
            false => Err(String::from_utf8_lossy_owned(status.stdout)),
        })
    }

    /// Fails at a wrong answer, and waits after a refusal.
    fn answers(&self, node: usize) -> Step<()> {
        match self.contents.check(&self.cluster.nodes[node].http) {
            Ok(()) => Ok(Ok(())),
            Err(Shortfall::Refused(refusal)) => Ok(Err(refusal)),
            // The CRDT store is eventually consistent.
            Err(Shortfall::NoCounter) if self.has_peers() => Ok(Err("the counter is missing".to_owned())),
            Err(wrong) => Err(format!("a wrong answer: {wrong:?}")),
        }
    }

    /// What the victim's critical checks say about its own files.
    fn alarms(&self) -> String {
        let address = &self.cluster.nodes[VICTIM].http;
        let (_, health) = try_send(address, ("GET", "/health"), &[], "", Some(DEADLINE)).unwrap_or_default();
        let checks = health["checks"].as_array().into_iter().flatten();
        let critical =
            checks.filter(|check| check["band"] == "critical" && check["name"] != "quorum_missing");
        critical.map(|check| format!("{}: {}", check["name"], check["what"])).collect()
    }

    /// A node that exits must name a file and use code 20, or else ask for a restart with a code that gets one.
    fn refusal(&self, ended: &Ended) -> Result<Outcome, String> {
        let last_line = ended.said.lines().last().unwrap_or_default();
        let dir = self.cluster.nodes[VICTIM].dir.to_str().unwrap();
        let code = if last_line.contains("start the node again") { 1 } else { 20 };
        let is_named = last_line.contains(dir) || code == 1;
        if ended.status.code() == Some(code) && is_named && !ended.said.contains("panicked") {
            return Ok(Outcome::Refused(last_line.to_owned()));
        }
        Err(format!("{}: {}", ended.status, ended.said))
    }
}

/// See [`Images::wait_for`].
type Step<T> = Result<Result<T, String>, String>;

/// The cases of [`ALWAYS`], and then random ones.
fn draw(images: &Images, random: &mut ChaCha8Rng) -> Vec<(Case, End)> {
    let wanted = std::env::var("DAMAGE_KIND").unwrap_or_default();
    let mut cases = Vec::new();
    for end in [End::Killed, End::Stopped] {
        let listed = cases::list(&images.path(VICTIM, end), &images.earlier()).into_iter();
        cases.extend(
            listed
                .filter(|case| format!("{} {:?}", case.kind, case.damage).contains(&wanted))
                .map(|case| (case, end)),
        );
    }

    // A cluster without shards has the same files outside `shards/`.
    let is_always = |(case, end): &(Case, End)| {
        ALWAYS.contains(&(&case.kind, case.damage, *end))
            && case.kind.starts_with("shards/") == (images.contents.shards > 1)
    };
    let (mut drawn, mut others): (Vec<_>, Vec<_>) = cases.into_iter().partition(is_always);
    assert!(!drawn.is_empty() || !wanted.is_empty(), "the kinds in ALWAYS have other names now");
    others.sort_by_cached_key(|_| random.next_u64());
    drawn.extend(others.into_iter().take(iterations("DAMAGE_CASES", 2) as usize));
    drawn
}

fn damage_each_kind(nodes: usize, shards: u16) {
    let mut random = ChaCha8Rng::seed_from_u64(seed());
    let mut images = Images::take(nodes, shards);
    let mut failures = Vec::new();
    for (case, end) in draw(&images, &mut random) {
        let expectation = expectation(&case, end, images.has_peers());
        if expectation == Expectation::Undetectable {
            continue;
        }
        images.restore(end);
        let offset = case.inflict(&images.cluster.nodes[VICTIM].dir, &images.earlier(), &mut random);

        let failure = match images.run(expectation) {
            Ok(Outcome::Refused(cause)) if expectation == Expectation::Recovers => {
                format!("it refuses: {cause}")
            }
            Ok(_) => continue,
            Err(failure) => failure,
        };
        let Case { path, damage, .. } = case;
        let failure = format!("{end:?}, {damage:?} {} at byte {offset}: {failure}", path.display());
        tensor_tests::tell(&failure);
        failures.push(failure);
    }
    assert!(failures.is_empty(), "{} cases failed:\n{}", failures.len(), failures.join("\n"));
}

#[test]
#[ignore = "slow tier"]
fn a_sole_node_recovers_or_refuses() {
    damage_each_kind(1, 1);
}

#[test]
#[ignore = "slow tier"]
fn a_sole_node_with_shards_recovers_or_refuses() {
    damage_each_kind(1, 3);
}

#[test]
#[ignore = "slow tier"]
fn one_of_three_nodes_recovers_or_refuses() {
    damage_each_kind(3, 1);
}

#[test]
#[ignore = "slow tier"]
fn one_of_three_nodes_with_shards_recovers_or_refuses() {
    damage_each_kind(3, 3);
}
