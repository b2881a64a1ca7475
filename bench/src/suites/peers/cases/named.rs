//! The list of the workloads that have peers.

use crate::error::BenchError;
use crate::suites::peers::search::SearchWork;
use crate::suites::peers::workloads::Workload;
use crate::suites::peers::workloads::classes::PairsWork;
use crate::suites::peers::workloads::int8::{Direction, Int8Work};
use crate::suites::peers::workloads::nearest::{KMeansWork, NearestWork};
use crate::suites::peers::workloads::sparse_pair::SparsePairWork;
use crate::suites::peers::workloads::sparse_scores::{Score, SparseWork};

/// Makes the input of a workload when its turn comes.
pub type Maker = fn(quick: bool) -> Result<Box<dyn Workload>, BenchError>;

/// Every workload that has peers, by the name that scripts and bars use. `quick` makes inputs that show only that
/// everything runs.
pub const WORKLOADS: &[(&str, Maker)] = &[
    ("search-one", |quick| Ok(Box::new(SearchWork::one(quick)?))),
    ("search-batch/128", |quick| Ok(Box::new(SearchWork::many(128, quick)?))),
    ("search-batch/768", |quick| Ok(Box::new(SearchWork::many(768, quick)?))),
    ("search-batch-int8/128", |quick| Ok(Box::new(SearchWork::codes(128, quick)?))),
    ("search-batch-int8/768", |quick| Ok(Box::new(SearchWork::codes(768, quick)?))),
    ("classes/128", |quick| Ok(Box::new(PairsWork::f32(128, quick)?))),
    ("classes/768", |quick| Ok(Box::new(PairsWork::f32(768, quick)?))),
    ("classes-int8/128", |quick| Ok(Box::new(PairsWork::codes(128, quick)?))),
    ("classes-int8/768", |quick| Ok(Box::new(PairsWork::codes(768, quick)?))),
    ("sparse-even/cosine", |quick| Ok(Box::new(SparseWork::even(Score::Cosine, quick)?))),
    ("sparse-even/jaccard", |quick| Ok(Box::new(SparseWork::even(Score::Jaccard, quick)?))),
    ("sparse-zipf/cosine", |quick| Ok(Box::new(SparseWork::zipf(Score::Cosine, quick)?))),
    ("sparse-zipf/jaccard", |quick| Ok(Box::new(SparseWork::zipf(Score::Jaccard, quick)?))),
    ("kmeans-train", |quick| Ok(Box::new(KMeansWork::new(quick)?))),
    ("nearest-centroid", |quick| Ok(Box::new(NearestWork::new(quick)?))),
    ("int8-convert/quantize", |quick| Ok(Box::new(Int8Work::new(Direction::Quantize, quick)?))),
    ("int8-convert/dequantize", |quick| Ok(Box::new(Int8Work::new(Direction::Dequantize, quick)?))),
    ("sparse-one-pair", |quick| Ok(Box::new(SparsePairWork::new(quick)?))),
];

#[cfg(test)]
mod tests {
    use tensor_kernels::Kernels;

    use super::*;
    use crate::suites::peers::workloads::Verdict;

    /// An answer that is wrong in one place only.
    #[test]
    fn no_workload_takes_what_is_no_number_for_an_answer() {
        let kernels = Kernels::detect().unwrap();
        for (id, make) in WORKLOADS {
            let workload = make(true).unwrap();
            let mut answer = workload.ours(&kernels).unwrap().unwrap().answer().unwrap();
            assert!(workload.check(&answer).max_error <= workload.tolerance(), "{id}");
            // The first that every workload checks: the second of the first row, or of all.
            answer[1] = f64::NAN;
            assert_eq!(workload.check(&answer), Verdict::WRONG, "{id}");
        }
    }
}
