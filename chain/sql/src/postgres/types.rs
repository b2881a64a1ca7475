//! PostgreSQL's types as clients name them, and the two encodings of a value.

use std::fmt::Write;

use bytes::{BufMut, BytesMut};

use super::binary;
use super::socket::{utf8, violation};
use crate::error::{Error, Result, SqlState};
use crate::expr::bind::Declared;
use crate::value::{Column, Real, Type, Value};

/// A type of the protocol. Several can stand for the same [`Type`].
#[derive(Debug, PartialEq, Eq)]
pub(super) struct WireType {
    pub(super) oid: u32,
    /// Its name in `pg_type`.
    pub(super) name: &'static str,
    /// Its size in bytes, or -1.
    pub(super) size: i16,
    pub(super) ty: Type,
    pub(super) element: Option<&'static WireType>,
}

const fn scalar(oid: u32, name: &'static str, size: i16, ty: Type) -> WireType {
    WireType { oid, name, size, ty, element: None }
}

const fn array(oid: u32, name: &'static str, element: &'static WireType, ty: Type) -> WireType {
    WireType { oid, name, size: -1, ty, element: Some(element) }
}

pub(super) const BOOL: &WireType = &scalar(16, "bool", 1, Type::Bool);
const BYTEA: &WireType = &scalar(17, "bytea", -1, Type::Bytea);
pub(super) const CHAR: &WireType = &scalar(18, "char", 1, Type::Text);
pub(super) const INT8: &WireType = &scalar(20, "int8", 8, Type::Int8);
const INT2: &WireType = &scalar(21, "int2", 2, Type::Int2);
const INT4: &WireType = &scalar(23, "int4", 4, Type::Int4);
pub(super) const TEXT: &WireType = &scalar(25, "text", -1, Type::Text);
pub(super) const OID: &WireType = &scalar(26, "oid", 4, Type::Int8);
const FLOAT4: &WireType = &scalar(700, "float4", 4, Type::Float4);
const FLOAT8: &WireType = &scalar(701, "float8", 8, Type::Float8);
const VARCHAR: &WireType = &scalar(1043, "varchar", -1, Type::Text);
const TIMESTAMPTZ: &WireType = &scalar(1184, "timestamptz", 8, Type::Timestamptz);
pub(super) const TEXT_ARRAY: &WireType = &array(1009, "_text", TEXT, Type::TextArray);
pub(super) const INT8_ARRAY: &WireType = &array(1016, "_int8", INT8, Type::Int8Array);
const FLOAT8_ARRAY: &WireType = &array(1022, "_float8", FLOAT8, Type::Float8Array);
pub(super) const OID_ARRAY: &WireType = &array(1028, "_oid", OID, Type::Int8Array);
/// An extension's type has no fixed number, so clients look it up. This is the first that PostgreSQL leaves to users.
pub(super) const VECTOR: &WireType = &scalar(16_384, "vector", -1, Type::Vector);
const UNKNOWN_OID: u32 = 705;

pub(super) const ALL: &[&WireType] = &[
    BOOL,
    BYTEA,
    CHAR,
    &scalar(19, "name", 64, Type::Text),
    INT8,
    INT2,
    INT4,
    TEXT,
    OID,
    &scalar(114, "json", -1, Type::Text),
    FLOAT4,
    FLOAT8,
    &array(1005, "_int2", INT2, Type::Int8Array),
    &array(1007, "_int4", INT4, Type::Int8Array),
    TEXT_ARRAY,
    &array(1015, "_varchar", VARCHAR, Type::TextArray),
    INT8_ARRAY,
    &array(1021, "_float4", FLOAT4, Type::Float8Array),
    FLOAT8_ARRAY,
    OID_ARRAY,
    &scalar(1042, "bpchar", -1, Type::Text),
    VARCHAR,
    &scalar(1082, "date", 4, Type::Timestamptz),
    &scalar(1114, "timestamp", 8, Type::Timestamptz),
    TIMESTAMPTZ,
    // pgvector's clients insist that this one exists.
    &scalar(1560, "bit", -1, Type::Text),
    &scalar(1700, "numeric", -1, Type::Float8),
    &scalar(2950, "uuid", 16, Type::Text),
    &scalar(3802, "jsonb", -1, Type::Text),
    VECTOR,
];

impl WireType {
    pub(super) const fn of(ty: Type) -> &'static Self {
        match ty {
            Type::Bool => BOOL,
            Type::Int2 => INT2,
            Type::Int4 => INT4,
            Type::Int8 => INT8,
            Type::Float4 => FLOAT4,
            Type::Float8 => FLOAT8,
            Type::Text => TEXT,
            Type::Bytea => BYTEA,
            Type::Timestamptz => TIMESTAMPTZ,
            Type::Vector => VECTOR,
            Type::TextArray => TEXT_ARRAY,
            Type::Int8Array => INT8_ARRAY,
            Type::Float8Array => FLOAT8_ARRAY,
        }
    }

    pub(super) fn with_oid(oid: u32) -> Option<&'static Self> {
        ALL.iter().copied().find(|wire| wire.oid == oid)
    }

    /// The type that a client gave a parameter, or `None` if it leaves that to the server.
    pub(super) fn chosen(oid: u32) -> Result<Option<&'static Self>> {
        match Self::with_oid(oid) {
            None if oid != 0 && oid != UNKNOWN_OID => Err(Error::unsupported(
                format!("the parameter type with OID {oid}"),
                "Pass the value as text.",
            )),
            wire => Ok(wire),
        }
    }

    /// Its name in SQL.
    pub(super) fn sql_name(&self) -> &'static str {
        if Self::of(self.ty) == self { self.ty.name() } else { self.name }
    }

    pub(super) fn declared(&self) -> Declared {
        match self.name {
            "numeric" => Declared::Decimal,
            "date" | "timestamp" => Declared::Time,
            _ => Declared::Plain(self.ty),
        }
    }

    /// A type that does not exist here becomes the text that PostgreSQL would print.
    pub(super) fn decode(&self, bytes: &[u8], encoding: Encoding) -> Result<Value> {
        let value = match (encoding, self.name) {
            (Encoding::Text, "numeric") => Value::parse(utf8(bytes)?, Type::Text)?,
            (Encoding::Text, _) => Value::parse(utf8(bytes)?, self.ty)?,
            (Encoding::Binary, _) => binary::decode(self, bytes)?,
        };
        Ok(match self.name {
            "date" => value.to_string().split(' ').next().into(),
            "timestamp" => value.to_string().trim_suffix("+00").into(),
            "uuid" => uuid(&value.to_string())?,
            _ => value,
        })
    }

    /// Appends a value's length and its bytes, or -1 for NULL.
    pub(super) fn encode(&self, value: &Value, encoding: Encoding, out: &mut BytesMut) -> Result<()> {
        out.put_i32(-1);
        if *value == Value::Null {
            return Ok(());
        }
        let start = out.len();
        match encoding {
            Encoding::Text => self.write_text(value, out),
            Encoding::Binary => binary::encode(self, value, out)?,
        }
        let length = (out.len() - start) as u32;
        out[start - 4..start].copy_from_slice(&length.to_be_bytes());
        Ok(())
    }

    pub(super) fn write_text(&self, value: &Value, out: &mut BytesMut) {
        // Writing to a growing buffer cannot fail.
        let _ = match value {
            Value::Float(number) if self.ty == Type::Float4 => write!(out, "{}", Real(*number)),
            _ => write!(out, "{value}"),
        };
    }
}

fn uuid(text: &str) -> Result<Value> {
    let hex = text.trim_matches(['{', '}']).replace('-', "").to_ascii_lowercase();
    if hex.len() != 32 || !hex.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        return Err(Error::new(SqlState::INVALID_TEXT_REPRESENTATION, "invalid input syntax for type uuid"));
    }
    Ok([&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-").into())
}

/// How a value is sent. The numbers are the protocol's format codes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Encoding {
    Text = 0,
    Binary = 1,
}

impl Encoding {
    /// Reads a list of format codes, which has none, one for all values, or one for each.
    pub(super) fn of_each(codes: &[i16], values: usize) -> Result<Vec<Self>> {
        let of = |code: &i16| match code {
            0 => Ok(Self::Text),
            1 => Ok(Self::Binary),
            _ => {
                Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("unsupported format code: {code}")))
            }
        };
        match codes {
            [] => Ok(vec![Self::Text; values]),
            [code] => Ok(vec![of(code)?; values]),
            _ if codes.len() == values => codes.iter().map(of).collect(),
            _ => Err(violation(format!("the message has {} format codes for {values} values", codes.len()))),
        }
    }
}

/// The number of columns as messages have it. The limit is PostgreSQL's.
pub(super) fn column_count(columns: usize) -> Result<i16> {
    const MAX_COLUMNS: i16 = 1_664;
    i16::try_from(columns).ok().filter(|&count| count <= MAX_COLUMNS).ok_or_else(|| {
        Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, format!("a result has at most {MAX_COLUMNS} columns"))
    })
}

/// A column of a result.
#[derive(Debug, Clone)]
pub(super) struct Field {
    pub(super) name: String,
    pub(super) ty: &'static WireType,
}

impl Field {
    pub(super) fn new(name: impl Into<String>, ty: &'static WireType) -> Self {
        Self { name: name.into(), ty }
    }

    pub(super) fn of_each(columns: &[Column]) -> Vec<Self> {
        columns.iter().map(|column| Self::new(&column.name, WireType::of(column.ty))).collect()
    }
}
