//! The responder's side, and the changes that a peer's message makes to the store.

use tensor_chain::NodeId;

use super::difference;
use super::message::{Body, Entries};
use super::replicator::Replicator;
use super::traffic::view;
use super::walk::Outcome;
use crate::store::{Checkpoint, State, Store, StoreError};

impl Replicator {
    /// Serves a peer's request. One that is malformed changes nothing, and is refused and counted.
    ///
    /// Blocks while the store flushes.
    #[must_use]
    pub fn respond(&self, store: &Store, from: NodeId, request: &[u8], now_ms: u64) -> Vec<u8> {
        let (epoch, request) =
            self.decode(from, request).map(|request| (request.epoch, request.body)).unzip();
        let request = match request.zip(epoch) {
            Some((Body::Push { relay, entries }, epoch)) => {
                let outcome = self.merge(store, epoch, entries, relay, now_ms);
                Request::Served(
                    outcome.map_or(Body::Refused, |outcome| Body::Pushed { accepted: !outcome.refused }),
                )
            }
            Some((Body::Checkpoint(checkpoint), _)) if self.adopt(store, &checkpoint) => {
                Request::Served(Body::Root)
            }
            Some((Body::Checkpoint(_), _)) | None => Request::Served(Body::Refused),
            Some((body, _)) => Request::Read(body),
        };
        let state = store.read();
        let body = match (request, state.checkpoint()) {
            (Request::Served(Body::Refused), _) => Some(Body::Refused),
            (_, Some(checkpoint)) if epoch < Some(checkpoint.epoch) => {
                Some(Body::Checkpoint(checkpoint.clone()))
            }
            _ if epoch > Some(state.epoch()) => Some(Body::Root),
            (Request::Served(response), _) => Some(response),
            (Request::Read(request), _) => answer(&state, &request),
        };
        let view = view(&state);
        drop(state);
        self.lock().statistics.messages_refused += u64::from(body.is_none());
        self.encode(from, view, body.unwrap_or(Body::Refused))
    }

    /// `None` if the store failed. Entries from another epoch count as refused.
    pub(super) fn merge(
        &self,
        store: &Store,
        epoch: u64,
        entries: Entries,
        relay: bool,
        now_ms: u64,
    ) -> Option<Outcome> {
        let merged = match store.merge_from(epoch, entries, now_ms) {
            Ok(merged) => merged,
            Err(StoreError::OtherEpoch { .. }) => return Some(Outcome { changed: false, refused: true }),
            Err(error) => {
                tracing::warn!(%error, "cannot merge a peer's entries");
                return None;
            }
        };
        let patterns = merged.changed.iter().filter(|(_, delta)| delta.vectors().next().is_some());
        let conflicts =
            patterns.filter_map(|(key, _)| store.get(key)?.pattern()).filter(|p| p.has_conflict()).count();
        if relay {
            for (key, delta) in &merged.changed {
                self.enqueue(epoch, key, delta);
            }
        }
        let statistics = &mut self.lock().statistics;
        statistics.entries_merged += merged.changed.len() as u64;
        statistics.entries_refused += merged.refused as u64;
        statistics.conflicts_found += conflicts as u64;
        Some(Outcome { changed: !merged.changed.is_empty(), refused: merged.refused > 0 })
    }

    /// Returns whether the store is now at the checkpoint's epoch or a later one.
    pub(super) fn adopt(&self, store: &Store, checkpoint: &Checkpoint) -> bool {
        let Err(error) = store.adopt(checkpoint) else { return true };
        tracing::warn!(%error, "cannot adopt a peer's checkpoint");
        self.lock().statistics.messages_refused += u64::from(matches!(error, StoreError::OtherEpoch { .. }));
        false
    }
}

enum Request {
    /// A request that changes the store, with its response.
    Served(Body),
    /// A request that only reads.
    Read(Body),
}

/// `None` if `request` is a response.
fn answer(state: &State, request: &Body) -> Option<Body> {
    match request {
        Body::Root => Some(Body::Root),
        Body::List { salt, positions } => Some(Body::Listed(
            positions.iter().map(|&at| difference::list(state.tree(), at, *salt)).collect(),
        )),
        Body::Pull(pull) => Some(Body::Pulled(difference::answer(state, pull))),
        _ => None,
    }
}
