//! The one text of a list or an object, however it was stored.
//!
//! Writers differ in the order of keys, in spaces and escapes, and in the types that they infer. Columnar formats also
//! give each object the keys of all others, with nulls. None of that may change a score.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::value::RawValue;

use super::{number, time};
use crate::text::json_text::unescape_nested;

/// A value that lies deeper keeps its spaces and the order of its keys.
const MAX_DEPTH: usize = 32;
/// No timestamp or duration is longer.
const MAX_TIME_BYTES: usize = 48;
/// What libraries call the two fields of a map's entry.
const ENTRY_FIELDS: [[&str; 2]; 2] = [["key", "value"], ["keys", "values"]];

#[derive(Deserialize, PartialEq, Eq, PartialOrd, Ord)]
struct Key<'a>(#[serde(borrow)] Cow<'a, str>);

type Members<'a> = BTreeMap<Key<'a>, &'a RawValue>;

/// JSON without spaces, with sorted keys, and with numbers and times in their own spelling. Nulls and empty values are
/// left out, so a value without content has no text. Escapes are as by [`unescape_nested`].
pub(super) fn canonical(json: &str) -> String {
    let mut text = String::with_capacity(json.len());
    push_value(json.trim_ascii(), MAX_DEPTH, &mut text);
    text
}

/// Appends nothing for a value without content.
fn push_value(json: &str, depth: usize, text: &mut String) {
    match json.as_bytes() {
        b"" | b"null" | b"\"\"" => {}
        b"true" | b"false" => text.push_str(json),
        [b'"', ..] => push_string(json, text),
        [b'[', ..]
            if depth > 0
                && let Ok(items) = serde_json::from_str::<Vec<&RawValue>>(json) =>
        {
            match as_map(&items) {
                Some(members) => push_members(&members, depth - 1, text),
                None => push_each(('[', ']'), &items, text, |item, text| {
                    push_value(item.get(), depth - 1, text);
                }),
            }
        }
        [b'{', ..]
            if depth > 0
                && let Ok(members) = serde_json::from_str(json) =>
        {
            push_members(&members, depth - 1, text);
        }
        [b'[' | b'{', ..] => text.push_str(&unescape_nested(json)),
        _ => {
            let mut numeral = json.to_owned();
            number::spell(&mut numeral, 0);
            text.push_str(&numeral);
        }
    }
}

/// JSON has no type for times, and the readers of other libraries turn such strings into timestamps.
fn push_string(json: &str, text: &mut String) {
    let content = json.strip_circumfix('"', '"').unwrap_or(json);
    let may_be_time =
        content.len() <= MAX_TIME_BYTES && content.starts_with(|c: char| c == 'P' || c.is_ascii_digit());
    if !may_be_time {
        return text.push_str(&unescape_nested(json));
    }

    let mut spelled = unescape_nested(content).into_owned();
    time::spell(&mut spelled);
    text.extend(["\"", &spelled, "\""]);
}

fn push_members(members: &Members<'_>, depth: usize, text: &mut String) {
    push_each(('{', '}'), members, text, |(Key(key), value), text| {
        let start = text.len();
        text.push('"');
        for character in key.chars() {
            text.extend(matches!(character, '"' | '\\').then_some('\\'));
            text.push(character);
        }
        text.push_str("\":");

        let value_start = text.len();
        push_value(value.get(), depth, text);
        if text.len() == value_start {
            text.truncate(start);
        }
    });
}

/// Appends the parts that have content, with commas between them and brackets around them.
fn push_each<T>(
    (open, close): (char, char),
    parts: impl IntoIterator<Item = T>,
    text: &mut String,
    push: impl Fn(T, &mut String),
) {
    let start = text.len();
    for part in parts {
        let before = text.len();
        text.push(if before == start { open } else { ',' });
        push(part, text);
        if text.len() == before + 1 {
            text.pop();
        }
    }
    if text.len() > start {
        text.push(close);
    }
}

/// Arrow and Parquet store a map as a list of entries. `None` for any other list.
fn as_map<'a>(items: &[&'a RawValue]) -> Option<Members<'a>> {
    let entry = |item: &&'a RawValue| {
        let start = item.get().strip_prefix('{')?.trim_ascii_start();
        if !start.starts_with("\"key") {
            return None;
        }

        let fields: Members<'a> = serde_json::from_str(item.get()).ok()?;
        let is_entry = |names: &[&str; 2]| fields.keys().map(|Key(name)| name).eq(names);
        if !ENTRY_FIELDS.iter().any(is_entry) {
            return None;
        }

        let mut values = fields.into_values();
        let key = values.next()?.get();
        // A key that is a number is a string in JSON.
        Some((serde_json::from_str(key).unwrap_or(Key(key.into())), values.next()?))
    };
    let members: Members<'a> = items.iter().map(entry).collect::<Option<_>>()?;
    (members.len() == items.len()).then_some(members)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn storage_leaves_no_trace() {
        let cases = [
            (r#"{ "b": 1.0, "a": "caf\u00e9\n", "c": null }"#, "{\"a\":\"café\n\",\"b\":1}"),
            (r#"[{"key":"b","value":2.50},{"key":"a","value":[]}]"#, r#"{"b":2.5}"#),
            (r#"[{"keys":7,"values":true}]"#, r#"{"7":true}"#),
            (r#"["2024-01-02T03:04:05.000Z", null, "", 1e2]"#, r#"["2024-01-02 03:04:05",100]"#),
            (r#"{"a\"b":"c\\d"}"#, r#"{"a\"b":"c\\d"}"#),
        ];
        for (stored, text) in cases {
            assert_eq!(canonical(stored), text);
        }
    }

    #[test]
    fn a_value_without_content_has_no_text() {
        for stored in ["[]", "{}", "[null,null]", r#"[{"content":null,"calls":[{"name":""}]}]"#] {
            assert_eq!(canonical(stored), "");
        }
        assert_eq!(canonical(r#"["null"]"#), r#"["null"]"#);
    }

    #[test]
    fn a_list_with_a_repeated_key_is_no_map() {
        let turns = r#"[{"key":"user","value":"a"},{"key":"user","value":"b"}]"#;
        assert_eq!(canonical(turns), turns);
    }

    #[test]
    fn any_depth_keeps_its_content() {
        let deep = format!("{}1{}", "[".repeat(10_000), "]".repeat(10_000));
        assert_eq!(canonical(&deep), deep);
    }
}
