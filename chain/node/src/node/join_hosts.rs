//! The `join-hosts` file, which lets a joining node restart without its ticket.
//!
//! The leader admits a node before that node has a single log entry. Until the entry of its admission arrives, only the
//! ticket tells it whose connections to accept. So it keeps a copy, in the ticket's format but without the secret.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use tensor_chain::ChainId;
use tensor_chain::atomic_io::atomic_write;
use tensor_cluster::Replica;
use tensor_cluster::api::{Peer, ReplicaStatus};
use tensor_cluster::ticket::Ticket;

const FILE_NAME: &str = "join-hosts";

/// The stored members of a ticket. No fault of the file stops a node, because the ticket can replace it.
#[derive(Debug, Clone)]
pub(super) struct JoinHosts {
    file: PathBuf,
}

impl JoinHosts {
    pub(super) fn in_dir(data_dir: &Path) -> Self {
        Self { file: data_dir.join(FILE_NAME) }
    }

    /// The hosts of an unfinished join of this cluster, if there is one.
    pub(super) fn load(&self, cluster: ChainId) -> Vec<Peer> {
        let stored = match fs::read_to_string(&self.file) {
            Ok(text) => Ticket::decode(&text).map_err(|error| error.to_string()),
            Err(error) if error.kind() == ErrorKind::NotFound => return Vec::new(),
            Err(error) => Err(error.to_string()),
        };
        match stored {
            Ok(ticket) if ticket.cluster == cluster => {
                tracing::warn!(
                    "this node has not finished joining its cluster; if it does not become ready, start it with \
                     --join and a new ticket"
                );
                ticket.peers
            }
            Ok(_) => Vec::new(),
            Err(error) => {
                let file = self.file.display();
                tracing::warn!(%file, error, "cannot read whom this node was joining; if it does not become ready, start it with --join");
                Vec::new()
            }
        }
    }

    /// Stores the ticket's hosts, unless the node has joined already. Call it before the ticket is presented.
    pub(super) async fn save_unless_member(&self, ticket: &Ticket, replica: &Replica) {
        // A replica that has stopped is reported by `Node::failed`.
        let members = replica.members().await.unwrap_or_default();
        if members.iter().any(|member| member.peer.node == replica.node()) {
            return;
        }
        if let Err(error) = self.save(ticket) {
            let file = self.file.display();
            tracing::warn!(%file, error, "cannot record whom this node is joining; keep --join until it is ready");
        }
    }

    fn save(&self, ticket: &Ticket) -> Result<(), String> {
        let without_secret = Ticket { secret: [0; 16], expires_unix_s: 0, ..ticket.clone() };
        let text = without_secret.encode().map_err(|error| error.to_string())?;
        atomic_write(&self.file, text.as_bytes()).map_err(|error| error.to_string())
    }

    /// Removes the file once the node's admission is on its disk, unless the replica stops first.
    pub(super) async fn remove_when_member(self, replica: Replica) {
        if !self.file.exists() {
            return;
        }

        // A membership counts as soon as it is received, but only an applied entry is sure to survive a crash.
        let mut status = replica.watch();
        let Some(admitted) = status.until(is_member).await else { return };
        let is_durable = |now: &ReplicaStatus| is_member(now) && now.applied >= admitted.last_log;
        if status.until(is_durable).await.is_none() {
            return;
        }

        let file = self.file.clone();
        if let Ok(Err(error)) = tokio::task::spawn_blocking(move || fs::remove_file(file)).await {
            tracing::warn!(file = %self.file.display(), %error, "cannot remove the record of a finished join");
        }
    }
}

fn is_member(status: &ReplicaStatus) -> bool {
    status.members.iter().any(|member| member.peer.node == status.node)
}

#[cfg(test)]
mod tests {
    use tensor_chain::NodeId;

    use super::*;

    const CLUSTER: ChainId = ChainId([1; 32]);
    /// The file of [`ticket`] in version 1.
    const VERSION_1: &str = include_str!("../../../../tests/fixtures/join-hosts-v1");

    fn ticket() -> Ticket {
        let host = Peer {
            node: NodeId([2; 32]),
            peer_address: "127.0.0.1:7001".to_owned(),
            http_address: "127.0.0.1:8001".to_owned(),
        };
        Ticket { cluster: CLUSTER, peers: vec![host], secret: [3; 16], expires_unix_s: 4 }
    }

    #[test]
    fn the_hosts_are_stored_without_the_secret() {
        let dir = tempfile::tempdir().unwrap();
        let hosts = JoinHosts::in_dir(dir.path());
        assert_eq!(hosts.load(CLUSTER), []);

        hosts.save(&ticket()).unwrap();
        assert_eq!(fs::read_to_string(&hosts.file).unwrap(), VERSION_1);
        assert_eq!(Ticket::decode(VERSION_1).unwrap().secret, [0; 16]);
        assert_eq!(hosts.load(CLUSTER), ticket().peers);
        assert_eq!(hosts.load(ChainId([9; 32])), [], "the hosts of another cluster");
    }

    #[test]
    fn a_damaged_file_names_no_host() {
        let dir = tempfile::tempdir().unwrap();
        let hosts = JoinHosts::in_dir(dir.path());
        for position in 0..VERSION_1.len() {
            let mut flipped = VERSION_1.as_bytes().to_vec();
            flipped[position] ^= 1 << (position % 8);
            for damaged in [&flipped[..], &flipped[..position]] {
                fs::write(&hosts.file, damaged).unwrap();
                assert_eq!(hosts.load(CLUSTER), [], "byte {position}");
            }
        }
    }
}
