//! The numbers in a text that its words alone would confuse: `1.5` with `5.1`, and `-100` with `100`.

use crate::text::words::is_numeric;

/// The most characters between two parts of one number, as in `(555) 1234` or `2 x 4`.
const MAX_GAP: usize = 3;

/// Calls `visit` with each number of a folded text that has a sign or several parts, in one spelling. That keeps the
/// sign and the order of the parts, and tells a decimal from a fraction. Other separators are alike: `555-1234` is
/// `555 1234`.
///
/// With `by_trigrams`, it also visits plain numbers that their trigrams do not identify, such as `1000100` and
/// `1001000`.
pub(crate) fn for_each_number(text: &str, by_trigrams: bool, mut visit: impl FnMut(&str)) {
    let mut end = 0;
    let mut number = String::new();
    while let Some(start) = text[end..].find(is_numeric).map(|offset| end + offset) {
        let first = digits(&text[start..]);
        end = start + first.len();

        let is_plain = prefix(&text[..start]).is_empty() && gap(&text[end..]).is_none();
        if !is_plain || (by_trigrams && repeats_a_pair(first)) {
            end = spell(text, start, &mut number);
            visit(&number);
        }
    }
}

/// Visits the negative ones of [`for_each_number`]. A minus sign always begins a number, so the others are not read.
pub(crate) fn for_each_negative_number(text: &str, mut visit: impl FnMut(&str)) {
    let mut at = 0;
    let mut number = String::new();
    while let Some(offset) = memchr::memchr(b'-', &text.as_bytes()[at..]) {
        let rest = text[at + offset..].trim_start_matches(['-', '$', '.']);
        at = text.len() - rest.len();
        if rest.starts_with(is_numeric) && prefix(&text[..at]).starts_with('-') {
            at = spell(text, at, &mut number);
            visit(&number);
        }
    }
}

/// Replaces `number` with the spelling of the one whose first digit is at `start`, and returns where that ends.
fn spell(text: &str, start: usize, number: &mut String) -> usize {
    let first = digits(&text[start..]);
    number.clear();
    // No word or trigram has an equals sign beside a digit.
    number.extend(["=", prefix(&text[..start]), first]);

    let mut end = start + first.len();
    let mut previous = "";
    while let Some(between) = gap(&text[end..]) {
        let part = digits(&text[end + between.len()..]);
        end += between.len() + part.len();
        // Dates and phone numbers repeat their separator.
        let repeats = between == previous || gap(&text[end..]) == Some(between);
        let separator = match between {
            "." | "," if !repeats => ".",
            "/" if !repeats => "/",
            _ => " ",
        };
        number.extend([separator, part]);
        previous = between;
    }
    end
}

/// Calls `visit` with each value in a folded text: `-1.5` is one, and a date is three. Without `whole_numbers`, each run
/// of digits is one.
pub(crate) fn for_each_value(text: &str, whole_numbers: bool, mut visit: impl FnMut(&str)) {
    let mut end = 0;
    let mut number = String::new();
    while let Some(start) = text[end..].find(is_numeric).map(|offset| end + offset) {
        if whole_numbers {
            end = spell(text, start, &mut number);
            number.trim_start_matches('=').split(' ').for_each(&mut visit);
        } else {
            end = start + digits(&text[start..]).len();
            visit(&text[start..end]);
        }
    }
}

/// Whether both texts have numbers, and not the same ones with the same signs in the same order.
pub(crate) fn have_other_numbers(a: &str, b: &str) -> bool {
    fn numbers(text: &str) -> impl Iterator<Item = (&str, &str)> {
        let mut end = 0;
        std::iter::from_fn(move || {
            let start = end + text[end..].find(is_numeric)?;
            end = start + digits(&text[start..]).len();
            Some((prefix(&text[..start]), &text[start..end]))
        })
    }
    a != b && [a, b].iter().all(|text| text.contains(is_numeric)) && numbers(a).ne(numbers(b))
}

fn digits(text: &str) -> &str {
    &text[..text.find(|c| !is_numeric(c)).unwrap_or(text.len())]
}

/// The sign and the bare decimal point that end the text before a number. After a word they are punctuation.
fn prefix(before: &str) -> &'static str {
    let stands_alone = |rest: &str| {
        rest.is_empty() || rest.ends_with(|c: char| c.is_whitespace() || "([:=<>~,;/$".contains(c))
    };
    if !before.ends_with(['-', '.', '$']) {
        return "";
    }
    let forms = [("-.", "-0."), ("-$", "-"), ("-", "-"), (".", "0.")];
    forms
        .into_iter()
        .find(|(written, _)| before.strip_suffix(written).is_some_and(stands_alone))
        .map_or("", |(_, prefix)| prefix)
}

/// The separator at the start of a text, if another part of the same number follows it.
fn gap(text: &str) -> Option<&str> {
    let length = text.find(|c| !matches!(c, ' ' | '-' | '.' | ',' | '/' | ':' | '(' | ')' | '_' | 'x'))?;
    let (gap, rest) = text.split_at(length);
    let begins_another = gap.starts_with(", ") || (length > 1 && !prefix(gap).is_empty());
    (length <= MAX_GAP && rest.starts_with(is_numeric) && !begins_another).then_some(gap)
}

/// Two different numbers can have the same trigrams only if pairs of digits recur in them at least twice.
fn repeats_a_pair(digits: &str) -> bool {
    let pair = |pair: &[u8]| 1_u128 << (pair[0] % 16 % 10 * 10 + pair[1] % 16 % 10);
    digits.len() >= 6
        && (digits.as_bytes().windows(2).map(pair).fold(0, |all, bit| all | bit).count_ones() as usize)
            < digits.len() - 2
}

#[cfg(test)]
mod tests {
    use crate::text::{Terms, tfidf};

    fn are_equal(a: &str, b: &str, terms: Terms) -> bool {
        let rows = tfidf(&[&[a, b]], terms).unwrap().remove(0);
        rows.row(0) == rows.row(1)
    }

    #[test]
    fn a_number_keeps_its_sign_and_the_order_of_its_parts() {
        for (a, b) in [
            ("1.5 mg", "5.1 mg"),
            ("-100", "100"),
            ("at −4", "at 4"),
            ("-$5", "$5"),
            ("3 -4", "3 4"),
            (".5 l", "5 l"),
            ("1/2 inch", "1.2 inch"),
            ("2 x 4", "4 x 2"),
            ("2024-03-04", "2024-04-03"),
            ("v1.1.2.1", "v1.2.1.1"),
            ("1000100", "1001000"),
            ("١.٥", "٥.١"),
        ] {
            assert!(!are_equal(a, b, Terms::Trigrams) && !are_equal(a, b, Terms::Words), "{a} and {b}");
        }
    }

    #[test]
    fn other_punctuation_is_still_ignored() {
        for (a, b) in [
            ("555-1234", "555 1234"),
            ("(212) 555-1234", "212.555.1234"),
            ("2024/03/04", "2024-03-04"),
            ("1,5 l", "1.5 l"),
            ("COVID-19", "covid 19"),
            ("No.5 - two bottles", "no 5 two bottles"),
        ] {
            assert!(are_equal(a, b, Terms::Trigrams), "{a} and {b}");
        }
    }

    #[test]
    fn no_two_plain_numbers_have_the_same_row() {
        let texts: Vec<String> = (1..=9)
            .flat_map(|digits| (0..1 << digits).map(move |bits| format!("{bits:0digits$b}")))
            .collect();
        let rows = tfidf(&[&texts], Terms::Trigrams).unwrap().remove(0);
        let distinct: std::collections::HashSet<_> =
            (0..rows.rows()).map(|row| format!("{:?}", rows.row(row))).collect();
        assert_eq!(distinct.len(), texts.len());
    }
}
