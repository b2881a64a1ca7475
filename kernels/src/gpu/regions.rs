//! Regions of pairs, each of many workgroups: the input of a dispatch, and the validation and decoding of its output.

use std::ops::Range;

use tensor_shaders::conflict_matrix::{HEADER, Job, SIDE, TALLIES, WRITTEN};
use wgpu::BufferUsages;

use super::candidates::{Upload, structural_factor};
use super::coded_rows::Layout;
use super::device::Gpu;
use super::fault::Fault;
use super::memory::Lease;
use super::resident_rows::STRIP_ROWS;
use super::submit::{Dispatch, Reading};

/// Pairs of a workgroup: a list with room for them never overflows for good.
const LEAST_ENTRIES: usize = SIDE * SIDE;
/// Entries that are read together with the tallies; more need a second reading.
const FIRST_READING: usize = 1 << 16;
/// Most regions of a submission, so that their lists are not too much memory.
const MOST_REGIONS: usize = 64;

/// Two checksums of a left row, and how many of its pairs are listed.
type RowTallies = [u32; TALLIES];
/// The pairs of a region and the tallies of its rows.
pub(super) type Proposal = (Vec<(u32, u32)>, Vec<RowTallies>);

/// Left and right rows, counted in their whole batches.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Region {
    /// The number of its question.
    pub(super) question: usize,
    strips: (usize, usize),
    pub(super) left: Range<usize>,
    right: Range<usize>,
}

impl Region {
    /// All regions of a question, none of more work than one submission may make.
    pub(super) fn all(question: usize, upload: &Upload<'_>) -> Vec<Self> {
        let side =
            usize::try_from((upload.gpu.work() / upload.layout().products()).isqrt()).unwrap_or(usize::MAX);
        let side = (side / SIDE * SIDE).clamp(SIDE, STRIP_ROWS);
        let mut regions = Vec::new();
        for (l, left) in upload.left.rows.strips.iter().enumerate() {
            for (r, right) in upload.right().rows.strips.iter().enumerate() {
                for i in left.rows.clone().step_by(side) {
                    for j in right.rows.clone().step_by(side) {
                        // Strips and regions of both sides begin at the same rows: below the diagonal is no pair i < j.
                        if !upload.question.triangle || i <= j {
                            let left = i..(i + side).min(left.rows.end);
                            let right = j..(j + side).min(right.rows.end);
                            regions.push(Self { question, strips: (l, r), left, right });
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
pub(super) fn at_once(gpu: &Gpu, uploads: &[Upload<'_>], regions: &[Region]) -> usize {
    let mut work = 0;
    let fits = |region: &&Region| {
        work +=
            (region.left.len() * region.right.len()) as u64 * uploads[region.question].layout().products();
        work <= gpu.work()
    };
    regions.iter().rev().take(MOST_REGIONS).take_while(fits).count().max(1)
}

/// The pairs of each region and the tallies of its rows, or `None` where its list has no room for the pairs.
/// `meanwhile` runs while the device works.
pub(super) fn ask(
    gpu: &Gpu,
    uploads: &[Upload<'_>],
    regions: &[Region],
    meanwhile: impl FnOnce(),
) -> Result<Vec<Option<Proposal>>, Fault> {
    let asked = regions
        .iter()
        .map(|region| RegionBuffers::new(&uploads[region.question], region))
        .collect::<Result<Vec<_>, _>>()?;
    let bindings: Vec<_> = asked.iter().map(RegionBuffers::bindings).collect();
    let cleared: Vec<_> = asked.iter().map(RegionBuffers::outputs).collect();
    let buffers = bindings.iter().zip(&cleared);
    let dispatches: Vec<_> = asked
        .iter()
        .zip(buffers)
        .map(|(asked, (bindings, cleared))| Dispatch {
            pipeline: &asked.upload.pipeline,
            bindings,
            workgroups: asked.workgroups(),
            cleared,
        })
        .collect();
    let reads: Vec<_> = asked.iter().flat_map(RegionBuffers::reads).collect();
    let (readings, ()) = gpu.submit_while(&dispatches, &reads, meanwhile)?;
    if readings.len() != reads.len() {
        return Err(Fault::Mismatch("a missing readback"));
    }
    let mut readings = readings.into_iter();
    let each = asked.iter().map(|asked| {
        let [tallies, entries] = [readings.next(), readings.next()].map(Option::unwrap_or_default);
        asked.proposal(&tallies, entries)
    });
    each.collect()
}

/// A region with the buffers of its own.
struct RegionBuffers<'t> {
    upload: &'t Upload<'t>,
    region: &'t Region,
    job: Lease,
    list: Lease,
    /// Entries that the list has room for.
    capacity: usize,
    tallies: Lease,
    /// Words of the tallies.
    words: usize,
}

impl<'t> RegionBuffers<'t> {
    fn new(upload: &'t Upload<'t>, region: &'t Region) -> Result<Self, Fault> {
        let gpu = upload.gpu;
        let memory = upload.gpu.memory();
        // At most 2^30 entries.
        let bindable = (gpu.bindable_bytes() / 4).min(1 << 30) as usize;
        let pairs = region.left.len() * region.right.len();
        let capacity = gpu.options().list_entries.max(LEAST_ENTRIES).min(pairs).min(bindable);
        let words = HEADER + TALLIES * region.left.len();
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
        let (l, r) = self.region.strips;
        let codes = (&left.rows.strips[l].codes, &right.rows.strips[r].codes);
        [&self.job, codes.0, codes.1, &left.tables[l], &right.tables[r], &self.list, &self.tallies]
    }

    fn outputs(&self) -> [(&wgpu::Buffer, usize); 2] {
        [(&self.list, self.capacity), (&self.tallies, self.words)]
    }

    fn workgroups(&self) -> (u32, u32) {
        (groups(&self.region.right), groups(&self.region.left))
    }

    fn reads(&self) -> [Reading<'_>; 2] {
        [(&self.tallies, 0, self.words), (&self.list, 0, self.capacity.min(FIRST_READING))]
    }

    /// The pairs of the region and the tallies of its rows, or `None` where the list has no room for the pairs.
    fn proposal(&self, tallies: &[u32], mut entries: Vec<u32>) -> Result<Option<Proposal>, Fault> {
        let (Some(&[found, done]), true) = (tallies.first_chunk::<HEADER>(), tallies.len() == self.words)
        else {
            return Err(Fault::Mismatch("a truncated readback"));
        };
        let workgroups = self.workgroups();
        if u64::from(done) != u64::from(workgroups.0) * u64::from(workgroups.1) {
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
        if found > FIRST_READING {
            let rest = self.upload.gpu.submit(&[], &[(&self.list, FIRST_READING, found - FIRST_READING)])?;
            entries.extend(rest.into_iter().flatten());
        }
        let Some(entries) = entries.get(..found) else {
            return Err(Fault::Mismatch("a truncated readback"));
        };
        Ok(Some((self.pairs(entries, &rows)?, rows)))
    }

    /// The listed pairs, if each row has as many as were counted.
    fn pairs(&self, entries: &[u32], rows: &[RowTallies]) -> Result<Vec<(u32, u32)>, Fault> {
        let region = self.region;
        let mut counted: Vec<u32> = rows.iter().map(|&[.., entries]| entries).collect();
        let pair = |&entry: &u32| {
            let (i, j) = ((entry & !WRITTEN) >> 15, entry & 0x7FFF);
            let place = (region.left.start + i as usize, region.right.start + j as usize);
            let count = counted.get_mut(i as usize).filter(|count| **count > 0);
            let sound = entry & WRITTEN != 0
                && place.1 < region.right.end
                && (!self.upload.question.triangle || place.0 < place.1);
            match count {
                Some(count) if sound => *count -= 1,
                _ => return Err(Fault::Mismatch("an entry of the list")),
            }
            Ok((word(place.0), word(place.1)))
        };
        entries.iter().map(pair).collect()
    }
}

fn job(upload: &Upload<'_>, region: &Region, capacity: usize) -> Job {
    let left = &upload.left.rows.strips[region.strips.0];
    let right = &upload.right().rows.strips[region.strips.1];
    let [mix_middle, mix_low, mix_shared] = upload.mix;
    Job {
        left_first: word(region.left.start - left.rows.start),
        left_rows: word(region.left.len()),
        right_first: word(region.right.start - right.rows.start),
        right_rows: word(region.right.len()),
        bit_chunks: word(upload.layout().bit_chunks),
        triangle: u32::from(upload.question.triangle && region.strips.0 == region.strips.1),
        structural_factor: structural_factor(upload.question),
        capacity: word(capacity),
        mix_middle,
        mix_low,
        mix_shared,
        ..Layout::of(upload.question.left).job()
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
