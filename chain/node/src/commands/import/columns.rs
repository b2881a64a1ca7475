//! Remembers the columns of the first import that has names for them, so that later ones store theirs alike.
//!
//! The record consists of deletions of keys that never existed, so it is in the history and not in the state.
//! `docs/internals/formats.md` describes it.

use std::collections::HashMap;
use std::num::NonZeroUsize;

use tensor_chain::{Height, IMPORT_KEY_PREFIX, MAX_KEY_BYTES};
use tensor_client::{Ledger, answers};

use super::marker;
use super::spread::Spread;
use super::table::{Table, fingerprint_of, untouched};
use crate::exit::{Exit, Failure};

/// Names the record's format and its version.
const FORMAT: &str = "columns 1";
/// Keeps the record in one shard, and so in one block.
const TAG: &str = "{columns}";
/// A longer list of names is left out of a message.
const MAX_SHOWN_BYTES: usize = 200;

/// How a table's columns compare with the recorded ones.
pub(super) enum Columns {
    /// None are recorded yet. The deletion of these keys records the table's.
    First(Vec<String>),
    /// They are the same, or the table's have no names.
    Same,
    /// They are the same in this order.
    Reordered(Vec<String>),
    /// They differ, for this reason.
    Other(Failure),
}

/// `collection` has the height of its creation, which tells it from an earlier one of its name.
pub(super) fn compare(
    ledger: &Ledger,
    spread: &Spread,
    table: &Table<'_>,
    collection: Option<(&str, u64)>,
) -> Result<Columns, Failure> {
    let Some(names) = table.column_names() else { return Ok(Columns::Same) };
    let tag = if let Spread::OneShard { tag, .. } = spread { tag } else { TAG };
    let scope = collection.map(|(name, created)| format!("{name}@{created}")).unwrap_or_default();
    let folded: Vec<_> = names.iter().map(|name| fold(name)).collect();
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
        return Ok(Columns::First([any, these].into_iter().chain(readable).collect()));
    };
    if recorded_at(&these)?.is_some() {
        return Ok(Columns::Same);
    }

    let earlier = read_list(ledger, spread, height, &list_prefix);
    if let Some(order) = earlier.as_deref().and_then(|earlier| in_order_of(earlier, names)) {
        return Ok(Columns::Reordered(order));
    }
    let place = collection.map_or("this ledger".to_owned(), |(name, _)| format!("the collection {name}"));
    let remedy = if earlier.is_some() { "rename them" } else { "name those with --columns, in their order" };
    let shown = |list: &str| if list.len() <= MAX_SHOWN_BYTES { format!(" {list}") } else { String::new() };
    let message = format!(
        "the columns{} are not the columns{} that were first imported into {place}; {remedy}, or pass \
         --by-position to store them as they are",
        shown(&list),
        earlier.as_deref().map(shown).unwrap_or_default()
    );
    Ok(Columns::Other(untouched(&Failure::new(Exit::Failed, message))))
}

/// The readers match names in this way too.
fn fold(name: &str) -> String {
    name.trim().to_ascii_lowercase()
}

/// The names in the order of a recorded list, if it has the same ones.
fn in_order_of(list: &str, names: &[String]) -> Option<Vec<String>> {
    let mut unused: HashMap<_, _> = names.iter().map(|name| (fold(name), name.clone())).collect();
    let order: Vec<_> = list.split(',').map(|name| unused.remove(&fold(name))).collect::<Option<_>>()?;
    (order.len() == names.len()).then_some(order)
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
