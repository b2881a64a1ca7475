//! The all-pairs index. Right rows are in blocks, each with inverted lists, a tile of dense dimensions and masks; left
//! rows are stored as lookups into them.

use std::ops::Range;

use super::{CHUNK, WORD, direct};
use crate::platform::aligned::AlignedBuf;
use crate::platform::isa::Level;
use crate::platform::prefetch::prefetch;
use crate::sparse::columns::Columns;
use crate::sparse::variant::{Column, Explanation, Plan, Shape, Variant, Wants, choose};

/// Rows of one side, with values scaled to length one where dot products are wanted.
pub(crate) struct Side<'a> {
    pub(crate) indptr: &'a [usize],
    pub(crate) indices: &'a [u32],
    pub(crate) units: Vec<f32>,
}

impl Side<'_> {
    fn rows(&self) -> usize {
        self.indptr.len() - 1
    }
}

/// What one entry of a left row looks up.
#[derive(Clone, Copy)]
pub(super) struct Walk {
    /// The list's number.
    pub(super) list: u32,
    /// In a triangle: where the row itself ends in the list of its own block.
    pub(super) own_end: u32,
    pub(super) weight: f32,
}

/// Everything that all left rows share.
pub(crate) struct Index {
    pub(super) triangle: bool,
    /// Entries of both sides; of one, where they are the same.
    pub(super) entries: usize,
    pub(super) variant: Variant,
    /// Mask words of a row.
    pub(super) words: usize,
    pub(super) blocks: Vec<Block>,
    pub(super) walks: Ragged<Walk>,
    pub(super) dense: Ragged<(u32, f32)>,
    /// Left rows' masks, row-major.
    pub(super) masks: Vec<u64>,
}

/// Entries of a list that are added without looking for its end.
pub(super) const GROUP: usize = 8;
/// Entries of a block whose lists are filled up to whole groups: eight times as many fit 32 bits.
const MOST_FILLED: usize = 1 << 29;

/// Consecutive right rows.
pub(super) struct Block {
    first: usize,
    rows: usize,
    /// Every list is filled up to a multiple of this power of two, at its beginning, with entries of the row `rows`,
    /// which does not exist.
    group: usize,
    /// Where each list begins and, one further, ends.
    starts: Vec<u32>,
    /// Rows by list, counted from the first of the block and at most their number, which `lists.rs` relies on.
    ids: AlignedBuf<u32>,
    /// Their values, where dot products are wanted.
    values: AlignedBuf<f32>,
    /// Values of dense dimensions by chunk of rows: `[chunk][dimension][CHUNK]`.
    pub(super) tile: AlignedBuf<f32>,
    /// Masks by chunk of rows: `[chunk][word][CHUNK]`.
    pub(super) masks: Vec<u64>,
}

impl Block {
    /// Rows without lists, in a tile and masks that are still to be filled.
    pub(super) fn dense(rows: usize, dimensions: usize, words: usize) -> Self {
        Self {
            first: 0,
            rows,
            group: GROUP,
            starts: vec![0],
            ids: AlignedBuf::zeroed(0),
            values: AlignedBuf::zeroed(0),
            tile: AlignedBuf::zeroed(stride(rows) * dimensions),
            masks: vec![0; stride(rows) * words],
        }
    }

    /// The first of the rows.
    pub(super) fn first(&self) -> usize {
        self.first
    }

    /// How many there are.
    pub(super) fn rows(&self) -> usize {
        self.rows
    }

    /// The rows that a left row meets in a list, filled up to whole groups of [`GROUP`] with entries that no pair of
    /// the row needs, and their values, where dot products are wanted. `own`: it is a row of the block itself and meets
    /// those after it.
    #[inline(always)]
    pub(super) fn list(&self, walk: &Walk, own: bool) -> (&[u32], &[f32]) {
        let met = self.met(walk, own);
        // `next_multiple_of` would divide.
        let filled = (met.len() + self.group - 1) & !(self.group - 1);
        let places = met.end - filled..met.end;
        (&self.ids[places.clone()], self.values.get(places).unwrap_or_default())
    }

    /// Where the entries of a walk begin, to be fetched ahead of it.
    #[inline(always)]
    pub(super) fn start(&self, walk: &Walk, own: bool) -> usize {
        if own { walk.own_end as usize } else { self.starts[walk.list as usize] as usize }
    }

    /// The places of what a left row meets in a list; a list may begin with padding.
    #[inline(always)]
    pub(super) fn met(&self, walk: &Walk, own: bool) -> Range<usize> {
        self.start(walk, own)..self.starts[walk.list as usize + 1] as usize
    }

    /// Asks memory for a place of the lists.
    #[inline(always)]
    pub(super) fn ask_for(&self, place: usize) {
        if let Some(id) = self.ids.get(place) {
            prefetch(id, 0);
        }
        if let Some(value) = self.values.get(place) {
            prefetch(value, 0);
        }
    }

    /// The row and the value at a place of a list; `None` where it is padding.
    #[inline(always)]
    pub(super) fn at(&self, place: usize) -> Option<(u32, f32)> {
        let id = self.ids[place];
        ((id as usize) < self.rows).then(|| (id, self.values.get(place).copied().unwrap_or(0.0)))
    }

    /// Accumulators of a left row: one for each row and at least one for padding, in whole chunks.
    pub(super) fn stride(&self) -> usize {
        stride(self.rows)
    }
}

fn stride(rows: usize) -> usize {
    (rows + 1).next_multiple_of(CHUNK)
}

/// Rows of different lengths, end to end.
pub(super) struct Ragged<T> {
    pub(super) ends: Vec<usize>,
    pub(super) items: Vec<T>,
}

impl<T> Ragged<T> {
    fn row(&self, row: usize) -> &[T] {
        &self.items[self.ends[row]..self.ends[row + 1]]
    }
}

/// What becomes of a dimension: nothing, a list or a dense place.
#[derive(Clone, Copy)]
enum Role {
    Unmet,
    List(u32),
    Dense(u32),
}

impl Index {
    pub(super) fn walks(&self, row: usize) -> &[Walk] {
        self.walks.row(row)
    }

    /// Place in the tile and weight of each dense dimension of a left row.
    pub(super) fn dense(&self, row: usize) -> &[(u32, f32)] {
        self.dense.row(row)
    }

    pub(super) fn mask(&self, row: usize) -> &[u64] {
        &self.masks[row * self.words..(row + 1) * self.words]
    }

    /// Indexes the pairs of `left` and `right`, or of `left` alone where `right` is `None`.
    ///
    /// Memory: proportional to the entries, and to rows × dense dimensions, of which there are only as
    /// many as pay for themselves.
    pub(crate) fn new(level: Level, wants: Wants, left: &Side<'_>, right: Option<&Side<'_>>) -> Self {
        if right.is_none() && direct::suits(left) {
            return direct::index(wants, left);
        }
        let survey = Survey::new(left, right);
        let (plan, _) = survey.plan(level, wants);
        survey.index(wants, &plan)
    }

    /// What [`new`](Self::new) would do, and why.
    pub(crate) fn explain(
        level: Level,
        wants: Wants,
        left: &Side<'_>,
        right: Option<&Side<'_>>,
    ) -> Explanation {
        let explanation = Survey::new(left, right).plan(level, wants).1;
        if right.is_none() && direct::suits(left) { explanation.directly() } else { explanation }
    }
}

/// The columns of both sides, counted.
struct Survey<'a> {
    left: &'a Side<'a>,
    right: &'a Side<'a>,
    triangle: bool,
    left_columns: std::borrow::Cow<'a, [u32]>,
    right_columns: std::borrow::Cow<'a, [u32]>,
    /// Rows of either side that use a column.
    left_counts: Vec<u32>,
    right_counts: Vec<u32>,
}

impl<'a> Survey<'a> {
    fn new(left: &'a Side<'a>, right: Option<&'a Side<'a>>) -> Self {
        let triangle = right.is_none();
        let right = right.unwrap_or(left);
        // Indices below u32::MAX; an empty batch has no greatest one.
        let columns = Columns::new(right.indices.iter().max().map_or(0, |max| max + 1), right.indices);
        let right_columns = columns.of(right.indices);
        let left_columns = if triangle { right_columns.clone() } else { columns.of(left.indices) };
        let right_counts = columns.counts(&right_columns);
        let left_counts = if triangle { right_counts.clone() } else { columns.counts(&left_columns) };
        Self { left, right, triangle, left_columns, right_columns, left_counts, right_counts }
    }

    fn entries(&self) -> usize {
        self.right.indices.len() + if self.triangle { 0 } else { self.left.indices.len() }
    }

    /// Whether a column can make any pair meet.
    fn meets(&self, column: usize) -> bool {
        self.right_counts[column] > u32::from(self.triangle) && self.left_counts[column] > 0
    }

    fn plan(&self, level: Level, wants: Wants) -> (Plan, Explanation) {
        let column = |number: usize| {
            let left = self.left_counts[number];
            let right = self.right_counts[number];
            // Columns number at most u32::MAX.
            self.meets(number).then_some(Column { number: number as u32, left, right })
        };
        let columns = (0..self.right_counts.len()).filter_map(column).collect();
        let entries = self.entries();
        let left_rows = self.left.rows();
        let right_rows = self.right.rows();
        choose(level, wants, Shape { left_rows, right_rows, triangle: self.triangle, entries }, columns)
    }

    fn index(&self, wants: Wants, plan: &Plan) -> Index {
        let mut roles = vec![Role::Unmet; self.right_counts.len()];
        for (place, &column) in (0..).zip(&plan.dense) {
            roles[column as usize] = Role::Dense(place);
        }
        let mut lists = 0;
        for (column, role) in roles.iter_mut().enumerate() {
            if matches!(role, Role::Unmet) && self.meets(column) {
                *role = Role::List(lists);
                lists += 1;
            }
        }
        let words = if wants.counts { plan.dense.len().div_ceil(WORD) } else { 0 };
        let full = FullRow::of(&roles, words).filter(|_| wants.dots);
        let layout = Layout { wants, dense: plan.dense.len(), words, lists: lists as usize, full };

        let mut own_ends = vec![0; if self.triangle { self.right.indices.len() } else { 0 }];
        let starts = (0..self.right.rows()).step_by(plan.block.max(1));
        let blocks = starts
            .map(|first| {
                let rows = plan.block.min(self.right.rows() - first);
                self.block(&layout, &roles, first..first + rows, &mut own_ends)
            })
            .collect();

        let mut masks = vec![0; words * self.left.rows()];
        let entries = self.left.indices.len();
        let mut walks = Ragged { ends: vec![0], items: Vec::with_capacity(entries) };
        let mut dense = Ragged { ends: vec![0], items: Vec::new() };
        for row in 0..self.left.rows() {
            let mut entries = self.left.indptr[row]..self.left.indptr[row + 1];
            if let Some(full) = layout.full_row(&self.left_columns[entries.clone()]) {
                dense.items.extend(full.places.iter().copied().zip(self.left.units[entries].iter().copied()));
                masks[row * words..][..words].copy_from_slice(&full.mask);
                entries = 0..0;
            }
            for at in entries {
                let weight = self.left.units.get(at).copied().unwrap_or(0.0);
                match roles.get(self.left_columns[at] as usize) {
                    None | Some(Role::Unmet) => {}
                    Some(&Role::List(list)) => {
                        let own_end = own_ends.get(at).copied().unwrap_or(0);
                        walks.items.push(Walk { list, own_end, weight });
                    }
                    Some(&Role::Dense(place)) => {
                        dense.items.push((place, weight));
                        if words > 0 {
                            masks[row * words + place as usize / WORD] |= 1 << (place as usize % WORD);
                        }
                    }
                }
            }
            walks.ends.push(walks.items.len());
            dense.ends.push(dense.items.len());
        }
        Index {
            triangle: self.triangle,
            entries: self.entries(),
            variant: plan.variant,
            words,
            blocks,
            walks,
            dense,
            masks,
        }
    }

    fn block(&self, layout: &Layout, roles: &[Role], rows: Range<usize>, own_ends: &mut [u32]) -> Block {
        let entries = self.right.indptr[rows.start]..self.right.indptr[rows.end];
        let columns = &self.right_columns[entries.clone()];
        let role_of = |column: u32| roles[column as usize];
        let mut lens = vec![0u32; layout.lists];
        for &column in if layout.lists > 0 { columns } else { &[] } {
            if let Role::List(list) = role_of(column) {
                lens[list as usize] += 1;
            }
        }
        // Whole groups need no loop over what is left; places must fit 32 bits all the same.
        let group = if columns.len() < MOST_FILLED { GROUP } else { 1 };
        let mut starts = Vec::with_capacity(layout.lists + 1);
        let mut next = Vec::with_capacity(layout.lists);
        let mut end = 0;
        for &len in &lens {
            starts.push(end);
            #[expect(clippy::cast_possible_truncation, reason = "a group is small")]
            let filled = len.next_multiple_of(group as u32);
            next.push(end + filled - len);
            end += filled;
        }
        starts.push(end);
        let listed = end as usize;
        let stride = stride(rows.len());
        let tile_dense = if layout.wants.dots { layout.dense } else { 0 };
        let mut block = Block {
            first: rows.start,
            rows: rows.len(),
            group,
            starts,
            ids: AlignedBuf::zeroed(listed),
            values: AlignedBuf::zeroed(if layout.wants.dots { listed } else { 0 }),
            tile: AlignedBuf::zeroed(stride * tile_dense),
            masks: vec![0; stride * layout.words],
        };
        #[expect(clippy::cast_possible_truncation, reason = "batches have at most u32::MAX rows")]
        let nobody = rows.len() as u32;
        for (&start, &first) in block.starts.iter().zip(&next) {
            block.ids[start as usize..first as usize].fill(nobody);
        }
        // Rows ascend, so each list does. `next` ends as the end of each list.
        let mut is_placed = false;
        for row in rows.clone() {
            let local = row - rows.start;
            if local.is_multiple_of(LINE) {
                is_placed = self.place_full_rows(layout, row..rows.end.min(row + LINE), &mut block);
            }
            if is_placed {
                continue;
            }
            let chunk = local / CHUNK;
            let lane = local % CHUNK;
            #[expect(clippy::needless_range_loop, reason = "`at` numbers entries of several slices")]
            for at in self.right.indptr[row]..self.right.indptr[row + 1] {
                match role_of(self.right_columns[at]) {
                    Role::Unmet => {}
                    Role::List(list) => {
                        let place = next[list as usize];
                        next[list as usize] += 1;
                        #[expect(
                            clippy::cast_possible_truncation,
                            reason = "batches have at most u32::MAX rows"
                        )]
                        let id = local as u32;
                        block.ids[place as usize] = id;
                        if layout.wants.dots {
                            block.values[place as usize] = self.right.units[at];
                        }
                        if self.triangle {
                            own_ends[at] = place + 1;
                        }
                    }
                    Role::Dense(place) => {
                        let place = place as usize;
                        if layout.wants.dots {
                            block.tile[(chunk * layout.dense + place) * CHUNK + lane] = self.right.units[at];
                        }
                        if layout.wants.counts {
                            let word = (chunk * layout.words + place / WORD) * CHUNK + lane;
                            block.masks[word] |= 1 << (place % WORD);
                        }
                    }
                }
            }
        }
        block
    }

    /// Transposes the rows of one line into the tile, if all are full.
    fn place_full_rows(&self, layout: &Layout, rows: Range<usize>, block: &mut Block) -> bool {
        let ends = &self.right.indptr[rows.start..=rows.end];
        let is_full = |row: &[usize]| layout.full_row(&self.right_columns[row[0]..row[1]]).is_some();
        let Some(full) = layout.full.as_ref().filter(|_| ends.windows(2).all(is_full)) else { return false };
        let chunk = (rows.start - block.first) / CHUNK;
        let lane = (rows.start - block.first) % CHUNK;
        for (column, &place) in full.places.iter().enumerate() {
            let line =
                &mut block.tile[(chunk * layout.dense + place as usize) * CHUNK + lane..][..rows.len()];
            line.iter_mut().zip(ends).for_each(|(value, start)| *value = self.right.units[start + column]);
        }
        for (word, &bits) in full.mask.iter().enumerate() {
            block.masks[(chunk * layout.words + word) * CHUNK + lane..][..rows.len()].fill(bits);
        }
        true
    }
}

/// Rows whose values of one dimension share a cache line of the tile.
const LINE: usize = 16;
const _: () = assert!(CHUNK.is_multiple_of(LINE));

/// A row that has every column, as an embedding does, in a plan without lists. Such rows need no lookup for each entry.
struct FullRow {
    columns: Vec<u32>,
    /// The place of each column in the tile.
    places: Vec<u32>,
    mask: Vec<u64>,
}

impl FullRow {
    fn of(roles: &[Role], words: usize) -> Option<Self> {
        let place = |role: &Role| if let Role::Dense(place) = *role { Some(place) } else { None };
        let places: Vec<u32> = roles.iter().map(place).collect::<Option<_>>()?;
        let bits = |word: usize| u64::MAX >> (WORD - (places.len() - word * WORD).min(WORD));
        let mask = (0..words).map(bits).collect();
        Some(Self { columns: (0..).take(places.len()).collect(), places, mask })
    }
}

/// What a block holds.
struct Layout {
    wants: Wants,
    dense: usize,
    words: usize,
    lists: usize,
    full: Option<FullRow>,
}

impl Layout {
    fn full_row(&self, columns: &[u32]) -> Option<&FullRow> {
        self.full.as_ref().filter(|full| full.columns == columns)
    }
}
