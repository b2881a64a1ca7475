//! The characters that JSON's escapes stand for, so that `\n` or `\u4e2d` is never compared as a part of a word.
//!
//! Half of a surrogate pair, which a text that was cut within an emoji ends in, becomes U+FFFD.

use std::borrow::Cow;

use serde_json::value::RawValue;

/// The length of `\uXXXX`.
const UNIT_BYTES: usize = 6;

/// Appends the text of a JSON string, given without its quotes.
pub(crate) fn push_unescaped(content: &str, text: &mut String) {
    replace_escapes(content, text, String::push);
}

/// The text of a JSON value: a string without its quotes and escapes, and anything else as by [`unescape_nested`].
pub(crate) fn unescape(json: &str) -> Cow<'_, str> {
    let Some(content) = json.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) else {
        return unescape_nested(json);
    };
    if !content.contains('\\') {
        return content.into();
    }

    let mut text = String::new();
    push_unescaped(content, &mut text);
    text.into()
}

/// A list or an object with no escapes but `\"` and `\\`. Those have no letters, and show where its strings end.
pub(crate) fn unescape_nested(json: &str) -> Cow<'_, str> {
    if !json.contains('\\') {
        return json.into();
    }

    let mut text = String::new();
    replace_escapes(json, &mut text, |text, character| {
        if matches!(character, '"' | '\\') {
            text.push('\\');
        }
        text.push(character);
    });
    text.into()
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
    let original = |item: &str| &list[item.as_ptr().addr() - valid.as_ptr().addr()..][..item.len()];

    let items: Vec<&RawValue> = serde_json::from_str(&valid).ok()?;
    let items = items.into_iter().map(RawValue::get).filter(|&item| item != "null");
    Some(items.map(original).map(unescape).collect())
}

/// Appends `json` to `text`, and lets `push` append the character of each escape.
fn replace_escapes(mut json: &str, text: &mut String, push: impl Fn(&mut String, char)) {
    text.reserve(json.len());
    while let Some(start) = find_backslash(json.as_bytes()) {
        text.push_str(&json[..start]);
        let (character, length) = decode_escape(&json.as_bytes()[start..]).unwrap_or(('\\', 1));
        push(text, character);
        json = &json[start + length..];
    }
    text.push_str(json);
}

/// Tests eight bytes at a time. Escapes are too close together for `str::find`, which is slow to start.
#[inline]
fn find_backslash(bytes: &[u8]) -> Option<usize> {
    const ONES: u64 = u64::from_le_bytes([1; 8]);

    let (words, rest) = bytes.as_chunks::<8>();
    for (at, word) in words.iter().enumerate() {
        let differences = u64::from_le_bytes(*word) ^ (ONES * u64::from(b'\\'));
        let zero_bytes = differences.wrapping_sub(ONES) & !differences & (ONES << 7);
        if zero_bytes != 0 {
            return Some(8 * at + zero_bytes.trailing_zeros() as usize / 8);
        }
    }
    rest.iter().position(|&byte| byte == b'\\').map(|at| 8 * words.len() + at)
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
    if !digits.iter().fold(true, |all, digit| all & digit.is_ascii_hexdigit()) {
        return None;
    }

    // Only letters have bit 6. A branch between them and digits could not be predicted.
    let value = |digit: u8| u16::from((digit & 15) + 9 * (digit >> 6));
    Some(digits.iter().fold(0, |unit, &digit| unit << 4 | value(digit)))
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
        }
    }

    #[test]
    fn an_invalid_escape_stays() {
        for content in [r"\", r"\é", r"\u12", r"\u123é", r"\u+123"] {
            assert_eq!(unescape(&format!("\"{content}\"")), content);
        }
    }
}
