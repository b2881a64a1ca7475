//! Numbers that are `numeric` in PostgreSQL: those with a fraction or an exponent, and integers beyond `bigint`. There
//! is no such type here, so they stay text until their use decides what they become.

use super::parse::{invalid, out_of_range};
use super::{Type, Value};
use crate::error::{Error, Result, SqlState};

/// The largest exponent, which bounds how much longer than its text a number gets.
const MAX_EXPONENT: usize = 1_000;

/// Converts a number as PostgreSQL converts a `numeric`, to text or to another kind of number.
pub(crate) fn convert(text: &str, ty: Type) -> Result<Value> {
    match ty {
        Type::Float4 | Type::Float8 => Value::parse(text, ty),
        Type::Text => digits(text).map(Value::Text),
        _ => {
            let digits = digits(text)?;
            let (whole, fraction) = digits.split_once('.').unwrap_or((&digits, ""));
            // A half is rounded away from zero.
            let carry = i64::from(fraction >= "5") * if whole.starts_with('-') { -1 } else { 1 };
            Value::integer(whole.parse::<i64>().ok().and_then(|whole| whole.checked_add(carry)), ty)
        }
    }
}

/// The float that shows as this number, if there is one.
pub(crate) fn exact_float(text: &str) -> Result<Value> {
    let significant =
        |text: &str| digits(text).map(|digits| digits.replace(['-', '.'], "").trim_matches('0').to_owned());
    match Value::parse(text, Type::Float8)? {
        Value::Float(number)
            if number.is_finite() && significant(&number.to_string())? != significant(text)? =>
        {
            let message = "the number has more digits than double precision holds, and there is no numeric";
            Err(Error::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, message)
                .with_hint("Cast it with ::text to keep the digits, or with ::float8 to round it."))
        }
        value => Ok(value),
    }
}

/// The nearest float, if that changes only the fraction.
pub(crate) fn near_float(text: &str) -> Result<Value> {
    match Value::parse(text, Type::Float8)? {
        Value::Float(number) if number.abs() >= 1e15 => exact_float(text),
        value => Ok(value),
    }
}

/// The number as PostgreSQL prints it: without an exponent, and with the zeros at the end of its fraction.
pub(crate) fn digits(text: &str) -> Result<String> {
    let text = text.trim_ascii();
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let unsigned = mantissa.trim_prefix(['+', '-']);
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let all = [whole, fraction].concat();
    let exponent = exponent
        .parse::<isize>()
        .ok()
        .filter(|_| !all.is_empty() && all.bytes().all(|byte| byte.is_ascii_digit()));
    let exponent = exponent.ok_or_else(|| invalid(text, Type::Float8))?;
    if exponent.unsigned_abs() > MAX_EXPONENT {
        return Err(out_of_range(Type::Float8));
    }
    let zeros = "0".repeat(exponent.unsigned_abs());
    let (padded, point) = match exponent {
        ..0 => (zeros + &all, whole.len()),
        _ => (all + &zeros[fraction.len().min(zeros.len())..], whole.len() + zeros.len()),
    };
    let (whole, fraction) = padded.split_at(point);
    let sign = if mantissa.starts_with('-') && padded.bytes().any(|digit| digit != b'0') { "-" } else { "" };
    let whole = Some(whole.trim_start_matches('0')).filter(|whole| !whole.is_empty()).unwrap_or("0");
    Ok(format!("{sign}{whole}{}{fraction}", if fraction.is_empty() { "" } else { "." }))
}
