//! The number of candidates that survived each stage of a search.

use std::fmt;
use std::ops::AddAssign;

use crate::types::SearchMethod;

/// Row counts of the stages of a search, summed over its queries. `+=` sums the counts of several searches.
///
/// They explain a running time. Unlike the result, they may differ between instruction sets, thread counts and runs,
/// and a row that passes a stage twice is counted twice. An accelerator reports only `pairs` and `returned`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct SearchStats {
    /// How the CPU searched; `None` if it did not, or walked a graph. A sum keeps the first method, which in an index
    /// is that of the largest segment.
    pub method: Option<SearchMethod>,
    /// Queries times rows: what the scan starts from.
    pub pairs: u64,
    /// Rows that the method could not rule out, and that were read again.
    pub candidates: u64,
    /// Rows that were given their final score.
    pub scored: u64,
    /// Rows so close to another row or to the threshold that big integers had to decide.
    pub exact: u64,
    /// Rows in the result.
    pub returned: u64,
    /// Queries that were scanned in f32.
    pub f32_queries: u64,
    /// Queries that a k-d tree answered instead of a scan. Their `candidates` are the rows of the leaves that were
    /// read.
    pub tree_queries: u64,
    /// Queries that were answered from prepared rows, of which only some principal columns are read.
    pub prepared_queries: u64,
}

impl SearchStats {
    /// The counts that follow from the size of the corpus and from the result alone.
    pub(crate) fn of<T>(rows: usize, answers: &[Vec<T>]) -> Self {
        let returned = answers.iter().map(|answer| answer.len() as u64).sum();
        Self { pairs: rows as u64 * answers.len() as u64, returned, ..Self::default() }
    }
}

impl AddAssign for SearchStats {
    fn add_assign(&mut self, other: Self) {
        self.method = self.method.or(other.method);
        self.pairs = self.pairs.saturating_add(other.pairs);
        self.candidates += other.candidates;
        self.scored += other.scored;
        self.exact += other.exact;
        self.returned += other.returned;
        self.f32_queries += other.f32_queries;
        self.tree_queries += other.tree_queries;
        self.prepared_queries += other.prepared_queries;
    }
}

impl fmt::Display for SearchStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            method,
            pairs,
            candidates,
            scored,
            exact,
            returned,
            f32_queries,
            tree_queries,
            prepared_queries,
        } = self;
        write!(
            f,
            "{pairs} pairs, {candidates} left by the scan, {scored} scored, {exact} compared with big integers, \
             {returned} returned; {f32_queries} queries scanned in f32"
        )?;
        if *tree_queries > 0 {
            write!(f, ", {tree_queries} answered by a k-d tree")?;
        }
        if *prepared_queries > 0 {
            write!(f, ", {prepared_queries} answered from prepared rows")?;
        }
        if let Some(method) = method {
            write!(f, "; method: {method}")?;
        }
        Ok(())
    }
}
