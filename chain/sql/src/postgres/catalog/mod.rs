//! Answers the queries on `pg_catalog` and `information_schema` that clients send.
//!
//! Their text differs between clients and versions, so they are evaluated, on a few constant tables with the columns
//! that clients read. What a query needs beyond that is an error only once a row depends on it.

mod expression;
mod function;
mod select;
mod tables;

use sqlparser::ast::{self, Expr, SetExpr, TableFactor};
use sqlparser::tokenizer::Token;

use self::select::Evaluator;
use super::settings::Settings;
use super::types::{Field, OID, OID_ARRAY, TEXT, WireType};
use crate::budget::Reservation;
use crate::error::{Error, Result};
use crate::syntax::{Name, Reader};
use crate::value::{Row, Value};

/// A longer statement is no catalogue query.
const MAX_BYTES: usize = 16 << 10;
const MAX_PARAMETERS: usize = 256;

/// asyncpg resolves domains, ranges and composite types recursively. There are none, so a plain query does.
const ASYNCPG_TYPES: &str = "WITH RECURSIVE typeinfo_tree(";
const ASYNCPG_TYPES_PLAIN: &str = "SELECT t.oid, nspname AS ns, typname AS name, typtype AS kind, NULL AS basetype, \
    typelem AS elemtype, typdelim AS elemdelim, NULL AS range_subtype, NULL AS attrtypoids, NULL AS attrnames, \
    0 AS depth, NULL AS basetype_name, format_type(typelem) AS elemtype_name, NULL AS range_subtype_name \
    FROM pg_type t JOIN pg_namespace n ON n.oid = typnamespace WHERE t.oid = ANY($1)";

pub(super) struct CatalogQuery {
    query: Box<ast::Query>,
    parameters: Vec<&'static WireType>,
    _memory: Reservation,
}

impl CatalogQuery {
    /// Returns `None` unless the statement reads the catalogue, or asks about the server without a table.
    pub(super) fn recognize(verb: &str, sql: &str) -> Option<Self> {
        if sql.starts_with(ASYNCPG_TYPES) {
            return Some(Self {
                parameters: vec![OID_ARRAY],
                ..Self::recognize("select", ASYNCPG_TYPES_PLAIN)?
            });
        }
        if verb != "select" || sql.len() > MAX_BYTES {
            return None;
        }
        // This spares nearly all other statements a second parse.
        let lower = sql.to_ascii_lowercase();
        if !["pg_", "information_schema"]
            .iter()
            .chain(function::ABOUT_SERVER)
            .any(|word| lower.contains(word))
        {
            return None;
        }
        let (mut tokens, mut parameters, mut is_about_server) = (Reader::new(sql).ok()?, Vec::new(), false);
        // Whether the last operand was a column of OIDs, and the last token `AS`.
        let (mut follows_oid, mut follows_as) = (false, false);
        while *tokens.peek(0) != Token::EOF {
            let token = tokens.peek(0).clone();
            match &token {
                Token::Placeholder(name) => {
                    let number = parameter_number(name)?;
                    parameters.resize(parameters.len().max(number), TEXT);
                    if std::mem::take(&mut follows_oid) {
                        parameters[number - 1] = OID;
                    }
                }
                Token::Word(word) => {
                    let name = word.value.to_ascii_lowercase();
                    let is_keyword = function::WITHOUT_PARENTHESES.contains(&name.as_str()) && !follows_as;
                    // Some drivers write `=` as `OPERATOR(pg_catalog.=)`.
                    follows_oid = tables::is_oid(&name)
                        || follows_oid && ["operator", "pg_catalog"].contains(&name.as_str());
                    is_about_server |= function::ABOUT_SERVER.contains(&name.as_str())
                        && (is_keyword || *tokens.peek(1) == Token::LParen);
                }
                other => {
                    follows_oid &= matches!(other, Token::Eq | Token::LParen | Token::Period | Token::RParen)
                }
            }
            follows_as = tokens.sees("as");
            tokens.take_token(&token);
        }
        let parenthesized = format!("({sql})");
        let mut reader = Reader::new(&parenthesized).ok()?;
        let Expr::Subquery(query) = reader.expr().ok()? else { return None };
        let is_ours = first_table(&query.body).map_or(is_about_server, |name| tables::is_catalog(&name));
        (is_ours && *reader.peek(0) == Token::EOF).then(|| Self {
            query,
            parameters,
            _memory: reader.into_memory(),
        })
    }

    pub(super) fn parameters(&self) -> Vec<&'static WireType> {
        self.parameters.clone()
    }

    pub(super) fn fields(&self, settings: &Settings) -> Result<Vec<Field>> {
        Ok(Evaluator::new(None, settings).query(&self.query, &[])?.fields)
    }

    pub(super) fn rows(&self, parameters: &[Value], settings: &Settings) -> Result<Vec<Row>> {
        Ok(Evaluator::new(Some(parameters), settings).query(&self.query, &[])?.rows)
    }
}

fn parameter_number(placeholder: &str) -> Option<usize> {
    placeholder.strip_prefix('$')?.parse().ok().filter(|number| (1..=MAX_PARAMETERS).contains(number))
}

fn first_table(body: &SetExpr) -> Option<String> {
    match body {
        SetExpr::SetOperation { left, .. } => first_table(left),
        SetExpr::Select(select) => match &select.from.first()?.relation {
            TableFactor::Table { name, .. } => Some(qualified(name)),
            TableFactor::Derived { subquery, .. } => first_table(&subquery.body),
            _ => None,
        },
        _ => None,
    }
}

/// A name with its schema, unless that is `pg_catalog`.
fn qualified(name: &ast::ObjectName) -> String {
    let parts = name.0.iter().filter_map(|part| part.as_ident()).map(|ident| Name::from(ident).text);
    parts.skip_while(|part| part == "pg_catalog").collect::<Vec<_>>().join(".")
}

fn unsupported(what: impl std::fmt::Display) -> Error {
    let hint = "The catalogue has what drivers need, and psql's \\d, \\dt, \\dn, \\dx and \\l. For your own queries, \
        there are information_schema.tables and information_schema.columns.";
    Error::unsupported(format!("{what} in a catalogue query"), hint)
}
