//! Runs `INSERT`, `UPDATE` and `DELETE`: reads the rows that they depend on, and adds operations to the transaction.

use std::collections::BTreeSet;

use futures_util::TryStreamExt;
use tensor_chain::{MAX_BLOCK_TRANSACTIONS, Operation, TransactionError};
use tensor_kernels::{DeltaVector, KernelError, SparseVec};

use super::Scope;
use super::access::Keys;
use super::keys::{hold_rows, is_reserved, row_of};
use super::pending::too_large;
use super::select::{filtered, number};
use crate::budget::{keep, step};
use crate::database::{Content, MAX_KEYS};
use crate::error::{Error, Result, SqlState};
use crate::expr::{Expr, fold_all, project};
use crate::plan::{Action, OnConflict, Write};
use crate::table::{CONTENT, KEY, Table};
use crate::value::{Row, Value, size_of_row};

/// What a write has changed.
#[derive(Default)]
pub(crate) struct Changed {
    pub(crate) count: usize,
    /// For `RETURNING`: the rows that were written, or for `DELETE` the rows that were there.
    pub(crate) rows: Option<Vec<Row>>,
}

impl Changed {
    fn push(&mut self, row: impl FnOnce() -> Row) -> Result<()> {
        self.count += 1;
        let Some(rows) = &mut self.rows else { return Ok(()) };
        let row = row();
        keep(size_of_row(&row)).and_then(|()| step(size_of_row(&row))).map(|()| rows.push(row))
    }
}

/// After an error, the transaction may hold a part of the operations.
pub(crate) async fn write(write: &Write, parameters: &[Value], scope: &mut Scope<'_>) -> Result<Changed> {
    let (table, dimension) = (write.table, scope.database.dimension().await?);
    let mut changed = Changed { count: 0, rows: write.returning.as_ref().map(|_| Vec::new()) };
    let (source, assignment, limit) = match &write.action {
        Action::Insert(rows, _) if rows.len() > MAX_BLOCK_TRANSACTIONS => return Err(too_large()),
        Action::Insert(rows, on_conflict) => {
            let of_row = |[key, content]: &[Expr; 2]| {
                operation(table, vec![key.value(parameters)?, content.value(parameters)?], dimension)
            };
            let operations = rows.iter().map(of_row).collect::<Result<Vec<_>>>()?;
            return insert(table, &operations, on_conflict, parameters, scope, changed).await;
        }
        Action::Update(source, assignment) => (source, Some(fold_all(assignment, parameters)?), None),
        Action::Delete(source, limit) => {
            (source, None, number(limit, parameters, "LIMIT", SqlState::INVALID_ROW_COUNT_IN_LIMIT_CLAUSE)?)
        }
    };
    let limit = limit.map_or(usize::MAX, |limit| limit as usize);
    let filter = source.filter.fold_filter(parameters)?;
    let keys = Keys::allowed_by(&filter);
    if let Keys::Named(keys) = &keys {
        keys.iter().try_for_each(|key| scope.pending.depend_on(key))?;
    }
    let mut pages = filtered(scope.state().await?.scan(table, keys)?, filter)?;
    while changed.count < limit
        && let Some(rows) = pages.try_next().await?
    {
        for row in rows.into_iter().take(limit - changed.count) {
            let operation = match &assignment {
                Some(assignment) => assigned(table, assignment, &row, dimension)?,
                None => Operation::Delete { key: row[KEY].to_string() },
            };
            changed.push(|| if assignment.is_some() { written_row(&operation) } else { row })?;
            scope.pending.push(operation)?;
        }
    }
    Ok(changed)
}

/// Adds the operations whose keys do not exist, and treats the others as `on_conflict` says.
pub(crate) async fn insert(
    table: Table,
    operations: &[Operation],
    on_conflict: &OnConflict,
    parameters: &[Value],
    scope: &mut Scope<'_>,
    mut changed: Changed,
) -> Result<Changed> {
    let update = match on_conflict {
        OnConflict::Update(assignment, filter) => Some((
            fold_all(assignment, parameters)?,
            filter.fold(parameters)?,
            scope.database.dimension().await?,
        )),
        _ => None,
    };
    // The keys are still read, to refuse one that is in the other table.
    let new_row = [Expr::Column(KEY), Expr::Column(table.fields().len() + CONTENT)];
    scope.pending.is_blind = scope.is_alone
        && update
            .as_ref()
            .is_some_and(|(assignment, filter, _)| assignment[..] == new_row && *filter == Expr::TRUE);
    let (mut rest, mut written_keys) = (operations, BTreeSet::new());
    while !rest.is_empty() {
        let keys: Vec<_> = rest.iter().take(MAX_KEYS).map(|operation| operation.key().to_owned()).collect();
        let existing = scope.state().await?.get(&keys).await?;
        let (_held, operations) = (hold_rows(&existing)?, rest);
        rest = &rest[existing.len()..];
        for (new, existing) in operations.iter().zip(existing) {
            let (key, is_repeated) = (new.key(), written_keys.contains(new.key()));
            scope.pending.depend_on(key)?;
            let operation = match (existing, &update) {
                (None, _) if !is_repeated => new.clone(),
                (Some((other, _)), _) if other != table => return Err(in_other_table(key, other)),
                (_, Some(_)) if is_repeated => {
                    let message = format!("ON CONFLICT DO UPDATE cannot change key \"{key}\" a second time");
                    return Err(Error::new(SqlState::CARDINALITY_VIOLATION, message));
                }
                (Some((_, old)), Some((assignment, filter, dimension))) => {
                    let both = [old, written_row(new)].concat();
                    if !filter.holds(&both)? {
                        continue;
                    }
                    assigned(table, assignment, &both, *dimension)?
                }
                _ if matches!(on_conflict, OnConflict::Skip) => continue,
                _ => return Err(duplicate(key, table)),
            };
            changed.push(|| written_row(&operation))?;
            written_keys.insert(key);
            scope.pending.push(operation)?;
        }
    }
    Ok(changed)
}

fn duplicate(key: &str, table: Table) -> Error {
    let message = format!(
        "duplicate key value violates unique constraint \"{}_pkey\": key \"{key}\" exists",
        table.name()
    );
    Error::new(SqlState::UNIQUE_VIOLATION, message)
        .with_hint("To replace it, use INSERT with ON CONFLICT (key) DO UPDATE.")
}

fn in_other_table(key: &str, other: Table) -> Error {
    let error = Error::new(SqlState::UNIQUE_VIOLATION, format!("key \"{key}\" exists in {}", other.name()));
    error.with_hint("kv and vectors share their keys. Use another key, or delete that row first.")
}

/// The operation that gives an existing row its new content.
fn assigned(table: Table, assignment: &[Expr], row: &[Value], dimension: usize) -> Result<Operation> {
    let new = project(assignment, row)?;
    if new.get(KEY) != row.get(KEY) {
        return Err(Error::unsupported("changing a key", "Delete the row and insert it under the new key."));
    }
    operation(table, new, dimension)
}

/// The row as it will be stored.
fn written_row(operation: &Operation) -> Row {
    Content::written_by(operation).map(|content| row_of(operation.key(), content, None).1).unwrap_or_default()
}

/// The operation that writes a key and its content.
pub(crate) fn operation(table: Table, row: Row, dimension: usize) -> Result<Operation> {
    let null = |column: usize| {
        let (column, table) = (table.fields()[column].0, table.name());
        let message =
            format!("null value in column \"{column}\" of relation \"{table}\" violates not-null constraint");
        Error::new(SqlState::NOT_NULL_VIOLATION, message)
    };
    let mut values = row.into_iter();
    let Some(Value::Text(key)) = values.next() else { return Err(null(KEY)) };
    if is_reserved(&key) {
        return Err(Error::new(
            SqlState::INSUFFICIENT_PRIVILEGE,
            format!("key \"{key}\" is reserved for the chain"),
        ));
    }
    let operation = match values.next() {
        Some(Value::Text(text)) => Operation::Put { key, data: text.into_bytes() },
        Some(Value::Bytes(data)) => Operation::Put { key, data },
        Some(Value::Vector(components)) => {
            Operation::Embed { key, vector: rounded(&components, dimension, DeltaVector::for_storage)? }
        }
        _ => return Err(null(CONTENT)),
    };
    operation.check().map(|()| operation).map_err(|error| match error {
        TransactionError::KeyLength { got: 0 } => {
            Error::new(SqlState::CHECK_VIOLATION, "a key must not be empty")
        }
        other => Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, other.to_string()),
    })
}

/// A vector in the chain's 16-bit fixed point.
pub(crate) fn rounded(
    components: &[f32],
    dimension: usize,
    round: fn(&SparseVec) -> std::result::Result<DeltaVector, KernelError>,
) -> Result<DeltaVector> {
    Value::check_dimension(components, dimension)?;
    let vector = SparseVec::from_dense(components).and_then(|sparse| round(&sparse));
    vector.map_err(|error| {
        Error::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, format!("the vector cannot be stored: {error}"))
    })
}
