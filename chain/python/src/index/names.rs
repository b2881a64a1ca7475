//! The names of an index's rows: those in its attachment, and the changes since.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use tensor_datasets::files::Origin;

use super::kind::Kind;
use crate::error::{Error, Result};

/// What the commands call the names of an index that was not built from a file.
const DEFAULT_COLUMN: &str = "name";

/// The changes. They are kept apart, so that one costs little in a large index.
#[derive(Debug, Default)]
pub(super) struct Names {
    /// `None` for a row that has lost its name.
    changed: BTreeMap<u64, Option<String>>,
    /// The same names, each with its row.
    by_name: BTreeSet<(String, u64)>,
    /// The rows of the attachment in the order of their names, once one has been looked up.
    sorted: OnceLock<Vec<u64>>,
}

impl Names {
    pub(super) fn are_any(&self, origin: &Origin<'_>) -> bool {
        origin.id_column().is_some() || !self.changed.is_empty()
    }

    pub(super) fn of<'a>(&'a self, origin: &Origin<'a>, id: u64) -> Option<&'a str> {
        self.changed.get(&id).map_or_else(|| origin.id(id), Option::as_deref)
    }

    /// The rows with this name. A file of an earlier release may also name rows that it does not have.
    pub(super) fn rows(&self, origin: &Origin<'_>, name: &str) -> Vec<u64> {
        let sorted = self.sorted.get_or_init(|| {
            let mut named = Vec::from_iter(origin.names().map(|(id, name)| (name, id)));
            named.sort_unstable();
            named.into_iter().map(|(_, id)| id).collect()
        });
        let first = sorted.partition_point(|&id| origin.id(id) < Some(name));
        let stored = sorted[first..].iter().take_while(|&&id| origin.id(id) == Some(name));
        let given = self.by_name.range((name.to_owned(), 0)..=(name.to_owned(), u64::MAX)).map(|(_, id)| id);
        stored.filter(|id| !self.changed.contains_key(id)).chain(given).copied().collect()
    }

    pub(super) fn set(&mut self, id: u64, name: Option<String>) {
        if let Some(Some(old)) = self.changed.insert(id, name.clone()) {
            self.by_name.remove(&(old, id));
        }
        self.by_name.extend(name.map(|name| (name, id)));
    }

    /// Takes the names from those of these rows that have one.
    pub(super) fn forget(&mut self, kind: &Kind, ids: impl Iterator<Item = u64>) -> Result<()> {
        if self.changed.is_empty() && kind.attachment().is_empty() {
            return Ok(());
        }
        let named = kind.guarded(|| {
            let origin = Origin::decode(kind.attachment());
            Ok(Vec::from_iter(ids.filter(|&id| self.of(&origin, id).is_some())))
        })?;
        named.into_iter().for_each(|id| self.set(id, None));
        Ok(())
    }

    /// Whether the attachment has the names of all rows, and of no others.
    pub(super) fn are_stored(&self, kind: &Kind) -> bool {
        self.changed.is_empty() && Origin::decode(kind.attachment()).names().all(|(id, _)| kind.contains(id))
    }

    /// Brings the attachment up to date. With `columns`, it also names those.
    pub(super) fn store(&mut self, kind: &mut Kind, columns: Option<&[String]>) -> Result<()> {
        check_can_name(kind)?;
        let attachment = kind.guarded(|| {
            let origin = Origin::decode(kind.attachment());
            let stored = origin.names().filter(|(id, _)| !self.changed.contains_key(id));
            let given = self.changed.iter().filter_map(|(&id, name)| Some((id, name.as_deref()?)));
            let mut names = Vec::from_iter(stored.chain(given).filter(|&(id, _)| kind.contains(id)));
            names.sort_unstable_by_key(|&(id, _)| id);

            let id_column = origin.id_column().or(self.are_any(&origin).then_some(DEFAULT_COLUMN));
            Ok(Origin::encode(columns.unwrap_or(origin.columns()), id_column, &names))
        })?;
        kind.attach(&attachment);
        *self = Self::default();
        Ok(())
    }
}

/// Fails if the index has no place for names.
pub(super) fn check_can_name(kind: &Kind) -> Result<()> {
    if matches!(kind, Kind::Bits(_)) {
        return Err(Error::value("a packed index keeps no names"));
    }
    if kind.guarded(|| Ok(Origin::is_foreign(kind.attachment())))? {
        return Err(Error::value("another program has attached its own data to this index"));
    }
    Ok(())
}
