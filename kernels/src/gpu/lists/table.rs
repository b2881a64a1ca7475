//! Packed rows on the device: a batch of queries, or a table in pieces.

use std::any::Any;
use std::ops::Range;
use std::sync::Arc;

use rayon::prelude::*;
use tensor_shaders::lists::{BLOCK, MAX_BUFFER_TILES, NEVER, Order, TILE, Terms};
use wgpu::BufferUsages;

use super::space::{PackedRow, Packer, Role, Space};
use crate::accelerator::host::Phase;
use crate::gpu::device::Gpu;
use crate::gpu::device::fault::Fault;
use crate::gpu::device::memory::{Lease, Reservation, buffer_size};
use crate::planner::corpus::Corpus;
use crate::platform::isa::Level;
use crate::types::{Metric, SearchRows};

/// This many pieces of the greatest size would fill the device's memory.
const PIECES_IN_MEMORY: u64 = 8;
/// Values that one task packs, at least.
const TASK_VALUES: usize = 1 << 15;
const PADDING: PackedRow = PackedRow { terms: Terms { offset: NEVER, width: 0.0 }, factor: 1.0 };

/// Rows in one buffer, which has whole tiles.
#[derive(Debug)]
pub(super) struct Packed {
    pub halves: Lease,
    /// By place.
    pub rows: Vec<PackedRow>,
}

impl Packed {
    /// Packs and uploads the row of each of so many places. A place without a row is padding.
    pub fn new(
        gpu: &Gpu,
        space: &Space,
        (rows, role): (SearchRows<'_>, Role),
        places: usize,
        row_at: impl Fn(usize) -> Option<usize> + Sync,
    ) -> Result<Self, Fault> {
        let places = places.next_multiple_of(TILE);
        let group_values = BLOCK * BLOCK * space.blocks();
        let group_bytes = group_values * size_of::<u16>();
        let bytes = places / BLOCK * group_bytes;
        let halves = gpu.memory().lease(gpu, bytes as u64, BufferUsages::STORAGE | BufferUsages::COPY_DST)?;

        let mut packed = vec![PADDING; places];
        halves.fill(gpu, 0..bytes, group_bytes, |range, mut staging| {
            let groups = range.start / group_bytes..range.end / group_bytes;
            let outputs = Vec::from_iter(groups.clone().map_while(|_| staging.split_off(..group_bytes)));
            let terms = packed[groups.start * BLOCK..groups.end * BLOCK].par_chunks_mut(BLOCK);
            let tasks = (groups, outputs, terms).into_par_iter().with_min_len(TASK_VALUES / group_values);

            // Staging memory is slow to write out of order, so 16 rows are put together in the cache first.
            let begin = || (Packer::new(space, rows, role), vec![0; group_values]);
            Phase::Coding.run(|| {
                tasks.for_each_init(begin, |(packer, values), (group, mut output, terms)| {
                    values.fill(0);
                    for (slot, terms) in terms.iter_mut().enumerate() {
                        if let Some(row) = row_at(group * BLOCK + slot) {
                            *terms = packer.pack(row, slot, values);
                        }
                    }
                    output.copy_from_slice(bytemuck::cast_slice(values));
                });
            });
        })?;
        Ok(Self { halves, rows: packed })
    }
}

/// The bytes of a packed row.
pub(super) const fn row_bytes(space: &Space) -> usize {
    space.blocks() * BLOCK * size_of::<u16>()
}

/// The part of a table that one buffer holds.
#[derive(Debug)]
pub(super) struct Piece {
    pub packed: Packed,
    pub terms: Lease,
    pub order: Order,
}

/// How a table is cut into pieces, and which row is where.
#[derive(Debug, Clone, Copy)]
pub(super) struct Layout {
    tiles: usize,
    piece_tiles: usize,
    /// See [`Order::stride`].
    stride: usize,
}

impl Layout {
    fn new(gpu: &Gpu, space: &Space, rows: usize, is_scattered: bool) -> Self {
        // The size of a buffer is a power of two.
        let most_bytes = gpu.max_buffer_bytes().min(gpu.memory_bytes() / PIECES_IN_MEMORY).max(1);
        let piece_tiles = (1 << most_bytes.ilog2()) / (TILE * row_bytes(space)) as u64;
        let tiles = rows.div_ceil(TILE);
        let stride = if is_scattered { golden_stride(tiles) } else { 0 };
        Self { tiles, piece_tiles: piece_tiles.clamp(1, MAX_BUFFER_TILES as u64) as usize, stride }
    }

    /// The places of each piece, counted through the whole table.
    pub fn pieces(self) -> impl ExactSizeIterator<Item = Range<usize>> {
        let first_tiles = (0..self.tiles).step_by(self.piece_tiles);
        first_tiles.map(move |first| first * TILE..self.tiles.min(first + self.piece_tiles) * TILE)
    }

    pub const fn places(self) -> usize {
        self.tiles * TILE
    }

    fn order_from(self, first_place: usize) -> Order {
        let phase = match self.stride {
            0 => first_place as u64,
            stride => (first_place / TILE) as u64 * stride as u64 % self.tiles as u64,
        };
        Order { tiles: self.tiles as u32, stride: self.stride as u32, phase: phase as u32 }
    }
}

/// A step that visits each of so many tiles once, and spreads any run of steps evenly.
fn golden_stride(tiles: usize) -> usize {
    fn gcd(a: usize, b: usize) -> usize {
        if b == 0 { a } else { gcd(b, a % b) }
    }
    let golden = (tiles as f64 * 0.618) as usize;
    (1..=golden).rev().find(|&stride| gcd(tiles, stride) == 1).unwrap_or(1)
}

/// All of a table that may outlive a call.
#[derive(Debug)]
struct Stored {
    space: Arc<Space>,
    layout: Layout,
    /// Empty if they do not fit the device.
    pieces: Vec<Arc<Piece>>,
    _kept: Option<Reservation>,
}

/// The rows among which partners are found. Those that do not fit the device are packed again for each use.
pub(in crate::gpu) struct Table<'a> {
    gpu: &'a Gpu,
    rows: SearchRows<'a>,
    stored: Arc<Stored>,
}

impl<'a> Table<'a> {
    /// A table for finding the k nearest rows.
    pub fn scattered(gpu: &'a Gpu, space: Arc<Space>, rows: SearchRows<'a>) -> Result<Self, Fault> {
        Self::new(gpu, space, rows, true)
    }

    /// A table in which a row's place is its number.
    pub fn in_order(gpu: &'a Gpu, space: Arc<Space>, rows: SearchRows<'a>) -> Result<Self, Fault> {
        Self::new(gpu, space, rows, false)
    }

    /// A scattered table that stays on the device as long as the corpus lives, if it fits.
    pub fn of_corpus(
        gpu: &'a Gpu,
        level: Level,
        corpus: &'a Corpus<'_>,
        metric: Metric,
    ) -> Result<Self, Fault> {
        let rows = corpus.rows().for_metric(metric);
        let residence = corpus.residence(metric);
        let cached = residence.lock().clone().and_then(|cached| cached.downcast::<Stored>().ok());
        if let Some(stored) = cached
            && stored.pieces.iter().all(|piece| gpu.memory().owns(&piece.terms))
        {
            return Ok(Self { gpu, rows, stored });
        }

        // Not under the lock: while rows are packed, this thread of the pool may run another search up to here.
        let table = Self::scattered(gpu, Arc::new(Space::new(level, metric, rows)), rows)?;
        if table.is_resident() {
            *residence.lock() = Some(Arc::clone(&table.stored) as Arc<dyn Any + Send + Sync>);
        }
        Ok(table)
    }

    fn new(gpu: &'a Gpu, space: Arc<Space>, rows: SearchRows<'a>, is_scattered: bool) -> Result<Self, Fault> {
        let layout = Layout::new(gpu, &space, rows.rows(), is_scattered);
        let piece_bytes = |places: Range<usize>| {
            [row_bytes(&space), size_of::<Terms>()].map(|bytes| buffer_size((places.len() * bytes) as u64))
        };
        let kept = gpu.memory().reserve(layout.pieces().flat_map(piece_bytes).sum()).ok();

        let mut pieces = Vec::new();
        if kept.is_some() {
            for places in layout.pieces() {
                pieces.push(pack_piece(gpu, &space, rows, layout, places)?);
            }
        }
        Ok(Self { gpu, rows, stored: Arc::new(Stored { space, layout, pieces, _kept: kept }) })
    }

    pub fn is_resident(&self) -> bool {
        !self.stored.pieces.is_empty()
    }

    pub fn space(&self) -> &Arc<Space> {
        &self.stored.space
    }

    pub const fn rows(&self) -> SearchRows<'a> {
        self.rows
    }

    pub(super) fn layout(&self) -> Layout {
        self.stored.layout
    }

    /// The piece with this number and these places.
    pub(super) fn piece(&self, number: usize, places: Range<usize>) -> Result<Arc<Piece>, Fault> {
        match self.stored.pieces.get(number) {
            Some(piece) => Ok(Arc::clone(piece)),
            None => pack_piece(self.gpu, self.space(), self.rows, self.layout(), places),
        }
    }
}

fn pack_piece(
    gpu: &Gpu,
    space: &Space,
    rows: SearchRows<'_>,
    layout: Layout,
    places: Range<usize>,
) -> Result<Arc<Piece>, Fault> {
    let order = layout.order_from(places.start);
    let row_at = |place| Some(order.row_at(place)).filter(|&row| row < rows.rows());
    let packed = Packed::new(gpu, space, (rows, Role::Partner), places.len(), row_at)?;

    let terms = Vec::from_iter(packed.rows.iter().map(|row| row.terms));
    let terms = gpu.memory().upload(gpu, bytemuck::cast_slice(&terms), BufferUsages::STORAGE)?;
    Ok(Arc::new(Piece { packed, terms, order }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows_by_place(tiles: usize, piece_tiles: usize) -> Vec<usize> {
        let layout = Layout { tiles, piece_tiles, stride: golden_stride(tiles) };
        let of_piece = |places: Range<usize>| {
            let order = layout.order_from(places.start);
            (0..places.len()).map(move |place| order.row_at(place))
        };
        layout.pieces().flat_map(of_piece).collect()
    }

    #[test]
    fn every_row_has_one_place() {
        for tiles in [1, 2, 3, 6, 30, 210] {
            let mut rows = rows_by_place(tiles, 4);
            rows.sort_unstable();
            assert!(rows.into_iter().eq(0..tiles * TILE), "{tiles} tiles");
        }
    }

    #[test]
    fn the_first_places_are_spread_over_the_whole_table() {
        let rows = rows_by_place(1_000, 7);
        for count in [32, 128, 1_024, 8_192] {
            let mut first = rows[..count].to_vec();
            first.sort_unstable();
            let widest_gap = first.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap();
            assert!(widest_gap <= 3 * rows.len() / count, "{widest_gap} among {count}");
        }
    }
}
