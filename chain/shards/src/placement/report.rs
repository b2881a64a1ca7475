//! What nodes tell each other about their replicas.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use tensor_chain::encoding::{Decode, DecodeError, Encode, Reader, Writer};
use tensor_chain::replicated::two_phase::PendingState;
use tensor_chain::{Height, NodeId};
use tensor_cluster::Replica;

use super::{Placement, Progress, peer_timeout};
use crate::groups::{Call, Topic, shard_dir};
use crate::map::{ROOT, ShardId};

/// What is asked for. It is the request's only byte.
#[derive(Clone, Copy)]
#[repr(u8)]
pub(super) enum Detail {
    /// The state of the groups, from memory.
    Groups = 0,
    /// Also the sizes of their files.
    Sizes = 1,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct NodeReport {
    /// The map for which the node has started its replicas.
    pub(super) epoch: u64,
    pub(super) replicas: BTreeMap<ShardId, ReplicaReport>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ReplicaReport {
    /// False while it waits to be added to its group.
    pub(super) is_created: bool,
    /// Whether it leads and a quorum follows it.
    pub(super) leads: bool,
    pub(super) term: u64,
    /// The last map that it has carried out as the leader; 0 for none.
    pub(super) settled: u64,
    pub(super) voters: Vec<NodeId>,
    pub(super) learners: Vec<NodeId>,
    pub(super) height: Height,
    pub(super) prepared: u64,
    pub(super) bytes: u64,
}

impl ReplicaReport {
    fn of(shard: ShardId, replica: &Replica, settled: u64, peer_timeout: Duration) -> Self {
        let status = replica.status();
        let members =
            |votes| status.members.iter().filter(|m| m.voter == votes).map(|m| m.peer.node).collect();
        let pending = replica.replicated().shard_status().pending;
        Self {
            is_created: match shard {
                ROOT => replica.replicated().has_begun(),
                _ => replica.replicated().shard().is_some(),
            },
            leads: status.leads() && !replica.statistics().leads_alone(peer_timeout),
            term: status.term,
            settled,
            voters: members(true),
            learners: members(false),
            height: status.height,
            prepared: pending.iter().filter(|tx| matches!(tx.state, PendingState::Prepared { .. })).count()
                as u64,
            bytes: 0,
        }
    }
}

pub(super) async fn serve(Call { shards, shard, body, .. }: Call, progress: Arc<Progress>) -> Option<Bytes> {
    // A call about another shard is meant for its leader. Declining makes the caller look for the new one.
    if shard != ROOT && !shards.local(shard)?.replica().leads() {
        return None;
    }
    let config = shards.config();
    // Before the replicas are read: what an epoch promises must already hold for them.
    let (epoch, settled) = {
        let epochs = progress.lock();
        (epochs.hosting, epochs.settled.clone())
    };
    let replicas = shards.hosted().into_iter().map(|(shard, local)| {
        let settled = settled.get(&shard).copied().unwrap_or(0);
        (shard, ReplicaReport::of(shard, local.replica(), settled, peer_timeout(&shards)))
    });
    let mut report = NodeReport { epoch, replicas: replicas.collect() };
    if body[..] == [Detail::Sizes as u8] {
        let data = config.replica.dir.clone();
        let measure = move || {
            let others = shard_dir(&data, 1).parent().map(Path::to_owned).unwrap_or_default();
            for (shard, replica) in &mut report.replicas {
                replica.bytes = size_of_dir(&shard_dir(&data, *shard), &others);
            }
            report
        };
        report =
            if config.inline_io { measure() } else { tokio::task::spawn_blocking(measure).await.ok()? };
    }
    Some(report.to_bytes().into())
}

/// The bytes under `dir`, except those under `skip`. Files that vanish meanwhile count as empty.
fn size_of_dir(dir: &Path, skip: &Path) -> u64 {
    let size = |entry: fs::DirEntry| match entry.metadata() {
        // The index keeps a large sparse file, which takes no space until it is written.
        Ok(metadata) if !metadata.is_dir() => metadata.len().min(metadata.blocks() * 512),
        Ok(_) if entry.path() != skip => size_of_dir(&entry.path(), skip),
        _ => 0,
    };
    fs::read_dir(dir).into_iter().flatten().flatten().map(size).sum()
}

impl Placement {
    /// Asks one member. `None` if it does not respond.
    pub(super) async fn ask(&self, node: NodeId, detail: Detail) -> Option<NodeReport> {
        let member = self.root().status().members.into_iter().find(|member| member.peer.node == node)?;
        let request = Bytes::from(vec![detail as u8]);
        let response =
            self.shards.call_node(&member.peer, ROOT, Topic::Placement, request, self.peer_timeout());
        NodeReport::from_bytes(&response.await.ok()?).ok()
    }

    /// Asks all members, and returns the reports of those that respond.
    pub(super) async fn survey(&self, detail: Detail) -> BTreeMap<NodeId, NodeReport> {
        let members = self.root().status().members.into_iter().map(|member| member.peer.node);
        let asked = members.map(|node| async move { Some((node, self.ask(node, detail).await?)) });
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// Whether a shard's leader has carried out the map of `epoch` or a later one, and `node` is not in its group.
    pub(super) async fn has_released(&self, shard: ShardId, node: NodeId, epoch: u64) -> bool {
        let request = Bytes::from(vec![Detail::Groups as u8]);
        let response = self.shards.call_leader(shard, Topic::Placement, request, self.peer_timeout()).await;
        let report = response.ok().and_then(|bytes| NodeReport::from_bytes(&bytes).ok());
        report.and_then(|mut report| report.replicas.remove(&shard)).is_some_and(|group| {
            group.settled >= epoch && !group.voters.contains(&node) && !group.learners.contains(&node)
        })
    }
}

impl Encode for NodeReport {
    fn encode(&self, writer: &mut Writer) {
        writer.u64(self.epoch);
        writer.varint(self.replicas.len() as u64);
        for (shard, replica) in &self.replicas {
            writer.varint(u64::from(*shard));
            writer.bool(replica.is_created);
            writer.bool(replica.leads);
            for number in [replica.term, replica.settled, replica.height.0, replica.prepared, replica.bytes] {
                writer.varint(number);
            }
            for nodes in [&replica.voters, &replica.learners] {
                writer.varint(nodes.len() as u64);
                nodes.iter().for_each(|node| writer.raw(node.as_bytes()));
            }
        }
    }
}

impl Decode for NodeReport {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let nodes = |reader: &mut Reader<'_>| {
            (0..reader.count(size_of::<NodeId>())?)
                .map(|_| reader.array().map(NodeId))
                .collect::<Result<_, _>>()
        };
        let (epoch, mut replicas) = (reader.u64()?, BTreeMap::new());
        for _ in 0..reader.count(1)? {
            let shard = ShardId::try_from(reader.varint()?).map_err(|_| DecodeError::Varint)?;
            let replica = ReplicaReport {
                is_created: reader.bool()?,
                leads: reader.bool()?,
                term: reader.varint()?,
                settled: reader.varint()?,
                height: Height(reader.varint()?),
                prepared: reader.varint()?,
                bytes: reader.varint()?,
                voters: nodes(reader)?,
                learners: nodes(reader)?,
            };
            replicas.insert(shard, replica);
        }
        Ok(Self { epoch, replicas })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_survives_its_encoding_and_no_damage_passes_for_it() {
        let replica = ReplicaReport {
            is_created: true,
            leads: false,
            term: 2,
            settled: 3,
            voters: vec![NodeId([4; 32]), NodeId([5; 32])],
            learners: vec![NodeId([6; 32])],
            height: Height(7),
            prepared: 8,
            bytes: 1 << 40,
        };
        let report = NodeReport { epoch: 9, replicas: [(0, replica.clone()), (63, replica)].into() };
        let bytes = report.to_bytes();
        assert_eq!(NodeReport::from_bytes(&bytes).as_ref(), Ok(&report));
        for at in 0..bytes.len() {
            assert!(NodeReport::from_bytes(&bytes[..at]).is_err(), "cut at {at}");
            for bit in 0..8 {
                let mut flipped = bytes.clone();
                flipped[at] ^= 1 << bit;
                assert_ne!(NodeReport::from_bytes(&flipped).as_ref(), Ok(&report), "byte {at}, bit {bit}");
            }
        }
    }
}
