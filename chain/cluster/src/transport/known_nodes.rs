//! The allowlist of nodes that may connect, and their current addresses.
//!
//! This is the transport's view of the membership. Other nodes are refused during the handshake, and a node
//! that is removed loses its connections.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tensor_chain::NodeId;
use tokio::sync::{Notify, watch};

/// The nodes that may connect to this one. Clones share one set.
#[derive(Debug, Clone, Default)]
pub struct KnownNodes(Arc<Inner>);

#[derive(Debug, Default)]
struct Inner {
    nodes: watch::Sender<BTreeSet<NodeId>>,
    addresses: Mutex<Addresses>,
    turned_away: Notify,
    recognitions: Mutex<BTreeMap<NodeId, Recognition>>,
}

/// Whether a peer took this node for a member when it last showed that.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Recognition {
    Accepts,
    Refuses,
    /// It has been unreachable since.
    Refused,
}

#[derive(Debug, Default)]
struct Addresses {
    /// As the membership has them.
    registered: BTreeMap<NodeId, String>,
    /// Of nodes that have moved since.
    redirected: BTreeMap<NodeId, String>,
}

impl KnownNodes {
    /// Creates an allowlist of these nodes.
    #[must_use]
    pub fn new(nodes: impl IntoIterator<Item = NodeId>) -> Self {
        let known = Self::default();
        known.set(nodes);
        known
    }

    /// Replaces the allowlist.
    pub fn set(&self, nodes: impl IntoIterator<Item = NodeId>) {
        self.0.nodes.send_replace(nodes.into_iter().collect());
    }

    /// Sets the addresses at which nodes are dialled. They override the addresses in requests, which may be
    /// stale because openraft keeps the ones it started with.
    pub fn locate(&self, addresses: impl IntoIterator<Item = (NodeId, String)>) {
        let new: BTreeMap<_, _> = addresses.into_iter().collect();
        let mut addresses = self.addresses();
        let old = std::mem::take(&mut addresses.registered);
        addresses.redirected.retain(|node, _| old.get(node).is_none_or(|old| new.get(node) == Some(old)));
        addresses.registered = new;
    }

    /// Dials a node that has moved at `address`, until [`locate`](Self::locate) changes that node's address.
    pub fn redirect(&self, node: NodeId, address: String) {
        self.addresses().redirected.insert(node, address);
    }

    pub(super) fn address(&self, node: NodeId) -> Option<String> {
        let addresses = self.addresses();
        addresses.redirected.get(&node).or(addresses.registered.get(&node)).cloned()
    }

    fn addresses(&self) -> MutexGuard<'_, Addresses> {
        self.0.addresses.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether the node may connect.
    #[must_use]
    pub fn contains(&self, node: NodeId) -> bool {
        self.0.nodes.borrow().contains(&node)
    }

    /// Whether a node that asks for it may connect; if not, [`turned_away`](Self::turned_away) tells of it.
    pub(super) fn admit(&self, node: NodeId) -> bool {
        let known = self.contains(node);
        if !known {
            self.0.turned_away.notify_one();
        }
        known
    }

    /// Waits until a connection has been refused since this last returned. The caller could be anyone,
    /// including a new member that this node does not know yet.
    pub async fn turned_away(&self) {
        self.0.turned_away.notified().await;
    }

    /// The known nodes that refuse this one as a stranger, which is all that a node learns of a removal that it has
    /// missed. One that has been unreachable since may only have lagged, so it counts only if nobody accepts this node.
    #[doc(hidden)]
    #[must_use]
    pub fn refusers(&self) -> Vec<NodeId> {
        let mut recognitions = self.recognitions();
        recognitions.retain(|&node, _| self.contains(node));
        let is_accepted = recognitions.values().any(|&last| last == Recognition::Accepts);
        let counts = |last| last == Recognition::Refuses || last == Recognition::Refused && !is_accepted;
        recognitions.iter().filter(|&(_, &last)| counts(last)).map(|(&node, _)| node).collect()
    }

    pub(super) fn note_recognition(&self, node: NodeId, recognizes: bool) {
        self.recognitions()
            .insert(node, if recognizes { Recognition::Accepts } else { Recognition::Refuses });
    }

    /// A refusal stands until the node is reached again, but its acceptance may be out of date by then.
    pub(super) fn note_unreachable(&self, node: NodeId) {
        let mut recognitions = self.recognitions();
        if recognitions.remove(&node).is_some_and(|last| last != Recognition::Accepts) {
            recognitions.insert(node, Recognition::Refused);
        }
    }

    fn recognitions(&self) -> MutexGuard<'_, BTreeMap<NodeId, Recognition>> {
        self.0.recognitions.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until the node is known and then no longer is: one that was dialled may become known only later.
    pub(super) async fn departed(&self, node: NodeId) {
        // It fails only without a sender, and `self` has it.
        let _ = self.0.nodes.subscribe().wait_for(|nodes| nodes.contains(&node)).await;
        self.without(node).await;
    }

    /// Waits until the node is not known, or no longer.
    pub(super) async fn without(&self, node: NodeId) {
        let _ = self.0.nodes.subscribe().wait_for(|nodes| !nodes.contains(&node)).await; // as above
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use super::*;

    #[test]
    fn a_redirection_lasts_until_the_registered_address_changes() {
        let (known, node) = (KnownNodes::default(), NodeId([1; 32]));
        known.redirect(node, "new:1".to_owned());
        for (registered, dialled) in [("old:1", "new:1"), ("old:1", "new:1"), ("later:1", "later:1")] {
            known.locate([(node, registered.to_owned())]);
            assert_eq!(known.address(node).as_deref(), Some(dialled));
        }
    }

    #[test]
    fn an_acceptance_outweighs_only_an_old_refusal() {
        let [accepting, refusing] = [1, 2].map(|byte| NodeId([byte; 32]));
        let known = KnownNodes::new([accepting, refusing]);
        known.note_recognition(accepting, true);
        known.note_recognition(refusing, false);
        assert_eq!(known.refusers(), [refusing]);
        known.note_unreachable(refusing);
        assert_eq!(known.refusers(), []);
        known.note_unreachable(accepting);
        assert_eq!(known.refusers(), [refusing]);
    }

    #[tokio::test]
    async fn a_node_departs_after_it_was_known() {
        let node = NodeId([1; 32]);
        let known = KnownNodes::default();
        let mut departed = pin!(known.departed(node));
        assert!(futures_util::poll!(&mut departed).is_pending());
        known.clone().set([node]);
        assert!(known.contains(node));
        assert!(futures_util::poll!(&mut departed).is_pending());
        let mut without = pin!(known.without(node));
        assert!(futures_util::poll!(&mut without).is_pending());
        known.set([]);
        departed.await;
        without.await;
        known.without(node).await; // who was admitted may be gone by now
    }

    #[tokio::test]
    async fn who_is_turned_away_is_told_of_once() {
        let [node, other] = [1, 2].map(|byte| NodeId([byte; 32]));
        let known = KnownNodes::new([node]);
        assert!(known.admit(node));
        assert!(futures_util::poll!(pin!(known.turned_away())).is_pending());
        assert!(!known.clone().admit(other));
        known.turned_away().await;
        assert!(futures_util::poll!(pin!(known.turned_away())).is_pending());
    }
}
