//! What keeps a row although its score with an earlier row reaches the threshold: it says something of its own.
//!
//! | compared by | the later row stays if | see |
//! |---|---|---|
//! | anything | the rows are chats that differ in one message, or in the number of their messages | `messages` |
//! | shingles | it has a passage of its own, and shares mainly what many rows have | `passages` |
//! | shingles | the first of several cells differs as such a message does | `messages` |
//! | terms | the cells of a column have other numbers or symbols, or two cells are swapped | `records` |
//! | terms | the cells of a column have other words, which are not just other spellings | `own_words` |
//! | terms | the table has a long column, and the score misses the threshold under one of two weightings | `weighting` |
//!
//! The conditions can keep thousands of rows that all reach the threshold with each other, such as chats with one
//! prompt. [`Wording::rarest_evidence`] spares a join their pairs.

mod messages;
mod own_words;
mod passages;
mod records;
mod weighting;
mod wordings;

pub(crate) use self::passages::Passages;
pub(crate) use self::records::Records;
pub(crate) use self::weighting::weighted_terms;
pub(crate) use self::wordings::Wordings;

/// The shingles of a row, as the conditions see them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Wording<'a> {
    /// Distinct, in the order of the text.
    pub columns: &'a [u32],
    /// The sets of its [messages](crate::text::shingles::messages).
    pub messages: &'a [u32],
}

/// How common a shingle of a text or of a message is.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Frequency {
    /// The distinct rows that have it. A row counts once for each of its messages that does.
    pub rows: u32,
    /// No message that has it has fewer shingles.
    pub shortest_message: u32,
}

/// Some positions among the columns of a row, and the sum of their frequencies.
#[derive(Debug, Default)]
pub(crate) struct Evidence {
    pub positions: Vec<usize>,
    pub rows: u64,
}

impl Evidence {
    fn new(positions: impl IntoIterator<Item = usize>, frequencies: &[Frequency]) -> Self {
        // A shingle of this row alone leads to no other.
        let positions = Vec::from_iter(positions.into_iter().filter(|&at| frequencies[at].rows > 1));
        Self { rows: positions.iter().map(|&at| u64::from(frequencies[at].rows)).sum(), positions }
    }
}

impl Wording<'_> {
    /// Whether both rows have as many messages, and each is like its counterpart.
    pub(crate) fn has_messages_like(self, other: Wording<'_>) -> bool {
        messages::are_alike(self.messages, other.messages)
    }

    /// Rare shingles, of which any row that this one can be dropped for has at least one. `None` if it is too short.
    ///
    /// The `frequencies` and the positions are those of its columns, followed by those of its messages.
    pub(crate) fn rarest_evidence(self, passages: Passages, frequencies: &[Frequency]) -> Option<Evidence> {
        let of_messages = messages::evidence(self.messages, self.columns.len(), frequencies);
        if of_messages.as_ref().is_some_and(|evidence| evidence.rows == 0) {
            return of_messages;
        }
        let of_passage = passages.evidence(&frequencies[..self.columns.len()]);
        of_messages.into_iter().chain(of_passage).min_by_key(|evidence| evidence.rows)
    }
}
