//! Trains a codebook with k-means, on rows or on a sample of the history.

use tensor_kernels::{DeltaVector, DenseView, KMeansOptions, Kernels, Metric};

use super::install::check_shape;
use super::{Error, Scanned, Scope};
use crate::chain::TensorChain;
use crate::codebook::GlobalCodebook;
use crate::codebook::fit::Products;
use crate::primitives::hash::Domain;
use crate::primitives::kernels::kernel_span;

/// Training on the history uses a uniform sample of at most this many vectors, and of at most 128 MiB.
pub const MAX_TRAINING_VECTORS: usize = 65_536;
/// Upper limit of [`TrainOptions::max_rounds`].
pub const MAX_TRAINING_ROUNDS: usize = 1_000;
const MAX_SAMPLE_COMPONENTS: usize = 32 << 20;
const SAMPLE: Domain = Domain::new("codebook sample");

/// How to train a codebook. The same options and vectors give the same bytes on every machine and device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct TrainOptions {
    /// Number of entries. The codebook has fewer if fewer vectors are distinct.
    pub k: usize,
    /// The metric for training and lookup: cosine (the default) or L2.
    pub metric: Metric,
    /// Maximum k-means iterations. Default 100.
    pub max_rounds: usize,
    /// Seed of the sample and of the k-means++ initialisation. Default 42.
    pub seed: u64,
}

impl TrainOptions {
    /// The default options for `k` entries.
    #[must_use]
    pub fn new(k: usize) -> Self {
        let KMeansOptions { metric, max_iterations, seed, .. } = KMeansOptions::default();
        Self { k, metric, max_rounds: max_iterations, seed }
    }

    fn check(&self, dim: usize) -> Result<(), Error> {
        check_shape(self.k, dim, self.metric)?;
        match self.max_rounds {
            0..=MAX_TRAINING_ROUNDS => Ok(()),
            got => Err(Error::Invalid(format!("{got} rounds: at most {MAX_TRAINING_ROUNDS} are allowed"))),
        }
    }
}

/// A trained codebook that is not installed yet.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Trained {
    /// The codebook, at epoch 0.
    pub codebook: GlobalCodebook,
    /// The part of the history that it was trained on; `None` for rows.
    pub scanned: Option<Scanned>,
    /// Number of vectors found.
    pub vectors: u64,
    /// Number of them that k-means ran on.
    pub sampled: u64,
    /// Number of k-means iterations.
    pub rounds: usize,
    /// Whether the last iteration changed no assignment.
    pub converged: bool,
    /// Mean error of the sampled vectors, against the f32 centroids.
    pub mean_error: f64,
}

/// Trains a codebook on all of `rows`.
///
/// # Errors
/// An option is out of range, or no row is non-zero.
pub fn train(rows: DenseView<'_>, options: &TrainOptions, kernels: &Kernels) -> Result<Trained, Error> {
    options.check(rows.dim())?;
    let non_zero: Vec<usize> =
        (0..rows.rows()).filter(|&row| rows.row(row).iter().any(|&component| component != 0.0)).collect();
    if non_zero.is_empty() {
        return Err(Error::NoVectors);
    }
    let TrainOptions { k, metric, max_rounds, seed } = *options;
    let _span = kernel_span("kmeans", rows.rows());
    let run = kernels.kmeans(rows, &KMeansOptions { k, max_iterations: max_rounds, seed, metric })?.value;
    let centroid = |row: usize| run.codebook.view().row(run.assignments[row] as usize);
    let total: f64 = non_zero.iter().map(|&row| dense_error(rows.row(row), centroid(row), metric)).sum();
    #[expect(clippy::cast_precision_loss, reason = "a count far below 2^53")]
    let mean_error = total / non_zero.len() as f64;
    let labels = vec![None; run.codebook.len()];
    Ok(Trained {
        codebook: GlobalCodebook::build(run.codebook, labels, kernels.clone())?,
        scanned: None,
        vectors: rows.rows() as u64,
        sampled: rows.rows() as u64,
        rounds: run.iterations,
        converged: run.converged,
        mean_error,
    })
}

fn dense_error(x: &[f32], c: &[f32], metric: Metric) -> f64 {
    let dot = |a: &[f32], b: &[f32]| a.iter().zip(b).map(|(&a, &b)| f64::from(a) * f64::from(b)).sum();
    Products { xx: dot(x, x), xc: dot(x, c), cc: dot(c, c) }.error(metric)
}

impl TensorChain {
    /// Trains a codebook on vectors of the history. It changes nothing: see
    /// [`install_codebook`](Self::install_codebook).
    ///
    /// # Errors
    /// An option or the range is invalid, the scope has no vectors, or storage cannot be read.
    pub fn train_codebook(&self, scope: &Scope, options: &TrainOptions) -> Result<Trained, Error> {
        let dim = self.ledger()?.embedding_dim() as usize;
        options.check(dim)?;
        let scanned = self.resolve(scope)?;
        let mut sample = Reservoir::new(MAX_TRAINING_VECTORS.min(MAX_SAMPLE_COMPONENTS / dim), options.seed);
        self.scan_with_live(scope, &scanned, |vectors| {
            vectors.iter().for_each(|vector| sample.offer(vector));
            Ok(())
        })?;
        let (vectors, rows) = (sample.seen, sample.kept.len());
        let dense: Vec<f32> = sample.kept.into_iter().flat_map(|kept| kept.to_sparse().to_dense()).collect();
        let trained = train(DenseView::new(&dense, rows, dim)?, options, self.kernels()?)?;
        Ok(Trained { scanned: Some(scanned), vectors, ..trained })
    }
}

/// Reservoir sampling. Taking every n-th vector instead would miss keys that are written in turn.
struct Reservoir {
    kept: Vec<DeltaVector>,
    capacity: usize,
    seen: u64,
    seed: u64,
}

impl Reservoir {
    const fn new(capacity: usize, seed: u64) -> Self {
        Self { kept: Vec::new(), capacity, seen: 0, seed }
    }

    fn offer(&mut self, vector: &DeltaVector) {
        self.seen += 1;
        if self.kept.len() < self.capacity {
            return self.kept.push(vector.clone());
        }
        let hash = SAMPLE.hash(&[&self.seed.to_le_bytes(), &self.seen.to_le_bytes()]);
        let draw = hash[..8].iter().fold(0, |draw, &byte| draw << 8 | u64::from(byte));
        if let Some(slot) = usize::try_from(draw % self.seen).ok().and_then(|slot| self.kept.get_mut(slot)) {
            slot.clone_from(vector);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sample_is_bounded_repeatable_and_covers_the_whole_stream() {
        // The dimension numbers the vectors.
        let sample = |seed| {
            let mut sample = Reservoir::new(200, seed);
            (0..4_000).for_each(|n| sample.offer(&DeltaVector::zero(n)));
            sample.kept.iter().map(DeltaVector::dim).collect::<Vec<_>>()
        };
        let kept = sample(1);
        assert_eq!((kept.len(), &kept), (200, &sample(1)));
        assert_ne!(kept, sample(2));
        for part in 0..4 {
            assert!((25..75).contains(&kept.iter().filter(|&n| n / 1_000 == part).count()));
            assert!((25..75).contains(&kept.iter().filter(|&n| n % 4 == part).count()));
        }
    }
}
