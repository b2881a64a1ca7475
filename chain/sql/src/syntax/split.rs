//! Finds the statements of a script without parsing them, so that an error in one leaves the others alone.

use std::ops::Range;

/// One statement of a script.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Piece<'s> {
    /// Its text, without the semicolon and without comments around it.
    pub text: &'s str,
    /// The number of characters before it, for [`Error::shifted`](crate::Error::shifted).
    pub offset: usize,
}

/// Splits a script at the semicolons outside quotes and comments. Empty statements are left out.
#[must_use]
pub fn split(script: &str) -> Vec<Piece<'_>> {
    pieces(script).collect()
}

/// The pieces of [`split`], one at a time.
pub(crate) fn pieces(script: &str) -> impl Iterator<Item = Piece<'_>> {
    let mut current = None::<Range<usize>>;
    let (mut counted, mut offset) = (0, 0);
    items(script).chain(Some(script.len()..script.len())).filter_map(move |item| {
        if !matches!(&script[item.clone()], ";" | "") {
            current.get_or_insert(item.clone()).end = item.end;
            return None;
        }
        let range = current.take()?;
        offset += script[counted..range.start].chars().count();
        counted = range.start;
        Some(Piece { text: &script[range], offset })
    })
}

/// Whether the script ends with a semicolon outside quotes and comments.
#[must_use]
pub fn is_complete(script: &str) -> bool {
    items(script).last().is_some_and(|item| &script[item] == ";")
}

/// The words, quoted texts and other characters of a script. An unterminated quote or comment is the last item.
pub(super) fn items(script: &str) -> impl Iterator<Item = Range<usize>> {
    let mut end = 0;
    std::iter::from_fn(move || {
        loop {
            let start = end;
            let (length, is_blank) = next_item(script.get(start..).filter(|rest| !rest.is_empty())?);
            end += length;
            if !is_blank {
                return Some(start..end);
            }
        }
    })
}

/// The length of the first item, and whether it is space or a comment.
fn next_item(text: &str) -> (usize, bool) {
    let bytes = text.as_bytes();
    let length = match bytes {
        [b'-', b'-', ..] => return (text.find(['\n', '\r']).unwrap_or(text.len()), true),
        [b'/', b'*', ..] => return comment(bytes).map_or((text.len(), false), |length| (length, true)),
        [first, ..] if first.is_ascii_whitespace() => return (1, true),
        [quote @ (b'\'' | b'"'), ..] => quoted(bytes, 1, *quote, false),
        [b'e' | b'E', b'\'', ..] => quoted(bytes, 2, b'\'', true),
        [b'$', ..] => dollar_quoted(text),
        [first, ..] if is_in_word(*first) => bytes.iter().position(|&byte| !is_in_word(byte) && byte != b'$'),
        _ => Some(1),
    };
    (length.unwrap_or(text.len()), false)
}

const fn is_in_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_' || !byte.is_ascii()
}

fn quoted(bytes: &[u8], mut at: usize, quote: u8, has_escapes: bool) -> Option<usize> {
    loop {
        at += match *bytes.get(at)? {
            b'\\' if has_escapes => 2,
            byte if byte != quote => 1,
            _ if bytes.get(at + 1) == Some(&quote) => 2,
            _ => return Some(at + 1),
        };
    }
}

/// A text between two equal tags such as `$a$`, or else the dollar sign alone.
fn dollar_quoted(text: &str) -> Option<usize> {
    let name = text.bytes().skip(1).take_while(|&byte| is_in_word(byte)).count();
    let is_parameter = text[1..].starts_with(|first: char| first.is_ascii_digit());
    match text.get(..name + 2).filter(|tag| tag.ends_with('$') && !is_parameter) {
        Some(tag) => text[tag.len()..].find(tag).map(|inside| inside + 2 * tag.len()),
        None => Some(1),
    }
}

/// Comments nest.
fn comment(bytes: &[u8]) -> Option<usize> {
    let (mut at, mut depth) = (2, 1_usize);
    while depth > 0 {
        (at, depth) = match bytes.get(at..at + 2)? {
            b"/*" => (at + 2, depth + 1),
            b"*/" => (at + 2, depth - 1),
            _ => (at + 1, depth),
        };
    }
    Some(at)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn only_semicolons_outside_quotes_and_comments_end_a_statement() {
        let script = "é ';''' ; ; /* ; /* ; */ ; */ E'\\';' \";\" -- ;\n; $a$;$$;$a$ $1$ a$$; b";
        let pieces: Vec<_> = split(script).iter().map(|piece| (piece.text, piece.offset)).collect();
        assert_eq!(pieces, [("é ';'''", 0), ("E'\\';' \";\"", 30), ("$a$;$$;$a$ $1$ a$$", 48), ("b", 68)]);
        assert!(is_complete("a; -- b"));
        assert!(["a", "a ';", "a; /* b", "$$;", ""].iter().all(|script| !is_complete(script)));
    }

    proptest! {
        #[test]
        fn a_piece_is_where_its_offset_says(script in r#"[aeé1;'"$\\/* \n-]{0,24}"#) {
            for piece in split(&script) {
                prop_assert!(script.chars().skip(piece.offset).collect::<String>().starts_with(piece.text));
            }
        }
    }
}
