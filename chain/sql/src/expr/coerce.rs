//! Which types convert into which, and how literals and parameters get their types.

use sqlparser::ast;
use sqlparser::tokenizer::Location;

use super::bind::Binder;
use super::{Expr, Operator};
use crate::budget::step;
use crate::error::{Error, Result, SqlState};
use crate::value::{Type, Value};

/// The numeric types. Each converts implicitly into the later ones.
const NUMBERS: [Type; 5] = [Type::Int2, Type::Int4, Type::Int8, Type::Float4, Type::Float8];

/// An expression with its type and its place in the statement.
#[derive(Debug, Clone)]
pub(crate) struct Typed {
    pub(crate) expr: Expr,
    /// `None` for NULL, a quoted literal or a parameter, until its use decides.
    pub(crate) ty: Option<Type>,
    pub(crate) at: Location,
}

impl Typed {
    /// Whether it is a float in PostgreSQL too.
    pub(super) fn is_float(&self) -> bool {
        matches!(self.ty, Some(Type::Float4 | Type::Float8 | Type::Float8Array)) && !self.expr.is_decimal()
    }

    /// A number, or an array of numbers, from an expression that gives the digits.
    pub(super) fn computed(digits: Expr, ty: Type, at: Location) -> Self {
        Self { expr: Expr::Call(Operator::Computed, vec![digits]), ty: Some(ty), at }
    }

    /// Lets a number be rounded to a float.
    pub(super) fn allow_rounding(&mut self) {
        if let Expr::Call(operator @ (Operator::Decimal | Operator::Computed), _) = &mut self.expr {
            *operator = Operator::FromDecimal(self.ty.unwrap_or(Type::Float8));
        }
    }
}

impl Expr {
    /// Whether it is a float here, and `numeric` in PostgreSQL.
    const fn is_decimal(&self) -> bool {
        matches!(self, Self::Call(Operator::Decimal | Operator::Computed, _))
    }

    /// What to sort by in its place, so that no digit is lost.
    pub(crate) fn for_sorting(self) -> Self {
        match self {
            Self::Call(Operator::Decimal | Operator::Computed, digits) => {
                Self::Call(Operator::DecimalKey, digits)
            }
            other => other,
        }
    }
}

/// Whether PostgreSQL would compute with these as `numeric`.
pub(super) fn are_decimal(operands: &[Typed]) -> bool {
    let is_other = |operand: &Typed| operand.is_float() || operand.ty == Some(Type::Vector);
    operands.iter().any(|operand| operand.expr.is_decimal()) && !operands.iter().any(is_other)
}

/// Where a conversion happens. Each allows those of the ones before.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Context {
    Operand,
    Assignment,
    Cast,
}

pub(super) fn is_number(ty: Type) -> bool {
    NUMBERS.contains(&ty)
}

/// The strictest context in which one type converts into another.
fn conversion(from: Type, to: Type) -> Option<Context> {
    let rank = |ty| NUMBERS.iter().position(|number| *number == ty);
    match (from, to) {
        _ if from == to => Some(Context::Operand),
        _ if is_number(from) && is_number(to) => {
            Some(if rank(from) < rank(to) { Context::Operand } else { Context::Assignment })
        }
        (Type::Int8Array, Type::Float8Array) | (Type::Int8Array | Type::Float8Array, Type::Vector) => {
            Some(Context::Operand)
        }
        (_, Type::Text) => Some(Context::Assignment),
        (Type::Text, _) | (Type::Vector, Type::Float8Array) => Some(Context::Cast),
        _ => from.element().zip(to.element()).map(|_| Context::Cast),
    }
}

impl Binder<'_> {
    /// Converts an expression into a type.
    pub(crate) fn coerce(&mut self, typed: Typed, to: Type, context: Context) -> Result<Expr> {
        let Typed { expr, ty, at } = typed;
        let from = match (ty, &expr) {
            (Some(ty), _) => ty,
            (None, Expr::Parameter(index)) => *self.parameters[*index].get_or_insert(to),
            (None, Expr::Constant(Value::Text(text))) => {
                step(text.len())?;
                let value = Value::parse(text, to).map_err(|error| self.text.locate(error, at))?;
                return self.memory.grow(value.size()).map(|()| Expr::Constant(value));
            }
            (None, _) => to,
        };
        let has_other_type = expr.is_decimal() || matches!(expr, Expr::Call(Operator::Inexact, _));
        match conversion(from, to) {
            _ if (from == to || is_widening(from, to)) && !(has_other_type && context == Context::Cast) => {
                Ok(expr)
            }
            Some(needed) if needed <= context => Ok(match (expr, to) {
                (text, Type::Bytea) => bytes_of(text),
                (Expr::Call(Operator::Time, mut text), Type::Text) => text.swap_remove(0),
                (Expr::Call(Operator::Decimal | Operator::Computed, digits), _) => {
                    Expr::Call(Operator::FromDecimal(to), digits)
                }
                (Expr::Call(Operator::Inexact, _), Type::Text | Type::TextArray) => {
                    let hint = "Its digits would differ from PostgreSQL's. Cast it with ::float8[] first.";
                    return Err(self.text.locate(Error::unsupported("text from an array of real", hint), at));
                }
                (other, Type::Text) if from == Type::Float4 => Expr::Call(Operator::RealText, vec![other]),
                (other, _) => Expr::Call(Operator::Cast(to), vec![other]),
            }),
            _ if context == Context::Cast => {
                Err(self.text.error(SqlState::CANNOT_COERCE, format!("cannot cast type {from} to {to}"), at))
            }
            possible => {
                let message = format!("expected a value of type {to}, but this one has type {from}");
                let error = self.text.error(SqlState::DATATYPE_MISMATCH, message, at);
                Err(if possible.is_some() { error.with_hint(format!("Cast it with ::{to}.")) } else { error })
            }
        }
    }

    /// The type into which all these convert; text if none of them has a type.
    pub(super) fn common_type(&self, operands: &[Typed]) -> Result<Type> {
        let mut common = None;
        for (ty, at) in operands.iter().filter_map(|operand| operand.ty.map(|ty| (ty, operand.at))) {
            common = Some(match common.unwrap_or(ty) {
                other if conversion(ty, other) == Some(Context::Operand) => other,
                other if conversion(other, ty) == Some(Context::Operand) => ty,
                other => {
                    let message = format!("no operator takes the types {other} and {ty}");
                    let error = self.text.error(SqlState::UNDEFINED_FUNCTION, message, at);
                    return Err(error.with_hint("Cast one side, as in value::bigint."));
                }
            });
        }
        // Not in single precision if there is an integer, which could lose digits.
        let is_mixed = operands.iter().any(|operand| operand.ty.is_some_and(|ty| ty != Type::Float4));
        Ok(common.map_or(Type::Text, |ty| if ty == Type::Float4 && is_mixed { Type::Float8 } else { ty }))
    }

    /// Converts operands into one type.
    pub(super) fn coerce_all(&mut self, mut operands: Vec<Typed>, to: Type) -> Result<Vec<Expr>> {
        if operands.iter().any(Typed::is_float) {
            operands.iter_mut().for_each(Typed::allow_rounding);
        }
        operands.into_iter().map(|operand| self.coerce(operand, to, Context::Operand)).collect()
    }

    /// The digits of an operand for which [`are_decimal`] holds. An integer stands for its own.
    pub(super) fn digits(&mut self, operand: Typed, ty: Type) -> Result<Expr> {
        match operand.expr {
            Expr::Call(Operator::Decimal | Operator::Computed, mut digits) => Ok(digits.swap_remove(0)),
            Expr::Constant(Value::Text(_)) if operand.ty.is_none() => {
                self.coerce(operand.clone(), ty, Context::Operand)?;
                self.coerce(operand, ty.element().map_or(Type::Text, |_| Type::TextArray), Context::Operand)
            }
            _ if operand.ty.is_none() => self.coerce(operand, ty, Context::Operand),
            integer => Ok(integer),
        }
    }

    pub(super) fn all_digits(&mut self, operands: Vec<Typed>, ty: Type) -> Result<Vec<Expr>> {
        operands.into_iter().map(|operand| self.digits(operand, ty)).collect()
    }

    /// Converts operands into one type in which they compare as in PostgreSQL.
    pub(super) fn comparable(&mut self, operands: Vec<Typed>) -> Result<Vec<Expr>> {
        for operand in &operands {
            operand.expr.check_not_json().map_err(|error| self.text.locate(error, operand.at))?;
        }
        let ty = self.common_type(&operands)?;
        if !are_decimal(&operands) {
            return self.coerce_all(operands, ty);
        }
        let digits = self.all_digits(operands, ty)?;
        Ok(digits.into_iter().map(|digits| Expr::Call(Operator::DecimalKey, vec![digits])).collect())
    }

    /// `operand::name`
    pub(super) fn cast(&mut self, operand: Typed, name: &ast::DataType) -> Result<Typed> {
        let at = operand.at;
        if matches!(name, ast::DataType::JSON | ast::DataType::JSONB) {
            return self.call(Operator::Json, vec![operand], Type::Text, Type::Text);
        }
        let (to, dimension) = type_named(name).ok_or_else(|| {
            let hint = "The types are boolean, smallint, integer, bigint, real, double precision, text, bytea, \
                timestamptz, vector, and arrays of text and numbers.";
            self.text.locate(Error::unsupported("a cast to this type", hint), at)
        })?;
        let mut expr = self.coerce(operand, to, Context::Cast)?;
        if let Some(dimension) = dimension {
            expr = Expr::Call(Operator::Dimension(dimension), vec![expr]);
        }
        Ok(Typed { expr, ty: Some(to), at })
    }
}

/// A stored value gives its own bytes, which its text may not give back.
fn bytes_of(text: Expr) -> Expr {
    match text {
        Expr::Call(Operator::StoredText, mut stored) => stored.swap_remove(0),
        Expr::Coalesce(texts) => Expr::Coalesce(texts.into_iter().map(bytes_of).collect()),
        other => Expr::Call(Operator::Cast(Type::Bytea), vec![other]),
    }
}

/// Such a conversion changes no value. Leaving it out keeps a column recognisable in a condition.
fn is_widening(from: Type, to: Type) -> bool {
    matches!(
        (from, to),
        (Type::Int2, Type::Int4) | (Type::Int2 | Type::Int4, Type::Int8) | (Type::Float4, Type::Float8)
    )
}

/// The type of an array with such elements.
pub(super) const fn array_of(element: Type) -> Option<Type> {
    match element {
        Type::Text => Some(Type::TextArray),
        Type::Int2 | Type::Int4 | Type::Int8 => Some(Type::Int8Array),
        Type::Float4 | Type::Float8 => Some(Type::Float8Array),
        _ => None,
    }
}

/// The type with this name, and the dimension in `vector(3)`.
pub(super) fn type_named(name: &ast::DataType) -> Option<(Type, Option<usize>)> {
    use ast::DataType as Name;
    let ty = match name {
        Name::Bool | Name::Boolean => Type::Bool,
        Name::SmallInt(None) | Name::Int2(None) => Type::Int2,
        Name::Int(None) | Name::Integer(None) | Name::Int4(None) => Type::Int4,
        Name::BigInt(None) | Name::Int8(None) => Type::Int8,
        Name::Real | Name::Float4 => Type::Float4,
        Name::DoublePrecision | Name::Float8 | Name::Float(ast::ExactNumberInfo::None) => Type::Float8,
        Name::Text | Name::Varchar(None) | Name::CharacterVarying(None) => Type::Text,
        Name::Bytea => Type::Bytea,
        Name::Timestamp(None, _) => Type::Timestamptz,
        Name::Array(ast::ArrayElemTypeDef::SquareBracket(element, _))
            if !matches!(**element, Name::Array(_)) =>
        {
            array_of(type_named(element)?.0)?
        }
        Name::Custom(name, modifiers) if name.0.last()?.as_ident()?.value.eq_ignore_ascii_case("vector") => {
            return match modifiers.as_slice() {
                [] => Some((Type::Vector, None)),
                [dimension] => Some((Type::Vector, Some(dimension.to_string().parse().ok()?))),
                _ => None,
            };
        }
        _ => return None,
    };
    Some((ty, None))
}
