//! The hashes of a changeset. Each is computed once for all clones, and where possible for a whole batch at a time.

use std::borrow::Cow;
use std::sync::atomic::Ordering::Relaxed;

use super::Changeset;
use crate::primitives::encoding::{Encode, Writer};
use crate::primitives::hash::{Hash, sha256, sha256_of_each};
use crate::primitives::merkle;

impl Changeset {
    /// What a proposer signs: the leaf hash of the request, without results.
    pub(crate) fn digest(&self) -> Hash {
        *self.0.digest.get_or_init(|| merkle::leaf_hash(&self.0.request_bytes()))
    }

    /// The [`digest`](Self::digest) of each.
    pub(crate) fn digests<'c>(changesets: impl IntoIterator<Item = &'c Self, IntoIter: Clone>) -> Vec<Hash> {
        let changesets = changesets.into_iter();
        Self::hash_together(changesets.clone());
        changesets.map(Self::digest).collect()
    }

    /// Its leaf under a block's transaction root, which covers the results too.
    pub(crate) fn leaf(&self) -> Hash {
        if self.0.has_results { merkle::leaf_hash(&self.to_bytes()) } else { self.digest() }
    }

    /// Has [`value_digest`](Self::value_digest) computed together with the other hashes of the batch that it joins.
    #[doc(hidden)]
    pub fn request_value_digest(&self) {
        self.0.wants_value_digest.store(true, Relaxed);
    }

    /// The SHA-256 of the value that the first operation writes.
    #[doc(hidden)]
    #[must_use]
    pub fn value_digest(&self) -> Hash {
        *self.0.value_digest.get_or_init(|| sha256(&[&self.first_value()]))
    }

    fn first_value(&self) -> Cow<'_, [u8]> {
        self.transactions().first().and_then(|operation| operation.written()).unwrap_or_default()
    }

    /// Computes the hashes that the changesets still lack, side by side.
    pub(crate) fn hash_together<'c>(changesets: impl IntoIterator<Item = &'c Self>) {
        let unhashed: Vec<_> = changesets.into_iter().filter(|own| own.0.digest.get().is_none()).collect();
        let mut bytes = Writer::with_capacity(unhashed.iter().map(|own| own.encoded_len()).sum());
        let mut encode = |own: &&Self| {
            let start = bytes.as_bytes().len();
            own.0.encode_request(&mut bytes);
            start..bytes.as_bytes().len()
        };
        let ranges: Vec<_> = unhashed.iter().map(&mut encode).collect();
        let requests: Vec<_> = ranges.into_iter().map(|range| &bytes.as_bytes()[range]).collect();
        for (own, digest) in unhashed.iter().zip(merkle::leaf_hashes(&requests)) {
            own.0.digest.get_or_init(|| digest);
        }

        let wanted = unhashed.iter().filter(|own| own.0.wants_value_digest.load(Relaxed));
        let values: Vec<_> = wanted.map(|own| (own, own.first_value())).collect();
        let digests = sha256_of_each(&[], &values.iter().map(|(_, value)| &**value).collect::<Vec<_>>());
        for ((own, _), digest) in values.iter().zip(digests) {
            own.0.value_digest.get_or_init(|| digest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::operation::Operation;

    #[test]
    fn hashes_that_are_computed_together_are_those_of_each_alone() {
        let put = |n: usize| {
            Changeset::single(Operation::Put { key: n.to_string(), data: vec![7; 13 * n] }).unwrap()
        };
        let batch: Vec<_> = (0..40).map(put).collect();
        batch.iter().step_by(2).for_each(Changeset::request_value_digest);
        let digests = Changeset::digests(&batch);
        for (n, (changeset, digest)) in batch.iter().zip(digests).enumerate() {
            assert_eq!(digest, merkle::leaf_hash(&changeset.to_bytes()));
            assert_eq!(changeset.0.value_digest.get().is_some(), n % 2 == 0);
            assert_eq!(changeset.value_digest(), sha256(&[&vec![7; 13 * n]]));
        }
    }
}
