//! What may be written under [`IMPORT_KEY_PREFIX`]. Contracts and exports leave those keys out, so they must hold no
//! data.
//!
//! This is checked before a changeset is proposed and never when it is applied, so older blocks keep their verdicts.

use crate::model::changeset::Changeset;
use crate::model::operation::{IMPORT_KEY_PREFIX, Operation};
use crate::model::verdict::Refusal;

/// Hexadecimal digits of an import's fingerprint.
const FINGERPRINT_DIGITS: usize = 32;
/// The longest shard tag in the key of a counter, without its braces.
#[doc(hidden)]
pub const MAX_IMPORT_TAG_BYTES: usize = 32;

impl Changeset {
    /// Checks that it only deletes keys under [`IMPORT_KEY_PREFIX`] or writes an import's row counter, and that a
    /// supplied delta belongs to some other key. Every commit does this.
    ///
    /// # Errors
    /// [`ImportKey`](Refusal::ImportKey).
    #[doc(hidden)]
    pub fn check_import_keys(&self) -> Result<(), Refusal> {
        let operations = self.transactions().iter().map(|operation| (operation.key(), Some(operation)));
        check_import_keys(operations, self.supplied_delta().is_some())
    }
}

/// Like [`Changeset::check_import_keys`], for keys with their operations; `None` stands for an addition.
///
/// # Errors
/// [`ImportKey`](Refusal::ImportKey).
#[doc(hidden)]
pub fn check_import_keys<'o>(
    operations: impl Iterator<Item = (&'o str, Option<&'o Operation>)>,
    has_delta: bool,
) -> Result<(), Refusal> {
    let (mut reserved, mut has_other) = (None, false);
    for (key, operation) in operations {
        match key.strip_prefix(IMPORT_KEY_PREFIX) {
            None => has_other = true,
            Some(name) if operation.is_some_and(|operation| is_allowed(name, operation)) => {
                reserved = Some(key)
            }
            Some(_) => return Err(Refusal::ImportKey { key: key.to_owned() }),
        }
    }
    // No rule would see such a delta.
    reserved
        .filter(|_| has_delta && !has_other)
        .map_or(Ok(()), |key| Err(Refusal::ImportKey { key: key.to_owned() }))
}

/// Whether the deletion of this key is the record that an import has finished. Pruning keeps those.
pub(crate) fn is_import_record(key: &str) -> bool {
    key.strip_circumfix(IMPORT_KEY_PREFIX, ":done").is_some_and(names_counter)
}

fn is_allowed(name: &str, operation: &Operation) -> bool {
    match operation {
        Operation::Delete { .. } => true,
        Operation::Embed { .. } => false,
        Operation::Put { data, .. }
        | Operation::Update { data, .. }
        | Operation::CompareAndSwap { new: data, .. } => {
            let row = str::from_utf8(data).ok().and_then(|text| text.parse::<u64>().ok());
            names_counter(name) && row.is_some_and(|row| row.to_string().as_bytes() == data)
        }
    }
}

/// A fingerprint, and perhaps a shard tag.
fn names_counter(name: &str) -> bool {
    let Some((fingerprint, rest)) = name.split_at_checked(FINGERPRINT_DIGITS) else { return false };
    let tag = rest.strip_circumfix('{', '}');
    fingerprint.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'))
        && (rest.is_empty() || tag.is_some_and(|tag| tag.len() <= MAX_IMPORT_TAG_BYTES))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replicated::{LogPosition, ReplicatedChain, ReplicatedEntry, Write};
    use crate::{ChainConfig, Identity, TensorChain, TensorStore};

    fn put(key: &str) -> Changeset {
        Changeset::single(Operation::Put { key: key.to_owned(), data: b"text".to_vec() }).unwrap()
    }

    #[test]
    fn no_commit_writes_such_a_key_but_a_block_that_has_one_stays_valid() {
        let chain = TensorChain::new(TensorStore::new(), "test");
        chain.initialize().unwrap();
        let outcomes = chain.commit_changesets(&["a", "_import:x", "b", "_import:y"].map(put)).unwrap();
        assert_eq!(outcomes.iter().map(Result::is_ok).collect::<Vec<_>>(), [true, false, true, false]);
        assert!(chain.new_block().changeset(put("_import:x")).build().is_err());

        let store = TensorStore::replicated(Identity::generate().unwrap());
        let old = ReplicatedChain::open(store, ChainConfig::default()).unwrap();
        old.apply(LogPosition { term: 1, index: 1 }, &old.genesis_entry().unwrap()).unwrap();
        let batch = old.propose(vec![Write { changeset: put("_import:x"), session: None }], 0);
        let entry = ReplicatedEntry::Batch(batch.unwrap().unwrap());
        old.apply(LogPosition { term: 1, index: 2 }, &entry).unwrap();
        assert_eq!(old.chain().verify_full().unwrap().transactions, 1);
    }
}
