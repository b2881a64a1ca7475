//! Exact arithmetic and comparison on the digits of numbers that are `numeric` in PostgreSQL.

use num_bigint::{BigInt, Sign};

use super::operator::{Arithmetic, division_by_zero};
use crate::budget::step;
use crate::error::{Error, Result, SqlState};
use crate::value::decimal::digits;
use crate::value::{Type, Value};

/// Most characters of an operand. The work grows with their square.
const MAX_DIGITS: usize = 2_000;

/// `units` × 10^-`scale`
struct Number {
    units: BigInt,
    scale: u32,
}

impl Number {
    fn parse(text: &str) -> Result<Self> {
        let digits = digits(text)?;
        let (whole, fraction) = digits.split_once('.').unwrap_or((&digits, ""));
        let units = (digits.len() <= MAX_DIGITS).then(|| [whole, fraction].concat().parse().ok()).flatten();
        let units = units.ok_or_else(|| {
            let message = format!("arithmetic takes numbers of at most {MAX_DIGITS} digits");
            Error::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, message)
        })?;
        step(digits.len() * (1 + digits.len() / 100))?;
        Ok(Self { units, scale: fraction.len() as u32 })
    }

    /// Its units at a scale that is not less than its own.
    fn at(&self, scale: u32) -> BigInt {
        &self.units * BigInt::from(10).pow(scale - self.scale)
    }

    /// The place and the value of its first digit in base 10,000, in which PostgreSQL computes.
    fn leading(&self) -> (i64, u32) {
        let scale = self.scale.next_multiple_of(4);
        let text = self.at(scale).magnitude().to_string();
        let (below, length) = ((text.len() - 1) / 4, (text.len() - 1) % 4 + 1);
        match text[..length].parse() {
            Ok(first @ 1..) => (i64::from(below as u32) - i64::from(scale / 4), first),
            _ => (0, 0),
        }
    }

    /// PostgreSQL keeps at least 16 digits and the scale of each operand, and rounds a half away from zero.
    fn divided_by(&self, divisor: &Self) -> Self {
        let ((place, first), (divisor_place, divisor_first)) = (self.leading(), divisor.leading());
        let place = place - divisor_place - i64::from(first <= divisor_first);
        let scale = u32::try_from(16 - 4 * place).unwrap_or(0).max(self.scale).max(divisor.scale).min(1_000);
        let common = self.scale.max(scale + divisor.scale);
        let twice = self.at(common) * 2_u8 / divisor.at(common - scale);
        Self { units: &twice - &twice / 2_u8, scale }
    }
}

/// The digits of the result, with as many after the point as PostgreSQL gives it.
pub(super) fn compute(operation: Arithmetic, left: &str, right: &str) -> Result<Value> {
    let (left, right) = (Number::parse(left)?, Number::parse(right)?);
    let scale = left.scale.max(right.scale);
    let Number { units, scale } = match operation {
        Arithmetic::Divide | Arithmetic::Remainder if right.units.sign() == Sign::NoSign => {
            return Err(division_by_zero());
        }
        Arithmetic::Add => Number { units: left.at(scale) + right.at(scale), scale },
        Arithmetic::Subtract => Number { units: left.at(scale) - right.at(scale), scale },
        Arithmetic::Multiply => Number { units: left.units * right.units, scale: left.scale + right.scale },
        Arithmetic::Divide => left.divided_by(&right),
        Arithmetic::Remainder => Number { units: left.at(scale) % right.at(scale), scale },
    };
    let padded = format!("{:0>width$}", units.magnitude().to_string(), width = scale as usize + 1);
    let (whole, fraction) = padded.split_at(padded.len() - scale as usize);
    let sign = if units.sign() == Sign::Minus { "-" } else { "" };
    Ok(format!("{sign}{whole}{}{fraction}", if scale == 0 { "" } else { "." }).into())
}

/// Bytes that are equal and in order as the numbers are.
pub(super) fn key(text: &str) -> Result<Value> {
    let digits = match digits(text) {
        Ok(digits) => digits,
        Err(error) => {
            return match Value::parse(text, Type::Float8) {
                Ok(Value::Float(number)) if number.is_nan() => Ok(Value::Bytes(vec![3])),
                Ok(Value::Float(f64::INFINITY)) => Ok(Value::Bytes(vec![2])),
                Ok(Value::Float(f64::NEG_INFINITY)) => Ok(Value::Bytes(Vec::new())),
                _ => Err(error),
            };
        }
    };
    let unsigned = digits.trim_start_matches('-');
    let whole = unsigned.find('.').unwrap_or(unsigned.len()) as u32;
    let significant = unsigned.replace('.', "");
    // The last byte puts 1.5 before 1.55, and so -1.55 before -1.5.
    let bytes = whole.to_be_bytes().into_iter().chain(significant.trim_end_matches('0').bytes()).chain([0]);
    Ok(Value::Bytes(match digits.starts_with('-') {
        true => [0].into_iter().chain(bytes.map(|byte| !byte)).collect(),
        false => [1].into_iter().chain(bytes).collect(),
    }))
}
