//! Turns texts into TF-IDF rows, whose cosine says how alike two texts are.

use std::collections::HashMap;

use tensor_kernels::{KernelError, SparseBatch};

/// What is counted in a text. A word is a run of letters and digits, in lower case; all else only separates words.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub enum Terms {
    /// Every three consecutive characters of each word, with a space before and after it. Tolerates misspellings.
    #[default]
    Trigrams,
    /// Whole words, for longer texts.
    Words,
}

impl Terms {
    fn for_each(self, text: &str, mut visit: impl FnMut(&str)) {
        // Decomposed text has its accents, and the voicing marks of kana, as characters of their own.
        let is_mark = |c: char| matches!(c, '\u{300}'..='\u{36f}' | '\u{3099}' | '\u{309a}');
        for word in text.split(|c: char| !c.is_alphanumeric() && !is_mark(c)).filter(|word| !word.is_empty())
        {
            let word = word.to_lowercase();
            if self == Self::Words {
                visit(&word);
                continue;
            }
            let padded = [" ", &word, " "].concat();
            let bounds = || padded.char_indices().map(|(at, _)| at).chain([padded.len()]);
            bounds().zip(bounds().skip(3)).for_each(|(start, end)| visit(&padded[start..end]));
        }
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
    let counted: Vec<Counts> = lists.iter().map(|texts| vocabulary.count(texts, terms)).collect();
    let texts: usize = lists.iter().map(|texts| texts.len()).sum();
    let idf = |&df: &usize| 1.0 + libm::log((1 + texts) as f64 / (1 + df) as f64);
    let weights: Vec<f64> = vocabulary.frequencies.iter().map(idf).collect();
    counted.into_iter().map(|counts| counts.weigh(&weights)).collect()
}

#[derive(Default)]
struct Vocabulary {
    columns: HashMap<Box<str>, u32>,
    /// For each column, the number of texts that have it.
    frequencies: Vec<usize>,
}

impl Vocabulary {
    fn column(&mut self, term: &str) -> u32 {
        self.columns.get(term).copied().unwrap_or_else(|| {
            // Beyond this, `SparseBatch::new` refuses the column.
            let column = u32::try_from(self.columns.len()).unwrap_or(u32::MAX);
            self.columns.insert(term.into(), column);
            self.frequencies.push(0);
            column
        })
    }

    fn count(&mut self, texts: &[impl AsRef<str>], terms: Terms) -> Counts {
        let mut rows = Counts { indptr: vec![0], indices: Vec::new(), values: Vec::new() };
        let mut columns = Vec::new();
        for text in texts {
            columns.clear();
            terms.for_each(text.as_ref(), |term| columns.push(self.column(term)));
            columns.sort_unstable();
            for repeats in columns.chunk_by(u32::eq) {
                self.frequencies[repeats[0] as usize] += 1;
                rows.indices.push(repeats[0]);
                rows.values.push(repeats.len() as f32);
            }
            rows.indptr.push(rows.indices.len());
        }
        rows
    }
}

/// How often each term occurs in each text, as CSR arrays.
struct Counts {
    indptr: Vec<usize>,
    indices: Vec<u32>,
    values: Vec<f32>,
}

impl Counts {
    fn weigh(self, weights: &[f64]) -> Result<SparseBatch<'static>, KernelError> {
        let Self { indptr, indices, mut values } = self;
        let weighted = |count: f32, column: u32| f64::from(count) * weights[column as usize];
        for ends in indptr.windows(2) {
            let (columns, values) = (&indices[ends[0]..ends[1]], &mut values[ends[0]..ends[1]]);
            let row = values.iter().zip(columns).map(|(&count, &column)| weighted(count, column));
            let norm = row.map(|value| value * value).sum::<f64>().sqrt();
            for (value, &column) in values.iter_mut().zip(columns) {
                *value = (weighted(*value, column) / norm) as f32;
            }
        }
        SparseBatch::new(u32::try_from(weights.len().max(1)).unwrap_or(u32::MAX), indptr, indices, values)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn terms_of(text: &str, terms: Terms) -> Vec<String> {
        let mut found = Vec::new();
        terms.for_each(text, |term| found.push(term.to_owned()));
        found
    }

    #[test]
    fn terms_ignore_case_and_punctuation() {
        assert_eq!(terms_of("Öl-AG, 3", Terms::Words), ["öl", "ag", "3"]);
        assert_eq!(terms_of("Öl-AG, 3", Terms::Trigrams), [" öl", "öl ", " ag", "ag ", " 3 "]);
        assert_eq!(terms_of("Mu\u{308}ller", Terms::Words), ["mu\u{308}ller"]);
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
