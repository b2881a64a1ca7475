//! Codebooks: nearest-entry lookup and training.

use super::{Kernels, same_dim};
use crate::accelerator::Request;
use crate::kmeans::stream::KMeansStream;
use crate::kmeans::{KMeans, KMeansCodes, KMeansCodesOptions, KMeansOptions};
use crate::run::Run;
use crate::types::{
    Cancellation, Codebook, ConsensusCodebook, DeltaBatch, DenseView, KernelError, Metric, Neighbor,
};

impl Kernels {
    /// The nearest entry of each row by the codebook's metric, ties to the lowest entry; `None` if the codebook is
    /// empty. [`residual`](crate::clustering::residual) gives the row minus its entry.
    ///
    /// Agreement: exact. Shape: `rows × dim`, `k × dim` → one entry a row. Cost: O(rows · k · dim).
    ///
    /// # Errors
    /// Dimensions that differ.
    pub fn quantize(
        &self,
        book: &Codebook,
        rows: DenseView<'_>,
    ) -> Result<Run<Vec<Option<Neighbor>>>, KernelError> {
        if rows.rows() > 0 && !book.is_empty() {
            same_dim(rows.dim(), book.dim())?;
        }
        self.watched(|cancellation| {
            self.run_accelerated(
                &Request::Quantize(book, rows),
                |accelerator| accelerator.quantize(book, rows, cancellation),
                || self.run(|engine| engine.quantize(book, rows, cancellation)),
            )
        })
    }

    /// The nearest entry of each delta by cosine or Euclidean distance, decided in integers, ties to
    /// the lowest entry; `None` where the codebook is empty.
    ///
    /// Agreement: exact. Shape: `rows` deltas, `k × dim` codes → one entry a delta. Cost: O(k · nnz).
    ///
    /// # Errors
    /// Dimensions that differ.
    pub fn quantize_deltas(
        &self,
        book: &ConsensusCodebook,
        deltas: &DeltaBatch,
        metric: Metric,
    ) -> Result<Run<Vec<Option<Neighbor>>>, KernelError> {
        if deltas.rows() > 0 && !book.is_empty() {
            same_dim(deltas.dim() as usize, book.dim() as usize)?;
        }
        Ok(self.run_accelerated(
            &Request::QuantizeDeltas(book, deltas),
            |accelerator| accelerator.quantize_deltas(book, deltas, metric),
            || self.run(|engine| engine.quantize_deltas(book, deltas, metric)),
        ))
    }

    /// Greedy k-means++ (Arthur and Vassilvitskii 2007) and Lloyd's iteration on f32 rows.
    /// [`kmeans_fit`](Self::kmeans_fit) has more options and takes other rows.
    ///
    /// Agreement: exact: the same seed gives the same bytes everywhere. Shape: `rows × dim` → at most
    /// `k × dim` centroids and one assignment a row. Cost: O(rows · k · dim) an iteration.
    ///
    /// # Errors
    /// [`Metric::Dot`], under which a longer centroid is always nearer; rows without any column.
    pub fn kmeans(&self, rows: DenseView<'_>, options: &KMeansOptions) -> Result<Run<KMeans>, KernelError> {
        self.kmeans_fit(rows.into(), &options.into())
    }

    /// Updates an online codebook with one batch, and returns each row's nearest centroid before the update; empty if
    /// the codebook is empty. [`KMeansStream`] has the formula.
    ///
    /// Agreement: exact: the same batches in the same order give the same bytes everywhere. Shape:
    /// `rows × dim` → one assignment a row. Cost: O(rows · k · dim).
    ///
    /// # Errors
    /// Dimensions that differ.
    pub fn kmeans_stream(
        &self,
        stream: &mut KMeansStream,
        batch: DenseView<'_>,
    ) -> Result<Run<Vec<u32>>, KernelError> {
        if batch.rows() > 0 && !stream.codebook().is_empty() {
            same_dim(batch.dim(), stream.codebook().dim())?;
        }
        self.run(|engine| stream.update(batch, |book, rows| engine.quantize(book, rows, Cancellation::NONE)))
            .transpose()
    }

    /// [`kmeans`](Self::kmeans) on int8 rows in integer arithmetic, so that every node trains the same codebook.
    ///
    /// Agreement: exact. Shape: `rows × dim` codes → at most `k × dim` codes. Cost: as [`kmeans`](Self::kmeans).
    ///
    /// # Errors
    /// As [`ConsensusCodebook::new`].
    pub fn kmeans_codes(
        &self,
        codes: &[i8],
        dim: u32,
        options: &KMeansCodesOptions,
    ) -> Result<Run<KMeansCodes>, KernelError> {
        self.run_accelerated(
            &Request::KMeansCodes(codes, dim, options),
            |accelerator| accelerator.kmeans_codes(codes, dim, options).map(Ok),
            || self.run(|engine| engine.kmeans_codes(codes, dim, options)),
        )
        .transpose()
    }
}
