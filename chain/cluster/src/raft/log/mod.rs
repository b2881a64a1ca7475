//! The Raft log on disk.

pub(super) mod backlog;
pub(super) mod check;
pub(super) mod damage;
pub(super) mod disk_guard;
pub(super) mod durable_index;
mod format;
pub(super) mod marks;
pub(super) mod owner;
mod purged_files;
pub(super) mod record;
pub(super) mod store;
mod torn_tail;
pub(super) mod types;
