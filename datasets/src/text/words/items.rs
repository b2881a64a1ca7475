//! Splits a list that is written as text into its items.

use crate::text::json_text::list_items;

/// Calls `visit` with each item of a list: JSON, Python's `['a', 'b']`, or items with `,`, `;` or `|` between them.
pub(crate) fn for_each_item(text: &str, mut visit: impl FnMut(&str)) {
    if let Some(items) = list_items(text) {
        items.iter().for_each(|item| visit(item));
        return;
    }

    let listed = text.trim().strip_circumfix(['[', '{'], [']', '}']);
    // NumPy prints no commas.
    let is_quoted = listed.is_some_and(|items| items.starts_with(['\'', '"']));
    let is_spaced = listed.is_some_and(|items| is_quoted || !items.contains(','));
    let mut quote = None;
    let is_separator = |c: char| {
        if is_quoted && matches!(c, '\'' | '"') && quote.is_none_or(|open| open == c) {
            quote = quote.xor(Some(c));
        }
        quote.is_none() && (matches!(c, ',' | ';' | '|') || (is_spaced && c.is_whitespace()))
    };
    let items = listed.unwrap_or(text).split(is_separator).map(|item| item.trim().trim_matches(['\'', '"']));
    items.filter(|item| !item.is_empty()).for_each(visit);
}
