//! Reads values from PostgreSQL's text format.

use std::num::IntErrorKind;

use chrono::{DateTime, NaiveDate, NaiveDateTime, NaiveTime};

use super::{Type, Value};
use crate::error::{Error, Result, SqlState};

/// Most characters of a bad value that an error repeats.
const ECHOED: usize = 80;
/// Most elements of an array or a vector. An element can take twenty times the memory of its text.
const MAX_ELEMENTS: usize = 500_000;

impl Value {
    /// Reads a value of this type from PostgreSQL's text format. A time without a zone is in UTC.
    ///
    /// # Errors
    /// The text is not a value of the type.
    pub fn parse(text: &str, ty: Type) -> Result<Self> {
        let trimmed = text.trim_ascii();
        let value = match ty {
            Type::Text if text.contains('\0') => {
                let message = "invalid byte sequence for encoding \"UTF8\": 0x00";
                return Err(Error::new(SqlState::CHARACTER_NOT_IN_REPERTOIRE, message));
            }
            Type::Text => Some(Self::from(text)),
            Type::Bool => boolean(trimmed).map(Self::Bool),
            Type::Int2 | Type::Int4 | Type::Int8 => match trimmed.parse() {
                Ok(number) => Some(Self::integer(Some(number), ty)?),
                Err(error) => match error.kind() {
                    IntErrorKind::PosOverflow | IntErrorKind::NegOverflow => Some(Self::integer(None, ty)?),
                    _ => None,
                },
            },
            Type::Float4 => {
                trimmed.parse::<f32>().ok().map(|number| float(trimmed, number.into(), ty)).transpose()?
            }
            Type::Float8 => trimmed.parse().ok().map(|number| float(trimmed, number, ty)).transpose()?,
            Type::Bytea => bytea(text).map(Self::Bytes),
            Type::Timestamptz => timestamp(trimmed).map(Self::Timestamp),
            Type::Vector => components(trimmed).map(Self::vector).transpose()?,
            Type::TextArray => array(trimmed, Type::Text)?,
            Type::Int8Array => array(trimmed, Type::Int8)?,
            Type::Float8Array => array(trimmed, Type::Float8)?,
        };
        value.ok_or_else(|| invalid(text, ty))
    }

    /// Checks that a client's value has a type. A text is parsed, and an integer can be a float.
    pub(crate) fn into_type(self, ty: Type) -> Result<Self> {
        match (self, ty, ty.element()) {
            (Self::Text(text), ..) => Self::parse(&text, ty),
            (Self::Int(number), Type::Int2 | Type::Int4 | Type::Int8, _) => Self::integer(Some(number), ty),
            (Self::Int(number), Type::Float4 | Type::Float8, _) => Ok(Self::Float(number as f64)),
            (Self::Vector(components), Type::Vector, _) => Self::vector(components),
            (Self::Array(elements), _, Some(ty)) => elements
                .into_iter()
                .map(|element| element.into_type(ty))
                .collect::<Result<_>>()
                .map(Self::Array),
            (value @ Self::Null, ..)
            | (value @ Self::Bool(_), Type::Bool, _)
            | (value @ Self::Float(_), Type::Float4 | Type::Float8, _)
            | (value @ Self::Bytes(_), Type::Bytea, _)
            | (value @ Self::Timestamp(_), Type::Timestamptz, _) => Ok(value),
            _ => Err(Error::new(SqlState::DATATYPE_MISMATCH, format!("expected a value of type {ty}"))),
        }
    }

    pub(crate) fn check_dimension(components: &[f32], expected: usize) -> Result<()> {
        match components.len() {
            got if got == expected => Ok(()),
            got => Err(Error::new(
                SqlState::DATA_EXCEPTION,
                format!("expected {expected} dimensions, not {got}"),
            )),
        }
    }

    /// Checks an integer against the range of its type. `None` stands for one that has overflowed already.
    pub(crate) fn integer(number: Option<i64>, ty: Type) -> Result<Self> {
        let fits = |number: &i64| match ty {
            Type::Int2 => i16::try_from(*number).is_ok(),
            Type::Int4 => i32::try_from(*number).is_ok(),
            _ => true,
        };
        number.filter(fits).map(Self::Int).ok_or_else(|| out_of_range(ty))
    }

    /// Checks the components of a vector.
    ///
    /// # Errors
    /// There are none, or one is not finite.
    pub fn vector(components: Vec<f32>) -> Result<Self> {
        let fault = match components.iter().find(|component| !component.is_finite()) {
            Some(component) if component.is_nan() => "NaN not allowed in vector",
            Some(_) => "infinite value not allowed in vector",
            None if components.is_empty() => "vector must have at least 1 dimension",
            None => return Ok(Self::Vector(components)),
        };
        Err(Error::new(SqlState::DATA_EXCEPTION, fault))
    }
}

pub(crate) fn out_of_range(ty: Type) -> Error {
    Error::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, format!("{ty} out of range"))
}

pub(crate) fn check_elements(count: usize) -> Result<()> {
    if count <= MAX_ELEMENTS {
        return Ok(());
    }
    Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, format!("an array has at most {MAX_ELEMENTS} elements")))
}

/// Refuses a number that has become infinite or zero only because its type cannot hold it.
fn float(text: &str, number: f64, ty: Type) -> Result<Value> {
    let is_nonzero =
        || text.bytes().take_while(|byte| !b"eE".contains(byte)).any(|byte| matches!(byte, b'1'..=b'9'));
    if (number.is_infinite() || number == 0.0) && is_nonzero() {
        Err(out_of_range(ty))
    } else {
        Ok(Value::Float(number))
    }
}

pub(super) fn invalid(text: &str, ty: Type) -> Error {
    let mut shown: String = text.chars().take(ECHOED).collect();
    if shown.len() < text.len() {
        shown.push_str("...");
    }
    let state = match ty {
        Type::Timestamptz => SqlState::INVALID_DATETIME_FORMAT,
        _ => SqlState::INVALID_TEXT_REPRESENTATION,
    };
    let error = Error::new(state, format!("invalid input syntax for type {ty}: \"{shown}\""));
    match ty {
        Type::Vector => error.with_hint("Write a vector as '[1,2,3]'."),
        Type::Timestamptz => error.with_hint("Write a time as '2026-01-31 12:00:00+00'."),
        _ => error,
    }
}

fn boolean(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "t" | "true" | "y" | "yes" | "on" | "1" => Some(true),
        "f" | "false" | "n" | "no" | "off" | "0" => Some(false),
        _ => None,
    }
}

/// The hex format, or else the escape format.
fn bytea(text: &str) -> Option<Vec<u8>> {
    let number = |digits: &[u8], radix| {
        let sum =
            digits.iter().try_fold(0, |sum, &digit| Some(sum * radix + char::from(digit).to_digit(radix)?));
        u8::try_from(sum?).ok()
    };
    if let Some(hex) = text.strip_prefix("\\x") {
        let digits: Vec<u8> = hex.bytes().filter(|byte| !byte.is_ascii_whitespace()).collect();
        return digits.chunks(2).map(|pair| number(pair.get(..2)?, 16)).collect();
    }
    let (mut rest, mut bytes) = (text.as_bytes(), Vec::new());
    loop {
        let (byte, tail) = match rest {
            [] => return Some(bytes),
            [b'\\', b'\\', tail @ ..] => (b'\\', tail),
            [b'\\', tail @ ..] => (number(tail.get(..3)?, 8)?, tail.get(3..)?),
            [byte, tail @ ..] => (*byte, tail),
        };
        bytes.push(byte);
        rest = tail;
    }
}

fn timestamp(text: &str) -> Option<i64> {
    // With a shorter year, PostgreSQL reads the month first.
    text.get(..4).filter(|year| year.bytes().all(|byte| byte.is_ascii_digit()) && *year != "0000")?;
    let text = text.replacen('T', " ", 1);
    if let Ok(time) = DateTime::parse_from_str(&text, "%Y-%m-%d %H:%M:%S%.f%#z") {
        return Some(time.timestamp_micros());
    }
    let time = NaiveDateTime::parse_from_str(&text, "%Y-%m-%d %H:%M:%S%.f")
        .or_else(|_| NaiveDateTime::parse_from_str(&text, "%Y-%m-%d %H:%M"))
        .or_else(|_| NaiveDate::parse_from_str(&text, "%Y-%m-%d").map(|day| day.and_time(NaiveTime::MIN)));
    time.ok().map(|time| time.and_utc().timestamp_micros())
}

fn components(text: &str) -> Option<Vec<f32>> {
    match text.strip_circumfix('[', ']')?.trim_ascii() {
        "" => Some(Vec::new()),
        list => list.split(',').map(|component| component.trim_ascii().parse().ok()).collect(),
    }
}

fn array(text: &str, element: Type) -> Result<Option<Value>> {
    let Some(texts) = elements(text) else { return Ok(None) };
    check_elements(texts.len())?;
    let values =
        texts.iter().map(|text| text.as_ref().map_or(Ok(Value::Null), |text| Value::parse(text, element)));
    Ok(Some(Value::Array(values.collect::<Result<_>>()?)))
}

/// The elements of a one-dimensional array, without their quotes. It stops once there are too many.
fn elements(text: &str) -> Option<Vec<Option<String>>> {
    let mut rest = text.strip_circumfix('{', '}')?.trim_ascii_start();
    let mut elements = Vec::new();
    while !rest.is_empty() && elements.len() <= MAX_ELEMENTS {
        if !elements.is_empty() {
            rest = rest.strip_prefix(',')?.trim_ascii_start();
        }
        if let Some(quoted) = rest.strip_prefix('"') {
            let (mut characters, mut element) = (quoted.chars(), String::new());
            loop {
                match characters.next()? {
                    '"' => break,
                    '\\' => element.push(characters.next()?),
                    other => element.push(other),
                }
            }
            elements.push(Some(element));
            rest = characters.as_str().trim_ascii_start();
        } else {
            // Space at the end counts only if it is escaped.
            let (mut element, mut length, mut has_escape) = (String::new(), 0, false);
            while !rest.is_empty() && !rest.starts_with(',') {
                let mut characters = rest.chars();
                let first = characters.next().filter(|first| !"{}\"".contains(*first))?;
                has_escape |= first == '\\';
                element.push(if first == '\\' { characters.next()? } else { first });
                length = if first.is_ascii_whitespace() { length } else { element.len() };
                rest = characters.as_str();
            }
            element.truncate(Some(length).filter(|&length| length > 0)?);
            elements.push((has_escape || !element.eq_ignore_ascii_case("null")).then_some(element));
        }
    }
    Some(elements)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn values_are_read_and_written_as_postgresql_does() {
        for (ty, input, output) in [
            (Type::Bool, " Yes", "t"),
            (Type::Int2, " -32768 ", "-32768"),
            (Type::Float8, "1e15", "1e+15"),
            (Type::Float8, "0.00001", "1e-05"),
            (Type::Float8, "-inf", "-Infinity"),
            (Type::Bytea, r"a\\\001", r"\x615c01"),
            (Type::Bytea, r"\x00 fF", r"\x00ff"),
            (Type::Timestamptz, "2026-01-31T12:00:00.250+02", "2026-01-31 10:00:00.25+00"),
            (Type::Timestamptz, "2026-01-31T12:00:00Z", "2026-01-31 12:00:00+00"),
            (Type::Timestamptz, "2026-01-31", "2026-01-31 00:00:00+00"),
            (Type::Vector, "[1.0, -0.1,1e-4,1e6]", "[1,-0.1,0.0001,1e+06]"),
            (Type::TextArray, r#"{a , "b\"c",null,"null",""}"#, r#"{a,"b\"c",NULL,"null",""}"#),
        ] {
            assert_eq!(Value::parse(input, ty).map(|value| value.to_string()).as_deref(), Ok(output));
        }
    }

    #[test]
    fn bad_values_have_postgresqls_codes() {
        for (ty, input, code) in [
            (Type::Int2, "32768", "22003"),
            (Type::Int8, "9223372036854775808", "22003"),
            (Type::Int8, "1.5", "22P02"),
            (Type::Text, "a\0", "22021"),
            (Type::Bytea, r"\x0", "22P02"),
            (Type::Timestamptz, "soon", "22007"),
            (Type::Vector, "[]", "22000"),
            (Type::Vector, "[NaN]", "22000"),
            (Type::Vector, "[1,]", "22P02"),
            (Type::Int8Array, "{1,}", "22P02"),
            (Type::Int8Array, "{{1}}", "22P02"),
        ] {
            assert_eq!(Value::parse(input, ty).map_err(|error| error.state.0), Err(code), "{input}");
        }
    }

    proptest! {
        #[test]
        fn whatever_is_read_is_read_again_from_its_text(text in r#"[{\[\\]?[0-9ex,." \\é-]{0,12}[}\]]?"#) {
            for ty in [Type::Int4, Type::Float8, Type::Bytea, Type::Vector, Type::TextArray, Type::Int8Array] {
                if let Ok(value) = Value::parse(&text, ty) {
                    prop_assert_eq!(Value::parse(&value.to_string(), ty), Ok(value));
                }
            }
        }
    }
}
