//! Collects the values that rounding changes while a matrix is read, so that the tasks can decide from them.
//!
//! Embeddings do not need theirs. So once the first rows show that a table holds embeddings, only large values are kept.

use std::path::PathBuf;

use tensor_kernels::{DenseView, NarrowRows, NarrowType};

use super::precision::{EMBEDDING_COLUMNS, HEAD_ROWS, are_embeddings, is_large};
use super::wide::{Given, WideRows};
use crate::files::error::Fault;
use crate::files::{Context, Narrowing, Rows, memory};
use crate::scratch::ScratchFile;

/// Values that are held before they go to a scratch file.
const BLOCK: usize = 1 << 19;
/// A table that does not look like embeddings after so many rows keeps all its values until it is read.
const MAX_HEAD_ROWS: usize = 1 << 12;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kept {
    None,
    Large,
    All,
}

/// The given values of a dense matrix, by their position in it.
#[derive(Debug)]
pub(crate) struct GivenValues {
    kept: Kept,
    rounds_embeddings: bool,
    /// The values from the position `start` on. Zero stands for a value that f32 holds.
    tail: Vec<f64>,
    start: usize,
    /// Ascending positions with their values, where only large ones are kept.
    large: Vec<(usize, f64)>,
    /// The folder of a file that takes the values before `start`, and that file once there is one.
    spill: Option<(PathBuf, Option<ScratchFile>)>,
    /// The rows since the first value that was changed.
    rows: usize,
}

impl GivenValues {
    pub(crate) fn new(context: &Context<'_>) -> Self {
        let options = context.options;
        let is_needed = options.narrowing != Narrowing::Round && options.bits.is_none();
        Self {
            kept: if is_needed { Kept::All } else { Kept::None },
            rounds_embeddings: options.narrowing != Narrowing::KeepAll,
            tail: Vec::new(),
            start: 0,
            large: Vec::new(),
            spill: options.spill.clone().map(|folder| (folder, None)),
            rows: 0,
        }
    }

    /// Takes a value that f32 does not hold. Positions must ascend.
    #[inline(always)]
    pub(crate) fn push(&mut self, position: usize, value: f64) {
        match self.kept {
            Kept::All => {
                if self.start + self.tail.len() != position {
                    self.skip_to(position);
                }
                self.tail.push(value);
            }
            Kept::Large if is_large(value) => self.large.push((position, value)),
            Kept::Large | Kept::None => {}
        }
    }

    #[inline(never)]
    fn skip_to(&mut self, position: usize) {
        if self.tail.is_empty() {
            self.start = position;
        }
        self.tail.resize(position - self.start, 0.0);
    }

    /// `end` is the position after a row of `dim` values.
    #[inline]
    pub(crate) fn end_row(&mut self, end: usize, dim: usize) -> Result<(), Fault> {
        if self.tail.is_empty() {
            return Ok(());
        }
        self.rows += 1;
        if self.start + self.tail.len() != end {
            self.skip_to(end);
        }
        if self.rounds_embeddings && dim >= EMBEDDING_COLUMNS && self.rows.is_multiple_of(HEAD_ROWS) {
            self.look_for_embeddings(dim);
        }
        if self.tail.len() + dim > self.tail.capacity() { self.make_room(dim) } else { Ok(()) }
    }

    /// Looks again whenever the rows have doubled, since the first may all be equal.
    fn look_for_embeddings(&mut self, dim: usize) {
        let has_spilled = matches!(self.spill, Some((_, Some(_))));
        if self.rows.is_power_of_two()
            && self.rows <= MAX_HEAD_ROWS
            && !has_spilled
            && are_embeddings(&self.changed_values(dim), dim)
        {
            let values = (self.start..).zip(std::mem::take(&mut self.tail));
            self.large = values.filter(|&(_, value)| is_large(value)).collect();
            self.kept = Kept::Large;
        }
    }

    /// The rows so far. A value that f32 holds is not known here, so another one of its column takes its place.
    fn changed_values(&self, dim: usize) -> Vec<f64> {
        let mut values = self.tail[self.tail.len() % dim..].to_vec();
        for column in 0..dim {
            let known = values.iter().skip(column).step_by(dim).copied().find(|&value| value != 0.0);
            for value in values.iter_mut().skip(column).step_by(dim).filter(|value| **value == 0.0) {
                *value = known.unwrap_or(0.0);
            }
        }
        values
    }

    #[cold]
    fn make_room(&mut self, dim: usize) -> Result<(), Fault> {
        match &mut self.spill {
            Some((folder, file)) if self.tail.len() >= BLOCK && self.rows >= HEAD_ROWS => {
                let file = match file {
                    Some(file) => file,
                    None => file.insert(ScratchFile::new(folder).map_err(Fault::spill)?),
                };
                file.write(8 * self.start as u64, &self.tail).map_err(Fault::spill)?;
                self.start += self.tail.len();
                self.tail.clear();
            }
            _ if self.tail.is_empty() => {}
            _ => {
                memory::check(2 * size_of_val(self.tail.as_slice()) as u64)?;
                self.tail.reserve(dim);
            }
        }
        Ok(())
    }

    /// The `rounded` rows with their given values, unless they need none.
    pub(crate) fn finish(mut self, rounded: Rows) -> Result<Rows, Fault> {
        let Some(view) = rounded.dense() else { return Ok(rounded) };
        let file = self.spill.take().and_then(|(_, file)| file);
        let given = match file {
            Some(file) => self.complete_file(&file, view)?,
            None if self.tail.is_empty() && self.large.is_empty() => return Ok(rounded),
            None => {
                let rounds_embeddings = self.rounds_embeddings;
                let values = self.complete_in_memory(view)?;
                if rounds_embeddings && are_embeddings(&values, view.dim()) {
                    return Ok(rounded);
                }
                Given::Memory(values)
            }
        };
        Ok(Rows::Wide(WideRows::new(given, rounded)))
    }

    fn complete_in_memory(self, rounded: DenseView<'_>) -> Result<Vec<f64>, Fault> {
        let count = rounded.rows() * rounded.dim();
        let mut values = self.tail;
        memory::check(8 * count.saturating_sub(values.len()) as u64)?;
        if !values.is_empty() {
            values.splice(..0, std::iter::repeat_n(0.0, self.start));
        }
        values.resize(count, 0.0);
        for (position, value) in self.large {
            values[position] = value;
        }
        fill_in(&mut values, rounded, 0);
        Ok(values)
    }

    fn complete_file(self, file: &ScratchFile, rounded: DenseView<'_>) -> Result<Given, Fault> {
        let rows = rounded.rows();
        let dim = rounded.dim();
        file.write(8 * self.start as u64, &self.tail).map_err(Fault::spill)?;
        file.file().set_len(8 * (rows * dim) as u64).map_err(Fault::spill)?;

        let mut block = self.tail;
        let block_rows = BLOCK.div_ceil(dim);
        for first in (0..rows).step_by(block_rows) {
            let offset = 8 * (first * dim) as u64;
            block.resize(block_rows.min(rows - first) * dim, 0.0);
            file.read(offset, &mut block).map_err(Fault::spill)?;
            fill_in(&mut block, rounded, first);
            file.write(offset, &block).map_err(Fault::spill)?;
        }
        Ok(Given::Mapped(NarrowRows::map(NarrowType::Int8, file.file(), 0, rows, 8 * dim)?))
    }
}

/// Replaces the zeros among the values from the row `first` on.
fn fill_in(values: &mut [f64], rounded: DenseView<'_>, first: usize) {
    for (row, values) in (first..).zip(values.chunks_exact_mut(rounded.dim())) {
        for (value, &rounded) in values.iter_mut().zip(rounded.row(row)) {
            *value = if *value == 0.0 { rounded.into() } else { *value };
        }
    }
}
