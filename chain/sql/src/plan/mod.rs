//! Reads a statement into a plan: what to do, with names resolved and types checked.

mod control;
mod select;
mod write;

use sqlparser::ast;
use sqlparser::tokenizer::Token;

pub(crate) use self::control::Control;
pub(crate) use self::select::{Select, SortKey, Source};
pub(crate) use self::write::{Action, OnConflict, Write, target_columns, writable};
use crate::budget::{Reservation, hold};
use crate::chain;
use crate::error::{Error, Result, SqlState};
use crate::expr::Expr;
use crate::expr::bind::{Binder, Declared};
use crate::expr::forms::function_name;
use crate::syntax::{Name, Reader};
use crate::table::Table;
use crate::value::{Column, Type};

/// Most columns of a result, as in PostgreSQL.
const MAX_COLUMNS: usize = 1_664;

/// A statement that is ready to run once it has its parameters.
#[derive(Debug)]
pub(crate) struct Statement {
    pub(crate) plan: Plan,
    pub(crate) parameters: Vec<Type>,
    /// `None` if it returns no rows.
    pub(crate) columns: Option<Vec<Column>>,
    _memory: Reservation,
}

#[derive(Debug)]
pub(crate) enum Plan {
    Query(Query),
    Explain(Query),
    Control(Control),
    Chain(chain::Statement),
}

/// A statement on a table.
#[derive(Debug)]
pub(crate) enum Query {
    Select(Select),
    Write(Write),
}

/// The list after `SELECT` or `RETURNING`.
#[derive(Debug, Default)]
pub(crate) struct Output {
    pub(crate) exprs: Vec<Expr>,
    columns: Vec<Column>,
}

impl Statement {
    /// Reads one statement without its semicolon. `declared` has the types that the client gave to parameters.
    pub(crate) fn parse(sql: &str, declared: &[Declared]) -> Result<Self> {
        let mut reader = Reader::new(sql)?;
        if let Some(statement) = chain::parse(&mut reader)? {
            let (inferred, columns) = (statement.parameters(), Some(statement.columns()));
            let ty = |index| {
                declared.get(index).and_then(|it: &Declared| it.ty()).or_else(|| inferred.get(index).copied())
            };
            let parameters =
                (0..declared.len().max(inferred.len())).map(|index| ty(index).unwrap_or(Type::Text));
            return Ok(Self {
                plan: Plan::Chain(statement),
                parameters: parameters.collect(),
                _memory: hold(2 * sql.len() + declared.len())?,
                columns,
            });
        }
        let mut binder = Binder::new(reader.text, declared)?;
        let (plan, columns) = if let Some(control) = Control::parse(&mut reader, &mut binder)? {
            let columns = control.columns();
            (Plan::Control(control), columns)
        } else if reader.take("explain") {
            let (query, _) = Query::parse(&mut reader, &mut binder)?;
            (Plan::Explain(query), Some(vec![Column::new("QUERY PLAN", Type::Text)]))
        } else {
            let (query, columns) = Query::parse(&mut reader, &mut binder)?;
            (Plan::Query(query), columns)
        };
        drop(reader);
        let (parameters, mut memory) = binder.finish();
        memory.grow(sql.len() + parameters.len())?;
        Ok(Self { plan, parameters, columns, _memory: memory })
    }
}

impl Query {
    fn parse(reader: &mut Reader<'_>, binder: &mut Binder<'_>) -> Result<(Self, Option<Vec<Column>>)> {
        if reader.take("select") {
            let select = Select::parse(reader, binder, 0)?;
            let columns = select.output.columns.clone();
            return Ok((Self::Select(select), Some(columns)));
        }
        if reader.sees("copy") {
            let hint = "Use COPY over the PostgreSQL protocol, or `tensorchain import` and `export`.";
            return Err(Error::unsupported("COPY in this place", hint));
        }
        if reader.sees("truncate") {
            let hint = "A transaction holds 1,000 operations. Repeat DELETE FROM ... LIMIT 1000 until it deletes no row.";
            return Err(Error::unsupported("TRUNCATE", hint).at(1));
        }
        let write = Write::parse(reader, binder)?;
        let columns = write.returning.as_ref().map(|output| output.columns.clone());
        Ok((Self::Write(write), columns))
    }
}

/// One item of an output list, as it is written.
enum Item {
    /// `*` or `table.*`
    All(Option<Name>),
    One(Box<ast::Expr>, Option<Name>),
}

impl Item {
    fn parse(reader: &mut Reader<'_>) -> Result<Self> {
        let is_qualified = [reader.peek(1), reader.peek(2)] == [&Token::Period, &Token::Mul];
        if is_qualified {
            let table = reader.name()?;
            reader.expect_token(&Token::Period)?;
            return reader.expect_token(&Token::Mul).map(|()| Self::All(Some(table)));
        }
        if reader.take_token(&Token::Mul) {
            return Ok(Self::All(None));
        }
        Ok(Self::One(Box::new(reader.expr()?), reader.alias()?))
    }
}

impl Output {
    fn bind(items: &[Item], binder: &mut Binder<'_>) -> Result<Self> {
        let mut output = Self::default();
        for item in items {
            match item {
                Item::All(_) if binder.tables.is_empty() => {
                    return Err(Error::new(
                        SqlState::SYNTAX_ERROR,
                        "SELECT * with no tables specified is not valid",
                    ));
                }
                Item::All(table) => {
                    for (column, expr) in binder.columns(table.as_ref())?.to_vec() {
                        output.push(&column.name, expr, column.ty, binder)?;
                    }
                }
                Item::One(written, alias) => {
                    let (expr, ty) = binder.bind_any(written)?;
                    let name = alias.clone().or_else(|| name_of(written));
                    output.push(name.as_ref().map_or("?column?", |name| &name.text), expr, ty, binder)?;
                }
            }
            if output.exprs.len() > MAX_COLUMNS {
                let message = format!("a result has at most {MAX_COLUMNS} columns");
                return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
            }
        }
        Ok(output)
    }

    fn push(&mut self, name: &str, expr: Expr, ty: Type, binder: &mut Binder<'_>) -> Result<()> {
        // The plan, the statement and the protocol each have the column.
        binder.memory.grow(3 * (name.len() + size_of::<Column>() + size_of::<Expr>()))?;
        self.exprs.push(expr);
        self.columns.push(Column::new(name, ty));
        Ok(())
    }
}

/// The name that an output column has without an alias.
fn name_of(mut expr: &ast::Expr) -> Option<Name> {
    loop {
        match expr {
            ast::Expr::Nested(inner) | ast::Expr::Cast { expr: inner, .. } => expr = inner,
            ast::Expr::Identifier(name) => return Some(name.into()),
            ast::Expr::CompoundIdentifier(names) => return names.last().map(Name::from),
            ast::Expr::Function(function) => return function_name(function),
            _ => return None,
        }
    }
}

/// `[schema.]table [[AS] alias]`
struct TableName {
    schema: Option<Name>,
    name: Name,
    alias: Option<Name>,
}

impl TableName {
    fn parse(reader: &mut Reader<'_>) -> Result<Self> {
        let first = reader.name()?;
        let (schema, name) = match reader.take_token(&Token::Period) {
            true => (Some(first), reader.name()?),
            false => (None, first),
        };
        Ok(Self { schema, name, alias: reader.alias()? })
    }

    /// Finds the table, and lets expressions use its columns.
    fn bring_into_scope(&self, binder: &mut Binder<'_>) -> Result<Table> {
        let is_public = self.schema.as_ref().is_none_or(|schema| schema.text == "public");
        let Some(table) = Table::named(&self.name.text).filter(|_| is_public) else {
            let schema = self.schema.as_ref().map(|schema| format!("{}.", schema.text)).unwrap_or_default();
            let message = format!("relation \"{schema}{}\" does not exist", self.name.text);
            let error = binder.text.error(
                SqlState::UNDEFINED_TABLE,
                message,
                self.schema.as_ref().unwrap_or(&self.name).at,
            );
            return Err(error.with_hint("The tables are kv, vectors, documents, history and blocks."));
        };
        binder.add_table(&self.alias.as_ref().unwrap_or(&self.name).text, table);
        Ok(table)
    }
}
