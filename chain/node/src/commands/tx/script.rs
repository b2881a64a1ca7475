//! Parses a transaction from arguments, from lines of text, or from JSON.

use tensor_client::text::Data;
use tensor_client::wire::{Vector, WriteBatch, WriteOperation};

use crate::commands::json_input::parse_vector;

const STEPS: &str = "put, create, update, cas, add, delete, expect, exists, absent or read";

/// A transaction as the user wrote it.
#[derive(Debug, PartialEq)]
pub(super) struct Script {
    /// The writes and the read set, which includes the keys of the conditions.
    pub(super) batch: WriteBatch,
    /// What must hold before the first write.
    pub(super) conditions: Vec<(String, Condition)>,
    /// Whether the user declared a read, which means nothing without the height at which it was made.
    pub(super) needs_begin_height: bool,
}

/// A requirement on the value of a key.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Condition {
    Equals(String),
    Exists,
    Absent,
}

impl Script {
    const fn empty() -> Self {
        Self { batch: WriteBatch::new(Vec::new()), conditions: Vec::new(), needs_begin_height: false }
    }

    /// Parses steps that follow each other. Each has a fixed number of arguments, so no separator is needed.
    pub(super) fn from_words(words: Vec<String>) -> Result<Self, String> {
        let (mut script, mut words) = (Self::empty(), words.into_iter());
        while let Some(name) = words.next() {
            script.add(&name, &mut words)?;
        }
        Ok(script)
    }

    /// Parses a JSON batch, or one step per line.
    pub(super) fn from_text(text: &str) -> Result<Self, String> {
        if text.trim_start().starts_with('{') {
            let batch: WriteBatch = serde_json::from_str(text).map_err(|error| error.to_string())?;
            return Ok(Self { needs_begin_height: !batch.reads.is_empty(), batch, conditions: Vec::new() });
        }
        let mut script = Self::empty();
        for (index, line) in text.lines().enumerate() {
            script.add_line(line).map_err(|error| format!("line {}: {error}", index + 1))?;
        }
        Ok(script)
    }

    fn add_line(&mut self, line: &str) -> Result<(), String> {
        if line.trim_start().starts_with('#') {
            return Ok(());
        }
        let mut words = split(line)?.into_iter();
        let Some(name) = words.next() else { return Ok(()) };
        self.add(&name, &mut words)?;
        match words.next() {
            Some(extra) => Err(format!("unexpected {extra:?}: put double quotes around text with spaces")),
            None => Ok(()),
        }
    }

    fn add(&mut self, name: &str, words: &mut impl Iterator<Item = String>) -> Result<(), String> {
        let mut next = |what: &str| words.next().ok_or_else(|| format!("{name}: {what} is missing"));
        let operation = match name {
            "put" => WriteOperation::Put { key: next("KEY")?, value: data(&next("VALUE")?) },
            "update" => WriteOperation::Update { key: next("KEY")?, value: data(&next("VALUE")?) },
            "create" => WriteOperation::Cas { key: next("KEY")?, expected: None, new: data(&next("VALUE")?) },
            "cas" => WriteOperation::Cas {
                key: next("KEY")?,
                expected: Some(data(&next("EXPECTED")?)),
                new: data(&next("NEW")?),
            },
            "add" => {
                let key = next("KEY")?;
                let vector = parse_vector(&next("VECTOR")?).map_err(|error| format!("add: {error}"))?;
                WriteOperation::Add { key, vector: Vector::Sparse((&vector).into()), deduplicate: false }
            }
            "delete" => WriteOperation::Delete { key: next("KEY")? },
            "expect" | "exists" | "absent" => {
                let key = next("KEY")?;
                let condition = match name {
                    "expect" => Condition::Equals(next("VALUE")?),
                    "exists" => Condition::Exists,
                    _ => Condition::Absent,
                };
                self.batch.reads.push(key.clone());
                self.conditions.push((key, condition));
                return Ok(());
            }
            "read" => {
                self.batch.reads.push(next("KEY")?);
                self.needs_begin_height = true;
                return Ok(());
            }
            _ => return Err(format!("unknown step {name:?}: expected {STEPS}")),
        };
        self.batch.ops.push(operation);
        Ok(())
    }
}

fn data(text: &str) -> Data {
    Data::of(text.as_bytes())
}

/// Splits a line at white space. A word that starts with a double quote is a JSON string. The vector of an
/// addition is the rest of its line.
fn split(line: &str) -> Result<Vec<String>, String> {
    let (mut words, mut rest) = (Vec::<String>::new(), line.trim_start());
    while !rest.is_empty() {
        let is_vector = matches!(&words[..], [step, _] if step == "add") && rest.starts_with(['[', '{']);
        let end = if is_vector {
            words.push(rest.to_owned());
            rest.len()
        } else if rest.starts_with('"') {
            let mut strings = serde_json::Deserializer::from_str(rest).into_iter::<String>();
            words
                .push(strings.next().and_then(Result::ok).ok_or("a quoted word is not a valid JSON string")?);
            strings.byte_offset()
        } else {
            let end = rest.find(char::is_whitespace).unwrap_or(rest.len());
            words.push(rest[..end].to_owned());
            end
        };
        if rest[end..].starts_with(|c: char| !c.is_whitespace()) {
            return Err("expected a space after the closing quote".to_owned());
        }
        rest = rest[end..].trim_start();
    }
    Ok(words)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_and_arguments_give_the_same_transaction() {
        let text = "# a comment\r\n\n  put \"a b\" \"1\\n\\\"é\"\r\nput put \"\"\nexpect c #3\ncas d x y\n";
        let words = ["put", "a b", "1\n\"é", "put", "put", "", "expect", "c", "#3", "cas", "d", "x", "y"];
        let script = Script::from_text(text).unwrap();
        assert_eq!(script, Script::from_words(words.map(str::to_owned).into()).unwrap());
        assert_eq!(script.batch.ops.iter().map(WriteOperation::key).collect::<Vec<_>>(), ["a b", "put", "d"]);
        assert_eq!(script.conditions, [("c".to_owned(), Condition::Equals("#3".to_owned()))]);
        assert_eq!(script.batch.reads, ["c"]);
    }

    #[test]
    fn a_mistake_names_its_line() {
        for (line, cause) in [
            ("put a", "put: VALUE is missing"),
            ("cas a b", "cas: NEW is missing"),
            ("add a", "add: VECTOR is missing"),
            ("add a 1", "add: expected a JSON array"),
            ("put a two words", "unexpected \"words\""),
            ("put a \"open", "not a valid JSON string"),
            ("put \"a\"b", "after the closing quote"),
            ("set a b", "unknown step \"set\""),
        ] {
            let error = Script::from_text(&format!("delete x\n{line}")).unwrap_err();
            assert!(error.starts_with("line 2: ") && error.contains(cause), "{line}: {error}");
        }
    }
}
