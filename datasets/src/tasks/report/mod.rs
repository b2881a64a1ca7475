//! Reports as HTML: a page, and a histogram of scores.

mod duplicates;
mod examples;
mod histogram;
pub mod page;

pub use duplicates::{Criterion, DuplicatesReport};
pub use examples::ExamplesReport;
pub use histogram::Histogram;

/// Characters of a row's label.
pub const LABEL_CHARS: usize = 300;

/// A row as a report shows it: its id or else its number, and the start of its content.
#[must_use]
pub fn label(number: usize, id: Option<&str>, content: &str) -> String {
    let name = id.map_or_else(|| format!("row {number}"), str::to_owned);
    let label = if content.is_empty() { name } else { format!("{name}: {content}") };
    let cut = label.char_indices().nth(LABEL_CHARS).map(|(end, _)| format!("{}…", &label[..end]));
    cut.unwrap_or(label)
}

/// The same for a row of an older corpus, which has this label there.
#[must_use]
pub fn older_label(label: &str) -> String {
    format!("older corpus, {label}")
}

/// The same for a test item.
#[must_use]
pub fn item_label(number: usize, id: Option<&str>, content: &str) -> String {
    label(number, Some(id.unwrap_or(&format!("item {number}"))), content)
}
