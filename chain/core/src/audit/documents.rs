//! Keeps proofs from showing a document that has been dropped.

use super::error::AuditError;
use crate::chain::TensorChain;
use crate::document::split_key;
use crate::query::proof::KeyProof;

impl TensorChain {
    /// Checks that a proof of a key does not show a [leftover](Self::is_leftover). Every signed proof passes this
    /// check.
    ///
    /// # Errors
    /// [`AuditError::DroppedDocument`] if it does, or storage cannot be read.
    pub fn check_document_proof(&self, key: &str, proof: &KeyProof) -> Result<(), AuditError> {
        match split_key(key) {
            Some((collection, id)) if self.is_leftover(key, proof.header().height)? => {
                Err(AuditError::DroppedDocument { collection: collection.to_owned(), id: id.to_owned() })
            }
            _ => Ok(()),
        }
    }
}
