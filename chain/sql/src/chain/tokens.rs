//! A cursor over the tokens of a statement. It reads keywords and arguments, and reports where the syntax is wrong.

use std::collections::BTreeMap;

use sqlparser::dialect::PostgreSqlDialect;
use sqlparser::tokenizer::{Token, Tokenizer};

use super::argument::{Argument, Source};
use crate::error::{Error, Result, SqlState};
use crate::value::{Type, Value};

pub(super) struct Tokens {
    /// The tokens that are left, last first, each with its position. White space and comments are dropped.
    rest: Vec<(Token, usize)>,
    /// The position after the last character.
    end: usize,
    /// The type of each parameter, by its index.
    parameters: BTreeMap<usize, Type>,
    /// The syntax of the statement as far as it is known, for the hint of an error.
    pub(super) usage: String,
}

impl Tokens {
    /// `None` if the text cannot be split into tokens.
    pub(super) fn of(sql: &str) -> Option<Self> {
        let tokens = Tokenizer::new(&PostgreSqlDialect {}, sql).tokenize_with_location().ok()?;
        let breaks =
            sql.chars().zip(1..).filter(|(character, _)| *character == '\n').map(|(_, before)| before);
        let before_line: Vec<usize> = [0].into_iter().chain(breaks).collect();
        let mut rest = Vec::new();
        for token in tokens.into_iter().rev().filter(|token| !matches!(token.token, Token::Whitespace(_))) {
            let start = token.span.start;
            let before = before_line.get(usize::try_from(start.line).ok()?.checked_sub(1)?)?;
            rest.push((token.token, before + usize::try_from(start.column).ok()?));
        }
        Some(Self { rest, end: sql.chars().count() + 1, parameters: BTreeMap::new(), usage: String::new() })
    }

    /// Takes the keywords, which are separated by spaces, if they come next.
    pub(super) fn take(&mut self, keywords: &str) -> bool {
        let mut next = self.rest.iter().rev();
        let matches = keywords.split(' ').all(|keyword| {
            matches!(next.next(), Some((Token::Word(word), _))
                if word.quote_style.is_none() && word.value.eq_ignore_ascii_case(keyword))
        });
        let left = next.len();
        if matches {
            self.rest.truncate(left);
        }
        matches
    }

    /// The integer after the keywords, if they come next.
    pub(super) fn number_after(&mut self, keywords: &str, name: &'static str) -> Result<Option<Argument>> {
        self.take(keywords).then(|| self.argument(Type::Int8, name)).transpose()
    }

    /// A literal or a parameter. Drivers put a cast after either, which must be to `ty`.
    pub(super) fn argument(&mut self, ty: Type, name: &'static str) -> Result<Argument> {
        let position = self.position();
        let source = match self.peek().cloned() {
            Some(Token::Placeholder(text)) => self.parameter(&text, ty)?,
            Some(Token::SingleQuotedString(text) | Token::EscapedStringLiteral(text)) => {
                self.rest.pop();
                Source::Literal(Value::Text(text))
            }
            Some(Token::LBracket) if ty == Type::Vector => Source::Literal(Value::Text(self.vector()?)),
            _ if ty == Type::Int8 => Source::Literal(Value::Text(self.numeral()?)),
            _ => return Err(self.unexpected()),
        };
        let names: &[&str] = match ty {
            Type::Int8 => &["bigint", "int8", "integer", "int4", "int"],
            Type::Text => &["text", "varchar"],
            _ => &["vector"],
        };
        if self.take_token(&Token::DoubleColon) && !names.iter().any(|name| self.take(name)) {
            return Err(self.unexpected());
        }
        Ok(Argument { source, name, position })
    }

    /// Requires the end of the statement, and returns the types of its parameters.
    pub(super) fn finish(self) -> Result<Vec<Type>> {
        if !self.rest.is_empty() {
            return Err(self.unexpected());
        }
        match (0..self.parameters.len()).find(|index| !self.parameters.contains_key(index)) {
            Some(index) => Err(Error::new(
                SqlState::UNDEFINED_PARAMETER,
                format!("parameter ${} is not used", index + 1),
            )),
            None => Ok(self.parameters.into_values().collect()),
        }
    }

    /// A syntax error at the next token.
    pub(super) fn unexpected(&self) -> Error {
        let message = self.peek().map_or_else(
            || "syntax error at end of input".to_owned(),
            |token| format!("syntax error at or near \"{:.40}\"", token.to_string()),
        );
        Error::new(SqlState::SYNTAX_ERROR, message)
            .at(self.position())
            .with_hint(format!("Use {}.", self.usage))
    }

    fn parameter(&mut self, text: &str, ty: Type) -> Result<Source> {
        let index = text.strip_prefix('$').and_then(|digits| digits.parse::<usize>().ok()?.checked_sub(1));
        let index = index.ok_or_else(|| self.unexpected())?;
        if let Some(other) = self.parameters.insert(index, ty).filter(|other| *other != ty) {
            let message = format!("parameter {text} is used as {other} and as {ty}");
            return Err(Error::new(SqlState::DATATYPE_MISMATCH, message).at(self.position()));
        }
        self.rest.pop();
        Ok(Source::Parameter(index))
    }

    /// `[1, -2.5]` without quotes, as the text of a vector.
    fn vector(&mut self) -> Result<String> {
        self.rest.pop();
        let mut components = vec![self.numeral()?];
        while self.take_token(&Token::Comma) {
            components.push(self.numeral()?);
        }
        match self.take_token(&Token::RBracket) {
            true => Ok(format!("[{}]", components.join(","))),
            false => Err(self.unexpected()),
        }
    }

    fn numeral(&mut self) -> Result<String> {
        let is_negative = !self.take_token(&Token::Plus) && self.take_token(&Token::Minus);
        let Some(Token::Number(digits, false)) = self.peek() else { return Err(self.unexpected()) };
        let numeral = if is_negative { format!("-{digits}") } else { digits.clone() };
        self.rest.pop();
        Ok(numeral)
    }

    fn take_token(&mut self, token: &Token) -> bool {
        self.rest.pop_if(|(next, _)| next == token).is_some()
    }

    fn peek(&self) -> Option<&Token> {
        self.rest.last().map(|(token, _)| token)
    }

    fn position(&self) -> usize {
        self.rest.last().map_or(self.end, |(_, position)| *position)
    }
}
