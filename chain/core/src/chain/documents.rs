//! Documents and collections as operations.

use crate::document::{Collection, Document, InvalidDocument, Record, document_key};
use crate::model::operation::Operation;
use crate::primitives::encoding::Encode;

impl Document {
    /// The operation that writes it. Like any value, it must fit [`MAX_VALUE_BYTES`](crate::MAX_VALUE_BYTES).
    ///
    /// # Errors
    /// The collection's name or the id is not allowed.
    pub fn to_operation(&self, collection: &str, id: &str) -> Result<Operation, InvalidDocument> {
        Ok(Operation::Put { key: document_key(collection, id)?, data: self.to_bytes() })
    }
}

impl Collection {
    /// The operation that creates it.
    #[must_use]
    pub fn to_operation(&self) -> Operation {
        let record = Record::Live { dim: self.dim(), metric: self.metric() };
        Operation::Put { key: Self::key_of(self.name()), data: record.to_bytes() }
    }

    /// The operation that drops it, at any size. Its documents are then no longer found, even if the name is used
    /// again, but their keys keep their values until they are deleted.
    #[must_use]
    pub fn drop_operation(&self) -> Operation {
        Operation::Put { key: Self::key_of(self.name()), data: Record::Dropped.to_bytes() }
    }
}
