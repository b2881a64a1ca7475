//! The columns and cells of a table.

use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};

use crate::files::cells::field::{Heading, Typed};

/// The type of the cells in a column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum ColumnType {
    /// [`Cell::Integer`].
    Integer,
    /// [`Cell::Float`].
    Float,
    /// [`Cell::Text`].
    Text,
    /// [`Cell::Vector`] of this length, at least 1. CSV and TSV give each component a column: `NAME_0`, `NAME_1`, …
    Vector(usize),
}

/// A column of a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Column {
    /// The name in the header.
    pub name: &'static str,
    /// The type of its cells.
    pub kind: ColumnType,
}

impl Column {
    /// A column with this name and type.
    #[must_use]
    pub const fn new(name: &'static str, kind: ColumnType) -> Self {
        Self { name, kind }
    }
}

/// One value of a table.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
#[serde(untagged)]
#[non_exhaustive]
pub enum Cell<'a> {
    /// A row number, rank or count; int64 in Parquet.
    Integer(i64),
    /// A score. Text formats use the shortest form that parses back to the same f64.
    Float(f64),
    /// An id.
    Text(&'a str),
    /// A row of a matrix.
    Vector(&'a [f32]),
}

impl Cell<'_> {
    pub(super) const fn kind(&self) -> ColumnType {
        match self {
            Self::Integer(_) => ColumnType::Integer,
            Self::Float(_) => ColumnType::Float,
            Self::Text(_) => ColumnType::Text,
            Self::Vector(values) => ColumnType::Vector(values.len()),
        }
    }
}

/// One row of a table. Serializes as an object with a field for each column.
#[derive(Debug, Clone, Copy)]
pub struct Record<'a> {
    columns: &'a [Column],
    cells: &'a [Cell<'a>],
    headings: &'a [Heading],
    fields: &'a [Option<&'a str>],
}

impl<'a> Record<'a> {
    /// Pairs each column with its cell.
    #[must_use]
    pub const fn new(columns: &'a [Column], cells: &'a [Cell<'a>]) -> Self {
        Self { columns, cells, headings: &[], fields: &[] }
    }

    /// Adds cells of an input table.
    #[must_use]
    pub const fn with(self, headings: &'a [Heading], fields: &'a [Option<&'a str>]) -> Self {
        Self { headings, fields, ..self }
    }
}

impl Serialize for Record<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut object = serializer.serialize_map(Some(self.cells.len() + self.fields.len()))?;
        for (column, cell) in self.columns.iter().zip(self.cells) {
            object.serialize_entry(column.name, cell)?;
        }
        for (heading, &field) in self.headings.iter().zip(self.fields) {
            object.serialize_entry(&heading.name, &Typed(heading.kind, field))?;
        }
        object.end()
    }
}
