//! The int8 scan for a few queries: each is multiplied along eight rows, and only the rows that pass reach the
//! selector.

use bytemuck::Zeroable;

use super::select::{RowBatch, Selector};
use super::{AHEAD, Chunk, FEW_QUERIES, Int8Scan};
use crate::coding::{Dots, SEGMENT, Segment};
use crate::platform::prefetch::prefetch;
use crate::simd::f32x8::{Cpu, EightRows, I32x8, bits};

/// Parts of a chunk that are read side by side, since memory serves several streams faster than one.
const STREAMS: usize = 2;

impl Int8Scan<'_> {
    pub(super) fn multiply_few(&self, chunk: &Chunk, queries: &[Segment], selector: &mut Selector<'_>) {
        let (groups, rest) = chunk.slots().as_chunks();
        self.multiply_groups(chunk, &chunk.rows, groups, queries, selector);
        if let Some(&last) = rest.last() {
            let padded = std::array::from_fn(|at| rest.get(at).copied().unwrap_or(last));
            self.multiply_groups(chunk, &chunk.rows[8 * groups.len()..], &[padded], queries, selector);
        }
    }

    fn multiply_groups(
        &self,
        chunk: &Chunk,
        rows: &[u32],
        groups: &[[u32; 8]],
        queries: &[Segment],
        selector: &mut Selector<'_>,
    ) {
        let cpu = Cpu::of(self.level);
        let (segments, terms) = self.packed.unwrap_or((&chunk.segments, &chunk.terms));
        let len = self.stride();
        let stride = self.basis.stride();
        let queries = Vec::from_iter(queries.chunks_exact(len));
        let ahead = AHEAD.div_ceil(8 * len * SEGMENT);

        cpu.run(
            #[inline(always)]
            move || {
                let codes = RowGroups::new(segments, len, groups);
                let row_terms = RowGroups::new(terms, stride, groups);
                let mut products = [[0; 8]; FEW_QUERIES];
                let mut uppers = Zeroable::zeroed();

                let part = groups.len().div_ceil(STREAMS);
                for group in (0..STREAMS * part).map(|step| step % STREAMS * part + step / STREAMS) {
                    let Some(slots) = groups.get(group) else { continue };
                    let next = (group + ahead).min(groups.len() - 1);
                    // The prefetches of `multiply` cover only rows that lie together.
                    if groups[next][7] - groups[next][0] > 8 {
                        codes.prefetch(next);
                        row_terms.prefetch(next);
                    }

                    let mut passing = 0;
                    for (lane, (query, products)) in queries.iter().zip(&mut products).enumerate() {
                        // Rows of one segment get code without a loop.
                        let dots = match (query, &codes.row(next, 0)[0]) {
                            ([only], next) if len == 1 => {
                                multiply(cpu, std::slice::from_ref(only), codes, group, next)
                            }
                            (_, next) => multiply(cpu, query, codes, group, next),
                        };
                        *products = dots.to_array();
                        let group_terms = EightRows::new(stride, |at| row_terms.row(group, at));
                        passing |= selector.passing(cpu, lane, &group_terms, stride, dots);
                    }
                    prefetch(row_terms.row(next, 0), 256);
                    prefetch(row_terms.row(next, 0), 320);

                    for at in bits(passing).filter(|at| 8 * group + at < rows.len()) {
                        let dots: Dots =
                            std::array::from_fn(|lane| products.get(lane).map_or(0, |products| products[at]));
                        let batch =
                            RowBatch { rows: &rows[8 * group + at..], slots: &slots[at..], terms, stride };
                        selector.add(cpu, batch, &[dots], &mut uppers);
                    }
                }
            },
        );
    }
}

/// The products of a query with a group of rows. Meanwhile it prefetches as many bytes from `next` on.
#[inline(always)]
fn multiply(
    cpu: Cpu,
    query: &[Segment],
    codes: RowGroups<'_, Segment>,
    group: usize,
    next: &Segment,
) -> I32x8 {
    let mut sums = [cpu.splat_word(0); 8];
    for (row, sum) in sums.iter_mut().enumerate() {
        for (at, (query, own)) in query.iter().zip(codes.row(group, row)).enumerate() {
            prefetch(next, size_of::<Segment>() * row * codes.len + 64 * at);
            *sum = *sum + cpu.dot_of_bytes(&query.quads, &own.quads);
        }
        prefetch(next, (size_of::<Segment>() * row + 64) * codes.len);
    }
    cpu.sum_each(sums)
}

/// Listed rows of a matrix, in groups of eight. Their bounds are checked once, which for short rows would otherwise
/// take longer than their products.
#[derive(Clone, Copy)]
struct RowGroups<'a, T> {
    values: &'a [T],
    len: usize,
    groups: &'a [[u32; 8]],
}

impl<'a, T> RowGroups<'a, T> {
    #[inline(always)]
    fn new(values: &'a [T], len: usize, groups: &'a [[u32; 8]]) -> Self {
        let last_row = groups.as_flattened().iter().fold(0, |most, &row| row.max(most));
        assert!((last_row as usize) < values.len() / len, "the listed rows exist");
        Self { values, len, groups }
    }

    #[inline(always)]
    #[expect(unsafe_code, reason = "the bounds of all rows have been checked")]
    fn row(&self, group: usize, at: usize) -> &'a [T] {
        let start = self.groups[group][at] as usize * self.len;
        // SAFETY: `new` has checked that every listed row lies within the values.
        unsafe { self.values.get_unchecked(start..start + self.len) }
    }

    #[inline(always)]
    fn prefetch(&self, group: usize) {
        for at in 0..8 {
            for line in 0..self.len * size_of::<T>() / 64 + 1 {
                prefetch(self.row(group, at), 64 * line);
            }
        }
    }
}
