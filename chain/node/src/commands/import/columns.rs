//! Remembers the columns of the first import that has names for them, and warns if a later one has others.
//!
//! The record consists of deletions of keys that never existed, so it is in the history and not in the state.
//! `docs/internals/formats.md` describes it.

use std::num::NonZeroUsize;

use tensor_chain::{Height, IMPORT_KEY_PREFIX, MAX_KEY_BYTES};
use tensor_client::{Ledger, answers};
use tensor_tools::notice;

use super::marker;
use super::spread::Spread;
use super::table::{Table, fingerprint_of};
use crate::config::Config;
use crate::exit::Failure;

/// Names the record's format and its version.
const FORMAT: &str = "columns 1";
/// Keeps the record in one shard, and so in one block.
const TAG: &str = "{columns}";
/// A longer list of names is left out of a warning.
const MAX_SHOWN_BYTES: usize = 200;

/// Warns if the table's columns differ from the recorded ones. If none are recorded, returns the keys whose deletion
/// does that. `collection` has the height of its creation, which tells it from an earlier one of its name.
pub(super) fn compare(
    config: &Config,
    ledger: &Ledger,
    spread: &Spread,
    table: &Table<'_>,
    collection: Option<(&str, u64)>,
) -> Result<Vec<String>, Failure> {
    let Some(names) = table.column_names() else { return Ok(Vec::new()) };
    let tag = if let Spread::OneShard { tag, .. } = spread { tag } else { TAG };
    let scope = collection.map(|(name, created)| format!("{name}@{created}")).unwrap_or_default();
    // The readers match names in this way too.
    let folded: Vec<_> = names.iter().map(|name| name.trim().to_ascii_lowercase()).collect();
    let [any, these] = [&[][..], &folded].map(|names| {
        let parts = [FORMAT, &scope].into_iter().chain(names.iter().map(String::as_str));
        format!("{IMPORT_KEY_PREFIX}{:032x}{tag}", fingerprint_of(parts))
    });
    let (list_prefix, list) = (format!("{any}:columns:"), names.join(","));
    let [any, these] = [any, these].map(|key| marker::lasting_key(&key));
    let recorded_at = |key| -> Result<_, Failure> {
        let history = ledger.history(key, 0, Some(NonZeroUsize::MIN))?;
        Ok(history.changes.first().map(|first| first.height))
    };
    let Some(height) = recorded_at(&any)? else {
        let readable = Some(list_prefix + &list).filter(|key| key.len() <= MAX_KEY_BYTES);
        return Ok([any, these].into_iter().chain(readable).collect());
    };
    if recorded_at(&these)?.is_none() {
        let place = collection.map_or("this ledger".to_owned(), |(name, _)| format!("the collection {name}"));
        let own = if list.len() <= MAX_SHOWN_BYTES { format!(" {list}") } else { String::new() };
        let earlier = read_list(ledger, spread, height, &list_prefix);
        let earlier = earlier.as_deref().unwrap_or("in the earlier order");
        let message = format!(
            "the columns{own} differ in their names or order from those first imported into {place}, and are stored \
             by position; if they are the same columns, import the file again with --columns {earlier}"
        );
        notice::warning(&config.local(), message);
    }
    Ok(Vec::new())
}

/// The recorded names, unless they were too long for a key or their block cannot be read, as after pruning.
fn read_list(ledger: &Ledger, spread: &Spread, height: u64, prefix: &str) -> Option<String> {
    let block = match (ledger.chain(), spread) {
        (Some(chain), _) => answers::block(&chain.get_block(Height(height)).ok()??).ok()?,
        (None, Spread::Unsharded) => ledger.ask(|client| client.block(height)).ok()?,
        (None, _) => {
            let shard = ledger.ask(|client| client.route_key(prefix)).ok()?.shard;
            ledger.on_shard(Some(shard)).ask(|client| client.block(height)).ok()?
        }
    };
    block.operations.iter().find_map(|operation| operation.key.strip_prefix(prefix)).map(str::to_owned)
}
