//! Metadata: its limits, its stored form, and the terms by which filters find it.
//!
//! The stored form is not JSON text, because every node must accept the same bytes, whichever parser it was built with.

use serde_json::{Map, Number, Value};

use crate::primitives::encoding::{DecodeError, Reader, Writer};

/// Maximum bytes of the names and strings in one document's metadata.
pub const MAX_METADATA_BYTES: usize = 256 << 10;
/// Maximum values in it, at all depths.
pub const MAX_METADATA_VALUES: usize = 4_096;
/// Maximum nesting of metadata, and of a filter.
pub const MAX_DEPTH: usize = 16;
/// Maximum length of a field's path: its name and those above it, with dots between.
pub const MAX_PATH_BYTES: usize = 256;

// The first byte of a stored value.
const NULL: u8 = 0;
pub(super) const FALSE: u8 = 1;
const TRUE: u8 = 2;
const INTEGER: u8 = 3;
const FLOAT: u8 = 4;
pub(super) const STRING: u8 = 5;
const ARRAY: u8 = 6;
pub(super) const OBJECT: u8 = 7;

/// Visits every value with its path, which has a dot before each name. The elements of an array have the array's path.
fn walk<E>(
    value: &Value,
    (path, depth): (&mut String, usize),
    visit: &mut impl FnMut(&str, usize, &Value) -> Result<(), E>,
) -> Result<(), E> {
    visit(path, depth, value)?;
    match value {
        Value::Array(items) => items.iter().try_for_each(|item| walk(item, (path, depth + 1), visit)),
        Value::Object(fields) => walk_fields(fields, (path, depth), visit),
        _ => Ok(()),
    }
}

fn walk_fields<E>(
    fields: &Map<String, Value>,
    (path, depth): (&mut String, usize),
    visit: &mut impl FnMut(&str, usize, &Value) -> Result<(), E>,
) -> Result<(), E> {
    let len = path.len();
    fields.iter().try_for_each(|(name, value)| {
        path.extend([".", name]);
        let walked = walk(value, (path, depth + 1), visit);
        path.truncate(len);
        walked
    })
}

/// The limit that some metadata exceeds.
pub(super) fn check(fields: &Map<String, Value>) -> Result<(), &'static str> {
    let (mut values, mut bytes) = (0, 0);
    walk_fields(fields, (&mut String::new(), 0), &mut |path, depth, value| {
        let names = value.as_object().into_iter().flat_map(Map::keys);
        values += 1;
        bytes += value.as_str().map_or(0, str::len) + names.map(String::len).sum::<usize>();
        bytes += if depth == 1 { path.len() - 1 } else { 0 };
        match () {
            () if depth > MAX_DEPTH => Err("it is nested more than 16 deep"),
            () if path.len() > MAX_PATH_BYTES + 1 => Err("the path of a field has more than 256 bytes"),
            () if values > MAX_METADATA_VALUES => Err("it has more than 4,096 values"),
            () if bytes > MAX_METADATA_BYTES => Err("its names and strings have more than 256 KiB"),
            () => Ok(()),
        }
    })
}

/// The number of fields, then each name and value, ascending.
pub(super) fn encode(fields: &Map<String, Value>, writer: &mut Writer) {
    // A feature of serde_json would keep the order of insertion.
    let mut fields: Vec<_> = fields.iter().collect();
    fields.sort_unstable_by_key(|&(name, _)| name);
    writer.varint(fields.len() as u64);
    for (name, value) in fields {
        writer.str(name);
        encode_value(value, writer);
    }
}

fn encode_value(value: &Value, writer: &mut Writer) {
    match value {
        Value::Null => writer.u8(NULL),
        Value::Bool(truth) => writer.u8(if *truth { TRUE } else { FALSE }),
        Value::Number(number) if let Some(integer) = number.as_i128() => {
            writer.u8(INTEGER);
            writer.zigzag(integer);
        }
        Value::Number(number) => {
            writer.u8(FLOAT);
            writer.u64(number.as_f64().unwrap_or_default().to_bits());
        }
        Value::String(text) => {
            writer.u8(STRING);
            writer.str(text);
        }
        Value::Array(items) => {
            writer.u8(ARRAY);
            writer.varint(items.len() as u64);
            items.iter().for_each(|item| encode_value(item, writer));
        }
        Value::Object(fields) => {
            writer.u8(OBJECT);
            encode(fields, writer);
        }
    }
}

const INVALID: DecodeError = DecodeError::Invalid { what: "metadata" };

pub(super) fn decode(reader: &mut Reader<'_>) -> Result<Map<String, Value>, DecodeError> {
    let fields = decode_fields(reader, 0, &mut 0)?;
    check(&fields).map(|()| fields).map_err(|_| INVALID)
}

fn decode_fields(
    reader: &mut Reader<'_>,
    depth: usize,
    values: &mut usize,
) -> Result<Map<String, Value>, DecodeError> {
    let (mut fields, mut last) = (Map::new(), None);
    for _ in 0..reader.count(2)? {
        let name = reader.str()?;
        if last.replace(name) >= Some(name) {
            return Err(INVALID);
        }
        fields.insert(name.to_owned(), decode_value(reader, depth + 1, values)?);
    }
    Ok(fields)
}

fn decode_value(reader: &mut Reader<'_>, depth: usize, values: &mut usize) -> Result<Value, DecodeError> {
    *values += 1;
    if depth > MAX_DEPTH || *values > MAX_METADATA_VALUES {
        return Err(INVALID);
    }
    Ok(match reader.u8()? {
        NULL => Value::Null,
        tag @ (FALSE | TRUE) => Value::Bool(tag == TRUE),
        INTEGER => {
            let integer = reader.zigzag()?;
            let number = i64::try_from(integer).map(Value::from);
            number.or_else(|_| u64::try_from(integer).map(Value::from)).map_err(|_| INVALID)?
        }
        FLOAT => Number::from_f64(f64::from_bits(reader.u64()?)).ok_or(INVALID)?.into(),
        STRING => reader.str()?.into(),
        ARRAY => (0..reader.count(1)?)
            .map(|_| decode_value(reader, depth + 1, values))
            .collect::<Result<_, _>>()?,
        OBJECT => decode_fields(reader, depth, values)?.into(),
        got => return Err(DecodeError::UnknownTag { what: "metadata value", got }),
    })
}

/// The path under which a document's id is a term. Those of fields start with a dot.
pub(crate) const ID_PATH: &str = "id";

/// Appends a value's term: a byte for its type, then bytes that order as the values of that type do.
///
/// A number is its nearest float and the integer that this lacks, so that integers and floats compare exactly.
pub(super) fn push_term(value: &Value, term: &mut Vec<u8>) {
    match value {
        Value::Null => term.push(NULL),
        Value::Bool(truth) => term.push(if *truth { TRUE } else { FALSE }),
        Value::Number(number) => {
            // Adding zero turns −0 into 0.
            let nearest = number.as_f64().unwrap_or_default() + 0.0;
            let rest = number.as_i128().map_or(0, |integer| integer - nearest as i128); // at most 1,024 in magnitude
            let bits = if nearest < 0.0 { !nearest.to_bits() } else { nearest.to_bits() | 1 << 63 };
            term.push(FLOAT);
            term.extend(bits.to_be_bytes());
            term.extend(((rest + 0x8000) as u16).to_be_bytes());
        }
        Value::String(text) => {
            term.push(STRING);
            term.extend(text.as_bytes());
        }
        Value::Array(_) | Value::Object(_) => term.push(OBJECT),
    }
}

/// The string that a term stands for, if it is one.
pub(crate) fn string_of(term: &[u8]) -> Option<&str> {
    str::from_utf8(term.strip_prefix(&[STRING])?).ok()
}

/// Whether there is an object, or an array with an element, at a path.
pub(super) fn has_filled_container(fields: &Map<String, Value>, wanted: &str) -> bool {
    let mut stop_at_one = |path: &str, _, value: &Value| {
        let is_filled = value.is_object() || value.as_array().is_some_and(|items| !items.is_empty());
        if is_filled && path == wanted { Err(()) } else { Ok(()) }
    };
    walk_fields(fields, (&mut String::new(), 0), &mut stop_at_one).is_err()
}

/// Calls `take` with each path and term of a document.
pub(crate) fn terms(id: &str, fields: &Map<String, Value>, mut take: impl FnMut(&str, &[u8])) {
    let mut term = [&[STRING], id.as_bytes()].concat();
    take(ID_PATH, &term);
    let Ok(()) = walk_fields::<!>(fields, (&mut String::new(), 0), &mut |path, _, value| {
        term.clear();
        push_term(value, &mut term);
        take(path, &term);
        Ok(())
    });
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    fn stored(fields: &Value) -> Vec<u8> {
        let mut writer = Writer::new();
        encode(fields.as_object().unwrap(), &mut writer);
        writer.into_bytes()
    }

    #[test]
    fn numbers_order_exactly_whatever_their_type() {
        let term = |value: &Value| {
            let mut term = Vec::new();
            push_term(value, &mut term);
            term
        };
        let ascending = json!([
            -1e300,
            i64::MIN,
            i64::MIN + 1,
            -1,
            -0.5,
            0,
            1e-300,
            9_007_199_254_740_992.0,
            9_007_199_254_740_993_u64,
            u64::MAX - 1,
            u64::MAX,
            18_446_744_073_709_551_616.0
        ]);
        assert!(ascending.as_array().unwrap().iter().map(term).is_sorted_by(|a, b| a < b));
        assert_eq!([term(&json!(-0.0)), term(&json!(3.0))], [term(&json!(0)), term(&json!(3))]);
    }

    #[test]
    fn each_limit_holds_for_new_and_for_stored_metadata() {
        let nested = |depth| (0..depth).fold(json!(1), |inner, _| json!({ "a": inner }));
        let cases = |more: usize| {
            [
                nested(MAX_DEPTH + more),
                json!({ "a": vec![0; MAX_METADATA_VALUES - 1 + more] }),
                json!({ "a": { "b".repeat(MAX_PATH_BYTES - 2 + more): 0 } }),
                json!({ "a": "b".repeat(MAX_METADATA_BYTES - 1 + more) }),
            ]
        };
        for (fields, is_allowed) in
            [true, false].into_iter().flat_map(|fits| cases(usize::from(!fits)).map(|case| (case, fits)))
        {
            assert_eq!(check(fields.as_object().unwrap()).is_ok(), is_allowed);
            assert_eq!(
                decode(&mut Reader::new(&stored(&fields))).ok().map(Value::from),
                is_allowed.then_some(fields)
            );
        }
    }

    proptest! {
        #[test]
        fn no_bytes_panic_and_what_decodes_has_no_other_encoding(bytes in proptest::collection::vec(0_u8..9, 0..12)) {
            let reader = &mut Reader::new(&bytes);
            if let Ok(fields) = decode(reader) {
                prop_assert_eq!(stored(&fields.into()), &bytes[..bytes.len() - reader.remaining()]);
            }
        }
    }
}
