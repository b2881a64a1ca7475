//! The nearest centroid of each row, exactly, with ties to the lowest.
//!
//! A filter leaves most rows one candidate: f32 products for short rows ([`narrow`]), byte products for longer ones
//! ([`wide`]). Bounds in f32 and then exact arithmetic decide among a few candidates. The rows for which a filter fails
//! go to the general search.

pub(super) mod costs;
pub(super) mod narrow;
pub(crate) mod single;
#[cfg(test)]
mod tests;
mod wide;

use std::borrow::Cow;

use rayon::prelude::*;

use self::narrow::FloatCentroids;
use crate::coding::{Frame, MAX_DIM, Panels};
use crate::dense::search::Search;
use crate::exact::Refiner;
use crate::exact::nearest::nearest;
use crate::platform::isa::Level;
use crate::simd::f32x8::Cpu;
use crate::types::{Cancellation, DenseView, Metric, SearchRows, SearchSpec, Wanted};

/// With more candidates than this, and than a quarter of the centroids, the general search is faster.
const MANY: usize = 16;
/// The label of a row that still has to be decided.
pub(super) const UNDECIDED: u32 = u32::MAX;

/// The nearest of at least one centroid for each row. After a cancellation the remaining labels are 0.
pub(crate) fn labels(
    level: Level,
    metric: Metric,
    centroids: DenseView<'_>,
    rows: DenseView<'_>,
    cancellation: &Cancellation,
) -> Vec<u32> {
    let nearest = Nearest::new(level, metric, centroids, rows);
    let mut labels = vec![0; rows.rows()];
    let len = nearest.task_rows();
    let tasks = labels.par_chunks_mut(len).enumerate().filter(|_| !cancellation.is_cancelled());
    tasks.for_each(|(task, out)| nearest.label(rows.slice(task * len, out.len()), out));
    labels
}

/// Centroids that are prepared for many rows.
pub(super) struct Nearest<'a> {
    level: Level,
    metric: Metric,
    centroids: DenseView<'a>,
    /// What the filters compare rows with: the centroids, or for the cosine their directions.
    targets: Cow<'a, [f32]>,
    frame: Frame,
    filter: Option<Filter>,
}

enum Filter {
    Narrow(FloatCentroids),
    Wide(Panels),
}

impl<'a> Nearest<'a> {
    /// Prepares at least one centroid for rows like these.
    pub(super) fn new(level: Level, metric: Metric, centroids: DenseView<'a>, rows: DenseView<'_>) -> Self {
        let k = centroids.rows();
        let dim = centroids.dim();
        let targets = match centroids.contiguous() {
            _ if metric == Metric::Cosine => Cow::Owned(directions(centroids)),
            Some(values) => Cow::Borrowed(values),
            None => centroids.iter().flatten().copied().collect(),
        };
        let view = DenseView::from_checked(&targets, k, dim);
        let frame = Frame::for_centroids(view, rows, metric == Metric::L2);
        let filter = (dim <= MAX_DIM).then(|| {
            if costs::labels_in_f32(level, dim, k) {
                return Filter::Narrow(FloatCentroids::new(&frame, view.iter()));
            }
            let mut panels = Panels::zeroed(k, dim);
            panels.update(level, &frame, &|id| Some(view.row(id)));
            panels.add_tiles(level);
            Filter::Wide(panels)
        });
        Self { level, metric, centroids, targets, frame, filter }
    }

    /// Rows of one task: few enough to stay in the second-level cache.
    pub(super) fn task_rows(&self) -> usize {
        ((1 << 16) / self.frame.dim()).clamp(128, 1024).next_multiple_of(32)
    }

    /// Writes the nearest centroid of each row.
    pub(super) fn label(&self, rows: DenseView<'_>, out: &mut [u32]) {
        match &self.filter {
            Some(Filter::Narrow(centroids)) => narrow::label(self, centroids, rows, out),
            Some(Filter::Wide(panels)) => wide::label(self, panels, rows, out),
            None => out.fill(UNDECIDED),
        }
        decide_rest(rows, out, |rest| {
            let spec = SearchSpec::new(self.metric, Some(1), None);
            let search = Search::new(self.level, self.centroids.into(), spec, 1, Cancellation::NONE);
            // Many rows are left where a few columns dominate, which the int8 scan splits off.
            let are_many = rest.rows() > MANY && rest.dim() < crate::simd::tile::DIM_LIMIT;
            let found = if are_many {
                search.by_int8(rest.into(), None, None)
            } else {
                search.by_floats(rest.into())
            };
            found.iter().map(|found| found.first().map_or(0, |nearest| nearest.row)).collect()
        });
    }

    /// The nearest of some ascending candidates. `lower` is scratch.
    #[inline(always)]
    fn refine(&self, cpu: Cpu, x: &[f32], candidates: &[u32], lower: &mut Vec<f32>) -> u32 {
        let mut reach = f32::INFINITY;
        lower.clear();
        for &id in candidates {
            let [low, high] = self.frame.interval(cpu, x, &self.targets[id as usize * x.len()..][..x.len()]);
            lower.push(low);
            reach = reach.min(high);
        }
        let mut count = 0;
        let mut last = 0;
        for (&id, &low) in candidates.iter().zip(&*lower) {
            (count, last) = (count + usize::from(low <= reach), if low <= reach { id } else { last });
        }
        if count == 1 {
            return last;
        }
        self.decide(x, candidates.iter().zip(&*lower).filter(|&(_, &low)| low <= reach).map(|(&id, _)| id))
    }

    /// The same in exact arithmetic.
    #[inline(always)]
    fn decide(&self, x: &[f32], candidates: impl Iterator<Item = u32>) -> u32 {
        if self.metric == Metric::L2 {
            return nearest(x, &self.targets, candidates);
        }
        let refiner = Refiner::new(self.metric, self.centroids.into(), x);
        let candidates = candidates.map(|id| refiner.candidate(id, &mut [])).collect();
        refiner.nearest(candidates, Wanted::Top(1)).first().map_or(0, |nearest| nearest.row)
    }
}

/// Replaces the labels that are [`UNDECIDED`] by those that `decide` finds for copies of their rows.
pub(super) fn decide_rest(
    rows: DenseView<'_>,
    labels: &mut [u32],
    decide: impl Fn(DenseView<'_>) -> Vec<u32>,
) {
    /// Values that are copied at a time.
    const COPIED: usize = 1 << 20;
    if !labels.contains(&UNDECIDED) {
        return;
    }
    let rest: Vec<usize> = (0..labels.len()).filter(|&row| labels[row] == UNDECIDED).collect();
    let rows = SearchRows::from(rows);
    for part in rest.chunks(COPIED.div_ceil(rows.dim())) {
        let found = decide(rows.view_of(&rows.gather(part.iter().copied())));
        part.iter().zip(found).for_each(|(&row, label)| labels[row] = label);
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
