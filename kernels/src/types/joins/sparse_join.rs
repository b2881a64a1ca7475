//! Options of a join of sparse rows, and the explanation of its method.

use std::fmt;

use crate::types::{Similarity, Threshold};

/// What [`Kernels::sparse_join`](crate::Kernels::sparse_join) looks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct SparseJoinOptions {
    /// The score of a pair.
    pub similarity: Similarity,
    /// The least score of a listed pair, from 0.0001 to 1.
    pub at_least: Threshold,
    /// Leaves out pairs of two empty rows. Their Jaccard index is 1, so n empty rows otherwise give n(n − 1)/2 pairs.
    pub skip_empty_rows: bool,
    /// The method to use, or `None` for the one that is expected to be fastest. The result is the same.
    pub method: Option<SparseJoinMethod>,
}

impl SparseJoinOptions {
    /// All pairs that score `at_least` or more, by the fastest method.
    #[must_use]
    pub fn new(similarity: Similarity, at_least: impl Into<Threshold>) -> Self {
        Self { similarity, at_least: at_least.into(), skip_empty_rows: false, method: None }
    }

    /// Sets [`skip_empty_rows`](Self#structfield.skip_empty_rows).
    #[must_use]
    pub const fn skip_empty_rows(self, skip_empty_rows: bool) -> Self {
        Self { skip_empty_rows, ..self }
    }

    /// Sets [`method`](Self#structfield.method).
    #[must_use]
    pub const fn method(self, method: SparseJoinMethod) -> Self {
        Self { method: Some(method), ..self }
    }
}

/// How a join of sparse rows finds its pairs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum SparseJoinMethod {
    /// Scores every pair that shares a column, by one of several variants. Suits long rows and low
    /// thresholds.
    Scan,
    /// Scores only pairs that share one of their rarest columns and pass a bound on the others.
    PrefixFilter,
    /// Counts the columns that a row shares with 512 others at a time. Only for the Jaccard index, and up to 65,535
    /// columns.
    BitPlanes,
    /// A prefix filter that does not number the columns, followed by a comparison of bit signatures. Only for the
    /// Jaccard index. Suits long sets of rare columns, such as hashed shingles.
    Signatures,
}

impl fmt::Display for SparseJoinMethod {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Scan => "scan",
            Self::PrefixFilter => "prefix filter",
            Self::BitPlanes => "bit planes",
            Self::Signatures => "signatures",
        })
    }
}

/// The method that a join of sparse rows uses, and the estimates behind the choice.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct SparseJoinExplanation {
    /// The method that runs.
    pub method: SparseJoinMethod,
    /// The name of the scan's fastest variant.
    pub scan_variant: &'static str,
    /// Products that a scan computes: pairs that share a column, counted once for each such column. Where signatures
    /// are chosen for a million entries or more, it may be extrapolated from a sample of the columns.
    pub scan_products: u64,
    /// Estimated nanoseconds of the scan on one thread.
    pub scan_ns: f64,
    /// The prefix filter's estimate; `None` if another method was requested, or is too quick for building a filter to
    /// pay.
    pub prefix_filter: Option<PrefixFilterEstimate>,
    /// The same for signatures; `None` if they were not considered.
    pub signatures: Option<PrefixFilterEstimate>,
    /// Estimated nanoseconds of bit planes on one thread; `None` if they were not considered.
    pub bit_planes_ns: Option<f64>,
}

/// The work of a prefix filter, extrapolated from a sample of the rows.
#[derive(Debug, Clone, Copy, PartialEq)]
#[non_exhaustive]
pub struct PrefixFilterEstimate {
    /// Entries of inverted lists that are read.
    pub postings: u64,
    /// Pairs that pass the filter and are scored.
    pub candidates: u64,
    /// Nanoseconds on one thread. Those of a filter that loses to another method may be counted only up to that.
    pub ns: f64,
}

impl fmt::Display for SparseJoinExplanation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { method, scan_variant, scan_products, scan_ns, prefix_filter, signatures, bit_planes_ns } =
            self;
        write!(f, "{method}: a scan ({scan_variant}) computes {scan_products} products ")?;
        write!(f, "in about {:.3} ms; ", scan_ns / 1e6)?;
        if let Some(ns) = bit_planes_ns {
            write!(f, "bit planes take about {:.3} ms; ", ns / 1e6)?;
        }
        if let Some(PrefixFilterEstimate { candidates, ns, .. }) = signatures {
            write!(f, "signatures leave about {candidates} pairs to score, in {:.3} ms; ", ns / 1e6)?;
        }
        match prefix_filter {
            Some(PrefixFilterEstimate { postings, candidates, ns }) => write!(
                f,
                "a prefix filter reads about {postings} postings and scores {candidates} pairs in {:.3} ms",
                ns / 1e6
            ),
            None => f.write_str("no prefix filter is built"),
        }
    }
}
