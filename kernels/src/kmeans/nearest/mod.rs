//! The nearest centroid of each row, exactly, with ties to the lowest.
//!
//! 1. A filter leaves most rows one candidate: f32 products for short rows ([`narrow`]), byte products for longer ones
//!    ([`wide`], or [`blocked`] for many centroids). [`costs`] chooses among them.
//! 2. Bounds in f32 and then exact arithmetic decide among a few candidates.
//! 3. The rows for which a filter fails go to the [general search](crate::dense::search).
//!
//! With hints and thousands of centroids, [`leading`] or [`moved`] may replace the first step. [`single`] is the filter for a
//! caller that has one row at a time.

mod blocked;
pub(super) mod costs;
pub(super) mod leading;
pub(super) mod moved;
pub(super) mod narrow;
pub(crate) mod single;
#[cfg(test)]
mod tests;
mod wide;

use std::borrow::Cow;

use rayon::prelude::*;

use self::narrow::FloatCentroids;
use super::rows::PointRows;
use crate::coding::{Frame, MAX_DIM, Panels};
use crate::dense::search::DenseSearch;
use crate::exact::Refiner;
use crate::exact::nearest::nearest;
use crate::platform::isa::Level;
use crate::simd::f32x8::Cpu;
use crate::types::{Cancellation, DenseView, Goal, Metric, SearchSpec};

/// With more candidates than this, and than a quarter of the centroids, the general search is faster.
const MAX_CANDIDATES: usize = 16;
/// Up to this many undecided rows are searched in f32, and more in int8.
const MAX_FLOAT_SEARCH_ROWS: usize = 16;
/// Values in the rows of one task, within the two limits below.
const TASK_VALUES: usize = 1 << 16;
const MIN_TASK_ROWS: usize = 128;
const MAX_TASK_ROWS: usize = 1024;
/// The label of a row that still has to be decided.
pub(super) const UNDECIDED: u32 = u32::MAX;

/// The nearest of at least one centroid for each row. After a cancellation the remaining labels are 0.
pub(crate) fn labels<'r>(
    level: Level,
    metric: Metric,
    centroids: DenseView<'_>,
    rows: impl Into<PointRows<'r>>,
    cancellation: &Cancellation,
) -> Vec<u32> {
    let rows = rows.into();
    PreparedCentroids::new(level, metric, centroids, rows.sample(&mut Vec::new())).labels(rows, cancellation)
}

/// Centroids that are prepared for many rows.
pub(crate) struct PreparedCentroids<'a> {
    level: Level,
    metric: Metric,
    centroids: DenseView<'a>,
    /// What the filters compare rows with: the centroids, or for the cosine their directions.
    targets: Cow<'a, [f32]>,
    frame: Frame,
    filter: Option<CentroidFilter>,
}

enum CentroidFilter {
    Narrow(FloatCentroids),
    Wide(Panels),
}

impl CentroidFilter {
    /// `None` if the centroids have too many columns for either filter.
    fn new(level: Level, frame: &Frame, centroids: DenseView<'_>) -> Option<Self> {
        let k = centroids.rows();
        let dim = centroids.dim();
        if dim > MAX_DIM {
            return None;
        }
        if costs::labels_in_f32(level, dim, k) {
            return Some(Self::Narrow(FloatCentroids::new(frame, centroids.iter())));
        }

        Some(Self::Wide(panels_of(level, frame, centroids)))
    }
}

fn panels_of(level: Level, frame: &Frame, centroids: DenseView<'_>) -> Panels {
    let mut panels = Panels::new(level, frame, centroids, Cancellation::NONE);
    panels.add_tiles(level);
    panels
}

impl<'a> PreparedCentroids<'a> {
    /// Prepares at least one centroid for rows like these.
    pub(crate) fn new(level: Level, metric: Metric, centroids: DenseView<'a>, rows: DenseView<'_>) -> Self {
        let targets = if metric == Metric::Cosine {
            Cow::Owned(directions(centroids))
        } else if let Some(values) = centroids.contiguous() {
            Cow::Borrowed(values)
        } else {
            centroids.iter().flatten().copied().collect()
        };

        let view = DenseView::from_checked(&targets, centroids.rows(), centroids.dim());
        let frame = Frame::for_centroids(view, rows, metric == Metric::L2);
        let filter = CentroidFilter::new(level, &frame, view);
        Self { level, metric, centroids, targets, frame, filter }
    }

    /// Rows of one task: few enough to stay in the second-level cache.
    pub(super) fn task_rows(&self) -> usize {
        (TASK_VALUES / self.frame.dim()).clamp(MIN_TASK_ROWS, MAX_TASK_ROWS).next_multiple_of(32)
    }

    /// The nearest centroid of each row, on all threads. After a cancellation the remaining labels are 0.
    pub(crate) fn labels(&self, rows: PointRows<'_>, cancellation: &Cancellation) -> Vec<u32> {
        let mut labels = vec![0; rows.rows()];
        let task_rows = self.task_rows();
        labels.par_chunks_mut(task_rows).enumerate().for_each_init(Vec::new, |scratch, (task, out)| {
            if !cancellation.is_cancelled() {
                self.label(rows.slice(task * task_rows, out.len()).block(scratch), None, out);
            }
        });
        labels
    }

    /// Writes the nearest centroid of each row of a task. `hints` has a likely one for each, and affects only speed.
    pub(super) fn label(&self, rows: DenseView<'_>, hints: Option<&[u32]>, out: &mut [u32]) {
        let is_blocked = costs::labels_in_blocks(self.centroids.rows(), hints.is_some());
        match &self.filter {
            Some(CentroidFilter::Narrow(centroids)) => narrow::label(self, centroids, rows, out),
            Some(CentroidFilter::Wide(panels)) if is_blocked => {
                blocked::label(self, panels, rows, hints, out)
            }
            Some(CentroidFilter::Wide(panels)) => wide::label(self, panels, rows, out),
            None => out.fill(UNDECIDED),
        }
        decide_rest(rows.into(), out, |rest| self.label_by_search(rest));
    }

    /// Labels the rows that the filter has left undecided.
    fn label_by_search(&self, rest: DenseView<'_>) -> Vec<u32> {
        let spec = SearchSpec::new(self.metric, Some(1), None);
        let mut search = DenseSearch::new(self.level, self.centroids.into(), spec, 1, Cancellation::NONE);
        // Many rows are left where a few columns dominate, which the int8 scan splits off.
        let are_many = rest.rows() > MAX_FLOAT_SEARCH_ROWS && rest.dim() < crate::simd::tile::DIM_LIMIT;
        let found =
            if are_many { search.by_int8(rest.into(), None, None) } else { search.by_floats(rest.into()) };
        found.iter().map(|found| found.first().map_or(0, |nearest| nearest.row)).collect()
    }

    /// Bounds in f32 on the squared distance of a row from one centroid.
    fn interval(&self, x: &[f32], id: u32) -> [f32; 2] {
        let cpu = Cpu::of(self.level);
        cpu.run(
            #[inline(always)]
            || self.frame.interval(cpu, x, &self.targets[id as usize * x.len()..][..x.len()]),
        )
    }

    /// The nearest of some ascending candidates. `lower` is scratch.
    #[inline(always)]
    fn refine(&self, cpu: Cpu, x: &[f32], candidates: &[u32], lower: &mut Vec<f32>) -> u32 {
        let mut reach = f32::INFINITY;
        lower.clear();
        for &id in candidates {
            let target = &self.targets[id as usize * x.len()..][..x.len()];
            let [low, high] = self.frame.interval(cpu, x, target);
            lower.push(low);
            reach = reach.min(high);
        }

        // Only a candidate whose lower bound is within the least upper bound can be nearest.
        let mut count = 0;
        let mut last = 0;
        for (&id, &low) in candidates.iter().zip(&*lower) {
            count += usize::from(low <= reach);
            last = if low <= reach { id } else { last };
        }
        if count == 1 {
            return last;
        }

        let remaining = candidates.iter().zip(&*lower).filter(|&(_, &low)| low <= reach);
        self.decide(x, remaining.map(|(&id, _)| id))
    }

    /// The same in exact arithmetic.
    #[inline(always)]
    fn decide(&self, x: &[f32], candidates: impl Iterator<Item = u32>) -> u32 {
        if self.metric == Metric::L2 {
            return nearest(x, &self.targets, candidates);
        }
        let refiner = Refiner::new(self.metric, self.centroids.into(), x);
        let candidates = candidates.map(|id| refiner.candidate(id, &mut [])).collect();
        refiner.nearest(candidates, Goal::NEAREST).first().map_or(0, |nearest| nearest.row)
    }
}

/// Replaces the labels that are [`UNDECIDED`] by those that `decide` finds for copies of their rows.
pub(super) fn decide_rest(
    rows: PointRows<'_>,
    labels: &mut [u32],
    decide: impl Fn(DenseView<'_>) -> Vec<u32>,
) {
    /// Values that are copied at a time.
    const BATCH_VALUES: usize = 1 << 20;

    if !labels.contains(&UNDECIDED) {
        return;
    }

    let rest: Vec<usize> = (0..labels.len()).filter(|&row| labels[row] == UNDECIDED).collect();
    for part in rest.chunks(BATCH_VALUES.div_ceil(rows.dim())) {
        let found = decide(DenseView::from_checked(&rows.gather(part), part.len(), rows.dim()));
        for (&row, label) in part.iter().zip(found) {
            labels[row] = label;
        }
    }
}

/// Each row divided by its norm, with a relative error below 1.1u in each component. Zero rows stay zero.
fn directions(rows: DenseView<'_>) -> Vec<f32> {
    let mut values = Vec::with_capacity(rows.rows() * rows.dim());
    for row in rows.iter() {
        let norm = row.iter().fold(0.0, |sum, &x| sum + f64::from(x) * f64::from(x)).sqrt();
        let inverse = if norm > 0.0 { norm.recip() } else { 0.0 };
        values.extend(row.iter().map(|&x| (f64::from(x) * inverse) as f32));
    }
    values
}
