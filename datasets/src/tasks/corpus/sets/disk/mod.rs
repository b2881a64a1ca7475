//! The scratch files: the sets themselves, and records in partitions.

mod arranged;
mod partitions;
mod reader;
mod scratch;
mod store;

pub(super) use self::arranged::arranged;
pub(super) use self::partitions::{Outbox, Partition, Partitions, Record};
pub(super) use self::reader::{OwnedSet, SetLocation, SetReader};
pub(super) use self::scratch::Scratch;
pub(crate) use self::store::{BatchPosition, SetBatch, SetStore};
pub(super) use self::store::{Fingerprint, StoredSets};
