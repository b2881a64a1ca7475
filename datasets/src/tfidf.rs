//! Turns texts into TF-IDF rows, whose cosine says how alike two texts are.

use std::borrow::Cow;
use std::io;

use foldhash::{HashMap, HashSet};
use tensor_kernels::{KernelError, SparseBatch};

use crate::files::{Meter, check_memory};
use crate::numbers::for_each_number;
use crate::words::{fold, for_each_item, for_each_word, without_accents};

/// What is counted in a text. A word is a run of letters and digits with their marks, case-folded and normalised.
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
    /// A text whose words are not counted, such as [`ENGLISH_STOP_WORDS`](crate::ENGLISH_STOP_WORDS).
    pub stop_words: String,
    /// Each row is made of one consecutive text for each weight, whose terms count this many times. From 0.001 to
    /// 1,000.
    pub weights: Vec<f32>,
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
        }
    }

    fn check_weights(&self, texts: usize) -> io::Result<()> {
        let problem = match self.weights.iter().find(|weight| !(0.001..=1_000.0).contains(*weight)) {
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

/// Three characters of 21 bits each, which are found faster than a string.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Trigram(u64);

impl Trigram {
    fn for_each(word: &str, mut visit: impl FnMut(Self)) {
        let mut last = u64::from(' ');
        for (at, c) in word.chars().chain([' ']).enumerate() {
            last = (last << 21 | u64::from(c)) & (u64::MAX >> 1);
            if at > 0 {
                visit(Self(last));
            }
        }
    }

    fn text(self) -> String {
        [42, 21, 0]
            .into_iter()
            .filter_map(|shift| char::from_u32((self.0 >> shift) as u32 & 0x1f_ffff))
            .collect()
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
    let (mut vocabulary, options) = (Vocabulary::default(), TermOptions::new(terms));
    let mut count = |texts: &&[T]| {
        let mut rows = Counts::default();
        texts.iter().for_each(|text| vocabulary.count(&[text.as_ref()], &options, &mut rows));
        rows
    };
    let counted = lists.iter().map(&mut count).collect();
    vocabulary.weigh(counted, terms)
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
        let (mut vocabulary, mut counted, mut meter) = (Vocabulary::default(), Vec::new(), Meter::default());
        for_each_word(&fold(&options.prepare(&options.stop_words)), |word| {
            vocabulary.stop_words.insert(word.into());
        });
        let mut cells = Vec::new();
        for texts in lists {
            options.check_weights(texts.len())?;
            let mut rows = Counts::default();
            check_memory(texts.len() as u64 * 8)?;
            rows.indptr.reserve_exact(texts.len());
            for row in texts.chunks(options.weights.len()) {
                cells.clear();
                cells.extend(row.iter().map(AsRef::as_ref));
                // A byte gives about one term at most, and any term may be new.
                let (most, known) =
                    (cells.iter().map(|cell| cell.len() + 1).sum::<usize>(), vocabulary.columns.len());
                if rows.indices.len() + most > rows.indices.capacity() {
                    check_memory(16 * (rows.indices.len() + most) as u64)?;
                    rows.indices.reserve(most);
                    rows.values.reserve(most);
                }
                if known + most > vocabulary.columns.capacity() {
                    check_memory(192 * (known + most.min(1 << 20)) as u64)?;
                    vocabulary.columns.reserve(most.min(1 << 20));
                }
                vocabulary.count(&cells, options, &mut rows);
                meter.add(48 * (vocabulary.columns.len() - known))?;
            }
            counted.push(rows);
        }
        check_memory(24 * vocabulary.columns.len() as u64)?;
        let rows = vocabulary.weigh(counted, options.terms).map_err(io::Error::other)?;
        let mut terms = vec![Box::default(); vocabulary.columns.len()];
        vocabulary.columns.into_iter().for_each(|(term, column)| terms[column as usize] = term);
        Ok(Self { rows, terms })
    }
}

#[derive(Default)]
struct Vocabulary {
    columns: HashMap<Box<str>, u32>,
    /// The same columns, for trigrams.
    trigrams: HashMap<Trigram, u32>,
    /// For each column, the number of texts that have it.
    frequencies: Vec<usize>,
    stop_words: HashSet<Box<str>>,
    /// The terms of the current row: their columns in the high half, and the bits of their weights in the low half.
    found: Vec<u64>,
}

impl Vocabulary {
    fn count(&mut self, cells: &[&str], options: &TermOptions, rows: &mut Counts) {
        let Self { columns, trigrams, frequencies, stop_words, found } = self;
        let mut column = |term: &str| {
            columns.get(term).copied().unwrap_or_else(|| {
                // Beyond this, `SparseBatch::new` refuses the column.
                let column = u32::try_from(columns.len()).unwrap_or(u32::MAX);
                columns.insert(term.into(), column);
                frequencies.push(0);
                column
            })
        };
        found.clear();
        for (cell, weight) in cells.iter().zip(&options.weights) {
            let mut add = |column: u32| found.push(u64::from(column) << 32 | u64::from(weight.to_bits()));
            if options.terms == Terms::Items {
                for_each_item(&options.prepare(cell), |item| add(column(item)));
                continue;
            }
            let text = fold(&options.prepare(cell));
            for_each_word(&text, |word| match options.terms {
                _ if stop_words.contains(word) => {}
                Terms::Words => add(column(word)),
                _ => Trigram::for_each(word, |key| {
                    add(*trigrams.entry(key).or_insert_with(|| column(&key.text())))
                }),
            });
            if options.whole_numbers {
                for_each_number(&text, options.terms == Terms::Trigrams, |number| add(column(number)));
            }
        }
        found.sort_unstable();
        for repeats in found.chunk_by(|a, b| a >> 32 == b >> 32) {
            let (column, weights) = (
                (repeats[0] >> 32) as u32,
                repeats.iter().map(|&term| f64::from(f32::from_bits(term as u32))),
            );
            frequencies[column as usize] += 1;
            rows.indices.push(column);
            rows.values.push(if options.terms == Terms::Items { 1.0 } else { weights.sum::<f64>() as f32 });
        }
        rows.indptr.push(rows.indices.len());
    }

    fn weigh(&self, counted: Vec<Counts>, terms: Terms) -> Result<Vec<SparseBatch<'static>>, KernelError> {
        let texts: usize = counted.iter().map(|rows| rows.indptr.len() - 1).sum();
        let idf = |&df: &usize| 1.0 + libm::log((1 + texts) as f64 / (1 + df) as f64);
        let weights: Vec<f64> = self.frequencies.iter().map(idf).collect();
        let dim = u32::try_from(weights.len().max(1)).unwrap_or(u32::MAX);
        let batch = |mut rows: Counts| {
            if terms != Terms::Items {
                rows.weigh(&weights);
            }
            SparseBatch::new(dim, rows.indptr, rows.indices, rows.values)
        };
        counted.into_iter().map(batch).collect()
    }
}

/// How often each term occurs in each text, as CSR arrays.
struct Counts {
    indptr: Vec<usize>,
    indices: Vec<u32>,
    values: Vec<f32>,
}

impl Default for Counts {
    fn default() -> Self {
        Self { indptr: vec![0], indices: Vec::new(), values: Vec::new() }
    }
}

impl Counts {
    fn weigh(&mut self, weights: &[f64]) {
        let Self { indptr, indices, values } = self;
        let weighted = |count: f32, column: u32| f64::from(count) * weights[column as usize];
        for ends in indptr.windows(2) {
            let (columns, values) = (&indices[ends[0]..ends[1]], &mut values[ends[0]..ends[1]]);
            let row = values.iter().zip(columns).map(|(&count, &column)| weighted(count, column));
            let norm = row.map(|value| value * value).sum::<f64>().sqrt();
            for (value, &column) in values.iter_mut().zip(columns) {
                *value = (weighted(*value, column) / norm) as f32;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn terms_of(text: &str, terms: Terms) -> Vec<String> {
        TextRows::new(&[&[text]], terms, false).unwrap().terms.into_iter().map(String::from).collect()
    }

    #[test]
    fn terms_ignore_case_and_punctuation() {
        assert_eq!(terms_of("Öl-AG, 3", Terms::Words), ["öl", "ag", "3"]);
        assert_eq!(terms_of("Öl-AG, 3", Terms::Trigrams), [" öl", "öl ", " ag", "ag ", " 3 "]);
        assert_eq!(terms_of("Mu\u{308}ller", Terms::Words), ["müller"]);
        assert_eq!(terms_of("東京都", Terms::Trigrams), [" 東京", "東京都", "京都 "]);
    }

    #[test]
    fn weights_come_from_all_lists() {
        let rows = tfidf(&[&["red red fox", "?"], &["fox"]], Terms::Words).unwrap();
        let (red, fox) = (2.0 * (1.0 + 2f64.ln()), 1.0 + (4f64 / 3.0).ln());
        let expected = [red, fox].map(|weight| (weight / red.hypot(fox)) as f32);
        assert_eq!(rows[0].row(0), (&[0, 1][..], &expected[..]));
        assert!(rows[0].row(1).0.is_empty());
        assert_eq!((rows[1].dim(), rows[1].row(0)), (2, (&[1][..], &[1.0][..])));
    }

    #[test]
    fn a_weight_repeats_its_cell_and_stop_words_do_not_count() {
        let options = TermOptions {
            weights: vec![2.0, 1.0],
            stop_words: "THE, of".into(),
            ..TermOptions::new(Terms::Words)
        };
        let weighted =
            TextRows::with_options(&[&["the red fox", "fox of Oslo", "", "Oslo"]], &options).unwrap().rows;
        let repeated = tfidf(&[&["red fox red fox fox Oslo", "Oslo"]], Terms::Words).unwrap();
        (0..2).for_each(|row| assert_eq!(weighted[0].row(row), repeated[0].row(row)));
    }

    #[test]
    fn texts_without_words_are_empty_rows() {
        let rows = tfidf(&[&["", "--"]], Terms::Trigrams).unwrap();
        assert_eq!((rows[0].rows(), rows[0].nnz()), (2, 0));
    }
}
