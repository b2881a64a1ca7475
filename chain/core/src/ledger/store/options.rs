//! Options for a store that shares its process with others, as the shards of a node do.

use std::sync::Arc;

use crate::primitives::identity::Identity;

/// How [`open_replicated_with`](super::TensorStore::open_replicated_with) opens a store.
#[derive(Debug, Clone)]
pub struct StoreOptions {
    pub(super) identity: Option<Arc<Identity>>,
    pub(super) memory_shares: usize,
}

impl Default for StoreOptions {
    fn default() -> Self {
        Self { identity: None, memory_shares: 1 }
    }
}

impl StoreOptions {
    /// Signs with this identity. The directory then gets no key of its own.
    #[must_use]
    pub fn with_identity(self, identity: Arc<Identity>) -> Self {
        Self { identity: Some(identity), ..self }
    }

    /// Divides the memory for the state tree, the index and the value cache by this number of stores. 0 counts as 1.
    #[must_use]
    pub fn with_memory_shares(self, stores: u32) -> Self {
        Self { memory_shares: stores.max(1) as usize, ..self }
    }
}
