//! Turns sqlparser's expressions into typed ones: resolves names and infers the types of parameters.

use sqlparser::ast::{self, BinaryOperator as Binary, UnaryOperator as Unary};
use sqlparser::tokenizer::Location;
use tensor_kernels::Metric;

pub(crate) use super::coerce::{Context, Typed};
use super::coerce::{are_decimal, array_of, is_number};
use super::operator::Arithmetic;
use super::{Comparison, Expr, Operator};
use crate::budget::{Reservation, hold, step};
use crate::error::{Error, Result, SqlState};
use crate::syntax::{MAX_NESTING, Name, Text, too_deep};
use crate::table::Table;
use crate::value::{Column, Type, Value};

const SUPPORTED: &str = "Expressions have comparisons, AND, OR, NOT, IS NULL, IN, = ANY, BETWEEN, LIKE, ILIKE, arithmetic, \
    ||, ->, ->>, @>, casts, the distances <=>, <-> and <#>, and the functions coalesce, length, lower, upper, vector_dims, \
    cosine_distance, l2_distance and inner_product. count(*) must be the only output column.";

/// The memory of a node of an expression, with those that conversions add. Making it takes as many steps.
const NODE_BYTES: usize = 2 * size_of::<Expr>();

/// The type that a client gives to a parameter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Declared {
    Unknown,
    Plain(Type),
    /// `numeric`. The value comes as text, so that it keeps its digits.
    Decimal,
    /// `date` or `timestamp`. The value comes as text, which a `timestamptz` would not give back.
    Time,
}

impl Declared {
    /// The type of its value.
    pub(crate) const fn ty(self) -> Option<Type> {
        match self {
            Self::Unknown => None,
            Self::Plain(ty) => Some(ty),
            Self::Decimal | Self::Time => Some(Type::Text),
        }
    }
}

/// The columns of a table or a subquery, each with the expression that reads it from a row.
pub(crate) type Columns = Vec<(Column, Expr)>;

/// The names that expressions can use, and what is known about the parameters.
pub(crate) struct Binder<'s> {
    pub(crate) text: Text<'s>,
    /// The tables in scope under their names. A row has the columns of each in turn; bare names mean the first.
    pub(crate) tables: Vec<(String, Columns)>,
    /// Covers the expressions that it has made.
    pub(crate) memory: Reservation,
    declared: &'s [Declared],
    pub(super) parameters: Vec<Option<Type>>,
    depth: usize,
}

impl<'s> Binder<'s> {
    pub(crate) fn new(text: Text<'s>, declared: &'s [Declared]) -> Result<Self> {
        let parameters = declared.iter().map(|declared| declared.ty()).collect();
        Ok(Self { text, tables: Vec::new(), memory: hold(0)?, declared, parameters, depth: 0 })
    }

    /// The types of the parameters, and the memory of the expressions. A parameter that nothing has decided is text.
    pub(crate) fn finish(self) -> (Vec<Type>, Reservation) {
        (self.parameters.into_iter().map(|ty| ty.unwrap_or(Type::Text)).collect(), self.memory)
    }

    /// Lets expressions use the columns of a table.
    pub(crate) fn add_table(&mut self, name: &str, table: Table) {
        let first: usize = self.tables.iter().map(|(_, columns)| columns.len()).sum();
        let read = |(column, index): (Column, usize)| match column.name.as_str() {
            "value" => (column, Expr::Call(Operator::StoredText, vec![Expr::Column(index)])),
            _ => (column, Expr::Column(index)),
        };
        self.tables.push((name.to_owned(), table.columns().into_iter().zip(first..).map(read).collect()));
    }

    /// Binds an expression that is assigned to something of this type.
    pub(crate) fn bind_as(&mut self, expr: &ast::Expr, ty: Type) -> Result<Expr> {
        let typed = self.bind(expr)?;
        self.coerce(typed, ty, Context::Assignment)
    }

    /// Binds an expression that may have any type.
    pub(crate) fn bind_any(&mut self, expr: &ast::Expr) -> Result<(Expr, Type)> {
        let typed = self.bind(expr)?;
        let ty = typed.ty.unwrap_or(Type::Text);
        Ok((self.coerce(typed, ty, Context::Operand)?, ty))
    }

    /// Binds a `WHERE` clause, which may be absent.
    pub(crate) fn condition(&mut self, expr: Option<&ast::Expr>) -> Result<Expr> {
        expr.map_or(Ok(Expr::TRUE), |expr| self.bind_as(expr, Type::Bool))
    }

    pub(crate) fn bind(&mut self, expr: &ast::Expr) -> Result<Typed> {
        if self.depth == MAX_NESTING {
            return Err(too_deep());
        }
        self.memory.grow(NODE_BYTES).and_then(|()| step(NODE_BYTES))?;
        self.depth += 1;
        let typed = self.node(expr);
        self.depth -= 1;
        typed
    }

    /// The columns of the table with this name, or of the first.
    pub(crate) fn columns(&self, table: Option<&Name>) -> Result<&[(Column, Expr)]> {
        if let Some((_, columns)) =
            self.tables.iter().find(|(name, _)| table.is_none_or(|table| table.text == *name))
        {
            return step(columns.len() * NODE_BYTES).map(|()| &columns[..]);
        }
        let Some(Name { text, at }) = table else { return Ok(&[]) };
        Err(self.text.error(
            SqlState::UNDEFINED_TABLE,
            format!("missing FROM-clause entry for table \"{text}\""),
            *at,
        ))
    }

    fn column(&self, table: Option<&ast::Ident>, name: &ast::Ident) -> Result<Typed> {
        let Name { text, at } = name.into();
        let columns = self.columns(table.map(Name::from).as_ref())?;
        let mut named = columns.iter().filter(|(column, _)| column.name == text);
        if let Some((column, expr)) = named.next() {
            if named.next().is_some() {
                let message = format!("column reference \"{text}\" is ambiguous");
                return Err(self.text.error(SqlState::AMBIGUOUS_COLUMN, message, at));
            }
            return Ok(Typed { expr: expr.clone(), ty: Some(column.ty), at });
        }
        let error =
            self.text.error(SqlState::UNDEFINED_COLUMN, format!("column \"{text}\" does not exist"), at);
        let names: Vec<_> = columns.iter().map(|(column, _)| column.name.as_str()).collect();
        Err(if names.is_empty() {
            error
        } else {
            error.with_hint(format!("The columns are {}.", names.join(", ")))
        })
    }

    fn node(&mut self, expr: &ast::Expr) -> Result<Typed> {
        use ast::Expr as Node;
        match expr {
            Node::Nested(inner) => self.bind(inner),
            Node::Identifier(name) => self.column(None, name),
            Node::CompoundIdentifier(names) if names.len() >= 2 => {
                self.column(names.get(names.len() - 2), &names[names.len() - 1])
            }
            Node::Value(literal) => self.literal(literal),
            Node::TypedString(typed) => {
                self.literal(&typed.value).and_then(|text| self.cast(text, &typed.data_type))
            }
            Node::Cast {
                kind: ast::CastKind::Cast | ast::CastKind::DoubleColon,
                expr,
                data_type,
                format: None,
            } => self.bind(expr).and_then(|operand| self.cast(operand, data_type)),
            Node::BinaryOp { op: op @ (Binary::And | Binary::Or), .. } => self.junction(expr, op),
            Node::BinaryOp { left, op, right } => {
                self.bind_all([&**left, right]).and_then(|pair| self.binary(op, pair))
            }
            Node::UnaryOp { op, expr } => match (op, &**expr) {
                (
                    Unary::Minus,
                    Node::Value(ast::ValueWithSpan { value: ast::Value::Number(digits, false), span }),
                ) => Ok(number(&format!("-{digits}"), span.start)),
                _ => self.bind(expr).and_then(|operand| self.unary(*op, operand)),
            },
            Node::Function(function) => self.function(function),
            Node::Array(array) => self.array(&array.elem),
            _ => self.predicate(expr),
        }
    }

    pub(super) fn bind_all<'e>(
        &mut self,
        exprs: impl IntoIterator<Item = &'e ast::Expr>,
    ) -> Result<Vec<Typed>> {
        exprs.into_iter().map(|expr| self.bind(expr)).collect()
    }

    pub(super) fn unsupported(&self, what: &str, at: Location) -> Error {
        self.text.locate(Error::unsupported(what, SUPPORTED), at)
    }

    /// Calls an operator whose operands all have the type `takes`.
    pub(super) fn call(
        &mut self,
        operator: Operator,
        operands: Vec<Typed>,
        takes: Type,
        gives: Type,
    ) -> Result<Typed> {
        let at = start_of(&operands);
        Ok(Typed { expr: Expr::Call(operator, self.coerce_all(operands, takes)?), ty: Some(gives), at })
    }

    fn literal(&mut self, literal: &ast::ValueWithSpan) -> Result<Typed> {
        use ast::Value as Literal;
        let at = literal.span.start;
        let (value, ty) = match &literal.value {
            Literal::Null => (Value::Null, None),
            Literal::Boolean(truth) => (Value::Bool(*truth), Some(Type::Bool)),
            Literal::SingleQuotedString(text)
            | Literal::EscapedStringLiteral(text)
            | Literal::UnicodeStringLiteral(text)
            | Literal::DollarQuotedString(ast::DollarQuotedString { value: text, .. }) => {
                (text.as_str().into(), None)
            }
            Literal::Number(digits, false) => return Ok(number(digits, at)),
            Literal::Placeholder(name) => return self.parameter(name, at),
            _ => return Err(self.unsupported("this kind of literal", at)),
        };
        Ok(Typed { expr: Expr::Constant(value), ty, at })
    }

    fn parameter(&mut self, name: &str, at: Location) -> Result<Typed> {
        let number = name.strip_prefix('$').and_then(|digits| digits.parse::<u16>().ok());
        let Some(index) = number.and_then(|number| usize::from(number).checked_sub(1)) else {
            let error =
                self.text.error(SqlState::UNDEFINED_PARAMETER, format!("there is no parameter {name}"), at);
            return Err(error.with_hint("Parameters are $1 to $65535."));
        };
        self.parameters.resize(self.parameters.len().max(index + 1), None);
        let (operator, ty) = match self.declared.get(index) {
            Some(Declared::Decimal) => (Operator::Decimal, Type::Float8),
            Some(Declared::Time) => (Operator::Time, Type::Timestamptz),
            _ => return Ok(Typed { expr: Expr::Parameter(index), ty: self.parameters[index], at }),
        };
        Ok(Typed { expr: Expr::Call(operator, vec![Expr::Parameter(index)]), ty: Some(ty), at })
    }

    /// A chain of `AND` or of `OR` as one node, so that its length does not count as nesting.
    fn junction(&mut self, mut expr: &ast::Expr, wanted: &Binary) -> Result<Typed> {
        let mut operands = Vec::new();
        while let ast::Expr::BinaryOp { left, op, right } = expr
            && op == wanted
        {
            operands.push(&**right);
            expr = left;
        }
        let operands = self.bind_all([expr].into_iter().chain(operands.into_iter().rev()))?;
        let (at, operands) = (start_of(&operands), self.coerce_all(operands, Type::Bool)?);
        let expr = if *wanted == Binary::And { Expr::And(operands) } else { Expr::Or(operands) };
        Ok(Typed { expr, ty: Some(Type::Bool), at })
    }

    pub(super) fn binary(&mut self, op: &Binary, mut pair: Vec<Typed>) -> Result<Typed> {
        let arithmetic = match op {
            Binary::Lt => return self.comparison(Comparison::Less, pair),
            Binary::LtEq => return self.comparison(Comparison::AtMost, pair),
            Binary::Eq => return self.comparison(Comparison::Equal, pair),
            Binary::NotEq => return self.comparison(Comparison::NotEqual, pair),
            Binary::GtEq => return self.comparison(Comparison::AtLeast, pair),
            Binary::Gt => return self.comparison(Comparison::Greater, pair),
            Binary::StringConcat if pair.iter().all(|operand| joins_as_text(operand.ty)) => {
                for operand in &mut pair {
                    let expr = std::mem::replace(&mut operand.expr, Expr::TRUE);
                    operand.expr =
                        self.coerce(Typed { expr, ..*operand }, Type::Text, Context::Assignment)?;
                    operand.ty = Some(Type::Text);
                }
                return self.call(Operator::Concatenate, pair, Type::Text, Type::Text);
            }
            Binary::Custom(symbol) if symbol == "<=>" => return self.distance(Metric::Cosine, pair),
            Binary::Custom(symbol) if symbol == "<->" => return self.distance(Metric::L2, pair),
            Binary::Custom(symbol) if symbol == "<#>" => return self.distance(Metric::Dot, pair),
            Binary::Arrow | Binary::LongArrow => {
                let at = start_of(&pair);
                let types =
                    [Type::Text, if pair[1].ty.is_some_and(is_number) { Type::Int8 } else { Type::Text }];
                let operands = pair
                    .into_iter()
                    .zip(types)
                    .map(|(operand, ty)| self.coerce(operand, ty, Context::Operand));
                let operator = if *op == Binary::Arrow { Operator::Member } else { Operator::MemberText };
                return Ok(Typed {
                    expr: Expr::Call(operator, operands.collect::<Result<_>>()?),
                    ty: Some(Type::Text),
                    at,
                });
            }
            Binary::AtArrow => return self.call(Operator::Contains, pair, Type::Text, Type::Bool),
            Binary::Plus => Arithmetic::Add,
            Binary::Minus => Arithmetic::Subtract,
            Binary::Multiply => Arithmetic::Multiply,
            Binary::Divide => Arithmetic::Divide,
            Binary::Modulo => Arithmetic::Remainder,
            _ => {
                return Err(
                    self.unsupported(&format!("the operator {op} on these operands"), start_of(&pair))
                );
            }
        };
        let ty = self.common_type(&pair)?;
        if !is_number(ty) {
            return Err(self.unsupported(&format!("the operator {op} on {ty}"), start_of(&pair)));
        }
        if !are_decimal(&pair) {
            return self.call(Operator::Arithmetic(arithmetic, ty), pair, ty, ty);
        }
        let (at, digits) = (start_of(&pair), self.all_digits(pair, ty)?);
        Ok(Typed::computed(Expr::Call(Operator::DecimalArithmetic(arithmetic), digits), ty, at))
    }

    pub(super) fn comparison(&mut self, comparison: Comparison, pair: Vec<Typed>) -> Result<Typed> {
        let (at, pair) = (start_of(&pair), self.comparable(pair)?);
        Ok(Typed { expr: Expr::Call(Operator::Compare(comparison), pair), ty: Some(Type::Bool), at })
    }

    pub(super) fn distance(&mut self, metric: Metric, pair: Vec<Typed>) -> Result<Typed> {
        self.call(Operator::Distance(metric), pair, Type::Vector, Type::Float8)
    }

    pub(super) fn unary(&mut self, op: Unary, operand: Typed) -> Result<Typed> {
        let sign: i8 = match op {
            Unary::Not => return self.call(Operator::Not, vec![operand], Type::Bool, Type::Bool),
            Unary::Minus => -1,
            Unary::Plus => 1,
            _ => return Err(self.unsupported(&format!("the operator {op}"), operand.at)),
        };
        let (sign, ty) = match operand.ty {
            Some(Type::Float4) => (Value::Float(sign.into()), Type::Float4),
            other => (Value::Int(sign.into()), other.map_or(Type::Int4, |_| Type::Int2)),
        };
        let sign = Typed { expr: Expr::Constant(sign), ty: Some(ty), at: operand.at };
        self.binary(&Binary::Multiply, vec![sign, operand])
    }

    fn array(&mut self, elements: &[ast::Expr]) -> Result<Typed> {
        let elements = self.bind_all(elements)?;
        let ty = self.common_type(&elements)?;
        let array = array_of(ty)
            .ok_or_else(|| self.unsupported(&format!("an array of {ty}"), start_of(&elements)))?;
        if are_decimal(&elements) {
            let (at, digits) = (start_of(&elements), self.all_digits(elements, ty)?);
            return Ok(Typed::computed(Expr::Call(Operator::Array, digits), array, at));
        }
        let array = self.call(Operator::Array, elements, ty, array)?;
        Ok(match ty {
            Type::Float4 => Typed { expr: Expr::Call(Operator::Inexact, vec![array.expr]), ..array },
            _ => array,
        })
    }
}

fn number(digits: &str, at: Location) -> Typed {
    let digits = digits.replace('_', "");
    let (expr, ty) = match digits.parse::<i64>() {
        Ok(number) => {
            (Expr::Constant(Value::Int(number)), i32::try_from(number).map_or(Type::Int8, |_| Type::Int4))
        }
        Err(_) => (Expr::Call(Operator::Decimal, vec![Expr::Constant(digits.into())]), Type::Float8),
    };
    Typed { expr, ty: Some(ty), at }
}

/// In PostgreSQL, `||` joins arrays, vectors and bytes as such.
fn joins_as_text(ty: Option<Type>) -> bool {
    ty.is_none_or(|ty| ty.element().is_none() && !matches!(ty, Type::Vector | Type::Bytea))
}

pub(super) fn start_of(operands: &[Typed]) -> Location {
    operands.first().map_or(Location::empty(), |first| first.at)
}
