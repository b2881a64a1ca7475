//! A corpus in the memory of a device: coded when a search first asks for it, and kept as long as the corpus is.

use std::any::Any;
use std::ops::Range;
use std::sync::Arc;

use tensor_shaders::tile::{Row, SIDE};
use wgpu::BufferUsages;

use super::super::device::Gpu;
use super::super::fault::Fault;
use super::super::memory::{Kept, Lease, buffer_size};
use super::super::tile_rows::{TileRows, WORD_BYTES, weighted};
use super::coded::{Coding, Worst};
use super::side::Sums;
use crate::corpus::Corpus;
use crate::platform::isa::Level;
use crate::simd::coding::splitter::Splitter;
use crate::types::{Metric, RowMask, SearchRows};

/// Tiles of a long strip: parts of a corpus are filled up to whole ones.
pub(super) const STRIP_TILES: usize = 4;

/// The rows of a corpus, coded one way.
#[derive(Debug)]
pub(super) struct ResidentRows {
    pub(super) coding: Coding,
    pub(super) worst: Worst,
    pub(super) sums: Sums,
    /// What their offsets add to the checksums, by the weight of a query.
    pub(super) offsets: [u32; 2],
    /// Words of the tail of a row.
    pub(super) words: usize,
    pub(super) parts: Vec<Part>,
    /// Their share of the memory that may be kept.
    _kept: Kept,
}

/// Some consecutive rows.
#[derive(Debug)]
pub(super) struct Part {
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
    weights: Vec<[u32; 2]>,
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

impl Part {
    /// Those of its rows that the mask allows.
    pub(super) fn mask(&self, gpu: &Gpu, only: &RowMask) -> Result<Mask, Fault> {
        Mask::upload(gpu, &self.rows, &self.weights, Some(only))
    }
}

impl ResidentRows {
    /// The rows of the corpus as the metric needs them, on this device.
    pub(super) fn of(
        gpu: &Gpu,
        level: Level,
        corpus: &Corpus<'_>,
        metric: Metric,
        most_part_bytes: usize,
    ) -> Result<Arc<Self>, Fault> {
        let is_normalised = Coding::is_normalised(metric);
        let residence = corpus.residence(is_normalised);
        let on_this_device = |cached: Option<&Arc<dyn Any + Send + Sync>>| {
            let resident = Arc::clone(cached?).downcast::<Self>().ok()?;
            let is_here = resident.parts.iter().all(|part| gpu.memory().lent(&part.codes));
            is_here.then_some(resident)
        };
        if let Some(resident) = on_this_device(residence.lock().as_ref()) {
            return Ok(resident);
        }
        // Not under the lock: while rows are coded, this thread of the pool may run another search up to here.
        let most = most_part_bytes.min(gpu.part_bytes());
        let uploaded =
            Arc::new(Self::upload(gpu, level, corpus.rows().for_metric(metric), is_normalised, most)?);
        let mut slot = residence.lock();
        if let Some(resident) = on_this_device(slot.as_ref()) {
            // Another search uploaded them first.
            return Ok(resident);
        }
        *slot = Some(Arc::clone(&uploaded) as Arc<dyn Any + Send + Sync>);
        Ok(uploaded)
    }

    fn upload(
        gpu: &Gpu,
        level: Level,
        rows: SearchRows<'_>,
        is_normalised: bool,
        most: usize,
    ) -> Result<Self, Fault> {
        let strip = STRIP_TILES * SIDE;
        let words = TileRows::words_of_bytes(rows.dim());
        let splitter = Splitter::find(level, rows);
        let row_bytes = (words + splitter.directions()) * WORD_BYTES;
        let rows_at_once = (most / row_bytes / strip * strip).max(strip);
        // Before they are coded: that would be in vain, and for every search anew.
        let bytes_of_part = |first: usize| {
            let padded = (rows.rows() - first).min(rows_at_once).next_multiple_of(strip) as u64;
            let buffers = [row_bytes as u64 * padded, size_of::<Row>() as u64 * padded, padded / 8];
            buffers.into_iter().map(buffer_size).sum::<u64>()
        };
        let wanted = (0..rows.rows()).step_by(rows_at_once).map(bytes_of_part).sum();
        let kept = gpu.memory().keep(wanted)?;
        let coding = Coding::of(splitter, rows, is_normalised);
        let (mut worst, mut sums, mut parts) = (Worst::default(), Sums::default(), Vec::new());
        let mut offsets = [0u32; 2];
        for first in (0..rows.rows()).step_by(rows_at_once) {
            let range = first..(first + rows_at_once).min(rows.rows());
            let (coded, part_worst) = coding.code(rows, range.clone(), STRIP_TILES);
            worst = worst.join(part_worst);
            sums = sums.add(&coded.sums());
            let infos = || coded.tails.infos.iter();
            let part_offsets = weighted(infos().map(|info| (info.value.cast_unsigned(), info.weights)));
            offsets = std::array::from_fn(|k| offsets[k].wrapping_add(part_offsets[k]));
            let weights: Vec<_> = infos().step_by(32).map(|info| info.weights).collect();
            parts.push(Part {
                tiles: coded.tails.tiles(),
                codes: coded.upload(gpu)?,
                heads_at: coded.heads_at(),
                infos: gpu.memory().upload(
                    gpu,
                    bytemuck::cast_slice(&coded.tails.infos),
                    BufferUsages::STORAGE,
                )?,
                all: Mask::upload(gpu, &range, &weights, None)?,
                weights,
                rows: range,
            });
        }
        Ok(Self { coding, worst, sums, offsets, words, parts, _kept: kept })
    }
}

/// Bit i of word w: row 32w + i of the part is there, and in the mask if there is one.
fn allowed(rows: &Range<usize>, words: usize, only: Option<&RowMask>) -> Vec<u32> {
    let word = |word: usize| {
        let there = rows.len().saturating_sub(32 * word).min(32);
        let bits = u32::MAX.checked_shr(32 - there as u32).unwrap_or(0);
        match only {
            Some(mask) if there > 0 => mask.word(rows.start / 32 + word) & bits,
            _ => bits,
        }
    };
    (0..words).map(word).collect()
}
