//! The synthetic requests with which each workload class is calibrated. Their results are nearly empty: what
//! [listed](super::listed) pairs cost is estimated for each call.

use super::processors::Processors;
use crate::accelerator::Request;
use crate::exact::ConflictInput;
use crate::kmeans::KMeansCodesOptions;
use crate::run::Class;
use crate::types::{
    ByteView, Decimal, DeltaBatch, KernelError, MIN_EXPONENT, Metric, Pairs, SearchSpec, Similarity,
    SparseBatch, ThresholdsBuilder,
};

/// Searches and k-means do not compare all rows with all, so they get this many times as many rows.
const MORE_ROWS: usize = 8;
/// A search for few queries gets one in this many.
const BATCH_PER_FEW: usize = 32;
const DIM: usize = 384;
/// Sparse rows use one position in this many.
const SPARSITY: usize = 16;
const HALF: Decimal = Decimal::from_ten_thousandths(5_000);

/// The size of a sample.
#[derive(Debug, Clone, Copy)]
pub(super) struct Sample {
    /// Rows that are compared with each other.
    rows: usize,
    /// Rows of a corpus, and the queries of a batch.
    corpus: usize,
    queries: usize,
}

impl Sample {
    /// Two samples that differ in the items of the host, and have little arithmetic.
    pub(super) const FOR_HOST: [Self; 2] =
        [Self { rows: 96, corpus: 1_024, queries: 32 }, Self { rows: 480, corpus: 1_024, queries: 224 }];

    /// Samples whose rows double.
    pub(super) fn growing() -> impl Iterator<Item = Self> {
        (7..=13).map(|power| Self { rows: 1 << power, corpus: MORE_ROWS << power, queries: 128 })
    }
}

/// Builds a request of the class and passes it to `run`.
pub(super) fn with_request<T>(
    processors: Processors<'_>,
    class: Class,
    sample: Sample,
    run: impl FnOnce(&Request<'_>) -> T,
) -> Result<T, KernelError> {
    let rows = sample.rows;
    let thresholds = ThresholdsBuilder { orthogonal: HALF, ..ThresholdsBuilder::default() }.build()?;
    Ok(match class {
        Class::ConflictMatrix => {
            let deltas = deltas(rows, SPARSITY)?;
            let input = ConflictInput::all_pairs((&deltas).into(), None)?;
            run(&Request::ConflictMatrices(&[input], &thresholds))
        }
        Class::CosineBytes => {
            let codes = codes(rows);
            let view = ByteView::new(&codes, rows, DIM)?;
            run(&Request::CosineConflicts(view.into(), &thresholds))
        }
        Class::CosineDeltas => {
            let deltas = deltas(rows, 1)?;
            run(&Request::CosineConflicts((&deltas).into(), &thresholds))
        }
        Class::SearchFew | Class::SearchMany => {
            let queries =
                if class == Class::SearchFew { sample.queries / BATCH_PER_FEW } else { sample.queries };
            let codes = codes(sample.corpus);
            let view = ByteView::new(&codes, sample.corpus, DIM)?;
            let corpus = processors.install(|| processors.cpu.pack(view.into()));
            let queries = ByteView::new(&codes[..queries * DIM], queries, DIM)?;
            let spec = SearchSpec::new(Metric::Dot, Some(10), None);
            run(&Request::Search(&corpus, queries.into(), spec))
        }
        Class::KMeans => {
            let options = KMeansCodesOptions { k: 64, max_iterations: 4, seed: 1, exponent: 0, epoch: 0 };
            run(&Request::KMeansCodes(&codes(rows * MORE_ROWS), DIM as u32, &options))
        }
        Class::AllPairs => {
            let batch = deltas(rows, SPARSITY)?.to_sparse();
            run(&Request::SparseJoin(Pairs::of(&batch), Similarity::Jaccard, HALF))
        }
    })
}

/// Rows of pseudo-random bytes other than −128, from Numerical Recipes' linear congruential generator.
fn codes(rows: usize) -> Vec<i8> {
    let mut state = 1u32;
    let mut code = || {
        state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        ((state >> 24) as u8).cast_signed().max(-127)
    };
    (0..rows * DIM).map(|_| code()).collect()
}

/// Deltas with an entry in one of `every` positions.
fn deltas(rows: usize, every: usize) -> Result<DeltaBatch, KernelError> {
    let codes = codes(rows);
    let mut indptr = vec![0];
    let mut indices = Vec::new();
    let mut kept = Vec::new();
    for row in codes.as_chunks::<DIM>().0 {
        for (position, &code) in (0u32..).zip(row) {
            // Bits that do not matter to whether a code is zero.
            if code != 0 && usize::from(code.cast_unsigned() >> 2) % every == 0 {
                indices.push(position);
                kept.push(i16::from(code) * 200);
            }
        }
        indptr.push(indices.len());
    }

    let values = vec![1.0; indices.len()];
    let rows = SparseBatch::new(DIM as u32, indptr, indices, values)?;
    // Under the least exponent codes of any size are canonical.
    Ok(DeltaBatch::from_encoded(&rows, kept, vec![MIN_EXPONENT; codes.len() / DIM]))
}
