//! Validates and unescapes the long strings of a line of JSON in one pass, and leaves the rest to the general parser.
//!
//! That parser would read a document's text twice, and is slow where escapes are frequent, as they are in code.
//! `jiter` is several times slower on the `\u` escapes that Python writes by default, and refuses half of a surrogate pair.

use std::ops::Range;

use wide::u8x16;

use super::decode::as_utf8;

/// Shorter strings stay in the skeleton.
pub(super) const LONG_STRING_BYTES: usize = 128;
/// Bytes that are copied and searched at a time.
const WINDOW: usize = 32;

/// What each byte stands for after a backslash; 0 for `u` and for those that are no escape.
const ESCAPES: [u8; 256] = {
    let mut table = [0; 256];
    table[b'"' as usize] = b'"';
    table[b'\\' as usize] = b'\\';
    table[b'/' as usize] = b'/';
    table[b'b' as usize] = 0x08;
    table[b'f' as usize] = 0x0c;
    table[b'n' as usize] = b'\n';
    table[b'r' as usize] = b'\r';
    table[b't' as usize] = b'\t';
    table
};

/// The value of each hexadecimal digit; all ones for other bytes.
const HEX_DIGITS: [u32; 256] = {
    let mut table = [u32::MAX; 256];
    let mut byte = 0;
    while byte < table.len() {
        if let Some(value) = (byte as u8 as char).to_digit(16) {
            table[byte] = value;
        }
        byte += 1;
    }
    table
};

/// One line, taken apart. The buffers serve line after line.
#[derive(Default)]
pub(super) struct LongStrings {
    skeleton: String,
    strings: Vec<LongString>,
    unescaped: Vec<u8>,
}

struct LongString {
    /// The position of its opening quote in the skeleton.
    quote: usize,
    /// The bytes of the line that the skeleton lacks, up to the end of this string.
    removed: usize,
    unescaped: Range<usize>,
}

impl LongStrings {
    /// Takes a line apart. `None` if a string is invalid, or has half of a surrogate pair.
    pub(super) fn extract(&mut self, line: &str) -> Option<()> {
        let bytes = line.as_bytes();
        self.skeleton.clear();
        self.strings.clear();
        if self.unescaped.len() < bytes.len() + WINDOW {
            self.unescaped.resize(bytes.len() + WINDOW, 0);
        }

        let mut at = 0;
        let mut copied = 0;
        let mut filled = 0;
        while let Some(distance) = memchr::memchr(b'"', &bytes[at..]) {
            let start = at + distance + 1;
            let Lengths { read, written } = unescape(&bytes[start..], &mut self.unescaped[filled..])?;
            at = start + read + 1;
            let is_key = bytes[at..].trim_ascii_start().starts_with(b":");
            if read < LONG_STRING_BYTES || is_key {
                continue;
            }

            self.skeleton.push_str(&line[copied..start]);
            copied = start + read;
            self.strings.push(LongString {
                quote: self.skeleton.len() - 1,
                removed: copied - self.skeleton.len(),
                unescaped: filled..filled + written,
            });
            filled += written;
        }
        self.skeleton.push_str(&line[copied..]);
        Some(())
    }

    /// The line with `""` for each long string. It is valid JSON exactly if the line is.
    pub(super) fn skeleton(&self) -> &str {
        &self.skeleton
    }

    /// The text of a value of the skeleton, if that stands for a long string.
    pub(super) fn text_of(&self, value: &str) -> Option<&str> {
        let at = self.strings.binary_search_by_key(&self.position_of(value), |string| string.quote).ok()?;
        as_utf8(&self.unescaped[self.strings[at].unescaped.clone()])
    }

    /// Where a value of the skeleton lies in the line.
    pub(super) fn range_in_line(&self, value: &str) -> Range<usize> {
        let in_line = |position: usize| {
            let earlier = &self.strings[..self.strings.partition_point(|string| string.quote < position)];
            position + earlier.last().map_or(0, |string| string.removed)
        };
        let start = self.position_of(value);
        in_line(start)..in_line(start + value.len())
    }

    #[expect(clippy::expect_used, reason = "the parser only returns slices of its input")]
    fn position_of(&self, value: &str) -> usize {
        self.skeleton.substr_range(value).expect("a slice of the skeleton").start
    }
}

struct Lengths {
    read: usize,
    written: usize,
}

/// Unescapes up to the closing quote. `to` must be a [`WINDOW`] longer than `from`.
fn unescape(from: &[u8], to: &mut [u8]) -> Option<Lengths> {
    let mut read = 0;
    let mut written = 0;
    loop {
        let rest = from.get(read..)?;
        let tail;
        let window = if let Some(window) = rest.first_chunk() {
            window
        } else {
            tail = padded(rest);
            &tail
        };
        to[written..written + WINDOW].copy_from_slice(window);
        let special = special_bytes(window);
        if special == 0 {
            read += WINDOW;
            written += WINDOW;
            continue;
        }

        read += special.trailing_zeros() as usize;
        written += special.trailing_zeros() as usize;
        match *from.get(read..)? {
            [b'\\', code, ..] if ESCAPES[usize::from(code)] != 0 => {
                to[written] = ESCAPES[usize::from(code)];
                read += 2;
                written += 1;
            }
            [b'\\', b'u', ..] => {
                while from[read..].starts_with(br"\u") {
                    let character = escaped_character(&from[read..])?;
                    read += UNIT_BYTES * character.len_utf16();
                    written += character.encode_utf8(&mut to[written..]).len();
                }
            }
            [b'"', ..] => return Some(Lengths { read, written }),
            _ => return None,
        }
    }
}

#[cold]
fn padded(rest: &[u8]) -> [u8; WINDOW] {
    let mut window = [0; WINDOW];
    window[..rest.len()].copy_from_slice(rest);
    window
}

/// A bit for each quote, backslash and control character, the first the lowest.
#[inline]
fn special_bytes(window: &[u8; WINDOW]) -> u32 {
    window.as_chunks().0.iter().rfold(0, |later, &sixteen| {
        let bytes = u8x16::from_array(sixteen);
        let controls = bytes.min(u8x16::splat(0x1f)).simd_eq(bytes);
        let special = controls | bytes.simd_eq(u8x16::splat(b'"')) | bytes.simd_eq(u8x16::splat(b'\\'));
        later << 16 | special.to_bitmask()
    })
}

/// The length of an escape such as `\u00e9`.
const UNIT_BYTES: usize = 6;

#[inline]
fn escaped_character(from: &[u8]) -> Option<char> {
    let first = code_unit(from)?;
    if let Some(character) = char::from_u32(first.into()) {
        return Some(character);
    }
    let second = code_unit(&from[UNIT_BYTES..])?;
    char::decode_utf16([first, second]).next()?.ok()
}

#[inline]
fn code_unit(from: &[u8]) -> Option<u16> {
    let [b'\\', b'u', digits @ ..] = from.first_chunk::<UNIT_BYTES>()? else { return None };
    let value = digits.iter().fold(0, |value, &digit| value << 4 | HEX_DIGITS[usize::from(digit)]);
    u16::try_from(value).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_pair_of_pieces_at_every_offset_is_read_as_serde_reads_it() {
        let valid = r#"a é 語 \n \t \r \b \f \/ \\ \" \u0000 \u00E9 \u8a9e \ud83d\ude00"#;
        let invalid = r"\ \x \u12 \ug000 \u000g \ud83d \ude00";
        let raw = [" ", "\t", "\0", "\u{1f}", "\u{7f}"];
        let pieces: Vec<&str> = valid.split(' ').chain(invalid.split(' ')).chain(raw).collect();
        let mut strings = LongStrings::default();
        for offset in 0..=WINDOW {
            for first in &pieces {
                for second in &pieces {
                    let json = format!("\"{}{first}{second}\"", "x".repeat(LONG_STRING_BYTES + offset));
                    let got = strings.extract(&json).and_then(|()| strings.text_of(strings.skeleton()));
                    assert_eq!(got, serde_json::from_str::<String>(&json).ok().as_deref(), "{json}");
                }
            }
        }
    }

    #[test]
    fn keys_stay_and_a_list_is_found_again_in_the_line() {
        let long = "x".repeat(LONG_STRING_BYTES);
        let list = format!(r#"["{long}","short","{long}"]"#);
        let line = format!(r#"{{"a":"{long}","b":{list},"{long}" :1}}"#);
        let mut strings = LongStrings::default();
        strings.extract(&line).unwrap();

        let skeleton = strings.skeleton();
        assert_eq!(skeleton, format!(r#"{{"a":"","b":["","short",""],"{long}" :1}}"#));
        let value = &skeleton[skeleton.find('[').unwrap()..=skeleton.find(']').unwrap()];
        assert_eq!(strings.text_of(value), None);
        assert_eq!(line[strings.range_in_line(value)], list);
    }
}
