//! Filters on metadata and text, in the JSON form that vector stores share.

use std::ops::Range;

use serde_json::{Map, Value};

use super::metadata::{
    self, FALSE, ID_PATH, MAX_DEPTH, MAX_METADATA_BYTES, MAX_PATH_BYTES, OBJECT, STRING, push_term,
};
use super::{InvalidDocument, decode_text};
use crate::primitives::encoding::Reader;

/// Maximum fields and operators in a filter.
pub const MAX_CONDITIONS: usize = 256;
/// Maximum values in all its lists.
pub const MAX_FILTER_VALUES: usize = 10_000;

/// A condition on the metadata, the id and the text of a document. The default passes all.
///
/// It is an object whose entries must all hold. A name is a field, with dots for nesting, or `$id`; its value is a
/// scalar that the field must equal, or an object of the operators `$eq`, `$ne`, `$gt`, `$gte`, `$lt`, `$lte`, `$in`,
/// `$nin`, `$exists` and `$not`. The names `$and` and `$or` take a list of filters, and `$not` takes one.
///
/// `$contains` passes a string with that substring, and an array with that element. `$empty` asks whether a field is
/// missing, null, `""` or `[]`. The name `$text` takes `$contains`, and reads each document that passes the other
/// conditions.
///
/// Values of different types are never equal or ordered, and integers and floats are one type. A missing field is not
/// null. An array passes if one of its elements does. `$ne`, `$nin` and `$not` are plain negations, so a missing field
/// passes them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Filter(pub(crate) Option<Condition>);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Condition {
    All(Vec<Self>),
    Any(Vec<Self>),
    Not(Box<Self>),
    /// The document has a term of this path in one of these ranges.
    Terms {
        path: String,
        ranges: Vec<Range<Vec<u8>>>,
    },
    /// The document has a string at this path that contains `part`.
    Substring {
        path: String,
        part: String,
    },
    Stored(StoredTest),
}

/// A test for which the index has too little, so that it reads the stored document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum StoredTest {
    TextContains(String),
    /// There is an object, or an array with an element, at this path.
    HasFilledContainer(String),
}

/// Stands for the text while a filter is parsed. The paths of fields start with a dot.
const TEXT_PATH: &str = "$text";

impl Condition {
    pub(crate) fn reads_documents(&self) -> bool {
        match self {
            Self::All(parts) | Self::Any(parts) => parts.iter().any(Self::reads_documents),
            Self::Not(inner) => inner.reads_documents(),
            Self::Terms { .. } | Self::Substring { .. } => false,
            Self::Stored(_) => true,
        }
    }

    /// The field is an array or an object.
    fn is_container(path: &str) -> Self {
        Self::Terms { path: path.to_owned(), ranges: vec![vec![OBJECT]..vec![u8::MAX]] }
    }

    /// The field is there, and is neither null nor an empty string or array.
    fn is_filled(path: &str) -> Self {
        let ranges = vec![vec![FALSE]..vec![STRING], vec![STRING, 0]..vec![OBJECT]];
        let container =
            vec![Self::is_container(path), Self::Stored(StoredTest::HasFilledContainer(path.to_owned()))];
        Self::Any(vec![Self::Terms { path: path.to_owned(), ranges }, Self::All(container)])
    }
}

impl StoredTest {
    pub(crate) fn passes(&self, document: &[u8]) -> bool {
        let reader = &mut Reader::new(document);
        decode_text(reader).is_ok_and(|text| match self {
            Self::TextContains(part) => text.contains(part),
            Self::HasFilledContainer(path) => {
                metadata::decode(reader).is_ok_and(|fields| metadata::has_filled_container(&fields, path))
            }
        })
    }
}

impl Filter {
    /// Reads a filter. Null passes all.
    ///
    /// # Errors
    /// It is malformed, or exceeds a limit.
    pub fn new(filter: &Value) -> Result<Self, InvalidDocument> {
        let is_empty = filter.is_null() || filter.as_object().is_some_and(Map::is_empty);
        let condition = (!is_empty).then(|| Parser::default().object("", filter, 0));
        condition.transpose().map(Self).map_err(InvalidDocument::Filter)
    }

    /// The ids, ascending, if it asks for nothing but some ids. Those need no index.
    pub(crate) fn ids(&self) -> Option<Vec<&str>> {
        let Condition::Terms { path, ranges } = self.0.as_ref()? else { return None };
        let is_exact = |range: &Range<Vec<u8>>| range.end.strip_suffix(&[0]) == Some(&range.start);
        let ids =
            ranges.iter().map(|range| str::from_utf8(range.start.get(1..)?).ok().filter(|_| is_exact(range)));
        let mut ids = ids.collect::<Option<Vec<_>>>().filter(|_| path == ID_PATH)?;
        ids.sort_unstable();
        ids.dedup();
        Some(ids)
    }
}

/// Counts what the limits bound.
#[derive(Default)]
struct Parser {
    conditions: usize,
    values: usize,
    bytes: usize,
}

impl Parser {
    /// All entries of an object, for the field at `path`; the empty path is the whole document.
    fn object(&mut self, path: &str, object: &Value, depth: usize) -> Result<Condition, String> {
        let entries = object.as_object().ok_or(r#"expected an object, such as {"year": {"$gte": 2020}}"#)?;
        if depth >= MAX_DEPTH {
            return Err(format!("it is nested more than {MAX_DEPTH} deep"));
        }
        if entries.is_empty() && !path.is_empty() {
            return Err(format!("the field {:?} has no condition", path.trim_start_matches('.')));
        }
        let all = entries.iter().map(|(name, operand)| self.entry(path, name, operand, depth + 1));
        let mut all = all.collect::<Result<Vec<_>, _>>()?;
        // Each part is evaluated only for the rows that those before it leave open.
        all.sort_by_key(Condition::reads_documents);
        Ok(if all.len() == 1 { all.swap_remove(0) } else { Condition::All(all) })
    }

    fn entry(&mut self, path: &str, name: &str, operand: &Value, depth: usize) -> Result<Condition, String> {
        self.count_condition()?;
        if name.len() + path.len() > MAX_PATH_BYTES && !name.starts_with('$') {
            return Err(format!("the path of a field has more than {MAX_PATH_BYTES} bytes"));
        }
        match name {
            "$and" | "$or" => {
                let filters = operand.as_array().ok_or_else(|| format!("{name} takes a list of filters"))?;
                let parts = filters
                    .iter()
                    .map(|part| self.count_empty(part).and_then(|()| self.object(path, part, depth)));
                let mut parts = parts.collect::<Result<Vec<_>, _>>()?;
                parts.sort_by_key(Condition::reads_documents);
                Ok(if name == "$and" { Condition::All(parts) } else { Condition::Any(parts) })
            }
            "$not" => Ok(Condition::Not(Box::new(self.object(path, operand, depth)?))),
            "$id" if path.is_empty() => self.field(ID_PATH, operand, depth),
            "$text" if path.is_empty() => self.field(TEXT_PATH, operand, depth),
            _ if !name.starts_with('$') && path != TEXT_PATH => {
                self.field(&format!("{path}.{name}"), operand, depth)
            }
            _ if path.is_empty() => {
                Err(format!("expected a field, $id, $text, $and, $or or $not, got {name:.64}"))
            }
            _ => self.operator(path, name, operand),
        }
    }

    fn field(&mut self, path: &str, operand: &Value, depth: usize) -> Result<Condition, String> {
        if operand.is_object() {
            self.object(path, operand, depth)
        } else {
            self.operator(path, "$eq", operand)
        }
    }

    fn operator(&mut self, path: &str, name: &str, operand: &Value) -> Result<Condition, String> {
        // The least term above another.
        let after = |term: &[u8]| [term, &[0]].concat();
        let (ranges, is_negated) = match (name, operand) {
            ("$contains", Value::String(part)) if path == TEXT_PATH => {
                return self
                    .term(path, operand)
                    .map(|_| Condition::Stored(StoredTest::TextContains(part.clone())));
            }
            _ if path == TEXT_PATH => return Err(r#"$text takes {"$contains": "a substring"}"#.to_owned()),
            ("$contains", Value::String(part)) => {
                // The elements of an array are compared whole.
                let is_scalar = Condition::Not(Box::new(Condition::is_container(path)));
                let substring = Condition::Substring { path: path.to_owned(), part: part.clone() };
                return Ok(Condition::Any(vec![
                    self.operator(path, "$eq", operand)?,
                    Condition::All(vec![is_scalar, substring]),
                ]));
            }
            ("$empty", Value::Bool(false)) => return Ok(Condition::is_filled(path)),
            ("$empty", Value::Bool(true)) => return Ok(Condition::Not(Box::new(Condition::is_filled(path)))),
            ("$exists", Value::Bool(exists)) => (vec![vec![]..vec![u8::MAX]], !exists),
            ("$exists" | "$empty", _) => return Err(format!("{name} takes true or false")),
            ("$in" | "$nin", Value::Array(values)) => {
                let ranges =
                    values.iter().map(|value| self.term(path, value).map(|term| term.clone()..after(&term)));
                (ranges.collect::<Result<_, _>>()?, name == "$nin")
            }
            ("$in" | "$nin", _) => return Err(format!("{name} takes a list")),
            ("$eq" | "$ne" | "$contains", _) => {
                let term = self.term(path, operand)?;
                (vec![term.clone()..after(&term)], name == "$ne")
            }
            ("$gt" | "$gte" | "$lt" | "$lte", Value::Number(_) | Value::String(_)) => {
                let term = self.term(path, operand)?;
                let bound = if matches!(name, "$gt" | "$lte") { after(&term) } else { term.clone() };
                (
                    vec![if name.starts_with("$g") {
                        bound..vec![term[0] + 1]
                    } else {
                        vec![term[0]]..bound
                    }],
                    false,
                )
            }
            ("$gt" | "$gte" | "$lt" | "$lte", _) => return Err(format!("{name} takes a number or a string")),
            _ => {
                let known = "$eq, $ne, $gt, $gte, $lt, $lte, $in, $nin, $exists, $empty, $contains, $not, $and and $or";
                return Err(format!("unknown operator {name:.64}; there are {known}"));
            }
        };
        let terms = Condition::Terms { path: path.to_owned(), ranges };
        Ok(if is_negated { Condition::Not(Box::new(terms)) } else { terms })
    }

    fn term(&mut self, path: &str, value: &Value) -> Result<Vec<u8>, String> {
        let mut term = Vec::new();
        push_term(value, &mut term);
        (self.values, self.bytes) = (self.values + 1, self.bytes + term.len());
        match value {
            Value::Array(_) | Value::Object(_) => {
                Err("expected a string, a number, true, false or null; for one of several values, use $in"
                    .to_owned())
            }
            _ if path == ID_PATH && !value.is_string() => Err("an id is a string".to_owned()),
            _ if self.values > MAX_FILTER_VALUES => {
                Err(format!("it has more than {MAX_FILTER_VALUES} values"))
            }
            _ if self.bytes > 4 * MAX_METADATA_BYTES => Err("its values have more than 1 MiB".to_owned()),
            _ => Ok(term),
        }
    }

    /// An empty filter has no entry that would count.
    fn count_empty(&mut self, filter: &Value) -> Result<(), String> {
        if filter.as_object().is_some_and(Map::is_empty) { self.count_condition() } else { Ok(()) }
    }

    fn count_condition(&mut self) -> Result<(), String> {
        self.conditions += 1;
        (self.conditions <= MAX_CONDITIONS)
            .then_some(())
            .ok_or_else(|| format!("it has more than {MAX_CONDITIONS} conditions"))
    }
}
