//! The binary format of values. A vector is pgvector's: its length, two zero bytes, and big-endian floats.

use bytes::{Buf, BufMut, BytesMut};

use super::socket::utf8;
use super::types::{Encoding, WireType};
use crate::error::{Error, Result, SqlState};
use crate::value::{Type, Value, check_elements};

/// PostgreSQL counts microseconds from 2000-01-01.
const EPOCH: i64 = 946_684_800_000_000;

pub(super) fn decode(wire: &WireType, bytes: &[u8]) -> Result<Value> {
    let value = match (wire.name, wire.ty) {
        ("numeric" | "bit", _) => {
            return Err(Error::unsupported(
                format!("the binary format of {}", wire.name),
                "Pass the value as text.",
            ));
        }
        ("oid", _) => exactly(bytes).map(|bytes| Value::Int(u32::from_be_bytes(bytes).into())),
        ("uuid", _) => exactly(bytes).map(|bytes| format!("{:032x}", u128::from_be_bytes(bytes)).into()),
        ("date", _) => exactly(bytes).map(|bytes| {
            Value::Timestamp(
                i64::from(i32::from_be_bytes(bytes)).saturating_mul(86_400_000_000).saturating_add(EPOCH),
            )
        }),
        ("jsonb", _) => bytes.strip_prefix(&[1]).map(text).transpose()?,
        (_, Type::Text) => Some(text(bytes)?),
        (_, Type::Bytea) => Some(Value::Bytes(bytes.to_vec())),
        (_, Type::Bool) => exactly(bytes).map(|[byte]| Value::Bool(byte != 0)),
        (_, Type::Int2) => exactly(bytes).map(|bytes| Value::Int(i16::from_be_bytes(bytes).into())),
        (_, Type::Int4) => exactly(bytes).map(|bytes| Value::Int(i32::from_be_bytes(bytes).into())),
        (_, Type::Int8) => exactly(bytes).map(i64::from_be_bytes).map(Value::Int),
        (_, Type::Float4) => exactly(bytes).map(|bytes| Value::Float(f32::from_be_bytes(bytes).into())),
        (_, Type::Float8) => exactly(bytes).map(f64::from_be_bytes).map(Value::Float),
        (_, Type::Timestamptz) => {
            exactly(bytes).map(|bytes| Value::Timestamp(i64::from_be_bytes(bytes).saturating_add(EPOCH)))
        }
        (_, Type::Vector) => components(bytes).map(Value::vector).transpose()?,
        (_, Type::TextArray | Type::Int8Array | Type::Float8Array) => {
            wire.element.and_then(|element| array(element, bytes)).transpose()?
        }
    };
    value.ok_or_else(|| {
        Error::new(SqlState("22P03"), format!("incorrect binary data format for type {}", wire.sql_name()))
    })
}

fn exactly<const N: usize>(bytes: &[u8]) -> Option<[u8; N]> {
    bytes.try_into().ok()
}

fn text(bytes: &[u8]) -> Result<Value> {
    Value::parse(utf8(bytes)?, Type::Text)
}

fn components(mut bytes: &[u8]) -> Option<Vec<f32>> {
    let (length, unused) = (bytes.try_get_u16().ok()?, bytes.try_get_u16().ok()?);
    let (floats, rest) = bytes.as_chunks();
    (unused == 0 && floats.len() == usize::from(length) && rest.is_empty())
        .then(|| floats.iter().map(|&float| f32::from_be_bytes(float)).collect())
}

/// An array of one dimension, or an empty one.
fn array(element: &WireType, mut bytes: &[u8]) -> Option<Result<Value>> {
    let mut word = || bytes.try_get_u32().ok();
    let (dimensions, _has_nulls, oid) = (word()?, word()?, word()?);
    let (length, _lower_bound) = match dimensions {
        0 => (0, 0),
        1 => (word()?, word()?),
        _ => return None,
    };
    if let Err(error) = check_elements(length as usize) {
        return Some(Err(error));
    }
    let fields = (0..length).map(|_| take_field(&mut bytes)).collect::<Option<Vec<_>>>()?;
    let values =
        fields.into_iter().map(|field| field.map_or(Ok(Value::Null), |field| decode(element, field)));
    (oid == element.oid && bytes.is_empty()).then(|| values.collect::<Result<_>>().map(Value::Array))
}

/// Takes a length and that many bytes, if they are all there. The length -1 stands for NULL.
pub(super) fn take_field<'b>(bytes: &mut &'b [u8]) -> Option<Option<&'b [u8]>> {
    match bytes.try_get_u32().ok()? {
        u32::MAX => Some(None),
        length => bytes.split_off(..length as usize).map(Some),
    }
}

pub(super) fn encode(wire: &WireType, value: &Value, out: &mut BytesMut) -> Result<()> {
    let unfit =
        || Error::new(SqlState::DATA_EXCEPTION, format!("the value does not fit type {}", wire.sql_name()));
    match (wire.ty, value) {
        (Type::Text, _) => wire.write_text(value, out),
        (Type::Bytea, Value::Bytes(bytes)) => out.put_slice(bytes),
        (Type::Bool, Value::Bool(truth)) => out.put_u8((*truth).into()),
        (Type::Int2, Value::Int(number)) => out.put_i16((*number).try_into().map_err(|_| unfit())?),
        (Type::Int4, Value::Int(number)) => out.put_i32((*number).try_into().map_err(|_| unfit())?),
        (Type::Int8, Value::Int(number)) if wire.name == "oid" => {
            out.put_u32((*number).try_into().map_err(|_| unfit())?)
        }
        (Type::Int8, Value::Int(number)) => out.put_i64(*number),
        (Type::Float4, Value::Float(number)) => out.put_f32(*number as f32),
        (Type::Float8, Value::Float(number)) => out.put_f64(*number),
        (Type::Timestamptz, Value::Timestamp(micros)) => out.put_i64(micros.saturating_sub(EPOCH)),
        (Type::Vector, Value::Vector(components)) => {
            out.put_u16(components.len().try_into().map_err(|_| unfit())?);
            out.put_u16(0);
            components.iter().for_each(|&component| out.put_f32(component));
        }
        (_, Value::Array(values)) => {
            let element = wire.element.ok_or_else(unfit)?;
            let header = [1, values.contains(&Value::Null).into(), element.oid, values.len() as u32, 1];
            let header = if values.is_empty() { &[0, 0, element.oid][..] } else { &header };
            header.iter().for_each(|&word| out.put_u32(word));
            values.iter().try_for_each(|value| element.encode(value, Encoding::Binary, out))?;
        }
        _ => return Err(unfit()),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::types::ALL;
    use super::*;

    /// The bytes are those of PostgreSQL's `*_send` functions and of pgvector's `vector_send`.
    #[test]
    fn values_have_postgresqls_bytes() {
        for (ty, text, hex) in [
            (Type::Bool, "t", "01"),
            (Type::Int2, "-2", "fffe"),
            (Type::Int4, "70000", "00011170"),
            (Type::Float8, "1.5", "3ff8000000000000"),
            (Type::Timestamptz, "2000-01-01 00:00:01+00", "00000000000f4240"),
            (Type::Vector, "[1,-2]", "000200003f800000c0000000"),
            (Type::TextArray, "{}", "000000000000000000000019"),
            (Type::TextArray, "{a,NULL}", "00000001000000010000001900000002000000010000000161ffffffff"),
        ] {
            let (wire, value, mut bytes) =
                (WireType::of(ty), Value::parse(text, ty).unwrap(), BytesMut::new());
            encode(wire, &value, &mut bytes).unwrap();
            assert_eq!(format!("{bytes:x}"), hex);
            assert_eq!(decode(wire, &bytes), Ok(value));
        }
    }

    proptest! {
        #[test]
        fn any_bytes_are_decoded_or_refused(bytes in prop::collection::vec(prop_oneof![0..2_u8, any::<u8>()], 0..32)) {
            for wire in ALL {
                if let Err(error) = decode(wire, &bytes) {
                    prop_assert!(error.state.0.starts_with("22") || ["0A000", "54000"].contains(&error.state.0), "{error}");
                }
            }
        }
    }
}
