//! The assignments of an iteration. The device [lists](crate::gpu::lists) the centroids that can be nearest to each row, and
//! the CPU decides among them.

use std::sync::Arc;

use rayon::prelude::*;

use crate::exact::nearest::nearest;
use crate::gpu::device::Gpu;
use crate::gpu::device::fault::Fault;
use crate::gpu::device::passed::Tile;
use crate::gpu::lists::{Batch, List, Lister, Queries, Space, Table};
use crate::gpu::rows::secret::Secret;
use crate::kmeans::quantize::quantize;
use crate::platform::isa::{Level, compiled_for};
use crate::types::{Cancellation, Codebook, Metric, SearchRows};

/// Lists that one task decides, at least.
const TASK_LISTS: usize = 256;

/// Rows that stay on the device between iterations, if they fit.
pub(super) struct Assigner<'a> {
    gpu: &'a Gpu,
    level: Level,
    tile: Tile,
    rows: SearchRows<'a>,
    queries: Queries<'a>,
    space: Arc<Space>,
}

impl<'a> Assigner<'a> {
    pub fn new(gpu: &'a Gpu, (level, tile): (Level, Tile), rows: SearchRows<'a>) -> Result<Self, Fault> {
        // Spherical k-means, too, assigns by distance: its rows and centroids are normalised.
        let space = Arc::new(Space::new(level, Metric::L2, rows));
        let queries = Queries::kept(gpu, &space, rows, Some(1))?;
        Ok(Self { gpu, level, tile, rows, queries, space })
    }

    /// The nearest centroid of each row; `None` once the call is cancelled.
    pub fn nearest(&self, centroids: &[f32], cancellation: &Cancellation) -> Result<Option<Vec<u32>>, Fault> {
        let dim = self.rows.dim();
        // Centroids are finite.
        let book = Codebook::new(Metric::L2, centroids.len() / dim, dim, centroids.to_vec())
            .map_err(|error| Fault::Refused(error.to_string()))?;
        let table = Table::scattered(self.gpu, Arc::clone(&self.space), book.view().into())?;
        let lister = Lister::new(self.gpu, self.tile, table, Some(1), cancellation);

        let mut labels = vec![0; self.rows.rows()];
        lister.for_queries(&self.queries, self.space.floor(None), &mut |batch: Batch, _| {
            let lists = batch.lists.par_iter().with_min_len(TASK_LISTS);
            let decided: Vec<_> = lists.map(|list| self.decide(list, centroids)).collect();
            for (list, label) in batch.lists.iter().zip(decided) {
                labels[list.row as usize] = label.ok_or(Fault::Mismatch("an empty list"))?;
            }

            let unlisted = Vec::from_iter(batch.unlisted.iter().map(|&row| row as usize));
            for (&row, label) in unlisted.iter().zip(self.on_cpu(&book, &unlisted)) {
                labels[row] = label;
            }
            Ok(())
        })?;
        if cancellation.is_cancelled() {
            return Ok(None);
        }

        // A list of one centroid is not scored, so only a sample can show that it is the wrong one.
        let sample = Secret::sample(labels.len());
        if sample.iter().map(|&row| labels[row]).eq(self.on_cpu(&book, &sample)) {
            Ok(Some(labels))
        } else {
            Err(Fault::Mismatch("a nearest centroid"))
        }
    }

    fn decide(&self, list: &List, centroids: &[f32]) -> Option<u32> {
        if list.partners().len() <= 1 {
            return list.partners().next();
        }
        let row = self.rows.gather([list.row as usize].into_iter());
        Some(compiled_for(
            Some(self.level),
            #[inline(always)]
            || nearest(&row, centroids, list.partners()),
        ))
    }

    /// The nearest centroid of some rows, without the device.
    fn on_cpu(&self, book: &Codebook, some: &[usize]) -> Vec<u32> {
        /// Rows that are copied at a time.
        const BATCH_ROWS: usize = 1 << 14;

        let of_batch = |batch: &[usize]| {
            let values = self.rows.gather(batch.iter().copied());
            quantize(self.level, book, self.rows.view_of(&values), Cancellation::NONE)
        };
        some.chunks(BATCH_ROWS).flat_map(of_batch).flatten().map(|entry| entry.row).collect()
    }
}
