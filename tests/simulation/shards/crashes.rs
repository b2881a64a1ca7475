//! Crashes each role at each moment of a commit over two shards, one crash after another in the same cluster.

use std::collections::BTreeSet;

use tensor_shards::map::{ShardId, shard_of};

use super::workload::Work;
use super::world::World;
use super::{MACHINES, SHARDS};
use crate::faults::Event;

/// The machine that drives. It leads no shard, so the roles crash separately.
const DRIVER: usize = MACHINES - 1;
const ATTEMPTS: usize = 5;
/// Ticks within which a commit without faults has all its votes.
const PREPARED_WITHIN: u64 = 100;

#[derive(Debug, Clone, Copy)]
enum Role {
    Driver,
    DecidersLeader,
    ParticipantsLeader,
    Everyone,
}

/// How far a commit has come, according to the leaders of its shards.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Preparing,
    Prepared,
    Decided,
    Finished,
}

/// Crashes at moments that are `every` ticks apart, from the client's request until the last Finish is applied. With
/// `every` above 1 it is only a sample, in which each role gets one of the two workloads.
pub fn sweep(world: &mut World, every: u64) -> Result<(), String> {
    let mut workloads = [Work::transfer, Work::shift];
    for role in [Role::Driver, Role::DecidersLeader, Role::ParticipantsLeader, Role::Everyone] {
        workloads.rotate_left(world.random.index(2));
        for work in &workloads[..if every == 1 { 2 } else { 1 }] {
            let (mut ticks, mut stages) = (world.random.of(0..every), BTreeSet::new());
            while !stages.contains(&Stage::Finished) {
                let shard = world.random.of(0..SHARDS.into()) as ShardId;
                stages.insert(crash(world, &work(shard), role, ticks)?);
                ticks += every;
            }
            if every == 1 && stages.len() < 4 {
                return Err(format!("inconclusive: {role:?} crashed only at {stages:?}"));
            }
        }
    }
    world.end()
}

/// Runs until a client has sent its commit to the driver. A machine that has just restarted may fail its reads at
/// first.
fn begin_commit(world: &mut World, work: &Work) -> Result<(), String> {
    let before = world.history.lock().sent.len();
    let is_sent = |world: &World| world.history.lock().sent.len() > before;
    for _ in 0..ATTEMPTS {
        world.transact(DRIVER, work.clone());
        world.until("a client waits for ever", |world| is_sent(world) || world.is_idle())?;
        if is_sent(world) {
            return Ok(());
        }
    }
    Err(format!("Liveness: {ATTEMPTS} clients could not read"))
}

/// Commits, and crashes a role this many ticks later unless the commit has finished. Returns how far it had come.
fn crash(world: &mut World, work: &Work, role: Role, ticks: u64) -> Result<Stage, String> {
    let shards: BTreeSet<ShardId> = work.keys.iter().map(|key| shard_of(key, SHARDS)).collect();
    begin_commit(world, work)?;
    let leaders = shards.iter().map(|&shard| world.leader(shard).map(|(place, _)| place));
    let leaders: Vec<usize> = leaders.collect::<Option<_>>().ok_or("a shard has no leader")?;

    let (mut voted, mut holding) = (BTreeSet::new(), BTreeSet::new());
    for _ in 0..ticks {
        world.tick()?;
        let holds = |shard: &ShardId| {
            world
                .leader(*shard)
                .is_some_and(|(_, leader)| !leader.replicated().shard_status().pending.is_empty())
        };
        holding = shards.iter().copied().filter(holds).collect();
        voted.extend(holding.iter().copied());
    }
    let (stage, name) = match (voted.len(), holding.len()) {
        (2, 2) => (Stage::Prepared, "crash when prepared"),
        (2, 1) => (Stage::Decided, "crash when decided"),
        (2, 0) => return world.settle().map(|()| Stage::Finished),
        _ if ticks > PREPARED_WITHIN => return Err("Liveness: a transaction is never prepared".to_owned()),
        _ => (Stage::Preparing, "crash while preparing"),
    };
    world.count(name);
    world.network.line(format_args!("{role:?} crashes {ticks} ticks into a commit, at {stage:?}"));
    let victims = match role {
        Role::Driver => vec![DRIVER],
        Role::DecidersLeader => vec![leaders[0]],
        Role::ParticipantsLeader => vec![leaders[1]],
        Role::Everyone => (0..MACHINES).collect(),
    };
    victims.iter().try_for_each(|&place| world.happen(&Event::Crash(place)))?;

    // A rival for the same keys meets whatever the crash has left.
    let (place, down) = (world.random.index(MACHINES), world.random.of(1..500));
    world.transact(place, work.clone().reversed());
    (0..down).try_for_each(|_| world.tick())?;
    victims.iter().try_for_each(|&place| world.happen(&Event::Start(place)))?;
    world.settle()?;
    Ok(stage)
}
