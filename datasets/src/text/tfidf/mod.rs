//! Turns texts into TF-IDF rows, whose cosine says how alike two texts are.
//!
//! [`fit`] takes the texts in [`rounds`] of tasks. Each task has a [`counter`], which looks terms up in the
//! [`vocabulary`] and adds up their [`occurrences`]. The [`counts`] are weighted once all are known.
//! A [`vectorizer`] keeps the weights for later texts, and [`long_columns`] chooses those of a table's columns.

mod counter;
mod counts;
mod fit;
mod long_columns;
mod occurrences;
mod rounds;
#[cfg(test)]
mod tests;
mod vectorizer;
mod vocabulary;

use std::borrow::Cow;
use std::io;

use tensor_kernels::{Control, KernelError, SparseBatch, Threads};

use self::fit::Fit;
pub use self::long_columns::default_weights;
use self::rounds::Cells;
pub use self::vectorizer::Vectorizer;
use crate::memory::check_memory;
use crate::text::words::without_accents;

/// What a term takes while it is spelled out: a place in two lists, and a small allocation.
const SPELLED_TERM_BYTES: u64 = 64;
/// The least weight of a column.
const MIN_WEIGHT: f32 = 0.001;

/// What is counted in a text. A word is a run of letters and digits with their marks, case-folded and normalised, or a
/// symbol such as `<`, `€` or an emoji.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub enum Terms {
    /// Every three consecutive characters of each word, with a space before and after it. Tolerates misspellings.
    #[default]
    Trigrams,
    /// Whole words, for longer texts.
    Words,
    /// The items of a list of tags or ids, exactly as they are written. Each weighs 1, so a row is a set.
    Items,
}

/// How [`TextRows::with_options`] reads texts.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct TermOptions {
    /// What is counted.
    pub terms: Terms,
    /// Whether `é` counts as `e`.
    pub fold_accents: bool,
    /// Whether a number with a sign or with several parts is one more term, so that `1.5` differs from `5.1`.
    pub whole_numbers: bool,
    /// A text whose words are not counted, such as [`ENGLISH_STOP_WORDS`](crate::text::ENGLISH_STOP_WORDS).
    pub stop_words: String,
    /// Each row is made of one consecutive text for each weight, whose terms count this many times. From 0.001 to
    /// 1,000.
    pub weights: Vec<f32>,
    /// The most threads to use. The result does not depend on it. A call from a thread of Rayon stays on that thread.
    pub threads: Threads,
}

impl TermOptions {
    /// The options of [`tfidf`].
    #[must_use]
    pub fn new(terms: Terms) -> Self {
        Self {
            terms,
            fold_accents: false,
            whole_numbers: true,
            stop_words: String::new(),
            weights: vec![1.0],
            threads: Threads::Auto,
        }
    }

    fn check_weights(&self, texts: usize) -> io::Result<()> {
        let problem = match self.weights.iter().find(|weight| !(MIN_WEIGHT..=1_000.0).contains(*weight)) {
            Some(weight) => format!("got the weight {weight}, expected 0.001 to 1000"),
            None if texts.checked_rem(self.weights.len()) == Some(0) => return Ok(()),
            None => format!("got {} weights, expected one for each text of a row", self.weights.len()),
        };
        Err(io::Error::new(io::ErrorKind::InvalidInput, problem))
    }

    fn prepare<'a>(&self, text: &'a str) -> Cow<'a, str> {
        if self.fold_accents && !text.is_ascii() { without_accents(text).into() } else { text.into() }
    }
}

/// One matrix for each list of texts, with a row for each text. All lists share the columns and their weights.
///
/// A term that occurs `count` times in a text, and in `df` of all `n` texts, weighs
/// `count × (1 + ln((1 + n) / (1 + df)))`, as in scikit-learn. Rows have unit length, except that a text without
/// a word gives an empty row. Columns are numbered by first occurrence. The result is the same on every machine.
///
/// A number with a sign or with several parts is one more term, so `1.5 mg` differs from `5.1 mg`.
///
/// Long lists use all cores; [`TermOptions::threads`] limits that.
///
/// ```
/// use tensor_datasets::{Terms, tfidf};
/// let rows = tfidf(&[&["Acme, Inc.", "Globex"], &["ACME INC"]], Terms::Trigrams)?;
/// assert_eq!(rows[0].row(0), rows[1].row(0));
/// # Ok::<(), tensor_kernels::KernelError>(())
/// ```
///
/// # Errors
/// More rows or values than a [`SparseBatch`] holds.
pub fn tfidf<T: AsRef<str>>(lists: &[&[T]], terms: Terms) -> Result<Vec<SparseBatch<'static>>, KernelError> {
    let lists = lists.iter().map(|texts| Cells::new(texts)).collect();
    Fit::new::<KernelError>(lists, &TermOptions::new(terms), &|_| Ok(()), &Control::new())?.take_rows(0)
}

/// Texts as sparse rows, and what their columns mean.
#[derive(Debug)]
#[non_exhaustive]
pub struct TextRows {
    /// One matrix for each list of texts.
    pub rows: Vec<SparseBatch<'static>>,
    /// The term of each column.
    pub terms: Vec<Box<str>>,
}

impl TextRows {
    /// As [`tfidf`], but refuses texts whose rows do not fit in memory. With `fold_accents`, `é` counts as `e`.
    pub fn new<T: AsRef<str>>(lists: &[&[T]], terms: Terms, fold_accents: bool) -> io::Result<Self> {
        Self::with_options(lists, &TermOptions { fold_accents, ..TermOptions::new(terms) })
    }

    /// As [`new`](Self::new), with weights or stop words. Weights that do not fit give [`io::ErrorKind::InvalidInput`].
    pub fn with_options<T: AsRef<str>>(lists: &[&[T]], options: &TermOptions) -> io::Result<Self> {
        Self::with_control(lists, options, &Control::new())
    }

    /// As [`with_options`](Self::with_options), with progress and cancellation.
    #[doc(hidden)]
    pub fn with_control<T: AsRef<str>>(
        lists: &[&[T]],
        options: &TermOptions,
        control: &Control,
    ) -> io::Result<Self> {
        for texts in lists {
            options.check_weights(texts.len())?;
        }
        Self::of_cells(lists.iter().map(|texts| Cells::new(texts)).collect(), options, control)
    }

    fn of_cells(lists: Vec<Cells<'_>>, options: &TermOptions, control: &Control) -> io::Result<Self> {
        let mut fit = Fit::checked(lists, options, control)?;
        let rows = fit.take_rows(0).map_err(io::Error::other)?;

        let vocabulary = fit.analyzer.vocabulary;
        check_memory(SPELLED_TERM_BYTES * vocabulary.len() as u64)?;
        Ok(Self { rows, terms: vocabulary.into_texts(&fit.workers) })
    }
}
