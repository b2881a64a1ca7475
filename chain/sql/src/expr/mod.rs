//! Typed expressions over one row, with SQL's three-valued logic.

pub(crate) mod bind;
pub(crate) mod forms;
pub(crate) mod like;

mod coerce;
mod numeric;
mod operator;

use std::borrow::Cow;
use std::cmp::Ordering;

pub(crate) use self::operator::{Comparison, Operator, distance};
use crate::budget::{Reservation, hold, keep, step};
use crate::error::{Error, Result, SqlState};
use crate::value::Value;

/// Most bytes of an output row, and of the operands of one operator.
const MAX_ROW_BYTES: usize = 16 << 20;
/// Operands of fewer bytes are not counted against the statement's memory.
const SMALL_BYTES: usize = 4 << 10;
/// An operator's result and its copies take about this many times the bytes of its operands.
const GROWTH: usize = 4;
/// The copies of a folded expression that a statement may have: in its filter, its access path and its scan.
const COPIES: usize = 3;
/// The work of visiting a node.
const NODE_STEPS: usize = 16;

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

    /// About the bytes that it takes in memory.
    pub(crate) fn size(&self) -> usize {
        size_of::<Self>()
            + match self {
                Self::Constant(value) => value.size(),
                Self::Among(tested, values) => tested.size() + values.iter().map(Value::size).sum::<usize>(),
                other => other.operands().iter().map(Self::size).sum(),
            }
    }

    pub(crate) fn reads(&self, column: usize) -> bool {
        match self {
            Self::Column(read) => *read == column,
            Self::Among(tested, _) => tested.reads(column),
            other => other.operands().iter().any(|operand| operand.reads(column)),
        }
    }

    /// JSON is held as text, whose order and equality are not those of `jsonb`.
    pub(crate) fn check_not_json(&self) -> Result<()> {
        match self {
            Self::Call(Operator::Member | Operator::Json, _) => Err(Error::unsupported(
                "comparing or sorting JSON",
                "Use @>, or ->> with a cast, as in (metadata->>'year')::int.",
            )),
            _ => Ok(()),
        }
    }

    fn operands(&self) -> &[Self] {
        match self {
            Self::Call(_, operands) | Self::And(operands) | Self::Or(operands) | Self::Coalesce(operands) => {
                operands
            }
            _ => &[],
        }
    }

    /// Makes it fail on a stored value that is not text, instead of using its hex digits.
    pub(crate) fn refuse_binary(&mut self) {
        if let Self::Call(operator @ Operator::StoredText, _) = self {
            *operator = Operator::ExactText;
        }
        if let Self::Call(_, operands) | Self::And(operands) | Self::Or(operands) | Self::Coalesce(operands) =
            self
        {
            operands.iter_mut().for_each(Self::refuse_binary);
        }
    }

    /// Puts in the parameters, and computes whatever does not depend on the row. The statement keeps the memory.
    pub(crate) fn fold(&self, parameters: &[Value]) -> Result<Self> {
        let folded = self.folded(parameters)?;
        keep(COPIES * folded.size()).map(|()| folded)
    }

    /// Folds a filter. Tests of a plain column come first, so that no other sees a row outside the keys asked for.
    pub(crate) fn fold_filter(&self, parameters: &[Value]) -> Result<Self> {
        let folded = self.fold(parameters)?;
        if !matches!(folded, Self::And(_)) {
            return Ok(folded);
        }
        let mut conjuncts: Vec<_> = folded.conjuncts().into_iter().cloned().collect();
        conjuncts.sort_by_cached_key(|conjunct| !conjunct.is_plain());
        Ok(Self::And(conjuncts))
    }

    /// Whether it only compares columns and constants as they are.
    fn is_plain(&self) -> bool {
        match self {
            Self::Among(tested, _) => tested.is_plain(),
            Self::Call(operator, _)
                if !matches!(operator, Operator::Compare(_) | Operator::Like | Operator::Not) =>
            {
                false
            }
            other => other.operands().iter().all(Self::is_plain),
        }
    }

    fn folded(&self, parameters: &[Value]) -> Result<Self> {
        let mut held = hold(0)?;
        let mut all = |exprs: &[Self]| {
            let mut operands = Vec::with_capacity(exprs.len());
            for expr in exprs {
                let operand = expr.folded(parameters)?;
                let size = operand.size();
                held.grow(size).and_then(|()| step(size))?;
                operands.push(operand);
            }
            Ok::<_, Error>(operands)
        };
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
            let values = sorted(std::mem::take(values), &Value::size, &compare)?;
            return Ok(Self::Among(Box::new(std::mem::replace(tested, Self::TRUE)), values));
        }
        Ok(folded)
    }

    /// The value of an expression without columns.
    pub(crate) fn value(&self, parameters: &[Value]) -> Result<Value> {
        let value = self.folded(parameters)?.eval(&[])?.into_owned();
        keep(value.size()).and_then(|()| step(value.size())).map(|()| value)
    }

    /// The value of a folded expression for a row.
    pub(crate) fn eval<'a>(&'a self, row: &'a [Value]) -> Result<Cow<'a, Value>> {
        step(NODE_STEPS)?;
        Ok(Cow::Owned(match self {
            Self::Constant(value) => return Ok(Cow::Borrowed(value)),
            Self::Column(index) => return Ok(Cow::Borrowed(row.get(*index).unwrap_or(&Value::Null))),
            Self::Parameter(_) => Value::Null,
            Self::Call(operator, operands) => {
                let (values, _held) = eval_all(operands, row, GROWTH)?;
                operator.apply(&values.iter().map(AsRef::as_ref).collect::<Vec<_>>())?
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
                tested if is_among(tested, values)? => true.into(),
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
    Ok(eval_all(exprs, row, 1)?.0.into_iter().map(Cow::into_owned).collect())
}

fn is_among(tested: &Value, values: &[Value]) -> Result<bool> {
    step(tested.size())?;
    Ok(values.binary_search_by(|value| compare(value, tested)).is_ok())
}

/// The values, and memory for `growth` times their size.
fn eval_all<'a>(
    exprs: &'a [Expr],
    row: &'a [Value],
    growth: usize,
) -> Result<(Vec<Cow<'a, Value>>, Reservation)> {
    let (mut values, mut bytes, mut held) = (Vec::with_capacity(exprs.len()), 0, Reservation::default());
    for expr in exprs {
        let value = expr.eval(row)?;
        bytes += value.size();
        if bytes > MAX_ROW_BYTES {
            return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "the values for one row exceed 16 MiB"));
        }
        if bytes > SMALL_BYTES {
            held.clear();
            held = hold(bytes)?;
        }
        values.push(value);
    }
    held.resize(growth * bytes).and_then(|()| step(bytes))?;
    Ok((values, held))
}

/// A stable sort that can be interrupted. Comparing an item takes at most `steps`.
pub(crate) fn sorted<T>(
    mut items: Vec<T>,
    steps: &impl Fn(&T) -> usize,
    order: &impl Fn(&T, &T) -> Ordering,
) -> Result<Vec<T>> {
    const RUN: usize = 64;
    if items.len() <= RUN {
        step(items.iter().map(steps).sum())?;
        items.sort_by(order);
        return Ok(items);
    }
    let (length, second) = (items.len(), items.split_off(items.len() / 2));
    let mut first = sorted(items, steps, order)?.into_iter().peekable();
    let mut second = sorted(second, steps, order)?.into_iter().peekable();
    let mut merged = Vec::with_capacity(length);
    while let (Some(left), Some(right)) = (first.peek(), second.peek()) {
        step(steps(left))?;
        merged.extend(if order(left, right).is_le() { first.next() } else { second.next() });
    }
    merged.extend(first.chain(second));
    Ok(merged)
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
