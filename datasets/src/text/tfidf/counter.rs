//! Counts the terms of rows on one thread, with a vocabulary that it does not change.

use foldhash::HashSet;

use super::counts::Counts;
use super::occurrences::Occurrences;
use super::rounds::TASK_BYTES;
use super::vocabulary::{Term, Trigram, Vocabulary};
use super::{TermOptions, Terms};
use crate::text::numbers::for_each_number;
use crate::text::words::{fold, fold_into, for_each_item, for_each_word, is_number_punctuation};

/// All that decides which columns a text has.
#[derive(Debug)]
pub(super) struct Analyzer {
    pub(super) options: TermOptions,
    pub(super) vocabulary: Vocabulary,
    stop_words: HashSet<Box<str>>,
}

impl Analyzer {
    pub(super) fn new(options: &TermOptions, vocabulary: Vocabulary) -> Self {
        let mut stop_words = HashSet::default();
        for_each_word(&fold(&options.prepare(&options.stop_words)), |word| {
            stop_words.insert(word.into());
        });
        Self { options: options.clone(), vocabulary, stop_words }
    }
}

pub(super) struct Counter<'a> {
    analyzer: &'a Analyzer,
    /// The terms that the analyzer lacks. Their provisional columns follow all of its own.
    pub(super) unknown: Vocabulary,
    pub(super) counts: Counts,
    folded: String,
    occurrences: Occurrences,
}

impl<'a> Counter<'a> {
    /// With room for the terms of a task's `cells`.
    pub(super) fn new(analyzer: &'a Analyzer, cells: &[&str]) -> Self {
        let bytes: usize = cells.iter().map(|cell| cell.len()).sum();
        Self {
            analyzer,
            unknown: Vocabulary::default(),
            counts: Counts::with_capacity(bytes.min(TASK_BYTES)),
            folded: String::new(),
            occurrences: Occurrences::new(),
        }
    }

    /// Appends the row of these cells to the counts.
    pub(super) fn add_row(&mut self, cells: &[&str]) {
        for (cell, &weight) in cells.iter().zip(&self.analyzer.options.weights) {
            self.add_cell(cell);
            self.occurrences.end_cell(weight);
        }
        self.occurrences.end_row(&mut self.counts);
    }

    fn add_cell(&mut self, cell: &str) {
        let Analyzer { options, vocabulary, stop_words } = self.analyzer;
        let mut columns = Columns { known: vocabulary, unknown: &mut self.unknown };
        let found = &mut self.occurrences.columns;
        let cell = options.prepare(cell);
        if options.terms == Terms::Items {
            return for_each_item(&cell, |item| found.push(columns.of_text(item)));
        }

        fold_into(&cell, &mut self.folded);
        for_each_word(&self.folded, |word| match options.terms {
            _ if stop_words.contains(word) => {}
            _ if !options.whole_numbers && is_number_punctuation(word) => {}
            Terms::Words => found.push(columns.of_text(word)),
            _ => columns.of_trigrams(word, found),
        });
        if options.whole_numbers {
            let by_trigrams = options.terms == Terms::Trigrams;
            for_each_number(&self.folded, by_trigrams, |number| found.push(columns.of_text(number)));
        }
    }
}

/// Gives each term its final or its provisional column.
struct Columns<'a> {
    known: &'a Vocabulary,
    unknown: &'a mut Vocabulary,
}

impl Columns<'_> {
    #[inline]
    fn of_trigrams(&mut self, word: &str, found: &mut Vec<u32>) {
        if !self.known.find_ascii_trigrams(word, found) {
            Trigram::for_each(word, |trigram| found.push(self.of_trigram(trigram)));
        }
    }

    #[inline]
    fn of_trigram(&mut self, trigram: Trigram) -> u32 {
        self.known.find_trigram(trigram).unwrap_or_else(|| self.provisional(Term::Trigram(trigram)))
    }

    #[inline]
    fn of_text(&mut self, text: &str) -> u32 {
        if let Some(column) = self.known.find_text(text) {
            return column;
        }
        match self.unknown.find_text(text) {
            Some(own) => self.known.next_column().saturating_add(own),
            None => self.provisional(Term::Text(text.into())),
        }
    }

    #[cold]
    fn provisional(&mut self, term: Term) -> u32 {
        self.known.next_column().saturating_add(self.unknown.insert(term))
    }
}
