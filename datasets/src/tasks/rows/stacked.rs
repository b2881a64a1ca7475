//! One table that is made of the rows of several, in any order.

use std::io;
use std::path::Path;

use bytemuck::cast_slice_mut;
use tensor_kernels::internal::batched::RowBuffer;
use tensor_kernels::{
    AlignedBuf, Control, DenseRows, MappedRows, NarrowRows, NarrowType, SearchRows, SparseBatch, Threads,
};

use super::view::RowsView;
use crate::files::{BitLayout, BitRows, Given, Rows, WideRows};
use crate::memory::check_memory;
use crate::scratch::ScratchFile;
use crate::workers::Workers;

/// Bytes that a thread copies at a time.
const PIECE_BYTES: usize = 512 << 10;

/// Tables of one width, whose rows are numbered through all of them. There is at least one.
#[derive(Debug, Clone, Copy)]
pub(in crate::tasks) struct Stack<'a>(pub(in crate::tasks) &'a [RowsView<'a>]);

impl<'a> Stack<'a> {
    pub(in crate::tasks) fn rows(self) -> usize {
        self.0.iter().map(|part| part.rows()).sum()
    }

    pub(in crate::tasks) fn dim(self) -> usize {
        self.0[0].dim()
    }

    /// The table that has a row, and its number there.
    #[inline]
    pub(in crate::tasks) fn locate(self, mut row: usize) -> (RowsView<'a>, usize) {
        let mut part = 0;
        while row >= self.0[part].rows() {
            row -= self.0[part].rows();
            part += 1;
        }
        (self.0[part], row)
    }

    pub(in crate::tasks) fn has_sparse_rows(self) -> bool {
        self.0.iter().any(|part| matches!(part, RowsView::Sparse(_)))
    }

    /// The bytes of a copy that can lie in a scratch file.
    pub(in crate::tasks) fn mappable_bytes(self) -> Option<u64> {
        let is_mappable =
            |part: &RowsView<'_>| part.wide().is_none() && part.dense().is_some_and(RowBuffer::suits);
        self.0.iter().all(is_mappable).then(|| (self.rows() * self.dense_layout().1) as u64)
    }

    /// A copy of the rows in this order. With a `scratch` folder it is mapped, for which it must have
    /// [`mappable_bytes`](Self::mappable_bytes).
    pub(in crate::tasks) fn copy(
        self,
        order: &[u32],
        scratch: Option<&Path>,
        threads: Threads,
        control: &Control,
    ) -> io::Result<Rows> {
        match self.0 {
            [only] if self.mappable_bytes().is_none() => only.copy(order, threads),
            [RowsView::Bits(first), ..] => {
                let mut bits = BitRows::with_capacity(BitLayout::Packed, order.len(), first.width())?;
                self.located(order).for_each(|(part, row)| bits.push(part.stored(row).2));
                Ok(Rows::Bits(bits))
            }
            _ if self.has_sparse_rows() => self.copy_sparse(order),
            parts if parts.iter().any(|part| part.wide().is_some()) => {
                let rounded = self.copy_dense(order, None, threads, control)?;
                check_memory((8 * order.len() * self.dim()) as u64)?;
                let mut given = Vec::with_capacity(order.len() * self.dim());
                self.located(order).for_each(|(part, row)| given.extend_from_slice(&part.given(row)));
                Ok(Rows::Wide(WideRows::new(Given::Memory(given), rounded)))
            }
            _ => self.copy_dense(order, scratch, threads, control),
        }
    }

    fn located(self, order: &[u32]) -> impl Iterator<Item = (RowsView<'a>, usize)> {
        order.iter().map(move |&row| self.locate(row as usize))
    }

    fn copy_sparse(self, order: &[u32]) -> io::Result<Rows> {
        let non_zeros: usize = self.0.iter().filter_map(|part| part.non_zeros()).sum();
        check_memory(8 * (non_zeros + order.len()) as u64)?;

        let mut indptr = vec![0];
        let mut indices = Vec::with_capacity(non_zeros);
        let mut values = Vec::with_capacity(non_zeros);
        for (part, row) in self.located(order) {
            for (index, value) in part.non_zero_entries(row) {
                indices.push(index as u32);
                values.push(value);
            }
            indptr.push(indices.len());
        }
        SparseBatch::new(self.dim() as u32, indptr, indices, values)
            .map(Rows::Sparse)
            .map_err(io::Error::other)
    }

    /// The narrow type that all tables have, if any, and the bytes of a row in that or in f32.
    fn dense_layout(self) -> (Option<NarrowType>, usize) {
        let types = Vec::from_iter(self.0.iter().map(|part| part.dense().and_then(narrow_type)));
        match self.0[0].dense() {
            Some(first) if types[0].is_some() && types.iter().all(|own| *own == types[0]) => {
                (types[0].clone(), first.row_bytes())
            }
            _ => (None, size_of::<f32>() * self.dim()),
        }
    }

    fn copy_dense(
        self,
        order: &[u32],
        scratch: Option<&Path>,
        threads: Threads,
        control: &Control,
    ) -> io::Result<Rows> {
        let (narrow, row_bytes) = self.dense_layout();
        let is_narrow = narrow.is_some();
        let fill = |rows: &[u32], out: &mut [u8]| {
            if control.is_cancelled() {
                return Err(io::Error::from(io::ErrorKind::Interrupted));
            }
            for ((part, row), out) in self.located(rows).zip(out.chunks_exact_mut(row_bytes)) {
                match part.dense() {
                    Some(part) if is_narrow => out.copy_from_slice(RowBuffer::stored(part, row as u32)),
                    Some(part) => part.write_row(row, cast_slice_mut(out)),
                    None => return Err(io::Error::other("the tables have different kinds of rows")),
                }
            }
            Ok(())
        };

        let piece_rows = PIECE_BYTES.div_ceil(row_bytes);
        let workers = Workers::new(threads, order.len() / piece_rows);
        let [rows, dim] = [order.len(), self.dim()];
        if let Some(folder) = scratch {
            let file = ScratchFile::new(folder)?;
            let written = workers.map(order.chunks(piece_rows).enumerate(), |(piece, rows)| {
                let mut bytes = AlignedBuf::<u8>::zeroed(rows.len() * row_bytes);
                fill(rows, &mut bytes)?;
                file.write((piece * piece_rows * row_bytes) as u64, &bytes[..])
            });
            written.into_iter().collect::<io::Result<()>>()?;
            let mapped = match narrow {
                Some(narrow) => NarrowRows::map(narrow, file.file(), 0, rows, dim).map(Rows::Narrow),
                None => MappedRows::new(file.file(), 0, rows, dim).map(Rows::Mapped),
            };
            return mapped.map_err(io::Error::other);
        }

        check_memory((rows * row_bytes) as u64)?;
        let fill_all = |out: &mut [u8]| {
            let pieces = order.chunks(piece_rows).zip(out.chunks_mut(piece_rows * row_bytes));
            workers.map(pieces, |(rows, out)| fill(rows, out)).into_iter().collect::<io::Result<()>>()
        };
        let Some(narrow) = narrow else {
            let mut values = AlignedBuf::<f32>::zeroed(rows * dim);
            fill_all(cast_slice_mut(&mut values))?;
            return DenseRows::new(values, rows, dim).map(Rows::Dense).map_err(io::Error::other);
        };
        let mut bytes = AlignedBuf::zeroed(rows * row_bytes);
        fill_all(&mut bytes)?;
        NarrowRows::new(narrow, bytes, rows, dim).map(Rows::Narrow).map_err(io::Error::other)
    }
}

/// The type in which the stored bytes of these rows have their values. `None` for f32 and for quantised codes.
fn narrow_type(rows: SearchRows<'_>) -> Option<NarrowType> {
    match rows {
        SearchRows::Half(halves) => Some(NarrowType::Half(halves.kind())),
        SearchRows::Bytes(bytes) if RowBuffer::suits(rows) => {
            // The two types differ only where the highest bit is set.
            let high = bytes.codes().iter().position(|&code| code < 0);
            let is_unsigned = high.is_some_and(|at| rows.value(at / rows.dim(), at % rows.dim()) > 0.0);
            Some(if is_unsigned { NarrowType::UInt8 } else { NarrowType::Int8 })
        }
        _ => None,
    }
}
