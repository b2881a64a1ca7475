//! Checks of a replica's files, for the program around it.

use tensor_chain::log::HeldFile;

use crate::raft::replica::Replica;

impl Replica {
    /// Checks this replica's files now, and returns its [storage fault](crate::api::Diagnosis::storage_fault).
    #[doc(hidden)]
    pub async fn check_storage(&self) -> Option<String> {
        self.inner.storage.as_ref()?.check().await
    }

    /// Has one more file checked with the replica's own. Only the first call counts.
    #[doc(hidden)]
    pub fn watch_file(&self, source: impl Fn() -> Option<HeldFile> + Send + Sync + 'static) {
        if let Some(storage) = &self.inner.storage {
            storage.other_file.get_or_init(|| Box::new(source));
        }
    }
}
