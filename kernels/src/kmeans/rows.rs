//! Reads the rows that k-means works on from the caller's table: selected, widened to f32 and normalised as they are
//! needed, so that the table is not copied.

use std::borrow::Cow;

use rayon::prelude::*;

use super::dense::is_worth_threads;
use super::normalize::{InverseNorm, normalize_block};
use crate::coding::{Frame, RowSource, fetch};
use crate::platform::aligned::AlignedBuf;
use crate::platform::isa::{Level, compiled_for};
use crate::platform::prefetch::{prefetch, prefetch_lines};
use crate::simd::f32x8::Cpu;
use crate::types::{DenseView, KernelError, Metric, SearchRows};

/// Values of a block, which stays in the first-level cache between its conversion and its use.
const BLOCK_VALUES: usize = 1 << 12;
/// Prefetch distance in a pass over consecutive rows.
const PREFETCH_ROWS: usize = 4;

/// Some rows of a table, counted from 0. A `scratch` argument grows as needed, and holds what had to be converted.
#[derive(Clone, Copy)]
pub(crate) struct PointRows<'a> {
    /// The rows themselves, if they are consecutive and need no conversion.
    direct: Option<DenseView<'a>>,
    level: Option<Level>,
    table: SearchRows<'a>,
    /// The numbers of the rows in the table. Without a list they are consecutive from `first` on.
    list: Option<&'a [usize]>,
    first: usize,
    len: usize,
    is_normalized: bool,
    /// One for each row, or none.
    inverse_norms: &'a [InverseNorm],
}

impl<'a> From<DenseView<'a>> for PointRows<'a> {
    fn from(view: DenseView<'a>) -> Self {
        Self::new(None, view.into())
    }
}

impl<'a> PointRows<'a> {
    /// All rows of a table, which are converted with the instructions of `level`.
    pub(crate) fn new(level: Option<Level>, table: SearchRows<'a>) -> Self {
        let direct = if let SearchRows::F32(view) = table { Some(view) } else { None };
        Self {
            direct,
            level,
            table,
            list: None,
            first: 0,
            len: table.rows(),
            is_normalized: false,
            inverse_norms: &[],
        }
    }

    /// The rows `kept`, which ascend.
    pub(crate) fn listed(level: Option<Level>, table: SearchRows<'a>, kept: &'a [usize]) -> Self {
        let all = Self::new(level, table);
        match *kept {
            [first, .., last] if last - first + 1 == kept.len() => all.slice(first, kept.len()),
            _ => Self { direct: None, list: Some(kept), len: kept.len(), ..all },
        }
    }

    /// For `Cosine`, each row divided by its norm.
    pub(super) fn for_metric(self, metric: Metric) -> Self {
        if metric == Metric::Cosine { Self { direct: None, is_normalized: true, ..self } } else { self }
    }

    /// The same values, read faster.
    pub(super) const fn with_inverse_norms(self, inverse_norms: &'a [InverseNorm]) -> Self {
        Self { inverse_norms, ..self }
    }

    /// At least one row from `first` on.
    pub(super) fn slice(&self, first: usize, len: usize) -> Self {
        Self {
            direct: self.direct.map(|view| view.slice(first, len)),
            list: self.list.map(|list| &list[first..][..len]),
            first: self.first + first,
            len,
            inverse_norms: self.inverse_norms.get(first..first + len).unwrap_or_default(),
            ..*self
        }
    }

    pub(super) const fn rows(&self) -> usize {
        self.len
    }

    pub(super) const fn dim(&self) -> usize {
        self.table.dim()
    }

    pub(super) const fn level(&self) -> Option<Level> {
        self.level
    }

    /// The rows, if they can be read where they are.
    #[inline(always)]
    pub(super) const fn direct(&self) -> Option<DenseView<'a>> {
        self.direct
    }

    /// How many rows a pass should take as one [`block`](Self::block): a multiple of eight.
    pub(super) fn block_rows(&self) -> usize {
        BLOCK_VALUES.div_ceil(self.dim().max(1)).next_multiple_of(8)
    }

    /// One row, for loops.
    #[inline(always)]
    pub(super) fn read<'s>(&self, row: usize, scratch: &'s mut Vec<f32>) -> &'s [f32]
    where
        'a: 's,
    {
        if let Some(view) = self.direct {
            return view.row(row);
        }
        scratch.resize(self.dim(), 0.0);
        self.write(row, scratch);
        scratch
    }

    /// One row, which is allocated if it has to be converted.
    #[inline(always)]
    pub(super) fn row(&self, row: usize) -> Cow<'a, [f32]> {
        match self.direct {
            Some(view) => Cow::Borrowed(view.row(row)),
            None => Cow::Owned(self.gather(&[row])),
        }
    }

    /// One component.
    #[inline(always)]
    pub(super) fn value(&self, row: usize, column: usize) -> f32 {
        if let Some(view) = self.direct {
            return view.row(row)[column];
        }
        let stored = self.table.value(self.number(row), column);
        match self.inverse_norm(row) {
            Some(inverse) => inverse.times(stored),
            None if self.is_normalized => self.row(row)[column],
            None => stored,
        }
    }

    /// All of these rows.
    pub(crate) fn block<'s>(&self, scratch: &'s mut Vec<f32>) -> DenseView<'s>
    where
        'a: 's,
    {
        if let Some(view) = self.direct {
            return view;
        }
        scratch.resize(self.len * self.dim(), 0.0);
        self.write_all(scratch);
        DenseView::from_checked(scratch, self.len, self.dim())
    }

    /// Enough evenly spaced rows to place a [`Frame`].
    pub(super) fn sample<'s>(&self, scratch: &'s mut Vec<f32>) -> DenseView<'s>
    where
        'a: 's,
    {
        if let Some(view) = self.direct {
            return view;
        }
        let count = self.len.min(Frame::CENTRE_ROWS);
        *scratch = self.gather(&Vec::from_iter((0..count).map(|at| at * (self.len / count))));
        DenseView::from_checked(scratch, count, self.dim())
    }

    /// Some rows, one after the other.
    pub(super) fn gather(&self, rows: &[usize]) -> Vec<f32> {
        let mut scratch = Vec::new();
        let mut values = Vec::with_capacity(rows.len() * self.dim());
        for &row in rows {
            values.extend_from_slice(self.read(row, &mut scratch));
        }
        values
    }

    /// A copy of all rows, if there is memory for it.
    pub(super) fn copy(&self) -> Result<AlignedBuf<f32>, KernelError> {
        let len = self.len * self.dim();
        let what = if self.is_normalized { "the normalised rows" } else { "a copy of the rows" };
        let refusal = KernelError::OutOfMemory { what, bytes: len * size_of::<f32>() };
        let mut values = AlignedBuf::try_zeroed(len).ok_or(refusal)?;

        let dim = self.dim().max(1);
        let block_rows = self.block_rows();
        let write = |(block, out): (usize, &mut [f32])| {
            self.slice(block * block_rows, out.len() / dim).write_all(out)
        };
        if is_worth_threads(len) {
            values.par_chunks_mut(block_rows * dim).enumerate().for_each(write);
        } else {
            values.chunks_mut(block_rows * dim).enumerate().for_each(write);
        }
        Ok(values)
    }

    /// Calls `work` with all rows at once, which are copied if they have to be converted.
    pub(crate) fn with_view<T, E: From<KernelError>>(
        &self,
        work: impl FnOnce(DenseView<'_>) -> Result<T, E>,
    ) -> Result<T, E> {
        match self.direct {
            Some(view) => work(view),
            None => work(DenseView::from_checked(&self.copy()?, self.len, self.dim())),
        }
    }

    /// The bytes of a row in the table.
    #[inline(always)]
    pub(super) fn stored(&self, row: usize) -> &'a [u8] {
        match self.direct {
            Some(view) => bytemuck::cast_slice(view.row(row)),
            None => self.table.stored(self.number(row)),
        }
    }

    /// The size of one component in the table, which is not empty.
    pub(super) fn value_bytes(&self) -> usize {
        self.table.stored(0).len() / self.dim()
    }

    /// Starts loading a row.
    #[inline(always)]
    pub(super) fn prefetch(&self, row: usize) {
        let bytes = self.stored(row);
        prefetch_lines(bytes);
        // Rows seldom start at a cache line, so most end in a further one.
        prefetch(bytes, bytes.len() - 1);
        self.prefetch_norm(row);
    }

    /// Starts loading what a row needs beside its [stored](Self::stored) bytes.
    #[inline(always)]
    pub(super) fn prefetch_norm(&self, row: usize) {
        if let Some(inverse) = self.inverse_norms.get(row) {
            prefetch(inverse, 0);
        }
    }

    /// Writes one row. It is not inlined, so that loops over rows that need no conversion stay small.
    #[inline(never)]
    fn write(&self, row: usize, out: &mut [f32]) {
        match self.level.map(Cpu::of) {
            Some(cpu) => cpu.run(
                #[inline(always)]
                || self.write_with(cpu, row, out),
            ),
            None => self.write_by_division(row, out),
        }
    }

    /// The same within [`Cpu::run`].
    #[inline(always)]
    pub(super) fn write_with(&self, cpu: Cpu, row: usize, out: &mut [f32]) {
        let Some(inverse) = self.inverse_norm(row) else {
            return self.write_by_division(row, out);
        };
        if let SearchRows::F32(table) = &self.table {
            return inverse.times_row(cpu, table.row(self.number(row)), out);
        }

        self.widen(row, out);
        for x in out {
            *x = inverse.times(*x);
        }
    }

    /// Writes a row that has no inverse norm, or needs none.
    #[inline(always)]
    fn write_by_division(&self, row: usize, out: &mut [f32]) {
        self.widen(row, out);
        if self.is_normalized {
            normalize_block(self.level, out, self.dim());
        }
    }

    /// Writes all rows, one after the other.
    pub(super) fn write_all(&self, out: &mut [f32]) {
        let dim = self.dim().max(1);
        let rows = out.chunks_exact_mut(dim).enumerate();
        if !self.inverse_norms.is_empty() {
            for (row, out) in rows {
                self.prefetch_after(row);
                self.write(row, out);
            }
            return;
        }

        compiled_for(
            self.level.map(Level::narrowed),
            #[inline(always)]
            || {
                for (row, out) in rows {
                    self.prefetch_after(row);
                    self.widen(row, out);
                }
            },
        );
        if self.is_normalized {
            normalize_block(self.level, out, dim);
        }
    }

    /// Writes a row as it is in the table.
    #[inline(always)]
    fn widen(&self, row: usize, out: &mut [f32]) {
        let row = self.number(row);
        if let SearchRows::F32(table) = self.table {
            out.copy_from_slice(table.row(row));
        } else if let Some(level) = self.level {
            fetch::row(level.narrowed(), self.table, row, out);
        } else {
            self.table.row(row, out);
        }
    }

    /// Starts loading a row that a pass will soon reach, even if that is beyond this slice.
    #[inline(always)]
    fn prefetch_after(&self, row: usize) {
        fetch::prefetch_row(self.table, (self.number(row) + PREFETCH_ROWS).min(self.table.rows() - 1));
    }

    #[inline(always)]
    fn number(&self, row: usize) -> usize {
        self.list.map_or(self.first + row, |list| list[row])
    }

    #[inline(always)]
    fn inverse_norm(&self, row: usize) -> Option<InverseNorm> {
        self.inverse_norms.get(row).copied().filter(|inverse| inverse.is_usable())
    }
}

impl RowSource for PointRows<'_> {
    fn count(&self) -> usize {
        self.len
    }

    #[inline(always)]
    fn values<'s>(&'s self, row: usize, scratch: &'s mut Vec<f32>) -> &'s [f32] {
        if self.direct.is_none() {
            self.prefetch_after(row);
        }
        self.read(row, scratch)
    }
}
