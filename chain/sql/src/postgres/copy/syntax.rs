//! Reads a `COPY` statement, with its options in parentheses or in the older form without.

use sqlparser::tokenizer::{Location, Token};

use super::super::command::word;
use super::{CopyStatement, Direction, Format, Style};
use crate::error::{Error, Result, SqlState};
use crate::session::{Prepared, Session};
use crate::syntax::Reader;
use crate::table::Table;

const OPTIONS: &str = "The options are FORMAT text, csv or binary; HEADER, DELIMITER and NULL for text and csv; and QUOTE for csv.";

impl CopyStatement {
    pub(in crate::postgres) fn parse(session: &Session, sql: &str) -> Result<Self> {
        let reader = &mut Reader::new(sql)?;
        reader.expect("copy")?;
        let direction = if reader.take_token(&Token::LParen) {
            let query = query(session, sql, reader)?;
            reader.expect("to")?;
            Direction::Out(query)
        } else {
            table(session, reader)?
        };
        if !reader.take(if matches!(direction, Direction::Out(_)) { "stdout" } else { "stdin" }) {
            let hint = "Use FROM STDIN or TO STDOUT. In psql, \\copy reads and writes your own files.";
            return Err(Error::unsupported("COPY with a file or a program on the server", hint));
        }
        let format = format(options(reader)?)?;
        reader.expect_end()?;
        Ok(Self { direction, format })
    }
}

/// Prepares the text up to the closing parenthesis.
fn query(session: &Session, sql: &str, reader: &mut Reader<'_>) -> Result<Prepared> {
    let (start, mut end, mut depth) = (offset(sql, reader.location()), reader.location(), 1);
    while depth > 0 {
        let token = reader.peek(0).clone();
        match token {
            Token::EOF => return Err(reader.unexpected()),
            Token::LParen => depth += 1,
            Token::RParen => depth -= 1,
            _ => {}
        }
        end = reader.location();
        reader.take_token(&token);
    }
    let text = &sql[start..offset(sql, end)];
    let query = session.read(text, &[]).map_err(|error| error.shifted(sql[..start].chars().count()))?;
    if query.columns().is_none() || !query.parameters().is_empty() {
        return Err(Error::unsupported(
            "this COPY",
            "Its query must return rows, and can have no parameters.",
        ));
    }
    Ok(query)
}

/// The byte at which a token starts.
fn offset(sql: &str, at: Location) -> usize {
    let line: usize = sql.split_inclusive('\n').take(at.line.saturating_sub(1) as usize).map(str::len).sum();
    let column = sql[line..].char_indices().nth(at.column.saturating_sub(1) as usize);
    column.map_or(sql.len(), |(column, _)| line + column)
}

fn table(session: &Session, reader: &mut Reader<'_>) -> Result<Direction> {
    let mut name = reader.name()?;
    if name.text == "public" && reader.take_token(&Token::Period) {
        name = reader.name()?;
    }
    let table = Table::named(&name.text).ok_or_else(|| {
        let error = reader.text.error(
            SqlState::UNDEFINED_TABLE,
            format!("relation \"{}\" does not exist", name.text),
            name.at,
        );
        error.with_hint("The tables are kv, vectors, history and blocks.")
    })?;
    let mut columns = match reader.peek(0) {
        Token::LParen => reader.tuple(|reader| Ok(reader.name()?.text))?,
        _ => Vec::new(),
    };
    if reader.take("from") {
        return Ok(Direction::In { table, columns });
    }
    reader.expect("to")?;
    if columns.is_empty() {
        // Like a generated column in PostgreSQL, `height` is left out where COPY FROM would not take it.
        columns.extend(table.columns().into_iter().map(|column| column.name));
        columns.retain(|name| name != "height" || !table.is_writable());
    }
    let quoted: Vec<_> = columns.iter().map(|name| format!("\"{}\"", name.replace('"', "\"\""))).collect();
    let query = session.read(&format!("SELECT {} FROM {}", quoted.join(", "), table.name()), &[]);
    query.map(Direction::Out).map_err(|error| Error { position: None, ..error })
}

/// Each option's name and value.
fn options(reader: &mut Reader<'_>) -> Result<Vec<(String, String)>> {
    reader.take("with");
    if *reader.peek(0) == Token::LParen {
        return reader.tuple(|reader| {
            let name = option_name(reader)?;
            let implied = matches!(reader.peek(0), Token::Comma | Token::RParen).then(|| "true".to_owned());
            Ok((name, implied.map_or_else(|| word(reader), Ok)?))
        });
    }
    let mut options = Vec::new();
    while *reader.peek(0) != Token::EOF {
        let name = option_name(reader)?;
        options.push(match name.as_str() {
            "csv" | "binary" => ("format".into(), name),
            "header" => (name, "true".into()),
            _ => {
                reader.take("as");
                (name, word(reader)?)
            }
        });
    }
    Ok(options)
}

fn option_name(reader: &mut Reader<'_>) -> Result<String> {
    let name = reader.name()?.text;
    if name.starts_with("force") || name == "where" {
        return Err(Error::unsupported(format!("the COPY option {name}"), OPTIONS));
    }
    Ok(name)
}

fn format(mut options: Vec<(String, String)>) -> Result<Format> {
    // The format comes first, since it decides the defaults of the others.
    options.sort_by_key(|(name, _)| name != "format");
    let mut format = Format::new(Style::Text);
    for (name, value) in options {
        match (name.as_str(), value.to_ascii_lowercase().as_str(), format.style) {
            ("format", "text", _) => format = Format::new(Style::Text),
            ("format", "csv", _) => format = Format::new(Style::Csv),
            ("format", "binary", _) => format = Format::new(Style::Binary),
            ("encoding", "utf8" | "utf-8", _) | ("header", "false" | "off" | "0", _) => {}
            ("header", "true" | "on" | "1", Style::Text | Style::Csv) => format.has_header = true,
            ("null", _, Style::Text | Style::Csv) => format.null = value,
            ("delimiter", _, Style::Text | Style::Csv) => format.delimiter = character(&name, &value)?,
            ("quote", _, Style::Csv) => format.quote = character(&name, &value)?,
            _ => {
                return Err(Error::unsupported(format!("the COPY option {name} '{value}'"), OPTIONS));
            }
        }
    }
    let is_special = |byte| {
        [format.delimiter, b'\n', b'\r'].contains(&byte) || format.style == Style::Csv && byte == format.quote
    };
    if format.style == Style::Csv && format.delimiter == format.quote || format.null.bytes().any(is_special) {
        let message =
            "COPY's delimiter and quote must differ, and its NULL text must have neither, nor a line break";
        return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
    }
    Ok(format)
}

fn character(option: &str, value: &str) -> Result<u8> {
    match *value.as_bytes() {
        [byte] if !byte.is_ascii_alphanumeric() && !b"\\.\r\n".contains(&byte) => Ok(byte),
        _ => {
            let message = format!(
                "COPY's {option} must be one ASCII character: no letter, digit, period, backslash or line break"
            );
            Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message))
        }
    }
}
