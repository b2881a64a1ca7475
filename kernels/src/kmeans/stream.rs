//! Online k-means: updates a codebook batch by batch without keeping earlier rows.
//!
//! Each centroid is a weighted mean of the rows that were nearest to it. Nearest is decided exactly and
//! sums run in f64 in ascending row, so the same batches in the same order give the same bytes everywhere.

use crate::kmeans::{Clusters, DensePoints};
use crate::types::{Codebook, DenseView, KernelError, Metric, Neighbor};

/// The weight of earlier batches relative to a new one.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum StreamRate {
    /// Every row counts alike: the learning rate of a centroid is 1 / n, n the rows it has seen (mini-batch
    /// k-means; Sculley, "Web-scale k-means clustering", 2010). The first rows replace the initial centroid.
    Mean,
    /// Earlier batches fade by this factor in 0..1 with each batch: an exponential moving average (van den
    /// Oord, Vinyals and Kavukcuoglu, "Neural discrete representation learning", 2017, appendix A.1). The
    /// initial centroid counts as one row.
    Decay(f64),
}

/// A codebook that is updated with each batch.
///
/// With the n rows of a batch that are nearest to a centroid c of weight w, and their sum s: w′ = γw + αn and c′ =
/// (γw·c + αs) / w′. [`StreamRate::Mean`] has γ = α = 1 and starts at w = 0; [`StreamRate::Decay`]`(γ)` has α = 1 − γ
/// and starts at w = 1. A centroid without rows does not move. Under cosine, rows are normalised, the codebook holds c
/// / ‖c‖, and zero rows are ignored.
///
/// ```
/// use tensor_kernels::{Codebook, DenseView, KMeansStream, Kernels, Metric, StreamRate};
/// let kernels = Kernels::detect()?;
/// let book = Codebook::new(Metric::L2, 2, 1, vec![0.0, 10.0])?;
/// let mut stream = KMeansStream::new(book, StreamRate::Mean)?;
/// let nearest = kernels.kmeans_stream(&mut stream, DenseView::new(&[1.0, 2.0, 11.0], 3, 1)?)?.value;
/// assert_eq!(nearest, [0, 0, 1]);
/// kernels.kmeans_stream(&mut stream, DenseView::new(&[3.0], 1, 1)?)?;
/// assert_eq!(stream.codebook().centroids(), [2.0, 11.0]); // the means of 1, 2, 3 and of 11
/// # Ok::<(), tensor_kernels::KernelError>(())
/// ```
#[derive(Debug, Clone, PartialEq)]
pub struct KMeansStream {
    codebook: Codebook,
    rate: StreamRate,
    /// Means in f64, row-major; the codebook holds them rounded.
    means: Vec<f64>,
    weights: Vec<f64>,
    counts: Vec<u64>,
}

impl KMeansStream {
    /// A stream that starts from the centroids of `codebook`, such as those of k-means on a first sample.
    ///
    /// # Errors
    /// A decay outside 0..1; [`Metric::Dot`], under which a longer centroid is always nearer.
    pub fn new(codebook: Codebook, rate: StreamRate) -> Result<Self, KernelError> {
        let weight = match rate {
            StreamRate::Mean => 0.0,
            StreamRate::Decay(decay) if (0.0..1.0).contains(&decay) => 1.0,
            StreamRate::Decay(got) => return Err(KernelError::BadFactor { got }),
        };

        let metric = codebook.metric();
        let len = codebook.len();
        let dim = codebook.dim();
        // Each is a row that has been seen, of norm 1 where rows are.
        let points = DensePoints::new(codebook.view(), metric)?;
        let rows = points.view().gather(&Vec::from_iter(0..len));
        let means = rows.iter().map(|&c| f64::from(c)).collect();
        let codebook = Codebook::new(metric, len, dim, rows)?;
        Ok(Self { codebook, rate, means, weights: vec![weight; len], counts: vec![0; len] })
    }

    /// The current centroids.
    #[must_use]
    pub const fn codebook(&self) -> &Codebook {
        &self.codebook
    }

    /// Number of rows assigned to each centroid, over all batches.
    #[must_use]
    pub fn counts(&self) -> &[u64] {
        &self.counts
    }

    /// Learns from a batch and returns the centroid that was nearest to each row, before any moved; empty
    /// where the codebook is. `quantize` is a backend's.
    ///
    /// # Errors
    /// None for rows of the codebook's dimension.
    pub(crate) fn update(
        &mut self,
        batch: DenseView<'_>,
        quantize: impl FnOnce(&Codebook, DenseView<'_>) -> Vec<Option<Neighbor>>,
    ) -> Result<Vec<u32>, KernelError> {
        let nearest: Vec<u32> =
            quantize(&self.codebook, batch).into_iter().flatten().map(|n| n.row).collect();
        if nearest.is_empty() {
            return Ok(nearest);
        }

        let points = DensePoints::new(batch, self.codebook.metric())?;
        let clusters = Clusters::group(&nearest, self.codebook.len());
        let dim = self.codebook.dim();
        let mut centroids = self.codebook.centroids().to_vec();
        let mut sums = vec![0.0; dim];
        // γ and α.
        let (keep, learn) = match self.rate {
            StreamRate::Mean => (1.0, 1.0),
            StreamRate::Decay(decay) => (decay, 1.0 - decay),
        };

        let slots = self.means.chunks_exact_mut(dim).zip(centroids.chunks_exact_mut(dim));
        for (id, (mean, centroid)) in slots.enumerate() {
            let members = clusters.members(id);
            let has_direction = |&&row: &&u32| points.row(row as usize).iter().any(|&x| x != 0.0);
            let contributing = match self.codebook.metric() {
                Metric::Cosine => members.iter().filter(has_direction).count(),
                _ => members.len(),
            };

            let old_weight = keep * self.weights[id];
            self.weights[id] = old_weight + learn * contributing as f64;
            self.counts[id] += members.len() as u64;
            if contributing == 0 {
                continue;
            }

            points.sum(members, &mut sums);
            for (mean, sum) in mean.iter_mut().zip(&sums) {
                *mean = (old_weight * *mean + learn * sum) / self.weights[id];
            }
            points.round(mean, centroid);
        }

        self.codebook = Codebook::new(self.codebook.metric(), self.codebook.len(), dim, centroids)?;
        Ok(nearest)
    }
}
