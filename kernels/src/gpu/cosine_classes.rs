//! Cosine classes of dense rows. The device filters out provably orthogonal pairs and the CPU classifies the rest.

use rayon::prelude::*;

use super::candidates::{PairQuery, candidates};
use super::conflict_matrix::check_shape;
use super::device::Gpu;
use super::device::fault::Fault;
use super::rows::coded_rows::CodedRows;
use crate::exact::Directions;
use crate::run::Fallback;
use crate::types::{ConflictList, CosineRows, Thresholds};

/// The rows as codes, if the device supports them and they have enough pairs.
pub(super) fn for_gpu(least_pairs: u64, rows: CosineRows<'_>) -> Result<CodedRows<'_>, Fallback> {
    let coded = match rows {
        CosineRows::Bytes(rows) if rows.is_along_codes() => CodedRows::Bytes(rows),
        CosineRows::Deltas(rows) => CodedRows::Deltas(rows),
        // Other rows have no exact planes of int8.
        CosineRows::F32(_) | CosineRows::Bytes(_) => return Err(Fallback::NoVersion),
    };
    let n = rows.rows() as u64;
    check_shape(least_pairs, n * n.saturating_sub(1) / 2, rows.dim())?;
    Ok(coded)
}

/// The pairs that are not orthogonal.
pub(super) fn cosine_conflicts(
    gpu: &Gpu,
    coded: CodedRows<'_>,
    rows: CosineRows<'_>,
    thresholds: &Thresholds,
) -> Result<ConflictList, Fault> {
    let candidates = candidates(gpu, &[pair_query(coded, thresholds)])?.concat();
    let directions = Directions::new(rows);
    let pairs = candidates
        .par_iter()
        .filter_map(|&(left, right)| directions.pair(left as usize, right as usize, thresholds))
        .collect();
    Ok(ConflictList::triangle(rows.rows(), pairs))
}

pub(super) fn pair_query<'a>(rows: CodedRows<'a>, thresholds: &Thresholds) -> PairQuery<'a> {
    PairQuery { left: rows, right: rows, triangle: true, orthogonal: thresholds.orthogonal, structural: None }
}
