//! Checks the snapshots of a replica without changing them.

use std::fs::File;
use std::io::{self, BufReader};
use std::path::Path;

use tensor_chain::replicated::SnapshotHeader;

use super::files::{STATE, damaged, in_file};
use super::{INSTALLING, Snapshots};

impl Snapshots {
    /// Checks every byte of the newest snapshot: it is what others are sent, and what this node began from.
    pub(in crate::raft) fn check(&self) -> io::Result<Option<SnapshotHeader>> {
        if !self.dir.try_exists()? {
            return Ok(None);
        }
        let Some((index, state)) = self.states()?.pop() else { return Ok(None) };

        let header = check_state(&state)?;
        match header.position.map_or(0, |position| position.index) {
            named if named == index => Ok(Some(header)),
            other => Err(damaged(
                &state,
                format!("the header has log index {other}, which does not match the file name"),
            )),
        }
    }

    /// Checks the state of a snapshot whose installation the next start would finish. Returns whether there is one.
    pub(in crate::raft) fn check_unfinished(&self) -> io::Result<bool> {
        let installing = self.dir.join(INSTALLING);
        let is_unfinished = self.is_unfinished(&installing)?;
        if is_unfinished {
            check_state(&installing.join(STATE))?;
        }
        Ok(is_unfinished)
    }
}

fn check_state(state: &Path) -> io::Result<SnapshotHeader> {
    SnapshotHeader::check(BufReader::new(File::open(state)?)).map_err(|error| in_file(state, error))
}
