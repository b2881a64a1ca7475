//! The file `CHAIN` in a Raft log's directory, which names the chain that the entries are for.
//!
//! The shards of a node have the same terms and indexes, so the entries alone do not show that two logs are exchanged.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

use tensor_chain::ChainId;
use tensor_chain::atomic_io::atomic_write;

const FILE_NAME: &str = "CHAIN";

/// Refuses a log that is known to belong to another chain.
pub(in crate::raft) fn check(log_dir: &Path, chain: ChainId) -> io::Result<()> {
    let Some(owner) = read(log_dir).filter(|owner| *owner != chain) else { return Ok(()) };
    let message = format!(
        "{} holds the log of chain {owner}, and the blocks beside it are of chain {chain}: mount or move each folder \
         to its own place",
        log_dir.display()
    );
    Err(io::Error::new(ErrorKind::InvalidData, message))
}

/// Names the chain, unless that is done. A failure is only logged, since a node must also start on a full disk.
pub(in crate::raft) fn record(log_dir: &Path, chain: ChainId) {
    if read(log_dir).is_none()
        && let Err(error) = atomic_write(log_dir.join(FILE_NAME), content(chain).as_bytes())
    {
        tracing::warn!(dir = %log_dir.display(), %error, "cannot record the chain of the Raft log");
    }
}

/// `None` if the file is missing or damaged.
fn read(log_dir: &Path) -> Option<ChainId> {
    let text = fs::read_to_string(log_dir.join(FILE_NAME)).ok()?;
    let chain = text.lines().nth(1)?.parse().ok()?;
    (text == content(chain)).then_some(chain)
}

/// The version, the chain and a checksum.
fn content(chain: ChainId) -> String {
    format!("1\n{chain}\n{:08x}\n", crc32c::crc32c(chain.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const VERSION_1: &str = include_str!("../../../../../tests/fixtures/raft-chain-v1");

    #[test]
    fn a_log_stays_with_its_chain() {
        let dir = tempfile::tempdir().unwrap();
        let (own, other) = (ChainId([1; 32]), ChainId([2; 32]));
        assert!(check(dir.path(), other).is_ok(), "a log that names no chain");

        record(dir.path(), own);
        assert_eq!(fs::read_to_string(dir.path().join(FILE_NAME)).unwrap(), VERSION_1);
        assert!(check(dir.path(), own).is_ok());
        assert_eq!(check(dir.path(), other).unwrap_err().kind(), ErrorKind::InvalidData);
    }
}
