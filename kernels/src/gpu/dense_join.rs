//! Joins of dense rows. The device [lists](super::lists) the pairs that may be within the threshold, and the CPU decides
//! and scores them.
//!
//! The left rows go in batches, and the device scans for the next while the CPU scores one. The lists of a batch are
//! handed on in chunks, so that few pairs are in memory even if every row has many.

use std::collections::VecDeque;
use std::sync::Arc;

use rayon::prelude::*;
use tensor_shaders::lists::TILE;

use super::device::Gpu;
use super::device::fault::Fault;
use super::device::passed::Tile;
use super::device::stream::Stream;
use super::lists::{self, Asked, Batch, List, Lister, Reading, Space, Table, key_of};
use crate::accelerator::FIRST_CHUNK_ROWS;
use crate::dense::join::Scorer;
use crate::platform::isa::Level;
use crate::run::Fallback;
use crate::types::{Cancellation, DensePairs, Metric, ScoredPair, Threshold};

/// The most candidates in a chunk of more than one row.
const CHUNK_CANDIDATES: usize = 1 << 22;
/// A table that is joined with itself has at least this many batches. Only within one are pairs multiplied twice.
const MIN_BATCHES: usize = 24;
/// Each of the first batches has this many times the rows of the one before.
const GROWTH: usize = 4;
/// A batch takes at most about this many submissions, so that progress is reported often.
const BATCH_SUBMISSIONS: u64 = 16;
/// Left rows that one task scores, at most.
const TASK_ROWS: usize = 64;

/// Whether the device supports a join, and it has enough pairs.
pub(super) fn check_shape(least_pairs: u64, pairs: DensePairs<'_>) -> Result<(), Fallback> {
    lists::check_shape(least_pairs, pairs.count(), pairs.right.rows(), pairs.left.dim())
}

/// What is known of a left row's partners.
enum Partners {
    Listed(List),
    /// They are counted, and still have to be listed.
    Counted(Asked),
    /// The CPU tries every right row.
    Unknown(u32),
}

impl Partners {
    fn of(batch: Batch) -> impl Iterator<Item = Self> {
        let listed = batch.lists.into_iter().map(Self::Listed);
        listed
            .chain(batch.overflowed.into_iter().map(Self::Counted))
            .chain(batch.unlisted.into_iter().map(Self::Unknown))
    }

    const fn row(&self) -> usize {
        match *self {
            Self::Listed(List { row, .. }) | Self::Counted(Asked { row, .. }) | Self::Unknown(row) => {
                row as usize
            }
        }
    }
}

/// A join whose right rows are packed.
pub(super) struct DeviceDenseJoin<'a> {
    lister: Lister<'a>,
    scorer: Scorer<'a>,
    pairs: DensePairs<'a>,
    floor: f64,
    cancellation: &'a Cancellation,
    stream: Stream<'a>,
    /// The first left row that is in no batch yet.
    next_row: usize,
    /// The rows of the next batch, and of the largest.
    batch_rows: usize,
    max_batch_rows: usize,
    /// The batch that the device is working on.
    pending: Option<Reading<'a>>,
    /// The rows of a finished batch that no chunk has covered, ascending.
    ready: VecDeque<Partners>,
}

impl<'a> DeviceDenseJoin<'a> {
    pub(super) fn new(
        gpu: &'a Gpu,
        (level, tile): (Level, Tile),
        pairs: DensePairs<'a>,
        (metric, threshold): (Metric, Threshold),
        cancellation: &'a Cancellation,
    ) -> Result<Self, Fault> {
        let space = if pairs.is_by_magnitude {
            Space::by_magnitude(level, pairs.right)
        } else {
            Space::new(level, metric, pairs.right)
        };
        let floor = space.floor(Some(threshold));
        let table = Table::in_order(gpu, Arc::new(space), pairs.right)?;
        let lister = Lister::new(gpu, tile, table, None, cancellation).by_magnitude(pairs.is_by_magnitude);

        let mut max_batch_rows = lister.batch_rows();
        if lister.table().is_resident() {
            let row_products = (pairs.right.rows() * pairs.right.dim()) as u64;
            let by_time = (tile.submission_products / row_products).saturating_mul(BATCH_SUBMISSIONS);
            max_batch_rows =
                max_batch_rows.min((by_time.min(u32::MAX.into()) as usize + 1).next_multiple_of(TILE));
        }
        if pairs.triangle {
            max_batch_rows =
                max_batch_rows.min((pairs.left.rows() / MIN_BATCHES + 1).next_multiple_of(FIRST_CHUNK_ROWS));
        }

        Ok(Self {
            scorer: Scorer::new(level, pairs, metric, threshold),
            pairs,
            floor,
            cancellation,
            stream: lister.stream(),
            lister,
            next_row: 0,
            batch_rows: FIRST_CHUNK_ROWS.min(max_batch_rows),
            max_batch_rows,
            pending: None,
            ready: VecDeque::new(),
        })
    }

    /// The number of left rows done, and the pairs of those that no earlier call covered.
    pub(super) fn next_chunk(&mut self) -> Result<Option<(usize, Vec<ScoredPair>)>, Fault> {
        if self.ready.is_empty() {
            self.finish_batch()?;
        }
        let rows = self.take_chunk()?;
        let Some(last) = rows.last().filter(|_| !self.cancellation.is_cancelled()) else { return Ok(None) };

        let task_rows = rows.len().div_ceil(4 * rayon::current_num_threads()).min(TASK_ROWS);
        let scored: Vec<_> =
            rows.par_chunks(task_rows).map(|rows| self.score(rows)).collect::<Result<_, _>>()?;
        Ok(Some((last.row() + 1, scored.concat())))
    }

    fn finish_batch(&mut self) -> Result<(), Fault> {
        let reading = match self.pending.take() {
            Some(reading) => reading,
            None => match self.start_batch()? {
                Some(reading) => reading,
                None => return Ok(()),
            },
        };
        // The first batches show the device's pace, so nothing may run ahead of them.
        if self.next_row > self.max_batch_rows {
            self.pending = self.start_batch()?;
        }

        if !self.cancellation.is_cancelled() {
            self.ready.extend(Partners::of(reading.finish()?));
            self.ready.make_contiguous().sort_by_key(Partners::row);
        }
        Ok(())
    }

    fn start_batch(&mut self) -> Result<Option<Reading<'a>>, Fault> {
        let rows = self.next_row..self.pairs.left.rows().min(self.next_row + self.batch_rows);
        if rows.is_empty() {
            return Ok(None);
        }
        self.next_row = rows.end;
        self.batch_rows = self.max_batch_rows.min(GROWTH * self.batch_rows);

        let ask = |row| Asked { first_partner: self.first_partner(row), ..Asked::new(row, self.floor) };
        let asked = Vec::from_iter(rows.map(ask));
        self.lister.start(&mut self.stream, self.pairs.left, &asked).map(Some)
    }

    const fn first_partner(&self, row: usize) -> u32 {
        if self.pairs.triangle { row as u32 + 1 } else { 0 }
    }

    /// The next rows, ascending. None of them is only counted, unless the call is cancelled.
    fn take_chunk(&mut self) -> Result<Vec<Partners>, Fault> {
        let mut candidates = 0;
        let fits = |partners: &&Partners| {
            candidates += match partners {
                Partners::Listed(list) => list.partners().len(),
                Partners::Counted(asked) => asked.count,
                Partners::Unknown(_) => self.pairs.right.rows(),
            };
            candidates <= CHUNK_CANDIDATES
        };
        let count = self.ready.iter().take_while(fits).count().max(1).min(self.ready.len());

        let mut rows = Vec::with_capacity(count);
        let mut counted = Vec::new();
        for partners in self.ready.drain(..count) {
            match partners {
                Partners::Counted(asked) => counted.push(asked),
                other => rows.push(other),
            }
        }
        self.lister.again(self.pairs.left, counted, &mut |batch, _| {
            rows.extend(Partners::of(batch));
            Ok(())
        })?;
        rows.sort_by_key(Partners::row);
        Ok(rows)
    }

    /// The pairs of some rows. The device's product for each is compared with the exact one.
    fn score(&self, rows: &[Partners]) -> Result<Vec<ScoredPair>, Fault> {
        let candidates = |partners: &Partners| match partners {
            Partners::Listed(list) => list.partners().collect(),
            _ => Vec::from_iter(self.first_partner(partners.row())..self.pairs.right.rows() as u32),
        };
        let with_candidates = rows.iter().map(|partners| (partners.row(), candidates(partners)));
        let found = self.scorer.pairs_among(with_candidates, self.cancellation);

        let space = self.lister.table().space();
        let mut rest = &found[..];
        for partners in rows {
            let own;
            (own, rest) = rest.split_at(rest.partition_point(|pair| pair.left as usize == partners.row()));
            let Partners::Listed(list) = partners else { continue };
            for pair in own {
                let score = if self.pairs.is_by_magnitude { pair.score.abs() } else { pair.score };
                list.check_key(space, pair.right, key_of(space.metric(), score))?;
            }
        }
        Ok(found)
    }
}
