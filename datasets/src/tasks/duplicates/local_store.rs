//! Brings batches of a table's rows together on this machine: straight from the table, or through scratch files.

use std::cell::OnceCell;
use std::hint::black_box;
use std::io;
use std::path::{Path, PathBuf};

use tensor_kernels::internal::batched::{
    BATCHED_ROW_BYTES, Batch, BatchError, Pass, RowBuffer, Store, batch_row_bytes, run_batch,
};
use tensor_kernels::{KernelError, Kernels, Metric, SearchRows, Threads, Threshold};

use crate::memory::{FreeMemory, SMALL};
use crate::scratch::ScratchFile;
use crate::workers::Workers;

/// What finding duplicates holds for each row beside its joins: its verdict, its copies, and the lists that it is in.
const TASK_ROW_BYTES: u64 = 40;
/// The memory of a batch. A larger one gains nothing.
const MIN_BATCH_BYTES: u64 = 8 << 20;
const MAX_BATCH_BYTES: u64 = 256 << 20;
/// A pass whose batches would together sweep the table more often than this is spilled.
const MAX_SWEEPS: usize = 3;
/// Bytes that a thread copies, writes or reads at a time.
const PIECE_BYTES: usize = if cfg!(test) { 64 } else { 512 << 10 };
/// Rows that lie further apart than this on average are read singly, and not with all that is between them.
const SPARSE_GAP_BYTES: usize = 32 << 10;
/// Threads that write to one file wait for each other.
const MAX_SCRATCH_FILES: usize = 16;

/// What [`duplicates_within`](super::duplicates_within) may use beside the rows. Nothing here changes an answer.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Limits {
    /// Bytes of memory; by default what is free. Only pairs may exceed it, as far as the system allows.
    pub memory: Option<u64>,
    /// For mapped rows that must be read in order: a folder with room for twice their bytes.
    pub spill: Option<PathBuf>,
    /// A folder for a copy of the rows in another order, if that does not fit in memory.
    pub scratch: Option<PathBuf>,
}

/// The memory without which the duplicates among so many dense rows cannot be found.
#[must_use]
pub const fn least_working_memory(rows: usize) -> u64 {
    (TASK_ROW_BYTES + BATCHED_ROW_BYTES as u64).saturating_mul(rows as u64).saturating_add(MIN_BATCH_BYTES)
}

pub(super) struct LocalStore<'a> {
    kernels: &'a Kernels,
    rows: SearchRows<'a>,
    metric: Metric,
    threshold: Threshold,
    /// What the limits leave for a join and its batches.
    budget: u64,
    spill: Option<&'a Path>,
    /// They are overwritten by each pass.
    scratch: OnceCell<Vec<ScratchFile>>,
    workers: Workers,
}

/// Where a batch lies once it is spilled.
#[derive(Clone, Copy)]
struct Place<'a> {
    file: &'a ScratchFile,
    offset: u64,
}

impl<'a> LocalStore<'a> {
    /// The rows must [suit](RowBuffer::suits) a buffer.
    pub(super) fn new(
        kernels: &'a Kernels,
        rows: SearchRows<'a>,
        (metric, threshold): (Metric, Threshold),
        limits: &'a Limits,
    ) -> Self {
        let workers = Workers::new(
            Threads::from_count(kernels.threads()),
            rows.rows() * rows.row_bytes() / PIECE_BYTES,
        );
        Self {
            kernels,
            rows,
            metric,
            threshold,
            budget: limits.memory.unwrap_or(u64::MAX).saturating_sub(TASK_ROW_BYTES * rows.rows() as u64),
            spill: limits.spill.as_deref(),
            scratch: OnceCell::new(),
            workers,
        }
    }

    /// What a join that holds so many bytes may add to save time. Half of the free memory is left to what no estimate
    /// knows: pairs, stacks and the allocator's slack.
    fn spare_memory(&self, held_bytes: u64) -> u64 {
        self.budget.saturating_sub(held_bytes).min(FreeMemory::now().own / 2)
    }

    /// Whether a join may take so many bytes.
    pub(super) fn has_room_for(&self, bytes: u64) -> bool {
        bytes <= SMALL.min(self.budget) || bytes <= self.spare_memory(0)
    }

    fn piece_rows(&self) -> usize {
        PIECE_BYTES.div_ceil(self.rows.row_bytes())
    }

    /// Consecutive rows are not copied.
    fn gather<'b>(&'b self, rows: &[u32], buffer: &'b mut RowBuffer<'a>) -> SearchRows<'b> {
        let table = self.rows;
        if let Some(first) = first_of_consecutive(rows) {
            return table.slice(first..first + rows.len());
        }
        if self.spill.is_some() && span(rows) * table.row_bytes() > rows.len() * SPARSE_GAP_BYTES {
            rows.iter().for_each(|&row| RowBuffer::request(table, row));
        }
        let places = buffer.refill(rows.len()).chunks_mut(self.piece_rows() * table.row_bytes());
        self.workers
            .map(rows.chunks(self.piece_rows()).zip(places), |(rows, out)| copy_rows(table, rows, out));
        buffer.view()
    }

    fn scratch_files(&self, folder: &Path) -> io::Result<&[ScratchFile]> {
        if let Some(files) = self.scratch.get() {
            return Ok(files);
        }
        let count = self.workers.count().min(MAX_SCRATCH_FILES);
        let files = (0..count).map(|_| ScratchFile::new(folder)).collect::<io::Result<_>>()?;
        Ok(self.scratch.get_or_init(|| files))
    }

    /// Reads the table once, a stretch at a time, and writes each batch's rows of the stretch to their place.
    fn spill(&self, batches: &[&[u32]], folder: &Path) -> Result<Vec<Place<'_>>, BatchError> {
        let files = self.scratch_files(folder)?;
        let table = self.rows;
        let mut ends = vec![0; files.len()];
        let mut places = Vec::new();
        for rows in batches {
            // The files stay about equally long, so that they take no more room than the largest pass.
            let shortest = (0..files.len()).min_by_key(|&file| ends[file]).unwrap_or_default();
            places.push(Place { file: &files[shortest], offset: ends[shortest] });
            ends[shortest] += (rows.len() * table.row_bytes()) as u64;
        }

        let stretch_rows = batches.iter().map(|rows| rows.len()).max().unwrap_or(1);
        let is_dense = batches.iter().map(|rows| rows.len()).sum::<usize>() >= table.rows() / 2;
        let piece_rows = self.piece_rows();
        for start in (0..table.rows()).step_by(stretch_rows) {
            self.check_cancellation()?;
            let end = table.rows().min(start + stretch_rows);
            if is_dense {
                // The system reads ahead only for accesses in order.
                black_box((start..end).fold(0, |bits, row| bits ^ RowBuffer::stored(table, row as u32)[0]));
            }

            let written = self.workers.map(batches.iter().zip(&places), |(rows, place)| {
                let [first, last] =
                    [start, end].map(|limit| rows.partition_point(|&row| (row as usize) < limit));
                let mut bytes = Vec::new();
                for (at, rows) in (first..).step_by(piece_rows).zip(rows[first..last].chunks(piece_rows)) {
                    bytes.resize(rows.len() * table.row_bytes(), 0);
                    copy_rows(table, rows, &mut bytes);
                    place.file.write(place.offset + (at * table.row_bytes()) as u64, &bytes)?;
                }
                Ok(())
            });
            written.into_iter().collect::<io::Result<()>>()?;
        }
        Ok(places)
    }

    fn read_back(&self, place: Place<'_>, out: &mut [u8]) -> io::Result<()> {
        let offsets = (place.offset..).step_by(PIECE_BYTES);
        let read = self
            .workers
            .map(offsets.zip(out.chunks_mut(PIECE_BYTES)), |(offset, out)| place.file.read(offset, out));
        read.into_iter().collect()
    }

    fn check_cancellation(&self) -> Result<(), BatchError> {
        match self.kernels.control() {
            Some(control) if control.is_cancelled() => Err(KernelError::Cancelled.into()),
            _ => Ok(()),
        }
    }
}

impl Store for LocalStore<'_> {
    fn shape(&self) -> (usize, usize) {
        (self.rows.rows(), self.rows.dim())
    }

    fn in_memory(&self, held_bytes: usize) -> Option<SearchRows<'_>> {
        (self.spill.is_none() && self.has_room_for(held_bytes as u64)).then_some(self.rows)
    }

    fn batch_rows(&self, held_bytes: usize) -> usize {
        let least = if cfg!(test) { 0 } else { MIN_BATCH_BYTES };
        let bytes = self.spare_memory(held_bytes as u64).clamp(least, MAX_BATCH_BYTES);
        bytes as usize / batch_row_bytes(self.rows.row_bytes(), self.rows.dim())
    }

    fn run(&self, pass: Pass<'_>) -> Result<(), BatchError> {
        let is_scattered =
            pass.batches.iter().map(|rows| span(rows)).sum::<usize>() > MAX_SWEEPS * self.rows.rows();
        let places = match self.spill {
            Some(folder) if is_scattered => self.spill(pass.batches, folder)?,
            _ => Vec::new(),
        };

        let mut of_shared = RowBuffer::new(self.rows, pass.shared.len());
        let shared = self.gather(pass.shared, &mut of_shared);
        let mut buffer =
            RowBuffer::new(self.rows, pass.batches.iter().map(|rows| rows.len()).max().unwrap_or(0));
        for (number, listed) in pass.batches.iter().enumerate() {
            let rows = match places.get(number) {
                Some(&place) => {
                    self.read_back(place, buffer.refill(listed.len()))?;
                    buffer.view()
                }
                None => self.gather(listed, &mut buffer),
            };
            let batch = Batch { shared, rows, metric: self.metric, threshold: self.threshold };
            (pass.collect)(number, run_batch(self.kernels, (pass.task)(number), batch)?)?;
        }
        Ok(())
    }
}

/// The distance from the first of some ascending rows to the last.
fn span(rows: &[u32]) -> usize {
    rows.last().map_or(0, |last| (last - rows[0]) as usize)
}

/// The first of some ascending rows, if none is missing between it and the last.
fn first_of_consecutive(rows: &[u32]) -> Option<usize> {
    rows.first().filter(|_| span(rows) + 1 == rows.len()).map(|&first| first as usize)
}

fn copy_rows(table: SearchRows<'_>, rows: &[u32], out: &mut [u8]) {
    for (&row, out) in rows.iter().zip(out.chunks_exact_mut(table.row_bytes())) {
        out.copy_from_slice(RowBuffer::stored(table, row));
    }
}
