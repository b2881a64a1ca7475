//! The duplicates among texts: each row gets the score that suits it, and stays if it says something of its own.
//!
//! In each block, the long rows are compared by their shingles first, and then the others by their terms. Rows that are
//! nearly long take part in both steps, since a copy can lie on the other side of the limit.

use std::io;
use std::sync::LazyLock;

use tensor_kernels::{Kernels, SparseBatch, SparseMetric};

use super::conditional::{Condition, Conditional};
use super::joiner::{Access, BlockJoiner};
use super::score::reaches_threshold;
use super::{DuplicateOptions, Duplicates, FoundDuplicates, NEAREST_SHARE};
use crate::memory::check_memory;
use crate::tasks::corpus::{ShingleCriteria, dropped_among};
use crate::tasks::frontend::Frontend;
use crate::tasks::metric::RowMetric;
use crate::tasks::pairs::PairOptions;
use crate::tasks::rows::{Block, RowsView, Tables};
use crate::tasks::task::{Task, control_of, failure};
use crate::text::conditions::{Records, Wordings, weighted_terms};
use crate::text::{LONG_TEXT_CHARS, ShingleOptions, TermOptions, TextTable, shingles_to_compare};

pub(in crate::tasks) const NEARLY_LONG_CHARS: usize = LONG_TEXT_CHARS * 2 / 3;
/// From so many rows on, a block goes to the search that `corpus` has, which lists no pairs of rows that stay.
const MIN_SEARCHED_ROWS: usize = if cfg!(test) { 32 } else { 256 };
/// What the conditions and the search for copies take for each row, and for each byte of a text with shingles.
const MEMORY_PER_ROW: u64 = 96;
const MEMORY_PER_BYTE: u64 = 4;

/// Texts, and how each is compared.
#[derive(Debug, Clone, Copy)]
pub struct ComparedTexts<'a> {
    pub table: TextTable<'a>,
    /// For each row, whether it is compared by its shingles. By default these are the [`TextTable::long_rows`].
    pub is_long: &'a [bool],
    /// A row for each text. Those of long texts are not read.
    pub terms: RowsView<'a>,
    /// The options of those terms, unless the user has chosen weights. A long column then gets its default weight, and
    /// a duplicate must reach the threshold both with that and without.
    pub unweighted: Option<&'a TermOptions>,
    /// As [`TermOptions::whole_numbers`](crate::text::TermOptions::whole_numbers).
    pub whole_numbers: bool,
    /// Its `fold_accents` applies to the terms too.
    pub shingles: ShingleOptions,
    /// The metric of the options applies only to the terms.
    pub shingle_metric: RowMetric,
}

/// As [`duplicates`](super::duplicates), but a row stays if it says something of its own. Chains count no pairs.
pub fn text_duplicates<F: Frontend>(
    kernels: &Kernels,
    frontend: &F,
    texts: ComparedTexts<'_>,
    blocks: &[Block],
    options: &DuplicateOptions,
) -> Result<FoundDuplicates, F::Error> {
    let rows = texts.table.rows();
    let failure = |error| failure(frontend, error);
    check_memory(MEMORY_PER_ROW * rows as u64).map_err(failure)?;
    let by_terms = PairOptions { skip_empty_rows: true, ..options.pairs };
    let control = control_of(&kernels.part(0.0));
    let weighted =
        texts.unweighted.map(|options| weighted_terms(texts.table, texts.is_long, options, &control));
    let weighted = weighted.transpose().map_err(failure)?.flatten();
    let mut job = Job {
        texts: ComparedTexts { terms: weighted.as_ref().map_or(texts.terms, RowsView::Sparse), ..texts },
        unweighted_terms: weighted.is_some().then_some(texts.terms),
        options,
        by_terms,
        by_shingles: PairOptions { metric: texts.shingle_metric, ..by_terms },
        records: Records::new(texts.table, texts.shingles, texts.whole_numbers),
        duplicates: Duplicates::new(rows).map_err(failure)?,
        nearest: options.nearest.then(|| Duplicates::new(rows)).transpose().map_err(failure)?,
    };
    job.duplicates.older_rows = options.older_rows;

    let shingles = job.shingles_to_join(blocks, kernels).map_err(failure)?;
    let tables = Tables { first: texts.terms, second: None, blocks: Some(blocks) };
    let has_recall_target = options.pairs.recall.is_some();
    let outcome =
        Task::run_on_blocks(kernels, frontend, tables, has_recall_target, |task, kernels, block| {
            job.run_block(task, kernels, RowsView::Sparse(&shingles), &Vec::from_iter(block.first.rows()))
        })?;

    let Job { mut duplicates, mut nearest, .. } = job;
    for found in std::iter::once(&mut duplicates).chain(&mut nearest) {
        found.recall = outcome.recall;
    }
    Ok(FoundDuplicates { duplicates, nearest, outcome })
}

struct Job<'a> {
    texts: ComparedTexts<'a>,
    /// If the terms of the `texts` have default weights.
    unweighted_terms: Option<RowsView<'a>>,
    options: &'a DuplicateOptions,
    by_terms: PairOptions,
    by_shingles: PairOptions,
    records: Records<'a>,
    duplicates: Duplicates,
    nearest: Option<Duplicates>,
}

impl Job<'_> {
    /// The rows of a block that take part in the first step.
    fn rows_with_shingles(&self, block: &[u32]) -> Vec<u32> {
        let ComparedTexts { table, is_long, .. } = self.texts;
        if !block.iter().any(|&row| is_long[row as usize]) {
            return Vec::new();
        }
        let takes_part = |row: usize| is_long[row] || table.is_longer_than(row, NEARLY_LONG_CHARS);
        block.iter().copied().filter(|&row| takes_part(row as usize)).collect()
    }

    /// Whether the shingles of so many rows go to [`dropped_among`] instead of a join. The answer is the same.
    fn searches(&self, rows: usize) -> bool {
        let PairOptions { metric, threshold, recall, .. } = self.by_shingles;
        let needs_pairs = self.options.chains || self.options.nearest || recall.is_some();
        let suits_search = metric == RowMetric::Vectors(SparseMetric::Jaccard)
            && 0.0 < threshold.to_f64()
            && threshold.to_f64() <= 1.0;
        rows >= MIN_SEARCHED_ROWS && suits_search && !needs_pairs
    }

    /// A row for each text, which is empty unless a join needs it.
    fn shingles_to_join(&self, blocks: &[Block], kernels: &Kernels) -> io::Result<SparseBatch<'static>> {
        let ComparedTexts { table, shingles, .. } = self.texts;
        let mut texts = Vec::new();
        let mut bytes = 0;
        for block in blocks {
            let rows = self.rows_with_shingles(&block.first);
            if !rows.is_empty() && !self.searches(rows.len()) {
                bytes += rows.iter().map(|&row| table.bytes(row as usize) as u64).sum::<u64>();
                texts.resize(table.rows(), "".into());
                rows.into_iter().for_each(|row| texts[row as usize] = table.text(row as usize));
            }
        }
        check_memory(MEMORY_PER_BYTE * bytes)?;
        let share = if texts.is_empty() { 0.0 } else { 0.5 };
        Ok(shingles_to_compare(&[&texts], &shingles, &control_of(&kernels.part(share)))?.remove(0))
    }

    fn run_block<F: Frontend>(
        &mut self,
        task: &mut Task<'_, F>,
        kernels: &Kernels,
        shingles: RowsView<'_>,
        block: &[u32],
    ) -> Result<(), F::Error> {
        let ComparedTexts { table, is_long, terms, shingles: shingle_options, .. } = self.texts;
        let chains = self.options.chains;
        let threads = task.threads;
        let dropping = kernels.part(if self.options.nearest { 1.0 - NEAREST_SHARE } else { 1.0 });
        let bytes = |rows: &[u32]| rows.iter().map(|&row| table.bytes(row as usize) as f64).sum::<f64>();

        let long = self.rows_with_shingles(block);
        let wordings = LazyLock::new(|| Wordings::new(table, &long, &shingle_options));
        let allows_any = |kept, row| wordings.allow_drop(kept, row);
        let allows_long =
            |kept: usize, row: usize| (is_long[kept] || is_long[row]) && wordings.allow_drop(kept, row);
        if self.searches(long.len()) {
            self.search(task, &dropping.part(bytes(&long) / bytes(block)), &long)?;
        } else if !long.is_empty() {
            let kernels = dropping.part(bytes(&long) / bytes(block).max(1.0));
            let joiner = BlockJoiner::new(task, &kernels, Access::Copied(shingles), &self.by_shingles);
            let allows_drop: &Condition<'_> = if chains { &allows_long } else { &allows_any };
            self.duplicates.add_or_chain(
                &mut Conditional { joiner, table, threads, allows_drop },
                long.clone(),
                chains,
            )?;
        }

        let stand_ins = if chains { Vec::new() } else { self.leave_short_pairs_to_terms(&long) };
        let is_open = |row: usize| !is_long[row] && (chains || self.duplicates.is_kept(row));
        let short = Vec::from_iter(block.iter().copied().filter(|&row| is_open(row as usize)));
        let allows_drop = &|kept, row| {
            stand_ins.binary_search(&row).is_err()
                && self
                    .unweighted_terms
                    .is_none_or(|terms| reaches_threshold(terms, kept, row, &self.by_terms))
                && self.records.allow_drop(kept, row)
        };
        let joiner = BlockJoiner::new(task, &dropping, Access::Copied(terms), &self.by_terms);
        self.duplicates.add_or_chain(
            &mut Conditional { joiner, table, threads, allows_drop },
            short.clone(),
            chains,
        )?;

        if chains {
            self.duplicates.score_chains(block, is_long, shingles, self.by_shingles.metric);
        } else if let Some(nearest) = &mut self.nearest {
            let joiner = BlockJoiner::new(task, kernels, Access::Copied(terms), &self.by_terms);
            let mut joiner = Conditional { joiner, table, threads, allows_drop };
            nearest.assign_nearest(&self.duplicates, &mut joiner, &short, self.by_terms.metric)?;

            let mut rows = long.clone();
            rows.retain(|row| self.duplicates.is_kept(*row as usize) || short.binary_search(row).is_err());
            if !rows.is_empty() {
                let joiner = BlockJoiner::new(task, kernels, Access::Copied(shingles), &self.by_shingles);
                let mut joiner = Conditional { joiner, table, threads, allows_drop: &allows_long };
                nearest.assign_nearest(&self.duplicates, &mut joiner, &rows, self.by_shingles.metric)?;
            }
        }
        Ok(())
    }

    fn search<F: Frontend>(
        &mut self,
        task: &Task<'_, F>,
        kernels: &Kernels,
        rows: &[u32],
    ) -> Result<(), F::Error> {
        if task.shows_details {
            task.frontend.show_join_method(&"prefix filter");
        }
        let ComparedTexts { table, shingles, .. } = self.texts;
        let failure = |error| failure(task.frontend, error);
        let older_rows = rows.partition_point(|&row| (row as usize) < self.options.older_rows);
        let criteria = ShingleCriteria { shingles, threshold: self.by_shingles.threshold };
        let found = dropped_among(table, rows, older_rows, criteria, &control_of(kernels));

        // The result numbers the older rows last.
        let row_of = |number: usize| rows[(older_rows + number) % rows.len()] as usize;
        for dropped in found.map_err(failure)?.iter() {
            let dropped = dropped.map_err(failure)?;
            self.duplicates.drop_later(row_of(dropped.kept), row_of(dropped.row), dropped.score);
        }
        Ok(())
    }

    /// Keeps the short rows again that the first step dropped for short ones. Returns the ascending short rows that long
    /// ones were dropped for, which must stay.
    fn leave_short_pairs_to_terms(&mut self, rows: &[u32]) -> Vec<usize> {
        let is_long = self.texts.is_long;
        let mut stand_ins = Vec::new();
        for row in rows.iter().map(|&row| row as usize) {
            match self.duplicates.kept_for(row) {
                kept if is_long[kept] => {}
                kept if is_long[row] => stand_ins.push(kept),
                _ => self.duplicates.restore(row),
            }
        }
        stand_ins.sort_unstable();
        stand_ins
    }
}
