//! The filter for rows that have already been compared with an earlier position of every centroid.
//!
//! A row knows a lower bound on its distance from each *list* of consecutive centroids, as they were. A centroid can have come
//! within the row's reach only if it has moved by at least the difference. The centroids of a list are sorted by how far they
//! have moved, so that a row needs only the first panels of most lists.

use std::sync::atomic::{AtomicU16, Ordering::Relaxed};

use super::blocked::Scan;
use super::{PreparedCentroids, decide_rest};
use crate::coding::{BATCH, Multiplier, PANEL, Panels};
use crate::simd::with_floats;
use crate::types::DenseView;

/// The centroids of a list.
pub(in crate::kmeans) const LIST: usize = 256;
/// Panels are multiplied in pairs.
const RUN: usize = 2 * PANEL;

/// For each row and each list, a lower bound on their distance. It is 0 until it is set.
pub(in crate::kmeans) struct ListBounds {
    lists: usize,
    /// The upper halves of f32, which round down.
    bounds: Vec<AtomicU16>,
}

impl ListBounds {
    pub(in crate::kmeans) const fn row_bytes(k: usize) -> usize {
        k.div_ceil(LIST) * size_of::<u16>()
    }

    pub(in crate::kmeans) fn new(rows: usize, k: usize) -> Self {
        let lists = k.div_ceil(LIST);
        Self { lists, bounds: std::iter::repeat_with(AtomicU16::default).take(rows * lists).collect() }
    }

    pub(in crate::kmeans) fn set(&self, row: usize, list: usize, bound: f32) {
        self.bounds[row * self.lists + list].store((bound.max(0.0).to_bits() >> 16) as u16, Relaxed);
    }

    fn get(&self, row: usize, list: usize) -> f32 {
        f32::from_bits(u32::from(self.bounds[row * self.lists + list].load(Relaxed)) << 16)
    }
}

/// What is known from the earlier comparison. All distances are multiplied by `scale`.
pub(crate) struct EarlierDistances {
    pub(in crate::kmeans) bounds: ListBounds,
    /// For each centroid, an upper bound on how far it has moved since.
    pub(in crate::kmeans) moves: Vec<f32>,
    pub(in crate::kmeans) scale: f64,
}

/// Centroids that are prepared for such rows. The metric is the distance.
pub(in crate::kmeans) struct MovedFilter<'a> {
    nearest: &'a PreparedCentroids<'a>,
    earlier: &'a EarlierDistances,
    /// The centroid at each position of the panels.
    order: Vec<u32>,
    panels: Panels,
}

impl<'a> MovedFilter<'a> {
    pub(in crate::kmeans) fn new(nearest: &'a PreparedCentroids<'a>, earlier: &'a EarlierDistances) -> Self {
        let centroids = nearest.centroids;
        let mut order = Vec::from_iter(0..centroids.rows() as u32);
        for list in order.chunks_mut(LIST) {
            list.sort_unstable_by(|&a, &b| earlier.moves[b as usize].total_cmp(&earlier.moves[a as usize]));
        }

        let values = Vec::from_iter(order.iter().flat_map(|&id| centroids.row(id as usize)).copied());
        let sorted = DenseView::from_checked(&values, order.len(), centroids.dim());
        Self { nearest, earlier, order, panels: super::panels_of(nearest.level, &nearest.frame, sorted) }
    }

    /// Writes the nearest centroid of each row of a task, whose first row has this number.
    pub(in crate::kmeans) fn label(
        &self,
        first_row: usize,
        rows: DenseView<'_>,
        hints: &[u32],
        out: &mut [u32],
    ) {
        let Self { nearest, earlier, .. } = *self;
        let mut scan = Scan::new(nearest, &self.panels, rows, Some(hints)).in_order(&self.order);
        let mut multiplier = Multiplier::new(nearest.level, &self.panels);
        let factor = earlier.scale / f64::from(nearest.frame.scale);
        let reaches =
            Vec::from_iter(scan.squared_reaches().iter().map(|&square| f64::from(square).sqrt() * factor));

        let mut needing = Vec::new();
        for (list, ids) in self.order.chunks(LIST).enumerate() {
            needing.clear();
            needing.extend(0..rows.rows() as u32);
            for (run, ids) in ids.chunks(RUN).enumerate() {
                let farthest = f64::from(earlier.moves[ids[0] as usize]);
                needing.retain(|&row| {
                    let bound = earlier.bounds.get(first_row + row as usize, list);
                    f64::from(bound) <= reaches[row as usize] + farthest
                });

                let first = (list * LIST + run * RUN) / PANEL;
                let panels = first..first + ids.len().div_ceil(PANEL);
                for batch in needing.chunks(BATCH) {
                    with_floats!(nearest.level, |simd| scan.scan_block(
                        simd,
                        &mut multiplier,
                        batch,
                        &panels
                    ));
                }
            }
        }

        scan.finish(out);
        decide_rest(rows.into(), out, |rest| nearest.label_by_search(rest));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coding::tests::samples::{KINDS, sample, view};
    use crate::exact::nearest::quick_squared_distance;
    use crate::platform::isa::Level;
    use crate::types::{Cancellation, Metric};

    const DIM: usize = 8;
    const K: usize = 2 * LIST + 40;

    #[test]
    fn tight_bounds_give_the_labels_of_the_ordinary_filter() {
        let distance = |a: &[f32], b: &[f32]| quick_squared_distance(a, b).sqrt();
        for kind in KINDS {
            let values = sample(kind, K + 100, DIM);
            let centroids = view(&values[..K * DIM], DIM);
            let rows = view(&values[(K - 20) * DIM..], DIM);
            // One centroid in ten has jumped.
            let before = |id: usize| centroids.row(if id.is_multiple_of(10) { (7 * id + 1) % K } else { id });

            let bounds = ListBounds::new(rows.rows(), K);
            for (row, x) in rows.iter().enumerate() {
                for (list, first) in (0..K).step_by(LIST).enumerate() {
                    let least = (first..K.min(first + LIST))
                        .map(|id| distance(x, before(id)))
                        .fold(f64::MAX, f64::min);
                    bounds.set(row, list, (0.999 * least).min(1e38) as f32);
                }
            }
            let moves = (0..K).map(|id| (1.001 * distance(centroids.row(id), before(id))) as f32).collect();
            let earlier = EarlierDistances { bounds, moves, scale: 1.0 };

            for level in Level::all() {
                let nearest = &PreparedCentroids::new(level, Metric::L2, centroids, rows);
                let expected = nearest.labels(rows.into(), Cancellation::NONE);
                for hints in [expected.clone(), (0..rows.rows() as u32).collect()] {
                    let mut labels = vec![0; rows.rows()];
                    MovedFilter::new(nearest, &earlier).label(0, rows, &hints, &mut labels);
                    assert_eq!(labels, expected, "{kind:?}, {}", level.cpu_level());
                }
            }
        }
    }
}
