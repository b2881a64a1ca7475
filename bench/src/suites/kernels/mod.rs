//! Benchmarks of the kernels: nine named workloads, at their own shapes or at those that the matrix flags give.
//!
//! `cases` selects what to run, and `measure` makes each input. The other files check a task's answer against the
//! oracle (a stated sample of it where the oracle would take minutes) and hand the work to the runner.

mod cases;
mod dense_pairs;
mod density;
mod int8;
mod kmeans;
mod operations;
mod search;
mod sparse_pairs;
mod sparse_scores;
mod sparse_single;

use tensor_kernels::DenseView;

use crate::error::BenchError;
use crate::harness::inputs::{self, Dense};
use crate::harness::named::{Named, Pattern, Task};
use crate::harness::runner::Bench;
use crate::record::work::Work;

/// A family of workloads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Family {
    /// Every operation at every level beside the scalar oracle.
    Operations,
    /// `search-one`, `search-batch`.
    Search,
    /// `classes`, `classes-int8`.
    DensePairs,
    /// `sparse-even`, `sparse-zipf`, `sparse-transactions`, `sparse-one-pair`, `sparse-small-batch`, speed against
    /// density, scaling with the number of rows.
    Sparse,
    /// `kmeans-train`, `nearest-centroid`.
    KMeans,
    /// `int8-convert`.
    Int8,
}

impl Family {
    /// The families of the named workloads.
    pub const NAMED: [Self; 5] = [Self::Search, Self::DensePairs, Self::Sparse, Self::KMeans, Self::Int8];

    /// Measures the family.
    pub fn run(self, bench: &mut Bench) -> Result<(), BenchError> {
        if self == Self::Operations {
            return operations::run(bench);
        }
        let cases = match bench.data() {
            Some(data) if self == Self::Sparse => return sparse_pairs::classes_of_data(bench, &data),
            Some(data) => cases::of_data(self, &bench.options, data.dense()?),
            None if bench.options.is_matrix() => cases::of_flags(self, &bench.options),
            None => cases::named(self, &bench.options),
        };

        for case in &cases {
            let work = match bench.data() {
                Some(data) => case.work().of(&data.name),
                None => case.work(),
            };
            if bench.wants(&work) {
                measure(bench, case, &work)?;
            }
        }
        if self == Self::Sparse && !bench.options.is_matrix() {
            density::run(bench)?;
        }
        Ok(())
    }
}

fn measure(bench: &mut Bench, case: &Named, work: &Work) -> Result<(), BenchError> {
    let data = bench.data();
    let given = data.as_ref().map(|data| data.dense()).transpose()?;
    let corpus_and_queries = |queries| match given {
        Some(rows) => Ok(Dense::split(rows, case.rows)),
        None => inputs::corpus_and_queries(case.rows, queries, case.dim),
    };

    match case.task {
        Task::Search { queries } => {
            let (corpus, queries) = corpus_and_queries(queries)?;
            search::floats(bench, work, corpus.view()?, queries.view()?)
        }
        Task::SearchInt8 { queries } => {
            let (corpus, queries) = corpus_and_queries(queries)?;
            search::codes(bench, work, corpus.view()?, queries.view()?)
        }
        Task::Classes | Task::ClassesInt8 if !bench.fits(work, dense_pairs::bytes(case.rows)) => Ok(()),
        Task::Classes => with_rows(case, given, |rows| dense_pairs::floats(bench, work, rows)),
        Task::ClassesInt8 => with_rows(case, given, |rows| dense_pairs::codes(bench, work, rows)),
        Task::SparseScores(pattern, similarity) => {
            sparse_scores::scores(bench, work, &case.sparse_rows(pattern)?, similarity)
        }
        Task::SparseClasses(pattern @ Pattern::Transactions) => {
            sparse_pairs::streamed_classes(bench, work, &case.sparse_rows(pattern)?)
        }
        Task::SparseClasses(pattern) => sparse_pairs::classes(bench, work, &case.sparse_rows(pattern)?),
        Task::SinglePairs { density } => {
            sparse_single::pairs(bench, work, &case.sparse_rows(Pattern::Even(density))?)
        }
        Task::KMeans { k } => with_rows(case, given, |rows| kmeans::train(bench, work, rows, k)),
        Task::NearestCentroid { k } => with_rows(case, given, |rows| kmeans::nearest(bench, work, rows, k)),
        Task::Quantize => with_rows(case, given, |rows| int8::quantize(bench, work, rows)),
        Task::Dequantize => with_rows(case, given, |rows| int8::dequantize(bench, work, rows)),
    }
}

/// Calls `measure` with the user's rows, or else with generated ones.
fn with_rows(
    case: &Named,
    given: Option<DenseView<'_>>,
    measure: impl FnOnce(DenseView<'_>) -> Result<(), BenchError>,
) -> Result<(), BenchError> {
    match given {
        Some(rows) => measure(rows),
        None => measure(inputs::points(case.rows, case.dim)?.view()?),
    }
}
