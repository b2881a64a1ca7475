//! Types, values and columns.

mod parse;
mod print;

use std::fmt;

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
#[derive(Debug, Clone, PartialEq)]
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
        match Self::stored(bytes) {
            binary @ Self::Bytes(_) => Self::Text(binary.to_string()),
            text => text,
        }
    }

    /// Stored bytes without loss: as `Text` if they are valid text, or else as `Bytes`.
    pub(crate) fn stored(bytes: Vec<u8>) -> Self {
        if bytes.contains(&0) {
            return Self::Bytes(bytes);
        }
        String::from_utf8(bytes).map_or_else(|error| Self::Bytes(error.into_bytes()), Self::Text)
    }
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
