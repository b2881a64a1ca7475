//! [`Query`]: what a dense search is asked for, and [`Answers`]: what it returns.

use std::fmt;

use crate::types::{IdFilter, KernelError, Metric, RowMask, SearchSpec, SearchStats, Threshold};

/// What a dense search wants for each of its vectors. Without a limit, it returns all rows in order.
///
/// [`Kernels::query`](crate::Kernels::query), [`Index::query`](crate::Index::query) and
/// [`MappedIndex::query`](crate::MappedIndex::query) take it.
///
/// ```
/// use tensor_kernels::{Filter, Metric, Query};
/// let query = Query::new(Metric::Cosine).top(10).within("0.8".parse()?).among(Filter::Ids(&[3, 5, 8]));
/// assert_eq!(query.k, Some(10));
/// # Ok::<(), tensor_kernels::KernelError>(())
/// ```
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct Query<'a> {
    /// How near two vectors are.
    pub metric: Metric,
    /// At most this many rows.
    pub k: Option<usize>,
    /// Only rows with a dot product or cosine of at least this, or a distance of at most this.
    pub threshold: Option<Threshold>,
    /// Only these rows. It applies before `k` does.
    pub filter: Option<Filter<'a>>,
    /// The target recall. A [trained](crate::Index::train) index searches just enough of its IVF lists or graph to find
    /// this fraction of the `k` nearest rows on average. A search without `k`, or in a [`Corpus`](crate::Corpus), stays
    /// exact.
    pub recall: Option<f64>,
    /// Overrides the planner, for tests and benchmarks. The answers are the same by every method.
    pub method: Option<SearchMethod>,
}

impl<'a> Query<'a> {
    /// All rows, by this metric.
    #[must_use]
    pub const fn new(metric: Metric) -> Self {
        Self { metric, k: None, threshold: None, filter: None, recall: None, method: None }
    }

    /// Sets [`k`](Self::k).
    #[must_use]
    pub const fn top(self, k: usize) -> Self {
        Self { k: Some(k), ..self }
    }

    /// Sets [`threshold`](Self::threshold).
    #[must_use]
    pub const fn within(self, threshold: Threshold) -> Self {
        Self { threshold: Some(threshold), ..self }
    }

    /// Sets [`filter`](Self::filter).
    #[must_use]
    pub const fn among(self, filter: Filter<'a>) -> Self {
        Self { filter: Some(filter), ..self }
    }

    /// Sets [`recall`](Self::recall).
    #[must_use]
    pub const fn with_recall(self, recall: f64) -> Self {
        Self { recall: Some(recall), ..self }
    }

    /// Sets [`method`](Self::method).
    #[must_use]
    pub const fn by(self, method: SearchMethod) -> Self {
        Self { method: Some(method), ..self }
    }

    /// Without the filter and the recall.
    pub(crate) const fn spec(&self) -> SearchSpec<'static> {
        SearchSpec { method: self.method, ..SearchSpec::new(self.metric, self.k, self.threshold) }
    }
}

/// The rows that a search may return. In a [`Corpus`](crate::Corpus), the id of a row is its position.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub enum Filter<'a> {
    /// These ids, in any order. Unknown ones are ignored.
    Ids(&'a [u64]),
    /// One bit for each id. For a corpus it must have as many rows as that has.
    Mask(&'a RowMask),
    /// All ids but these, in any order. Unknown ones are ignored.
    Except(&'a [u64]),
    /// A filter that was built for many queries.
    Kept(&'a IdFilter),
}

/// How the CPU finds the candidates of a dense search.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum SearchMethod {
    /// Scores every row in f64. It suits few rows or very many results, and is all that the scalar level has.
    Direct,
    /// Scans the rows in f32. It suits few queries in rows that are not packed.
    Float,
    /// Scans int8 codes of the rows. It needs SIMD above the portable level, and fewer than 131,072 columns.
    Int8,
    /// Reads the leading four-bit PCA codes of [prepared](crate::Index::prepare) rows. It needs SIMD above the portable
    /// level, the cosine or the distance, and at most 4,096 columns.
    Bands,
    /// Walks a k-d tree. It needs the distance in at most 16 columns or the cosine in 2 to 16, and an exact search
    /// with `k` or a threshold.
    Tree,
}

impl SearchMethod {
    /// Every method.
    pub const ALL: &[Self] = &[Self::Direct, Self::Float, Self::Int8, Self::Bands, Self::Tree];

    /// The error of forcing it on a search that it cannot answer.
    pub(crate) const fn unavailable(self, needs: &'static str) -> KernelError {
        KernelError::MethodUnavailable { method: self, needs }
    }
}

impl fmt::Display for SearchMethod {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Direct => "direct scoring",
            Self::Float => "f32 scan",
            Self::Int8 => "int8 scan",
            Self::Bands => "four-bit bands",
            Self::Tree => "k-d tree",
        })
    }
}

/// The result of a [`Query`]. `T` is a [`Neighbor`](crate::Neighbor) of a corpus, or a [`Hit`](crate::Hit) of an index.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Answers<T> {
    /// For each vector its rows, nearest first, ties by the lower row or id.
    pub nearest: Vec<Vec<T>>,
    /// The method, and how many rows each stage left.
    pub stats: SearchStats,
    /// What an index did for a [`recall`](Query::recall).
    pub probing: Option<Probing>,
}

impl<T> Answers<T> {
    /// The exact answers among this many rows, with the counts that follow from them.
    pub(crate) fn exact(rows: usize, nearest: Vec<Vec<T>>) -> Self {
        Self { stats: SearchStats::of(rows, &nearest), nearest, probing: None }
    }
}

/// The search effort that reaches a target recall.
#[derive(Debug, Clone, Copy, PartialEq)]
#[non_exhaustive]
pub struct Probing {
    /// The lists that it probes for each query; 0 in a graph. A filter can add to them.
    pub lists: usize,
    /// The nodes that a walk in a graph keeps; 0 for any other search. A filter can add to them.
    pub beam: usize,
    /// The share of their true neighbours that the calibration queries find in that way. It is a mean: single queries
    /// can find far fewer.
    pub recall: f64,
    /// Whether it searches all rows, because the lists or the graph would not save enough, few rows pass a filter, or
    /// `k` exceeds [`Training::max_k`](crate::Training::max_k).
    pub is_exact: bool,
    /// Whether the rows that were [changed](crate::Training::changed_rows) number more than a fifth of the index. The
    /// recall of lists may then be lower than stated, and a graph is slower: [refresh](crate::Index::refresh) it.
    pub is_stale: bool,
}
