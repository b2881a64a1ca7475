//! Compares dense rows with trained centroids. Each task converts its own rows, and reads them while they are cached.

use rayon::prelude::*;

use super::nearest::PreparedCentroids;
use super::nearest::leading::LeadingFilter;
use super::nearest::moved::{EarlierDistances, MovedFilter};
use super::offload::{Search, Shape};
use super::scores::LabelledRows;
use super::{KMeansPrediction, PointRows};
use crate::exact::nearest::quick_squared_distance;
use crate::platform::isa::Level;
use crate::run::Fallback;
use crate::types::{Cancellation, DenseView, KernelError, Metric};

/// Most rows skip most panels of moved centroids, so it takes this many to fill the batches.
const MOVED_TASK_ROWS: usize = 512;

/// What a caller knows about the rows. It affects only speed.
#[derive(Clone, Copy)]
pub(crate) struct Hints<'a> {
    /// A likely centroid for each row.
    pub(crate) labels: &'a [u32],
    pub(crate) earlier: Option<&'a EarlierDistances>,
}

/// Rows and centroids, both prepared for the metric. Progress counts rows. After a cancellation the remaining results
/// mean nothing.
pub(super) struct Predictor<'a> {
    pub(super) rows: PointRows<'a>,
    pub(super) centroids: DenseView<'a>,
    pub(super) cancellation: &'a Cancellation,
}

impl Predictor<'_> {
    /// The nearest centroid of each row.
    pub(super) fn labels(&self, level: Level) -> Vec<u32> {
        let nearest = self.prepare(level);
        let len = nearest.task_rows();
        let mut labels = vec![0; self.rows.rows()];
        self.for_each_task(len, labels.par_chunks_mut(len), |_, rows, out| nearest.label(rows, None, out));
        labels
    }

    /// The same with the squared distances.
    pub(super) fn predict(&self, level: Level, hints: Option<Hints<'_>>) -> KMeansPrediction {
        let nearest = self.prepare(level);
        let leading =
            hints.and_then(|hints| LeadingFilter::new(&nearest, self.rows, hints.labels, self.cancellation));
        let earlier = hints.and_then(|hints| hints.earlier).filter(|_| leading.is_none());
        let moved = earlier.map(|earlier| MovedFilter::new(&nearest, earlier));
        let len = if moved.is_some() { MOVED_TASK_ROWS } else { nearest.task_rows() };
        let mut assignments = vec![0; self.rows.rows()];
        let mut squared_distances = vec![0.0; self.rows.rows()];

        let outputs = assignments.par_chunks_mut(len).zip(squared_distances.par_chunks_mut(len));
        self.for_each_task(len, outputs, |first, rows, (labels, squares)| {
            match (&leading, &moved, hints.map(|hints| &hints.labels[first..][..rows.rows()])) {
                (Some(leading), _, Some(hints)) => leading.label(rows, hints, labels),
                (_, Some(moved), Some(hints)) => moved.label(first, rows, hints, labels),
                (_, _, hints) => nearest.label(rows, hints, labels),
            }
            LabelledRows { rows, centroids: self.centroids, labels }.squared_distances(level, squares);
        });
        KMeansPrediction { assignments, squared_distances }
    }

    pub(super) fn shape(&self) -> Shape {
        Shape { rows: self.rows.rows(), centroids: self.centroids.rows(), dim: self.rows.dim() }
    }

    /// [`labels`](Self::labels) from an accelerator.
    pub(super) fn labels_by(&self, search: Search<'_>) -> Result<Vec<u32>, Fallback> {
        let mut labels = Vec::with_capacity(self.rows.rows());
        for batch in self.shape().batches().take_while(|_| !self.cancellation.is_cancelled()) {
            let rows = self.rows.slice(batch.start, batch.len());
            let found = rows.with_view(|rows| Ok::<_, KernelError>(search(self.centroids, rows, 1)));
            let found = found.map_err(|_| Fallback::OutOfMemory)??;
            labels.extend(found.iter().flatten().map(|nearest| nearest.row));
            self.cancellation.advance(batch.len() as u64);
        }
        Ok(labels)
    }

    /// [`predict`](Self::predict) with the labels of an accelerator.
    pub(super) fn predict_by(&self, level: Level, search: Search<'_>) -> Result<KMeansPrediction, Fallback> {
        let assignments = self.labels_by(search)?;
        let mut squared_distances = vec![0.0; assignments.len()];

        let quiet = Predictor { cancellation: &self.cancellation.without_progress(), ..*self };
        let len = self.rows.block_rows();
        let outputs = assignments.par_chunks(len).zip(squared_distances.par_chunks_mut(len));
        quiet.for_each_task(len, outputs, |_, rows, (labels, squares)| {
            LabelledRows { rows, centroids: self.centroids, labels }.squared_distances(level, squares);
        });
        Ok(KMeansPrediction { assignments, squared_distances })
    }

    /// Writes the distance of each row from each centroid, row-major.
    pub(super) fn transform(&self, out: &mut [f64]) {
        /// The most distances of a task, unless one row has more.
        const TASK_DISTANCES: usize = 1 << 12;

        let k = self.centroids.rows();
        let len = self.rows.block_rows().min(TASK_DISTANCES.div_ceil(k));
        self.for_each_task(len, out.par_chunks_mut(len * k), |_, rows, out| {
            for (x, out) in rows.iter().zip(out.chunks_mut(k)) {
                for (centroid, out) in self.centroids.iter().zip(out) {
                    *out = quick_squared_distance(x, centroid).sqrt();
                }
            }
        });
    }

    fn prepare(&self, level: Level) -> PreparedCentroids<'_> {
        PreparedCentroids::new(level, Metric::L2, self.centroids, self.rows.sample(&mut Vec::new()))
    }

    /// Calls `work` for every `len` rows with the number of the first, their values and their part of the output.
    fn for_each_task<T>(
        &self,
        len: usize,
        outputs: impl IndexedParallelIterator<Item = T>,
        work: impl Fn(usize, DenseView<'_>, T) + Sync,
    ) {
        outputs.enumerate().for_each_init(Vec::new, |scratch, (task, out)| {
            if self.cancellation.is_cancelled() {
                return;
            }
            let first = task * len;
            let rows = self.rows.slice(first, len.min(self.rows.rows() - first));
            work(first, rows.block(scratch), out);
            self.cancellation.advance(rows.rows() as u64);
        });
    }
}
