//! Marks for the cells whose text and type do not say everything about them. A writer warns of those that its format
//! loses.

use std::ops::BitOrAssign;

/// A fact about a cell that some format loses.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Mark {
    /// It is text in its file, and its type is inferred from that.
    Inferred,
    /// Its file gives it another type than text.
    Typed,
    /// R's `NA`.
    NotAvailable,
    EmptyText,
    LooksLikeFormula,
    NotFinite,
    /// An integer that f64 would round.
    LongInteger,
    /// A time of day, a duration, or a timestamp that is too fine or too far away for [`Scalar::Timestamp`](super::field::Scalar::Timestamp).
    OtherTime,
    Zoned,
    Bytes,
    /// A JSON string with half of a surrogate pair, which UTF-8 cannot hold. Its text is its JSON.
    Escaped,
    Uuid,
    Map,
    /// A list or an object.
    Nested,
    /// The stored form of a value whose meaning is not known here.
    Stored,
    Renamed,
    BeyondExcel,
    /// It comes with all that a workbook needs to show it again.
    FromSheet,
    FormulaResult,
    /// A formula without a result.
    Uncomputed,
    /// Such a formula that depends on more than its own row.
    Unmovable,
    /// A formula whose result may be a placeholder.
    Doubtful,
    Error,
    NumberFormat,
    LeadingZeros,
    /// A number of an `.xls` file, whose format the library does not give.
    UnreadFormat,
    Merged,
    HiddenColumn,
    /// Some cell of its column has a link.
    Link,
    /// Some cell of its column has a comment.
    Comment,
    /// Two texts of the column are the same number.
    Collision,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Marks(u32);

impl Marks {
    pub(crate) const fn has(self, mark: Mark) -> bool {
        self.0 >> mark as u32 & 1 == 1
    }

    pub(crate) const fn add_if(&mut self, condition: bool, mark: Mark) {
        self.0 |= (condition as u32) << mark as u32;
    }
}

impl BitOrAssign for Marks {
    fn bitor_assign(&mut self, other: Self) {
        self.0 |= other.0;
    }
}
