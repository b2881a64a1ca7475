//! SQL over HTTP: `POST /v1/sql`.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Statements to run.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct SqlRequest {
    /// One statement, or several with semicolons between them. They run until one fails.
    pub sql: String,
    /// The values of `$1`, `$2` and so on, for a single statement. A vector is an array of numbers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub params: Vec<Value>,
    /// Send the results as they are computed, one event on each line, without a limit on their size.
    #[serde(default)]
    pub stream: bool,
    /// Let a transaction stay open after the last statement. Otherwise that is an error, and it is rolled back.
    #[serde(default)]
    pub keep_open: bool,
    /// Continue the transaction that this node's last response named.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transaction: Option<String>,
}

impl SqlRequest {
    /// Statements without parameters.
    #[must_use]
    pub fn new(sql: impl Into<String>) -> Self {
        Self { sql: sql.into(), ..Self::default() }
    }
}

/// A column of a result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct SqlColumn {
    /// Its name.
    pub name: String,
    /// Its type, as PostgreSQL names it.
    #[serde(rename = "type")]
    pub kind: String,
}

impl SqlColumn {
    /// A column with this name and type.
    #[must_use]
    pub fn new(name: impl Into<String>, kind: impl Into<String>) -> Self {
        Self { name: name.into(), kind: kind.into() }
    }
}

/// Why a statement failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct SqlError {
    /// The SQLSTATE, such as `40001` for a conflict.
    pub code: String,
    /// The cause.
    pub message: String,
    /// What to do about it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hint: Option<String>,
    /// The character of the statements at which it was found, from 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position: Option<usize>,
}

impl SqlError {
    /// An error without a hint or a position.
    #[must_use]
    pub fn new(code: impl Into<String>, message: impl Into<String>) -> Self {
        Self { code: code.into(), message: message.into(), hint: None, position: None }
    }
}

impl fmt::Display for SqlError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (SQLSTATE {})", self.message, self.code)
    }
}

impl std::error::Error for SqlError {}

/// One line of a streamed response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum SqlEvent {
    /// The current statement returns rows with these columns.
    Columns(Vec<SqlColumn>),
    /// Its next row.
    Row(Vec<Value>),
    /// A remark about it.
    Notice(String),
    /// It is complete, with this command tag, such as `INSERT 0 2`.
    Done(String),
    /// It failed, and no further statement runs.
    Error(SqlError),
    /// The last line. A response without it was cut short.
    End {
        /// Names the transaction that is still open.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        transaction: Option<String>,
    },
}

/// The result of one statement.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct SqlResult {
    /// Its columns. Empty if it returns no rows.
    pub columns: Vec<SqlColumn>,
    /// Its rows, each with a value for every column.
    pub rows: Vec<Vec<Value>>,
    /// Remarks about it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notices: Vec<String>,
    /// The command tag, such as `SELECT 2`.
    pub tag: String,
}

/// A response that is not streamed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct SqlResponse {
    /// One for each statement that succeeded.
    pub results: Vec<SqlResult>,
    /// Why the next statement failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<SqlError>,
    /// Names the transaction that is still open.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transaction: Option<String>,
}

impl FromIterator<SqlEvent> for SqlResponse {
    fn from_iter<I: IntoIterator<Item = SqlEvent>>(events: I) -> Self {
        let (mut response, mut current) = (Self::default(), SqlResult::default());
        for event in events {
            match event {
                SqlEvent::Columns(columns) => current.columns = columns,
                SqlEvent::Row(row) => current.rows.push(row),
                SqlEvent::Notice(notice) => current.notices.push(notice),
                SqlEvent::Done(tag) => {
                    response.results.push(SqlResult { tag, ..std::mem::take(&mut current) });
                }
                SqlEvent::Error(error) => response.error = Some(error),
                SqlEvent::End { transaction } => response.transaction = transaction,
            }
        }
        response
    }
}
