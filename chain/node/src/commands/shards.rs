//! `shards`, `cluster rebalance`, `cluster repair-keys` and `tx list`: where the shards are, and what is in flight
//! between them.

use std::thread;
use std::time::{Duration, Instant};

use clap::Args;
use tensor_client::wire::{Problem, ShardMap};
use tensor_client::{Ledger, LedgerError};
use tensor_tools::format::counted;
use tensor_tools::progress::Progress;
use tensor_tools::{notice, output};

use super::{source, vector_input};
use crate::config::Config;
use crate::exit::{Exit, Failure};

/// How often `cluster rebalance` asks whether the replicas have moved.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Arguments of `shards`.
#[derive(Debug, Default, Args)]
#[non_exhaustive]
pub struct ShardsArgs {
    /// Print only the shard of this key.
    #[arg(long, value_name = "KEY")]
    pub key: Option<String>,
    /// Print the tag of this vector's nearest codebook entry, and its shard. JSON, a JSON or .npy file with one vector,
    /// or - for JSON on standard input.
    #[arg(long, value_name = "VECTOR", conflicts_with = "key")]
    pub vector: Option<String>,
}

pub(super) fn run(config: &Config, args: &ShardsArgs) -> Result<(), Failure> {
    let ledger = connect(config)?;
    let route = match (&args.key, &args.vector) {
        (Some(key), _) => ledger.ask(|client| client.route_key(key)),
        (None, Some(vector)) => {
            let vector = vector_input::argument(vector)?.to_dense();
            ledger.ask(|client| client.route_vector(&vector))
        }
        (None, None) => {
            let map = ledger.ask(|client| client.shards())?;
            output::answer(config.output, &map)?;
            return degraded(map.shards.iter().filter(|shard| shard.leader.is_none()).count(), "no leader");
        }
    };
    Ok(output::answer(config.output, &route?)?)
}

pub(super) fn list_transactions(config: &Config) -> Result<(), Failure> {
    let ledger = connect(config)?;
    let pending = ledger.ask(|client| client.pending_transactions())?;
    output::answer(config.output, &pending)?;
    degraded(pending.unreachable.len(), "no response")
}

pub(super) fn rebalance(config: &Config, ledger: &Ledger, wait: Duration) -> Result<(), Failure> {
    let mut map = ledger.administer(|admin| admin.rebalance())?;
    let unsettled = |map: &ShardMap| map.shards.iter().filter(|shard| !shard.is_settled()).count() as u64;
    let (epoch, started) = (map.epoch, Instant::now());
    match unsettled(&map) {
        0 => notice::info(&config.local(), format_args!("every replica is already in its place")),
        moving => {
            notice::info(&config.local(), format_args!("moving replicas of {}", counted(moving, "shard")))
        }
    }
    let progress = Progress::spinner(&config.local(), "moving");
    while unsettled(&map) > 0 && started.elapsed() < wait {
        thread::park_timeout(POLL_INTERVAL);
        let seen = ledger.ask(|client| client.shards())?;
        // A node that lags still reports the old placement, which was settled.
        if seen.epoch >= epoch {
            map = seen;
        }
    }
    drop(progress);
    output::answer(config.output, &map)?;
    if unsettled(&map) > 0 && !wait.is_zero() {
        let message =
            format!("replicas are still moving after {wait:?}; follow them with `tensorchain shards`");
        return Err(Failure::new(Exit::Timeout, message));
    }
    Ok(())
}

pub(super) fn repair_keys(config: &Config, ledger: &Ledger, discard: bool) -> Result<(), Failure> {
    let repaired = ledger.administer(|admin| admin.repair_keys(discard))?;
    output::answer(config.output, &repaired)?;
    if repaired.left.is_empty() {
        return Ok(());
    }
    let left = counted(repaired.left.len() as u64, "key");
    let message =
        format!("{left} left in shard 0: write again the values to keep, then repeat this with --discard");
    Err(Failure::new(Exit::Degraded, message))
}

/// Whether the cluster has more than one shard.
pub(super) fn is_sharded(ledger: &Ledger) -> Result<bool, LedgerError> {
    match ledger.either(|_| Ok(false), |client| async { Ok(client.shards().await?.shards.len() > 1) }) {
        // A server that is no cluster node has one chain, and lacks the route.
        Err(error) if error.problem() == Some(&Problem::NoSuchRoute) => Ok(false),
        is_sharded => is_sharded,
    }
}

/// Whether the cluster has several shards and the first has a leader, so that replicas can move.
pub(super) fn are_led(map: &ShardMap) -> bool {
    map.shards.len() > 1 && map.shards[0].leader.is_some()
}

fn connect(config: &Config) -> Result<Ledger, Failure> {
    let missing = "this command needs a running node: use --endpoint";
    source::cluster(config)?.ok_or_else(|| Failure::new(Exit::Usage, missing))
}

fn degraded(shards: usize, cause: &str) -> Result<(), Failure> {
    match shards {
        0 => Ok(()),
        _ => Err(Failure::new(Exit::Degraded, format!("{}: {cause}", counted(shards as u64, "shard")))),
    }
}
