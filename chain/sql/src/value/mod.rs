//! Types, values and columns.

pub(crate) mod decimal;
pub(crate) mod json;
mod parse;
mod print;

use std::fmt;
use std::string::FromUtf8Error;

use serde::{Deserialize, Serialize};

pub(crate) use self::parse::{check_elements, out_of_range};
pub(crate) use self::print::Real;

/// The type of a column, a parameter or an expression.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Type {
    /// `boolean`
    Bool,
    /// `smallint`
    Int2,
    /// `integer`
    Int4,
    /// `bigint`
    Int8,
    /// `real`
    Float4,
    /// `double precision`
    Float8,
    /// `text`
    Text,
    /// `bytea`
    Bytea,
    /// `timestamp with time zone`
    Timestamptz,
    /// pgvector's `vector`
    Vector,
    /// `text[]`
    TextArray,
    /// `bigint[]`
    Int8Array,
    /// `double precision[]`
    Float8Array,
}

impl Type {
    /// Its name in PostgreSQL's messages.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Bool => "boolean",
            Self::Int2 => "smallint",
            Self::Int4 => "integer",
            Self::Int8 => "bigint",
            Self::Float4 => "real",
            Self::Float8 => "double precision",
            Self::Text => "text",
            Self::Bytea => "bytea",
            Self::Timestamptz => "timestamp with time zone",
            Self::Vector => "vector",
            Self::TextArray => "text[]",
            Self::Int8Array => "bigint[]",
            Self::Float8Array => "double precision[]",
        }
    }

    /// The type of an array's elements.
    #[must_use]
    pub const fn element(self) -> Option<Self> {
        match self {
            Self::TextArray => Some(Self::Text),
            Self::Int8Array => Some(Self::Int8),
            Self::Float8Array => Some(Self::Float8),
            _ => None,
        }
    }
}

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A value. It displays in PostgreSQL's text format, and `Null` as nothing.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Value {
    /// No value, of any type.
    Null,
    /// A `boolean`.
    Bool(bool),
    /// An integer of any width.
    Int(i64),
    /// A float of either width.
    Float(f64),
    /// A `text`.
    Text(String),
    /// A `bytea`.
    Bytes(Vec<u8>),
    /// Microseconds since 1970-01-01 UTC.
    Timestamp(i64),
    /// A `vector`.
    Vector(Vec<f32>),
    /// A one-dimensional array.
    Array(Vec<Value>),
}

impl Value {
    /// A block's time, which is in milliseconds since 1970-01-01 UTC.
    #[must_use]
    pub fn from_unix_ms(ms: u64) -> Self {
        Self::Timestamp(i64::try_from(ms).unwrap_or(i64::MAX).saturating_mul(1_000))
    }

    /// Stored bytes as `text`. Those that are not UTF-8, or have a zero byte, are shown as `\x` and hex digits.
    #[must_use]
    pub fn text_of(bytes: Vec<u8>) -> Self {
        match String::from_utf8(bytes) {
            Ok(text) if !text.contains('\0') => Self::Text(text),
            other => {
                let bytes = other.map_or_else(FromUtf8Error::into_bytes, String::into_bytes);
                Self::Text(Self::Bytes(bytes).to_string())
            }
        }
    }

    /// About the bytes that it takes in memory.
    pub(crate) fn size(&self) -> usize {
        size_of::<Self>()
            + match self {
                Self::Text(text) => text.len(),
                Self::Bytes(bytes) => bytes.len(),
                Self::Vector(components) => size_of_val(components.as_slice()),
                Self::Array(elements) => elements.iter().map(Self::size).sum(),
                _ => 0,
            }
    }
}

/// About the bytes that rows take in memory.
pub(crate) fn size_of_rows(rows: &[Row]) -> usize {
    rows.iter().map(|row| size_of_row(row)).sum()
}

/// About the bytes that a row takes in memory, with its place in a growing list.
pub(crate) fn size_of_row(row: &[Value]) -> usize {
    2 * size_of::<Row>() + row.iter().map(Value::size).sum::<usize>()
}

/// Heights and counts, which never reach 2^63.
impl From<u64> for Value {
    fn from(number: u64) -> Self {
        Self::Int(i64::try_from(number).unwrap_or(i64::MAX))
    }
}

impl From<usize> for Value {
    fn from(number: usize) -> Self {
        Self::from(number as u64)
    }
}

impl From<f64> for Value {
    fn from(number: f64) -> Self {
        Self::Float(number)
    }
}

impl From<bool> for Value {
    fn from(truth: bool) -> Self {
        Self::Bool(truth)
    }
}

impl From<String> for Value {
    fn from(text: String) -> Self {
        Self::Text(text)
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Self {
        Self::Text(text.to_owned())
    }
}

impl<T: Into<Self>> From<Option<T>> for Value {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Null, Into::into)
    }
}

/// One value for each column.
pub type Row = Vec<Value>;

/// A column of a table or of a result.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Column {
    /// Its name.
    pub name: String,
    /// Its type.
    pub ty: Type,
}

impl Column {
    /// Creates a column.
    pub fn new(name: impl Into<String>, ty: Type) -> Self {
        Self { name: name.into(), ty }
    }
}
