//! Collects the neighbours or pairs of a result as bare numbers, so that all threads can complete and encode them.

use std::io;

use tensor_datasets::affordable_threads;
use tensor_datasets::files::write::{Cell, ColumnType, PIECE_BYTES, TableWriter};
use tensor_kernels::Threads;

use super::layout::Layout;

/// The most memory of a thread: its pieces, as numbers, as cells and encoded.
const THREAD_BYTES: u64 = 8 * PIECE_BYTES as u64;
/// So many pieces are collected for each thread.
const PIECES_PER_THREAD: usize = 2;

/// A row whose own cells are up to three integers, and then a score.
#[derive(Clone, Copy)]
pub(in crate::commands::files) struct ScoredRow {
    pub(in crate::commands::files) numbers: [u32; 3],
    pub(in crate::commands::files) score: f64,
}

impl ScoredRow {
    /// Replaces `cells` by those of this row, with its ids and texts.
    pub(super) fn write_cells<'a>(self, layout: &Layout<'a>, cells: &mut Vec<Cell<'a>>) {
        cells.clear();
        for (number, column) in self.numbers.into_iter().zip(&layout.columns) {
            if column.kind != ColumnType::Integer {
                break;
            }
            cells.push(Cell::Integer(number.into()));
        }
        cells.push(Cell::Float(self.score));
        layout.complete(cells);
    }
}

/// Rows that are not written yet. Where a piece ends depends on the rows alone.
pub(super) struct Pieces {
    threads: Threads,
    rows: Vec<ScoredRow>,
    ends: Vec<usize>,
    /// Those of the rows after the last end.
    bytes: usize,
}

impl Pieces {
    pub(super) const fn new(threads: Threads) -> Self {
        Self { threads, rows: Vec::new(), ends: Vec::new(), bytes: 0 }
    }

    #[inline]
    pub(super) fn push(
        &mut self,
        row: ScoredRow,
        layout: &Layout<'_>,
        table: &mut TableWriter,
    ) -> io::Result<()> {
        self.rows.push(row);
        self.bytes += layout.row_bytes(&row.numbers);
        if self.bytes < PIECE_BYTES { Ok(()) } else { self.end_piece(layout, table) }
    }

    fn end_piece(&mut self, layout: &Layout<'_>, table: &mut TableWriter) -> io::Result<()> {
        if self.ends.is_empty() {
            self.threads = affordable_threads(self.threads, THREAD_BYTES);
        }
        self.ends.push(self.rows.len());
        self.bytes = 0;

        let threads = self.threads.count();
        if threads == 1 || self.ends.len() >= PIECES_PER_THREAD * threads {
            self.flush(layout, table)
        } else {
            Ok(())
        }
    }

    pub(super) fn flush(&mut self, layout: &Layout<'_>, table: &mut TableWriter) -> io::Result<()> {
        if std::mem::take(&mut self.bytes) > 0 {
            self.ends.push(self.rows.len());
        }
        if self.ends.is_empty() {
            return Ok(());
        }

        let Self { rows, ends, .. } = &*self;
        table.write_pieces(self.threads, ends.len(), &|piece, take| {
            let start = piece.checked_sub(1).map_or(0, |before| ends[before]);
            let mut cells = Vec::new();
            rows[start..ends[piece]].iter().try_for_each(|row| {
                row.write_cells(layout, &mut cells);
                take(&cells, &layout.kept.of(&cells))
            })
        })?;
        self.rows.clear();
        self.ends.clear();
        Ok(())
    }
}
