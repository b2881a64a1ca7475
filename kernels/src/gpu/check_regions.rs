//! The codebook searches of `check_regions`. For each point, the device lists the entries whose direction is close
//! enough for them to pass.
//!
//! The CPU tests those first, and searches the whole codebook before it reports a point as outside. So a wrong list can
//! cost time, but cannot change a verdict.

use tensor_shaders::sparse_join::MOST_COLUMNS;

use super::device::Gpu;
use super::device::fault::Fault;
use super::pair_lists::unit_rows::{self, MIN_COSINE};
use super::pair_lists::{Chunk, PairLists, Rule};
use crate::conflict::check_regions::{Point, Region, entry_cone};
use crate::run::Fallback;
use crate::types::{Cancellation, ConsensusCodebook, Decimal};

/// Most entries that are proposed for one point. A filter that leaves more saves little.
const MAX_CANDIDATES: usize = 256;

/// The points that are compared with one codebook.
pub(super) struct CodebookSearch<'a> {
    book: &'a ConsensusCodebook,
    points: Vec<CheckedPoint<'a>>,
}

struct CheckedPoint<'a> {
    /// The position of its check.
    check: usize,
    point: Point<'a>,
    /// The least cosine of an entry that passes.
    cosine: Decimal,
}

/// The checks that the device can filter, by codebook. One point is enough: a ledger often checks no more.
pub(super) fn for_gpu<'a>(checks: &[(Point<'a>, Region<'a>)]) -> Result<Vec<CodebookSearch<'a>>, Fallback> {
    let mut searches: Vec<CodebookSearch<'a>> = Vec::new();
    for (check, &(point, region)) in checks.iter().enumerate() {
        let Some((book, cosine)) = entry_cone(point, region) else { continue };
        if cosine < MIN_COSINE {
            continue;
        }
        if book.dim() as usize > MOST_COLUMNS {
            return Err(Fallback::TooWide);
        }

        let point = CheckedPoint { check, point, cosine };
        match searches.iter_mut().find(|search| std::ptr::eq(search.book, book)) {
            Some(search) => search.points.push(point),
            None => searches.push(CodebookSearch { book, points: vec![point] }),
        }
    }
    if searches.is_empty() { Err(Fallback::NoVersion) } else { Ok(searches) }
}

/// For each of `checks` checks the entries that may pass, ascending.
pub(super) fn candidates(
    gpu: &Gpu,
    searches: &[CodebookSearch<'_>],
    checks: usize,
) -> Result<Vec<Vec<u32>>, Fault> {
    let mut candidates = vec![Vec::new(); checks];
    for CodebookSearch { book, points } in searches {
        let dim = book.dim() as usize;
        let left = unit_rows::upload(gpu, points.len(), dim, |row, vector| {
            let CheckedPoint { point, cosine, .. } = points[row];
            point.write_dense(vector);
            cosine
        })?;
        let right = unit_rows::upload(gpu, book.len(), dim, |id, vector| {
            for (x, &code) in vector.iter_mut().zip(book.codes_of(id)) {
                *x = f64::from(code);
            }
            MIN_COSINE
        })?;

        let mut lists = PairLists::new(gpu, Rule::Cosine, left, Some(right));
        while let Some(Chunk { pairs, .. }) = lists.next_chunk(Cancellation::NONE)? {
            for of_point in pairs.chunk_by(|a, b| a.0 == b.0) {
                let (row, _) = of_point[0];
                let check = points[row as usize].check;
                candidates[check] = of_point.iter().take(MAX_CANDIDATES).map(|&(_, id)| id).collect();
            }
        }
    }
    Ok(candidates)
}
