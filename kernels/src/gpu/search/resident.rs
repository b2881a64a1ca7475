//! A corpus in the memory of a device: coded when a search first asks for it, and kept as long as the corpus is.

use std::any::Any;
use std::ops::Range;
use std::sync::Arc;

use tensor_shaders::tile::{Row, SIDE};
use wgpu::BufferUsages;

use super::MAX_QUERIES;
use super::coded::{Coding, RowBounds};
use super::heads::{CodedVectors, HeadSums, Heads};
use crate::accelerator::host::Phase;
use crate::coding::heads::MAX_DIRECTIONS;
use crate::gpu::device::Gpu;
use crate::gpu::device::fault::Fault;
use crate::gpu::device::memory::{Lease, Reservation, buffer_size};
use crate::gpu::device::rate::PRODUCT_BYTES;
use crate::gpu::rows::tile_rows::{TileRows, WORD_BYTES, WeightedSums, weighted};
use crate::planner::corpus::Corpus;
use crate::platform::isa::Level;
use crate::types::{Metric, RowMask, SearchRows};

/// Tiles of a long strip: parts of a corpus are padded to whole ones.
pub(super) const STRIP_TILES: usize = 4;
const STRIP: usize = STRIP_TILES * SIDE;
/// Rows that one word of a [`Mask`] covers.
const MASK_BITS: usize = 32;
/// More rows than these have more strips than every adapter can bind for all queries.
const MAX_ROWS: usize = 1 << 24;
/// Bytes that each thread codes before they are sent, so that they are summed and copied while they are in its cache.
const CHUNK_BYTES: usize = 512 << 10;

/// The rows of a corpus or of a piece of it, coded one way.
#[derive(Debug)]
pub(super) struct ResidentCorpus {
    pub(super) coding: Coding,
    /// The first is a multiple of 32.
    pub(super) rows: Range<usize>,
    pub(super) bounds: RowBounds,
    pub(super) tail_sums: WeightedSums,
    pub(super) head_sums: HeadSums,
    /// Words of the tail of a row.
    pub(super) words: usize,
    pub(super) parts: Vec<CorpusPart>,
    /// Their share of the memory that may be kept. A piece has none.
    _kept: Option<Reservation>,
}

/// Some consecutive rows.
#[derive(Debug)]
pub(super) struct CorpusPart {
    /// The rows of the corpus; the first is a multiple of 32.
    pub(super) rows: Range<usize>,
    /// Tiles, padding included: a multiple of [`STRIP_TILES`].
    pub(super) tiles: usize,
    /// Tails, and from the vector `heads_at` on heads.
    pub(super) codes: Lease,
    pub(super) heads_at: u32,
    pub(super) infos: Lease,
    /// Every row that is there.
    pub(super) all: Mask,
    /// Those of every 32nd row, with which the words of masks go into the checksums.
    pub(super) weights: Vec<[u32; 2]>,
}

/// A part whose tails are on the device, and whose heads and offsets are not known yet.
struct SentTails {
    rows: Range<usize>,
    codes: Lease,
    infos: Vec<Row>,
}

/// Which rows of a part may be found.
#[derive(Debug)]
pub(super) struct Mask {
    /// Bit i of word w: row 32w + i of the part.
    pub(super) words: Lease,
    /// What they add to the checksums, by the weight of a query.
    pub(super) sums: [u32; 2],
}

impl Mask {
    fn upload(
        gpu: &Gpu,
        rows: &Range<usize>,
        weights: &[[u32; 2]],
        only: Option<&RowMask>,
    ) -> Result<Self, Fault> {
        let words = allowed(rows, weights.len(), only);
        let sums = weighted(words.iter().copied().zip(weights.iter().copied()));
        let words = gpu.memory().upload(gpu, bytemuck::cast_slice(&words), BufferUsages::STORAGE)?;
        Ok(Self { words, sums })
    }
}

impl CorpusPart {
    /// Those of its rows that the mask allows.
    pub(super) fn mask(&self, gpu: &Gpu, only: &RowMask) -> Result<Mask, Fault> {
        Mask::upload(gpu, &self.rows, &self.weights, Some(only))
    }
}

impl ResidentCorpus {
    /// The rows of the corpus as the metric needs them, on this device; [`Fault::OverCap`] if they do not fit.
    pub(super) fn of(
        gpu: &Gpu,
        level: Level,
        corpus: &Corpus<'_>,
        metric: Metric,
    ) -> Result<Arc<Self>, Fault> {
        let is_normalised = Coding::is_normalised(metric);
        let residence = corpus.residence(is_normalised);
        let on_this_device = |cached: Option<&Arc<dyn Any + Send + Sync>>| {
            let cached = Arc::clone(cached?);
            match cached.downcast::<Self>() {
                Ok(resident) if resident.parts.iter().all(|part| gpu.memory().owns(&part.codes)) => {
                    Some(resident)
                }
                _ => None,
            }
        };
        if let Some(resident) = on_this_device(residence.lock().as_ref()) {
            return Ok(resident);
        }

        // Not under the lock: while rows are coded, this thread of the pool may run another search up to here.
        let rows = corpus.rows().for_metric(metric);
        let coding = Coding::new(level, rows, 0..rows.rows(), metric);
        let kept = gpu.memory().reserve(bytes_of(gpu, rows, coding.directions()))?;
        let uploaded = Arc::new(Self::upload(gpu, coding, rows, 0..rows.rows(), Some(kept))?);

        let mut slot = residence.lock();
        if let Some(resident) = on_this_device(slot.as_ref()) {
            // Another search uploaded them first.
            return Ok(resident);
        }
        *slot = Some(Arc::clone(&uploaded) as Arc<dyn Any + Send + Sync>);
        Ok(uploaded)
    }

    /// Cuts rows that do not fit into pieces that fit beside all that the device may keep.
    pub(super) fn pieces(
        gpu: &Gpu,
        rows: SearchRows<'_>,
    ) -> impl ExactSizeIterator<Item = Range<usize>> + use<> {
        let bytes = row_bytes(rows.dim(), MAX_DIRECTIONS) + size_of::<Row>();
        ranges(0..rows.rows(), whole_strips(gpu.transient_bytes(), bytes))
    }

    /// One of the [`pieces`](Self::pieces), for the time of a search.
    pub(super) fn piece(
        gpu: &Gpu,
        level: Level,
        rows: SearchRows<'_>,
        range: Range<usize>,
        metric: Metric,
    ) -> Result<Self, Fault> {
        let rows = rows.for_metric(metric);
        Self::upload(gpu, Coding::new(level, rows, range.clone(), metric), rows, range, None)
    }

    /// Sends the tails as they are coded, and then the heads and offsets, whose unit depends on all rows.
    fn upload(
        gpu: &Gpu,
        coding: Coding,
        rows: SearchRows<'_>,
        range: Range<usize>,
        kept: Option<Reservation>,
    ) -> Result<Self, Fault> {
        let words = TileRows::words_of_bytes(rows.dim());
        let directions = coding.directions();
        let tail_bytes = words * WORD_BYTES;
        let row_bytes = row_bytes(rows.dim(), directions);
        let chunk_rows = whole_strips(CHUNK_BYTES * rayon::current_num_threads(), tail_bytes) + STRIP;

        let mut vectors = CodedVectors::with_capacity(range.len(), directions);
        let mut tail_sums = WeightedSums::default();
        let mut sent = Vec::new();
        for part in ranges(range.clone(), part_rows(gpu, row_bytes)) {
            let padded = part.len().next_multiple_of(STRIP);
            let usage = BufferUsages::STORAGE | BufferUsages::COPY_DST;
            let codes = gpu.memory().lease(gpu, (padded * row_bytes) as u64, usage)?;
            let mut infos = Vec::with_capacity(padded);
            for chunk in ranges(part.clone(), chunk_rows) {
                let (tails, coded) = coding.rows(rows, chunk, STRIP_TILES);
                tail_sums = tail_sums.add(&tails.sums());
                codes.write(gpu, infos.len() * tail_bytes, bytemuck::cast_slice(&tails.fours))?;
                infos.extend(tails.infos);
                vectors.extend(&coded);
            }
            sent.push(SentTails { rows: part, codes, infos });
        }

        let bounds = RowBounds::of(&vectors);
        let mut head_sums = HeadSums::default();
        let mut parts = Vec::new();
        let mut vectors = vectors.iter();
        for SentTails { rows, codes, mut infos } in sent {
            let mut heads = Heads::zeroed(infos.len(), directions);
            let heads_at = infos.len() * tail_bytes;
            for (row, vector) in vectors.by_ref().take(rows.len()).enumerate() {
                heads.set(row, &vector, bounds.factor);
                infos[row].value = vector.offset(bounds.factor);
            }
            Phase::Checksums.run(|| head_sums.add(&heads, &infos));
            codes.write(gpu, heads_at, bytemuck::cast_slice(&heads.words))?;

            let weights: Vec<_> = infos.iter().step_by(MASK_BITS).map(|info| info.weights).collect();
            parts.push(CorpusPart {
                tiles: infos.len() / SIDE,
                codes,
                heads_at: (heads_at / size_of::<[u32; 4]>()) as u32,
                infos: gpu.memory().upload(gpu, bytemuck::cast_slice(&infos), BufferUsages::STORAGE)?,
                all: Mask::upload(gpu, &rows, &weights, None)?,
                weights,
                rows,
            });
        }
        Ok(Self { coding, rows: range, bounds, tail_sums, head_sums, words, parts, _kept: kept })
    }
}

/// Bytes of a tail, a head and a scale.
const fn row_bytes(dim: usize, directions: usize) -> usize {
    (TileRows::words_of_bytes(dim) + directions + 1) * WORD_BYTES
}

/// Rows of a part: comparing it with a full batch of queries is one submission's work.
fn part_rows(gpu: &Gpu, row_bytes: usize) -> usize {
    let work_bytes = usize::try_from(gpu.work().saturating_mul(PRODUCT_BYTES as u64)).unwrap_or(usize::MAX);
    let bytes = (work_bytes / MAX_QUERIES).min(gpu.part_bytes()).max(1);
    // The size of a buffer is a power of two.
    whole_strips(1 << bytes.ilog2(), row_bytes)
}

/// Bytes of all buffers of a corpus, or more than any device has if its rows are too many.
fn bytes_of(gpu: &Gpu, rows: SearchRows<'_>, directions: usize) -> u64 {
    if rows.rows() > MAX_ROWS {
        return u64::MAX;
    }

    let row_bytes = row_bytes(rows.dim(), directions);
    let buffers = ranges(0..rows.rows(), part_rows(gpu, row_bytes)).flat_map(|part| {
        let padded = part.len().next_multiple_of(STRIP);
        // Codes, infos and mask.
        [row_bytes * padded, size_of::<Row>() * padded, padded / 8]
    });
    buffers.map(|bytes| buffer_size(bytes as u64)).sum()
}

/// The rows of as many long strips as fit these bytes, or of one.
fn whole_strips(bytes: usize, row_bytes: usize) -> usize {
    (bytes / row_bytes / STRIP).max(1) * STRIP
}

fn ranges(all: Range<usize>, len: usize) -> impl ExactSizeIterator<Item = Range<usize>> {
    all.clone().step_by(len).map(move |first| first..all.end.min(first + len))
}

/// Bit i of word w: row 32w + i of the part is there, and in the mask if there is one.
fn allowed(rows: &Range<usize>, words: usize, only: Option<&RowMask>) -> Vec<u32> {
    let word = |word: usize| {
        let present = rows.len().saturating_sub(MASK_BITS * word).min(MASK_BITS);
        let bits = u32::MAX.checked_shr(u32::BITS - present as u32).unwrap_or(0);
        match only {
            Some(mask) if present > 0 => mask.word(rows.start / MASK_BITS + word) & bits,
            _ => bits,
        }
    };
    (0..words).map(word).collect()
}
