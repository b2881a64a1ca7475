//! The statements about the connection itself: `SET`, `SHOW`, and what pools send to clean up.

use sqlparser::tokenizer::Token;

use super::connection::Connection;
use super::extended::no_portal;
use super::socket::Outcome;
use super::types::{Field, TEXT};
use crate::error::{Error, Result, SqlState};
use crate::session::{Notice, TransactionStatus};
use crate::syntax::Reader;
use crate::value::Row;

pub(super) enum Command {
    /// Without a value, it goes back to the default.
    Set {
        name: String,
        value: Option<String>,
        is_local: bool,
    },
    /// Here and below, `None` stands for `ALL`.
    Reset(Option<String>),
    Show(Option<String>),
    Deallocate(Option<String>),
    Close(Option<String>),
    DiscardAll,
    /// Nothing can be listened to, so this has nothing to do.
    UnlistenAll,
    CreateVectorExtension,
}

impl Command {
    /// Returns `None` for a statement that is the session's.
    pub(super) fn parse(verb: &str, sql: &str) -> Result<Option<Self>> {
        if !["set", "reset", "show", "deallocate", "close", "discard", "unlisten", "create"].contains(&verb) {
            return Ok(None);
        }
        let reader = &mut Reader::new(sql)?;
        if reader.take_any(&[
            "set delta",
            "set local delta",
            "reset delta",
            "set transaction",
            "show codebook",
        ]) {
            return Ok(None);
        }
        let command = if reader.take("set") {
            set(reader)?
        } else if reader.take("reset") {
            Self::Reset(name_or_all(reader)?)
        } else if reader.take("show") {
            Self::Show(name_or_all(reader)?)
        } else if reader.take_any(&["deallocate prepare", "deallocate"]) {
            Self::Deallocate(name_or_all(reader)?)
        } else if reader.take("close") {
            Self::Close(name_or_all(reader)?)
        } else if reader.take("discard all") {
            Self::DiscardAll
        } else if reader.take("unlisten") && reader.take_token(&Token::Mul) {
            Self::UnlistenAll
        } else if reader.take_any(&["create extension if not exists", "create extension"])
            && reader.name()?.text == "vector"
        {
            Self::CreateVectorExtension
        } else {
            return Ok(None);
        };
        reader.expect_end()?;
        Ok(Some(command))
    }

    pub(super) fn fields(&self) -> Option<Vec<Field>> {
        match self {
            Self::Show(Some(name)) => Some(vec![Field::new(name, TEXT)]),
            Self::Show(None) => Some(vec![Field::new("name", TEXT), Field::new("setting", TEXT)]),
            _ => None,
        }
    }
}

fn set(reader: &mut Reader<'_>) -> Result<Command> {
    if reader.take("session characteristics as transaction") {
        let (name, value) = if reader.take("isolation level") {
            let levels = ["serializable", "repeatable read", "read committed", "read uncommitted"];
            ("default_transaction_isolation", levels.into_iter().find(|level| reader.take(level)))
        } else {
            let modes = [("read only", "on"), ("read write", "off")];
            (
                "default_transaction_read_only",
                modes.into_iter().find(|mode| reader.take(mode.0)).map(|mode| mode.1),
            )
        };
        let value = value.ok_or_else(|| reader.unexpected())?;
        return Ok(Command::Set { name: name.into(), value: Some(value.into()), is_local: false });
    }
    let is_local = !reader.take("session") && reader.take("local");
    let has_own_syntax = reader.sees("time zone") || reader.sees("names");
    let name = name(reader)?;
    if !has_own_syntax && !reader.take("to") {
        reader.expect_token(&Token::Eq)?;
    }
    let value = if reader.take("default") { None } else { Some(reader.list(word)?.join(", ")) };
    Ok(Command::Set { name, value, is_local })
}

fn name_or_all(reader: &mut Reader<'_>) -> Result<Option<String>> {
    if reader.take("all") { Ok(None) } else { name(reader).map(Some) }
}

fn name(reader: &mut Reader<'_>) -> Result<String> {
    let phrases = [
        ("time zone", "TimeZone"),
        ("names", "client_encoding"),
        ("transaction isolation level", "transaction_isolation"),
    ];
    if let Some((_, name)) = phrases.into_iter().find(|(phrase, _)| reader.take(phrase)) {
        return Ok(name.into());
    }
    let name = reader.name()?.text;
    Ok(if reader.take_token(&Token::Period) { format!("{name}.{}", reader.name()?.text) } else { name })
}

/// The value of a parameter or an option: a name, a number or a string.
pub(super) fn word(reader: &mut Reader<'_>) -> Result<String> {
    match reader.peek(0).clone() {
        ref token @ (Token::SingleQuotedString(ref text)
        | Token::EscapedStringLiteral(ref text)
        | Token::Number(ref text, _)) => {
            reader.take_token(token);
            Ok(text.clone())
        }
        _ => Ok(reader.name()?.text),
    }
}

impl Connection {
    /// Returns the command tag and the rows.
    pub(super) fn command(&mut self, command: &Command) -> Outcome<(String, Vec<Row>)> {
        let (mut rows, mut notice) = (Vec::new(), None);
        let tag = match command {
            Command::Set { name, value, is_local } => {
                notice = self.settings.set(name, value.as_deref(), *is_local)?;
                "SET"
            }
            Command::Reset(name) => {
                match name {
                    Some(name) => notice = self.settings.set(name, None, false)?,
                    None => self.settings.reset_all(),
                }
                "RESET"
            }
            Command::Show(name) => {
                rows = match name {
                    Some(name) => vec![vec![self.settings.show(name)?.into()]],
                    None => {
                        self.settings.all().map(|(name, value)| vec![name.into(), value.into()]).collect()
                    }
                };
                "SHOW"
            }
            Command::Deallocate(name) => {
                self.named.deallocate(name.as_deref())?;
                if name.is_some() { "DEALLOCATE" } else { "DEALLOCATE ALL" }
            }
            Command::Close(Some(name)) => {
                self.named.portals.remove(name).ok_or_else(|| no_portal(name))?;
                "CLOSE CURSOR"
            }
            Command::Close(None) => {
                self.named.close_portals();
                "CLOSE CURSOR ALL"
            }
            Command::DiscardAll => {
                if self.session.status() != TransactionStatus::Idle {
                    let message = "DISCARD ALL cannot run inside a transaction block";
                    return Err(Error::new(SqlState::ACTIVE_SQL_TRANSACTION, message).into());
                }
                self.named.deallocate(None)?;
                self.named.close_portals();
                self.settings.reset_all();
                "DISCARD ALL"
            }
            Command::UnlistenAll => "UNLISTEN",
            Command::CreateVectorExtension => {
                notice = Some("the type vector is built in".into());
                "CREATE EXTENSION"
            }
        };
        self.settings.apply(self.session.limits_mut());
        if let Some(message) = notice {
            self.socket.send_notice(&Notice {
                is_warning: false,
                state: SqlState::SUCCESSFUL_COMPLETION,
                message,
            })?;
        }
        Ok((tag.into(), rows))
    }
}
