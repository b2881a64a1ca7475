//! Tells whether this node has moved since its last start.
//!
//! The membership cannot tell: an operator may register other addresses than a node advertises, and those must stay.
//! So the data directory keeps the addresses that the node last advertised. The file is empty during a move.

use std::fs;
use std::path::{Path, PathBuf};

use tensor_chain::atomic_io::atomic_write;
use tensor_cluster::Replica;
use tensor_cluster::api::Peer;
use tensor_cluster::transport::Transport;

use super::lost_files::has_seen_members;
use crate::exit::{Exit, Failure};

const FILE_NAME: &str = "ADDRESSES";

/// Whether a node has ever started in a directory.
pub(crate) fn has_run(dir: &Path) -> bool {
    dir.join(FILE_NAME).exists()
}

/// The record of the last start, if there is one.
pub(super) fn read_last(dir: &Path) -> Option<String> {
    fs::read(dir.join(FILE_NAME)).ok().map(String::from_utf8_lossy_owned)
}

/// Refuses a move while the member still responds where it was. This directory is then a copy, and the others would take
/// it for the member.
pub(super) async fn refuse_copy(
    dir: &Path,
    last: Option<&str>,
    peer_address: &str,
    transport: &Transport,
) -> Result<(), Failure> {
    let last = last.and_then(|record| record.split_once(' '));
    let Some((last, _)) = last.filter(|(last, _)| *last != peer_address) else { return Ok(()) };
    if !has_seen_members(dir) || !transport.has_twin_at(last).await {
        return Ok(());
    }
    let message = format!(
        "{} is a copy of a member that is still running at {last}. To move that member, stop it first. For a trial \
         beside its cluster, use `snapshot save` and `snapshot restore`",
        dir.display()
    );
    Err(Failure::new(Exit::BadConfig, message))
}

/// The addresses that this node advertises, and whether they are new.
#[derive(Debug, Clone)]
pub(super) struct Advertised {
    file: PathBuf,
    me: Peer,
    has_moved: bool,
}

impl Advertised {
    /// Compares `me` with the last start. Without a record of one, the node has not moved.
    pub(super) async fn load(dir: &Path, last: Option<&str>, me: &Peer, replica: &Replica) -> Self {
        // A replica that has stopped is reported by `Node::failed`.
        let members = replica.members().await.unwrap_or_default();
        let is_member = members.iter().any(|member| member.peer.node == me.node);
        let file = dir.join(FILE_NAME);
        let is_unchanged = last == Some(&record(me));
        let has_moved = is_member && last.is_some() && !is_unchanged;
        let advertised = Self { file, me: me.clone(), has_moved };
        if has_moved {
            // If the move is interrupted, the next start registers its addresses, even the former ones.
            advertised.write("");
        } else if !is_unchanged {
            advertised.settle();
        }
        advertised
    }

    pub(super) const fn peer(&self) -> &Peer {
        &self.me
    }

    pub(super) const fn has_moved(&self) -> bool {
        self.has_moved
    }

    /// Records that the advertised addresses need no announcement.
    pub(super) fn settle(&self) {
        self.write(&record(&self.me));
    }

    fn write(&self, text: &str) {
        // Not fatal: a node with a full disk must still start.
        if let Err(error) = atomic_write(&self.file, text.as_bytes()) {
            tracing::warn!(file = %self.file.display(), %error, "cannot record this node's addresses; after a move, use --update-address");
        }
    }
}

fn record(peer: &Peer) -> String {
    format!("{} {}\n", peer.peer_address, peer.http_address)
}
