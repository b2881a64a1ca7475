//! The replicated data types and their join.
//!
//! A key holds one [`Entry`]. [`Entry::write`] turns an [`Operation`] into a small delta, which is an entry too, and
//! [`Entry::join`] merges entries in any order and any number of times. [`Entry::value`] is what a reader sees.
//!
//! ```
//! use tensor_gossip::clock::Stamp;
//! use tensor_gossip::crdt::{Dot, Entry, Operation, ReplicaId, Value};
//!
//! let first_write_of = |replica| Dot { replica: ReplicaId(replica), sequence: 1 };
//! let mut here = Entry::default().write(&Operation::Add(5), first_write_of(1), Stamp(1))?;
//! let there = Entry::default().write(&Operation::Add(7), first_write_of(2), Stamp(1))?;
//! assert!(here.join(&there));
//! assert!(!here.join(&there));
//! assert_eq!(here.value(), Some(Value::Counter(12)));
//! # Ok::<(), tensor_gossip::crdt::CrdtError>(())
//! ```

mod cell;
mod dot;
mod encoding;
mod entry;
mod error;
mod limits;
mod log;
mod operation;
#[cfg(test)]
mod tests;
mod value;
mod vector;

pub use dot::{Dot, Frontier, ReplicaId};
pub use entry::Entry;
pub use error::CrdtError;
pub use limits::{
    MAX_CITATION_BYTES, MAX_CITATIONS_BYTES, MAX_DIM, MAX_KEY_BYTES, MAX_LOG_BYTES, MAX_SEQUENCE,
    MAX_VALUE_BYTES, check_key,
};
pub use log::{LogPosition, Trim};
pub use operation::Operation;
pub use value::{CONFLICT_BELOW_COSINE, Kind, LogItem, Pattern, Value, Version};
pub use vector::{Basis, Vector};
