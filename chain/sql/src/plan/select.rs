//! `SELECT` from at most one table or subquery.

use sqlparser::ast;
use sqlparser::tokenizer::Token;

use super::{Item, Output, TableName};
use crate::error::{Error, Result, SqlState};
use crate::expr::bind::{Binder, Columns};
use crate::expr::forms::{arguments, function_name};
use crate::expr::{Expr, Operator};
use crate::syntax::{Name, Reader};
use crate::table::Table;
use crate::value::{Type, Value};

/// Most expressions in `ORDER BY`.
const MAX_SORT_KEYS: usize = 32;
/// Most subqueries within each other. Clients put one around a query that may have its own.
const MAX_SUBQUERIES: usize = 4;

/// The rows that a statement works on.
#[derive(Debug)]
pub(crate) struct Source {
    /// Without a table there is one row with no columns.
    pub(crate) table: Option<Table>,
    pub(crate) filter: Expr,
}

#[derive(Debug)]
pub(crate) struct Select {
    pub(crate) source: Source,
    /// The subquery that gives the rows in place of a table.
    pub(crate) inner: Option<Box<Self>>,
    /// `AS OF HEIGHT`
    pub(crate) height: Option<Expr>,
    /// `ON SHARD`
    pub(crate) shard: Option<Expr>,
    /// Whether the source's rows are replaced by one that holds their number.
    pub(crate) counts: bool,
    pub(crate) output: Output,
    pub(crate) order: Vec<SortKey>,
    pub(crate) limit: Option<Expr>,
    pub(crate) offset: Option<Expr>,
    /// `FOR UPDATE`: the keys of the result join the transaction's read set.
    pub(crate) locks: bool,
}

#[derive(Debug, Clone)]
pub(crate) struct SortKey<E = Expr> {
    pub(crate) expr: E,
    pub(crate) is_descending: bool,
    pub(crate) has_nulls_first: bool,
}

/// The clauses that may come in any order after the table.
#[derive(Default)]
struct Clauses {
    height: Option<ast::Expr>,
    shard: Option<ast::Expr>,
    filter: Option<ast::Expr>,
    order: Vec<SortKey<ast::Expr>>,
    limit: Option<ast::Expr>,
    offset: Option<ast::Expr>,
    locks: bool,
}

impl Clauses {
    fn parse(reader: &mut Reader<'_>, has_table: bool) -> Result<Self> {
        let mut clauses = Self::default();
        loop {
            if has_table && clauses.height.is_none() && reader.take("as of height") {
                clauses.height = Some(reader.expr()?);
            } else if has_table && clauses.shard.is_none() && reader.take("on shard") {
                clauses.shard = Some(reader.expr()?);
            } else if clauses.filter.is_none() && reader.take("where") {
                clauses.filter = Some(reader.expr()?);
            } else if clauses.order.is_empty() && reader.take("order by") {
                clauses.order = reader.list(sort_key)?;
            } else if clauses.limit.is_none() && reader.take("limit") {
                clauses.limit = (!reader.take("all")).then(|| reader.expr()).transpose()?;
            } else if clauses.limit.is_none() && reader.take_any(&["fetch first", "fetch next"]) {
                clauses.limit = Some(fetch_count(reader)?);
            } else if clauses.offset.is_none() && reader.take("offset") {
                clauses.offset = Some(reader.expr()?);
                reader.take_any(&["rows", "row"]);
            } else if reader.take_any(&["for update", "for share", "for no key update", "for key share"]) {
                clauses.locks = true;
            } else {
                return Ok(clauses);
            }
        }
    }
}

fn sort_key(reader: &mut Reader<'_>) -> Result<SortKey<ast::Expr>> {
    let expr = reader.expr()?;
    let is_descending = !reader.take("asc") && reader.take("desc");
    let has_nulls_first = reader.take("nulls first") || !reader.take("nulls last") && is_descending;
    Ok(SortKey { expr, is_descending, has_nulls_first })
}

/// `[count] ROWS ONLY`
fn fetch_count(reader: &mut Reader<'_>) -> Result<ast::Expr> {
    if reader.take_any(&["row only", "rows only"]) {
        return Ok(ast::Expr::value(ast::Value::Number("1".to_owned(), false)));
    }
    let count = reader.expr()?;
    if !reader.take("row only") {
        reader.expect("rows only")?;
    }
    Ok(count)
}

impl Select {
    /// Reads what follows the word `SELECT`, within `depth` others.
    pub(super) fn parse(reader: &mut Reader<'_>, binder: &mut Binder<'_>, depth: usize) -> Result<Self> {
        reader.take("all");
        let items = reader.list(Item::parse)?;
        let (mut from, mut inner) = (None, None);
        if reader.take("from") {
            match reader.take_token(&Token::LParen) {
                true => inner = Some((Self::subquery(reader, binder, depth + 1)?, reader.alias()?)),
                false => from = Some(TableName::parse(reader)?),
            }
        }
        let clauses = Clauses::parse(reader, from.is_some())?;
        if depth == 0 { reader.expect_end() } else { reader.expect_token(&Token::RParen) }?;

        // Before the table is in scope, so that these cannot name a column.
        let mut number =
            |expr: &Option<ast::Expr>| expr.as_ref().map(|expr| binder.bind_as(expr, Type::Int8)).transpose();
        let (height, shard) = (number(&clauses.height)?, number(&clauses.shard)?);
        let (limit, offset) = (number(&clauses.limit)?, number(&clauses.offset)?);

        let table = from.map(|from| from.bring_into_scope(binder)).transpose()?;
        let inner = inner.map(|(mut inner, alias)| {
            binder.tables.push((alias.map(|alias| alias.text).unwrap_or_default(), inner.expose()));
            inner
        });
        let mut filter = binder.condition(clauses.filter.as_ref())?;
        let count = count_call(&items);
        let output = match &count {
            None => Output::bind(&items, binder)?,
            Some((name, counted)) => {
                if let Some(counted) = counted {
                    let is_null = Expr::Call(Operator::IsNull, vec![binder.bind_any(counted)?.0]);
                    filter = Expr::And(vec![filter, Expr::Call(Operator::Not, vec![is_null])]);
                }
                let mut output = Output::default();
                output.push(name, Expr::Column(0), Type::Int8, binder)?;
                output
            }
        };
        let (counts, locks) = (count.is_some(), clauses.locks);
        if counts && !clauses.order.is_empty() {
            return Err(Error::new(
                SqlState::GROUPING_ERROR,
                "count returns one row, so it takes no ORDER BY",
            ));
        }
        if locks && (counts || height.is_some() || !table.is_some_and(Table::is_writable)) {
            return Err(Error::unsupported(
                "FOR UPDATE in this statement",
                "It applies to current rows of kv and vectors.",
            ));
        }
        if clauses.order.len() > MAX_SORT_KEYS {
            let message = format!("ORDER BY takes at most {MAX_SORT_KEYS} expressions");
            return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
        }
        let order = clauses.order.iter().map(|&SortKey { ref expr, is_descending, has_nulls_first }| {
            let expr = sort_expr(expr, &output, binder)?.for_sorting();
            expr.check_not_json()?;
            binder.memory.grow(expr.size()).map(|()| SortKey { expr, is_descending, has_nulls_first })
        });
        let order = order.collect::<Result<_>>()?;
        Ok(Self {
            source: Source { table, filter },
            inner,
            height,
            shard,
            counts,
            output,
            order,
            limit,
            offset,
            locks,
        })
    }

    /// Reads what follows `FROM (`.
    fn subquery(reader: &mut Reader<'_>, binder: &mut Binder<'_>, depth: usize) -> Result<Box<Self>> {
        if depth > MAX_SUBQUERIES {
            let message = format!("at most {MAX_SUBQUERIES} subqueries can be within each other");
            return Err(reader.text.error(SqlState::STATEMENT_TOO_COMPLEX, message, reader.location()));
        }
        reader.expect("select")?;
        let inner = Self::parse(reader, binder, depth)?;
        binder.tables.clear();
        Ok(Box::new(inner))
    }

    /// Its columns for the query around it. A stored value or a number is passed up before it is converted, so that
    /// a cast there still gets its bytes or digits.
    fn expose(&mut self) -> Columns {
        let exprs = self.output.exprs.iter_mut().enumerate().map(|(index, expr)| match expr {
            Expr::Call(
                operator @ (Operator::StoredText
                | Operator::Decimal
                | Operator::Computed
                | Operator::Inexact
                | Operator::Time),
                inner,
            ) => {
                let outer = Expr::Call(*operator, vec![Expr::Column(index)]);
                *expr = inner.swap_remove(0);
                outer
            }
            _ => Expr::Column(index),
        });
        self.output.columns.iter().cloned().zip(exprs).collect()
    }
}

/// If the only item is `count(*)` or `count(expr)`: its name and that expression.
fn count_call(items: &[Item]) -> Option<(&str, Option<&ast::Expr>)> {
    let [Item::One(expr, alias)] = items else { return None };
    let ast::Expr::Function(function) = &**expr else { return None };
    let [counted] = *arguments(function)? else { return None };
    let name = alias.as_ref().map_or("count", |alias| &alias.text);
    (function_name(function)?.text == "count").then_some((name, counted))
}

/// An output column by its number or name, or else an expression over the table.
fn sort_expr(mut written: &ast::Expr, output: &Output, binder: &mut Binder<'_>) -> Result<Expr> {
    while let ast::Expr::Nested(inner) = written {
        written = inner;
    }
    if let ast::Expr::Identifier(name) = written {
        let Name { text, at } = name.into();
        let mut named = output.exprs.iter().zip(&output.columns).filter(|(_, column)| column.name == text);
        if let Some((first, _)) = named.next() {
            return match named.all(|(other, _)| other == first) {
                true => Ok(first.clone()),
                false => Err(binder.text.error(
                    SqlState::AMBIGUOUS_COLUMN,
                    format!("ORDER BY \"{text}\" is ambiguous"),
                    at,
                )),
            };
        }
    }
    match (written, binder.bind_any(written)?.0) {
        (ast::Expr::Value(literal), Expr::Constant(Value::Int(number))) => {
            let expr = usize::try_from(number - 1).ok().and_then(|index| output.exprs.get(index));
            let message = format!("ORDER BY position {number} is not in select list");
            expr.cloned().ok_or_else(|| {
                binder.text.error(SqlState::INVALID_COLUMN_REFERENCE, message, literal.span.start)
            })
        }
        (ast::Expr::Value(literal), _) if !matches!(literal.value, ast::Value::Placeholder(_)) => Err(binder
            .text
            .error(SqlState::SYNTAX_ERROR, "non-integer constant in ORDER BY", literal.span.start)),
        (ast::Expr::UnaryOp { .. }, Expr::Constant(Value::Int(number))) => {
            let message = format!("ORDER BY position {number} is not in select list");
            Err(Error::new(SqlState::INVALID_COLUMN_REFERENCE, message))
        }
        (_, expr) => Ok(expr),
    }
}
