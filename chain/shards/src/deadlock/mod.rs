//! Deadlock detection: finds the cycles of a wait-for graph and chooses a victim in each.
//!
//! ```
//! use tensor_shards::deadlock::{VictimPolicy, WaitForGraph, Weight};
//!
//! let mut graph = WaitForGraph::default();
//! graph.describe("old", Weight { started_ms: 1, ..Weight::default() });
//! graph.describe("young", Weight { started_ms: 2, ..Weight::default() });
//! graph.add_wait("old", "young");
//! graph.add_wait("young", "old");
//! assert_eq!(graph.deadlocks(VictimPolicy::Youngest)[0].victim, "young");
//! ```

mod graph;
mod policy;

pub use graph::{Deadlock, WaitForGraph};
pub use policy::{UnknownPolicy, VictimPolicy, Weight};
