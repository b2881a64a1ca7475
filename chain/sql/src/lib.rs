//! SQL over the ledger: four fixed tables, vector search with pgvector's operators, and the `CHAIN` statements.
//!
//! Statements run on a [`Database`], which is an embedded chain or a cluster. There is no general query engine: a
//! statement reads one table, and whatever is not supported is refused with SQLSTATE 0A000.
#![forbid(unsafe_code)]

pub mod chain;
pub mod database;
pub mod local;

mod embedded;
mod error;
mod table;
mod value;

pub use async_trait::async_trait;
pub use database::Database;
pub use embedded::Embedded;
pub use error::{Error, Result, SqlState};
pub use table::Table;
pub use value::{Column, Row, Type, Value};
