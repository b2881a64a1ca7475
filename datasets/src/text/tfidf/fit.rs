//! Learns the vocabulary and the weights of some lists of texts, on all threads.
//!
//! In each round, tasks count their rows with the vocabulary so far, and number the terms that it lacks by themselves.
//! One thread then adds those terms in the order of the tasks. So columns are numbered by first occurrence, however
//! the rows were divided.

use std::io;

use tensor_kernels::{Control, KernelError, SparseBatch};

use super::counter::{Analyzer, Counter};
use super::counts::Counts;
use super::rounds::Cells;
use super::vocabulary::Vocabulary;
use super::{TermOptions, Terms};
use crate::memory::check_memory;
use crate::text::progress;
use crate::workers::Workers;

/// Columns whose weights one task computes.
const TASK_COLUMNS: usize = 1 << 14;
/// Tasks that pay for [`Vocabulary::with_ascii_table`].
const MIN_TASKS_FOR_TABLE: usize = 16;

/// Asked before this many bytes are allocated. An error ends the work.
type CheckMemory<'a, E> = &'a dyn Fn(u64) -> Result<(), E>;

/// Counted lists, and what was learned from them.
pub(super) struct Fit {
    pub(super) analyzer: Analyzer,
    /// The inverse document frequency of each column, and last that of a term in no text. Sets have none.
    pub(super) idf: Option<Vec<f64>>,
    pub(super) workers: Workers,
    lists: Vec<Counts>,
}

impl Fit {
    /// Fails if memory is short, or if the control is cancelled.
    pub(super) fn checked(
        lists: Vec<Cells<'_>>,
        options: &TermOptions,
        control: &Control,
    ) -> io::Result<Self> {
        let check = |bytes| progress::check_cancelled(control).and_then(|()| check_memory(bytes));
        Self::new(lists, options, &check, control)
    }

    pub(super) fn new<E>(
        lists: Vec<Cells<'_>>,
        options: &TermOptions,
        check: CheckMemory<'_, E>,
        control: &Control,
    ) -> Result<Self, E> {
        let tasks = lists.iter().map(|cells| cells.tasks).sum();
        let vocabulary = if options.terms == Terms::Trigrams && tasks >= MIN_TASKS_FOR_TABLE {
            Vocabulary::with_ascii_table()
        } else {
            Vocabulary::default()
        };
        let mut fit = Self {
            analyzer: Analyzer::new(options, vocabulary),
            idf: None,
            workers: Workers::new(options.threads, tasks),
            lists: Vec::new(),
        };

        progress::begin(control, lists.iter().map(|cells| cells.count).sum());
        for mut cells in lists {
            let mut counts = Counts::default();
            while let Some(round) = cells.next_round(options.weights.len(), &fit.workers) {
                check(round.memory())?;
                let texts: usize = round.tasks.iter().map(Vec::len).sum();
                let parts = if fit.workers.count() == 1 && options.terms != Terms::Trigrams {
                    check(fit.analyzer.vocabulary.bytes_to_add(round.most_new_terms()))?;
                    vec![fit.count_alone(&round.tasks.concat())]
                } else {
                    fit.count_round(round.tasks, check)?
                };
                check(counts.bytes_to_append(&parts))?;
                counts.append(parts, &fit.workers);
                control.advance(texts as u64);
            }
            fit.lists.push(counts);
        }

        if options.terms != Terms::Items {
            fit.idf = Some(fit.inverse_frequencies(check)?);
        }
        Ok(fit)
    }

    /// Lends the vocabulary to one counter, whose provisional columns are then final. Words and items are often new,
    /// and would otherwise be inserted twice.
    fn count_alone(&mut self, cells: &[&str]) -> Counts {
        let vocabulary = std::mem::take(&mut self.analyzer.vocabulary);
        let mut counter = Counter::new(&self.analyzer, cells);
        counter.unknown = vocabulary;
        for row in cells.chunks(self.analyzer.options.weights.len()) {
            counter.add_row(row);
        }

        let Counter { unknown, counts, .. } = counter;
        self.analyzer.vocabulary = unknown;
        counts
    }

    /// The counts of each task, in their final columns.
    fn count_round<E>(&mut self, tasks: Vec<Vec<&str>>, check: CheckMemory<'_, E>) -> Result<Vec<Counts>, E> {
        let Self { analyzer, workers, .. } = self;
        let counted = workers.map(tasks, |cells| {
            let mut counter = Counter::new(analyzer, &cells);
            for row in cells.chunks(analyzer.options.weights.len()) {
                counter.add_row(row);
            }
            (counter.counts, counter.unknown.into_terms())
        });

        let vocabulary = &mut analyzer.vocabulary;
        let first_provisional = vocabulary.next_column();
        check(vocabulary.bytes_to_add(counted.iter().map(|(_, unknown)| unknown.len()).sum()))?;
        let mut numbered = Vec::new();
        for (counts, unknown) in counted {
            let columns: Vec<u32> = unknown.into_iter().map(|term| vocabulary.insert(term)).collect();
            numbered.push((counts, columns));
        }

        Ok(workers.map(numbered, |(mut counts, columns)| {
            counts.renumber(first_provisional, &columns);
            counts
        }))
    }

    fn inverse_frequencies<E>(&self, check: CheckMemory<'_, E>) -> Result<Vec<f64>, E> {
        let columns = self.analyzer.vocabulary.len() + 1;
        check(8 * columns as u64)?;
        let mut frequencies = vec![0.0; columns];
        for counts in &self.lists {
            check((4 * columns * counts.frequency_tables(columns, &self.workers)) as u64)?;
            counts.add_frequencies(&mut frequencies, &self.workers);
        }

        let texts: usize = self.lists.iter().map(Counts::rows).sum();
        self.workers.map(frequencies.chunks_mut(TASK_COLUMNS), |frequencies| {
            for frequency in frequencies {
                *frequency = 1.0 + libm::log((1 + texts) as f64 / (1.0 + *frequency));
            }
        });
        Ok(frequencies)
    }

    /// The weighted rows of each list, with `spare_columns` after those of the vocabulary.
    pub(super) fn take_rows(&mut self, spare_columns: u32) -> Result<Vec<SparseBatch<'static>>, KernelError> {
        let dim = self.analyzer.vocabulary.next_column().saturating_add(spare_columns).max(1);
        self.lists.drain(..).map(|counts| counts.into_rows(dim, self.idf.as_deref(), &self.workers)).collect()
    }
}
