//! Finds the lists of any number of rows in one table: in batches, or with the table against itself, and again where a
//! list overflowed.

use std::ops::Range;
use std::sync::Arc;

use tensor_shaders::lists::{Candidate, Order, State, TILE};
use wgpu::BufferUsages;

use super::batch::{Asked, Batch, Expected};
use super::buffers::{Columns, Listing, Lists, Reading, Rows, Scanning, crowd, idle_state};
use super::rounds::{Portion, Rounds};
use super::space::{PackedRow, Role, Space};
use super::table::{Packed, Table, row_bytes};
use crate::gpu::device::Gpu;
use crate::gpu::device::fault::Fault;
use crate::gpu::device::memory::{Lease, Reservation, buffer_size};
use crate::gpu::device::passed::Tile;
use crate::gpu::device::stream::Stream;
use crate::types::{Cancellation, RowMask, SearchRows};

/// The most lists that are read at once. Each is a workgroup of one dispatch.
const MAX_BATCH_ROWS: usize = 1 << 15;
/// A table that meets itself is cut into about this many portions. Only within one are pairs multiplied twice.
const OWN_PORTIONS: usize = 32;
/// A submission has at most this many scans of two such portions. Smaller ones would cost the host more than they save.
const SCANS_PER_SUBMISSION: u64 = 128;
/// The lists of all its rows may then take one part in this many of the device's memory.
const OWN_LISTS_SHARE: u64 = 3;
/// The least room of a second attempt.
const MIN_SECOND_ROOM: usize = 512;

/// Takes each batch of lists, and the share of all products that were made for it.
pub(in crate::gpu) type Consumer<'c> = &'c mut (dyn FnMut(Batch, f64) -> Result<(), Fault> + Send);

/// Rows that ask in batches. They are packed for each use, unless they are kept on the device.
pub(in crate::gpu) struct Queries<'a> {
    rows: SearchRows<'a>,
    batch_rows: usize,
    kept: Vec<Packed>,
    _reservation: Option<Reservation>,
}

impl<'a> Queries<'a> {
    pub fn new(gpu: &Gpu, space: &Space, rows: SearchRows<'a>, k: Option<usize>) -> Self {
        let batch_rows = batch_rows(gpu, space, Rounds::new(k, rows.rows()).room);
        Self { rows, batch_rows, kept: Vec::new(), _reservation: None }
    }

    /// For rows that will ask many times, in tables of the same space. They stay on the device if they fit.
    pub fn kept(gpu: &Gpu, space: &Space, rows: SearchRows<'a>, k: Option<usize>) -> Result<Self, Fault> {
        let queries = Self::new(gpu, space, rows, k);
        let bytes =
            |batch: Range<usize>| buffer_size((batch.len().next_multiple_of(TILE) * row_bytes(space)) as u64);
        let Ok(reservation) = gpu.memory().reserve(queries.batches().map(bytes).sum()) else {
            return Ok(queries);
        };

        let kept =
            queries.batches().map(|batch| pack_range(gpu, space, rows, batch)).collect::<Result<_, _>>()?;
        Ok(Self { kept, _reservation: Some(reservation), ..queries })
    }

    fn batches(&self) -> impl Iterator<Item = Range<usize>> + use<> {
        let count = self.rows.rows();
        let size = self.batch_rows;
        (0..count).step_by(size).map(move |first| first..count.min(first + size))
    }
}

/// The most rows whose packed values and lists each fit in a transient buffer.
fn batch_rows(gpu: &Gpu, space: &Space, room: usize) -> usize {
    let fitting = gpu.transient_bytes() / row_bytes(space).max(room * size_of::<Candidate>());
    if fitting < TILE { fitting.max(1) } else { fitting.min(MAX_BATCH_ROWS) / TILE * TILE }
}

fn pack_range(gpu: &Gpu, space: &Space, rows: SearchRows<'_>, range: Range<usize>) -> Result<Packed, Fault> {
    Packed::new(gpu, space, (rows, Role::Query), range.len(), |place| range.clone().nth(place))
}

/// A table, and which of its rows are wanted.
pub(in crate::gpu) struct Lister<'a> {
    gpu: &'a Gpu,
    tile: Tile,
    table: Table<'a>,
    k: Option<usize>,
    only: Option<(&'a RowMask, Lease)>,
    is_by_magnitude: bool,
    cancellation: &'a Cancellation,
}

impl<'a> Lister<'a> {
    /// Lists all partners that reach a floor, or with `k` only those that can be among the k nearest.
    pub const fn new(
        gpu: &'a Gpu,
        tile: Tile,
        table: Table<'a>,
        k: Option<usize>,
        cancellation: &'a Cancellation,
    ) -> Self {
        Self { gpu, tile, table, k, only: None, is_by_magnitude: false, cancellation }
    }

    /// Lists only the rows that a mask allows.
    pub fn only(self, mask: Option<&'a RowMask>) -> Result<Self, Fault> {
        let Some(mask) = mask else { return Ok(self) };
        let words = Vec::from_iter((0..mask.rows().div_ceil(u32::BITS as usize)).map(|word| mask.word(word)));
        let words =
            self.gpu.memory().upload(self.gpu, bytemuck::cast_slice(&words), BufferUsages::STORAGE)?;
        Ok(Self { only: Some((mask, words)), ..self })
    }

    /// Ignores the sign of a product, in a space [by magnitude](Space::by_magnitude).
    pub fn by_magnitude(self, is_by_magnitude: bool) -> Self {
        Self { is_by_magnitude, ..self }
    }

    pub const fn table(&self) -> &Table<'a> {
        &self.table
    }

    pub fn stream(&self) -> Stream<'a> {
        Stream::new(self.gpu, self.tile.submission_products)
    }

    /// The most rows for one [`start`](Self::start).
    pub fn batch_rows(&self) -> usize {
        batch_rows(self.gpu, self.table.space(), Rounds::new(self.k, usize::MAX).room)
    }

    /// Gives each query's list to `consume`, or the query as unlisted. It stops early if the call is cancelled.
    pub fn for_queries(&self, queries: &Queries<'_>, floor: f64, consume: Consumer<'_>) -> Result<(), Fault> {
        let batches = Vec::from_iter(queries.batches());
        let rounds = Rounds::new(self.k, queries.rows.rows());
        let mut stream = self.stream();
        let start = |number: usize| {
            let batch = batches[number].clone();
            let share = batch.len() as f64 / queries.rows.rows() as f64;
            let asked = Vec::from_iter(batch.clone().map(|row| Asked::new(row, floor)));
            let reading = match queries.kept.get(number) {
                Some(packed) => self.scan_packed(&mut stream, packed, &asked, rounds),
                None => {
                    let packed = pack_range(self.gpu, self.table.space(), queries.rows, batch)?;
                    self.scan_packed(&mut stream, &packed, &asked, rounds)
                }
            };
            Ok((reading?, share))
        };
        self.until_complete(queries.rows, batches.len(), start, consume)
    }

    /// The same for the table's own rows. Each pair is multiplied once, if the device can hold all lists.
    pub fn for_own_rows(&self, floor: f64, consume: Consumer<'_>) -> Result<(), Fault> {
        let rows = self.table.rows();
        let rounds = Rounds::new(self.k, rows.rows());
        let Some(portions) = self.own_portions(rounds) else {
            return self.for_queries(
                &Queries::new(self.gpu, self.table.space(), rows, self.k),
                floor,
                consume,
            );
        };

        let layout = self.table.layout();
        let mut pieces = Vec::new();
        let mut owners = Vec::with_capacity(layout.places());
        for (number, places) in layout.pieces().enumerate() {
            let piece = self.table.piece(number, places.clone())?;
            owners.extend(piece.packed.rows.iter().enumerate().map(|(place, &packed)| {
                let row = piece.order.row_at(place);
                (row < rows.rows()).then(|| (Asked::new(row, floor), packed))
            }));
            pieces.push((places.start, piece));
        }
        let mut listing = self.listing(rounds, &owners)?;
        let first_state = |portion: &Portion| pieces[portion.piece].0 + portion.places.start;
        let lists =
            portions.iter().map(|portion| listing.lists(portion.places.clone(), first_state(portion)));
        let lists: Vec<Lists> = lists.collect::<Result<_, _>>()?;

        // A portion meets itself and the later ones. It has met the earlier ones, so its lists are then complete.
        let mut stream = self.stream();
        let start = |number: usize| {
            let own = &portions[number];
            let piece = &pieces[own.piece].1;
            let rows = Rows { halves: &piece.packed.halves, order: piece.order, lists: &lists[number] };
            for (other, other_lists) in portions.iter().zip(&lists).skip(number) {
                let mirrored = (other != own).then_some(other_lists);
                let columns =
                    Columns { piece: &pieces[other.piece].1, places: other.places.clone(), lists: mirrored };
                listing.scan(&mut stream, rows, &columns)?;
                for lists in mirrored.into_iter().chain([rows.lists]) {
                    listing.select(&mut stream, lists)?;
                }
            }

            let states = first_state(own)..first_state(own) + own.places.len();
            let remaining = |from: usize| (1.0 - from as f64 / layout.places() as f64).powi(2);
            let share = remaining(states.start) - remaining(states.end);
            let expected = self.expected(owners[states.clone()].to_vec(), states.start, rounds);
            Ok((listing.read(&mut stream, rows.lists, expected)?, share))
        };
        self.until_complete(rows, portions.len(), start, consume)
    }

    /// The portions in which the table meets itself, unless its rows had better ask in batches.
    fn own_portions(&self, rounds: Rounds) -> Option<Vec<Portion>> {
        let layout = self.table.layout();
        let space = self.table.space();
        let worthwhile_pairs =
            self.tile.submission_products / SCANS_PER_SUBMISSION / self.table.rows().dim() as u64;
        let wanted = (layout.places() / OWN_PORTIONS).max(worthwhile_pairs.isqrt() as usize);
        let most = wanted.next_multiple_of(TILE).clamp(TILE, MAX_BATCH_ROWS).min(batch_rows(
            self.gpu,
            space,
            rounds.room,
        ));
        if !self.table.is_resident() || most < TILE || 2 * most > layout.places() {
            return None;
        }

        let portions = rounds.portions(layout, most);
        let bytes = |portion: &Portion| {
            buffer_size((portion.places.len() * rounds.room * size_of::<Candidate>()) as u64)
        };
        let state_bytes = buffer_size(((layout.places() + 1) * size_of::<State>()) as u64);
        let all_bytes = portions.iter().map(bytes).sum::<u64>() + state_bytes;
        let fits = all_bytes <= self.gpu.memory_bytes() / OWN_LISTS_SHARE
            && state_bytes <= self.gpu.bindable_bytes();
        fits.then_some(portions)
    }

    /// Runs so many scans, each while the lists of the one before are consumed, and then completes those that overflowed.
    fn until_complete(
        &self,
        rows: SearchRows<'_>,
        count: usize,
        mut start: impl FnMut(usize) -> Result<(Reading<'a>, f64), Fault> + Send,
        consume: Consumer<'_>,
    ) -> Result<(), Fault> {
        let mut overflowed = Vec::new();
        let mut finish = |(reading, share): (Reading<'_>, f64)| {
            let mut batch = reading.finish()?;
            overflowed.append(&mut batch.overflowed);
            consume(batch, share)
        };

        let mut pending = start(0)?;
        for number in 1..count {
            if self.cancellation.is_cancelled() {
                return Ok(());
            }
            let (next, finished) = rayon::join(|| start(number), || finish(pending));
            finished?;
            pending = next?;
        }
        if self.cancellation.is_cancelled() {
            return Ok(());
        }
        finish(pending)?;
        self.again(rows, overflowed, consume)
    }

    /// Completes lists that overflowed. Their needs no longer rise, so a scan that fails has counted their candidates.
    pub fn again(
        &self,
        rows: SearchRows<'_>,
        mut asked: Vec<Asked>,
        consume: Consumer<'_>,
    ) -> Result<(), Fault> {
        let room_for = |asked: &Asked| (asked.count + asked.count / 4).max(MIN_SECOND_ROOM);
        let fitting = self.gpu.transient_bytes() / size_of::<Candidate>();
        let most_room = self.k.map_or(fitting, |_| fitting.min(crowd(Rounds::new(self.k, 1))));

        let mut stream = self.stream();
        while !asked.is_empty() {
            let unlisted =
                asked.extract_if(.., |asked| room_for(asked) > most_room).map(|asked| asked.row).collect();
            consume(Batch { unlisted, ..Batch::default() }, 0.0)?;

            // The longest lists go first, each with as many others as fit at their room.
            asked.sort_unstable_by_key(|asked| std::cmp::Reverse(asked.count));
            let mut rest = &std::mem::take(&mut asked)[..];
            while let Some(room) = rest.first().map(room_for) {
                let some;
                (some, rest) = rest.split_at(batch_rows(self.gpu, self.table.space(), room).min(rest.len()));
                let reading = self.scan_asked(&mut stream, rows, some, Rounds::single(room))?;
                if self.cancellation.is_cancelled() {
                    return Ok(());
                }

                let mut batch = reading.finish()?;
                asked.append(&mut batch.overflowed);
                consume(batch, 0.0)?;
            }
        }
        Ok(())
    }

    /// Begins the lists of at most [`batch_rows`](Self::batch_rows) rows. If the call is cancelled, they are incomplete.
    pub fn start(
        &self,
        stream: &mut Stream<'a>,
        rows: SearchRows<'_>,
        asked: &[Asked],
    ) -> Result<Reading<'a>, Fault> {
        self.scan_asked(stream, rows, asked, Rounds::new(self.k, usize::MAX))
    }

    fn scan_asked(
        &self,
        stream: &mut Stream<'a>,
        rows: SearchRows<'_>,
        asked: &[Asked],
        rounds: Rounds,
    ) -> Result<Reading<'a>, Fault> {
        let row_at = |place: usize| asked.get(place).map(|asked| asked.row as usize);
        let packed = Packed::new(self.gpu, self.table.space(), (rows, Role::Query), asked.len(), row_at)?;
        self.scan_packed(stream, &packed, asked, rounds)
    }

    /// Lets a batch of rows meet all columns.
    fn scan_packed(
        &self,
        stream: &mut Stream<'a>,
        packed: &Packed,
        asked: &[Asked],
        rounds: Rounds,
    ) -> Result<Reading<'a>, Fault> {
        let owners = Vec::from_iter(asked.iter().copied().zip(packed.rows.iter().copied()).map(Some));
        let mut listing = self.listing(rounds, &owners)?;
        let lists = listing.lists(0..asked.len(), 0)?;
        let rows = Rows { halves: &packed.halves, order: Order::default(), lists: &lists };

        // Only a table that is in order has rows that ask for later partners alone.
        let first_wanted = asked.iter().map(|asked| asked.first_partner as usize).min().unwrap_or(0);
        let layout = self.table.layout();
        let portions = rounds.portions(layout, usize::MAX);
        for (number, places) in layout.pieces().enumerate().filter(|(_, places)| places.end > first_wanted) {
            if self.cancellation.is_cancelled() {
                break;
            }
            let piece = self.table.piece(number, places.clone())?;
            for portion in portions.iter().filter(|portion| portion.piece == number) {
                let first = portion.places.start.max(first_wanted.saturating_sub(places.start));
                listing.scan(
                    stream,
                    rows,
                    &Columns { piece: &piece, places: first..portion.places.end, lists: None },
                )?;
                listing.select(stream, &lists)?;
            }
            if !self.table.is_resident() {
                stream.submit()?;
            }
        }
        listing.read(stream, &lists, self.expected(owners, 0, rounds))
    }

    fn listing(&self, rounds: Rounds, owners: &[Option<(Asked, PackedRow)>]) -> Result<Listing<'a>, Fault> {
        let space = self.table.space();
        let state = |(asked, packed): (Asked, PackedRow)| State {
            terms: packed.terms,
            need: space.need(packed, asked.floor),
            first_partner: asked.first_partner,
            ..State::default()
        };
        let scanning = Scanning {
            gpu: self.gpu,
            tile: self.tile,
            blocks: space.blocks(),
            allowed: self.only.as_ref().map(|(_, words)| wgpu::Buffer::clone(words)),
            is_by_magnitude: self.is_by_magnitude,
            cancellation: self.cancellation,
        };
        Listing::new(
            scanning,
            rounds,
            owners.iter().map(|owner| owner.map_or_else(idle_state, state)).collect(),
        )
    }

    fn expected(
        &self,
        owners: Vec<Option<(Asked, PackedRow)>>,
        first_state: usize,
        rounds: Rounds,
    ) -> Expected<'a> {
        Expected {
            space: Arc::clone(self.table.space()),
            owners,
            first_state,
            room: rounds.room,
            partners: self.table.rows().rows(),
            only: self.only.as_ref().map(|&(mask, _)| mask),
        }
    }
}
