//! The statements that control a transaction.

use sqlparser::tokenizer::Token;

use crate::error::{Error, Result};
use crate::expr::Expr;
use crate::expr::bind::Binder;
use crate::syntax::Reader;
use crate::value::{Column, Type};

#[derive(Debug)]
pub(crate) enum Control {
    /// With `reports`, `BEGIN CHAIN TRANSACTION`, which returns the height.
    Begin {
        reports: bool,
        is_read_only: bool,
    },
    /// With `reports`, `COMMIT CHAIN`, which returns the block.
    Commit {
        reports: bool,
    },
    Rollback,
    /// `SET TRANSACTION`
    SetModes {
        is_read_only: bool,
    },
    Savepoint(String),
    Release(String),
    RollbackTo(String),
    /// NULL removes the delta.
    SetDelta(Expr),
}

impl Control {
    /// Returns `None`, and takes no token, if the statement is of another kind.
    pub(super) fn parse(reader: &mut Reader<'_>, binder: &mut Binder<'_>) -> Result<Option<Self>> {
        let control = if reader.take_any(&["begin", "start transaction"]) {
            Self::Begin { reports: takes_chain(reader), is_read_only: is_read_only(reader)? }
        } else if reader.take_any(&["commit", "end"]) {
            Self::Commit { reports: takes_chain(reader) }
        } else if reader.take_any(&["rollback", "abort"]) {
            takes_chain(reader);
            match reader.take_any(&["to savepoint", "to"]) {
                true => Self::RollbackTo(reader.name()?.text),
                false => Self::Rollback,
            }
        } else if reader.take("set transaction") {
            Self::SetModes { is_read_only: is_read_only(reader)? }
        } else if reader.take("savepoint") {
            Self::Savepoint(reader.name()?.text)
        } else if reader.take_any(&["release savepoint", "release"]) {
            Self::Release(reader.name()?.text)
        } else if reader.take_any(&["set delta", "set local delta"]) {
            if !reader.take("to") {
                reader.expect_token(&Token::Eq)?;
            }
            Self::SetDelta(binder.bind_as(&reader.expr()?, Type::Vector)?)
        } else {
            return Ok(None);
        };
        reader.expect_end().map(|()| Some(control))
    }

    /// Whether it may run in a failed transaction.
    pub(crate) const fn ends_failure(&self) -> bool {
        matches!(self, Self::Commit { .. } | Self::Rollback | Self::RollbackTo(_))
    }

    pub(super) fn columns(&self) -> Option<Vec<Column>> {
        let (height, shard) = (Column::new("height", Type::Int8), Column::new("shard", Type::Int4));
        match self {
            Self::Begin { reports: true, .. } => Some(vec![height, shard]),
            Self::Commit { reports: true } => Some(vec![height, Column::new("hash", Type::Text), shard]),
            _ => None,
        }
    }
}

/// `[CHAIN] [TRANSACTION | WORK]`
fn takes_chain(reader: &mut Reader<'_>) -> bool {
    let found = reader.take("chain");
    reader.take_any(&["transaction", "work"]);
    found
}

/// Reads the modes of a transaction. An isolation level is a minimum, so the weaker ones are accepted.
fn is_read_only(reader: &mut Reader<'_>) -> Result<bool> {
    let mut is_read_only = false;
    while *reader.peek(0) != Token::EOF {
        if reader.take("read only") {
            is_read_only = true;
        } else if reader.take("read write") {
            is_read_only = false;
        } else if reader.sees("isolation level serializable") {
            let hint = "Transactions are REPEATABLE READ. Keys that are read by name or FOR UPDATE are checked at \
                COMMIT, but new keys in a range are not.";
            return Err(reader.text.locate(Error::unsupported("SERIALIZABLE", hint), reader.location()));
        } else if reader.take("isolation level") {
            if !reader.take_any(&["read committed", "read uncommitted"]) {
                reader.expect("repeatable read")?;
            }
        } else if !reader.take("not deferrable") {
            reader.expect("deferrable")?;
        }
        reader.take_token(&Token::Comma);
    }
    Ok(is_read_only)
}
