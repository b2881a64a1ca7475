//! The immutable codebook that all nodes share.

use tensor_kernels::clustering::residual;
use tensor_kernels::{Codebook, CodebookLookup, Decimal, DenseView, KMeansOptions, Kernels, Metric};

use super::nearest::{cosine_at_least, distance_within, norm};
use super::{CodebookError, check_dimension};
use crate::primitives::hash::{Domain, Hash};
use crate::primitives::kernels::{kernel_span, shared_kernels};

/// An entry's id is 16 bits wide.
const MAX_ENTRIES: usize = 1 << 16;
/// k-means begins from this seed, so that the same vectors train the same codebook everywhere.
const SEED: u64 = 42;
const HASH: Domain = Domain::new("codebook");

/// A set of centroids that represent known-good states, and the metric used to find the nearest one.
///
/// Lookups do not modify a codebook, and equal contents give an equal [`hash`](Self::hash). The f32 centroids are for
/// analysis. Anything that nodes must agree on uses the integer form from [`to_consensus`](Self::to_consensus).
///
/// ```
/// use tensor_chain::GlobalCodebook;
/// let codebook = GlobalCodebook::from_centroids(vec![vec![1.0, 0.0], vec![0.0, 1.0]])?;
/// let (entry_id, similarity) = codebook.quantize(&[0.6, 0.8])?;
/// assert_eq!(entry_id, 1);
/// assert!((similarity - 0.8).abs() < 1e-6);
/// assert!(!codebook.is_valid_state(&[0.6, 0.8], "0.9".parse()?)?);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug, Clone)]
pub struct GlobalCodebook {
    kernels: Kernels,
    lookup: CodebookLookup,
    labels: Vec<Option<String>>,
    radius: Option<Decimal>,
    epoch: u64,
}

/// One entry of a [`GlobalCodebook`].
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct CodebookEntry<'a> {
    /// Index of the entry in the codebook.
    pub id: u16,
    /// The centroid vector.
    pub centroid: &'a [f32],
    /// Euclidean norm of the centroid.
    pub magnitude: f64,
    /// Human-readable name, if any.
    pub label: Option<&'a str>,
}

impl GlobalCodebook {
    /// Trains `k` unit-length centroids with spherical k-means, for lookup by cosine similarity. The same vectors give
    /// the same codebook on every machine.
    ///
    /// If there are fewer than `k` distinct directions, the codebook has fewer entries. It is empty if there are no
    /// vectors or `k` is 0.
    ///
    /// # Errors
    /// The vectors differ in dimension, a component is NaN or infinite, there are more than 65,536 entries, or the
    /// kernels cannot be started.
    pub fn from_kmeans(vectors: &[Vec<f32>], k: usize, max_iterations: usize) -> Result<Self, CodebookError> {
        Self::train(vectors, k, max_iterations, Metric::Cosine, shared_kernels()?)
    }

    /// Like [`from_kmeans`](Self::from_kmeans), with the given metric and kernels. The metric is used for both training
    /// and lookup.
    ///
    /// # Errors
    /// The metric does not support training. Otherwise the same as [`from_kmeans`](Self::from_kmeans).
    pub fn train(
        vectors: &[Vec<f32>],
        k: usize,
        max_iterations: usize,
        metric: Metric,
        kernels: Kernels,
    ) -> Result<Self, CodebookError> {
        let (dim, data) = flatten(vectors)?;
        if k == 0 || vectors.is_empty() {
            return Self::build(Codebook::new(metric, 0, dim, Vec::new())?, Vec::new(), kernels);
        }
        let rows = DenseView::new(&data, vectors.len(), dim)?;
        let options = KMeansOptions { k, max_iterations, seed: SEED, metric };
        let _span = kernel_span("kmeans", rows.rows());
        let trained = kernels.kmeans(rows, &options)?.value.codebook;
        let labels = vec![None; trained.len()];
        Self::build(trained, labels, kernels)
    }

    /// Creates an unlabelled codebook from centroids, for lookup by cosine similarity. An entry's id is its index.
    ///
    /// # Errors
    /// The centroids differ in dimension, a component is NaN or infinite, there are more than 65,536 centroids, or the
    /// kernels cannot be started.
    pub fn from_centroids(centroids: Vec<Vec<f32>>) -> Result<Self, CodebookError> {
        let labels = vec![None; centroids.len()];
        Self::from_parts(centroids, labels)
    }

    /// Like [`from_centroids`](Self::from_centroids), with one label per centroid.
    ///
    /// # Errors
    /// The numbers of labels and centroids differ. Otherwise the same as [`from_centroids`](Self::from_centroids).
    pub fn from_centroids_with_labels(
        centroids: Vec<Vec<f32>>,
        labels: Vec<String>,
    ) -> Result<Self, CodebookError> {
        Self::from_parts(centroids, labels.into_iter().map(Some).collect())
    }

    pub(super) fn from_parts(
        centroids: Vec<Vec<f32>>,
        labels: Vec<Option<String>>,
    ) -> Result<Self, CodebookError> {
        let (dim, data) = flatten(&centroids)?;
        let book = Codebook::new(Metric::Cosine, centroids.len(), dim, data)?;
        Self::build(book, labels, shared_kernels()?)
    }

    /// Creates a codebook without entries. No state is valid against it.
    ///
    /// # Errors
    /// The kernels cannot be started.
    pub fn empty(dim: usize) -> Result<Self, CodebookError> {
        Self::build(Codebook::new(Metric::Cosine, 0, dim, Vec::new())?, Vec::new(), shared_kernels()?)
    }

    pub(crate) fn build(
        book: Codebook,
        labels: Vec<Option<String>>,
        kernels: Kernels,
    ) -> Result<Self, CodebookError> {
        let (got, limit) = (book.len(), MAX_ENTRIES);
        if got > limit {
            return Err(CodebookError::TooManyEntries { got, limit });
        }
        if labels.len() != book.len() {
            return Err(CodebookError::LabelCount { got: labels.len(), expected: book.len() });
        }
        // −0 becomes 0, so that equal values hash equally.
        let centroids = book.centroids().iter().map(|component| component + 0.0).collect();
        let book = Codebook::new(book.metric(), book.len(), book.dim(), centroids)?;
        Ok(Self { lookup: CodebookLookup::new(&kernels, book), kernels, labels, radius: None, epoch: 0 })
    }

    /// Returns the codebook with a different lookup metric.
    ///
    /// # Errors
    /// None in practice: the entries were validated when the codebook was created.
    pub fn with_metric(self, metric: Metric) -> Result<Self, CodebookError> {
        let book = Codebook::new(metric, self.len(), self.dimension(), self.book().centroids().to_vec())?;
        Ok(Self { lookup: CodebookLookup::new(&self.kernels, book), ..self })
    }

    /// Requires valid states to lie within `radius` of their nearest entry. Without a radius, cosine similarity accepts
    /// any multiple of a centroid.
    #[must_use]
    pub fn with_radius(self, radius: Decimal) -> Self {
        Self { radius: Some(radius), ..self }
    }

    /// Sets the epoch, which counts how many times the codebook has been replaced.
    #[must_use]
    pub fn with_epoch(self, epoch: u64) -> Self {
        Self { epoch, ..self }
    }

    /// Returns the id of the entry nearest to `v` by the codebook's metric, and its cosine similarity to `v`. Ties go
    /// to the lower id.
    ///
    /// # Errors
    /// The codebook is empty, the dimension is wrong, or a component is NaN or infinite.
    pub fn quantize(&self, v: &[f32]) -> Result<(u16, f64), CodebookError> {
        check_dimension(v.len(), self.dimension())?;
        let found = self.lookup.nearest(v, Metric::Cosine)?.ok_or(CodebookError::Empty)?;
        Ok((found.row as u16, found.score)) // `build` has refused more than 65,536 entries
    }

    /// Returns the id of the nearest entry and the residual `v − centroid`, each component rounded to f32 once.
    ///
    /// # Errors
    /// The difference overflows. Otherwise the same as [`quantize`](Self::quantize).
    pub fn compute_residual(&self, v: &[f32]) -> Result<(u16, Vec<f32>), CodebookError> {
        let (id, _) = self.quantize(v)?;
        Ok((id, self.residual(v, id)?))
    }

    /// Whether `v` has a cosine similarity of at least `threshold` to its nearest entry and lies within the radius, if
    /// one is set. The comparison is exact. Always false for an empty codebook.
    ///
    /// # Errors
    /// The dimension is wrong, or a component is NaN or infinite.
    pub fn is_valid_state(&self, v: &[f32], threshold: Decimal) -> Result<bool, CodebookError> {
        if self.is_empty() {
            return Ok(false);
        }
        let (id, _) = self.quantize(v)?;
        Ok(cosine_at_least(&self.kernels, v, self.centroid(id)?, threshold)?
            && self.is_within_radius(v, id)?)
    }

    const fn book(&self) -> &Codebook {
        self.lookup.codebook()
    }

    /// What entry `id` leaves of `v`.
    pub(super) fn residual(&self, v: &[f32], id: u16) -> Result<Vec<f32>, CodebookError> {
        Ok(residual(self.book(), usize::from(id), v)?)
    }

    /// Whether `v` lies within the radius of entry `id`, or there is no radius.
    pub(super) fn is_within_radius(&self, v: &[f32], id: u16) -> Result<bool, CodebookError> {
        match self.radius {
            Some(radius) => Ok(distance_within(&self.kernels, v, self.centroid(id)?, radius)?),
            None => Ok(true),
        }
    }

    /// Dimension of the entries.
    #[must_use]
    pub const fn dimension(&self) -> usize {
        self.book().dim()
    }

    /// Number of entries.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.book().len()
    }

    /// Whether there are no entries.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.book().is_empty()
    }

    /// The metric used for training and lookup.
    #[must_use]
    pub const fn metric(&self) -> Metric {
        self.book().metric()
    }

    /// Maximum distance of a valid state from its nearest entry.
    #[must_use]
    pub const fn radius(&self) -> Option<Decimal> {
        self.radius
    }

    /// How many times the codebook has been replaced.
    #[must_use]
    pub const fn epoch(&self) -> u64 {
        self.epoch
    }

    /// Entry `id`, if there is one.
    #[must_use]
    pub fn get(&self, id: u16) -> Option<CodebookEntry<'_>> {
        let centroid = self.book().centroid(usize::from(id))?;
        let label = self.labels.get(usize::from(id))?.as_deref();
        Some(CodebookEntry { id, centroid, magnitude: norm(centroid), label })
    }

    /// All entries in the order of their ids.
    pub fn iter(&self) -> impl Iterator<Item = CodebookEntry<'_>> {
        (0..=u16::MAX).map_while(|id| self.get(id))
    }

    /// SHA-256 of everything that affects a lookup: metric, epoch, radius and centroids. Labels are not included.
    #[must_use]
    pub fn hash(&self) -> Hash {
        let radius = self.radius.map_or(i64::MIN, |radius| i64::from(radius.ten_thousandths()));
        let metric = match self.metric() {
            Metric::Dot => 0,
            Metric::Cosine => 1,
            Metric::L2 => 2,
        };
        let centroids: Vec<u8> = self.book().centroids().iter().flat_map(|c| c.to_le_bytes()).collect();
        HASH.hash(&[
            &[metric],
            &self.epoch.to_le_bytes(),
            &radius.to_le_bytes(),
            &(self.dimension() as u64).to_le_bytes(),
            &centroids,
        ])
    }

    pub(crate) const fn kernels(&self) -> &Kernels {
        &self.kernels
    }

    pub(super) fn centroids(&self) -> &[f32] {
        self.book().centroids()
    }

    fn centroid(&self, id: u16) -> Result<&[f32], CodebookError> {
        self.book().centroid(usize::from(id)).ok_or(CodebookError::UnknownEntry { id: u64::from(id) })
    }
}

/// Compares entries, labels, metric, radius and epoch, but not the kernels.
impl PartialEq for GlobalCodebook {
    fn eq(&self, other: &Self) -> bool {
        (self.book(), &self.labels, self.radius, self.epoch)
            == (other.book(), &other.labels, other.radius, other.epoch)
    }
}

/// The rows' dimension and their components end to end.
fn flatten(rows: &[Vec<f32>]) -> Result<(usize, Vec<f32>), CodebookError> {
    let dim = rows.first().map_or(0, Vec::len);
    rows.iter().try_for_each(|row| check_dimension(row.len(), dim))?;
    Ok((dim, rows.concat()))
}
