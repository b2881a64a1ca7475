//! Groups in a column with long texts, which are compared by their shingles, while the others keep their terms.
//!
//! The long rows are grouped first. Rows that are nearly long take part, since a copy can lie on the other side of the
//! limit. Those that join no long row are then grouped with the short ones.

use std::io;

use tensor_kernels::{Control, Kernels, SparseBatch};

use super::{Linkage, first_rows_of, groups};
use crate::memory::check_memory;
use crate::tasks::duplicates::{Duplicates, FoundDuplicates, NEARLY_LONG_CHARS};
use crate::tasks::frontend::Frontend;
use crate::tasks::metric::RowMetric;
use crate::tasks::pairs::PairOptions;
use crate::tasks::rows::{Block, RowsView};
use crate::text::{ShingleOptions, TextTable, shingles_to_compare};

/// The shingles of the long texts in a column.
#[derive(Debug)]
pub struct LongTexts {
    is_long: Vec<bool>,
    /// A row for each text, which is empty for the short ones.
    shingles: SparseBatch<'static>,
    metric: RowMetric,
}

impl LongTexts {
    /// `is_long` is as in [`ComparedTexts`](crate::tasks::ComparedTexts), and the shingles are compared by the `metric`.
    pub fn new(
        table: TextTable<'_>,
        is_long: &[bool],
        options: &ShingleOptions,
        metric: RowMetric,
        control: &Control,
    ) -> io::Result<Self> {
        check_memory((2 * size_of::<String>() * table.rows()) as u64)?;
        let has_shingles = |row: usize| is_long[row] || table.is_longer_than(row, NEARLY_LONG_CHARS);
        let text = |row: usize| if has_shingles(row) { table.text(row) } else { "".into() };
        let texts = Vec::from_iter((0..table.rows()).map(text));
        let shingles = shingles_to_compare(&[&texts], options, control)?.remove(0);
        Ok(Self { is_long: is_long.to_vec(), shingles, metric })
    }

    /// As [`groups`]. The metric of the `options` applies to the `terms`, of which those of long texts are not read.
    pub fn groups<F: Frontend>(
        &self,
        kernels: &Kernels,
        frontend: &F,
        terms: RowsView<'_>,
        blocks: &[Block],
        options: &PairOptions,
        linkage: Linkage,
    ) -> Result<FoundDuplicates, F::Error> {
        let shingles = RowsView::Sparse(&self.shingles);
        let by_terms = PairOptions { skip_empty_rows: true, ..*options };
        let by_shingles = PairOptions { metric: self.metric, ..by_terms };
        let long_rows = || (0..self.is_long.len()).filter(|&row| self.is_long[row]);

        let share = long_rows().count() as f64 / self.is_long.len().max(1) as f64;
        let with_shingles = only(blocks, |row| !shingles.is_zero(row));
        let first = groups(&kernels.part(share), frontend, shingles, &with_shingles, &by_shingles, linkage)?;

        let mut has_long_row = vec![false; self.is_long.len()];
        long_rows().for_each(|row| has_long_row[first.duplicates.kept_for(row)] = true);
        let is_settled = |row: usize| has_long_row[first.duplicates.kept_for(row)];
        let second =
            groups(kernels, frontend, terms, &only(blocks, |row| !is_settled(row)), &by_terms, linkage)?;

        let lowest =
            |row: usize| if is_settled(row) { &first } else { &second }.duplicates.kept_for(row) as u32;
        let lowest = Vec::from_iter((0..self.is_long.len()).map(lowest));
        let pairs = first.duplicates.pairs() + second.duplicates.pairs();
        let outcome = first.outcome.followed_by(second.outcome);

        let mut duplicates = Duplicates::of_groups(lowest, pairs, outcome.recall);
        for block in &with_shingles {
            duplicates.score_chains(&block.first, &self.is_long, shingles, self.metric);
        }
        Ok(FoundDuplicates { duplicates, nearest: None, outcome })
    }
}

fn only(blocks: &[Block], stays: impl Fn(usize) -> bool) -> Vec<Block> {
    let mut blocks = first_rows_of(blocks);
    for block in &mut blocks {
        block.first.retain(|&row| stays(row as usize));
    }
    blocks
}
