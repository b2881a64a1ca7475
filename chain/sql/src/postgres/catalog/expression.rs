//! The expressions of catalogue queries.

use std::cmp::Ordering;

use sqlparser::ast::{self, BinaryOperator, Expr, Ident, InTarget, UnaryOperator};

use super::super::types::{BOOL, Field, INT8, OID, TEXT};
use super::select::{Evaluator, Scope};
use super::{function, parameter_number, qualified, tables, unsupported};
use crate::error::Result;
use crate::expr::forms::arguments;
use crate::expr::like;
use crate::syntax::{MAX_NESTING, Name, too_deep};
use crate::value::{Type, Value};

/// The name and the type of an output column. Whatever is not known to be a number or a truth value is text.
pub(super) fn field(mut expr: &Expr, scope: &Scope<'_>) -> Result<Field> {
    while let Expr::Nested(inner) | Expr::Collate { expr: inner, .. } = expr {
        expr = inner;
    }
    let named = |path: &[Ident]| match column(path, scope) {
        Some((Some(field), _)) => field.clone(),
        _ => {
            let name = path.last().map(|name| Name::from(name).text).unwrap_or_default();
            let ty = if tables::is_oid(&name) { OID } else { TEXT };
            Field::new(name, ty)
        }
    };
    let ty = match expr {
        Expr::Identifier(name) => return Ok(named(std::slice::from_ref(name))),
        Expr::CompoundIdentifier(path) => return Ok(named(path)),
        Expr::Function(call) => match (qualified(&call.name), arguments(call).as_deref()) {
            (name, Some([Some(argument)])) if name == "min" => {
                return Ok(Field { name, ..field(argument, scope)? });
            }
            (name, _) => return function::field(name),
        },
        Expr::Subquery(query) => match query.body.as_select().and_then(|select| select.projection.first()) {
            Some(ast::SelectItem::UnnamedExpr(first @ Expr::Function(_))) => return field(first, scope),
            _ => TEXT,
        },
        Expr::Value(literal) => match literal.value {
            ast::Value::Number(..) => INT8,
            ast::Value::Boolean(_) => BOOL,
            _ => TEXT,
        },
        Expr::BinaryOp { op: BinaryOperator::StringConcat, .. } => TEXT,
        Expr::BinaryOp { .. }
        | Expr::AnyOp { .. }
        | Expr::In { .. }
        | Expr::Like { .. }
        | Expr::Exists { .. } => BOOL,
        Expr::IsNull(_) | Expr::IsNotNull(_) | Expr::UnaryOp { op: UnaryOperator::Not, .. } => BOOL,
        _ => TEXT,
    };
    Ok(Field::new("?column?", ty))
}

/// Finds a column and its current value. A column of a table that never has rows has no field.
fn column<'r>(path: &[Ident], scope: &Scope<'r>) -> Option<(Option<&'r Field>, &'r Value)> {
    let mut names = path.iter().rev().map(|name| Name::from(name).text);
    let (name, table) = (names.next()?, names.next());
    let mut candidates =
        scope.iter().rev().filter(|(relation, _)| table.as_ref().is_none_or(|table| *table == relation.name));
    candidates.find_map(|(relation, row)| match relation.fields.iter().position(|field| field.name == name) {
        Some(index) => Some((Some(&relation.fields[index]), row.map_or(&Value::Null, |row| &row[index]))),
        None => (table.is_some() && relation.fields.is_empty()).then_some((None, &Value::Null)),
    })
}

/// Clients write OIDs as strings, so a text beside a number is read as one, and other values of different kinds
/// are compared as text. NULL compares with nothing.
pub(super) fn compare(left: &Value, right: &Value) -> Option<Ordering> {
    match (left, right) {
        (Value::Null, _) | (_, Value::Null) => None,
        (Value::Int(left), Value::Int(right)) => Some(left.cmp(right)),
        (Value::Int(number), Value::Text(text)) if text.parse::<i64>().is_ok() => {
            text.parse().ok().map(|other| number.cmp(&other))
        }
        (Value::Text(_), Value::Int(_)) => compare(right, left).map(Ordering::reverse),
        _ => Some(left.to_string().cmp(&right.to_string())),
    }
}

fn is_among(value: &Value, list: &[Value]) -> Option<bool> {
    (*value != Value::Null).then(|| list.iter().any(|item| compare(value, item) == Some(Ordering::Equal)))
}

impl Evaluator<'_> {
    pub(super) fn value(&self, expr: &Expr, scope: &Scope<'_>) -> Result<Value> {
        if self.depth.get() >= MAX_NESTING {
            return Err(too_deep());
        }
        self.depth.update(|depth| depth + 1);
        let value = self.evaluate(expr, scope);
        self.depth.update(|depth| depth - 1);
        self.counted(value?)
    }

    /// Charges for a value by its size.
    pub(super) fn counted(&self, value: Value) -> Result<Value> {
        let size = match &value {
            Value::Null | Value::Bool(_) | Value::Int(_) => 0,
            Value::Text(text) => text.len(),
            other => other.to_string().len(),
        };
        self.spend(1 + size).map(|()| value)
    }

    fn values(&self, exprs: &[Expr], scope: &Scope<'_>) -> Result<Vec<Value>> {
        exprs.iter().map(|expr| self.value(expr, scope)).collect()
    }

    fn first_column(&self, query: &ast::Query, scope: &Scope<'_>) -> Result<Vec<Value>> {
        Ok(self.query(query, scope)?.rows.into_iter().filter_map(|row| row.into_iter().next()).collect())
    }

    fn evaluate(&self, expr: &Expr, scope: &Scope<'_>) -> Result<Value> {
        let value = |expr| self.value(expr, scope);
        let named = |path: &[Ident]| match column(path, scope) {
            Some((_, value)) => Ok(value.clone()),
            None => self
                .call(&expr.to_string().to_ascii_lowercase(), &[])
                .map_err(|_| unsupported(format!("the column {expr}"))),
        };
        Ok(match expr {
            Expr::Identifier(name) => named(std::slice::from_ref(name))?,
            Expr::CompoundIdentifier(path) => named(path)?,
            Expr::Value(literal) => self.literal(&literal.value)?,
            Expr::Nested(inner) | Expr::Collate { expr: inner, .. } => value(inner)?,
            Expr::Cast { expr, data_type, .. } => function::cast(value(expr)?, &data_type.to_string())?,
            Expr::Function(call) => self.function(call, scope)?,
            Expr::IsNull(inner) => (value(inner)? == Value::Null).into(),
            Expr::IsNotNull(inner) => (value(inner)? != Value::Null).into(),
            Expr::UnaryOp { op, expr: inner } => match (op, value(inner)?) {
                (_, Value::Null) => Value::Null,
                (UnaryOperator::Not, Value::Bool(truth)) => Value::Bool(!truth),
                (UnaryOperator::Minus, Value::Int(number)) => Value::Int(number.saturating_neg()),
                _ => return Err(unsupported(op)),
            },
            Expr::BinaryOp { left, op: BinaryOperator::And, right } => {
                self.connect(left, right, false, scope)?
            }
            Expr::BinaryOp { left, op: BinaryOperator::Or, right } => {
                self.connect(left, right, true, scope)?
            }
            Expr::BinaryOp { left, op, right } => self.operate(&value(left)?, op, &value(right)?)?,
            Expr::Like { negated, expr, pattern, escape_char: None, .. } => {
                match (value(expr)?, value(pattern)?) {
                    (Value::Text(text), Value::Text(pattern)) => {
                        (self.like(&text, &pattern)? != *negated).into()
                    }
                    _ => Value::Null,
                }
            }
            Expr::In { expr, target, negated, .. } => {
                let list = match target {
                    InTarget::List(list) => self.values(list, scope)?,
                    InTarget::Subquery(query) => self.first_column(query, scope)?,
                    _ => return Err(unsupported("this kind of IN")),
                };
                is_among(&value(expr)?, &list).map(|found| found != *negated).into()
            }
            Expr::AnyOp { left, compare_op: BinaryOperator::Eq, right, .. } => match value(right)? {
                Value::Array(list) => is_among(&value(left)?, &list).into(),
                Value::Text(text) => match Value::parse(&text, Type::TextArray)? {
                    Value::Array(list) => is_among(&value(left)?, &list).into(),
                    _ => Value::Null,
                },
                _ => return Err(unsupported("ANY without an array")),
            },
            Expr::Array(array) => Value::Array(self.values(&array.elem, scope)?),
            Expr::Case { operand, conditions, else_result, .. } => {
                let operand = operand.as_deref().map_or(Ok(Value::Bool(true)), value)?;
                for when in conditions {
                    if compare(&operand, &value(&when.condition)?) == Some(Ordering::Equal) {
                        return value(&when.result);
                    }
                }
                else_result.as_deref().map_or(Ok(Value::Null), value)?
            }
            Expr::Subquery(query) => {
                self.first_column(query, scope)?.into_iter().next().unwrap_or(Value::Null)
            }
            Expr::Exists { subquery, negated } => {
                (self.query(subquery, scope)?.rows.is_empty() == *negated).into()
            }
            _ => return Err(unsupported("this kind of expression")),
        })
    }

    fn literal(&self, literal: &ast::Value) -> Result<Value> {
        let value = match literal {
            ast::Value::Null => Some(Value::Null),
            ast::Value::Boolean(truth) => Some(Value::Bool(*truth)),
            ast::Value::Number(digits, _) => digits.parse().ok().map(Value::Int),
            ast::Value::Placeholder(name) => match self.parameters {
                Some(parameters) => {
                    parameter_number(name).and_then(|number| parameters.get(number - 1)).cloned()
                }
                None => Some(Value::Null),
            },
            other => other.clone().into_string().map(Value::Text),
        };
        value.ok_or_else(|| unsupported(literal))
    }

    /// `AND` and `OR`. If either side has the deciding value, the other may be one that cannot be evaluated.
    fn connect(&self, left: &Expr, right: &Expr, deciding: bool, scope: &Scope<'_>) -> Result<Value> {
        let (decided, left) = (Ok(Value::Bool(deciding)), self.value(left, scope));
        if left == decided {
            return decided;
        }
        self.spend(1)?;
        let right = self.value(right, scope);
        if right == decided {
            return decided;
        }
        Ok((![left?, right?].contains(&Value::Null)).then_some(!deciding).into())
    }

    fn operate(&self, left: &Value, operator: &BinaryOperator, right: &Value) -> Result<Value> {
        let Some(ordering) = compare(left, right) else { return Ok(Value::Null) };
        let symbol = match operator {
            BinaryOperator::PGCustomBinaryOperator(path) => path.last().cloned().unwrap_or_default(),
            other => other.to_string(),
        };
        Ok(Value::Bool(match symbol.as_str() {
            "||" => return Ok(format!("{left}{right}").into()),
            "=" => ordering.is_eq(),
            "<>" => ordering.is_ne(),
            "<" => ordering.is_lt(),
            "<=" => ordering.is_le(),
            ">" => ordering.is_gt(),
            ">=" => ordering.is_ge(),
            "~" | "!~" => {
                self.like(&left.to_string(), &like_pattern(&right.to_string())?)? == (symbol == "~")
            }
            _ => return Err(unsupported(format!("the operator {symbol}"))),
        }))
    }

    fn like(&self, text: &str, pattern: &str) -> Result<bool> {
        self.spend(text.len() * pattern.len())?;
        like::matches(text, pattern)
    }
}

/// Translates the regular expressions that psql makes of its patterns, which have only anchors, `.` and `.*`.
fn like_pattern(regex: &str) -> Result<String> {
    let grouped = regex.strip_prefix("^(").and_then(|rest| rest.strip_suffix(")$"));
    let inner = grouped.unwrap_or(regex.trim_start_matches('^').trim_end_matches('$'));
    if inner.replace(".*", "").contains(|c| "\\^$|?*+()[]{}".contains(c)) {
        return Err(unsupported(format!("the pattern {regex}")));
    }
    let open = |is_anchored| if is_anchored { "" } else { "%" };
    let pattern = inner.replace('%', "\\%").replace('_', "\\_").replace(".*", "%").replace('.', "_");
    Ok(format!("{}{pattern}{}", open(regex.starts_with('^')), open(regex.ends_with('$'))))
}
