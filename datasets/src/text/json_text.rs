//! The characters that JSON's escapes stand for, so that `\n` or `\u4e2d` is never compared as a part of a word.
//!
//! Half of a surrogate pair, which a text that was cut within an emoji ends in, becomes U+FFFD.

use std::borrow::Cow;

use serde_json::value::RawValue;

/// The length of `\uXXXX`.
const UNIT_BYTES: usize = 6;

/// The text of a JSON value: a string without its quotes and escapes, and anything else as by [`unescape_nested`].
pub(crate) fn unescape(json: &str) -> Cow<'_, str> {
    match json.strip_circumfix('"', '"') {
        Some(content) => replace_escapes(content, &[]),
        None => unescape_nested(json),
    }
}

/// A list or an object with no escapes but `\"` and `\\`. Those have no letters, and show where its strings end.
pub(crate) fn unescape_nested(json: &str) -> Cow<'_, str> {
    replace_escapes(json, &['"', '\\'])
}

/// Makes valid JSON again of a list or an object that has been through [`unescape_nested`]. `None` if it is valid
/// already, or is no such text.
pub(crate) fn escape_nested(text: &str) -> Option<String> {
    if !text.starts_with(['[', '{']) || text.bytes().all(|byte| byte >= b' ') {
        return None;
    }

    let mut json = String::with_capacity(text.len() + text.len() / 16);
    let mut is_in_string = false;
    let mut follows_backslash = false;
    for character in text.chars() {
        match character {
            '\n' if is_in_string => json.push_str(r"\n"),
            '\r' if is_in_string => json.push_str(r"\r"),
            '\t' if is_in_string => json.push_str(r"\t"),
            ..' ' if is_in_string => json.push_str(&format!(r"\u{:04x}", u32::from(character))),
            _ => json.push(character),
        }
        is_in_string ^= character == '"' && !follows_backslash;
        follows_backslash = character == '\\' && !follows_backslash;
    }
    is_nested(&json).then_some(json)
}

/// Whether a text is a JSON list or object.
pub(crate) fn is_nested(text: &str) -> bool {
    text.starts_with(['[', '{']) && serde_json::from_str::<&RawValue>(text).is_ok()
}

/// The texts of a JSON list's items, without the nulls. The list may have been through [`unescape_nested`].
pub(crate) fn list_items(list: &str) -> Option<Vec<Cow<'_, str>>> {
    // The parser refuses control characters in strings. A space leaves each item at its offset.
    let is_control = |character: char| character < ' ';
    let valid: Cow<'_, str> =
        if list.contains(is_control) { list.replace(is_control, " ").into() } else { list.into() };
    let original = |item: &str| Some(&list[valid.substr_range(item)?]);

    let items: Vec<&RawValue> = serde_json::from_str(&valid).ok()?;
    let items = items.into_iter().map(RawValue::get).filter(|&item| item != "null");
    items.map(|item| original(item).map(unescape)).collect()
}

/// Replaces each escape by its character. The characters in `escaped` keep a backslash.
fn replace_escapes<'a>(mut json: &'a str, escaped: &[char]) -> Cow<'a, str> {
    if !json.contains('\\') {
        return json.into();
    }

    let mut text = String::with_capacity(json.len());
    while let Some(start) = memchr::memchr(b'\\', json.as_bytes()) {
        let (character, length) = decode_escape(&json.as_bytes()[start..]).unwrap_or(('\\', 1));
        text.push_str(&json[..start]);
        if escaped.contains(&character) {
            text.push('\\');
        }
        text.push(character);
        json = &json[start + length..];
    }
    (text + json).into()
}

/// The character of the escape that `json` starts with, and the escape's length.
#[inline]
fn decode_escape(json: &[u8]) -> Option<(char, usize)> {
    let character = match *json.get(1)? {
        b'n' => '\n',
        b't' => '\t',
        b'r' => '\r',
        b'b' => '\u{8}',
        b'f' => '\u{c}',
        b'u' => return decode_utf16(json),
        byte @ (b'"' | b'\\' | b'/') => byte.into(),
        _ => return None,
    };
    Some((character, 2))
}

#[inline]
fn decode_utf16(json: &[u8]) -> Option<(char, usize)> {
    let first = code_unit(json)?;
    if let Some(character) = char::from_u32(first.into()) {
        return Some((character, UNIT_BYTES));
    }

    let second = code_unit(&json[UNIT_BYTES..]).unwrap_or_default();
    match char::decode_utf16([first, second]).next()? {
        Ok(character) => Some((character, 2 * UNIT_BYTES)),
        Err(_) => Some((char::REPLACEMENT_CHARACTER, UNIT_BYTES)),
    }
}

/// The value of a leading `\uXXXX`.
#[inline]
fn code_unit(json: &[u8]) -> Option<u16> {
    let [b'\\', b'u', digits @ ..] = json.first_chunk::<UNIT_BYTES>()? else { return None };
    digits.iter().try_fold(0, |unit, &digit| Some(unit << 4 | char::from(digit).to_digit(16)? as u16))
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn code_units_are_decoded_as_lossy_utf16(
            units in proptest::collection::vec(proptest::prop_oneof![0..=u16::MAX, 0xd800..0xe000_u16], 0..8)
        ) {
            let escapes: Vec<String> = units.iter().map(|unit| format!("\\u{unit:04X}")).collect();
            let json = format!("\"{}\"", escapes.concat());

            assert_eq!(unescape(&json), String::from_utf16_lossy(&units));
            assert_eq!(unescape(&json.to_lowercase()), String::from_utf16_lossy(&units));
        }

        #[test]
        fn an_unescaped_list_keeps_its_items(
            items in proptest::collection::vec(r#"([\x00-\x1f]|[\\",\]nu0]|.){0,30}"#, 0..4)
        ) {
            let json = serde_json::to_string_pretty(&items).unwrap();

            assert_eq!(list_items(&json).unwrap(), items);
            assert_eq!(list_items(&unescape_nested(&json)).unwrap(), items);

            let unescaped = unescape_nested(&json);
            let escaped = escape_nested(&unescaped).unwrap_or_else(|| unescaped.to_string());
            assert_eq!(serde_json::from_str::<Vec<String>>(&escaped).unwrap(), items);
        }
    }

    #[test]
    fn an_invalid_escape_stays() {
        for content in [r"\", r"\é", r"\u12", r"\u123é", r"\u+123"] {
            assert_eq!(unescape(&format!("\"{content}\"")), content);
        }
    }
}
