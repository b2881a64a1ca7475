//! Warnings where the score of two texts misleads. The commands and Python share them.

mod punctuation;

pub use punctuation::of_number_punctuation;

/// Characters of a text that a warning quotes.
const QUOTED_CHARS: usize = 60;
/// Texts, or pairs of texts, that one task examines.
const TASK_TEXTS: usize = 1 << 10;

/// The start of a text, in quotes and with escapes.
#[must_use]
pub fn quoted(text: &str) -> String {
    let start: String = text.chars().take(QUOTED_CHARS).collect();
    format!("{start:?}")
}
