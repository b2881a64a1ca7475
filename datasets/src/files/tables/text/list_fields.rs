//! The fields of objects within lists, such as `messages.content`: the list of each message's content.

use std::borrow::Cow;

use super::jsonl::{Key, MAX_DEPTH, fields};
use crate::files::cells::field::items;
use crate::files::cells::non_finite::replace_non_finite;
use crate::files::error::Fault;

/// Calls `take` with the name of each field in a JSON value, at any depth and with repeats.
pub(crate) fn for_each_name(
    value: &str,
    take: &mut dyn FnMut(&str) -> Result<(), Fault>,
) -> Result<(), Fault> {
    names_below("", &with_finite_numbers(value), MAX_DEPTH, take)
}

/// The JSON of the field with this name, in lists like those on the way to it. An item without it gives a null.
pub(crate) fn select(object: &str, name: &str) -> Option<String> {
    select_below(&with_finite_numbers(object), name, MAX_DEPTH)
}

/// A list with NaN could not be split.
fn with_finite_numbers(json: &str) -> Cow<'_, str> {
    replace_non_finite(json, |_| "null").map_or(Cow::Borrowed(json), Cow::Owned)
}

fn names_below(
    parent: &str,
    value: &str,
    depth: usize,
    take: &mut dyn FnMut(&str) -> Result<(), Fault>,
) -> Result<(), Fault> {
    let Some(deeper) = depth.checked_sub(1) else { return Ok(()) };
    if value.starts_with('[') {
        return items(value).into_iter().try_for_each(|item| names_below(parent, item, deeper, take));
    }
    if value.starts_with('{') {
        for (Key(key), member) in fields(value)? {
            let name = if parent.is_empty() { key } else { format!("{parent}.{key}").into() };
            take(&name)?;
            names_below(&name, member, deeper, take)?;
        }
    }
    Ok(())
}

fn select_below(value: &str, name: &str, depth: usize) -> Option<String> {
    let deeper = depth.checked_sub(1)?;
    if value.starts_with('[') {
        let of_item = |item| select_below(item, name, deeper).unwrap_or_else(|| "null".to_owned());
        return Some(format!("[{}]", Vec::from_iter(items(value).into_iter().map(of_item)).join(",")));
    }
    if !value.starts_with('{') {
        return None;
    }

    // A key may have dots itself.
    fields(value).ok()?.into_iter().find_map(|(Key(key), member)| match name.strip_prefix(&*key)? {
        "" => Some(member.to_owned()),
        rest => select_below(member, rest.strip_prefix('.')?, deeper),
    })
}
