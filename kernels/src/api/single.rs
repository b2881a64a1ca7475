//! Calls on one vector or one pair. They run on the caller's thread, since a batch would cost more than their work.

use crate::planner::corpus::Corpus;
use std::sync::{Arc, OnceLock};

use super::{Kernels, same_dim};
use crate::backend::{Engine, Lookup};
use crate::exact::{FloatPair, PositionCounts, SquaredNorm, classify, cosine_score};
use crate::types::sparse::sparse_score::{cosine_of, intersect, jaccard};
use crate::types::{
    Codebook, ConflictClass, DenseView, KernelError, KeyRelation, Metric, Neighbor, Query, Rule, SparseVec,
    Thresholds,
};

/// A codebook for looking up one vector at a time. [`Kernels::quantize`] is faster for many at once.
///
/// The first lookup makes a transposed copy of a codebook of up to 16 MiB, which clones share. Larger codebooks and
/// near ties are left to [`Kernels::search`], whose answers these are.
///
/// ```
/// use tensor_kernels::{Codebook, CodebookLookup, Kernels, Metric};
/// let book = Codebook::new(Metric::L2, 2, 2, vec![0.0, 0.0, 10.0, 10.0])?;
/// let lookup = CodebookLookup::new(&Kernels::detect()?, book);
/// let found = lookup.nearest(&[7.0, 6.0], Metric::L2)?;
/// assert_eq!(found.map(|entry| (entry.row, entry.score)), Some((1, 5.0)));
/// # Ok::<(), tensor_kernels::KernelError>(())
/// ```
#[derive(Debug, Clone)]
pub struct CodebookLookup {
    kernels: Kernels,
    book: Codebook,
    filter: Arc<OnceLock<Option<Lookup>>>,
}

impl CodebookLookup {
    /// Prepares lookups with these kernels.
    #[must_use]
    pub fn new(kernels: &Kernels, book: Codebook) -> Self {
        Self { kernels: kernels.clone(), book, filter: Arc::default() }
    }

    /// The codebook.
    #[must_use]
    pub const fn codebook(&self) -> &Codebook {
        &self.book
    }

    /// The nearest entry by the codebook's metric, ties to the lowest, with its score by the metric `scored_by`. `None`
    /// if the codebook is empty.
    ///
    /// Agreement: exact. Cost: O(k · dim).
    ///
    /// # Errors
    /// Another dimension; a component that is not finite.
    pub fn nearest(&self, vector: &[f32], scored_by: Metric) -> Result<Option<Neighbor>, KernelError> {
        let Self { kernels, book, filter } = self;
        same_dim(vector.len(), book.dim())?;
        kernels.cancellation.check()?;

        let filter = filter.get_or_init(|| match kernels.engine {
            Engine::Simd(level) => Lookup::new(level, book),
            _ => None,
        });
        let mut found = filter.as_ref().and_then(|filter| filter.nearest(vector));
        if found.is_none() {
            let query = DenseView::new(vector, 1, vector.len())?;
            let searched = kernels
                .query(&Corpus::unpacked(book.view()), query, &Query::new(book.metric()).top(1))?
                .value
                .nearest;
            found = searched.iter().flatten().next().map(|entry| entry.row);
        }
        Ok(found.map(|row| Neighbor { row, score: score(scored_by, vector, book.view().row(row as usize)) }))
    }
}

/// The score that a search returns: f64 sums in ascending dimension.
fn score(metric: Metric, a: &[f32], b: &[f32]) -> f64 {
    let pairs = a.iter().zip(b).map(|(&a, &b)| (f64::from(a), f64::from(b)));
    match metric {
        Metric::Dot => pairs.fold(0.0, |sum, (a, b)| sum + a * b),
        Metric::L2 => pairs.fold(0.0, |sum, (a, b)| sum + (a - b) * (a - b)).sqrt(),
        Metric::Cosine => {
            let [dot, a, b] =
                pairs.fold([0.0; 3], |[dot, aa, bb], (a, b)| [dot + a * b, aa + a * a, bb + b * b]);
            cosine_score(dot, a, b)
        }
    }
}

/// What [`Kernels::classify_pair`] returns.
#[derive(Debug, Clone, Copy, PartialEq)]
#[non_exhaustive]
pub struct ClassifiedPair {
    /// The class, decided exactly.
    pub class: ConflictClass,
    /// The rule that decided.
    pub rule: Rule,
    /// As [`SparseVec::cosine_similarity`].
    pub cosine: f64,
    /// As [`SparseVec::jaccard_index`].
    pub jaccard: f64,
}

impl Kernels {
    /// The class that [`conflict_matrix`](Self::conflict_matrix) gives one pair, and its scores, from a single merge.
    ///
    /// Agreement: exact. Cost: O(nnz).
    ///
    /// ```
    /// use tensor_kernels::{ConflictClass, Kernels, KeyRelation, SparseVec, Thresholds};
    /// let (a, b) = (SparseVec::from_dense(&[3.0, 4.0])?, SparseVec::from_dense(&[-3.0, -4.0])?);
    /// let pair = Kernels::detect()?.classify_pair(&a, &b, KeyRelation::Equal, &Thresholds::default())?;
    /// assert_eq!((pair.class, pair.cosine, pair.jaccard), (ConflictClass::Opposite, -1.0, 1.0));
    /// # Ok::<(), tensor_kernels::KernelError>(())
    /// ```
    ///
    /// # Errors
    /// Dimensions that differ.
    pub fn classify_pair(
        &self,
        left: &SparseVec,
        right: &SparseVec,
        keys: KeyRelation,
        thresholds: &Thresholds,
    ) -> Result<ClassifiedPair, KernelError> {
        same_dim(right.dim() as usize, left.dim() as usize)?;
        self.cancellation.check()?;

        let (a, b) = (left.values(), right.values());
        let norms = (SquaredNorm::of_values(a), SquaredNorm::of_values(b));
        let mut shared = 0;
        let mut dot = 0.0;
        for (i, j) in intersect(left.indices(), right.indices()) {
            shared += 1;
            dot += f64::from(a[i as usize]) * f64::from(b[j as usize]);
        }

        let pair = FloatPair::new(dot, norms, (left.indices(), a), (right.indices(), b));
        let counts = PositionCounts { left: a.len(), right: b.len(), shared: shared as u64 };
        let (class, rule) = classify(counts, &pair, || keys, thresholds);
        let cosine = cosine_of(dot, norms.0.root * norms.1.root);
        Ok(ClassifiedPair { class, rule, cosine, jaccard: jaccard(shared, a.len(), b.len()) })
    }
}
