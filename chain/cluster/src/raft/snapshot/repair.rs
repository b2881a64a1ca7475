//! Replaces a damaged snapshot with a new one. The index has the same state, or a later one.

use std::io::{self, ErrorKind};
use std::sync::atomic::Ordering;

use tensor_chain::replicated::ReplicatedChain;

use super::Snapshots;
use super::files::SnapshotFiles;

impl Snapshots {
    /// Checks the newest snapshot, and replaces it if it is damaged. No entry may be applied meanwhile.
    ///
    /// # Errors
    /// It is damaged, and the index is behind it; or the new one cannot be written.
    pub(super) fn check_or_replace(&self, chain: &ReplicatedChain) -> io::Result<()> {
        let damage = match self.check() {
            Err(error) if error.kind() == ErrorKind::InvalidData => error,
            checked => return checked.map(drop),
        };
        let covered = self.states()?.pop().map(|(index, _)| index);
        let applied = chain.applied().map_err(io::Error::other)?;
        if applied.map(|position| position.index) < covered {
            return Err(damage);
        }

        tracing::error!(%damage, "the snapshot is damaged; making a new one");
        chain.sync().map_err(io::Error::other)?;
        self.draft(chain)?.finish().map(drop)
    }

    /// Checks a snapshot that is about to be sent. After damage, [`sound_current`](Self::sound_current) replaces it.
    pub(in crate::raft) fn check_outgoing(&self, files: &SnapshotFiles) -> io::Result<()> {
        files.check().inspect_err(|error| {
            self.is_damaged.fetch_or(error.kind() == ErrorKind::InvalidData, Ordering::Relaxed);
        })
    }

    /// Like [`current`](Self::current), but first replaces a snapshot that is known to be damaged. No entry may be
    /// applied meanwhile.
    pub(in crate::raft) fn sound_current(
        &self,
        chain: &ReplicatedChain,
    ) -> io::Result<Option<SnapshotFiles>> {
        let is_damaged = self.is_damaged.swap(false, Ordering::Relaxed) || self.current().is_err();
        // An error would stop the node, which needs no snapshot for anything else.
        if is_damaged && let Err(error) = self.check_or_replace(chain) {
            tracing::error!(%error, "cannot replace the damaged snapshot, so no member can catch up from it");
        }
        self.current()
    }
}
