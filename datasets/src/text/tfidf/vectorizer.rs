//! Keeps the vocabulary and the weights of one list, to turn later texts into rows that can be compared with it.

use std::io;

use tensor_kernels::{Control, SparseBatch, Threads};

use super::counter::{Analyzer, Counter};
use super::counts::Counts;
use super::fit::Fit;
use super::rounds::Cells;
use super::vocabulary::Vocabulary;
use super::{SPELLED_TERM_BYTES, TermOptions};
use crate::memory::check_memory;
use crate::workers::Workers;

/// The terms of a list of texts, with their weights.
///
/// A term that the list lacks still counts in the length of a new row, with a document frequency of 0. Such terms
/// share one spare column after the list's own; in a set each takes one. So new rows can be compared with those of the
/// list, but not with each other.
#[derive(Debug)]
pub struct Vectorizer {
    analyzer: Analyzer,
    /// See [`Fit::idf`].
    idf: Option<Vec<f64>>,
    dim: u32,
}

impl Vectorizer {
    /// Also returns the list's rows, which are those of [`TextRows`](super::TextRows) apart from the spare columns.
    pub fn fit<T: AsRef<str>>(
        cells: &[T],
        options: &TermOptions,
        control: &Control,
    ) -> io::Result<(Self, SparseBatch<'static>)> {
        options.check_weights(cells.len())?;
        let mut fit = Fit::checked(vec![Cells::new(cells)], options, control)?;

        let spare_columns = if fit.idf.is_some() { 1 } else { u32::MAX };
        let rows = fit.take_rows(spare_columns).map_err(io::Error::other)?.remove(0);
        Ok((Self { analyzer: fit.analyzer, idf: fit.idf, dim: rows.dim() }, rows))
    }

    /// The rows of more texts. None depends on the others.
    pub fn transform<T: AsRef<str>>(
        &self,
        cells: &[T],
        threads: Threads,
    ) -> io::Result<SparseBatch<'static>> {
        self.analyzer.options.check_weights(cells.len())?;
        let mut cells = Cells::new(cells);
        let workers = Workers::new(threads, cells.tasks);

        let mut counts = Counts::default();
        while let Some(round) = cells.next_round(self.width(), &workers) {
            check_memory(round.memory())?;
            let parts = workers.map(round.tasks, |cells| self.count(&cells));
            check_memory(counts.bytes_to_append(&parts))?;
            counts.append(parts, &workers);
        }
        counts.into_rows(self.dim, self.idf.as_deref(), &workers).map_err(io::Error::other)
    }

    fn count(&self, cells: &[&str]) -> Counts {
        let mut counter = Counter::new(&self.analyzer, cells);
        for row in cells.chunks(self.width()) {
            counter.add_row(row);
            counter.unknown = Vocabulary::default();
            if self.idf.is_some() {
                counter.counts.merge_tail(self.known_columns());
            }
        }
        counter.counts
    }

    /// The cells of each row.
    #[must_use]
    pub const fn width(&self) -> usize {
        self.analyzer.options.weights.len()
    }

    /// The number of terms in the list.
    #[must_use]
    pub fn known_columns(&self) -> u32 {
        self.analyzer.vocabulary.next_column()
    }

    /// The term of each known column.
    pub fn terms(&self) -> io::Result<Vec<Box<str>>> {
        let vocabulary = &self.analyzer.vocabulary;
        check_memory(2 * SPELLED_TERM_BYTES * vocabulary.len() as u64)?;
        Ok(vocabulary.clone().into_texts(&Workers::new(Threads::from_count(1), 0)))
    }
}
