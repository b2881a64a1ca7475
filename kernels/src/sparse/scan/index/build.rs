//! Builds the all-pairs index: counts the columns, gives each a list or a dense place, and fills in both sides.

use std::borrow::Cow;
use std::ops::Range;

use super::{GROUP, ListLookup, Ragged, ScanBlock, ScanIndex, ScanSide, stride};
use crate::platform::aligned::AlignedBuf;
use crate::platform::isa::Level;
use crate::sparse::columns::Columns;
use crate::sparse::scan::{CHUNK, WORD};
use crate::sparse::variant::{ColumnCounts, Explanation, ScanPlan, ScanShape, Wants, choose};

/// Entries of a block whose lists are padded to whole groups: eight times as many fit 32 bits.
const MAX_PADDED_ENTRIES: usize = 1 << 29;
/// Rows whose values of one dimension share a cache line of the tile.
const LINE: usize = 16;
const _: () = assert!(CHUNK.is_multiple_of(LINE));

/// What becomes of a dimension: nothing, a list or a dense place.
#[derive(Clone, Copy)]
enum Role {
    Unused,
    List(u32),
    Dense(u32),
}

/// The columns of both sides, counted.
pub(super) struct Survey<'a> {
    left: &'a ScanSide<'a>,
    right: &'a ScanSide<'a>,
    triangle: bool,
    left_columns: Cow<'a, [u32]>,
    right_columns: Cow<'a, [u32]>,
    /// Rows of either side that use a column.
    left_counts: Vec<u32>,
    right_counts: Vec<u32>,
}

impl<'a> Survey<'a> {
    pub(super) fn new(left: &'a ScanSide<'a>, right: Option<&'a ScanSide<'a>>) -> Self {
        let triangle = right.is_none();
        let right = right.unwrap_or(left);

        let columns = Columns::of_entries(right.indices);
        let right_columns = columns.of(right.indices);
        let left_columns = if triangle { right_columns.clone() } else { columns.of(left.indices) };

        let right_counts = columns.counts(&right_columns);
        let left_counts = if triangle { right_counts.clone() } else { columns.counts(&left_columns) };
        Self { left, right, triangle, left_columns, right_columns, left_counts, right_counts }
    }

    fn entries(&self) -> usize {
        self.right.indices.len() + if self.triangle { 0 } else { self.left.indices.len() }
    }

    /// Whether any pair shares a column.
    fn is_shared(&self, column: usize) -> bool {
        self.right_counts[column] > u32::from(self.triangle) && self.left_counts[column] > 0
    }

    pub(super) fn plan(&self, level: Level, wants: Wants) -> (ScanPlan, Explanation) {
        // Columns number at most u32::MAX.
        let column = |number: usize| ColumnCounts {
            number: number as u32,
            left: self.left_counts[number],
            right: self.right_counts[number],
        };
        let columns =
            (0..self.right_counts.len()).filter(|&number| self.is_shared(number)).map(column).collect();
        let shape = ScanShape {
            left_rows: self.left.rows(),
            right_rows: self.right.rows(),
            triangle: self.triangle,
            entries: self.entries(),
        };
        choose(level, wants, shape, columns)
    }

    /// The role of each column, and the number of lists.
    fn roles(&self, plan: &ScanPlan) -> (Vec<Role>, usize) {
        let mut roles = vec![Role::Unused; self.right_counts.len()];
        for (place, &column) in (0..).zip(&plan.dense) {
            roles[column as usize] = Role::Dense(place);
        }

        let mut lists = 0;
        for (column, role) in roles.iter_mut().enumerate() {
            if matches!(role, Role::Unused) && self.is_shared(column) {
                *role = Role::List(lists);
                lists += 1;
            }
        }
        (roles, lists as usize)
    }

    pub(super) fn index(&self, wants: Wants, plan: &ScanPlan) -> ScanIndex {
        let (roles, lists) = self.roles(plan);
        let words = if wants.counts { plan.dense.len().div_ceil(WORD) } else { 0 };
        let full = if wants.dots { FullRow::of(&roles, words) } else { None };
        let layout = BlockLayout { wants, dense: plan.dense.len(), words, lists, full };

        let mut own_ends = vec![0; if self.triangle { self.right.indices.len() } else { 0 }];
        let starts = (0..self.right.rows()).step_by(plan.block.max(1));
        let blocks = starts
            .map(|first| {
                let rows = plan.block.min(self.right.rows() - first);
                self.block(&layout, &roles, first..first + rows, &mut own_ends)
            })
            .collect();

        let LeftRows { lookups, dense, masks } = self.left_rows(&layout, &roles, &own_ends);
        ScanIndex {
            triangle: self.triangle,
            entries: self.entries(),
            variant: plan.variant,
            words,
            blocks,
            lookups,
            dense,
            masks,
        }
    }

    fn left_rows(&self, layout: &BlockLayout, roles: &[Role], own_ends: &[u32]) -> LeftRows {
        let words = layout.words;
        let mut masks = vec![0; words * self.left.rows()];
        let mut lookups = Ragged { ends: vec![0], items: Vec::with_capacity(self.left.indices.len()) };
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
                    None | Some(Role::Unused) => {}
                    Some(&Role::List(list)) => {
                        let own_end = own_ends.get(at).copied().unwrap_or(0);
                        lookups.items.push(ListLookup { list, own_end, weight });
                    }
                    Some(&Role::Dense(place)) => {
                        dense.items.push((place, weight));
                        if words > 0 {
                            masks[row * words + place as usize / WORD] |= 1 << (place as usize % WORD);
                        }
                    }
                }
            }
            lookups.ends.push(lookups.items.len());
            dense.ends.push(dense.items.len());
        }
        LeftRows { lookups, dense, masks }
    }

    /// A block for these right rows that holds only its padding, and the first free place of each list.
    fn empty_block(&self, layout: &BlockLayout, roles: &[Role], rows: Range<usize>) -> (ScanBlock, Vec<u32>) {
        let entries = self.right.indptr[rows.start]..self.right.indptr[rows.end];
        let columns = &self.right_columns[entries];
        let mut lens = vec![0u32; layout.lists];
        if layout.lists > 0 {
            for &column in columns {
                if let Role::List(list) = roles[column as usize] {
                    lens[list as usize] += 1;
                }
            }
        }

        // Whole groups need no loop over what is left; places must fit 32 bits all the same.
        let group = if columns.len() < MAX_PADDED_ENTRIES { GROUP } else { 1 };
        let mut starts = Vec::with_capacity(layout.lists + 1);
        let mut next = Vec::with_capacity(layout.lists);
        let mut end = 0;
        for &len in &lens {
            starts.push(end);
            #[expect(clippy::cast_possible_truncation, reason = "a group is small")]
            let padded = len.next_multiple_of(group as u32);
            next.push(end + padded - len);
            end += padded;
        }
        starts.push(end);

        let listed = end as usize;
        let stride = stride(rows.len());
        let tile_dense = if layout.wants.dots { layout.dense } else { 0 };
        let mut block = ScanBlock {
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
        let padding = rows.len() as u32;
        for (&start, &first) in block.starts.iter().zip(&next) {
            block.ids[start as usize..first as usize].fill(padding);
        }
        (block, next)
    }

    /// Indexes some right rows. In a triangle, it also writes the [`ListLookup::own_end`] of each of their entries.
    fn block(
        &self,
        layout: &BlockLayout,
        roles: &[Role],
        rows: Range<usize>,
        own_ends: &mut [u32],
    ) -> ScanBlock {
        let (mut block, mut next) = self.empty_block(layout, roles, rows.clone());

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
            for at in self.right.indptr[row]..self.right.indptr[row + 1] {
                match roles[self.right_columns[at] as usize] {
                    Role::Unused => {}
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
    fn place_full_rows(&self, layout: &BlockLayout, rows: Range<usize>, block: &mut ScanBlock) -> bool {
        let Some(full) = &layout.full else { return false };
        let ends = &self.right.indptr[rows.start..=rows.end];
        let is_full = |row: &[usize]| layout.full_row(&self.right_columns[row[0]..row[1]]).is_some();
        if !ends.windows(2).all(is_full) {
            return false;
        }

        let chunk = (rows.start - block.first) / CHUNK;
        let lane = (rows.start - block.first) % CHUNK;
        for (column, &place) in full.places.iter().enumerate() {
            let line =
                &mut block.tile[(chunk * layout.dense + place as usize) * CHUNK + lane..][..rows.len()];
            for (value, start) in line.iter_mut().zip(ends) {
                *value = self.right.units[start + column];
            }
        }
        for (word, &bits) in full.mask.iter().enumerate() {
            block.masks[(chunk * layout.words + word) * CHUNK + lane..][..rows.len()].fill(bits);
        }
        true
    }
}

/// The left rows, as the [`ScanIndex`] holds them.
struct LeftRows {
    lookups: Ragged<ListLookup>,
    dense: Ragged<(u32, f32)>,
    masks: Vec<u64>,
}

/// A row that has every column, as an embedding does, in a plan without lists. Such rows need no lookup for each entry.
struct FullRow {
    columns: Vec<u32>,
    /// The place of each column in the tile.
    places: Vec<u32>,
    mask: Vec<u64>,
}

impl FullRow {
    fn of(roles: &[Role], words: usize) -> Option<Self> {
        let mut places = Vec::new();
        for &role in roles {
            let Role::Dense(place) = role else { return None };
            places.push(place);
        }

        let bits = |word: usize| u64::MAX >> (WORD - (places.len() - word * WORD).min(WORD));
        let mask = (0..words).map(bits).collect();
        Some(Self { columns: (0..).take(places.len()).collect(), places, mask })
    }
}

/// What a block holds.
struct BlockLayout {
    wants: Wants,
    dense: usize,
    words: usize,
    lists: usize,
    full: Option<FullRow>,
}

impl BlockLayout {
    fn full_row(&self, columns: &[u32]) -> Option<&FullRow> {
        self.full.as_ref().filter(|full| full.columns == columns)
    }
}
