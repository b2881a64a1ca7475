//! Binds the predicates that have a syntax of their own, and function calls.

use sqlparser::ast::{self, BinaryOperator as Binary, UnaryOperator as Unary};
use sqlparser::tokenizer::Location;
use tensor_kernels::Metric;

use super::bind::{Binder, start_of};
use super::coerce::{Context, Typed, are_decimal, array_of};
use super::{Comparison, Expr, Operator};
use crate::error::{Result, SqlState};
use crate::syntax::Name;
use crate::value::Type;

impl Binder<'_> {
    pub(super) fn predicate(&mut self, expr: &ast::Expr) -> Result<Typed> {
        use ast::Expr as Node;
        let (test, negated) = match expr {
            Node::IsNull(tested) => (self.is_null(tested), false),
            Node::IsNotNull(tested) => (self.is_null(tested), true),
            Node::Between { expr, negated, low, high } => (self.between(expr, low, high), *negated),
            Node::In { expr, target: ast::InTarget::List(list), negated, global: false } => {
                (self.in_list(expr, list), *negated)
            }
            Node::AnyOp { left, compare_op: Binary::Eq, right, .. } => (self.in_array(left, right), false),
            Node::AllOp { left, compare_op: Binary::NotEq, right } => (self.in_array(left, right), true),
            Node::Like { negated, any: false, expr, pattern, escape_char } => {
                (self.like(expr, pattern, escape_char.as_deref(), false), *negated)
            }
            Node::ILike { negated, any: false, expr, pattern, escape_char } => {
                (self.like(expr, pattern, escape_char.as_deref(), true), *negated)
            }
            Node::In { .. } | Node::Subquery(_) | Node::Exists { .. } => {
                return Err(self.unsupported("a subquery", Location::empty()));
            }
            Node::Case { case_token, .. } => return Err(self.unsupported("CASE", case_token.0.span.start)),
            _ => return Err(self.unsupported("this kind of expression", Location::empty())),
        };
        if negated { self.unary(Unary::Not, test?) } else { test }
    }

    fn is_null(&mut self, tested: &ast::Expr) -> Result<Typed> {
        // A parameter stays without a type, as in `$1 IS NULL OR height > $1`.
        let Typed { expr, at, .. } = self.bind(tested)?;
        Ok(Typed { expr: Expr::Call(Operator::IsNull, vec![expr]), ty: Some(Type::Bool), at })
    }

    fn between(&mut self, tested: &ast::Expr, low: &ast::Expr, high: &ast::Expr) -> Result<Typed> {
        let (tested, low, high) = (self.bind(tested)?, self.bind(low)?, self.bind(high)?);
        // The tested expression is used twice, so nesting this in it would double the size at each level.
        if tested.expr.has_junction() {
            return Err(self.unsupported("BETWEEN on a condition", tested.at));
        }
        self.memory.grow(tested.expr.size())?;
        let above = self.comparison(Comparison::AtLeast, vec![tested.clone(), low])?;
        let below = self.comparison(Comparison::AtMost, vec![tested, high])?;
        Ok(Typed { expr: Expr::And(vec![above.expr, below.expr]), ..above })
    }

    fn in_list(&mut self, tested: &ast::Expr, list: &[ast::Expr]) -> Result<Typed> {
        let operands = self.bind_all([tested].into_iter().chain(list))?;
        let (at, mut operands) = (start_of(&operands), self.comparable(operands)?);
        let list = Expr::Call(Operator::Array, operands.split_off(1));
        operands.push(list);
        Ok(Typed { expr: Expr::Call(Operator::In, operands), ty: Some(Type::Bool), at })
    }

    fn in_array(&mut self, tested: &ast::Expr, array: &ast::Expr) -> Result<Typed> {
        let (tested, array) = (self.bind(tested)?, self.bind(array)?);
        let element = Typed { expr: Expr::TRUE, ty: array.ty.and_then(Type::element), at: array.at };
        let (at, ty) = (tested.at, self.common_type(&[tested.clone(), element])?);
        let array_type = array_of(ty).ok_or_else(|| self.unsupported(&format!("an array of {ty}"), at))?;
        let pair = [tested, array];
        let is_decimal = are_decimal(&pair) && pair[1].ty.is_none_or(|ty| ty.element().is_some());
        let operands = pair.into_iter().zip([ty, array_type]).map(|(mut operand, ty)| {
            if is_decimal {
                return Ok(Expr::Call(Operator::DecimalKey, vec![self.digits(operand, ty)?]));
            }
            operand.allow_rounding();
            self.coerce(operand, ty, Context::Operand)
        });
        Ok(Typed {
            expr: Expr::Call(Operator::In, operands.collect::<Result<_>>()?),
            ty: Some(Type::Bool),
            at,
        })
    }

    fn like(
        &mut self,
        text: &ast::Expr,
        pattern: &ast::Expr,
        escape: Option<&ast::Expr>,
        ignores_case: bool,
    ) -> Result<Typed> {
        let mut pair = self.bind_all([text, pattern].into_iter().chain(escape))?;
        if escape.is_some() {
            let pattern = self.call(Operator::Escape, pair.split_off(1), Type::Text, Type::Text)?;
            pair.push(pattern);
        }
        if ignores_case {
            let lower = |operand| self.call(Operator::FoldCase, vec![operand], Type::Text, Type::Text);
            pair = pair.into_iter().map(lower).collect::<Result<_>>()?;
        }
        self.call(Operator::Like, pair, Type::Text, Type::Bool)
    }

    pub(super) fn function(&mut self, function: &ast::Function) -> Result<Typed> {
        let name = function_name(function);
        let (text, at) = name.as_ref().map_or(("", Location::empty()), |name| (name.text.as_str(), name.at));
        let plain =
            arguments(function).and_then(|arguments| arguments.into_iter().collect::<Option<Vec<_>>>());
        let unsupported = |binder: &Self| binder.unsupported(&format!("this use of the function {text}"), at);
        let operands = self.bind_all(plain.ok_or_else(|| unsupported(self))?)?;
        let takes_bytes = operands.first().is_some_and(|first| first.ty == Some(Type::Bytea));
        let typed = match (text, operands.len()) {
            ("length", 1) if takes_bytes => self.call(Operator::Length, operands, Type::Bytea, Type::Int4),
            ("length", 1) => self.call(Operator::Length, operands, Type::Text, Type::Int4),
            ("vector_dims", 1) => self.call(Operator::Length, operands, Type::Vector, Type::Int4),
            ("lower", 1) => self.call(Operator::Lower, operands, Type::Text, Type::Text),
            ("upper", 1) => self.call(Operator::Upper, operands, Type::Text, Type::Text),
            ("cosine_distance", 2) => self.distance(Metric::Cosine, operands),
            ("l2_distance", 2) => self.distance(Metric::L2, operands),
            ("inner_product", 2) => {
                self.distance(Metric::Dot, operands).and_then(|dot| self.unary(Unary::Minus, dot))
            }
            ("coalesce", 1..) if are_decimal(&operands) => {
                let ty = self.common_type(&operands)?;
                Ok(Typed::computed(Expr::Coalesce(self.all_digits(operands, ty)?), ty, at))
            }
            ("coalesce", 1..) => {
                let has = |ty| operands.iter().any(|operand| operand.is_float() && operand.ty == Some(ty));
                let common = self.common_type(&operands)?;
                let ty = if has(Type::Float4) && !has(Type::Float8) { Type::Float4 } else { common };
                let operands = match ty {
                    Type::Float4 => {
                        operands.into_iter().map(|it| self.coerce(it, ty, Context::Assignment)).collect()
                    }
                    _ => self.coerce_all(operands, ty),
                };
                Ok(Typed { expr: Expr::Coalesce(operands?), ty: Some(ty), at })
            }
            (
                "length" | "vector_dims" | "lower" | "upper" | "cosine_distance" | "l2_distance"
                | "inner_product",
                count,
            ) => {
                let message = format!("function {text} does not take {count} arguments");
                Err(self.text.error(SqlState::UNDEFINED_FUNCTION, message, at))
            }
            ("count", _) => Err(unsupported(self)),
            _ => Err(self.unsupported(&format!("the function {text}"), at)),
        };
        Ok(Typed { at, ..typed? })
    }
}

impl Expr {
    fn has_junction(&self) -> bool {
        match self {
            Self::And(_) | Self::Or(_) => true,
            Self::Call(_, operands) | Self::Coalesce(operands) => operands.iter().any(Self::has_junction),
            _ => false,
        }
    }
}

/// The name of a function without its schema.
pub(crate) fn function_name(function: &ast::Function) -> Option<Name> {
    function.name.0.last()?.as_ident().map(Name::from)
}

/// The arguments of a call without any further clause. `None` among them stands for `*`.
pub(crate) fn arguments(function: &ast::Function) -> Option<Vec<Option<&ast::Expr>>> {
    let ast::Function {
        args:
            ast::FunctionArguments::List(ast::FunctionArgumentList { duplicate_treatment: None, args, clauses }),
        parameters: ast::FunctionArguments::None,
        filter: None,
        null_treatment: None,
        over: None,
        within_group,
        ..
    } = function
    else {
        return None;
    };
    let arguments = args.iter().map(|argument| match argument {
        ast::FunctionArg::Unnamed(ast::FunctionArgExpr::Expr(expr)) => Some(Some(expr)),
        ast::FunctionArg::Unnamed(ast::FunctionArgExpr::Wildcard) => Some(None),
        _ => None,
    });
    arguments.collect::<Option<_>>().filter(|_| clauses.is_empty() && within_group.is_empty())
}
