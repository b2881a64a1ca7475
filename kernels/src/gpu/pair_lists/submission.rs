//! One submission of a join: many regions that append to one list, of which only the filled part is read.
//!
//! The list begins with a head of two checksums and a count. A copy of the head is taken after each region, and the
//! differences between the copies give each region's own checksums and entries.

use std::collections::btree_map::{BTreeMap, Entry};
use std::ops::Range;
use std::slice;
use std::sync::Arc;

use tensor_shaders::all_pairs::{FOUND_HEAD, PAIRS};
use wgpu::BufferUsages;

use super::rule::Rule;
use super::strips::{Region, TILE_PAIRS, TileStrip};
use crate::gpu::device::Gpu;
use crate::gpu::device::fault::Fault;
use crate::gpu::device::in_flight::InFlight;
use crate::gpu::device::memory::Lease;
use crate::gpu::device::submit::{Dispatch, Readback, Stage};
use crate::gpu::rows::tile_rows::WORD_BYTES;

/// Words of an entry: its left row and its right row.
const ENTRY_WORDS: usize = 2;
/// Entries that are read with the head, 4 KiB in all, so that a small call needs only one round trip.
const FIRST_ENTRIES: usize = 510;
/// The largest list, which has room for a million pairs.
const MAX_LIST_BYTES: u64 = 8 << 20;
/// This many lists would fill the memory limit. A join holds two, and a copy of one.
const LISTS_IN_MEMORY: u64 = 32;

/// Most entries of a list on this device; no fewer than a workgroup has pairs.
pub(super) fn max_entries(gpu: &Gpu) -> usize {
    let allowed = (gpu.memory_bytes() / LISTS_IN_MEMORY).clamp(1, MAX_LIST_BYTES);
    // The sizes of buffers are powers of two.
    let words = (1 << allowed.ilog2()) / WORD_BYTES;
    let entries = words.saturating_sub(FOUND_HEAD) / ENTRY_WORDS;
    entries.min(gpu.options().list_entries).max(TILE_PAIRS)
}

/// Words of a list with its head.
const fn list_words(entries: usize) -> usize {
    FOUND_HEAD + ENTRY_WORDS * entries
}

/// Regions that the device is comparing.
pub(super) struct Submission<'a> {
    regions: Vec<Region>,
    list: Lease,
    capacity: usize,
    heads: InFlight<'a>,
}

/// What the device reports for one region.
pub(super) struct Tally {
    pub(super) region: Region,
    pub(super) checksums: [u32; 2],
    /// Its part of the list, which may end beyond the capacity.
    pub(super) entries: Range<usize>,
}

/// A finished submission.
pub(super) struct Counted<'a> {
    /// The regions whose pairs are all in the list.
    pub(super) listed: Vec<Tally>,
    /// The regions after those.
    pub(super) overflowed: Vec<Tally>,
    pub(super) entries: Entries<'a>,
}

/// The entries of the listed regions, of which some may still be on their way.
pub(super) struct Entries<'a> {
    count: usize,
    /// Whether the device claims to have written no others.
    are_all: bool,
    first_words: Vec<u32>,
    rest: Option<InFlight<'a>>,
}

impl<'a> Submission<'a> {
    /// Submits at least one region.
    pub(super) fn start(
        gpu: &'a Gpu,
        rule: Rule,
        strips: &[TileStrip],
        regions: Vec<Region>,
        max_entries: usize,
    ) -> Result<Self, Fault> {
        let workgroups: usize = regions.iter().map(Region::workgroups).sum();
        let capacity = max_entries.min(workgroups * TILE_PAIRS);
        let usage = BufferUsages::STORAGE | BufferUsages::COPY_SRC | BufferUsages::COPY_DST;
        let list = gpu.memory().lease(gpu, (WORD_BYTES * list_words(capacity)) as u64, usage)?;

        // These go back to the pool on return: the queue orders their next use after this submission.
        let rows = strip_buffers(gpu, strips, &regions)?;
        let upload_job = |region| {
            let job = rule.job(strips, region, capacity);
            gpu.memory().upload(gpu, bytemuck::bytes_of(&job), BufferUsages::UNIFORM)
        };
        let jobs = regions.iter().map(upload_job).collect::<Result<Vec<_>, _>>()?;

        let mut bindings: Vec<[&wgpu::Buffer; 6]> = Vec::new();
        for (region, job) in regions.iter().zip(&jobs) {
            let left = &rows[&region.left.strip];
            let right = &rows[&region.right.strip];
            bindings.push([job, &left.words, &right.words, &left.infos, &right.infos, &list]);
        }

        let pipeline = gpu.pipelines().get(gpu, rule.shader(), PAIRS)?;
        let whole_list = [(&*list, list_words(capacity))];
        let dispatch = |at: usize| Dispatch {
            pipeline: &pipeline,
            bindings: &bindings[at],
            workgroups: (regions[at].right.tiles.len() as u32, regions[at].left.tiles.len() as u32),
            cleared: if at == 0 { &whole_list } else { &[] },
        };
        let dispatches: Vec<_> = (0..regions.len()).map(dispatch).collect();

        let head = [Readback::prefix(&list, FOUND_HEAD)];
        let head_and_entries = [Readback::prefix(&list, list_words(FIRST_ENTRIES))];
        let stage = |at: usize| Stage {
            dispatches: slice::from_ref(&dispatches[at]),
            reads: if at + 1 == regions.len() { &head_and_entries } else { &head },
        };
        let stages: Vec<_> = (0..regions.len()).map(stage).collect();

        let heads = InFlight::start(gpu, &stages)?;
        Ok(Self { regions, list, capacity, heads })
    }

    /// Waits for the heads, and requests the entries that did not come with them.
    pub(super) fn finish(self, gpu: &'a Gpu) -> Result<Counted<'a>, Fault> {
        let Self { regions, list, capacity, heads } = self;
        let heads = heads.finish()?;
        let first_words = heads[regions.len() - 1][FOUND_HEAD..].to_vec();

        let mut listed = tallies(regions, &heads)?;
        let overflowed = listed.split_off(listed.partition_point(|tally| tally.entries.end <= capacity));
        let count = listed.last().map_or(0, |tally| tally.entries.end);

        // One more entry shows whether the count is too low.
        let wanted = capacity.min(count + 1);
        let rest = if wanted > FIRST_ENTRIES {
            let first = list_words(FIRST_ENTRIES);
            let read = Readback { buffer: &list, first, words: list_words(wanted) - first };
            Some(InFlight::start(gpu, &[Stage { dispatches: &[], reads: &[read] }])?)
        } else {
            None
        };

        let entries = Entries { count, are_all: overflowed.is_empty(), first_words, rest };
        Ok(Counted { listed, overflowed, entries })
    }
}

impl Counted<'_> {
    /// The pairs that a workgroup found, on average.
    pub(super) fn density(&self) -> f64 {
        let tallies = || self.listed.iter().chain(&self.overflowed);
        let pairs: usize = tallies().map(|tally| tally.entries.len()).sum();
        let workgroups: usize = tallies().map(|tally| tally.region.workgroups()).sum();
        pairs as f64 / workgroups as f64
    }
}

impl Entries<'_> {
    /// Waits for all of them, and returns their words.
    pub(super) fn read(self) -> Result<Vec<u32>, Fault> {
        let mut words = self.first_words;
        if let Some(rest) = self.rest {
            words.extend_from_slice(&rest.finish()?[0]);
        }

        // Rows count from 1, so 0 marks a place that was not written.
        let beyond = &words[ENTRY_WORDS * self.count..];
        if self.are_all && beyond.iter().any(|&word| word != 0) {
            return Err(Fault::Mismatch("more pairs written than counted"));
        }
        Ok(words)
    }
}

struct StripBuffers {
    words: Arc<Lease>,
    infos: Arc<Lease>,
}

/// The buffers of the regions' strips, by index. A strip that is not resident is sent once for all its regions.
fn strip_buffers(
    gpu: &Gpu,
    strips: &[TileStrip],
    regions: &[Region],
) -> Result<BTreeMap<usize, StripBuffers>, Fault> {
    let mut buffers = BTreeMap::new();
    for strip in regions.iter().flat_map(|region| [region.left.strip, region.right.strip]) {
        if let Entry::Vacant(entry) = buffers.entry(strip) {
            let TileStrip { words, infos, .. } = &strips[strip];
            entry.insert(StripBuffers { words: words.buffer(gpu)?, infos: infos.buffer(gpu)? });
        }
    }
    Ok(buffers)
}

/// What each region added to the head.
fn tallies(regions: Vec<Region>, heads: &[Vec<u32>]) -> Result<Vec<Tally>, Fault> {
    let mut tallies = Vec::with_capacity(regions.len());
    let mut before: &[u32] = &[0; FOUND_HEAD];
    for (region, head) in regions.into_iter().zip(heads) {
        let entries = before[2] as usize..head[2] as usize;
        if entries.end < entries.start || entries.len() > region.workgroups() * TILE_PAIRS {
            return Err(Fault::Mismatch("more pairs than exist"));
        }

        let checksums = [0, 1].map(|k| head[k].wrapping_sub(before[k]));
        tallies.push(Tally { region, checksums, entries });
        before = head;
    }
    Ok(tallies)
}
