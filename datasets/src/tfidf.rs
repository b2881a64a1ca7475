//! Turns texts into TF-IDF rows, whose cosine says how alike two texts are.

use std::io;

use foldhash::HashMap;
use tensor_kernels::{KernelError, SparseBatch};

use crate::files::{Meter, check_memory};
use crate::words::{for_each_item, for_each_word, without_accents};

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
    let mut vocabulary = Vocabulary::default();
    let mut count = |texts: &&[T]| {
        let mut rows = Counts::default();
        texts.iter().for_each(|text| vocabulary.count(text.as_ref(), terms, &mut rows));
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
        let (mut vocabulary, mut counted, mut meter) = (Vocabulary::default(), Vec::new(), Meter::default());
        for texts in lists {
            let mut rows = Counts::default();
            check_memory(texts.len() as u64 * 8)?;
            rows.indptr.reserve_exact(texts.len());
            for text in texts.iter().map(AsRef::as_ref) {
                // A byte gives about one term at most, and any term may be new.
                let (most, known) = (text.len() + 1, vocabulary.columns.len());
                if rows.indices.len() + most > rows.indices.capacity() {
                    check_memory(16 * (rows.indices.len() + most) as u64)?;
                    rows.indices.reserve(most);
                    rows.values.reserve(most);
                }
                if known + most > vocabulary.columns.capacity() {
                    check_memory(192 * (known + most.min(1 << 20)) as u64)?;
                    vocabulary.columns.reserve(most.min(1 << 20));
                }
                let folded = (fold_accents && !text.is_ascii()).then(|| without_accents(text));
                vocabulary.count(folded.as_deref().unwrap_or(text), terms, &mut rows);
                meter.add(48 * (vocabulary.columns.len() - known))?;
            }
            counted.push(rows);
        }
        check_memory(24 * vocabulary.columns.len() as u64)?;
        let rows = vocabulary.weigh(counted, terms).map_err(io::Error::other)?;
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
    /// The columns of the current text.
    found: Vec<u32>,
}

impl Vocabulary {
    fn count(&mut self, text: &str, terms: Terms, rows: &mut Counts) {
        let Self { columns, trigrams, frequencies, found } = self;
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
        match terms {
            Terms::Items => for_each_item(text, |item| found.push(column(item))),
            Terms::Words => for_each_word(text, |word| found.push(column(word))),
            Terms::Trigrams => for_each_word(text, |word| {
                Trigram::for_each(word, |key| {
                    found.push(*trigrams.entry(key).or_insert_with(|| column(&key.text())))
                });
            }),
        }
        found.sort_unstable();
        for repeats in found.chunk_by(u32::eq) {
            frequencies[repeats[0] as usize] += 1;
            rows.indices.push(repeats[0]);
            rows.values.push(if terms == Terms::Items { 1.0 } else { repeats.len() as f32 });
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
    fn texts_without_words_are_empty_rows() {
        let rows = tfidf(&[&["", "--"]], Terms::Trigrams).unwrap();
        assert_eq!((rows[0].rows(), rows[0].nnz()), (2, 0));
    }
}
