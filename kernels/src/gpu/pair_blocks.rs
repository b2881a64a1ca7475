//! The blocks of pairs of the conflict filter, each of many workgroups: the input of a dispatch, and the
//! validation and decoding of its output.

use std::ops::Range;

use tensor_shaders::conflict_matrix::{HEADER, Job, SIDE, TALLIES, WRITTEN};
use wgpu::BufferUsages;

use super::candidates::{Upload, structural_factor};
use super::device::Gpu;
use super::device::fault::Fault;
use super::device::in_flight::InFlight;
use super::device::memory::Lease;
use super::device::submit::{Dispatch, Readback, Stage};
use super::rows::coded_rows::Layout;
use super::rows::resident_rows::STRIP_ROWS;

/// Pairs of a workgroup: a list with room for them never overflows for good.
const MIN_ENTRIES: usize = SIDE * SIDE;
/// The greatest capacity of a list.
const MAX_ENTRIES: u64 = 1 << 30;
/// An entry has its right row in this many low bits, and its left row above them.
const ROW_BITS: u32 = 15;
const ROW_MASK: u32 = (1 << ROW_BITS) - 1;
/// Entries that are read together with the tallies; more need a second readback.
const FIRST_READBACK: usize = 1 << 16;
/// Most regions of a submission, so that their lists are not too much memory.
const MAX_REGIONS: usize = 64;

/// Two checksums of a left row, and how many of its pairs are listed.
type RowTallies = [u32; TALLIES];

/// The pairs of a region and the tallies of its left rows.
pub(super) struct Proposal {
    pub(super) pairs: Vec<(u32, u32)>,
    pub(super) tallies: Vec<RowTallies>,
}

/// Left and right rows, counted in their whole batches.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct FilterRegion {
    /// The number of its query.
    pub(super) query: usize,
    left_strip: usize,
    right_strip: usize,
    pub(super) left: Range<usize>,
    right: Range<usize>,
}

impl FilterRegion {
    /// All regions of a query, none of more work than one submission may make.
    pub(super) fn all(query: usize, upload: &Upload<'_>) -> Vec<Self> {
        let max_pairs = upload.gpu.work() / upload.layout().products();
        let side = usize::try_from(max_pairs.isqrt()).unwrap_or(usize::MAX);
        let side = (side / SIDE * SIDE).clamp(SIDE, STRIP_ROWS);

        let mut regions = Vec::new();
        for (left_strip, left) in upload.left.rows.strips.iter().enumerate() {
            for (right_strip, right) in upload.right().rows.strips.iter().enumerate() {
                for i in left.rows.clone().step_by(side) {
                    for j in right.rows.clone().step_by(side) {
                        // Strips and regions of both sides begin at the same rows: below the diagonal is no pair i < j.
                        if !upload.query.triangle || i <= j {
                            let left = i..(i + side).min(left.rows.end);
                            let right = j..(j + side).min(right.rows.end);
                            regions.push(Self { query, left_strip, right_strip, left, right });
                        }
                    }
                }
            }
        }
        regions
    }

    /// Two regions instead of one whose list overflowed.
    pub(super) fn halves(&self) -> [Self; 2] {
        let split = |range: &Range<usize>| {
            let middle = range.start + (range.len() / 2).next_multiple_of(SIDE);
            (range.start..middle, middle..range.end)
        };
        let region = |left, right| Self { left, right, ..*self };
        if self.left.len() > SIDE {
            let (first, second) = split(&self.left);
            [region(first, self.right.clone()), region(second, self.right.clone())]
        } else {
            let (first, second) = split(&self.right);
            [region(self.left.clone(), first), region(self.left.clone(), second)]
        }
    }
}

/// How many regions, from the last on, are one submission's work; at least one.
pub(super) fn batch_len(gpu: &Gpu, uploads: &[Upload<'_>], regions: &[FilterRegion]) -> usize {
    let mut work = 0;
    let mut count = 0;
    for region in regions.iter().rev().take(MAX_REGIONS) {
        let pairs = (region.left.len() * region.right.len()) as u64;
        work += pairs * uploads[region.query].layout().products();
        if work > gpu.work() {
            break;
        }
        count += 1;
    }
    count.max(1)
}

/// The pairs of each region and the tallies of its rows, or `None` where its list has no room for the pairs.
/// `meanwhile` runs while the device works.
pub(super) fn submit(
    gpu: &Gpu,
    uploads: &[Upload<'_>],
    regions: &[FilterRegion],
    meanwhile: impl FnOnce(),
) -> Result<Vec<Option<Proposal>>, Fault> {
    let buffers = regions
        .iter()
        .map(|region| RegionBuffers::new(&uploads[region.query], region))
        .collect::<Result<Vec<_>, _>>()?;
    let bindings: Vec<_> = buffers.iter().map(RegionBuffers::bindings).collect();
    let cleared: Vec<_> = buffers.iter().map(RegionBuffers::outputs).collect();
    let dispatch = |at: usize| Dispatch {
        pipeline: &buffers[at].upload.pipeline,
        bindings: &bindings[at],
        workgroups: buffers[at].workgroups(),
        cleared: &cleared[at],
    };
    let dispatches: Vec<_> = (0..buffers.len()).map(dispatch).collect();

    let reads: Vec<_> = buffers.iter().flat_map(RegionBuffers::reads).collect();
    let in_flight = InFlight::start(gpu, &[Stage { dispatches: &dispatches, reads: &reads }])?;
    meanwhile();

    let mut readbacks = in_flight.finish()?.into_iter();
    let mut proposals = Vec::with_capacity(buffers.len());
    for region in &buffers {
        let tallies = readbacks.next().unwrap_or_default();
        let entries = readbacks.next().unwrap_or_default();
        proposals.push(region.proposal(&tallies, entries)?);
    }
    Ok(proposals)
}

/// A region with the buffers of its own.
struct RegionBuffers<'t> {
    upload: &'t Upload<'t>,
    region: &'t FilterRegion,
    job: Lease,
    list: Lease,
    /// Entries that the list has room for.
    capacity: usize,
    tallies: Lease,
    /// Words of the tallies.
    words: usize,
}

impl<'t> RegionBuffers<'t> {
    fn new(upload: &'t Upload<'t>, region: &'t FilterRegion) -> Result<Self, Fault> {
        let gpu = upload.gpu;
        let bindable = (gpu.bindable_bytes() / 4).min(MAX_ENTRIES) as usize;
        let pairs = region.left.len() * region.right.len();
        let capacity = gpu.options().list_entries.max(MIN_ENTRIES).min(pairs).min(bindable);
        let words = HEADER + TALLIES * region.left.len();

        let memory = gpu.memory();
        let output = BufferUsages::STORAGE | BufferUsages::COPY_SRC | BufferUsages::COPY_DST;
        let job = job(upload, region, capacity);
        Ok(Self {
            upload,
            region,
            job: memory.upload(gpu, bytemuck::bytes_of(&job), BufferUsages::UNIFORM)?,
            list: memory.lease(gpu, capacity as u64 * 4, output)?,
            capacity,
            tallies: memory.lease(gpu, words as u64 * 4, output)?,
            words,
        })
    }

    fn bindings(&self) -> [&wgpu::Buffer; 7] {
        let left = &self.upload.left;
        let right = self.upload.right();
        let FilterRegion { left_strip, right_strip, .. } = *self.region;
        [
            &self.job,
            &left.rows.strips[left_strip].codes,
            &right.rows.strips[right_strip].codes,
            &left.tables[left_strip],
            &right.tables[right_strip],
            &self.list,
            &self.tallies,
        ]
    }

    fn outputs(&self) -> [(&wgpu::Buffer, usize); 2] {
        [(&self.list, self.capacity), (&self.tallies, self.words)]
    }

    fn workgroups(&self) -> (u32, u32) {
        (groups(&self.region.right), groups(&self.region.left))
    }

    fn reads(&self) -> [Readback<'_>; 2] {
        [
            Readback::prefix(&self.tallies, self.words),
            Readback::prefix(&self.list, self.capacity.min(FIRST_READBACK)),
        ]
    }

    /// The pairs of the region and the tallies of its rows, or `None` where the list has no room for the pairs.
    fn proposal(&self, tallies: &[u32], mut entries: Vec<u32>) -> Result<Option<Proposal>, Fault> {
        let [found, done] = match tallies.first_chunk::<HEADER>() {
            Some(&header) if tallies.len() == self.words => header,
            _ => return Err(Fault::Mismatch("a truncated readback")),
        };
        let (across, down) = self.workgroups();
        if u64::from(done) != u64::from(across) * u64::from(down) {
            return Err(Fault::Mismatch("unfinished workgroups"));
        }

        let rows = tallies[HEADER..].as_chunks::<TALLIES>().0.to_vec();
        let entries_of_rows: u64 = rows.iter().map(|&[.., entries]| u64::from(entries)).sum();
        let found = found as usize;
        // So a region of one workgroup, whose list has room for all its pairs, is never split.
        if entries_of_rows != found as u64 || found > self.region.left.len() * self.region.right.len() {
            return Err(Fault::Mismatch("the number of pairs"));
        }
        if found > self.capacity {
            return Ok(None);
        }

        if found > FIRST_READBACK {
            let read = Readback { buffer: &self.list, first: FIRST_READBACK, words: found - FIRST_READBACK };
            let rest = self.upload.gpu.submit(&[], &[read])?;
            entries.extend(rest.into_iter().flatten());
        }
        let Some(entries) = entries.get(..found) else {
            return Err(Fault::Mismatch("a truncated readback"));
        };
        let pairs = self.pairs(entries, &rows)?;
        Ok(Some(Proposal { pairs, tallies: rows }))
    }

    /// The listed pairs, if each row has as many as were counted.
    fn pairs(&self, entries: &[u32], rows: &[RowTallies]) -> Result<Vec<(u32, u32)>, Fault> {
        let region = self.region;
        let mut counted: Vec<u32> = rows.iter().map(|&[.., entries]| entries).collect();
        let pair = |&entry: &u32| {
            let row = ((entry & !WRITTEN) >> ROW_BITS) as usize;
            let i = region.left.start + row;
            let j = region.right.start + (entry & ROW_MASK) as usize;
            let is_valid =
                entry & WRITTEN != 0 && j < region.right.end && (!self.upload.query.triangle || i < j);
            match counted.get_mut(row) {
                Some(count) if *count > 0 && is_valid => *count -= 1,
                _ => return Err(Fault::Mismatch("an entry of the list")),
            }
            Ok((word(i), word(j)))
        };
        entries.iter().map(pair).collect()
    }
}

fn job(upload: &Upload<'_>, region: &FilterRegion, capacity: usize) -> Job {
    let left = &upload.left.rows.strips[region.left_strip];
    let right = &upload.right().rows.strips[region.right_strip];
    Job {
        left_first: word(region.left.start - left.rows.start),
        left_rows: word(region.left.len()),
        right_first: word(region.right.start - right.rows.start),
        right_rows: word(region.right.len()),
        bit_chunks: word(upload.layout().bit_chunks),
        triangle: u32::from(upload.query.triangle && region.left_strip == region.right_strip),
        structural_factor: structural_factor(upload.query),
        capacity: word(capacity),
        mix_middle: upload.mix.middle,
        mix_low: upload.mix.low,
        mix_shared: upload.mix.shared,
        ..Layout::of(upload.query.left).job()
    }
}

/// Workgroups that so many rows take: at most 2⁸.
fn groups(rows: &Range<usize>) -> u32 {
    word(rows.len().div_ceil(SIDE))
}

/// Rows, chunks and entries are all fewer than 2³².
#[expect(clippy::cast_possible_truncation, reason = "batches have at most u32::MAX rows, regions 2²⁶ pairs")]
const fn word(n: usize) -> u32 {
    n as u32
}
