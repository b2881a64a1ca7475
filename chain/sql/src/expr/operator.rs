//! What the operators and functions compute.

use std::cmp::Ordering;

use tensor_kernels::Metric;

use super::{compare, like, numeric};
use crate::budget::{Reservation, hold, step};
use crate::error::{Error, Result, SqlState};
use crate::value::{Real, Type, Value, check_elements, decimal, json, out_of_range};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Comparison {
    Less,
    AtMost,
    Equal,
    NotEqual,
    AtLeast,
    Greater,
}

impl Comparison {
    /// The comparison that says the same with the operands exchanged.
    pub(super) const fn mirrored(self) -> Self {
        match self {
            Self::Less => Self::Greater,
            Self::AtMost => Self::AtLeast,
            Self::AtLeast => Self::AtMost,
            Self::Greater => Self::Less,
            symmetric => symmetric,
        }
    }

    const fn accepts(self, order: Ordering) -> bool {
        match self {
            Self::Less => order.is_lt(),
            Self::AtMost => order.is_le(),
            Self::Equal => order.is_eq(),
            Self::NotEqual => order.is_ne(),
            Self::AtLeast => order.is_ge(),
            Self::Greater => order.is_gt(),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Arithmetic {
    Add,
    Subtract,
    Multiply,
    Divide,
    Remainder,
}

/// An operator or a function. All but the first three give NULL if an operand is NULL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Operator {
    IsNull,
    Array,
    /// Whether the first operand is in the second, an array.
    In,
    Not,
    Compare(Comparison),
    /// On two numbers of this type.
    Arithmetic(Arithmetic, Type),
    Concatenate,
    Like,
    /// Rewrites a pattern for `LIKE ... ESCAPE`.
    Escape,
    Lower,
    Upper,
    /// Lower case for `ILIKE`: each character becomes one, whatever is around it.
    FoldCase,
    Length,
    /// pgvector's `<=>`, `<->` or `<#>`.
    Distance(Metric),
    /// `->` on the text of some JSON.
    Member,
    /// `->>`
    MemberText,
    /// `@>`
    Contains,
    /// `::jsonb`, which checks the text and gives it one form.
    Json,
    Cast(Type),
    /// Checks that a vector has this dimension.
    Dimension(usize),
    /// Shows the stored bytes of a `value` column as text.
    StoredText,
    /// The same for a value that is stored again, where `\x` and hex digits must not replace the bytes.
    ExactText,
    /// A `real` as text.
    RealText,
    /// The digits of a number that is `numeric` in PostgreSQL, as the float that has the same digits.
    Decimal,
    /// The same for a result or an array of such numbers, whose fraction may be rounded.
    Computed,
    /// Such digits, converted as PostgreSQL converts a `numeric`.
    FromDecimal(Type),
    /// On such digits or integers. It gives digits.
    DecimalArithmetic(Arithmetic),
    /// Such digits or an integer, as a value that compares as the number does.
    DecimalKey,
    /// Changes nothing. It marks an array of `real`, which PostgreSQL prints with other digits.
    Inexact,
    /// The text of a `date` or `timestamp` parameter, as a time.
    Time,
    /// Fails unless the `height` that an `INSERT` gives is NULL.
    NoHeight,
}

impl Operator {
    pub(super) fn apply(self, operands: &[&Value]) -> Result<Value> {
        use Value::{Array, Bool, Bytes, Float, Int, Null, Text, Vector};
        Ok(match (self, operands) {
            (Self::IsNull, [value]) => Bool(**value == Null),
            (Self::Array, _) => Array(operands.iter().copied().cloned().collect()),
            (Self::In, [tested, Array(values)]) => {
                match values.iter().find(|value| compare(value, tested).is_eq()) {
                    _ if values.is_empty() => Bool(false),
                    Some(value) if *value != Null => Bool(true),
                    _ if **tested == Null || values.contains(&Null) => Null,
                    _ => Bool(false),
                }
            }
            _ if operands.contains(&&Null) => Null,
            (Self::Not, [Bool(truth)]) => Bool(!truth),
            (Self::Compare(comparison), [left, right]) => Bool(comparison.accepts(compare(left, right))),
            (Self::Arithmetic(operation, ty), [Int(left), Int(right)]) => {
                operation.on_integers(*left, *right, ty)?
            }
            (Self::Arithmetic(operation, ty), [Float(left), Float(right)]) => {
                cast(&operation.on_floats(*left, *right)?, ty)?
            }
            (Self::Concatenate, [Text(left), Text(right)]) => Text([left.as_str(), right].concat()),
            (Self::Like, [Text(text), Text(pattern)]) => Bool(like::matches(text, pattern)?),
            (Self::Escape, [Text(pattern), Text(escape)]) => Text(like::with_backslash(pattern, escape)?),
            (Self::Lower, [Text(text)]) => Text(text.to_lowercase()),
            (Self::Upper, [Text(text)]) => Text(text.to_uppercase()),
            (Self::FoldCase, [Text(text)]) => {
                Text(text.chars().filter_map(|c| c.to_lowercase().next()).collect())
            }
            (Self::Length, [Text(text)]) => text.chars().count().into(),
            (Self::Length, [Bytes(bytes)]) => bytes.len().into(),
            (Self::Length, [Vector(components)]) => components.len().into(),
            (Self::Distance(metric), [Vector(left), Vector(right)]) => Float(distance(metric, left, right)?),
            (Self::Member | Self::MemberText, [Text(text), name]) => {
                json::member(&parsed(text)?.0, name, self == Self::MemberText)
            }
            (Self::Contains, [Text(whole), Text(part)]) => {
                Bool(json::contains(&parsed(whole)?.0, &parsed(part)?.0, &|| step(8))?)
            }
            (Self::Json, [Text(text)]) => Text(json::text(&parsed(text)?.0)),
            (Self::Cast(ty), [value]) => cast(value, ty)?,
            (Self::Dimension(expected), [Vector(components)]) => {
                Value::check_dimension(components, expected)?;
                Vector(components.clone())
            }
            (Self::StoredText, [Bytes(bytes)]) => Value::text_of(bytes.clone()),
            (Self::ExactText, [Bytes(bytes)]) => exact_text(bytes)?,
            (Self::RealText, [Float(number)]) => Text(Real(*number).to_string()),
            (Self::Decimal, [Text(digits)]) => decimal::exact_float(digits)?,
            (Self::Computed, [numbers]) => each_number(numbers, &decimal::near_float)?,
            (Self::FromDecimal(ty), [numbers @ Array(_)]) => {
                let element = if ty == Type::Vector { Type::Float8 } else { ty.element().unwrap_or(ty) };
                cast(&each_number(numbers, &|digits| decimal::convert(digits, element))?, ty)?
            }
            (Self::FromDecimal(ty), [number]) => decimal::convert(&number.to_string(), ty)?,
            (Self::DecimalArithmetic(operation), [left, right]) => {
                numeric::compute(operation, &left.to_string(), &right.to_string())?
            }
            (Self::DecimalKey, [numbers]) => each_number(numbers, &numeric::key)?,
            (Self::Inexact, [value]) => Value::clone(value),
            (Self::NoHeight, _) => {
                let error =
                    Error::new(SqlState::GENERATED_ALWAYS, "column \"height\" is filled in by the chain");
                return Err(error.with_hint("Leave it out, or give NULL."));
            }
            (Self::Time, [Text(text)]) => Value::parse(text, Type::Timestamptz)?,
            _ => {
                return Err(Error::new(
                    SqlState::INTERNAL_ERROR,
                    format!("{self:?} got operands of other types"),
                ));
            }
        })
    }
}

impl Arithmetic {
    fn on_integers(self, left: i64, right: i64, ty: Type) -> Result<Value> {
        let result = match self {
            Self::Divide | Self::Remainder if right == 0 => return Err(division_by_zero()),
            Self::Add => left.checked_add(right),
            Self::Subtract => left.checked_sub(right),
            Self::Multiply => left.checked_mul(right),
            Self::Divide => left.checked_div(right),
            Self::Remainder => Some(left.wrapping_rem(right)),
        };
        Value::integer(result, ty)
    }

    fn on_floats(self, left: f64, right: f64) -> Result<Value> {
        let result = match self {
            Self::Divide | Self::Remainder if right == 0.0 => return Err(division_by_zero()),
            Self::Add => left + right,
            Self::Subtract => left - right,
            Self::Multiply => left * right,
            Self::Divide => left / right,
            Self::Remainder => left % right,
        };
        if result.is_infinite() && left.is_finite() && right.is_finite() {
            return Err(Error::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, "value out of range: overflow"));
        }
        Ok(Value::Float(result))
    }
}

/// Converts the digits of a number, or of each in an array.
fn each_number(value: &Value, convert: &impl Fn(&str) -> Result<Value>) -> Result<Value> {
    match value {
        Value::Null => Ok(Value::Null),
        Value::Array(elements) => {
            // An exponent makes a result far longer than its operand.
            let mut held = hold(0)?;
            let converted = elements.iter().map(|element| {
                let value = each_number(element, convert)?;
                held.grow(value.size()).and_then(|()| step(value.size())).map(|()| value)
            });
            converted.collect::<Result<_>>().map(Value::Array)
        }
        number => convert(&number.to_string()),
    }
}

/// JSON with the memory that it may take: a value of two bytes becomes 32, and an object of a few becomes a node of a
/// tree.
fn parsed(text: &str) -> Result<(serde_json::Value, Reservation)> {
    let held = hold(32 * text.len() + 640 * text.bytes().filter(|&byte| byte == b'{').count())?;
    Ok((json::parse(text)?, held))
}

fn exact_text(bytes: &[u8]) -> Result<Value> {
    str::from_utf8(bytes).ok().filter(|text| !text.contains('\0')).map(Value::from).ok_or_else(|| {
        Error::new(
            SqlState::CHARACTER_NOT_IN_REPERTOIRE,
            "the stored value is not text, so no text can be made from it",
        )
        .with_hint("Nothing was written. Use value::bytea, or leave the row out with WHERE.")
    })
}

pub(super) fn division_by_zero() -> Error {
    Error::new(SqlState::DIVISION_BY_ZERO, "division by zero")
}

/// pgvector's distances, for which smaller is nearer. The cosine distance of a zero vector is NaN.
pub(crate) fn distance(metric: Metric, left: &[f32], right: &[f32]) -> Result<f64> {
    if left.len() != right.len() {
        let message = format!("different vector dimensions {} and {}", left.len(), right.len());
        return Err(Error::new(SqlState::DATA_EXCEPTION, message));
    }
    let sum = |term: fn(f64, f64) -> f64| {
        left.iter().zip(right).fold(0.0, |sum, (&x, &y)| sum + term(x.into(), y.into()))
    };
    Ok(match metric {
        Metric::Cosine => {
            1.0 - (sum(|x, y| x * y) / (sum(|x, _| x * x) * sum(|_, y| y * y)).sqrt()).clamp(-1.0, 1.0)
        }
        Metric::Dot => -sum(|x, y| x * y),
        Metric::L2 => sum(|x, y| (x - y) * (x - y)).sqrt(),
    })
}

/// Converts a value that is not NULL. `coerce` decides which conversions are allowed.
fn cast(value: &Value, ty: Type) -> Result<Value> {
    let as_f32 = |element: &Value| match element {
        Value::Float(number) => Ok(*number as f32),
        Value::Int(number) => Ok(*number as f32),
        _ => Err(Error::new(SqlState::DATA_EXCEPTION, "array must not contain nulls")),
    };
    match (value, ty) {
        (Value::Null, _) => Ok(Value::Null),
        (Value::Text(text), _) => Value::parse(text, ty),
        (Value::Bool(truth), Type::Text) => Ok(truth.to_string().into()),
        (_, Type::Text) => Ok(value.to_string().into()),
        (Value::Int(number), Type::Float4 | Type::Float8) => cast(&Value::Float(*number as f64), ty),
        (Value::Int(number), _) => Value::integer(Some(*number), ty),
        (&Value::Float(number), Type::Float4) => match f64::from(number as f32) {
            real if real.is_finite() != number.is_finite() || (real == 0.0) != (number == 0.0) => {
                Err(out_of_range(ty))
            }
            real => Ok(Value::Float(real)),
        },
        (Value::Float(number), Type::Int2 | Type::Int4 | Type::Int8) => {
            let in_range = (i64::MIN as f64..i64::MAX as f64).contains(number);
            Value::integer(in_range.then(|| number.round_ties_even() as i64), ty)
        }
        (Value::Vector(components), Type::Float8Array) => {
            check_elements(components.len())?;
            Ok(Value::Array(components.iter().map(|&component| Value::Float(component.into())).collect()))
        }
        (Value::Array(elements), _) => match ty.element() {
            Some(ty) => {
                elements.iter().map(|element| cast(element, ty)).collect::<Result<_>>().map(Value::Array)
            }
            None => Value::vector(elements.iter().map(as_f32).collect::<Result<_>>()?),
        },
        _ => Ok(value.clone()),
    }
}
