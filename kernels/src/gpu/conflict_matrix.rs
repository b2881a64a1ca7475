//! Conflict classes of all pairs of deltas. A filter leaves out provably orthogonal pairs and the CPU classifies the
//! rest. The filter runs on the device or, if the call is [`verified`], on the CPU with the device's sums.
//!
//! A pair of non-zero deltas is orthogonal if and only if |cos| < orthogonal and Jaccard < structural: of the rules
//! before the sixth, 2, 3 and 5 need a Jaccard index at or above structural (1 for the first two), and 4 a cosine at
//! or above conflict, which lies above orthogonal. (With the Jaccard rule off, the cosines of rules 2 and 3 are
//! at or above orthogonal in magnitude.) Both are what the filter asks. Pairs with a zero delta are
//! decided by their keys, which the device does not know.
//!
//! The comparisons of one call share a submission: those of a block's deltas among themselves and with earlier ones, say.

use rayon::prelude::*;
use tensor_shaders::conflict_matrix::MOST_DIMENSIONS;

use super::candidates::{PairQuery, candidates};
use super::checks::verified;
use super::device::Gpu;
use super::device::fault::Fault;
use super::rows::coded_rows::CodedRows;
use crate::conflict::reference::matrix::ExactClassifier;
use crate::exact::{AnyComparison, Comparison, ConflictInput, ExactRows, ZeroRows};
use crate::run::Fallback;
use crate::types::{ConflictList, DeltaBatch, Thresholds};

/// The comparisons, if the device supports them and they have enough pairs.
///
/// Wide sparse batches stay on the CPU: the device multiplies every position, also those where both rows are zero.
pub(super) fn for_gpu<'a, 'b>(
    least_pairs: u64,
    inputs: &'b [ConflictInput<'a>],
) -> Result<Vec<&'b Comparison<'a, DeltaBatch>>, Fallback> {
    let job = |input: &'b ConflictInput<'a>| match &input.comparison {
        AnyComparison::Deltas(job) => Ok(job),
        // f32 rows have no exact planes of bytes.
        AnyComparison::Sparse(_) => Err(Fallback::NoVersion),
    };
    let jobs = inputs.iter().map(job).collect::<Result<Vec<_>, _>>()?;

    let pairs = jobs.iter().map(|job| job.pairs()).sum();
    let dim = jobs.iter().map(|job| job.left.dim() as usize).max().unwrap_or(0);
    check_shape(least_pairs, pairs, dim)?;
    Ok(jobs)
}

/// Checks that the rows fit the kernel, and that there are enough pairs.
pub(super) fn check_shape(least_pairs: u64, pairs: u64, dim: usize) -> Result<(), Fallback> {
    if dim > MOST_DIMENSIONS {
        return Err(Fallback::TooWide);
    }
    if pairs < least_pairs.max(1) { Err(Fallback::TooFew) } else { Ok(()) }
}

/// The pairs of each comparison that are not orthogonal.
pub(super) fn conflict_matrices(
    gpu: &Gpu,
    jobs: &[&Comparison<'_, DeltaBatch>],
    thresholds: &Thresholds,
    is_verified: bool,
) -> Result<Vec<ConflictList>, Fault> {
    let queries: Vec<_> = jobs.iter().map(|job| pair_query(job, thresholds)).collect();
    let candidates =
        if is_verified { verified::candidates(gpu, &queries)? } else { candidates(gpu, &queries)? };
    Ok(jobs.iter().zip(candidates).map(|(job, candidates)| classify(job, &candidates, thresholds)).collect())
}

/// Classifies the candidates exactly, and adds the pairs with a zero delta.
fn classify(
    job: &Comparison<'_, DeltaBatch>,
    candidates: &[(u32, u32)],
    thresholds: &Thresholds,
) -> ConflictList {
    // Few candidates need fewer norms than there are rows.
    let classifier = if 2 * candidates.len() < job.left.rows() + job.right.rows() {
        ExactClassifier::without_norms(job, thresholds)
    } else {
        ExactClassifier::new(job, thresholds)
    };

    let mut pairs: Vec<_> = candidates
        .par_iter()
        .map(|&(i, j)| (i as usize, j as usize))
        .filter(|&(i, j)| job.left.row_len(i) > 0 && job.right.row_len(j) > 0)
        .filter_map(|(i, j)| classifier.verdict(i, j))
        .collect();
    if let Some(zero_rows) = ZeroRows::of(job) {
        pairs.extend(zero_rows.pairs_of(0..job.left.rows()));
        pairs.sort();
    }
    job.list(pairs)
}

pub(super) fn pair_query<'a>(job: &Comparison<'a, DeltaBatch>, thresholds: &Thresholds) -> PairQuery<'a> {
    PairQuery {
        left: CodedRows::Deltas(job.left),
        right: CodedRows::Deltas(job.right),
        triangle: job.triangle,
        orthogonal: thresholds.orthogonal,
        structural: Some(thresholds.structural),
    }
}
