//! Checks what the clients were told against the shards' chains at the end of a run.

use std::collections::BTreeMap;
use std::sync::Arc;

use tensor_chain::{Height, TensorChain};
use tensor_shards::map::shard_of;

use super::SHARDS;
use super::client::{Outcome, Records, Sent};
use super::workload::{Version, Work};

/// By the name of a transaction, the keys that it wrote and at which height of their shards.
type Writes = BTreeMap<String, BTreeMap<String, Height>>;

/// `chains` are in the order of their shards.
pub fn check(chains: &[Arc<TensorChain>], records: &Records) -> Result<(), String> {
    let writes = writes_in(chains)?;
    records.sent.iter().try_for_each(|sent| is_atomic(sent, &writes))?;
    for sent in &records.sent {
        reads_are_current(sent, &records.sent, &writes)?;
        if writes.contains_key(&sent.name) || matches!(sent.outcome, Outcome::Committed(_)) {
            sent.work
                .check(&sent.numbers())
                .map_err(|broken| format!("{broken}, as read by {}", sent.name))?;
        }
    }
    let tips: Vec<_> = chains.iter().map(|chain| chain.height()).collect();
    let mut cuts = records.cuts.iter().map(|cut| cut.heights()).chain([&tips[..]]);
    cuts.try_for_each(|heights| rules_hold_at(chains, heights))
}

fn writes_in(chains: &[Arc<TensorChain>]) -> Result<Writes, String> {
    let mut writes = Writes::new();
    for block in chains.iter().flat_map(|chain| chain.iter()) {
        let block = block.map_err(|error| error.to_string())?;
        for operation in block.changesets.iter().flat_map(|changeset| changeset.transactions()) {
            let (key, height) = (operation.key(), block.header.height);
            let name = Version::decode(operation.written().as_deref()).writer.ok_or("a key was deleted")?;
            if let Some(before) = writes.entry(name.clone()).or_default().insert(key.to_owned(), height) {
                return Err(format!("ExactlyOnce: {name} wrote {key} at heights {before} and {height}"));
            }
        }
    }
    Ok(writes)
}

/// All of its writes are there or none, as its client was told.
fn is_atomic(sent: &Sent, writes: &Writes) -> Result<(), String> {
    let (found, all) = (writes.get(&sent.name).map_or(0, BTreeMap::len), sent.writes().count());
    let fits = match sent.outcome {
        Outcome::Committed(_) => found == all,
        Outcome::Refused(_) => found == 0,
        Outcome::Unknown => found == 0 || found == all,
        Outcome::Unexpected(_) => return Err(format!("a client got an unexpected error: {sent:?}")),
    };
    if fits {
        Ok(())
    } else {
        Err(format!("Atomic: the chains have {found} of the {all} writes of {sent:?}"))
    }
}

/// A read shows a committed value, and misses no transaction that was acknowledged or that an earlier read has shown.
fn reads_are_current(sent: &Sent, all: &[Sent], writes: &Writes) -> Result<(), String> {
    let is_earlier = |other: &&Sent| matches!(other.outcome, Outcome::Committed(at) if at < sent.began);
    let mut known: Vec<&String> = all.iter().filter(is_earlier).map(|other| &other.name).collect();
    for (key, version) in sent.work.keys.iter().zip(&sent.read) {
        let height_of = |name: &String| writes.get(name)?.get(key);
        let seen = version.writer.as_ref().and_then(height_of);
        if version.writer.is_some() && seen.is_none() {
            return Err(format!("DirtyRead: {key} never had the value that it has in {sent:?}"));
        }
        if let Some(missed) = known.iter().find(|name| height_of(name) > seen) {
            return Err(format!("WholeReads: the write of {missed} to {key} is missing from {sent:?}"));
        }
        known.extend(&version.writer);
    }
    Ok(())
}

fn rules_hold_at(chains: &[Arc<TensorChain>], heights: &[Height]) -> Result<(), String> {
    let number = |key: &String| {
        let shard = usize::from(shard_of(key, SHARDS));
        let value = chains[shard].get_at(key, heights[shard]).map_err(|error| error.to_string())?;
        Ok(Version::decode(value.as_deref()).number)
    };
    (0..SHARDS).map(Work::shift).chain([Work::audit()]).try_for_each(|work| {
        let numbers = work.keys.iter().map(number).collect::<Result<Vec<_>, String>>()?;
        work.check(&numbers).map_err(|broken| format!("{broken}, at {heights:?}"))
    })
}
