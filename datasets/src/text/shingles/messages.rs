//! The messages of a row, each with its own set of shingles.
//!
//! The sets of a row are one list of columns, in which [`END_OF_MESSAGE`] follows each.

use std::borrow::Cow;

use crate::text::json_text::list_items;

/// No shingle has this column.
pub(crate) const END_OF_MESSAGE: u32 = u32::MAX;

/// The messages of a cell that is a JSON list of objects. In the first column they may also be strings; in a later one
/// such a list is more likely to hold tags.
pub(crate) fn messages_of(cell: &str, column: usize) -> Option<Vec<Cow<'_, str>>> {
    let items = cell.strip_prefix('[')?.trim_start();
    let is_chat = items.starts_with('{') || (column == 0 && items.starts_with('"'));
    if is_chat { list_items(cell) } else { None }
}

/// The columns of each message.
pub(crate) fn split_messages(messages: &[u32]) -> impl Iterator<Item = &[u32]> + Clone {
    messages.split_inclusive(|&column| column == END_OF_MESSAGE).map(|message| &message[..message.len() - 1])
}
