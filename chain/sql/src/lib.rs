//! SQL over the ledger: five fixed tables, vector search with pgvector's operators, and the `CHAIN` statements.
//!
//! The example `serve` shows how a program offers its chain to PostgreSQL clients. What that example does not use is
//! internal, and any release may change it.
//!
//! A [`Session`] runs statements on a [`Database`], which is an embedded chain or a cluster. There is no general query
//! engine: a statement reads one table, and whatever is not supported is refused with SQLSTATE 0A000.
//!
//! A statement passes through `syntax` (tokens), `plan` (clauses, with `expr` for names and types) and `execute`.
#![forbid(unsafe_code)]

pub mod database;
pub mod local;
pub mod postgres;

mod budget;
mod chain;
mod embedded;
mod error;
mod execute;
mod expr;
mod plan;
mod session;
mod syntax;
mod table;
mod value;

pub use async_trait::async_trait;
pub use budget::{Canceller, MemoryBudget, Reservation};
pub use database::Database;
pub use embedded::Embedded;
pub use error::{Error, Result, SqlState};
pub use session::{CopyIn, Limits, Notice, Prepared, Rows, Session, TransactionStatus};
pub use syntax::{Piece, is_complete, split};
pub use table::Table;
pub use value::{Column, Row, Type, Value};
