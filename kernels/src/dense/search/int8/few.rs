//! The int8 scan for a few queries, which would leave most lanes of a panel empty.
//!
//! Each row is loaded once and multiplied with all queries, its columns side by side. The lanes are then added up for
//! eight rows together, and only the rows that pass reach the selector.

use bytemuck::{cast, cast_slice};

use super::bounds::{LaneTerms, RowBatch};
use super::select::Selector;
use super::terms::QueryTerms;
use super::{AHEAD, Chunk, Int8Scan};
use crate::coding::{BATCH, Dots, SEGMENT, Segment};
use crate::platform::aligned::AlignedBuf;
use crate::platform::cpu_level::CpuLevel;
use crate::platform::prefetch::prefetch;
use crate::simd::f32x8::{Cpu, EightRows, bits};
use crate::simd::{IntegerSimd, with_integers};

/// The most queries at any level.
const MAX_QUERIES: usize = 8;
/// Parts of a chunk that are read side by side, since memory serves several streams faster than one.
const STREAMS: usize = 2;

/// The codes of one segment.
type Line = [i32; SEGMENT / 4];

/// Up to this many queries are few. Vectors that are narrower than a panel can leave out half of it.
pub(crate) const fn few_queries(level: CpuLevel) -> usize {
    if level.lanes() > MAX_QUERIES { MAX_QUERIES } else { 5 }
}

/// The codes of a few queries.
pub(super) struct FewQueries {
    len: usize,
    /// `[segment][query]`.
    lines: AlignedBuf<Line>,
    /// −128 · Σ codes of each query.
    corrections: [i32; MAX_QUERIES],
}

impl FewQueries {
    pub(super) fn zeroed(len: usize, segments: usize) -> Self {
        Self { len, lines: AlignedBuf::zeroed(len * segments), corrections: [0; MAX_QUERIES] }
    }

    pub(super) fn set_codes(&mut self, query: usize, segments: &[Segment]) {
        let mut sum = 0;
        for (lines, segment) in self.lines.chunks_exact_mut(self.len).zip(segments) {
            lines[query] = segment.quads;
            sum += cast_slice::<_, i8>(&segment.quads).iter().map(|&code| i32::from(code)).sum::<i32>();
        }
        self.corrections[query] = -128 * sum;
    }
}

impl Int8Scan<'_> {
    pub(super) fn multiply_few(
        &self,
        chunk: &Chunk,
        queries: &FewQueries,
        query_terms: &QueryTerms,
        selector: &mut Selector<'_>,
    ) {
        let (segments, terms) = self.packed.unwrap_or((&chunk.segments, &chunk.terms));
        let mut scan = |rows: &[u32], groups: &[[u32; 8]]| {
            with_integers!(self.level, |simd| {
                let codes = RowGroups::new(segments, self.stride(), groups);
                let terms = RowGroups::new(terms, self.basis.stride(), groups);
                GroupScan { cpu: Cpu::of(self.level), queries, query_terms, rows, codes, terms }
                    .run(simd, selector);
            });
        };

        let (groups, rest) = chunk.slots().as_chunks();
        scan(&chunk.rows, groups);
        if let Some(&last) = rest.last() {
            let padded = std::array::from_fn(|at| rest.get(at).copied().unwrap_or(last));
            scan(&chunk.rows[8 * groups.len()..], &[padded]);
        }
    }
}

/// A few queries, and rows in groups of eight.
#[derive(Clone, Copy)]
struct GroupScan<'a> {
    cpu: Cpu,
    queries: &'a FewQueries,
    query_terms: &'a QueryTerms,
    /// The numbers of the rows, without any padding of the last group.
    rows: &'a [u32],
    codes: RowGroups<'a, Segment>,
    terms: RowGroups<'a, f32>,
}

impl GroupScan<'_> {
    #[inline(always)]
    fn run<S: IntegerSimd>(self, simd: S, selector: &mut Selector<'_>) {
        let Self { cpu, queries, query_terms, rows, codes, terms } = self;
        let lines = &queries.lines[..];
        let groups = codes.groups.len();
        let ahead = AHEAD.div_ceil(8 * codes.len * SEGMENT);
        let mut sums = [[simd.zero(); 8]; MAX_QUERIES];
        let mut products = [[0; 8]; MAX_QUERIES];
        let mut passed = RowBatch::new(terms.len);
        let mut passed_dots = [Dots::default(); BATCH];

        let part = groups.div_ceil(STREAMS);
        for step in 0..STREAMS * part {
            let group = step % STREAMS * part + step / STREAMS;
            if group >= groups {
                continue;
            }

            let next = (group + ahead).min(groups - 1);
            match queries.len {
                // Rows of one segment get code without a loop.
                1 if codes.len == 1 => self.multiply::<S, 1>(simd, &lines[..1], group, next, &mut sums),
                1 => self.multiply::<S, 1>(simd, lines, group, next, &mut sums),
                2 => self.multiply::<S, 2>(simd, lines, group, next, &mut sums),
                3 => self.multiply::<S, 3>(simd, lines, group, next, &mut sums),
                4 => self.multiply::<S, 4>(simd, lines, group, next, &mut sums),
                5 => self.multiply::<S, 5>(simd, lines, group, next, &mut sums),
                6 => self.multiply::<S, 6>(simd, lines, group, next, &mut sums),
                7 => self.multiply::<S, 7>(simd, lines, group, next, &mut sums),
                _ => self.multiply::<S, 8>(simd, lines, group, next, &mut sums),
            }

            let lanes = LaneTerms::new(cpu, &EightRows::new(terms.len, |at| terms.row(group, at)), terms.len);
            let mut passing = 0;
            for query in 0..queries.len.min(MAX_QUERIES) {
                let halves = sums[query].as_chunks().0;
                let mut dots: [i32; 8] = cast([simd.sum_each(halves[0]), simd.sum_each(halves[1])]);
                for dot in &mut dots {
                    *dot = dot.wrapping_add(simd.bias_correction(queries.corrections[query]));
                }
                products[query] = dots;
                passing |= cpu.splat(selector.cutoffs()[query]).at_most(lanes.upper_bounds(
                    query_terms,
                    query,
                    &dots,
                ));
            }

            for at in bits(passing) {
                let Some(&row) = rows.get(8 * group + at) else { break };
                for (dot, products) in passed_dots[passed.len()].iter_mut().zip(&products) {
                    *dot = products[at];
                }
                passed.extend(&[row], &[terms.groups[group][at]], terms.values);
                if passed.len() == BATCH {
                    selector.add(&mut passed, &passed_dots);
                    passed.clear();
                }
            }
        }
        selector.add(&mut passed, &passed_dots);
    }

    /// For each of `Q` queries and each row of a group, writes lanes that add up to their product. Meanwhile it
    /// prefetches the `next` group. No two products saturate, by the [quantizer](crate::coding)'s limit on neighbours.
    #[inline(always)]
    #[expect(clippy::needless_range_loop, reason = "indices of registers")]
    fn multiply<S: IntegerSimd, const Q: usize>(
        self,
        simd: S,
        lines: &[Line],
        group: usize,
        next: usize,
        out: &mut [[S::Words; 8]; MAX_QUERIES],
    ) {
        let (lines, _) = lines.as_chunks::<Q>();
        // Two rows share each load of a query.
        for pair in 0..4 {
            let rows = [self.codes.row(group, 2 * pair), self.codes.row(group, 2 * pair + 1)];
            let upcoming = [self.codes.row(next, 2 * pair), self.codes.row(next, 2 * pair + 1)];
            for r in 0..2 {
                prefetch(upcoming[r], 64 * lines.len());
                prefetch(self.terms.row(next, 2 * pair + r), 0);
            }

            let mut sums = [[simd.zero(); 2]; Q];
            for (line, (queries, (first, second))) in
                lines.iter().zip(rows[0].iter().zip(rows[1])).enumerate()
            {
                prefetch(upcoming[0], 64 * line);
                prefetch(upcoming[1], 64 * line);
                for v in 0..S::LINE_VECTORS {
                    let first = simd.left_of_signed(simd.load(&first.quads, v));
                    let second = simd.left_of_signed(simd.load(&second.quads, v));
                    for query in 0..Q {
                        let codes = simd.load(&queries[query], v);
                        sums[query] = [
                            simd.dot4(sums[query][0], first, codes),
                            simd.dot4(sums[query][1], second, codes),
                        ];
                    }
                }
            }
            for query in 0..Q {
                out[query].as_chunks_mut().0[pair] = sums[query];
            }
        }
    }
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
}
