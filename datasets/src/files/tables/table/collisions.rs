//! Finds the columns of CSV in which distinct texts are one number, such as the sections `1.1` and `1.10`.
//!
//! Of two such texts, one ends in a zero after its point or has an exponent. A first pass collects those, and a second
//! looks for their values in another spelling.

use foldhash::HashMap;

use crate::files::cells::field::{Field, Heading, Scalar};
use crate::files::cells::marks::Mark;

/// The most texts that are collected, in all columns together.
const MAX_TEXTS: usize = 1 << 17;

pub(super) struct Collisions {
    columns: Vec<Column>,
    max_texts_per_column: usize,
}

#[derive(Clone, Default)]
struct Column {
    /// By the bits of their values.
    texts: HashMap<u64, Box<str>>,
    has_collision: bool,
}

impl Collisions {
    pub(super) fn new(columns: usize) -> Self {
        Self {
            columns: vec![Column::default(); columns],
            max_texts_per_column: MAX_TEXTS.div_ceil(columns.max(1)),
        }
    }

    /// The first pass over a row, whose cells have their types.
    pub(super) fn collect(&mut self, row: &[Field]) {
        for (column, field) in self.columns.iter_mut().zip(row) {
            if field.kind.scalar == Scalar::Double
                && field.marks.has(Mark::Inferred)
                && column.texts.len() < self.max_texts_per_column
                && let Some(text) = field.text.as_deref()
                && (text.ends_with('0') || text.contains(['e', 'E']))
                && let Ok(value) = text.parse::<f64>()
            {
                column.texts.entry(value.to_bits()).or_insert_with(|| text.into());
            }
        }
    }

    /// The second pass over a row.
    pub(super) fn compare<'a>(&mut self, row: impl Iterator<Item = Option<&'a str>>) {
        for (column, text) in self.columns.iter_mut().zip(row) {
            if !column.has_collision
                && !column.texts.is_empty()
                && let Some(text) = text
                && let Ok(value) = text.parse::<f64>()
            {
                column.has_collision =
                    column.texts.get(&value.to_bits()).is_some_and(|other| **other != *text);
            }
        }
    }

    pub(super) fn mark(self, headings: &mut [Heading]) {
        for (heading, column) in headings.iter_mut().zip(self.columns) {
            heading.marks.add_if(column.has_collision, Mark::Collision);
        }
    }
}
