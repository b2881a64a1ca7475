//! Results with a value for each row, such as its cluster, which a copy gets as further columns.

use std::io::Write;
use std::sync::Arc;

use arrow_array::{ArrayRef, Float64Array, Int64Array, StringArray};
use arrow_schema::DataType;

use crate::files::cells::field::{Field, Scalar};
use crate::files::rows::rounding::Number;

/// A column that no input has.
#[derive(Debug, Clone)]
pub struct NewColumn {
    /// It gets underscores at its end if a shard has it already.
    pub name: String,
    /// One for each row of all shards.
    pub values: NewValues,
}

/// `None` is a null.
#[derive(Debug, Clone)]
pub enum NewValues {
    /// Whole numbers.
    Integers(Arc<[Option<u32>]>),
    /// Finite numbers.
    Floats(Arc<[Option<f64>]>),
    /// For each row a position among the texts.
    Categories(Arc<[Option<u32>]>, Arc<[String]>),
}

impl NewValues {
    pub(super) const fn data_type(&self) -> DataType {
        match self {
            Self::Integers(_) => DataType::Int64,
            Self::Floats(_) => DataType::Float64,
            Self::Categories(..) => DataType::Utf8,
        }
    }

    pub(super) fn array(&self, rows: impl Iterator<Item = usize>) -> ArrayRef {
        match self {
            Self::Integers(values) => {
                Arc::new(Int64Array::from_iter(rows.map(|row| at(values, row).map(i64::from))))
            }
            Self::Floats(values) => Arc::new(Float64Array::from_iter(rows.map(|row| at(values, row)))),
            Self::Categories(values, texts) => Arc::new(StringArray::from_iter(
                rows.map(|row| at(values, row).map(|text| &*texts[text as usize])),
            )),
        }
    }

    pub(super) fn cell(&self, row: usize) -> Option<Field> {
        Some(match self {
            Self::Integers(values) => Field::of_number(Number::Int(at(values, row)?.into())),
            Self::Floats(values) => Field::of_number(Number::Double(at(values, row)?)),
            Self::Categories(values, texts) => Field::new(Scalar::Text, &texts[at(values, row)? as usize]),
        })
    }

    fn write_json(&self, row: usize, out: &mut Vec<u8>) -> serde_json::Result<()> {
        match self {
            Self::Integers(values) => serde_json::to_writer(out, &at(values, row)),
            Self::Floats(values) => serde_json::to_writer(out, &at(values, row)),
            Self::Categories(values, texts) => {
                serde_json::to_writer(out, &at(values, row).map(|text| &texts[text as usize]))
            }
        }
    }
}

/// A shard that has grown has rows without a value, and is refused once it has been read.
fn at<T: Copy>(values: &[Option<T>], row: usize) -> Option<T> {
    values.get(row).copied().flatten()
}

/// Appends a line of JSON Lines to `out`, with the columns' values for this `row` as its last members.
pub(crate) fn extend_line(
    line: &[u8],
    columns: &[NewColumn],
    row: usize,
    out: &mut Vec<u8>,
) -> std::io::Result<()> {
    let object = line.trim_ascii_end();
    let Some(members) = object.strip_suffix(b"}") else {
        return Err(std::io::Error::other(format!(
            "row {row} is no JSON object, so it cannot get further columns"
        )));
    };

    out.extend_from_slice(members);
    let is_empty = members.trim_ascii() == b"{";
    for (position, column) in columns.iter().enumerate() {
        if position > 0 || !is_empty {
            out.push(b',');
        }
        serde_json::to_writer(&mut *out, &column.name)?;
        out.push(b':');
        column.values.write_json(row, out)?;
    }
    out.write_all(&line[members.len()..])
}
