//! An argument of a statement: a literal or a parameter.

use crate::error::{Error, Result, SqlState};
use crate::value::{Type, Value};

#[derive(Debug)]
pub(super) struct Argument {
    pub(super) source: Source,
    /// What it stands for, such as "the height".
    pub(super) name: &'static str,
    pub(super) position: usize,
}

#[derive(Debug)]
pub(super) enum Source {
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

    /// Its value. Text is parsed as `ty`.
    fn value(&self, values: &[Value], ty: Type) -> Result<Value> {
        let value = match &self.source {
            Source::Literal(value) => Some(value),
            Source::Parameter(index) => values.get(*index),
        };
        match value {
            None | Some(Value::Null) => Err(self.invalid("must not be null")),
            Some(Value::Text(text)) => Value::parse(text, ty).map_err(|error| error.at(self.position)),
            Some(value) => Ok(value.clone()),
        }
    }

    fn invalid(&self, rule: &str) -> Error {
        Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("{} {rule}", self.name)).at(self.position)
    }
}
