//! The `shard-count` file, which tells `keys` how many shards a node's cluster has. The replicated state says so too,
//! but only the node can read that while it runs.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tensor_chain::atomic_io::atomic_write;
use tensor_chain::audit::{Layout, directory_key};
use tensor_chain::hash::Domain;
use tensor_chain::{ChainId, dump_dir};
use tensor_cluster::Replica;
use tensor_shards::map::{MAX_SHARDS, ShardId};

use crate::chain_dir::SHARDS_DIR;
use crate::node::stored_ids;

const FILE: &str = "shard-count";
const CHECKSUM: Domain = Domain::new("shard-count-file");
/// Pause between two looks at whether the number is settled.
const PAUSE: Duration = Duration::from_millis(200);
/// Pause after the file could not be written.
const RETRY_PAUSE: Duration = Duration::from_secs(30);

/// Writes the file as soon as the number is settled, unless the replica stops first.
pub(crate) async fn record(root: Replica, dir: PathBuf) {
    loop {
        let pause = match root.replicated().settled_shard().map(|shard| shard.count) {
            None => PAUSE,
            Some(count) if read(&dir) == Some(count) => return,
            Some(count) => {
                let file = dir.join(FILE);
                let written =
                    tokio::task::spawn_blocking(move || atomic_write(&file, content(count).as_bytes()));
                let Ok(Err(error)) = written.await else { return };
                tracing::warn!(%error, "cannot record the number of shards");
                RETRY_PAUSE
            }
        };
        if tokio::time::timeout(pause, root.stopped()).await.is_ok() {
            return;
        }
    }
}

/// The layout of a shard's chain in a data directory. `None` if it is a node's, and the node has not recorded it, or if
/// it is a copy, which may have been made of a shard.
pub(crate) fn layout(dir: &Path, shard: ShardId) -> Option<Layout> {
    let is_sharded = dir.join(SHARDS_DIR).is_dir();
    let is_node = is_sharded || dir.join("raft").exists() || stored_ids(dir).is_ok();
    let count = if is_node { read(dir)? } else { began_here(dir).then_some(1)? };
    Layout::shard(shard, count).filter(|_| count > 1 || !is_sharded)
}

/// Whether the directory's own key signed its first block. A backup gets a new key.
fn began_here(dir: &Path) -> bool {
    let mut founder = None;
    let first = dump_dir(dir, |genesis| {
        founder = Some(genesis.header.proposer);
        ControlFlow::Break(())
    });
    first.is_ok() && directory_key(dir).is_ok_and(|(_, key)| founder == Some(key.node()))
}

fn read(dir: &Path) -> Option<ShardId> {
    let text = std::fs::read_to_string(dir.join(FILE)).ok()?;
    (1..=MAX_SHARDS).find(|&count| content(count) == text)
}

/// The version, the number and a checksum.
fn content(count: ShardId) -> String {
    format!("1\n{count}\n{}\n", ChainId(CHECKSUM.hash(&[&count.to_le_bytes()])))
}
