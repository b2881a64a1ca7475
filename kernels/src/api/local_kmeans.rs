//! k-means for large codebooks.

use std::time::Instant;

use super::Kernels;
use crate::kmeans::local::{LloydReason, LocalJob, LocalKMeans, LocalKMeansOptions, Stopped};
use crate::kmeans::{KMeans, KMeansFitOptions, KMeansRows};
use crate::run::Run;
use crate::types::{KernelError, Metric};

impl Kernels {
    /// k-means for large k, in which a row is compared only with centroids near its own. It finds other centroids than
    /// [`kmeans_fit`](Self::kmeans_fit), of about the same inertia, in a fraction of the time.
    ///
    /// It runs 12 rounds, and up to 64 while it repairs a poor start, but never more than `max_iterations`. Of several
    /// `runs` it keeps the one whose own labels have the least inertia. Where the method does not suit the rows,
    /// `kmeans_fit` runs instead and [`LocalKMeans::lloyd`] says why. Only then do `init` and `tolerance` matter.
    ///
    /// Agreement: exact. Shape: `rows × dim` → `k × dim`, and one centroid a row. Cost: O(rows · dim) a round, and
    /// O(rows · k · dim) each for the full round and for exact labels. An accelerator can take those two steps. It
    /// holds a little more than a byte for each value.
    ///
    /// ```
    /// use tensor_kernels::{DenseView, KMeansFitOptions, Kernels, LocalKMeansOptions};
    /// let values = Vec::from_iter((0..1_000 * 32_u64).map(|at| (at * at % 10_007) as f32));
    /// let rows = DenseView::new(&values, 1_000, 32)?.into();
    /// let run = Kernels::detect()?.kmeans_local(rows, &KMeansFitOptions::new(100), LocalKMeansOptions::default())?;
    /// assert_eq!(run.value.lloyd, None);
    /// assert_eq!(run.value.kmeans.codebook.len(), 100);
    /// # Ok::<(), tensor_kernels::KernelError>(())
    /// ```
    ///
    /// # Errors
    /// As [`kmeans_fit`](Self::kmeans_fit).
    pub fn kmeans_local(
        &self,
        rows: KMeansRows<'_>,
        options: &KMeansFitOptions<'_>,
        local: LocalKMeansOptions,
    ) -> Result<Run<LocalKMeans>, KernelError> {
        options.check(rows.rows())?;
        if options.metric == Metric::Dot {
            return Err(KernelError::UnsupportedMetric { operation: "kmeans", got: options.metric });
        }

        let start = Instant::now();
        let (mut run, lloyd) = match self.try_local(rows, options, local) {
            Ok(run) => (run, None),
            Err(Stopped::Unsuited(reason)) => (self.kmeans_fit(rows, options)?, Some(reason)),
            Err(Stopped::Failed(error)) => return Err(error),
        };
        run.info.elapsed = start.elapsed();
        Ok(Run { value: LocalKMeans { kmeans: run.value, lloyd }, info: run.info })
    }

    fn try_local(
        &self,
        rows: KMeansRows<'_>,
        options: &KMeansFitOptions<'_>,
        local: LocalKMeansOptions,
    ) -> Result<Run<KMeans>, Stopped> {
        if let Some(reason) = LloydReason::of_shape(rows, options) {
            return Err(Stopped::Unsuited(reason));
        }
        let KMeansRows::Dense(rows) = rows else { return Err(Stopped::Unsuited(LloydReason::SparseRows)) };

        // Only a success completes the progress. Otherwise Lloyd's method takes what is left of it.
        let cancellation = &self.cancellation;
        cancellation.check()?;
        cancellation.begin(0);
        let level = self.engine.level();
        let run = self.run_offloading(cancellation, |offload| {
            LocalJob { level, cancellation, rows, options, local, offload }.fit()
        });
        cancellation.check()?;
        let value = run.value?;
        cancellation.finish()?;
        Ok(Run { value, info: run.info })
    }
}
