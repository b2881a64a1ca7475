//! `INSERT`, `UPDATE` and `DELETE`.

use sqlparser::ast;
use sqlparser::tokenizer::Token;

use super::{Item, Output, Source, TableName};
use crate::error::{Error, Result, SqlState};
use crate::expr::bind::{Binder, Context};
use crate::expr::{Expr, Operator};
use crate::syntax::{Name, Reader};
use crate::table::{CONTENT, HEIGHT, KEY, Table};
use crate::value::{Type, Value};

#[derive(Debug)]
pub(crate) struct Write {
    pub(crate) table: Table,
    pub(crate) action: Action,
    pub(crate) returning: Option<Output>,
}

#[derive(Debug)]
pub(crate) enum Action {
    /// Each row has a key and its content.
    Insert(Vec<[Expr; 2]>, OnConflict),
    Update(Source, Assignment),
    /// With its `LIMIT`.
    Delete(Source, Option<Expr>),
}

/// What an `INSERT` does with a key that exists.
#[derive(Debug)]
pub(crate) enum OnConflict {
    Fail,
    Skip,
    /// The assignment and its condition see the existing row, followed by the new one.
    Update(Assignment, Expr),
}

/// The new key and content of a row.
pub(crate) type Assignment = [Expr; 2];

/// A statement as it is written, apart from its table and `RETURNING`.
enum Written {
    Insert { columns: Vec<Name>, rows: Vec<Vec<ast::Expr>>, conflict: Option<Conflict> },
    Update(Box<Changes>),
    Delete { filter: Option<Box<ast::Expr>>, limit: Option<Expr> },
}

/// `ON CONFLICT [(target)] DO NOTHING | UPDATE changes`
struct Conflict {
    target: Vec<Name>,
    changes: Option<Box<Changes>>,
}

/// `SET column = expr, ... [WHERE filter]`
struct Changes {
    assignments: Vec<(Name, ast::Expr)>,
    filter: Option<ast::Expr>,
}

impl Write {
    pub(super) fn parse(reader: &mut Reader<'_>, binder: &mut Binder<'_>) -> Result<Self> {
        let (name, written) = if reader.take("insert") {
            reader.expect("into")?;
            (TableName::parse(reader)?, insert(reader)?)
        } else if reader.take("update") {
            (TableName::parse(reader)?, Written::Update(Changes::parse(reader)?))
        } else {
            reader.expect("delete")?;
            reader.expect("from")?;
            let (name, filter) = (TableName::parse(reader)?, reader.expr_after("where")?.map(Box::new));
            let limit =
                reader.expr_after("limit")?.map(|limit| binder.bind_as(&limit, Type::Int8)).transpose()?;
            (name, Written::Delete { filter, limit })
        };
        let returning = reader.take("returning").then(|| reader.list(Item::parse)).transpose()?;
        reader.expect_end()?;

        let table = name.bring_into_scope(binder)?;
        writable(table).map_err(|error| binder.text.locate(error, name.name.at))?;
        let returning = returning.map(|items| Output::bind(&items, binder)).transpose()?;
        let action = match written {
            Written::Insert { columns, rows, conflict } => {
                let scope = std::mem::take(&mut binder.tables);
                let rows = bind_rows(table, columns, rows, binder)?;
                binder.tables = scope;
                Action::Insert(
                    rows,
                    conflict.map_or(Ok(OnConflict::Fail), |conflict| conflict.bind(table, binder))?,
                )
            }
            Written::Update(changes) => {
                let (assignment, filter) = changes.bind(table, binder)?;
                Action::Update(Source { table: Some(table), filter }, assignment)
            }
            Written::Delete { filter, limit } => Action::Delete(
                Source { table: Some(table), filter: binder.condition(filter.as_deref())? },
                limit,
            ),
        };
        Ok(Self { table, action, returning })
    }
}

fn insert(reader: &mut Reader<'_>) -> Result<Written> {
    let columns = if *reader.peek(0) == Token::LParen { reader.tuple(Reader::name)? } else { Vec::new() };
    reader.expect("values")?;
    let rows = reader.list(|reader| reader.tuple(Reader::expr))?;
    if !reader.take("on conflict") {
        return Ok(Written::Insert { columns, rows, conflict: None });
    }
    let target = if *reader.peek(0) == Token::LParen { reader.tuple(Reader::name)? } else { Vec::new() };
    let changes = match reader.take("do nothing") {
        true => None,
        false => Some(reader.expect("do update").and_then(|()| Changes::parse(reader))?),
    };
    Ok(Written::Insert { columns, rows, conflict: Some(Conflict { target, changes }) })
}

impl Conflict {
    fn bind(self, table: Table, binder: &mut Binder<'_>) -> Result<OnConflict> {
        if let Some(other) = self.target.iter().find(|column| column.text != "key") {
            let message = "there is no unique constraint matching the ON CONFLICT specification";
            let error = binder.text.error(SqlState::INVALID_COLUMN_REFERENCE, message, other.at);
            return Err(error.with_hint("Write ON CONFLICT (key)."));
        }
        let Some(changes) = self.changes else { return Ok(OnConflict::Skip) };
        binder.add_table("excluded", table);
        changes.bind(table, binder).map(|(assignment, filter)| OnConflict::Update(assignment, filter))
    }
}

impl Changes {
    fn parse(reader: &mut Reader<'_>) -> Result<Box<Self>> {
        reader.expect("set")?;
        let assignments = reader.list(|reader| {
            let column = reader.name()?;
            reader.expect_token(&Token::Eq)?;
            Ok((column, reader.expr()?))
        })?;
        Ok(Box::new(Self { assignments, filter: reader.expr_after("where")? }))
    }

    fn bind(self, table: Table, binder: &mut Binder<'_>) -> Result<(Assignment, Expr)> {
        let filter = binder.condition(self.filter.as_ref())?;
        let (names, exprs): (Vec<_>, Vec<_>) = self.assignments.into_iter().unzip();
        let mut assignment = [Expr::Column(KEY), Expr::Column(CONTENT)];
        for (target, expr) in bind_targets(table, &names, binder)?.into_iter().zip(&exprs) {
            assignment[target] = bind_value(table, target, expr, binder)?;
        }
        Ok((assignment, filter))
    }
}

fn bind_targets(table: Table, names: &[Name], binder: &Binder<'_>) -> Result<Vec<usize>> {
    let texts: Vec<_> = names.iter().map(|name| name.text.as_str()).collect();
    target_columns(table, &texts).map_err(|(index, error)| binder.text.locate(error, names[index].at))
}

/// An ORM names every column of the table, so `height` may be given if it is NULL.
fn bind_rows(
    table: Table,
    mut columns: Vec<Name>,
    rows: Vec<Vec<ast::Expr>>,
    binder: &mut Binder<'_>,
) -> Result<Vec<[Expr; 2]>> {
    let is_whole = rows.iter().all(|row| row.len() == columns.len());
    let height = columns.iter().position(|name| name.text == table.fields()[HEIGHT].0);
    let height = height.filter(|_| is_whole && columns.len() > 1).inspect(|&at| drop(columns.remove(at)));
    let targets = bind_targets(table, &columns, binder)?;
    let bind = |mut values: Vec<ast::Expr>| {
        let given = height.map(|at| binder.bind_as(&values.remove(at), Type::Int8)).transpose()?;
        let [key, content] = bind_row(table, &targets, &values, binder)?;
        Ok(match given {
            Some(given) => [Expr::Coalesce(vec![Expr::Call(Operator::NoHeight, vec![given]), key]), content],
            None => [key, content],
        })
    };
    rows.into_iter().map(bind).collect()
}

fn bind_row(
    table: Table,
    targets: &[usize],
    values: &[ast::Expr],
    binder: &mut Binder<'_>,
) -> Result<[Expr; 2]> {
    if values.len() != targets.len() {
        let message = format!("INSERT has {} values for {} columns", values.len(), targets.len());
        let hint = format!("Give key and {}. The chain fills in height.", table.fields()[CONTENT].0);
        return Err(Error::new(SqlState::SYNTAX_ERROR, message).with_hint(hint));
    }
    let mut row = [const { Expr::Constant(Value::Null) }; 2];
    for (&target, value) in targets.iter().zip(values) {
        row[target] = bind_value(table, target, value, binder)?;
    }
    Ok(row)
}

/// Binds what is assigned to a column. The column `value` also takes bytes, and stores them as they are.
fn bind_value(table: Table, target: usize, expr: &ast::Expr, binder: &mut Binder<'_>) -> Result<Expr> {
    let (typed, (name, ty)) = (binder.bind(expr)?, table.fields()[target]);
    let is_bytes = typed.ty == Some(Type::Bytea) || matches!(typed.expr, Expr::Call(Operator::StoredText, _));
    let mut expr = match name == "value" && is_bytes {
        true => binder.coerce(typed, Type::Bytea, Context::Cast)?,
        false => binder.coerce(typed, ty, Context::Assignment)?,
    };
    expr.refuse_binary();
    Ok(expr)
}

/// Refuses the tables that only the chain writes.
pub(crate) fn writable(table: Table) -> Result<()> {
    match table.is_writable() {
        true => Ok(()),
        false if table == Table::Documents => Err(Error::unsupported(
            "writing to documents",
            "Use `tensorchain import`, `tensorchain document`, Python or the HTTP API.",
        )),
        false => Err(Error::unsupported(format!("writing to {}", table.name()), "Write to kv or vectors.")),
    }
}

/// The positions of the columns that a write names; key and content if it names none. An error comes with the index
/// of the name at fault.
pub(crate) fn target_columns(table: Table, names: &[&str]) -> Result<Vec<usize>, (usize, Error)> {
    let mut targets = Vec::new();
    for (index, name) in names.iter().enumerate() {
        let (state, fault) = match table.fields().iter().position(|(column, _)| column == name) {
            None => (SqlState::UNDEFINED_COLUMN, "does not exist"),
            Some(HEIGHT) => (SqlState::GENERATED_ALWAYS, "is filled in by the chain"),
            Some(target) if targets.contains(&target) => {
                (SqlState::DUPLICATE_COLUMN, "is named more than once")
            }
            Some(target) => {
                targets.push(target);
                continue;
            }
        };
        let error = Error::new(state, format!("column \"{name}\" of relation \"{}\" {fault}", table.name()));
        return Err((index, error.with_hint(format!("Write key and {}.", table.fields()[CONTENT].0))));
    }
    Ok(if names.is_empty() { vec![KEY, CONTENT] } else { targets })
}
