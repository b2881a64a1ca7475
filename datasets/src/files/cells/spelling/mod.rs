//! The one spelling of typed values in texts and blocks, so that a value's storage does not decide what it matches.
//!
//! Every format and Python's data frames come through [`CellType::spell`]. `docs/reference/datasets.md` has the table
//! of spellings. Ids and stored values have [their own](super::id_spelling).

mod nested;
mod number;
mod time;

use super::field::{Field, Scalar};
use super::marks::Mark;
use crate::text::json_text;

/// The type of a cell or a column, as far as its spelling depends on it.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum CellType {
    #[default]
    Missing,
    /// Also a column of several types.
    Text,
    Boolean,
    /// Zeros fill its fraction to `scale` digits. Only a decimal has a scale above 0.
    Number {
        scale: usize,
    },
    /// A date, a timestamp, a time of day or a duration.
    Time,
    /// A list or an object, as JSON.
    Nested,
}

impl CellType {
    /// An integer or a float.
    pub const NUMBER: Self = Self::Number { scale: 0 };

    /// The type of a decimal that is written with all its digits.
    #[must_use]
    pub fn of_decimal(text: &str) -> Self {
        Self::Number { scale: number::scale(text) }
    }

    /// The type of a column that has cells of both types.
    #[must_use]
    pub fn join(self, other: Self) -> Self {
        match (self, other) {
            (Self::Missing, only) | (only, Self::Missing) => only,
            (Self::Number { scale }, Self::Number { scale: other }) => {
                Self::Number { scale: scale.max(other) }
            }
            _ if self == other => self,
            _ => Self::Text,
        }
    }

    /// Gives a value of this type its spelling. Any other text stays as it is.
    pub fn spell(self, text: &mut String) {
        match self {
            Self::Number { scale } => number::spell(text, scale),
            Self::Time => time::spell(text),
            Self::Boolean if matches!(&**text, "True" | "TRUE" | "False" | "FALSE") => {
                text.make_ascii_lowercase()
            }
            Self::Nested if json_text::is_nested(text) => *text = nested::canonical(text),
            Self::Text if is_chat(text) => *text = nested::canonical(text),
            Self::Boolean | Self::Nested | Self::Text | Self::Missing => {}
        }
    }

    /// The type that this column takes when it is compared with the `other` table's, if that can change its cells.
    ///
    /// CSV has no types, JSON no dates and Excel no decimals, so a copy in such a format needs the original's help.
    #[must_use]
    pub fn beside(self, other: Self) -> Option<Self> {
        match (self, other) {
            (Self::Text, Self::Boolean | Self::Number { .. } | Self::Time | Self::Nested) => Some(other),
            (Self::Number { scale: scale @ 1.. }, Self::Number { scale: other }) => {
                Some(Self::Number { scale: scale.min(other) })
            }
            _ => None,
        }
    }

    /// Spells a cell of this column for a comparison with the `other` table's column.
    pub fn align(self, other: Self, cell: &mut String) {
        let Some(shared) = self.beside(other) else { return };
        if self != Self::Text || !number::is_ambiguous(cell) {
            shared.spell(cell);
        }
    }
}

impl Field {
    /// Gives the cell the text that is compared, and returns its type.
    #[inline]
    pub(crate) fn spell(&mut self) -> CellType {
        let Some(text) = &mut self.text else { return CellType::Missing };
        let is_nested = match self.kind.scalar {
            _ if self.kind.is_list => true,
            Scalar::Json => text.starts_with(['[', '{']),
            _ => is_chat(text),
        };
        if is_nested {
            *text = nested::canonical(text);
            return CellType::Nested;
        }
        if self.marks.has(Mark::Escaped) {
            *text = json_text::unescape(text).into_owned();
        }
        spell_scalar(text, self.kind.scalar, self.marks.has(Mark::OtherTime))
    }

    /// Takes the text out of the cell. That of a null is empty.
    #[inline]
    pub(crate) fn take_text(&mut self, trims: bool) -> String {
        match self.text.take().unwrap_or_default() {
            text if trims && text.trim().len() < text.len() => text.trim().to_owned(),
            text => text,
        }
    }
}

/// Whether a string holds a JSON list of objects or of strings, as `json.dumps` makes of a chat.
#[inline]
fn is_chat(text: &str) -> bool {
    text.strip_prefix('[').is_some_and(|items| items.trim_ascii_start().starts_with(['{', '"']))
        && json_text::is_nested(text)
}

#[inline]
fn spell_scalar(text: &mut String, scalar: Scalar, is_other_time: bool) -> CellType {
    let cell_type = match scalar {
        Scalar::Text if !is_other_time => return CellType::Text,
        Scalar::Null => return CellType::Missing,
        Scalar::Boolean => return CellType::Boolean,
        Scalar::Integer if text != "-0" => return CellType::NUMBER,
        Scalar::Json => CellType::of_decimal(text),
        // JSON tells a decimal from a float only by zeros that no float is printed with.
        Scalar::Double if text.ends_with('0') && !text.ends_with(".0") && !text.contains(['e', 'E']) => {
            CellType::of_decimal(text)
        }
        Scalar::Integer | Scalar::Single | Scalar::Double => CellType::NUMBER,
        Scalar::Text | Scalar::Date | Scalar::Timestamp | Scalar::UtcTimestamp => CellType::Time,
    };
    cell_type.spell(text);
    cell_type
}
