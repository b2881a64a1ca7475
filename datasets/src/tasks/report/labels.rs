//! The rows as a report shows them.

use foldhash::HashSet;

/// The characters that a page shows of a row.
pub const LABEL_CHARS: usize = 300;
/// Of a longer text, a page shows the start and a passage that its partner lacks. That is sought in so many characters.
const SEARCHED_CHARS: u16 = u16::MAX;
/// The words of such a passage, and those that are shown before it.
const PASSAGE_WORDS: usize = 3;
const CONTEXT_WORDS: usize = 4;

/// The id of a row or else its number, and its content. It may still have to be [`shortened`].
#[must_use]
pub fn label(number: usize, id: Option<&str>, content: &str) -> String {
    let name = id.map_or_else(|| format!("row {number}"), str::to_owned);
    if content.is_empty() { name } else { format!("{name}: {content:.0$}", usize::from(SEARCHED_CHARS)) }
}

/// The same for a row of an older corpus, which has this label there.
#[must_use]
pub fn older_label(label: &str) -> String {
    format!("older corpus, {label}")
}

/// The same for a test item.
#[must_use]
pub fn item_label(number: usize, id: Option<&str>, content: &str) -> String {
    label(number, Some(id.unwrap_or(&format!("item {number}"))), content)
}

/// The start of a label.
#[must_use]
pub fn shortened(label: &str) -> String {
    let start = format!("{label:.LABEL_CHARS$}");
    if start.len() < label.len() { start + "…" } else { start }
}

/// The same, followed by the first passage that the `other` label lacks if that comes later. Near copies often begin alike.
pub(super) fn shortened_beside(label: &str, other: &str) -> String {
    let start = shortened(label);
    let Some((shown_bytes, _)) = label.char_indices().nth(LABEL_CHARS) else { return start };
    let shown_words = label[..shown_bytes].split_whitespace().count().saturating_sub(PASSAGE_WORDS);

    let [words, other_words] = [label, other].map(|label| Vec::from_iter(label.split_whitespace()));
    let shared = HashSet::from_iter(other_words.windows(PASSAGE_WORDS));
    // The first words name the row.
    let mut passages = words.windows(PASSAGE_WORDS).enumerate().skip(CONTEXT_WORDS);
    match passages.find(|(_, passage)| !shared.contains(passage)) {
        Some((at, _)) if at >= shown_words => {
            format!("{start} [differs here:] …{}", shortened(&words[at - CONTEXT_WORDS..].join(" ")))
        }
        _ => start,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_near_copies_show_where_they_differ() {
        let text = |price| {
            format!("{} the price is {price} euros {}", "alpha beta ".repeat(99), "omega ".repeat(99))
        };
        let [cheap, dear] = [(0, "five"), (1, "nine")].map(|(row, price)| label(row, None, &text(price)));

        assert!(shortened_beside(&cheap, &dear).contains("the price is five euros"));
        assert!(shortened_beside(&dear, &cheap).contains("the price is nine euros"));
        assert_eq!(shortened_beside(&cheap, &label(2, None, &text("five"))), shortened(&cheap));
        assert_eq!(shortened(&cheap).chars().count(), LABEL_CHARS + 1);
        assert_eq!(shortened_beside("row 0: short", &dear), "row 0: short");
    }
}
