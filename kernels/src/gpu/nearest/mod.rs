//! The filter of codebook lookup and f32 k-means: the device lists the entries that can be nearest to each row.
//!
//! A caller uploads the [entries](NearestFilter::entries) and each [part](NearestFilter::part) of the rows, and then gets
//! the [shortlists](NearestFilter::shortlists) of each part.
//!
//! [`coded`] proves that the nearest entry and its ties are in the list. A row with too many candidates gets no list, and
//! the CPU compares it with all entries. The [checksums](super::rows::tile_rows) cover the products, all that the device
//! read, and the lists as it wrote them. They do not cover which entries it chose, so callers check that.

mod coded;

use std::ops::Range;

use rayon::prelude::*;
use tensor_shaders::nearest::{Job, List, SHADER, SHORTLIST, Terms};
use tensor_shaders::tile::SIDE;
use wgpu::BufferUsages;

pub(super) use self::coded::NearestInput;
use self::coded::{CodeBounds, NearestCoding};
use super::device::Gpu;
use super::device::fault::Fault;
use super::device::memory::{Lease, buffer_size};
use super::device::staged::Staged;
use super::device::submit::{Dispatch, Readback};
use super::rows::tile_rows::{TileRows, WORD_BYTES, WeightedSums, add, multiply, weighted};
use crate::accelerator::host::Phase;
use crate::platform::isa::Level;
use crate::run::Fallback;
use crate::types::Metric;

/// The greatest dimension: products stay within ±2³⁰.
const MAX_DIMENSIONS: usize = 1 << 16;
/// One workgroup meets all entries, so more would take too long for one submission.
const MAX_ENTRIES: usize = 1 << 16;
/// Bytes of codes in one part, which bounds the memory of a lookup.
const MAX_PART_BYTES: usize = 32 << 20;

/// Checks that the device supports this shape, and that it has at least `least_pairs` pairs of a row and an entry.
pub(super) fn check_shape(least_pairs: u64, rows: usize, entries: usize, dim: usize) -> Result<(), Fallback> {
    if dim > MAX_DIMENSIONS {
        return Err(Fallback::TooWide);
    }
    if entries > MAX_ENTRIES {
        return Err(Fallback::NoVersion);
    }
    let pairs = (rows as u64).saturating_mul(entries as u64);
    if dim == 0 || pairs < least_pairs.max(1) {
        return Err(Fallback::TooFew);
    }
    Ok(())
}

/// Codes rows and entries alike, and sends them to the device.
pub(super) struct NearestFilter<'a> {
    gpu: &'a Gpu,
    coding: NearestCoding,
    row_bytes: usize,
}

/// Entries on the device.
pub(super) struct Entries {
    job: Lease,
    codes: Lease,
    infos: Lease,
    count: usize,
    worst: CodeBounds,
    sums: WeightedSums,
    /// Σ weight · offset.
    offsets: [u32; 2],
}

/// Consecutive rows on the device: one submission's work.
pub(super) struct NearestPart {
    codes: Staged,
    rows: Vec<CodeBounds>,
    /// Also of the rows that pad the last tile.
    weights: Vec<[u32; 2]>,
    sums: WeightedSums,
}

/// The candidates of one row.
pub(super) struct Shortlist(List);

impl Shortlist {
    /// The entries that can be nearest, ascending; `None` if they are too many.
    pub(super) fn ids(&self) -> Option<&[u32]> {
        self.0.ids.get(..self.0.count as usize)
    }
}

impl<'a> NearestFilter<'a> {
    /// A filter for vectors that lie around `typical`.
    pub(super) fn new(gpu: &'a Gpu, level: Level, metric: Metric, typical: NearestInput<'_>) -> Self {
        let row_bytes = WORD_BYTES * TileRows::words_of_bytes(typical.dim());
        Self { gpu, coding: Phase::Coding.run(|| NearestCoding::new(level, metric, typical)), row_bytes }
    }

    /// Splits the rows into parts, each of which one submission can compare with all entries.
    pub(super) fn parts(&self, rows: usize, entries: usize) -> impl Iterator<Item = Range<usize>> + use<> {
        let by_bytes = self.gpu.transient_bytes().min(MAX_PART_BYTES) / (SIDE * self.row_bytes);
        let by_work = self.gpu.max_tiles(entries.next_multiple_of(SIDE), self.row_bytes);
        let step = by_bytes.min(by_work).max(1) * SIDE;
        (0..rows).step_by(step).map(move |first| first..rows.min(first + step))
    }

    /// Sends entries, of which there is at least one.
    pub(super) fn entries(&self, entries: NearestInput<'_>) -> Result<Entries, Fault> {
        let count = entries.rows();
        let wanted = buffer_size((count.next_multiple_of(SIDE) * self.row_bytes) as u64);
        let allowed = self.gpu.bindable_bytes();
        if wanted > allowed {
            return Err(Fault::OverCap { wanted, allowed });
        }

        let (coded, worst) = Phase::Coding.run(|| self.coding.entries(entries));
        let job = Job { words: coded.words() as u32, entries: count as u32 };
        Ok(Entries {
            job: self.gpu.memory().upload(self.gpu, bytemuck::bytes_of(&job), BufferUsages::UNIFORM)?,
            codes: self.upload(bytemuck::cast_slice(&coded.fours))?,
            infos: self.upload(bytemuck::cast_slice(&coded.infos))?,
            count,
            worst,
            sums: coded.sums(),
            offsets: weighted(coded.infos.iter().map(|info| (info.value.cast_unsigned(), info.weights))),
        })
    }

    /// Sends one of the [`parts`](Self::parts).
    pub(super) fn part(&self, rows: NearestInput<'_>, range: Range<usize>) -> Result<NearestPart, Fault> {
        let (coded, rows) = self.coding.rows(rows, range);
        let weights = coded.infos.iter().map(|info| info.weights).collect();
        Ok(NearestPart {
            codes: Staged::new(self.gpu, bytemuck::cast_slice(&coded.fours))?,
            rows,
            weights,
            sums: coded.sums(),
        })
    }

    /// The candidates of each row of a part.
    pub(super) fn shortlists(&self, part: &NearestPart, entries: &Entries) -> Result<Vec<Shortlist>, Fault> {
        Phase::Checksums.run(|| self.checked_lists(part, entries))
    }

    fn checked_lists(&self, part: &NearestPart, entries: &Entries) -> Result<Vec<Shortlist>, Fault> {
        let terms_of = |(row, &weights): (usize, &[u32; 2])| {
            let terms = part.rows.get(row).map(|&row| self.coding.terms(row, entries.worst));
            Terms { weights, ..terms.unwrap_or_default() }
        };
        let terms: Vec<Terms> = part.weights.iter().enumerate().map(terms_of).collect();
        let mut lists = self.submit(part, entries, &terms)?;

        let found = lists.iter().fold([0u32; 2], |sums, list| add(sums, list.checksums));
        if found != expected_checksums(part, entries, &terms, &lists) {
            return Err(Fault::Mismatch("the checksums of nearest entries"));
        }

        lists.truncate(part.rows.len());
        let is_possible = |list: &mut List| {
            // A list that overflowed is not used.
            let Some(ids) = list.ids.get_mut(..list.count as usize) else { return true };
            ids.sort_unstable();
            ids.is_sorted_by(|a, b| a < b) && ids.last().is_some_and(|&id| (id as usize) < entries.count)
        };
        if lists.par_iter_mut().all(is_possible) {
            Ok(lists.into_iter().map(Shortlist).collect())
        } else {
            Err(Fault::Mismatch("a list of entries that is empty, out of range or has one twice"))
        }
    }

    /// The device's list for each of `terms`.
    fn submit(&self, part: &NearestPart, entries: &Entries, terms: &[Terms]) -> Result<Vec<List>, Fault> {
        let gpu = self.gpu;
        let codes = part.codes.buffer(gpu)?;
        let rows = self.upload(bytemuck::cast_slice(terms))?;
        let words = terms.len() * size_of::<List>() / WORD_BYTES;
        let usage = BufferUsages::STORAGE | BufferUsages::COPY_SRC;
        let found = gpu.memory().lease(gpu, (words * WORD_BYTES) as u64, usage)?;

        let dispatch = Dispatch {
            pipeline: &gpu.pipelines().get(gpu, &SHADER, SHORTLIST)?,
            bindings: &[&entries.job, &codes, &entries.codes, &rows, &entries.infos, &found],
            // At most 2^13: a tile has 2^12 bytes or more.
            workgroups: ((terms.len() / SIDE) as u32, 1),
            cleared: &[],
        };
        let read =
            |readbacks: &[&[u32]], ()| Ok(Phase::Copying.run(|| bytemuck::cast_slice(readbacks[0]).to_vec()));
        gpu.submit_and_read(&[(dispatch, 0)], &[Readback::prefix(&found, words)], || (), read)
    }

    fn upload(&self, bytes: &[u8]) -> Result<Lease, Fault> {
        self.gpu.memory().upload(self.gpu, bytes, BufferUsages::STORAGE)
    }
}

/// The checksums of the products, of each row's terms and list, and of the entries' offsets.
fn expected_checksums(part: &NearestPart, entries: &Entries, terms: &[Terms], lists: &[List]) -> [u32; 2] {
    let of_products = part.sums.checksums(&entries.sums);
    let of_rows = weighted(terms.iter().zip(lists).map(|(terms, list)| {
        let words = [terms.by_product, terms.by_offset, terms.reach, list.count];
        (words.into_iter().chain(list.ids).fold(0, u32::wrapping_add), terms.weights)
    }));
    let row_weights = part.weights.iter().copied().fold([0; 2], add);
    let of_offsets = multiply(row_weights, entries.offsets);
    add(of_products, add(of_rows, of_offsets))
}
