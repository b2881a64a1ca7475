//! The filter for queries that touch a large fraction of all rows: sums every row's dot product or cosine in 16 bits.
//!
//! The [`index`] has segments of 8,192 rows, and each is compared with many queries while it is in the cache. A
//! [`query`] adds the postings of its columns to the [`sums`]. Common columns are stored as a byte for each row
//! instead. One more byte bounds all of them together, so they are added only where they could matter. The [`hits`] are
//! the rows whose sum is within the error bound of the k-th greatest. With the rows' [`lengths`], dot products give
//! distances too.

mod hits;
mod index;
mod lengths;
mod query;
mod sums;
#[cfg(test)]
mod tests;

use self::hits::Hits;
pub(super) use self::index::{SweepIndex, is_common};
use self::query::SweepQuery;
pub(super) use self::sums::SweepSums;
use super::SparseGoal;
use crate::simd::i16x16::{I16x16, WithI16x16};
use crate::sparse::columns::Vocabulary;
use crate::types::Cancellation;
use crate::types::sparse::sparse_score::Row;

/// Rows whose sums stay in the first-level cache.
const SEGMENT: usize = 8_192;
/// Rows that are tested together: two vectors of sums, one of bytes, and one word of a mask.
const GROUP: usize = 32;
/// Hits that all queries of a sweep may hold beyond their results.
const SPARE_HITS: usize = 1 << 23;
/// Of those, one query may hold at most one for this many rows.
const ROWS_PER_SPARE_HIT: usize = 8;

/// Finds for each query rows that include the wanted ones, or `None` if 16 bits cannot tell them from the others.
pub(super) struct Sweep<'a> {
    pub(super) index: &'a SweepIndex,
    pub(super) vocabulary: &'a Vocabulary,
    pub(super) queries: &'a [Row<'a>],
    pub(super) goal: SparseGoal<'a>,
    pub(super) sums: &'a mut SweepSums,
    pub(super) cancellation: &'a Cancellation,
}

impl WithI16x16 for Sweep<'_> {
    type Output = Vec<Option<Vec<u32>>>;

    fn with_lanes(self, simd: impl I16x16) -> Self::Output {
        let Self { index, vocabulary, queries, goal, sums, cancellation } = self;
        let lengths = &index.lengths;
        let spare = (SPARE_HITS / queries.len()).min(index.segments.len() * SEGMENT / ROWS_PER_SPARE_HIT);
        let prepare = |&row| {
            let query = SweepQuery::new(index, vocabulary, row, goal)?;
            let hits = Hits::new(&query, goal, spare)?;
            Some((hits, query))
        };
        let mut states: Vec<Option<(Hits, SweepQuery)>> = queries.iter().map(prepare).collect();

        for segment in index.segments.iter().take_while(|_| !cancellation.is_cancelled()) {
            for state in &mut states {
                let Some((hits, query)) = state else { continue };
                sums.add_postings(segment, query);
                simd.compiled(
                    #[inline(always)]
                    || {
                        if let Some(scale) = query.shortfalls {
                            sums.add_shortfalls(&lengths.shortfalls[segment.rows.clone()], scale);
                        }
                        sums.find_open_groups(simd, segment, query, hits.floor());
                        sums.add_bytes(simd, segment, query);
                        if let Some(mask) = goal.only {
                            sums.apply_mask(simd, segment, mask, hits.cutoff());
                        }
                        hits.add(simd, sums, segment.rows.start);
                        sums.clear(simd, segment);
                    },
                );
                if hits.are_too_many() {
                    *state = None;
                }
            }
        }

        let finish = |state: Option<(Hits, SweepQuery)>| {
            let (hits, _) = state?;
            let mut rows = simd.compiled(
                #[inline(always)]
                || hits.into_rows(simd),
            )?;
            // Rounding can give a long row a sum.
            rows.retain(|&row| !lengths.is_long(row));
            rows.extend(lengths.long_rows.iter().filter(|&&row| goal.allows(row)));
            Some(rows)
        };
        states.into_iter().map(finish).collect()
    }
}
