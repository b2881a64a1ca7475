//! The idempotency keys of this node's recent writes.

use std::collections::{HashMap, VecDeque};

use tensor_chain::hash::Domain;

use super::REMEMBERED_IDEMPOTENCY_KEYS;

type Digest = [u8; 16];

/// The record that a write with an idempotency key was applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Receipt {
    /// The digest of the idempotency key.
    pub(super) id: Digest,
    /// The digest of the write, which tells a retry from another write under the same idempotency key.
    pub(super) request: Digest,
}

impl Receipt {
    pub(super) fn new(idempotency_key: &str, request: &[u8]) -> Self {
        let digest = |name, bytes| {
            let hash = Domain::new(name).hash(&[bytes]);
            std::array::from_fn(|index| hash[index])
        };
        Self {
            id: digest("crdt-idempotency-key", idempotency_key.as_bytes()),
            request: digest("crdt-request", request),
        }
    }
}

/// The newest receipts. They expire by count, not by time, so a wrong clock cannot lose them.
#[derive(Debug, Default)]
pub(super) struct Receipts {
    requests: HashMap<Digest, Digest>,
    oldest_first: VecDeque<Receipt>,
}

impl Receipts {
    pub(super) fn get(&self, id: Digest) -> Option<Receipt> {
        self.requests.get(&id).map(|&request| Receipt { id, request })
    }

    pub(super) fn insert(&mut self, receipt: Receipt) {
        self.requests.insert(receipt.id, receipt.request);
        self.oldest_first.push_back(receipt);
        if self.oldest_first.len() > REMEMBERED_IDEMPOTENCY_KEYS
            && let Some(oldest) = self.oldest_first.pop_front()
        {
            self.requests.remove(&oldest.id);
        }
    }

    pub(super) fn iter(&self) -> impl ExactSizeIterator<Item = Receipt> {
        self.oldest_first.iter().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_oldest_receipt_is_forgotten_at_the_limit() {
        let receipt = |number: usize| Receipt { id: (number as u128).to_le_bytes(), request: [7; 16] };
        let mut receipts = Receipts::default();
        (0..=REMEMBERED_IDEMPOTENCY_KEYS).for_each(|number| receipts.insert(receipt(number)));
        assert_eq!(receipts.get(receipt(0).id), None);
        assert_eq!(receipts.get(receipt(1).id), Some(receipt(1)));
        assert_eq!(receipts.iter().len(), REMEMBERED_IDEMPOTENCY_KEYS);
    }
}
