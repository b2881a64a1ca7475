//! The text of a row: its cells are joined, and can be split again.

use super::field::Field;
use super::marks::Mark;

/// Stands between the cells of a text that has several columns. It is no part of a word.
const SEPARATOR: &str = " | ";

/// Whether one of the cells of a text stands for a value that is not known.
pub(crate) fn has_unknown(fields: &[Field]) -> bool {
    // The first text identifies a row, which a formula that gives 0 in every row cannot do.
    fields.first().is_some_and(|first| first.marks.has(Mark::Doubtful))
        || fields.iter().any(Field::is_unknown)
}

/// Makes a null of an error, and of the NaN as which pandas keeps a missing text.
pub(crate) fn clear_if_missing(field: &mut Field) {
    field
        .text
        .take_if(|text| field.marks.has(Mark::Error) || (text == "NaN" && field.marks.has(Mark::NotFinite)));
}

/// Takes the cells of a row, and makes one text of them.
pub(crate) fn join(cells: &mut Vec<String>) -> String {
    if cells.len() == 1 {
        return cells.swap_remove(0);
    }

    let filled = cells.drain(..).filter(|cell| !cell.is_empty());
    filled.reduce(|text, cell| text + SEPARATOR + &cell).unwrap_or_default()
}

/// Undoes [`join`]. Without `lengths`, the text is one cell.
pub(crate) fn split<'a>(text: &'a str, lengths: &[u32]) -> impl Iterator<Item = &'a str> {
    (0..lengths.len().max(1)).scan(text, move |rest, at| {
        let length = lengths.get(at).map_or(rest.len(), |&length| length as usize);
        let (cell, after) = rest.split_at_checked(length)?;
        *rest = if cell.is_empty() { after } else { after.get(SEPARATOR.len()..).unwrap_or_default() };
        Some(cell)
    })
}
