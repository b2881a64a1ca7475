//! Every message passes through here: it gets its header, and is counted.

use tensor_chain::NodeId;
use tensor_chain::hash::Hash;

use super::message::{Body, Message, id_of};
use super::replicator::{Replicator, Shared};
use crate::store::State;

/// The epoch and root of a store, read together with the entries that a message carries.
pub(super) type View = (u64, Hash);

pub(super) fn view(state: &State) -> View {
    (state.epoch(), state.root())
}

impl Replicator {
    pub(super) fn encode(&self, peer: NodeId, (epoch, root): View, body: Body) -> Vec<u8> {
        let (basis, theirs) = {
            let shared = self.lock();
            (shared.basis.clone(), shared.peers.get(&peer).and_then(|known| known.codebook))
        };
        let message = Message { epoch, root, codebook: basis.as_deref().map(id_of), body };
        let bytes = message.encode(basis.as_deref().filter(|_| theirs == message.codebook));
        let entries = message.body.entries();
        let vectors = entries.iter().flat_map(|(_, entry)| entry.vectors());
        let (sent, dense) = vectors.fold((0, 0), |(sent, dense), vector| {
            (sent + vector.wire_bytes(), dense + size_of_val(vector.values().as_slice()))
        });

        let Shared { peers, statistics, .. } = &mut *self.lock();
        statistics.bytes_sent += bytes.len() as u64;
        statistics.entries_sent += entries.len() as u64;
        statistics.vector_bytes += sent as u64;
        statistics.vector_dense_bytes += dense as u64;
        if let Some(healing) = peers.get_mut(&peer).and_then(|known| known.active_healing()) {
            healing.bytes += bytes.len() as u64;
            healing.entries_sent += entries.len() as u64;
        }
        bytes
    }

    pub(super) fn decode(&self, peer: NodeId, bytes: &[u8]) -> Option<Message> {
        let basis = self.lock().basis.clone();
        let message = Message::decode(bytes, basis.as_deref());

        let Shared { peers, statistics, .. } = &mut *self.lock();
        statistics.bytes_received += bytes.len() as u64;
        statistics.messages_refused += u64::from(message.is_err());
        let message =
            message.inspect_err(|error| tracing::debug!(%peer, %error, "refused a repair message")).ok()?;
        let entries = message.body.entries().len() as u64;
        statistics.entries_received += entries;
        if let Some(known) = peers.get_mut(&peer) {
            (known.root, known.codebook) = (Some(message.root), message.codebook);
            if let Some(healing) = known.active_healing() {
                healing.bytes += bytes.len() as u64;
                healing.entries_received += entries;
            }
        }
        Some(message)
    }
}
