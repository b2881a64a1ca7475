//! The all-pairs index. Right rows are in blocks, each with inverted lists, a tile of dense dimensions and masks; left
//! rows are stored as lookups into them.

mod build;

use std::ops::Range;

use self::build::Survey;
use super::{CHUNK, direct};
use crate::platform::aligned::AlignedBuf;
use crate::platform::isa::Level;
use crate::platform::prefetch::prefetch;
use crate::sparse::variant::{Explanation, Variant, Wants};

/// Rows of one side, with values scaled to length one where dot products are wanted.
pub(crate) struct ScanSide<'a> {
    pub(crate) indptr: &'a [usize],
    pub(crate) indices: &'a [u32],
    pub(crate) units: Vec<f32>,
}

impl<'a> ScanSide<'a> {
    /// Enough to count shared positions, or to choose a variant.
    pub(crate) const fn without_values(indptr: &'a [usize], indices: &'a [u32]) -> Self {
        Self { indptr, indices, units: Vec::new() }
    }

    pub(super) fn rows(&self) -> usize {
        self.indptr.len() - 1
    }
}

/// What one entry of a left row looks up.
#[derive(Clone, Copy)]
pub(super) struct ListLookup {
    /// The list's number.
    pub(super) list: u32,
    /// In a triangle: where the row itself ends in the list of its own block.
    pub(super) own_end: u32,
    pub(super) weight: f32,
}

/// Everything that all left rows share.
pub(crate) struct ScanIndex {
    pub(super) triangle: bool,
    /// Entries of both sides; of one, where they are the same.
    pub(super) entries: usize,
    pub(super) variant: Variant,
    /// Mask words of a row.
    pub(super) words: usize,
    pub(super) blocks: Vec<ScanBlock>,
    pub(super) lookups: Ragged<ListLookup>,
    pub(super) dense: Ragged<(u32, f32)>,
    /// Left rows' masks, row-major.
    pub(super) masks: Vec<u64>,
}

/// Entries of a list that are added without looking for its end.
pub(super) const GROUP: usize = 8;

/// Consecutive right rows.
pub(super) struct ScanBlock {
    first: usize,
    rows: usize,
    /// Every list is padded to a multiple of this power of two, at its beginning, with entries of the row `rows`,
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

impl ScanBlock {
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

    /// The rows that a left row meets in a list, padded to whole groups of [`GROUP`] with entries that no pair of
    /// the row needs, and their values, where dot products are wanted. `own`: it is a row of the block itself and meets
    /// those after it.
    #[inline(always)]
    pub(super) fn list(&self, lookup: &ListLookup, own: bool) -> (&[u32], &[f32]) {
        let needed = self.places(lookup, own);
        // `next_multiple_of` would divide.
        let padded = (needed.len() + self.group - 1) & !(self.group - 1);
        let places = needed.end - padded..needed.end;
        (&self.ids[places.clone()], self.values.get(places).unwrap_or_default())
    }

    /// Where the entries of a lookup begin, to be fetched ahead of it.
    #[inline(always)]
    pub(super) fn start(&self, lookup: &ListLookup, own: bool) -> usize {
        if own { lookup.own_end as usize } else { self.starts[lookup.list as usize] as usize }
    }

    /// The places of what a left row meets in a list; a list may begin with padding.
    #[inline(always)]
    pub(super) fn places(&self, lookup: &ListLookup, own: bool) -> Range<usize> {
        self.start(lookup, own)..self.starts[lookup.list as usize + 1] as usize
    }

    /// Prefetches a place of the lists.
    #[inline(always)]
    pub(super) fn prefetch(&self, place: usize) {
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
        if id as usize >= self.rows {
            return None;
        }
        Some((id, self.values.get(place).copied().unwrap_or(0.0)))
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
    /// This many empty rows.
    pub(super) fn empty(rows: usize) -> Self {
        Self { ends: vec![0; rows + 1], items: Vec::new() }
    }

    fn row(&self, row: usize) -> &[T] {
        &self.items[self.ends[row]..self.ends[row + 1]]
    }
}

impl ScanIndex {
    pub(super) fn lookups(&self, row: usize) -> &[ListLookup] {
        self.lookups.row(row)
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
    pub(crate) fn new(level: Level, wants: Wants, left: &ScanSide<'_>, right: Option<&ScanSide<'_>>) -> Self {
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
        left: &ScanSide<'_>,
        right: Option<&ScanSide<'_>>,
    ) -> Explanation {
        let (_, explanation) = Survey::new(left, right).plan(level, wants);
        if right.is_none() && direct::suits(left) { explanation.directly() } else { explanation }
    }
}
