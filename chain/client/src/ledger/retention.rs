//! Storage usage and pruning of a ledger.

use std::collections::BTreeMap;
use std::time::Duration;

use tensor_chain::TensorChain;

use super::{Ledger, LedgerError, Place, Result};
use crate::at::At;
use crate::wire;

/// The voters read all live values before they answer.
const TIMEOUT: Duration = Duration::from_secs(6 * 3_600);

impl Ledger {
    /// Returns the live keys, the size of the history and the horizon of one shard, as one node has them.
    pub fn usage(&self) -> Result<wire::Usage> {
        self.either(|chain| Ok(chain.usage()?.into()), |client| client.usage())
    }

    /// Gives up the history below a height or a time, for good, and returns what each shard has lost. Without shards,
    /// that is shard 0. A time applies to all shards unless the client names one, and a time in the future prunes to
    /// the tip.
    ///
    /// A cluster needs the admin role, and its nodes remove their files afterwards. Nothing is given up in a shard
    /// whose disks have no room to finish. After a failure, call it again.
    ///
    /// ```
    /// use tensor_client::{Ledger, at::At};
    ///
    /// # let dir = tempfile::tempdir()?;
    /// let ledger = Ledger::open(&dir)?;
    /// ledger.put("key", "old")?;
    /// ledger.put("key", "new")?;
    /// assert_eq!(ledger.prune(At::Height(2))?[&0].writes, 1);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn prune(&self, before: At) -> Result<BTreeMap<u16, wire::Pruning>> {
        let reports = self.prune_shards(before, false).map_err(|(_, error)| error)?;
        Ok(reports.into_iter().map(|(shard, report)| (shard, report.pruning)).collect())
    }

    /// Says what [`prune`](Self::prune) would do and whether the disks have the room, and changes nothing.
    pub fn plan_pruning(&self, before: At) -> Result<BTreeMap<u16, wire::PruningReport>> {
        self.prune_shards(before, true).map_err(|(_, error)| error)
    }

    /// Either of the two. An error comes with the shard at which it stopped.
    #[doc(hidden)]
    pub fn prune_shards(
        &self,
        before: At,
        dry_run: bool,
    ) -> Result<BTreeMap<u16, wire::PruningReport>, (Option<u16>, LedgerError)> {
        let local = |chain: &TensorChain| {
            let before = before.horizon(chain)?;
            if !dry_run {
                return Ok(wire::PruningReport::new(chain.prune(before, None)?, None));
            }
            let plan = chain.plan_pruning(before)?;
            Ok(wire::PruningReport::new(
                plan,
                chain.check_pruning_room(&plan).err().map(|error| error.to_string()),
            ))
        };
        let prune = |shard| {
            let pruning = self
                .on_shard(Some(shard))
                .run(local, |admin| admin.prune_within(before, dry_run, Some(TIMEOUT)));
            pruning.map(|pruning| (shard, pruning)).map_err(|error| (Some(shard), error))
        };
        self.shards_to_prune(before).map_err(|error| (None, error))?.into_iter().map(prune).collect()
    }

    fn shards_to_prune(&self, before: At) -> Result<Vec<u16>> {
        let Place::Cluster(_, admin) = &self.place else { return Ok(vec![0]) };
        // This also finds a node that responds, within the usual timeouts.
        let count = self.ask(|client| client.shards())?.shards.len().max(1) as u16;
        match admin.client.shard {
            None if count > 1 && matches!(before, At::Height(_)) => Err(LedgerError::invalid(
                "before",
                "each shard has its own heights: give a time, or name a shard",
            )),
            None => Ok((0..count).collect()),
            Some(shard) => Ok(vec![shard]),
        }
    }
}
