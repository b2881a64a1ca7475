//! Runs `all_pairs.wgsl` over two sets of rows and returns the pairs that it lists, a chunk of left rows at a time.
//!
//! Rows are kept in strips, and each submission compares tiles of two strips. A list that overflows is never cut
//! short: its region is halved. The checksums of a join of bytes cover its list as well as its products.

use std::borrow::Cow;
use std::ops::Range;

use rayon::prelude::*;
use tensor_shaders::all_pairs::{FOUND_HEAD, Job, PAIRS};
use tensor_shaders::tile::SIDE;
use wgpu::BufferUsages;

use super::device::Gpu;
use super::fault::Fault;
use super::staged::Staged;
use super::submit::{Dispatch, Readback};
use super::tile_rows::{TileRows, WORD_BYTES, WeightedSums};
use crate::accelerator::host::Phase;
use crate::types::{Cancellation, Decimal};

/// Most tiles of a strip.
const STRIP_TILES: usize = 64;
/// Pairs that a list has room for, no fewer than a tile has. With its head, the list fits a buffer of 512 KiB.
const LIST_CAPACITY: usize = (1 << 16) - FOUND_HEAD;
const _: () = assert!(LIST_CAPACITY >= SIDE * SIDE);
/// A chunk with more pairs than these is split, down to one tile of left rows.
const CHUNK_PAIRS: usize = 1 << 22;

/// Some consecutive rows in the device's layout.
pub(super) struct TileStrip {
    first: usize,
    rows: TileRows,
    sums: WeightedSums,
    words: Staged,
    infos: Staged,
}

/// Uploads `rows` rows of `words` words each, which `pack` lays out strip by strip.
pub(super) fn strips(
    gpu: &Gpu,
    rows: usize,
    words: usize,
    pack: impl Fn(Range<usize>) -> TileRows,
) -> Result<Vec<TileStrip>, Fault> {
    // As many tiles on each side as one submission may have products for.
    let fits = |&tiles: &usize| tiles <= gpu.max_tiles(tiles * SIDE, WORD_BYTES * words);
    let by_memory = gpu.transient_bytes() / (SIDE * WORD_BYTES * words);
    let most = (1..=STRIP_TILES.min(by_memory)).rev().find(fits).unwrap_or(1) * SIDE;

    let strip = |first: usize| {
        let rows = pack(first..rows.min(first + most));
        let words = Staged::new(gpu, bytemuck::cast_slice(&rows.fours))?;
        let infos = Staged::new(gpu, bytemuck::cast_slice(&rows.infos))?;
        Ok(TileStrip { first, sums: rows.sums(), rows, words, infos })
    };
    (0..rows).step_by(most).map(strip).collect()
}

impl TileStrip {
    fn tiles(&self) -> Range<usize> {
        0..self.rows.tiles()
    }

    fn sums_of(&self, tiles: &Range<usize>) -> Cow<'_, WeightedSums> {
        if *tiles == self.tiles() {
            Cow::Borrowed(&self.sums)
        } else {
            Cow::Owned(self.rows.sums_of(tiles.clone()))
        }
    }
}

/// All listed pairs of some consecutive left rows.
pub(super) struct Chunk {
    /// The left row after its last.
    pub(super) end: usize,
    /// Ascending.
    pub(super) pairs: Vec<(u32, u32)>,
}

/// Which pairs are listed.
#[derive(Clone, Copy)]
pub(super) enum Rule {
    /// Rows of bits that reach this index.
    Jaccard(Decimal),
    /// Rounded unit vectors that may reach the left row's threshold.
    Cosine,
    /// Dense rows whose product may reach the sum of their needs.
    Dense,
}

/// A comparison in progress.
pub(super) struct PairLists<'a> {
    gpu: &'a Gpu,
    rule: Rule,
    left: Vec<TileStrip>,
    /// `None` for the pairs i < j of the left rows.
    right: Option<Vec<TileStrip>>,
    /// The left strips and their tiles that are still to be compared, the next one last.
    pending: Vec<(usize, Range<usize>)>,
}

impl<'a> PairLists<'a> {
    pub(super) fn new(gpu: &'a Gpu, rule: Rule, left: Vec<TileStrip>, right: Option<Vec<TileStrip>>) -> Self {
        let pending = left.iter().map(TileStrip::tiles).enumerate().rev().collect();
        Self { gpu, rule, left, right, pending }
    }

    /// The next chunk, or `None` after the last left row. It lacks pairs if the call is cancelled.
    pub(super) fn next_chunk(&mut self, cancellation: &Cancellation) -> Result<Option<Chunk>, Fault> {
        while let Some((strip, tiles)) = self.pending.pop() {
            let Some(mut pairs) = self.pairs_of(strip, &tiles, cancellation)? else {
                self.pending.extend(halves(&tiles).into_iter().rev().map(|tiles| (strip, tiles)));
                continue;
            };

            pairs.par_sort_unstable();
            if !pairs.is_sorted_by(|a, b| a < b) {
                return Err(Fault::Mismatch("a pair listed twice"));
            }
            let TileStrip { first, rows, .. } = &self.left[strip];
            return Ok(Some(Chunk { end: first + rows.rows().min(tiles.end * SIDE), pairs }));
        }
        Ok(None)
    }

    /// The pairs of some tiles of a left strip, or `None` if they are too many for one chunk.
    fn pairs_of(
        &self,
        strip: usize,
        tiles: &Range<usize>,
        cancellation: &Cancellation,
    ) -> Result<Option<Vec<(u32, u32)>>, Fault> {
        let left = &self.left[strip];
        let mut found = Vec::new();
        for right in self.right.as_deref().unwrap_or(&self.left[strip..]) {
            let mut regions = vec![TileRegion { left: tiles.clone(), right: right.tiles() }];
            while let Some(region) = regions.pop() {
                if cancellation.is_cancelled() {
                    break;
                }
                match self.list(left, right, &region)? {
                    Some(listed) => found.extend(listed),
                    None => regions.extend(region.halves()),
                }
                if found.len() > CHUNK_PAIRS && tiles.len() > 1 {
                    return Ok(None);
                }
            }
        }
        Ok(Some(found))
    }

    /// The pairs of one region, or `None` if there are more than a list has room for.
    fn list(
        &self,
        left: &TileStrip,
        right: &TileStrip,
        region: &TileRegion,
    ) -> Result<Option<Vec<(u32, u32)>>, Fault> {
        let gpu = self.gpu;
        let is_triangle = std::ptr::eq(left, right);
        let (shader, at_least) = match self.rule {
            Rule::Jaccard(at_least) => {
                (&tensor_shaders::all_pairs::COALESCED, at_least.ten_thousandths().unsigned_abs())
            }
            Rule::Cosine => (&tensor_shaders::sparse_join::SHADER, 0),
            Rule::Dense => (&tensor_shaders::dense_join::SHADER, 0),
        };
        // Tiles and rows of a strip are few.
        let job = Job {
            words: left.rows.words() as u32,
            left_count: left.rows.rows() as u32,
            right_count: right.rows.rows() as u32,
            at_least,
            is_triangle: u32::from(is_triangle),
            first_left: region.left.start as u32,
            first_right: region.right.start as u32,
            capacity: LIST_CAPACITY as u32,
        };

        let words = FOUND_HEAD + 2 * LIST_CAPACITY;
        let usage = BufferUsages::STORAGE | BufferUsages::COPY_SRC | BufferUsages::COPY_DST;
        let found = gpu.memory().lease(gpu, (WORD_BYTES * words) as u64, usage)?;
        let job = gpu.memory().upload(gpu, bytemuck::bytes_of(&job), BufferUsages::UNIFORM)?;
        let left_words = left.words.buffer(gpu);
        let right_words = right.words.buffer(gpu);
        let left_infos = left.infos.buffer(gpu);
        let right_infos = right.infos.buffer(gpu);
        let rows = [left_words?, right_words?, left_infos?, right_infos?];

        let dispatch = Dispatch {
            pipeline: &gpu.pipelines().get(gpu, shader, PAIRS)?,
            bindings: &[&job, &rows[0], &rows[1], &rows[2], &rows[3], &found],
            workgroups: (region.right.len() as u32, region.left.len() as u32),
            cleared: &[(&found, words)],
        };
        let checksums = || left.sums_of(&region.left).checksums(&right.sums_of(&region.right));
        let read =
            |readbacks: &[&[u32]], checksums| self.checked(left, right, region, readbacks[0], checksums);
        let reads = [Readback::prefix(&found, words)];
        gpu.submit_and_read(&[(dispatch, 0)], &reads, || Phase::Checksums.run(checksums), read)
    }

    /// Validates and decodes the device's words for [`list`](Self::list), given the checksums of the products.
    fn checked(
        &self,
        left: &TileStrip,
        right: &TileStrip,
        region: &TileRegion,
        found: &[u32],
        mut checksums: [u32; 2],
    ) -> Result<Option<Vec<(u32, u32)>>, Fault> {
        let (head, room) = found.split_at(FOUND_HEAD);
        let count = head[2] as usize;
        if count > region.left.len() * region.right.len() * SIDE * SIDE {
            return Err(Fault::Mismatch("more pairs than exist"));
        }
        let Some((listed, rest)) = room.as_chunks::<2>().0.split_at_checked(count) else { return Ok(None) };
        // Rows count from 1, so 0 marks a place that was not written.
        if rest.first().is_some_and(|&pair| pair != [0, 0]) {
            return Err(Fault::Mismatch("more pairs written than counted"));
        }

        let is_triangle = std::ptr::eq(left, right);
        let place = |pair: &[u32; 2]| {
            let [i, j] = pair.map(|row| row.wrapping_sub(1) as usize);
            let is_inside = region.left.contains(&(i / SIDE)) && region.right.contains(&(j / SIDE));
            let exists = i < left.rows.rows() && j < right.rows.rows() && (!is_triangle || i < j);
            (is_inside && exists).then_some((i, j))
        };
        let pairs: Option<Vec<_>> = listed.iter().map(place).collect();
        let pairs = pairs.ok_or(Fault::Mismatch("a pair out of range"))?;

        // In a join of bytes, each listed pair also adds the product of its weights.
        if !matches!(self.rule, Rule::Jaccard(_)) {
            for &(i, j) in &pairs {
                let weights = left.rows.infos[i].weights.into_iter().zip(right.rows.infos[j].weights);
                for (sum, (a, b)) in checksums.iter_mut().zip(weights) {
                    *sum = sum.wrapping_add(a.wrapping_mul(b));
                }
            }
        }
        if head[..2] != checksums {
            return Err(Fault::Mismatch("the checksums of pairs"));
        }
        Ok(Some(pairs.iter().map(|&(i, j)| ((left.first + i) as u32, (right.first + j) as u32)).collect()))
    }
}

/// Tiles of two strips.
struct TileRegion {
    left: Range<usize>,
    right: Range<usize>,
}

impl TileRegion {
    /// Both halves of the longer side. One tile's pairs always fit a list, so there are two.
    fn halves(self) -> [Self; 2] {
        if self.left.len() > self.right.len() {
            halves(&self.left).map(|left| Self { left, right: self.right.clone() })
        } else {
            halves(&self.right).map(|right| Self { left: self.left.clone(), right })
        }
    }
}

fn halves(tiles: &Range<usize>) -> [Range<usize>; 2] {
    let middle = tiles.start + tiles.len() / 2;
    [tiles.start..middle, middle..tiles.end]
}
