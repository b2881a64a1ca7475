//! Prevents starvation of plain writes on keys that transactions keep locked, by giving the write a *turn*.
//!
//! Transactions queue for a lock in the log. A plain write does not, and hears of a release later than the next
//! transaction, so it could lose every time. It therefore asks all nodes to hold back their Prepares for its keys.
//!
//! A turn is a call that stays open, so it ends with the write or with the write's node. It only helps progress: one
//! that is lost costs another attempt.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use tensor_chain::Changeset;
use tensor_chain::encoding::{Reader, Writer};
use tensor_chain::replicated::two_phase::Part;
use tensor_cluster::api::Member;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::{Call, Shards, Topic};
use crate::map::ShardId;

/// How long a call stays open, and so the longest that a Prepare is held back.
const LEASE: Duration = Duration::from_secs(1);
/// Each turn takes a stream to every node, and other calls need those too.
const MAX_TAKEN: usize = 64;

/// The turns that this node respects.
#[derive(Debug)]
pub(crate) struct Turns {
    granted: Mutex<Vec<Weak<Turn>>>,
    /// Limits those that its own writes take.
    permits: Semaphore,
}

#[derive(Debug)]
struct Turn {
    shard: ShardId,
    keys: BTreeSet<String>,
    /// Locked while the turn lasts.
    open: tokio::sync::Mutex<()>,
}

impl Turn {
    fn holds_back(&self, shard: ShardId, part: &Part) -> bool {
        self.shard == shard
            && match part {
                Part::Write(changeset) => keys_of(changeset).iter().any(|&key| self.keys.contains(key)),
                Part::Read { keys, .. } => !self.keys.is_disjoint(keys),
                Part::Exclusive => true,
            }
    }
}

impl Turns {
    pub(super) const fn new() -> Self {
        Self { granted: Mutex::new(Vec::new()), permits: Semaphore::const_new(MAX_TAKEN) }
    }

    /// Whether a write has its turn at one of a part's keys.
    pub(crate) fn hold_back(&self, shard: ShardId, part: &Part) -> bool {
        !self.ahead_of(shard, part).is_empty()
    }

    /// Waits for those turns. It ignores later ones, so that writes do not starve a transaction in return.
    pub(crate) async fn wait(&self, shard: ShardId, part: &Part) {
        for turn in self.ahead_of(shard, part) {
            drop(turn.open.lock().await);
        }
    }

    fn ahead_of(&self, shard: ShardId, part: &Part) -> Vec<Arc<Turn>> {
        let granted = self.granted.lock().unwrap_or_else(PoisonError::into_inner);
        granted.iter().filter_map(Weak::upgrade).filter(|turn| turn.holds_back(shard, part)).collect()
    }

    /// The turn lasts until the lease ends or the future is dropped.
    async fn grant(&self, shard: ShardId, keys: BTreeSet<String>) {
        let turn = Arc::new(Turn { shard, keys, open: tokio::sync::Mutex::default() });
        let _open = turn.open.lock().await;
        {
            let mut granted = self.granted.lock().unwrap_or_else(PoisonError::into_inner);
            granted.retain(|turn| turn.strong_count() > 0);
            granted.push(Arc::downgrade(&turn));
        }
        sleep(LEASE).await;
    }
}

impl Shards {
    pub(crate) fn turns(&self) -> &Turns {
        &self.0.turns
    }

    /// Keeps a turn for these changesets on every node, until the result is dropped.
    pub(super) fn take_turn<'c>(
        &self,
        shard: ShardId,
        changesets: impl Iterator<Item = &'c Changeset>,
    ) -> JoinSet<()> {
        let mut writer = Writer::new();
        changesets.flat_map(keys_of).for_each(|key| writer.str(key));
        let (shards, keys, mut task) = (self.clone(), Bytes::from(writer.into_bytes()), JoinSet::new());
        task.spawn(async move {
            let _permit = shards.0.turns.permits.acquire().await;
            let members = shards.root().replica().status().members;
            join_all(members.iter().map(|member| shards.renew_turn(member, shard, &keys))).await;
        });
        task
    }

    /// Gives up on a node that is down, or too old to know turns.
    async fn renew_turn(&self, member: &Member, shard: ShardId, keys: &Bytes) {
        while self.call_node(&member.peer, shard, Topic::Turn, keys.clone(), 2 * LEASE).await.is_ok() {}
    }
}

/// Serves [`Topic::Turn`].
pub(super) async fn serve(Call { shards, shard, body, .. }: Call) -> Option<Bytes> {
    let (mut reader, mut keys) = (Reader::new(&body), BTreeSet::new());
    while reader.remaining() > 0 {
        keys.insert(reader.str().ok()?.to_owned());
    }
    shards.turns().grant(shard, keys).await;
    Some(Bytes::new())
}

/// The keys that a changeset writes or reads.
pub(super) fn keys_of(changeset: &Changeset) -> BTreeSet<&str> {
    let mut keys = changeset.writes();
    keys.extend(changeset.reads().iter().map(String::as_str));
    keys
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt;
    use tensor_chain::Operation;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_part_waits_for_the_earlier_turns_at_its_keys() {
        let keys = |key: &str| BTreeSet::from([key.to_owned()]);
        let write = |key: &str| {
            Part::new(None, [].into(), vec![Operation::Delete { key: key.to_owned() }.into()], None).unwrap()
        };
        let (turns, part) = (Turns::new(), write("hot"));
        let mut earlier = Box::pin(turns.grant(1, keys("hot")));
        assert!(earlier.as_mut().now_or_never().is_none());
        for held in [&part, &Part::Read { begin: None, keys: keys("hot") }, &Part::Exclusive] {
            assert!(turns.hold_back(1, held) && !turns.hold_back(2, held), "{held:?}");
        }
        assert!(!turns.hold_back(1, &write("cold")));

        let (mut waiting, mut later) = (pin!(turns.wait(1, &part)), pin!(turns.grant(1, keys("hot"))));
        assert!(waiting.as_mut().now_or_never().is_none());
        assert!(later.as_mut().now_or_never().is_none());
        drop(earlier);
        assert!(waiting.now_or_never().is_some());

        assert!(turns.hold_back(1, &part));
        later.await;
        assert!(!turns.hold_back(1, &part), "the lease has ended");
    }
}
