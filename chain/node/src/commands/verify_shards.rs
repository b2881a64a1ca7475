//! The part of `verify` that compares the outcomes of transactions between shards, and looks for keys in the wrong
//! shard.
//!
//! Outcomes are replicated state, not blocks. Reading them opens each replica as a starting node would, so that node
//! must be stopped.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::Serialize;
use tensor_chain::dir::{DataDir, DirError};
use tensor_chain::encoding::Decode;
use tensor_chain::log::LOG_FILE_NAME;
use tensor_chain::replicated::ReplicatedChain;
use tensor_chain::replicated::two_phase::{Ended, Outcome};
use tensor_chain::verdict::{AbortCause, Refusal};
use tensor_chain::{ChainConfig, Height, Identity, StoreError, StoreOptions, TensorStore};
use tensor_kernels::Kernels;
use tensor_shards::groups::{shard_dir, shards_in, unrecorded_shards};
use tensor_shards::map::{ROOT, ShardId, ShardMap, shard_of};

use crate::exit::{Exit, Failure};
use crate::node::{in_shard, stored_ids};
use tensor_server::upstream::foreign_keys;

/// Outcomes that are read at once.
const PAGE: usize = 1_024;

/// For each shard, the data directory of a node that has it.
pub(super) type Holders = BTreeMap<ShardId, PathBuf>;

/// Finds the shards in `dir`, and then those that it lacks in the `others`.
pub(super) fn holders(dir: &Path, others: &[PathBuf]) -> Result<Holders, Failure> {
    for other in others {
        if stored_ids(other)?.0 != stored_ids(dir)?.0 {
            let message = format!("{} and {} belong to different clusters", dir.display(), other.display());
            return Err(Failure::new(Exit::Usage, message));
        }
    }
    let mut holders = Holders::from([(ROOT, dir.to_owned())]);
    for data in [dir].into_iter().chain(others.iter().map(PathBuf::as_path)).filter(|data| data.is_dir()) {
        for shard in hosted(data)?.into_iter().filter(|shard| has_blocks(&shard_dir(data, *shard))) {
            holders.entry(shard).or_insert_with(|| data.to_owned());
        }
    }
    Ok(holders)
}

/// The shards above 0 that have a replica in a data directory.
pub(super) fn hosted(data: &Path) -> Result<Vec<ShardId>, Failure> {
    shards_in(data).map_err(|error| Failure::new(Exit::Failed, format!("{}: {error}", data.display())))
}

/// Whether a replica has blocks, or had some when it was closed. One that waits to be added has none yet.
pub(super) fn has_blocks(replica: &Path) -> bool {
    [LOG_FILE_NAME, "CLEAN"].iter().any(|name| replica.join(name).exists())
}

/// Whether a node has marked its directory as that of a sharded cluster.
pub(super) fn is_sharded(dir: &Path) -> bool {
    shard_dir(dir, 1).parent().is_some_and(Path::is_dir)
}

#[derive(Default, Serialize)]
pub(super) struct Outcomes {
    /// Why nothing was compared.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) skipped: Option<String>,
    /// Transactions that have ended, the same way, in at least two of these shards.
    compared: u64,
    /// Transactions that have not ended in one of these shards.
    pending: usize,
    /// The cluster's shards that are in none of the directories.
    missing_shards: Vec<ShardId>,
    /// Whether every commit, including those whose records have expired, is in all of its shards.
    balanced: bool,
    /// The shards whose saved state lacks their last blocks, which only a running node can apply.
    unsaved_shards: Vec<ShardId>,
    /// The keys that have a value in another shard than their own.
    #[serde(skip)]
    pub(super) misplaced: Vec<Misplaced>,
}

#[derive(Clone, Serialize)]
pub(super) struct Misplaced {
    key: String,
    shard: ShardId,
    own_shard: ShardId,
}

impl Outcomes {
    pub(super) fn skipped(reason: impl Into<String>) -> Self {
        Self { skipped: Some(reason.into()), ..Self::default() }
    }

    pub(super) fn knows_misplaced(&self) -> bool {
        self.skipped.is_none() && (self.unsaved_shards.is_empty() || !self.misplaced.is_empty())
    }
}

impl fmt::Display for Outcomes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { skipped, compared, pending, missing_shards, balanced, unsaved_shards, misplaced } = self;
        if let Some(reason) = skipped {
            return write!(f, "SKIPPED: the outcomes of transactions were not compared: {reason}");
        }
        for Misplaced { key, shard, own_shard } in misplaced {
            writeln!(f, "misplaced: key {key:?} is in shard {shard}, but belongs in shard {own_shard}")?;
        }
        writeln!(
            f,
            "ok: {compared} recent transactions have the same outcome in their shards; {pending} are pending"
        )?;
        if !unsaved_shards.is_empty() {
            return write!(
                f,
                "SKIPPED: the transactions and keys in the last blocks of shards {unsaved_shards:?}, because the node \
                 did not stop cleanly; start it, stop it with SIGTERM, and verify again"
            );
        }
        match (balanced, &missing_shards[..]) {
            (true, _) => write!(f, "ok: every transaction ever committed is in all of its shards"),
            (false, []) => write!(
                f,
                "SKIPPED: some commits are not in all of their shards here, as when a node stops under load; verify \
                 again after it has stopped while idle"
            ),
            (false, missing) => {
                write!(f, "SKIPPED: shards {missing:?} are on other nodes; add their directories with --with")
            }
        }
    }
}

/// Fails if a transaction has committed in one shard and aborted in another.
pub(super) fn compare(holders: &Holders, kernels: &Kernels) -> Result<Outcomes, Failure> {
    let mut identities = BTreeMap::new();
    for data in holders.values().collect::<BTreeSet<_>>() {
        let skipped = |reason: String| Ok(Outcomes::skipped(reason));
        let dir = match DataDir::open(data) {
            Ok(dir) => dir,
            Err(DirError::Locked { .. }) => {
                return skipped(format!("stop the node in {} first", data.display()));
            }
            Err(error) => return skipped(error.to_string()),
        };
        // Fails unless the directory is a node's, so that no key is created.
        stored_ids(data)?;
        if !dir.identity_path().exists() {
            return skipped(format!("{} is missing", dir.identity_path().display()));
        }
        identities
            .insert(data, Arc::new(Identity::load_or_create(dir.identity_path()).map_err(StoreError::from)?));
    }
    let mut chains = BTreeMap::new();
    for (&shard, data) in holders {
        let options = StoreOptions::default()
            .with_identity(Arc::clone(&identities[data]))
            .with_memory_shares(holders.len() as u32);
        let open = || -> Result<_, Failure> {
            let config = ChainConfig { kernels: Some(kernels.clone()), ..ChainConfig::new("tensorchain") };
            Ok(ReplicatedChain::open(
                TensorStore::open_replicated_with(shard_dir(data, shard), &options)?,
                config,
            )?)
        };
        chains.insert(shard, open().map_err(|failure| in_shard(shard, &failure))?);
    }
    let outcomes = check_held(holders, &chains[&ROOT]).and_then(|()| compare_open(&chains));
    chains.values().try_for_each(ReplicatedChain::close)?;
    outcomes
}

/// Fails if a directory without an inventory lacks a shard that the map gives to its node.
fn check_held(holders: &Holders, root: &ReplicatedChain) -> Result<(), Failure> {
    let Some(Ok(map)) = root.shard_map().map(|(_, bytes)| ShardMap::from_bytes(&bytes)) else {
        return Ok(());
    };
    let data = &holders[&ROOT];
    let held = unrecorded_shards(data, &map, stored_ids(data)?.1);
    match held.into_iter().find(|shard| !holders.contains_key(shard)) {
        Some(shard) => {
            Err(Failure::new(Exit::Corruption, format!("{} is missing", shard_dir(data, shard).display())))
        }
        None => Ok(()),
    }
}

fn compare_open(chains: &BTreeMap<ShardId, ReplicatedChain>) -> Result<Outcomes, Failure> {
    let mut compared = 0;
    for (&shard, chain) in chains {
        let mut page = chain.ended_from(Height(0), None, PAGE)?;
        while let Some(last) = page.last() {
            for ended in &page {
                compared += u64::from(compare_one(shard, ended, chains)?);
            }
            page = chain.ended_from(last.height, Some(last.tx.id), PAGE)?;
        }
    }
    let statuses: Vec<_> = chains.values().map(ReplicatedChain::shard_status).collect();
    let pending: BTreeSet<_> =
        statuses.iter().flat_map(|status| &status.pending).map(|pending| pending.tx.id).collect();
    let count = chains.values().find_map(ReplicatedChain::shard).map_or(1, |shard| shard.count);
    let missing_shards: Vec<_> = (0..count).filter(|shard| !chains.contains_key(shard)).collect();
    let balanced =
        missing_shards.is_empty() && statuses.iter().fold(0, |sum, status| sum ^ status.balance) == 0;
    let (mut misplaced, mut unsaved_shards) = (Vec::new(), Vec::new());
    for (&shard, chain) in chains {
        if !chain.has_begun() || chain.last_unapplied_block()?.is_some() {
            unsaved_shards.push(shard);
        }
        if chain.shard().is_none() {
            continue;
        }
        let keys = foreign_keys::find(chain.chain(), shard, count)?.into_iter();
        misplaced.extend(keys.map(|key| Misplaced { own_shard: shard_of(&key, count), key, shard }));
    }
    Ok(Outcomes {
        skipped: None,
        compared,
        pending: pending.len(),
        missing_shards,
        balanced,
        unsaved_shards,
        misplaced,
    })
}

/// Returns whether other shards have ended the transaction too, and this is the first of them.
fn compare_one(
    shard: ShardId,
    ended: &Ended,
    chains: &BTreeMap<ShardId, ReplicatedChain>,
) -> Result<bool, Failure> {
    let Some(committed) = verdict(ended) else { return Ok(false) };
    let (id, mut first_other) = (ended.tx.id, None);
    for other in ended.tx.participants.iter().filter(|other| **other != shard) {
        let there = chains.get(other).map(|chain| chain.ended(id)).transpose()?.flatten();
        match there.as_ref().and_then(verdict) {
            Some(there) if there != committed => {
                let (yes, no) = if committed { (shard, *other) } else { (*other, shard) };
                let message = format!("transaction {id} committed in shard {yes} but aborted in shard {no}");
                return Err(Failure::new(Exit::Mismatch, message));
            }
            Some(_) => first_other = first_other.or(Some(*other)),
            None => {}
        }
    }
    Ok(first_other.is_some_and(|other| other > shard))
}

/// Whether it committed. `None` for a late Prepare that a shard refused because it may have forgotten the outcome.
fn verdict(ended: &Ended) -> Option<bool> {
    let is_late = matches!(ended.outcome, Outcome::Aborted(Refusal::Aborted(AbortCause::TooOld)));
    (!is_late).then(|| ended.outcome.is_committed())
}

#[cfg(test)]
mod tests {
    use tensor_chain::replicated::two_phase::{Decision, Part, Step, Tx, TxId};
    use tensor_chain::replicated::{ControlEntry, LogPosition, NODE_VERSION};
    use tensor_chain::{Clock, SystemClock};

    use super::*;

    /// One of two shards, in which a transaction is prepared and then ends as told.
    fn shard(dir: &Path, number: ShardId, end: Option<Decision>) -> (ShardId, ReplicatedChain) {
        let store = TensorStore::open_replicated(dir.join(number.to_string())).unwrap();
        let chain = ReplicatedChain::open(store, ChainConfig::default()).unwrap();
        let at = |index| LogPosition { term: 1, index };
        chain.apply_control(at(1), &ControlEntry::Version(NODE_VERSION)).unwrap();
        chain.apply(at(2), &chain.genesis_entry().unwrap()).unwrap();
        chain.apply_control(at(3), &ControlEntry::Shard { number, count: 2 }).unwrap();
        let tx = Tx::new(TxId([1; 16]), [0, 1], SystemClock.now_ms());
        let part = Part::Read { begin: None, keys: ["key".to_owned()].into() };
        let end = end.map(|decision| match number {
            0 => Step::Decide { tx: tx.clone(), decision },
            _ => Step::Finish { tx: tx.clone(), decision },
        });
        for (index, step) in (4..).zip([Step::Prepare { tx, part }].into_iter().chain(end)) {
            chain.apply_step(at(index), &chain.propose_step(step, 0).unwrap()).unwrap();
        }
        (number, chain)
    }

    #[test]
    fn a_commit_is_compared_with_the_other_shard() {
        let commit = || Some(Decision::Commit { votes: [0, 1].into() });
        let compare = |other| {
            let dir = tempfile::tempdir().unwrap();
            let outcomes =
                compare_open(&[shard(dir.path(), 0, commit()), shard(dir.path(), 1, other)].into());
            outcomes.map(|outcomes| (outcomes.compared, outcomes.pending, outcomes.balanced))
        };
        assert_eq!(compare(commit()).unwrap(), (1, 0, true));
        assert_eq!(compare(None).unwrap(), (0, 1, false));
        let halved = compare(Some(Decision::Abort(AbortCause::LockTimeout.into()))).unwrap_err();
        assert_eq!(halved.exit(), Exit::Mismatch);
        assert!(halved.message().unwrap().ends_with("committed in shard 0 but aborted in shard 1"));
    }
}
