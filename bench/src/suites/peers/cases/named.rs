//! Builds the workloads of the [named table](crate::harness::named) for `peers`.

use crate::error::BenchError;
use crate::harness::inputs;
use crate::harness::named::{self, Named, Pattern, SEARCH_OPTIONS, Sizes, TOP, Task};
use crate::suites::peers::dense_inputs::Typed;
use crate::suites::peers::setting::{Element, SEARCH};
use crate::suites::peers::workloads::Workload;
use crate::suites::peers::workloads::classes::PairsWork;
use crate::suites::peers::workloads::int8::{Conversion, Int8Work};
use crate::suites::peers::workloads::kmeans::KMeansWork;
use crate::suites::peers::workloads::lists::{ListsWork, Suite};
use crate::suites::peers::workloads::nearest::NearestWork;
use crate::suites::peers::workloads::sparse_pair::SparsePairWork;
use crate::suites::peers::workloads::sparse_scores::SparseWork;

/// The rows that have peers. No other library computes our conflict classes of sparse rows.
pub fn all(quick: bool) -> Vec<Named> {
    let mut cases = named::all(&Sizes::with_peers(quick));
    cases.retain(|case| !matches!(case.task, Task::SparseClasses(_)));
    cases
}

/// Generates the input of one of [`all`].
pub fn workload(case: &Named) -> Result<Box<dyn Workload>, BenchError> {
    let work = case.work();
    let points = || inputs::points(case.rows, case.dim);
    Ok(match case.task {
        Task::Search { queries } => Box::new(search(case, queries, Element::F32)?),
        Task::SearchInt8 { queries } => Box::new(search(case, queries, Element::Int8)?),
        Task::Classes => Box::new(PairsWork::floats(work, &points()?)),
        Task::ClassesInt8 => Box::new(PairsWork::codes(work, &points()?)?),
        Task::SparseScores(pattern, score) => {
            Box::new(SparseWork::new(work, score, &case.sparse_rows(pattern)?)?)
        }
        Task::SparseClasses(_) => return Err(BenchError::NothingMatches { filter: case.id.to_owned() }),
        Task::SinglePairs { density } => {
            Box::new(SparsePairWork::new(work, &case.sparse_rows(Pattern::Even(density))?)?)
        }
        Task::KMeans { k } => Box::new(KMeansWork::named(work, points()?, k)?),
        Task::NearestCentroid { k } => Box::new(NearestWork::named(work, points()?, k)?),
        Task::Quantize => Box::new(Int8Work::new(work, Conversion::QuantizeInto, points()?)?),
        Task::Dequantize => Box::new(Int8Work::new(work, Conversion::DequantizeInto, points()?)?),
    })
}

fn search(case: &Named, queries: usize, element: Element) -> Result<ListsWork, BenchError> {
    let setting = SEARCH.metric(SEARCH_OPTIONS.metric).k(TOP);
    let (rows, queries) = inputs::corpus_and_queries(case.rows, queries, case.dim)?;
    let rows = Typed::new(rows, element)?;
    let queries = Typed::new(queries, element)?;
    ListsWork::new(case.work(), Suite::Named, setting, rows, queries)
}

/// The workload with this id, as `--quick` makes it.
#[cfg(test)]
pub fn quick(id: &str) -> Box<dyn Workload> {
    workload(all(true).iter().find(|case| case.id == id).unwrap()).unwrap()
}

#[cfg(test)]
mod tests {
    use tensor_kernels::Kernels;

    use super::*;
    use crate::suites::peers::workloads::Verdict;

    /// An answer that is wrong in one place only.
    #[test]
    fn no_workload_takes_what_is_no_number_for_an_answer() {
        let kernels = Kernels::detect().unwrap();
        for Named { id, .. } in all(true) {
            let workload = quick(id);
            let mut answer = workload.ours(&kernels).unwrap().unwrap().answer().unwrap();
            assert!(workload.check(&answer).max_error <= workload.tolerance(), "{id}");
            // The first that every workload checks: the second of the first row, or of all.
            answer[1] = f64::NAN;
            assert_eq!(workload.check(&answer), Verdict::WRONG, "{id}");
        }
    }
}
