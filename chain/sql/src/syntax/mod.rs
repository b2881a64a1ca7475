//! Reads the tokens of a statement. sqlparser supplies tokens and expressions; the clauses around them are read here
//! and in `plan`, so that none can be accepted and then ignored.

mod split;
mod tokens;

use std::thread;

use sqlparser::ast;
use sqlparser::dialect::PostgreSqlDialect;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Location, Token, TokenWithSpan};

pub(crate) use self::split::pieces;
pub use self::split::{Piece, is_complete, split};
use crate::budget::{Reservation, step};
use crate::error::{Error, Result, SqlState};

/// Deepest nesting of an expression.
pub(crate) const MAX_NESTING: usize = 64;
/// Most tokens in a row without a comma. A chain of operators becomes a tree as deep as it is long.
const MAX_CHAIN: usize = 4_096;
/// Most joins of a statement, which only catalogue queries have.
const MAX_JOINS: usize = 16;
/// So few tokens cannot nest deeply, and need no thread.
const SHALLOW_TOKENS: usize = 12;
/// A longer statement is not parsed a second time only to choose between two errors.
const MAX_CHECKED_TOKENS: usize = 20_000;
/// Enough for [`MAX_NESTING`] statements within each other, in a debug build too.
const STATEMENT_STACK_BYTES: usize = 32 << 20;

const DIALECT: &PostgreSqlDialect = &PostgreSqlDialect {};

const SUPPORTED: &str = "Supported: SELECT from one table or subquery with WHERE, ORDER BY, LIMIT, count(*) and AS OF HEIGHT; INSERT, \
    UPDATE, DELETE and COPY; transactions; EXPLAIN; and the CHAIN, CODEBOOK and CLUSTER statements. The tables are kv, \
    vectors, history and blocks. For joins and aggregates, hand the rows to another tool with COPY ... TO STDOUT.";

/// The words that can follow a table or an output column, and so are no alias without `AS`.
const CLAUSE_WORDS: &str = "as cross except fetch for from full group having inner intersect into join left limit natural \
    offset on order returning right select set tablesample union using values where window";

/// The text of a statement, for the positions of errors.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Text<'s>(&'s str);

impl Text<'_> {
    /// Gives an error a position, unless it has one. Line 0 stands for an unknown place.
    pub(crate) fn locate(self, error: Error, at: Location) -> Error {
        let Some(lines_before) = at.line.checked_sub(1).filter(|_| error.position.is_none()) else {
            return error;
        };
        let lines = self.0.split_inclusive('\n').take(lines_before as usize);
        error.at(lines.map(|line| line.chars().count()).sum::<usize>() + at.column as usize)
    }

    pub(crate) fn error(self, state: SqlState, message: impl Into<String>, at: Location) -> Error {
        self.locate(Error::new(state, message), at)
    }
}

/// An identifier, in lower case unless it was quoted.
#[derive(Debug, Clone)]
pub(crate) struct Name {
    pub(crate) text: String,
    pub(crate) at: Location,
}

impl From<&ast::Ident> for Name {
    fn from(ident: &ast::Ident) -> Self {
        let text =
            if ident.quote_style.is_some() { ident.value.clone() } else { ident.value.to_ascii_lowercase() };
        Self { text, at: ident.span.start }
    }
}

/// A cursor over the tokens of one statement.
pub(crate) struct Reader<'s> {
    pub(crate) text: Text<'s>,
    parser: Parser<'static>,
    /// Covers the tokens, and the trees that are made of them.
    memory: Reservation,
}

impl<'s> Reader<'s> {
    pub(crate) fn new(sql: &'s str) -> Result<Self> {
        let text = Text(sql);
        let (tokens, memory) = tokens::read(text)?;
        check_chains(&tokens)?;
        Ok(Self {
            text,
            memory,
            parser: Parser::new(DIALECT).with_recursion_limit(MAX_NESTING).with_tokens_with_locations(tokens),
        })
    }

    /// The memory for the trees that it has made, if they are to outlive it.
    pub(crate) fn into_memory(self) -> Reservation {
        self.memory
    }

    /// The text from the next token on, and the number of characters before it.
    pub(crate) fn rest(&self) -> (&'s str, usize) {
        let (sql, at) = (self.text.0, self.location());
        let line: usize =
            sql.split_inclusive('\n').take(at.line.saturating_sub(1) as usize).map(str::len).sum();
        let column =
            at.column.checked_sub(1).and_then(|column| sql[line..].char_indices().nth(column as usize));
        let (before, rest) = sql.split_at(column.map_or(sql.len(), |(column, _)| line + column));
        (rest, before.chars().count())
    }

    /// The token that is `ahead` tokens after the next.
    pub(crate) fn peek(&self, ahead: usize) -> &Token {
        &self.parser.peek_nth_token_ref(ahead).token
    }

    /// Where the next token starts.
    pub(crate) fn location(&self) -> Location {
        self.parser.peek_token_ref().span.start
    }

    /// Whether these keywords come next.
    pub(crate) fn sees(&self, phrase: &str) -> bool {
        phrase.split(' ').enumerate().all(|(ahead, word)| is_word(self.peek(ahead), word))
    }

    /// Takes these keywords if they come next.
    pub(crate) fn take(&mut self, phrase: &str) -> bool {
        let found = self.sees(phrase);
        if found {
            phrase.split(' ').for_each(|_| self.parser.advance_token());
        }
        found
    }

    /// Takes the first of these phrases that comes next.
    pub(crate) fn take_any(&mut self, phrases: &[&str]) -> bool {
        phrases.iter().any(|phrase| self.take(phrase))
    }

    pub(crate) fn take_token(&mut self, token: &Token) -> bool {
        self.parser.consume_token(token)
    }

    pub(crate) fn expect(&mut self, phrase: &str) -> Result<()> {
        if self.take(phrase) { Ok(()) } else { Err(self.unexpected()) }
    }

    pub(crate) fn expect_token(&mut self, token: &Token) -> Result<()> {
        if self.take_token(token) { Ok(()) } else { Err(self.unexpected()) }
    }

    pub(crate) fn expect_end(&mut self) -> Result<()> {
        if *self.peek(0) == Token::EOF { Ok(()) } else { Err(self.unexpected()) }
    }

    pub(crate) fn name(&mut self) -> Result<Name> {
        let Token::Word(word) = self.peek(0) else { return Err(self.unexpected()) };
        let name = Name::from(&word.to_ident(self.parser.peek_token_ref().span));
        self.parser.advance_token();
        Ok(name)
    }

    /// `[AS] name`, if it comes next.
    pub(crate) fn alias(&mut self) -> Result<Option<Name>> {
        let is_bare =
            matches!(self.peek(0), Token::Word(_)) && !CLAUSE_WORDS.split(' ').any(|word| self.sees(word));
        (is_bare || !self.sees("as of") && self.take("as")).then(|| self.name()).transpose()
    }

    pub(crate) fn expr(&mut self) -> Result<ast::Expr> {
        // sqlparser would take these for the names of columns.
        if ["distinct", "from", "where", "order", "limit"].iter().any(|word| self.sees(word)) {
            return Err(self.unexpected());
        }
        let first = self.parser.index();
        let expr = self.parser.parse_expr().map_err(|error| self.refused(error))?;
        step(self.parser.index().saturating_sub(first) * tokens::STEPS).map(|()| expr)
    }

    /// The expression after these keywords, if they come next.
    pub(crate) fn expr_after(&mut self, phrase: &str) -> Result<Option<ast::Expr>> {
        self.take(phrase).then(|| self.expr()).transpose()
    }

    /// One or more items with commas between them.
    pub(crate) fn list<T>(&mut self, mut item: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let mut items = vec![item(self)?];
        while self.take_token(&Token::Comma) {
            items.push(item(self)?);
        }
        Ok(items)
    }

    /// A list in parentheses.
    pub(crate) fn tuple<T>(&mut self, item: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        self.expect_token(&Token::LParen)?;
        let items = self.list(item)?;
        self.expect_token(&Token::RParen)?;
        Ok(items)
    }

    /// The error for the next token: 0A000 if the statement is valid SQL, or else a syntax error.
    pub(crate) fn unexpected(&self) -> Error {
        let next = self.parser.peek_token_ref();
        match check_syntax(self.text.0) {
            Some(Ok(())) => {
                let token = shortened(&next.token);
                let what = match self.parser.index() {
                    0 => format!("this {} statement", token.to_uppercase()),
                    _ => format!("\"{token}\" in this place"),
                };
                self.text.locate(Error::unsupported(what, SUPPORTED), next.span.start)
            }
            Some(Err(ParserError::RecursionLimitExceeded)) => too_deep(),
            _ => self.syntax_error_at_next(),
        }
    }

    pub(crate) fn syntax_error_at_next(&self) -> Error {
        self.syntax_error(self.parser.peek_token_ref())
    }

    fn syntax_error(&self, near: &TokenWithSpan) -> Error {
        if near.token == Token::EOF {
            let error = Error::new(SqlState::SYNTAX_ERROR, "syntax error at end of input");
            return error.at(self.text.0.chars().count() + 1);
        }
        let message = format!("syntax error at or near \"{}\"", shortened(&near.token));
        self.text.error(SqlState::SYNTAX_ERROR, message, near.span.start)
    }

    /// sqlparser has the place of an error only in the text of its message.
    fn refused(&self, error: ParserError) -> Error {
        let (ParserError::ParserError(message) | ParserError::TokenizerError(message)) = error else {
            return too_deep();
        };
        let place = message.rsplit_once(" at Line: ").and_then(|(_, place)| place.split_once(", Column: "));
        let at =
            place.and_then(|(line, column)| Some(Location::new(line.parse().ok()?, column.parse().ok()?)));
        let mut tokens = (0..).map(|index| self.parser.token_at(index));
        let near = tokens.find(|token| Some(token.span.start) == at || token.token == Token::EOF);
        self.syntax_error(near.unwrap_or(self.parser.peek_token_ref()))
    }
}

/// Whether sqlparser takes the whole statement; `None` if it could not be asked. It grows the stack for nested
/// expressions but not for nested statements, as in `EXPLAIN EXPLAIN ...`, so it gets a thread with a large one.
fn check_syntax(sql: &str) -> Option<Result<(), ParserError>> {
    let parse = || Some(Reader::new(sql).ok()?.parser.parse_statements().map(drop));
    match split::items(sql).count() {
        ..=SHALLOW_TOKENS => return parse(),
        MAX_CHECKED_TOKENS.. => return None,
        _ => {}
    }
    thread::scope(|scope| {
        thread::Builder::new()
            .stack_size(STATEMENT_STACK_BYTES)
            .spawn_scoped(scope, parse)
            .ok()?
            .join()
            .ok()?
    })
}

pub(crate) fn too_deep() -> Error {
    Error::new(
        SqlState::STATEMENT_TOO_COMPLEX,
        format!("the statement is nested more than {MAX_NESTING} levels deep"),
    )
}

fn is_word(token: &Token, keyword: &str) -> bool {
    matches!(token, Token::Word(word) if word.quote_style.is_none() && word.value.eq_ignore_ascii_case(keyword))
}

fn shortened(token: &Token) -> String {
    token.to_string().chars().take(40).collect()
}

/// Bounds the depth of the syntax tree. sqlparser limits its own recursion, but builds chains of operators in a loop,
/// and dropping them recurses.
fn check_chains(tokens: &[TokenWithSpan]) -> Result<()> {
    /// What is known of the tree between a pair of brackets.
    #[derive(Default)]
    struct Level {
        /// Tokens since the last comma.
        chain: usize,
        /// The greatest depth of the brackets among them.
        inner: usize,
        /// The greatest depth of any item so far.
        depth: usize,
        /// Whether the last `JOIN` has no condition yet. sqlparser would nest the next in it, without a check of the
        /// stack.
        is_join_open: bool,
    }
    if tokens.iter().filter(|TokenWithSpan { token, .. }| is_word(token, "join")).count() > MAX_JOINS {
        return Err(Error::unsupported("a statement with so many joins", SUPPORTED));
    }
    let (mut outer, mut level, mut set_operations) = (Vec::new(), Level::default(), 0);
    for TokenWithSpan { token, .. } in tokens {
        step(tokens::STEPS)?;
        match token {
            Token::Whitespace(_) => {}
            Token::LParen | Token::LBracket => outer.push(std::mem::take(&mut level)),
            Token::RParen | Token::RBracket => {
                let around = outer.pop().unwrap_or_default();
                level = Level { chain: around.chain + 1, inner: around.inner.max(level.depth), ..around };
            }
            Token::Comma => level = Level { depth: level.depth, ..Level::default() },
            _ if ["union", "intersect", "except", "minus"].iter().any(|word| is_word(token, word)) => {
                set_operations += 1
            }
            _ if is_word(token, "join") => {
                if std::mem::replace(&mut level.is_join_open, true) {
                    return Err(Error::unsupported("a join without ON", SUPPORTED));
                }
                level.chain += 1;
            }
            _ => {
                level.is_join_open &= !is_word(token, "on") && !is_word(token, "using");
                level.chain += 1;
            }
        }
        level.depth = level.depth.max(level.chain + level.inner);
        if outer.len() > MAX_NESTING || set_operations > MAX_NESTING {
            return Err(too_deep());
        }
        if level.depth > MAX_CHAIN {
            let message = format!("an expression has more than {MAX_CHAIN} tokens in a row");
            let error = Error::new(SqlState::STATEMENT_TOO_COMPLEX, message);
            return Err(error.with_hint("Write IN (...) or = ANY($1) instead of a chain of OR."));
        }
    }
    Ok(())
}
