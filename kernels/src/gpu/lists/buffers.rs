//! The lists of some rows on the device, and the dispatches that fill, shorten and read them.

use std::ops::Range;

use tensor_shaders::Entry;
use tensor_shaders::lists::{
    BLOCK, Candidate, GATHER, Head, NEVER, Order, PLAIN, RAISE_NEED, SCAN_FEW, SELECT, ScanJob, SelectJob,
    Side, State, TILE, Terms, UNREACHABLE,
};
use wgpu::BufferUsages;

use super::batch::{Batch, Expected};
use super::rounds::Rounds;
use super::table::Piece;
use crate::accelerator::host::Phase;
use crate::gpu::device::Gpu;
use crate::gpu::device::fault::Fault;
use crate::gpu::device::in_flight::InFlight;
use crate::gpu::device::memory::Lease;
use crate::gpu::device::passed::Tile;
use crate::gpu::device::stream::Stream;
use crate::gpu::device::submit::Readback;
use crate::types::Cancellation;

/// Up to so many rows are scanned without a tile, nearly all of which would be padding.
const FEW_ROWS: usize = 16;
/// Tiles of rows in one dispatch. They stay in the device's cache while the columns pass.
const BAND_TILES: usize = 64;
/// A list that one round offers more candidates than these, and four times its room, is in a crowd.
const MIN_CROWD: usize = 4_096;
/// Selecting in a list takes about as long as this many products for each entry of its room.
const SELECTION_PRODUCTS: u64 = 256;

const READ_BACK: BufferUsages = BufferUsages::STORAGE.union(BufferUsages::COPY_SRC);
const CANDIDATE_WORDS: usize = size_of::<Candidate>() / 4;

/// The most candidates for which a list of the k nearest is worth completing. The CPU collapses equal rows instead.
pub(super) fn crowd(rounds: Rounds) -> usize {
    MIN_CROWD.max(4 * rounds.room)
}

/// The lists of consecutive places.
pub(super) struct Lists {
    buffer: Lease,
    places: Range<usize>,
    /// That of the first place.
    first_state: usize,
}

/// One side of a scan.
#[derive(Clone, Copy)]
pub(super) struct Rows<'a> {
    pub halves: &'a Lease,
    pub order: Order,
    pub lists: &'a Lists,
}

/// The other side. Columns have lists only if a table meets itself.
pub(super) struct Columns<'a> {
    pub piece: &'a Piece,
    pub places: Range<usize>,
    pub lists: Option<&'a Lists>,
}

/// What all scans of an operation share.
pub(super) struct Scanning<'a> {
    pub gpu: &'a Gpu,
    pub tile: Tile,
    pub blocks: usize,
    /// The words of a mask.
    pub allowed: Option<wgpu::Buffer>,
    pub is_by_magnitude: bool,
    pub cancellation: &'a Cancellation,
}

/// The states of some rows, while their lists are being made.
pub(super) struct Listing<'a> {
    scanning: Scanning<'a>,
    rounds: Rounds,
    states: Lease,
    /// The state after those of the rows, which counts the finished tiles.
    tally: usize,
    tiles: u32,
    /// Stands in for the buffers that a dispatch does not use.
    spare: Lease,
}

/// The state of a place that has no row.
pub(super) fn idle_state() -> State {
    State { terms: Terms { offset: NEVER, width: 0.0 }, need: UNREACHABLE, ..State::default() }
}

impl<'a> Listing<'a> {
    pub fn new(scanning: Scanning<'a>, rounds: Rounds, mut states: Vec<State>) -> Result<Self, Fault> {
        let gpu = scanning.gpu;
        let tally = states.len();
        states.push(idle_state());
        let states = gpu.memory().upload(gpu, bytemuck::cast_slice(&states), READ_BACK)?;
        let spare = gpu.memory().lease(gpu, 0, BufferUsages::STORAGE)?;
        Ok(Self { scanning, rounds, states, tally, tiles: 0, spare })
    }

    /// Empty lists for some places, whose states begin at `first_state`.
    pub fn lists(&self, places: Range<usize>, first_state: usize) -> Result<Lists, Fault> {
        let buffer = self.candidates(places.len(), BufferUsages::STORAGE)?;
        Ok(Lists { buffer, places, first_state })
    }

    fn candidates(&self, lists: usize, usage: BufferUsages) -> Result<Lease, Fault> {
        let gpu = self.scanning.gpu;
        gpu.memory().lease(gpu, (lists * self.rounds.room * size_of::<Candidate>()) as u64, usage)
    }

    /// Multiplies rows with columns, in dispatches of bounded time. It stops early if the call is cancelled.
    pub fn scan(
        &mut self,
        stream: &mut Stream<'_>,
        rows: Rows<'_>,
        columns: &Columns<'_>,
    ) -> Result<(), Fault> {
        let Scanning { gpu, tile, blocks, ref allowed, is_by_magnitude, cancellation } = self.scanning;
        let is_few = rows.lists.places.end <= FEW_ROWS;
        let (shader, entry) = if is_few { (&PLAIN, SCAN_FEW) } else { (tile.shader, tile.entry) };
        let pipeline = gpu.pipelines().get(gpu, shader, entry)?;
        let buffers: [&wgpu::Buffer; 7] = [
            rows.halves,
            &columns.piece.packed.halves,
            &columns.piece.terms,
            allowed.as_ref().unwrap_or(&columns.piece.terms),
            &self.states,
            &rows.lists.buffer,
            &columns.lists.unwrap_or(rows.lists).buffer,
        ];

        let tile_products = (TILE * TILE * blocks * BLOCK) as u64;
        let most_tiles = usize::try_from(stream.most_work() / tile_products).unwrap_or(usize::MAX).max(1);
        for band in cut_at_tiles(&rows.lists.places, BAND_TILES.min(most_tiles)) {
            let band_tiles = tiles_of(&band);
            for some in cut_at_tiles(&columns.places, most_tiles / band_tiles) {
                if cancellation.is_cancelled() {
                    return Ok(());
                }

                let job = ScanJob {
                    left: side(&band, rows.order, Some(rows.lists)),
                    right: side(&some, columns.piece.order, columns.lists),
                    blocks: blocks as u32,
                    room: self.rounds.room as u32,
                    is_mirrored: columns.lists.is_some().into(),
                    is_filtered: allowed.is_some().into(),
                    product_mask: if is_by_magnitude { u32::MAX >> 1 } else { u32::MAX },
                    tally: self.tally as u32,
                    unused: [0; 2],
                };
                let workgroups = (band_tiles as u32, tiles_of(&some) as u32);
                let tiles = workgroups.0 * workgroups.1;
                stream.push(&pipeline, &job, &buffers, workgroups, u64::from(tiles) * tile_products)?;
                self.tiles = self.tiles.wrapping_add(tiles);
                gpu.counts().add_pairs(u64::from(tiles) * (TILE * TILE) as u64);
            }
        }
        Ok(())
    }

    /// Raises the needs of some lists, if they are for the k nearest.
    pub fn select(&self, stream: &mut Stream<'_>, lists: &Lists) -> Result<(), Fault> {
        if self.rounds.k.is_none() {
            return Ok(());
        }
        self.for_each_list(stream, RAISE_NEED, lists, [&self.spare; 3])
    }

    /// Submits all that the stream holds, and asks for the finished lists.
    pub fn read(
        &self,
        stream: &mut Stream<'a>,
        lists: &Lists,
        expected: Expected<'a>,
    ) -> Result<Reading<'a>, Fault> {
        let gpu = self.scanning.gpu;
        let count = lists.places.len();
        let total = gpu.memory().upload(gpu, &[0; 4], READ_BACK)?;
        let heads = gpu.memory().lease(gpu, (count * size_of::<Head>()) as u64, READ_BACK)?;
        let gathered = self.candidates(count, READ_BACK)?;
        self.for_each_list(stream, GATHER, lists, [&total, &heads, &gathered])?;

        // The usual number of candidates comes with the heads. Any more take a second readback.
        let usual = self.rounds.k.map_or(2, |k| k + k / 8 + 1);
        let capacity = count * self.rounds.room;
        let first = (count * usual + TILE).min(capacity);
        let tally = (self.tally * size_of::<State>() + std::mem::offset_of!(State, count)) / 4;
        let in_flight = stream.read(&[
            Readback::word(&self.states, tally),
            Readback::word(&total, 0),
            Readback::prefix(&heads, count * size_of::<Head>() / 4),
            Readback::prefix(&gathered, first * CANDIDATE_WORDS),
        ])?;
        Ok(Reading { gpu, in_flight, gathered, capacity, tiles: self.tiles, expected })
    }

    fn for_each_list(
        &self,
        stream: &mut Stream<'_>,
        entry: Entry,
        lists: &Lists,
        [total, heads, gathered]: [&Lease; 3],
    ) -> Result<(), Fault> {
        let gpu = self.scanning.gpu;
        let job = SelectJob {
            first_state: lists.first_state as u32,
            room: self.rounds.room as u32,
            k: self.rounds.k.unwrap_or(0) as u32,
            crowd: crowd(self.rounds) as u32,
        };
        let count = lists.places.len();
        stream.push(
            &gpu.pipelines().get(gpu, &SELECT, entry)?,
            &job,
            &[&self.states, &lists.buffer, total, heads, gathered],
            (count as u32, 1),
            (count * self.rounds.room) as u64 * SELECTION_PRODUCTS,
        )
    }
}

fn side(places: &Range<usize>, order: Order, lists: Option<&Lists>) -> Side {
    let first_list = lists.map_or(0, |lists| lists.places.start as u32).wrapping_neg();
    let first_state = first_list.wrapping_add(lists.map_or(0, |lists| lists.first_state as u32));
    Side { first: places.start as u32, end: places.end as u32, first_state, first_list, order, unused: 0 }
}

/// The tiles that some places touch.
const fn tiles_of(places: &Range<usize>) -> usize {
    places.end.div_ceil(TILE) - places.start / TILE
}

/// Cuts places into parts that touch at most so many tiles.
fn cut_at_tiles(places: &Range<usize>, tiles: usize) -> impl Iterator<Item = Range<usize>> + use<> {
    let Range { start, end } = *places;
    let step = tiles.min(tiles_of(places)) * TILE;
    (start / TILE * TILE..end).step_by(step).map(move |first| first.max(start)..end.min(first + step))
}

/// Lists that are on their way to the host.
pub(in crate::gpu) struct Reading<'a> {
    gpu: &'a Gpu,
    in_flight: InFlight<'a>,
    gathered: Lease,
    /// Candidates that the lists can hold together.
    capacity: usize,
    /// The tiles that the device must have counted.
    tiles: u32,
    expected: Expected<'a>,
}

impl Reading<'_> {
    /// Waits for the lists, and checks them.
    pub fn finish(self) -> Result<Batch, Fault> {
        let Self { gpu, in_flight, gathered, capacity, tiles, expected } = self;
        let readbacks = in_flight.finish()?;
        let Ok([counted, total, heads, mut candidates]) = <[Vec<u32>; 4]>::try_from(readbacks) else {
            return Err(Fault::Mismatch("a truncated readback"));
        };
        if counted != [tiles] {
            return Err(Fault::Mismatch("the number of tiles"));
        }
        let total = total.first().map_or(usize::MAX, |&total| total as usize);
        if total > capacity {
            return Err(Fault::Mismatch("the number of candidates"));
        }

        let first = candidates.len();
        if let Some(words @ 1..) = (total * CANDIDATE_WORDS).checked_sub(first) {
            candidates.extend(gpu.submit(&[], &[Readback { buffer: &gathered, first, words }])?.concat());
        }
        gpu.counts().add_candidates(total as u64);
        Phase::Checksums
            .run(|| expected.batch(bytemuck::cast_slice(&heads), bytemuck::cast_slice(&candidates)))
    }
}
