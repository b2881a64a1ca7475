//! Which rows of a corpus a search may return.

use crate::platform::bits::set_bits;
use crate::types::KernelError;

/// Rows of a word.
const WORD: usize = 32;

/// A set of rows of a corpus: one bit a row.
///
/// ```
/// let mut mask = tensor_kernels::RowMask::none(100);
/// mask.allow(7)?;
/// assert!(mask.allows(7) && !mask.allows(8));
/// # Ok::<(), tensor_kernels::KernelError>(())
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RowMask {
    rows: usize,
    /// Bit i of word w stands for row 32 w + i; bits behind the last row are 0.
    words: Vec<u32>,
}

impl RowMask {
    /// None of `rows` rows.
    #[must_use]
    pub fn none(rows: usize) -> Self {
        Self { rows, words: vec![0; rows.div_ceil(WORD)] }
    }

    /// The rows for which `allows` holds.
    #[must_use]
    pub fn from_fn(rows: usize, mut allows: impl FnMut(usize) -> bool) -> Self {
        let mut mask = Self::none(rows);
        for (word, first) in mask.words.iter_mut().zip((0..rows).step_by(WORD)) {
            *word =
                (0..WORD.min(rows - first)).fold(0, |word, bit| word | u32::from(allows(first + bit)) << bit);
        }
        mask
    }

    /// Those of the `allowed` rows that are below `rows`.
    pub(crate) fn of(rows: usize, allowed: impl Iterator<Item = usize>) -> Self {
        let mut mask = Self::none(rows);
        allowed.filter(|&row| row < rows).for_each(|row| mask.words[row / WORD] |= 1 << (row % WORD));
        mask
    }

    /// The rows of the set whose items pass. There is one item for each row of the corpus.
    pub(crate) fn filtered<T>(&self, items: &[T], mut passes: impl FnMut(&T) -> bool) -> Self {
        let of_word = |(&word, items): (&u32, &[T])| match items.first_chunk::<WORD>() {
            Some(items) if word == u32::MAX => {
                (0..WORD).fold(0, |kept, bit| kept | u32::from(passes(&items[bit])) << bit)
            }
            _ => (0..)
                .zip(items)
                .fold(0, |kept, (bit, item)| kept | u32::from(word >> bit & 1 == 1 && passes(item)) << bit),
        };
        Self { rows: self.rows, words: self.words.iter().zip(items.chunks(WORD)).map(of_word).collect() }
    }

    /// The rows that are in both sets, which are of one corpus.
    pub(crate) fn and(&self, other: &Self) -> Self {
        Self { rows: self.rows, words: self.words.iter().zip(&other.words).map(|(a, b)| a & b).collect() }
    }

    /// The rows that are not in the set, in ascending order.
    pub(crate) fn forbidden(&self) -> impl Iterator<Item = usize> {
        let of_word = |(index, &word): (usize, &u32)| set_bits(!word).map(move |bit| index * WORD + bit);
        self.words.iter().enumerate().flat_map(of_word).take_while(|&row| row < self.rows)
    }

    /// Adds a row.
    ///
    /// # Errors
    /// [`KernelError::NoSuchRow`].
    pub fn allow(&mut self, row: usize) -> Result<(), KernelError> {
        if row >= self.rows {
            return Err(KernelError::NoSuchRow { row, rows: self.rows });
        }
        self.words[row / WORD] |= 1 << (row % WORD);
        Ok(())
    }

    /// Removes a row, which must be below [`rows`](Self::rows).
    pub(crate) fn forbid(&mut self, row: usize) {
        self.words[row / WORD] &= !(1 << (row % WORD));
    }

    /// Number of rows of the corpus.
    #[must_use]
    pub const fn rows(&self) -> usize {
        self.rows
    }

    /// Whether the row is there and in the set.
    #[must_use]
    pub fn allows(&self, row: usize) -> bool {
        self.words.get(row / WORD).is_some_and(|word| word >> (row % WORD) & 1 == 1)
    }

    /// Number of rows in the set.
    pub(crate) fn count(&self) -> usize {
        self.words.iter().map(|word| word.count_ones() as usize).sum()
    }

    /// The rows in the set, in ascending order.
    pub(crate) fn to_rows(&self) -> Vec<u32> {
        let mut rows = Vec::new();
        for (index, &word) in self.words.iter().enumerate().filter(|(_, word)| **word != 0) {
            let first = (index * WORD) as u32;
            if word == u32::MAX {
                rows.extend(first..first + WORD as u32);
            } else {
                rows.extend(set_bits(word).map(|bit| first + bit as u32));
            }
        }
        rows
    }

    /// The bits of rows 32 `word`, 32 `word` + 1, …
    pub(crate) fn word(&self, word: usize) -> u32 {
        self.words[word]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_sees_each_row_of_the_set_once_and_in_order() {
        let mask = RowMask::from_fn(100, |row| row != 40);
        let mut seen = Vec::new();
        let even = mask.filtered(&(0..100).collect::<Vec<_>>(), |&row| {
            seen.push(row);
            row % 2 == 0
        });
        assert_eq!((seen, even), (mask.to_rows(), RowMask::from_fn(100, |row| row != 40 && row % 2 == 0)));
    }

    #[test]
    fn holds_the_rows_it_was_given_and_no_others() {
        for rows in [0, 1, 31, 32, 33, 100] {
            let mut mask = RowMask::from_fn(rows, |row| row % 3 == 0);
            assert!((0..rows + 40).all(|row| mask.allows(row) == (row < rows && row % 3 == 0)), "{rows}");
            assert_eq!(mask.allow(rows), Err(KernelError::NoSuchRow { row: rows, rows }));
            for row in 0..rows {
                mask.allow(row).unwrap();
            }
            assert!((0..rows + 40).all(|row| mask.allows(row) == (row < rows)), "{rows}");
        }
    }
}
