//! The arguments of a statement. Each is a literal or a parameter.

use std::collections::BTreeMap;

use sqlparser::tokenizer::Token;

use crate::error::{Error, Result, SqlState};
use crate::syntax::Reader;
use crate::value::{Type, Value};

#[derive(Debug)]
pub(super) struct Argument {
    source: Source,
    /// What it stands for, such as "the height".
    name: &'static str,
}

#[derive(Debug)]
enum Source {
    Literal(Value),
    /// An index into the statement's parameters.
    Parameter(usize),
}

impl Argument {
    pub(super) fn number(&self, values: &[Value]) -> Result<u64> {
        match self.value(values, Type::Int8)? {
            Value::Int(number) => u64::try_from(number).map_err(|_| self.invalid("must not be negative")),
            _ => Err(self.invalid("must be an integer")),
        }
    }

    pub(super) fn text(&self, values: &[Value]) -> Result<String> {
        match self.value(values, Type::Text)? {
            Value::Text(text) => Ok(text),
            _ => Err(self.invalid("must be text")),
        }
    }

    pub(super) fn vector(&self, values: &[Value]) -> Result<Vec<f32>> {
        match self.value(values, Type::Vector)? {
            Value::Vector(vector) => Ok(vector),
            _ => Err(self.invalid("must have the type vector, or be text such as '[1,2]'")),
        }
    }

    /// Its value. Text is parsed as `ty`, because some drivers send every parameter as text.
    fn value(&self, values: &[Value], ty: Type) -> Result<Value> {
        let value = match &self.source {
            Source::Literal(value) => Some(value),
            Source::Parameter(index) => values.get(*index),
        };
        match value {
            None | Some(Value::Null) => Err(self.invalid("must not be null")),
            Some(Value::Text(text)) => Value::parse(text, ty),
            Some(value) => Ok(value.clone()),
        }
    }

    fn invalid(&self, rule: &str) -> Error {
        Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("{} {rule}", self.name))
    }
}

/// Reads arguments, and collects the types of their parameters.
pub(super) struct Arguments<'r, 's> {
    pub(super) reader: &'r mut Reader<'s>,
    /// The type of each parameter, by its index.
    parameters: BTreeMap<usize, Type>,
}

impl<'r, 's> Arguments<'r, 's> {
    pub(super) const fn new(reader: &'r mut Reader<'s>) -> Self {
        Self { reader, parameters: BTreeMap::new() }
    }

    /// The integer after the keywords, if they come next.
    pub(super) fn number_after(&mut self, keywords: &str, name: &'static str) -> Result<Option<Argument>> {
        self.reader.take(keywords).then(|| self.read(Type::Int8, name)).transpose()
    }

    /// The next argument. Drivers put a cast after it, which must be to `ty`.
    pub(super) fn read(&mut self, ty: Type, name: &'static str) -> Result<Argument> {
        let (at, next) = (self.reader.location(), self.reader.peek(0).clone());
        let source = match &next {
            Token::Placeholder(text) => {
                let index = self.parameter(text, ty);
                self.reader.take_token(&next);
                index.map(Source::Parameter)
            }
            _ => self.literal(ty).and_then(|text| Value::parse(&text, ty)).map(Source::Literal),
        };
        let source = source.map_err(|error| self.reader.text.locate(error, at))?;
        let names: &[&str] = match ty {
            Type::Int8 => &["bigint", "int8", "integer", "int4", "int"],
            Type::Text => &["text", "varchar"],
            _ => &["vector"],
        };
        if self.reader.take_token(&Token::DoubleColon) && !self.reader.take_any(names) {
            return Err(self.reader.syntax_error_at_next());
        }
        Ok(Argument { source, name })
    }

    /// Requires the end of the statement, and returns the types of its parameters.
    pub(super) fn finish(self) -> Result<Vec<Type>> {
        if *self.reader.peek(0) != Token::EOF {
            return Err(self.reader.syntax_error_at_next());
        }
        match (0..self.parameters.len()).find(|index| !self.parameters.contains_key(index)) {
            Some(index) => Err(Error::new(
                SqlState::UNDEFINED_PARAMETER,
                format!("parameter ${} is not used", index + 1),
            )),
            None => Ok(self.parameters.into_values().collect()),
        }
    }

    /// Records the type of `$n`, and returns its index.
    fn parameter(&mut self, text: &str, ty: Type) -> Result<usize> {
        let index = text.strip_prefix('$').and_then(|digits| digits.parse::<usize>().ok()?.checked_sub(1));
        let index = index.ok_or_else(|| self.reader.syntax_error_at_next())?;
        match self.parameters.insert(index, ty) {
            Some(other) if other != ty => Err(Error::new(
                SqlState::DATATYPE_MISMATCH,
                format!("parameter {text} is used as {other} and as {ty}"),
            )),
            _ => Ok(index),
        }
    }

    /// The text of a literal. A vector may be written without quotes.
    fn literal(&mut self, ty: Type) -> Result<String> {
        let next = self.reader.peek(0).clone();
        if let Token::SingleQuotedString(text) | Token::EscapedStringLiteral(text) = &next {
            self.reader.take_token(&next);
            return Ok(text.clone());
        }
        if ty == Type::Int8 {
            return numeral(self.reader);
        }
        if ty == Type::Vector && self.reader.take_token(&Token::LBracket) {
            let components = self.reader.list(numeral)?;
            if self.reader.take_token(&Token::RBracket) {
                return Ok(format!("[{}]", components.join(",")));
            }
        }
        Err(self.reader.syntax_error_at_next())
    }
}

fn numeral(reader: &mut Reader<'_>) -> Result<String> {
    let is_negative = !reader.take_token(&Token::Plus) && reader.take_token(&Token::Minus);
    let next = reader.peek(0).clone();
    let Token::Number(digits, false) = &next else { return Err(reader.syntax_error_at_next()) };
    reader.take_token(&next);
    Ok(if is_negative { format!("-{digits}") } else { digits.clone() })
}
