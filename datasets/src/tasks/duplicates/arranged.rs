//! Finds duplicates by a [`Precedence`], in a copy of the rows that has them in its order.

use std::io;

use tensor_kernels::{Kernels, Threads};

use super::{
    ComparedTexts, DuplicateOptions, FoundDuplicates, Limits, duplicates_within, least_working_memory,
    text_duplicates,
};
use crate::memory::{check_memory, fits_in_memory};
use crate::tasks::frontend::Frontend;
use crate::tasks::precedence::Precedence;
use crate::tasks::rows::{Block, RowsView, Stack};
use crate::tasks::task::{control_of, failure};
use crate::text::TextTable;

/// As [`duplicates_within`], for the rows of some `parts` of one width, of which the last are the older ones.
///
/// Beside older rows, the options must ask neither for chains nor for the nearest rows.
pub fn duplicates_by_precedence<F: Frontend>(
    kernels: &Kernels,
    frontend: &F,
    parts: &[RowsView<'_>],
    blocks: &[Block],
    precedence: Precedence<'_>,
    options: &DuplicateOptions,
    limits: &Limits,
) -> Result<FoundDuplicates, F::Error> {
    if precedence.is_plain() {
        return duplicates_within(kernels, frontend, parts[0], Some(blocks), options, limits);
    }
    let stack = Stack(parts);
    let numbers = precedence.numbers(stack.rows()).map_err(|error| frontend.too_large(error))?;

    let bytes = stack.mappable_bytes();
    let fits = |bytes: u64| {
        let needed = bytes + bytes / 2 + least_working_memory(numbers.len());
        limits.spill.is_none()
            && limits.memory.is_none_or(|memory| needed <= memory)
            && fits_in_memory(needed)
    };
    let scratch = limits.scratch.as_deref().filter(|_| bytes.is_some_and(|bytes| !fits(bytes)));
    let copy = stack.copy(&numbers, scratch, Threads::from_count(kernels.threads()), &control_of(kernels));
    let copy = copy.map_err(|error| match error.kind() {
        io::ErrorKind::Interrupted => failure(frontend, error),
        _ if scratch.is_some() => frontend.storage_failed(error),
        _ => frontend.too_large(error),
    })?;

    let held = if scratch.is_some() { 0 } else { bytes.unwrap_or(0) };
    let limits = Limits { memory: limits.memory.map(|memory| memory.saturating_sub(held)), ..limits.clone() };
    let options = DuplicateOptions { older_rows: precedence.older_rows, ..*options };
    let blocks = precedence.blocks(blocks, &numbers);
    let found = duplicates_within(kernels, frontend, (&copy).into(), Some(&blocks), &options, &limits)?;
    found.renumbered(&numbers, precedence.older_rows).map_err(|error| frontend.too_large(error))
}

/// The same for [`text_duplicates`]. The terms of all parts have the same columns, and the options are the first's.
pub fn text_duplicates_by_precedence<F: Frontend>(
    kernels: &Kernels,
    frontend: &F,
    parts: &[ComparedTexts<'_>],
    blocks: &[Block],
    precedence: Precedence<'_>,
    options: &DuplicateOptions,
) -> Result<FoundDuplicates, F::Error> {
    if precedence.is_plain() {
        return text_duplicates(kernels, frontend, parts[0], blocks, options);
    }
    let failure = |error| failure(frontend, error);
    let terms = Vec::from_iter(parts.iter().map(|part| part.terms));
    let numbers = precedence.numbers(Stack(&terms).rows()).map_err(failure)?;
    let threads = Threads::from_count(kernels.threads());
    let terms = Stack(&terms).copy(&numbers, None, threads, &control_of(kernels)).map_err(failure)?;

    let width = parts[0].table.width();
    check_memory((size_of::<&str>() * width * numbers.len()) as u64).map_err(failure)?;
    let tables = Vec::from_iter(parts.iter().map(|part| part.table));
    let mut cells = Vec::with_capacity(width * numbers.len());
    let mut is_long = Vec::with_capacity(numbers.len());
    for &number in &numbers {
        let (part, row) = TextTable::locate(&tables, number as usize);
        cells.extend_from_slice(tables[part].cells(row));
        is_long.push(parts[part].is_long[row]);
    }

    let table = TextTable::new(&cells, width);
    let texts = ComparedTexts { table, is_long: &is_long, terms: (&terms).into(), ..parts[0] };
    let options = DuplicateOptions { older_rows: precedence.older_rows, ..*options };
    let found = text_duplicates(kernels, frontend, texts, &precedence.blocks(blocks, &numbers), &options)?;
    found.renumbered(&numbers, precedence.older_rows).map_err(failure)
}

impl FoundDuplicates {
    fn renumbered(self, numbers: &[u32], older_rows: usize) -> io::Result<Self> {
        Ok(Self {
            duplicates: self.duplicates.renumbered(numbers, older_rows)?,
            nearest: self.nearest.map(|nearest| nearest.renumbered(numbers, older_rows)).transpose()?,
            outcome: self.outcome,
        })
    }
}
