//! Builds the tree: the points are halved again and again, across the column of greatest variance.
//!
//! If a sample shows many equal rows, each group of them becomes one point. So a crowd costs a query no more than one
//! row does.

use std::cmp::Ordering;

use rayon::prelude::*;

use super::MAX_DIM;
use super::points::{lacks_direction, write_point};
use super::tree::{BoxColumn, FAN, LEAF, LeafColumn, Tree};
use crate::coding::sample;
use crate::types::{
    Cancellation, EqualRows, KernelError, MemoryBudget, Metric, RowHash, RowMask, SearchRows,
};

/// Fewer points are not worth a second thread.
const TASK_POINTS: usize = 4_096;
/// The points from which the variances of a part are estimated.
const SAMPLED_POINTS: usize = 64;
/// The most bytes that building takes for a row besides its coordinates: its number in five lists, and [`EqualRows`].
const BOOKKEEPING_BYTES: usize = 40;

/// A point, with zeros behind its last coordinate.
#[derive(Clone, Copy)]
struct Entry<const WIDTH: usize> {
    point: [f32; WIDTH],
    /// The first of its rows, counted among the allowed ones.
    first: u32,
}

/// What a tree is built from.
struct Source<'a> {
    rows: SearchRows<'a>,
    metric: Metric,
    /// Absent if all rows are allowed.
    allowed: Option<Vec<u32>>,
    cancellation: &'a Cancellation,
}

impl Tree {
    /// The tree of all rows, or those of a mask, for a metric that it [serves](super::serves). The caller is in its
    /// pool.
    ///
    /// # Errors
    /// [`KernelError::OutOfMemory`], [`KernelError::Cancelled`].
    pub(crate) fn new(
        rows: SearchRows<'_>,
        metric: Metric,
        only: Option<&RowMask>,
        cancellation: &Cancellation,
    ) -> Result<Self, KernelError> {
        Self::check_memory(only.map_or(rows.rows(), RowMask::count), rows.dim(), cancellation.budget)?;

        let allowed = only.map(RowMask::to_rows);
        let source = Source { rows: rows.for_metric(metric), metric, allowed, cancellation };
        match entry_width(rows.dim()) {
            2 => source.build::<2>(),
            4 => source.build::<4>(),
            8 => source.build::<8>(),
            _ => source.build::<MAX_DIM>(),
        }
    }

    /// # Errors
    /// [`KernelError::OutOfMemory`] if a tree of this size cannot be built at present.
    pub(crate) fn check_memory(rows: usize, dim: usize, budget: MemoryBudget) -> Result<(), KernelError> {
        // An entry, a lane of a leaf, and less than one value for the boxes.
        let row_bytes = size_of::<f32>() * (entry_width(dim) + dim + 1) + BOOKKEEPING_BYTES;
        let bytes = rows.saturating_mul(row_bytes);
        if budget.allows(bytes) {
            Ok(())
        } else {
            Err(KernelError::OutOfMemory { what: "a k-d tree", bytes })
        }
    }
}

fn entry_width(dim: usize) -> usize {
    dim.next_power_of_two().max(2)
}

impl Source<'_> {
    fn len(&self) -> usize {
        self.allowed.as_ref().map_or(self.rows.rows(), Vec::len)
    }

    /// The allowed row of this number.
    #[inline]
    fn row(&self, at: usize) -> usize {
        self.allowed.as_ref().map_or(at, |allowed| allowed[at] as usize)
    }

    fn build<const WIDTH: usize>(&self) -> Result<Tree, KernelError> {
        let Self { rows, metric, cancellation, .. } = *self;
        let dim = rows.dim();
        let equal = if self.has_many_copies()? { Some(self.equal_rows(self.len(), &|at| at)?) } else { None };
        let mut entries = self.entries::<WIDTH>(equal.as_ref());
        cancellation.check()?;

        let mut zero_rows = Vec::new();
        for entry in entries.extract_if(.., |entry| lacks_direction(metric, &entry.point)) {
            self.add_rows(equal.as_ref(), entry.first, &mut zero_rows);
        }
        zero_rows.sort_unstable();

        arrange(&mut entries, cancellation);
        cancellation.check()?;

        let placed_rows = self.len() - zero_rows.len();
        let mut rows = Vec::with_capacity(placed_rows);
        let mut starts = Vec::new();
        if entries.len() == placed_rows {
            rows.extend(entries.iter().map(|entry| self.row(entry.first as usize) as u32));
        } else {
            starts.reserve_exact(entries.len() + 1);
            starts.push(0);
            for entry in &entries {
                self.add_rows(equal.as_ref(), entry.first, &mut rows);
                starts.push(rows.len() as u32);
            }
        }
        drop(equal);

        let len = entries.len();
        let leaves = leaves_of(&entries, dim);
        let boxes = boxes_above(&leaves, dim);
        Ok(Tree {
            metric,
            dim,
            len,
            leaves,
            boxes,
            rows,
            starts,
            zero_rows,
            last_rows: Vec::new(),
            effort: None,
        })
    }

    /// Whether a sample has a crowd of equal rows, or many smaller groups. A few copies only cause a few ties.
    fn has_many_copies(&self) -> Result<bool, KernelError> {
        /// One of this many rows is drawn.
        const STRIDE: usize = 16;
        const MIN_CROWD: usize = 4;
        const MAX_ROWS_PER_COPY: usize = 200;

        let count = self.len() / STRIDE;
        let equal = self.equal_rows(count, &|drawn| drawn * STRIDE + sample::nth(STRIDE, drawn))?;
        let sizes = || (0..count).map(|drawn| equal.group(drawn).len());
        let copies = sizes().filter(|&size| size > 1).count();
        Ok(copies * MAX_ROWS_PER_COPY >= count || sizes().any(|size| size >= MIN_CROWD))
    }

    /// The groups among `count` of the allowed rows, given the number of each.
    fn equal_rows(
        &self,
        count: usize,
        nth: &(dyn Fn(usize) -> usize + Sync),
    ) -> Result<EqualRows, KernelError> {
        let hash = |at| RowHash::of_row(self.rows, self.row(nth(at)));
        let are_equal = |a, b| self.rows.are_identical(self.row(nth(a)), self.row(nth(b)));
        EqualRows::by(count, hash, are_equal, rayon::current_num_threads(), self.cancellation)
    }

    /// Appends the rows of the entry with this `first`, in ascending order.
    fn add_rows(&self, equal: Option<&EqualRows>, first: u32, rows: &mut Vec<u32>) {
        let alone = [first];
        let group = equal.map_or(&alone[..], |equal| equal.group(first as usize));
        rows.extend(group.iter().map(|&at| self.row(at as usize) as u32));
    }

    /// One entry for each group, or without groups for each row.
    fn entries<const WIDTH: usize>(&self, equal: Option<&EqualRows>) -> Vec<Entry<WIDTH>> {
        let is_first = |&at: &u32| equal.is_none_or(|equal| equal.first(at as usize) == at);
        let mut entries = Vec::with_capacity(self.len());
        entries.extend(
            (0..self.len() as u32).filter(is_first).map(|first| Entry { point: [0.0; WIDTH], first }),
        );

        entries.par_chunks_mut(TASK_POINTS).filter(|_| !self.cancellation.is_cancelled()).for_each(|part| {
            for Entry { point, first } in part {
                write_point(self.rows, self.metric, self.row(*first as usize), &mut point[..self.rows.dim()]);
            }
        });
        entries
    }
}

/// Puts the entries in the order of the leaves. Each cut falls between two children of the lowest node that holds them
/// all.
fn arrange<const WIDTH: usize>(entries: &mut [Entry<WIDTH>], cancellation: &Cancellation) {
    let len = entries.len();
    if len <= LEAF || cancellation.is_cancelled() {
        return;
    }

    let child_points = LEAF * FAN.pow(((len - 1) / LEAF).ilog(FAN));
    let cut = len.div_ceil(child_points) / 2 * child_points;
    let column = column_of_greatest_variance(entries);
    entries.select_nth_unstable_by(cut, |a, b| {
        // The remainder saves a bounds check.
        a.point[column % WIDTH].partial_cmp(&b.point[column % WIDTH]).unwrap_or(Ordering::Equal)
    });

    let (lower, upper) = entries.split_at_mut(cut);
    if len > TASK_POINTS {
        rayon::join(|| arrange(lower, cancellation), || arrange(upper, cancellation));
    } else {
        arrange(lower, cancellation);
        arrange(upper, cancellation);
    }
}

fn column_of_greatest_variance<const WIDTH: usize>(entries: &[Entry<WIDTH>]) -> usize {
    // Measured from one of the points, so that a common offset does not cancel the digits.
    let origin = entries[0].point.map(f64::from);
    let mut sums = [0.0; WIDTH];
    let mut squares = [0.0; WIDTH];
    for drawn in 0..SAMPLED_POINTS {
        let point = &entries[sample::nth(entries.len(), drawn)].point;
        for column in 0..WIDTH {
            let offset = f64::from(point[column]) - origin[column];
            sums[column] += offset;
            squares[column] += offset * offset;
        }
    }

    let spread = |column: usize| squares[column] - sums[column] * sums[column] / SAMPLED_POINTS as f64;
    (1..WIDTH).fold(0, |best, column| if spread(column) > spread(best) { column } else { best })
}

fn leaves_of<const WIDTH: usize>(entries: &[Entry<WIDTH>], dim: usize) -> Vec<LeafColumn> {
    let column = |at: usize| {
        let mut values = [f32::INFINITY; LEAF];
        for (value, entry) in values.iter_mut().zip(&entries[at / dim * LEAF..]) {
            *value = entry.point[at % dim];
        }
        LeafColumn(values)
    };
    let columns = entries.len().div_ceil(LEAF) * dim;
    (0..columns).into_par_iter().with_min_len(TASK_POINTS / LEAF * dim).map(column).collect()
}

/// The nodes of each height.
fn boxes_above(leaves: &[LeafColumn], dim: usize) -> Vec<Vec<BoxColumn>> {
    let mut boxes = vec![parents_of(leaves, dim, |column| range_of(&column.0, &column.0))];
    while let Some(nodes) = boxes.last().filter(|nodes| nodes.len() > dim) {
        boxes.push(parents_of(nodes, dim, |column| range_of(&column.low, &column.high)));
    }
    boxes
}

/// The columns of the nodes above some children, given the range of each of theirs. There is at least one node.
fn parents_of<T: Sync>(children: &[T], dim: usize, range: impl Fn(&T) -> [f32; 2] + Sync) -> Vec<BoxColumn> {
    let column = |at: usize| {
        let mut column = BoxColumn { low: [f32::INFINITY; FAN], high: [f32::NEG_INFINITY; FAN] };
        for (lane, child) in children.chunks_exact(dim).skip(at / dim * FAN).take(FAN).enumerate() {
            [column.low[lane], column.high[lane]] = range(&child[at % dim]);
        }
        column
    };
    let columns = children.len().div_ceil(FAN * dim).max(1) * dim;
    (0..columns).into_par_iter().with_min_len(FAN * dim).map(column).collect()
}

/// The least of the lows and the greatest of the highs, without the infinite padding.
fn range_of(lows: &[f32], highs: &[f32]) -> [f32; 2] {
    let mut least = f32::INFINITY;
    let mut greatest = f32::NEG_INFINITY;
    for (&low, &high) in lows.iter().zip(highs).take_while(|(low, _)| **low < f32::INFINITY) {
        // Not `min` and `max`, whose care for NaN takes further instructions.
        least = if least < low { least } else { low };
        greatest = if greatest > high { greatest } else { high };
    }
    [least, greatest]
}
