//! The additions of recent blocks by key, which an addition with a begin height is classified against.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use tensor_kernels::DeltaVector;

use crate::model::block::Block;
use crate::primitives::encoding::{Decode, DecodeError, Encode, Reader, Writer};
use crate::primitives::ids::Height;
use crate::storage::index::{IndexError, Lookup};
use crate::storage::tables::history;

/// The additions of the blocks within the begin window. Empty on a chain that has none.
#[derive(Debug, Clone, Default)]
pub(crate) struct RecentAdditions {
    by_key: BTreeMap<String, OfKey>,
    /// Each key once for each block that added to it, oldest first.
    by_age: VecDeque<(Height, String)>,
    /// The additions of the blocks up to this height have not been read from storage.
    unread: Height,
}

#[derive(Debug, Clone, Default)]
struct OfKey {
    /// Oldest first. An addition that was left out has no delta here.
    additions: VecDeque<(Height, Option<DeltaVector>)>,
    /// The last write of another kind, if it is in the block of the first addition or later. A base has it in any case,
    /// because it lacks the history.
    overwritten: Option<Height>,
}

impl OfKey {
    fn since(&self, begin: Height) -> impl Iterator<Item = &(Height, Option<DeltaVector>)> {
        self.additions.range(self.additions.partition_point(|(height, _)| *height <= begin)..)
    }
}

impl RecentAdditions {
    /// Those of a chain that was just opened at `tip`. They are read when a transaction needs them.
    pub(crate) fn unread(tip: Height) -> Self {
        Self { unread: tip, ..Self::default() }
    }

    /// Whether storage may have additions above `begin` that are missing here.
    pub(crate) fn lacks(&self, begin: Height) -> bool {
        begin < self.unread
    }

    /// Records the new tip, and forgets the blocks up to `oldest`.
    pub(crate) fn push(&mut self, block: &Block, oldest: Height) {
        self.forget(oldest);
        let height = block.header.height;
        for (_, addition) in block.changesets.iter().flat_map(|changeset| changeset.additions()) {
            let additions = &mut self.by_key.entry(addition.key().to_owned()).or_default().additions;
            if additions.back().is_none_or(|(last, _)| *last < height) {
                self.by_age.push_back((height, addition.key().to_owned()));
            }
            additions.push_back((height, (!addition.is_left_out()).then(|| addition.delta().clone())));
        }
        self.note_overwrites(block);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.by_key.is_empty()
    }

    /// Records the other writes of a block to the keys that have additions.
    pub(crate) fn note_overwrites(&mut self, block: &Block) {
        if self.is_empty() {
            return;
        }
        let height = block.header.height;
        for (operation, _) in block.operations().filter(|(_, addition)| addition.is_none()) {
            if let Some(of_key) = self.by_key.get_mut(operation.key()) {
                of_key.overwritten = Some(height);
            }
        }
    }

    pub(crate) fn forget(&mut self, oldest: Height) {
        let expired = self.by_age.partition_point(|(height, _)| *height <= oldest);
        for (_, key) in self.by_age.drain(..expired) {
            let Some(OfKey { additions, .. }) = self.by_key.get_mut(&key) else { continue };
            additions.drain(..additions.partition_point(|(height, _)| *height <= oldest));
            if additions.is_empty() {
                self.by_key.remove(&key);
            }
        }
    }

    /// Releases the capacity that forgotten additions have left.
    pub(crate) fn shrink_to_fit(&mut self) {
        self.by_age.shrink_to_fit();
        for of_key in self.by_key.values_mut() {
            of_key.additions.shrink_to_fit();
        }
    }

    /// The deltas that blocks above `begin` added to a key, oldest first.
    pub(super) fn since(&self, key: &str, begin: Height) -> impl Iterator<Item = (Height, &DeltaVector)> {
        let additions = self.by_key.get(key).into_iter().flat_map(move |of_key| of_key.since(begin));
        additions.filter_map(|(height, delta)| Some((*height, delta.as_ref()?)))
    }

    /// The last block above `begin` that wrote the key with anything but an addition.
    pub(crate) fn overwritten_since(
        &self,
        index: &dyn Lookup,
        key: &str,
        begin: Height,
    ) -> Result<Option<Height>, IndexError> {
        let of_key = self.by_key.get(key);
        if let Some(height) = of_key.and_then(|of_key| of_key.overwritten).filter(|&height| height > begin) {
            return Ok(Some(height));
        }
        // That leaves the blocks before the first addition since `begin`. Every write in those is of another kind.
        let first = of_key.and_then(|of_key| of_key.since(begin).next());
        let last = match first.and_then(|(height, _)| height.previous()) {
            Some(before) if before == begin => None,
            Some(before) => history::last_at(index, key, before)?.map(|place| place.height),
            None => history::last_write(index, key)?,
        };
        Ok(last.filter(|&height| height > begin))
    }
}

/// For each key: the key, its last other write or 0, and its additions, each with its height.
impl Encode for RecentAdditions {
    fn encode(&self, writer: &mut Writer) {
        writer.varint(self.by_key.len() as u64);
        for (key, OfKey { additions, overwritten }) in &self.by_key {
            writer.str(key);
            overwritten.unwrap_or_default().encode(writer);
            writer.varint(additions.len() as u64);
            for (height, delta) in additions {
                height.encode(writer);
                writer.bool(delta.is_some());
                delta.iter().for_each(|delta| delta.encode(writer));
            }
        }
    }
}

impl Decode for RecentAdditions {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut by_key = BTreeMap::new();
        let mut by_age = BTreeSet::new();
        for _ in 0..reader.count(3)? {
            let key = reader.str()?.to_owned();
            let overwritten = Some(Height::decode(reader)?);
            let mut additions = VecDeque::new();
            for _ in 0..reader.count(2)? {
                let height = Height::decode(reader)?;
                additions
                    .push_back((height, reader.bool()?.then(|| DeltaVector::decode(reader)).transpose()?));
                by_age.insert((height, key.clone()));
            }
            by_key.insert(key, OfKey { additions, overwritten });
        }
        Ok(Self { by_key, by_age: by_age.into_iter().collect(), unread: Height::GENESIS })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::apply::recent_deltas::tests::block_of;
    use crate::model::addition::Addition;
    use crate::model::changeset::Changeset;

    #[test]
    fn a_key_is_forgotten_with_its_last_addition() {
        let mut recent = RecentAdditions::default();
        let mut push = |height: u64, keys: &[&str]| {
            let add =
                |key: &&str| Changeset::addition(None, Addition::new(*key, DeltaVector::zero(2))).unwrap();
            let block = Block { changesets: keys.iter().map(add).collect(), ..block_of(height, []) };
            recent.push(&block, Height(height.saturating_sub(2)));
            let held = recent.by_key.iter().map(|(key, of_key)| key.repeat(of_key.additions.len()));
            (held.collect::<String>(), recent.by_age.len())
        };
        assert_eq!(push(1, &["a", "b", "a"]), ("aab".to_owned(), 2));
        assert_eq!(push(2, &["a"]), ("aaab".to_owned(), 3));
        assert_eq!(push(3, &[]), ("a".to_owned(), 1));
        assert_eq!(push(4, &[]), (String::new(), 0));
    }
}
