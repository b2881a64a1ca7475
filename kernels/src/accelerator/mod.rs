//! The trait for a device beside the CPU, and the selector that chooses between the two.
//!
//! A call passes through these stages:
//!
//! 1. It is described as a [`Request`], and the [`Accelerator`] says whether it supports that shape.
//! 2. The [`selector`], if there is one, compares the expected times. The device's includes the work that stays on the
//!    [`host`]. A long join or search then gives a slice to each side.
//! 3. The accelerator returns the same bytes as the CPU would, in chunks for a [`join`]. Or it returns a [`Fallback`], and
//!    the CPU computes. So the choice never changes an answer.
//!
//! The implementation for graphics processors is the module `gpu`.

pub(crate) mod host;
mod join;
mod request;
pub(crate) mod selector;

use std::fmt::Debug;
use std::time::Duration;

use self::host::HostCosts;
pub use self::join::JoinChunks;
pub(crate) use self::join::{FIRST_CHUNK_ROWS, FOLDED_COLUMNS, is_folded};
pub use self::request::Request;
use crate::conflict::check_regions::{Point, Region};
use crate::exact::ConflictInput;
use crate::kmeans::{KMeans, KMeansCodes, KMeansCodesOptions, KMeansFitOptions};
use crate::planner::corpus::Corpus;
use crate::run::{Class, Fallback};
use crate::types::{
    Cancellation, Codebook, ConflictList, ConsensusCodebook, CosineRows, Decimal, DeltaBatch, DensePairs,
    DenseView, Int8Mode, Int8Rows, Metric, Neighbor, Pairs, SearchRows, SearchSpec, Similarity, Threshold,
    Thresholds,
};

/// A device that computes some operations with the same bytes as the CPU, or reports why it did not.
/// [`Kernels::with_accelerator`](crate::Kernels::with_accelerator) tries it first. Methods that it does not
/// override return [`Fallback::NoVersion`].
///
/// A method with a [`Cancellation`] may return anything once that is cancelled. The caller discards the result.
pub trait Accelerator: Send + Sync + Debug {
    /// The device name from the driver, or the reason why the device could not be opened.
    fn name(&self) -> String;

    /// Whether the device implements the operation for these inputs. Does not open the device or compute.
    ///
    /// # Errors
    /// Why the CPU has to compute this.
    fn accepts(&self, request: &Request<'_>) -> Result<(), Fallback>;

    /// Opens the device if it is not open yet, and measures its latency and bandwidth.
    ///
    /// # Errors
    /// [`Fallback::Absent`] if there is no device; [`name`](Self::name) then gives the reason.
    fn open(&self) -> Result<Opened, Fallback>;

    /// Multiply-adds that the open device does in a second for work of this class, without latency or transfers.
    ///
    /// Without this figure a [`Selector`](crate::Selector) times small requests, in which a fast device looks slow.
    fn products_per_second(&self, class: Class) -> Option<f64> {
        let _ = class;
        None
    }

    /// What its calls cost the host. Does not open the device.
    #[doc(hidden)]
    fn host_costs(&self) -> HostCosts {
        HostCosts::default()
    }

    /// As [`Kernels::conflict_matrices`](crate::Kernels::conflict_matrices).
    ///
    /// # Errors
    /// Why the CPU has to compute this.
    fn conflict_matrices(
        &self,
        inputs: &[ConflictInput<'_>],
        thresholds: &Thresholds,
    ) -> Result<Vec<ConflictList>, Fallback> {
        let _ = (inputs, thresholds);
        Err(Fallback::NoVersion)
    }

    /// As [`Kernels::cosine_conflicts`](crate::Kernels::cosine_conflicts).
    ///
    /// # Errors
    /// Why the CPU has to compute this.
    fn cosine_conflicts(
        &self,
        rows: CosineRows<'_>,
        thresholds: &Thresholds,
    ) -> Result<ConflictList, Fallback> {
        let _ = (rows, thresholds);
        Err(Fallback::NoVersion)
    }

    /// As [`Kernels::query`](crate::Kernels::query). The lists must meet both limits of the goal.
    ///
    /// # Errors
    /// Why the CPU has to compute this.
    fn search(
        &self,
        corpus: &Corpus<'_>,
        queries: SearchRows<'_>,
        spec: SearchSpec<'_>,
        cancellation: &Cancellation,
    ) -> Result<Vec<Vec<Neighbor>>, Fallback> {
        let _ = (corpus, queries, spec, cancellation);
        Err(Fallback::NoVersion)
    }

    /// As [`Kernels::kmeans_codes`](crate::Kernels::kmeans_codes).
    ///
    /// # Errors
    /// Why the CPU has to compute this or report the invalid input.
    fn kmeans_codes(
        &self,
        codes: &[i8],
        dim: u32,
        options: &KMeansCodesOptions,
    ) -> Result<KMeansCodes, Fallback> {
        let _ = (codes, dim, options);
        Err(Fallback::NoVersion)
    }

    /// As [`Kernels::kmeans_fit`](crate::Kernels::kmeans_fit). The options are valid, weights are positive, and for
    /// the cosine no row is zero.
    ///
    /// # Errors
    /// Why the CPU has to compute this or report the invalid input.
    fn kmeans(
        &self,
        rows: DenseView<'_>,
        options: &KMeansFitOptions<'_>,
        cancellation: &Cancellation,
    ) -> Result<KMeans, Fallback> {
        let _ = (rows, options, cancellation);
        Err(Fallback::NoVersion)
    }

    /// As [`Kernels::quantize`](crate::Kernels::quantize).
    ///
    /// # Errors
    /// Why the CPU has to compute this.
    fn quantize(
        &self,
        book: &Codebook,
        rows: DenseView<'_>,
        cancellation: &Cancellation,
    ) -> Result<Vec<Option<Neighbor>>, Fallback> {
        let _ = (book, rows, cancellation);
        Err(Fallback::NoVersion)
    }

    /// As [`Kernels::quantize_deltas`](crate::Kernels::quantize_deltas).
    ///
    /// # Errors
    /// Why the CPU has to compute this.
    fn quantize_deltas(
        &self,
        book: &ConsensusCodebook,
        deltas: &DeltaBatch,
        metric: Metric,
    ) -> Result<Vec<Option<Neighbor>>, Fallback> {
        let _ = (book, deltas, metric);
        Err(Fallback::NoVersion)
    }

    /// As [`Kernels::int8_quantize`](crate::Kernels::int8_quantize).
    ///
    /// # Errors
    /// Why the CPU has to compute this.
    fn int8_quantize(&self, rows: DenseView<'_>, mode: Int8Mode) -> Result<Int8Rows, Fallback> {
        let _ = (rows, mode);
        Err(Fallback::NoVersion)
    }

    /// The pairs of [`Kernels::all_pairs`](crate::Kernels::all_pairs) in chunks, without those of two empty rows if
    /// `skip_empty_rows`.
    ///
    /// # Errors
    /// Why the CPU has to compute this. After a chunk that is an error, the CPU computes the remaining rows.
    fn sparse_join<'a>(
        &'a self,
        pairs: &Pairs<'a>,
        similarity: Similarity,
        at_least: Decimal,
        skip_empty_rows: bool,
        cancellation: &'a Cancellation,
    ) -> Result<JoinChunks<'a>, Fallback> {
        let _ = (pairs, similarity, at_least, skip_empty_rows, cancellation);
        Err(Fallback::NoVersion)
    }

    /// The pairs of [`Kernels::dense_join`](crate::Kernels::dense_join) in chunks. A join
    /// [by magnitude](DensePairs::is_by_magnitude) also wants the pairs whose negated cosine reaches the threshold.
    ///
    /// # Errors
    /// As [`sparse_join`](Self::sparse_join).
    fn dense_join<'a>(
        &'a self,
        pairs: DensePairs<'a>,
        metric: Metric,
        threshold: Threshold,
        cancellation: &'a Cancellation,
    ) -> Result<JoinChunks<'a>, Fallback> {
        let _ = (pairs, metric, threshold, cancellation);
        Err(Fallback::NoVersion)
    }

    /// For each check of [`Kernels::check_regions`](crate::Kernels::check_regions), the codebook entries that the CPU
    /// should try first. A list that lacks an entry which passes only costs time.
    ///
    /// # Errors
    /// Why the CPU has to search the codebooks.
    fn candidate_entries(&self, checks: &[(Point<'_>, Region<'_>)]) -> Result<Vec<Vec<u32>>, Fallback> {
        let _ = checks;
        Err(Fallback::NoVersion)
    }
}

/// An open device: its identity and transfer costs.
#[derive(Debug, Clone, PartialEq)]
pub struct Opened {
    /// The device.
    pub adapter: String,
    /// Its driver and version.
    pub driver: String,
    /// A hash of the kernels that it runs.
    pub kernels: String,
    /// Its latency and bandwidth.
    pub link: Link,
}

/// Latency and bandwidth between the host and a device.
#[derive(Debug, Clone, Copy, PartialEq)]
#[cfg_attr(feature = "gpu", derive(serde::Serialize, serde::Deserialize), serde(deny_unknown_fields))]
pub struct Link {
    /// Round-trip time of an empty submission, in seconds.
    pub round_trip_s: f64,
    /// Upload bandwidth in bytes per second.
    pub up: f64,
    /// Download bandwidth in bytes per second.
    pub down: f64,
}

impl Link {
    /// The times of the round trips, of the upload and of the download. `up` and `down` are bytes.
    pub(crate) fn time(&self, round_trips: f64, up: f64, down: f64) -> [Duration; 3] {
        [round_trips * self.round_trip_s, up / self.up, down / self.down].map(seconds)
    }
}

/// Converts without panicking: negative seconds and NaN give zero, and too many give [`Duration::MAX`].
pub(crate) fn seconds(seconds: f64) -> Duration {
    Duration::try_from_secs_f64(seconds.max(0.0)).unwrap_or(Duration::MAX)
}
