//! An inverted index of sparse vectors, which gives the *keys* `base − 2 q·v` of a query q with all of them.
//!
//! A rare column is a list of postings. A common one is stored dense, and multiplied in vector registers.
//!
//! # Error bound
//! For a query of m entries, each term of a key in f32 is rounded at most m + 1 times, with or without fused products.
//! So if nothing overflows, the key is within γ (|base| + 2‖q‖‖v‖) + m · 2⁻¹⁴⁹ of the real one, where
//! γ = (m + 1) u / (1 − (m + 1) u). The second term is what underflow can lose.

use std::hint::select_unpredictable;
use std::ops::Range;

use bytemuck::{Pod, Zeroable, cast_slice, cast_slice_mut};
use rayon::prelude::*;

use super::vector::Vector;
use crate::platform::aligned::AlignedBuf;
use crate::platform::prefetch::prefetch;
use crate::simd::LaneSimd;

/// Keys are padded to a multiple of this: the most lanes of `with_narrow_integers!`.
pub(super) const PADDING: usize = 8;
/// A column is dense if at least one vector in this many has it.
const DENSE_ONE_IN: usize = 8;

/// An upper bound of the relative error of this many roundings in f32, with a sixth to spare for the roundings of the
/// bound's own use. It is infinite where so many roundings prove nothing.
#[inline(always)]
pub(super) fn relative_error(roundings: usize) -> f32 {
    const MAX_ROUNDINGS: usize = 1 << 20;
    const PER_ROUNDING: f32 = 1.25 * f32::EPSILON / 2.0;
    if roundings <= MAX_ROUNDINGS { roundings as f32 * PER_ROUNDING } else { f32::INFINITY }
}

pub(super) struct InvertedIndex {
    /// The number of keys: the vectors and their padding.
    width: usize,
    columns: Vec<Column>,
    postings: Vec<Posting>,
    /// `width` values for each dense column.
    dense: AlignedBuf<f32>,
}

#[derive(Clone, Copy, Default)]
struct Column {
    /// The first posting, or the number among the dense columns.
    start: u32,
    /// The number of postings, or [`Self::DENSE`].
    len: u32,
}

impl Column {
    const DENSE: u32 = u32::MAX;
}

#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct Posting {
    id: u32,
    value: f32,
}

/// A column of the query, and −2 times its value.
#[derive(Clone, Copy, Default)]
struct Term {
    column: Column,
    factor: f32,
}

/// The buffers of one thread's queries.
pub(super) struct Scratch {
    keys: AlignedBuf<f32>,
    dense_terms: Vec<Term>,
    sparse_terms: Vec<Term>,
}

impl Scratch {
    /// For indexes of up to this many vectors.
    pub(super) fn new(vectors: usize) -> Self {
        let keys = AlignedBuf::zeroed(vectors.next_multiple_of(PADDING));
        Self { keys, dense_terms: Vec::new(), sparse_terms: Vec::new() }
    }
}

impl InvertedIndex {
    /// The most bytes for each entry of the vectors.
    pub(super) const MAX_BYTES_PER_ENTRY: usize = DENSE_ONE_IN * size_of::<f32>();

    /// Indexes some vectors, at least one, with `scale` applied to their values. Each thread takes a range of columns.
    pub(super) fn new(
        vectors: &[Vector<'_>],
        dim: usize,
        threads: usize,
        scale: impl Fn(f32) -> f32 + Sync,
    ) -> Self {
        let width = vectors.len().next_multiple_of(PADDING);
        let part_columns = dim.div_ceil(threads);
        let range_of = |part: usize| part * part_columns..(part + 1) * part_columns;

        let mut columns = vec![Column::default(); dim];
        let counting = columns.par_chunks_mut(part_columns).enumerate();
        let sizes: Vec<Size> =
            counting.map(|(part, columns)| count(vectors, &range_of(part), width, columns)).collect();

        let mut postings = vec![Posting::zeroed(); sizes.iter().map(|size| size.postings).sum()];
        let mut dense = AlignedBuf::zeroed(sizes.iter().map(|size| size.dense_columns * width).sum());
        let mut free_postings = &mut postings[..];
        let mut free_dense = &mut dense[..];
        let mut before = Size::default();
        let mut parts = Vec::with_capacity(sizes.len());
        for (columns, size) in columns.chunks_mut(part_columns).zip(sizes) {
            let (postings, rest) = free_postings.split_at_mut(size.postings);
            free_postings = rest;
            let (dense, rest) = free_dense.split_at_mut(size.dense_columns * width);
            free_dense = rest;
            parts.push(Part { range: range_of(parts.len()), before, columns, postings, dense });
            before.postings += size.postings;
            before.dense_columns += size.dense_columns;
        }

        parts.into_par_iter().for_each(|part| part.fill(vectors, width, &scale));
        Self { width, columns, postings, dense }
    }

    #[inline(always)]
    fn postings(&self, column: Column) -> &[Posting] {
        &self.postings[column.start as usize..][..column.len as usize]
    }

    /// The keys in f32. `bases` is padded to [`PADDING`], and so is the result.
    #[inline(always)]
    pub(super) fn keys<'s, S: LaneSimd>(
        &self,
        simd: S,
        query: Vector<'_>,
        bases: &[f32],
        scratch: &'s mut Scratch,
    ) -> &'s [f32] {
        if self.width == PADDING {
            let keys = &mut scratch.keys[..PADDING];
            self.few_keys(simd, query, bases, keys);
            return keys;
        }

        if scratch.dense_terms.len() < query.len() {
            scratch.dense_terms.resize(query.len(), Term::default());
            scratch.sparse_terms.resize(query.len(), Term::default());
        }

        // The kind of a column is unpredictable, so a term is written to both lists and counted in one.
        let dense_terms = &mut scratch.dense_terms[..];
        let sparse_terms = &mut scratch.sparse_terms[..];
        let dense_bytes: &[u8] = cast_slice(&self.dense);
        let posting_bytes: &[u8] = cast_slice(&self.postings);
        let mut dense_count = 0;
        let mut sparse_count = 0;
        for (column, value) in query.entries() {
            let term = Term { column: self.columns[column], factor: -2.0 * value };
            let is_dense = term.column.len == Column::DENSE;
            let bytes = select_unpredictable(is_dense, dense_bytes, posting_bytes);
            let stride = select_unpredictable(is_dense, self.width * size_of::<f32>(), size_of::<Posting>());
            prefetch(bytes, term.column.start as usize * stride);

            dense_terms[dense_count] = term;
            sparse_terms[sparse_count] = term;
            dense_count += usize::from(is_dense);
            sparse_count += usize::from((1..Column::DENSE).contains(&term.column.len));
        }

        let keys = &mut scratch.keys[..self.width];
        let mut product = DenseProduct {
            simd,
            terms: &dense_terms[..dense_count],
            columns: cast_slice(&self.dense),
            bases,
            keys: cast_slice_mut(keys),
            done: 0,
        };
        product.run_blocks::<8>();
        product.run_blocks::<4>();
        product.run_blocks::<2>();
        product.run_blocks::<1>();

        for term in &sparse_terms[..sparse_count] {
            for posting in self.postings(term.column) {
                keys[posting.id as usize] += term.factor * posting.value;
            }
        }
        keys
    }

    /// The keys of up to [`PADDING`] vectors, whose columns are all dense or empty.
    #[inline(always)]
    fn few_keys<S: LaneSimd>(&self, simd: S, query: Vector<'_>, bases: &[f32], keys: &mut [f32]) {
        const { assert!(PADDING <= DENSE_ONE_IN) };
        let (dense, _) = self.dense.as_chunks::<PADDING>();
        let sums = &mut [simd.zero(); PADDING][..PADDING / S::LANES];
        cast_slice_mut(sums).copy_from_slice(bases);

        for (column, value) in query.entries() {
            let column = self.columns[column];
            if column.len == Column::DENSE {
                let factor = simd.splat_f32(-2.0 * value);
                for (register, sum) in sums.iter_mut().enumerate() {
                    *sum = simd.add_product_f32(
                        *sum,
                        factor,
                        simd.load(&dense[column.start as usize], register),
                    );
                }
            }
        }
        keys.copy_from_slice(cast_slice(sums));
    }

    /// Turns bases into keys in f64, where the products are exact.
    #[inline(always)]
    pub(super) fn wide_keys(&self, query: Vector<'_>, keys: &mut [f64]) {
        let dense = &self.dense[..];
        for (column, value) in query.entries() {
            let column = self.columns[column];
            let factor = -2.0 * f64::from(value);
            if column.len == Column::DENSE {
                for (key, &value) in keys.iter_mut().zip(&dense[column.start as usize * self.width..]) {
                    *key += factor * f64::from(value);
                }
            } else {
                for posting in self.postings(column) {
                    keys[posting.id as usize] += factor * f64::from(posting.value);
                }
            }
        }
    }
}

/// The bases plus a query's dense terms.
struct DenseProduct<'a, S: LaneSimd> {
    simd: S,
    terms: &'a [Term],
    columns: &'a [S::Words],
    bases: &'a [f32],
    keys: &'a mut [S::Words],
    /// The registers of keys that are written.
    done: usize,
}

impl<S: LaneSimd> DenseProduct<'_, S> {
    /// Writes as many blocks of `N` registers as remain.
    #[inline(always)]
    fn run_blocks<const N: usize>(&mut self) {
        let simd = self.simd;
        let stride = self.keys.len();
        while self.done + N <= stride {
            let bases = &self.bases[self.done * S::LANES..][..N * S::LANES];
            let mut sums = [simd.zero(); N];
            for (register, sum) in sums.iter_mut().enumerate() {
                *sum = simd.load(bases, register);
            }
            for term in self.terms {
                let factor = simd.splat_f32(term.factor);
                let values = &self.columns[term.column.start as usize * stride + self.done..][..N];
                for register in 0..N {
                    sums[register] = simd.add_product_f32(sums[register], factor, values[register]);
                }
            }
            self.keys[self.done..][..N].copy_from_slice(&sums);
            self.done += N;
        }
    }
}

/// The storage of a range of columns.
#[derive(Clone, Copy, Default)]
struct Size {
    postings: usize,
    dense_columns: usize,
}

/// Lays out a range of columns as if it were the first. The `start` of a list is left at its end.
fn count(vectors: &[Vector<'_>], range: &Range<usize>, width: usize, columns: &mut [Column]) -> Size {
    for vector in vectors {
        for &column in vector.within(range).columns {
            columns[column as usize - range.start].len += 1;
        }
    }

    let mut size = Size::default();
    for column in columns {
        let is_dense = column.len as usize * DENSE_ONE_IN >= width;
        size.postings += select_unpredictable(is_dense, 0, column.len as usize);
        column.start = select_unpredictable(is_dense, size.dense_columns, size.postings) as u32;
        column.len = select_unpredictable(is_dense, Column::DENSE, column.len);
        size.dense_columns += usize::from(is_dense);
    }
    size
}

/// A range of columns that one thread fills.
struct Part<'a> {
    range: Range<usize>,
    before: Size,
    columns: &'a mut [Column],
    postings: &'a mut [Posting],
    dense: &'a mut [f32],
}

impl Part<'_> {
    fn fill(self, vectors: &[Vector<'_>], width: usize, scale: impl Fn(f32) -> f32) {
        // Each list is filled from its end, which leaves `start` at its start.
        for (id, vector) in vectors.iter().enumerate().rev() {
            for (column, value) in vector.within(&self.range).entries() {
                let column = &mut self.columns[column - self.range.start];
                let value = scale(value);
                if column.len == Column::DENSE {
                    self.dense[column.start as usize * width + id] = value;
                } else {
                    column.start -= 1;
                    self.postings[column.start as usize] = Posting { id: id as u32, value };
                }
            }
        }

        if self.range.start > 0 {
            let Size { postings, dense_columns } = self.before;
            for column in self.columns {
                column.start += if column.len == Column::DENSE { dense_columns } else { postings } as u32;
            }
        }
    }
}
