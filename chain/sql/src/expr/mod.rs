//! Typed expressions over one row, with SQL's three-valued logic.

pub(crate) mod bind;
pub(crate) mod forms;
pub(crate) mod like;

mod coerce;
mod operator;

use std::borrow::Cow;
use std::cmp::Ordering;

pub(crate) use self::operator::{Comparison, Operator, distance};
use crate::error::{Error, Result, SqlState};
use crate::value::Value;

/// Most bytes of an output row, and of the operands of one operator.
const MAX_ROW_BYTES: usize = 16 << 20;

/// An expression whose names are resolved and whose types are checked.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Expr {
    Constant(Value),
    /// `$1` is 0. [`fold`](Self::fold) replaces it.
    Parameter(usize),
    Column(usize),
    Call(Operator, Vec<Expr>),
    And(Vec<Expr>),
    Or(Vec<Expr>),
    Coalesce(Vec<Expr>),
    /// `IN` with constants, which are in ascending order.
    Among(Box<Expr>, Vec<Value>),
}

impl Expr {
    pub(crate) const TRUE: Self = Self::Constant(Value::Bool(true));

    /// Puts in the parameters, and computes whatever does not depend on the row.
    pub(crate) fn fold(&self, parameters: &[Value]) -> Result<Self> {
        let all = |exprs: &[Self]| exprs.iter().map(|expr| expr.fold(parameters)).collect::<Result<Vec<_>>>();
        let mut folded = match self {
            Self::Parameter(index) => Self::Constant(parameters.get(*index).cloned().unwrap_or(Value::Null)),
            Self::Constant(_) | Self::Column(_) | Self::Among(..) => self.clone(),
            Self::Call(operator, operands) => Self::Call(*operator, all(operands)?),
            Self::And(operands) => Self::And(all(operands)?),
            Self::Or(operands) => Self::Or(all(operands)?),
            Self::Coalesce(operands) => Self::Coalesce(all(operands)?),
        };
        if let Self::Call(_, operands) | Self::And(operands) | Self::Or(operands) | Self::Coalesce(operands) =
            &folded
            && operands.iter().all(|operand| matches!(operand, Self::Constant(_)))
        {
            return Ok(Self::Constant(folded.eval(&[])?.into_owned()));
        }
        if let Self::Call(Operator::In, operands) = &mut folded
            && let [tested, Self::Constant(Value::Array(values))] = operands.as_mut_slice()
        {
            values.sort_by(compare);
            return Ok(Self::Among(Box::new(tested.clone()), std::mem::take(values)));
        }
        Ok(folded)
    }

    /// The value of an expression without columns.
    pub(crate) fn value(&self, parameters: &[Value]) -> Result<Value> {
        Ok(self.fold(parameters)?.eval(&[])?.into_owned())
    }

    /// The value of a folded expression for a row.
    pub(crate) fn eval<'a>(&'a self, row: &'a [Value]) -> Result<Cow<'a, Value>> {
        Ok(Cow::Owned(match self {
            Self::Constant(value) => return Ok(Cow::Borrowed(value)),
            Self::Column(index) => return Ok(Cow::Borrowed(row.get(*index).unwrap_or(&Value::Null))),
            Self::Parameter(_) => Value::Null,
            Self::Call(operator, operands) => {
                operator.apply(&eval_all(operands, row)?.iter().map(AsRef::as_ref).collect::<Vec<_>>())?
            }
            Self::And(operands) => junction(operands, row, false)?,
            Self::Or(operands) => junction(operands, row, true)?,
            Self::Coalesce(operands) => {
                let mut values = operands.iter().map(|operand| operand.eval(row));
                let first = values.find(|value| !matches!(value.as_deref(), Ok(Value::Null)));
                return first.unwrap_or(Ok(Cow::Owned(Value::Null)));
            }
            Self::Among(tested, values) => match &*tested.eval(row)? {
                Value::Null if !values.is_empty() => Value::Null,
                tested if values.binary_search_by(|value| compare(value, tested)).is_ok() => true.into(),
                _ if values.last() == Some(&Value::Null) => Value::Null,
                _ => false.into(),
            },
        }))
    }

    /// Whether a condition is true for a row.
    pub(crate) fn holds(&self, row: &[Value]) -> Result<bool> {
        Ok(*self.eval(row)? == Value::Bool(true))
    }

    /// The conditions that must all be true for this one to be.
    pub(crate) fn conjuncts(&self) -> Vec<&Self> {
        match self {
            Self::And(operands) => operands.iter().flat_map(Self::conjuncts).collect(),
            other => vec![other],
        }
    }

    /// If this compares `subject` with a constant: the comparison with `subject` on its left, and the constant.
    pub(crate) fn comparison_of(&self, subject: &Self) -> Option<(Comparison, &Value)> {
        let Self::Call(Operator::Compare(comparison), operands) = self else { return None };
        match operands.as_slice() {
            [left, Self::Constant(value)] if left == subject => Some((*comparison, value)),
            [Self::Constant(value), right] if right == subject => Some((comparison.mirrored(), value)),
            _ => None,
        }
    }
}

/// Evaluates each expression for a row.
pub(crate) fn project(exprs: &[Expr], row: &[Value]) -> Result<Vec<Value>> {
    Ok(eval_all(exprs, row)?.into_iter().map(Cow::into_owned).collect())
}

fn eval_all<'a>(exprs: &'a [Expr], row: &'a [Value]) -> Result<Vec<Cow<'a, Value>>> {
    let (mut values, mut bytes) = (Vec::with_capacity(exprs.len()), 0);
    for expr in exprs {
        let value = expr.eval(row)?;
        bytes += value.size();
        if bytes > MAX_ROW_BYTES {
            return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "the values for one row exceed 16 MiB"));
        }
        values.push(value);
    }
    Ok(values)
}

/// Folds each expression.
pub(crate) fn fold_all(exprs: &[Expr], parameters: &[Value]) -> Result<Vec<Expr>> {
    exprs.iter().map(|expr| expr.fold(parameters)).collect()
}

/// `AND` if `false` decides it, `OR` if `true` does.
fn junction(operands: &[Expr], row: &[Value], decisive: bool) -> Result<Value> {
    let mut result = Value::Bool(!decisive);
    for operand in operands {
        match *operand.eval(row)? {
            Value::Bool(truth) if truth == decisive => return Ok(truth.into()),
            Value::Null => result = Value::Null,
            _ => {}
        }
    }
    Ok(result)
}

/// PostgreSQL's order of two values of one type, with the collation "C": NaN is above all numbers, and NULL above all.
pub(crate) fn compare(left: &Value, right: &Value) -> Ordering {
    match (left, right) {
        (Value::Bool(left), Value::Bool(right)) => left.cmp(right),
        (Value::Int(left), Value::Int(right)) | (Value::Timestamp(left), Value::Timestamp(right)) => {
            left.cmp(right)
        }
        (Value::Float(left), Value::Float(right)) => {
            left.partial_cmp(right).unwrap_or_else(|| left.is_nan().cmp(&right.is_nan()))
        }
        (Value::Text(left), Value::Text(right)) => left.cmp(right),
        (Value::Bytes(left), Value::Bytes(right)) => left.cmp(right),
        (Value::Vector(left), Value::Vector(right)) => left.partial_cmp(right).unwrap_or(Ordering::Equal),
        (Value::Array(left), Value::Array(right)) => {
            let first =
                left.iter().zip(right).map(|(left, right)| compare(left, right)).find(|order| order.is_ne());
            first.unwrap_or_else(|| left.len().cmp(&right.len()))
        }
        _ => (*left == Value::Null).cmp(&(*right == Value::Null)),
    }
}
