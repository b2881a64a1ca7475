//! Tells the `.json` shards of a corpus in JSON Lines from its metadata, by their keys.

use std::collections::{BTreeSet, HashSet};
use std::path::{Path, PathBuf};

use super::input::extension::without_extensions;
use super::input::spool::Spool;
use super::source::{Dialect, Source};
use super::tables::text;

/// Those `candidates` that hold further rows of the table in `parts`.
pub(super) fn among(candidates: &[PathBuf], parts: &[PathBuf], dialect: &Dialect) -> Vec<PathBuf> {
    let Some(known) = parts.iter().find_map(|part| Keys::of(part, dialect)) else { return Vec::new() };

    // `a.json` beside `a.jsonl` has the same rows in another format.
    let stems: HashSet<PathBuf> = parts.iter().map(|part| without_extensions(part)).collect();
    let is_shard = |path: &&PathBuf| {
        !stems.contains(&without_extensions(path))
            && Keys::of(path, dialect).is_some_and(|keys| keys.fit(&known))
    };
    candidates.iter().filter(is_shard).cloned().collect()
}

/// The keys in the first rows of a file.
struct Keys {
    names: BTreeSet<String>,
    has_several_rows: bool,
}

impl Keys {
    /// `None` for a file without rows.
    fn of(path: &Path, dialect: &Dialect) -> Option<Self> {
        let mut source = Source::unconverted(path, dialect).ok()?;
        if text::begins_as_json_lines(&source) {
            "jsonl".clone_into(&mut source.extension);
        }
        let source = source.convert(dialect, &mut Spool::default(), &mut Vec::new()).ok()?;

        let names = text::first_keys(&source);
        let has_several_rows = text::begins_as_json_lines(&source);
        (!names.is_empty()).then_some(Self { names, has_several_rows })
    }

    /// Whether these are rows of the same table. Some keys may be rare, but one object with few of them is metadata.
    fn fit(&self, table: &Self) -> bool {
        let shared = self.names.intersection(&table.names).count();
        let all = self.names.union(&table.names).count();
        shared == all || (self.has_several_rows && 2 * shared >= all)
    }
}
