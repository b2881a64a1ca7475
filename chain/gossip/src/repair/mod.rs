//! Replication: pushing writes, and finding and repairing differences.
//!
//! A write is pushed to a few peers, which pass it on. Whatever that misses is repaired by a walk of two Merkle
//! trees, in both directions. Healing after a partition is the same walk, reported by [`Phase`].
//!
//! [`Replicator`] does no networking and reads no clock. It hands out [`Call`]s and is told how they ended:
//!
//! ```
//! use tensor_chain::NodeId;
//! use tensor_gossip::crdt::Operation;
//! use tensor_gossip::repair::{Config, Replicator};
//! use tensor_gossip::store::Store;
//!
//! let (a, b, now_ms) = (NodeId([1; 32]), NodeId([2; 32]), 1_000);
//! let (here, there) = (Store::in_memory(1), Store::in_memory(2));
//! let (ours, theirs) = (Replicator::new(Config::default(), 1), Replicator::new(Config::default(), 2));
//! ours.set_peers(&[b]);
//! here.write("visits", Operation::Add(1), None, now_ms)?;
//! there.write("visits", Operation::Add(2), None, now_ms)?;
//!
//! let mut next = ours.walk(&here, b);
//! while let Some(call) = next {
//!     let response = theirs.respond(&there, a, &call.request, now_ms);
//!     next = ours.complete(&here, call, Some(&response), now_ms);
//! }
//! assert_eq!(here.root(), there.root());
//! # Ok::<(), tensor_gossip::store::StoreError>(())
//! ```

mod difference;
mod message;
mod peers;
mod queue;
mod replicator;
mod report;
mod requests;
mod responses;
#[cfg(test)]
mod tests;
mod traffic;
mod walk;

pub use replicator::{Config, Replicator};
pub use report::{Healing, Phase, Statistics};
pub use requests::Call;
