//! Whether a codebook has an entry close enough to a point. Any such entry proves it, so recent matches are tried
//! first.

use super::point::unit;
use super::{DECIMAL_SQUARED, ONE, Outside, PairTerms, Point, root, signed_square};
use crate::exact::{DeltaRow, product_at_most};
use crate::types::{ConsensusCodebook, Decimal, DeltaVector, KernelError, Metric, exact_power_of_two};

/// Products that an i32 can add up: 512 · 32,639 · 127 < 2^31.
const SAFE_TERMS: usize = 512;
/// A vector with at least one non-zero component in this many is multiplied in dense form, which uses SIMD lanes.
const DENSE_FROM_ONE_IN: usize = 8;

/// Number of lists of recent entries. Peaks beyond it share lists.
const LISTS: usize = 1_024;
/// Entries in each list, by default.
const DEFAULT_CAPACITY: usize = 32;

/// The codebook entries that matched last: the fast path of [`check_regions`](super::check_regions).
///
/// Vectors that are near one entry tend to have the same *peak*: the position and sign of their largest component. So
/// each peak has its own list, which stays short even if the whole codebook is in use. Steps share one list.
///
/// They are tested as exactly as any other entry, so stale ones, even of another codebook, can only cost time.
#[derive(Debug, Clone)]
pub struct RecentEntries {
    /// By peak, each with the latest first.
    lists: Vec<Vec<usize>>,
    capacity: usize,
    hits: u64,
    misses: u64,
}

/// Remembers 32 entries for each peak.
impl Default for RecentEntries {
    fn default() -> Self {
        Self::with_capacity(DEFAULT_CAPACITY)
    }
}

impl RecentEntries {
    /// Remembers up to `capacity` entries for each peak. With 0, every check is a full search.
    #[must_use]
    pub const fn with_capacity(capacity: usize) -> Self {
        Self { lists: Vec::new(), capacity, hits: 0, misses: 0 }
    }

    /// Checks that a remembered entry decided.
    #[must_use]
    pub const fn hits(&self) -> u64 {
        self.hits
    }

    /// Checks that searched the codebook, up to its first entry that is close enough.
    #[must_use]
    pub const fn misses(&self) -> u64 {
        self.misses
    }

    pub(super) fn search(
        &mut self,
        point: Point<'_>,
        book: &ConsensusCodebook,
        metric: Metric,
        tolerance: Tolerance,
        candidates: &[u32],
    ) -> Result<Option<Outside>, KernelError> {
        let test = EntryTest::new(point, book, metric, tolerance)?;
        let list = match point.peak() {
            Some(peak) => 1 + peak % (LISTS - 1),
            None => 0,
        };
        if self.lists.len() <= list {
            self.lists.resize_with(list + 1, Vec::new);
        }

        let ids = &mut self.lists[list];
        if let Some(position) = ids.iter().position(|&id| id < book.len() && test.passes(id)) {
            self.hits += 1;
            ids[..=position].rotate_right(1);
            return Ok(None);
        }

        self.misses += 1;
        let candidates = candidates.iter().map(|&id| id as usize).filter(|&id| id < book.len());
        let Some(id) = candidates.chain(0..book.len()).find(|&id| test.passes(id)) else {
            return Ok(test.nearest());
        };
        ids.insert(0, id);
        ids.truncate(self.capacity);
        Ok(None)
    }
}

/// How close an entry must be.
#[derive(Debug, Clone, Copy)]
pub(super) enum Tolerance {
    Distance(Decimal),
    /// Relative to the norm of the point.
    Error(Decimal),
}

impl Tolerance {
    const fn bound(self) -> Decimal {
        let (Self::Distance(bound) | Self::Error(bound)) = self;
        bound
    }
}

/// A point prepared for comparison with the entries of a codebook.
struct EntryTest<'a> {
    book: &'a ConsensusCodebook,
    by_cosine: bool,
    tolerance: Tolerance,
    to: DotOperand<'a>,
    from: DotOperand<'a>,
    norm: [f64; 3],
    /// The value of one code of an entry.
    unit: f64,
}

impl<'a> EntryTest<'a> {
    fn new(
        point: Point<'a>,
        book: &'a ConsensusCodebook,
        metric: Metric,
        tolerance: Tolerance,
    ) -> Result<Self, KernelError> {
        point.check_dim(book.dim() as usize)?;
        if book.is_empty() {
            return Err(KernelError::NoSuchEntry { got: 0, entries: 0 });
        }
        let by_cosine = match metric {
            Metric::Cosine => true,
            Metric::L2 => false,
            Metric::Dot => {
                return Err(KernelError::UnsupportedMetric { operation: "check_regions", got: metric });
            }
        };

        Ok(Self {
            book,
            by_cosine,
            tolerance,
            to: DotOperand::new(point.to),
            from: DotOperand::new(point.from),
            norm: point.squared_norm(),
            unit: f64::from(exact_power_of_two(book.exponent())),
        })
    }

    #[inline]
    fn pair(&self, id: usize) -> PairTerms {
        let entry = self.book.codes_of(id);
        let dot = [self.to.dot(entry) * self.unit, -self.from.dot(entry) * self.unit];
        PairTerms {
            dot,
            norm: self.norm,
            other_norm: f64::from(self.book.squared_norms()[id]) * self.unit * self.unit,
        }
    }

    fn passes(&self, id: usize) -> bool {
        let pair = self.pair(id);
        let bound = i64::from(self.tolerance.bound().ten_thousandths());
        let scaled = [bound as f64];
        let distance_at_most =
            |square| product_at_most(&[&[DECIMAL_SQUARED], &pair.squared_distance()], square);

        match (self.by_cosine, self.tolerance) {
            _ if bound < 0 => false,
            (true, Tolerance::Distance(_)) => pair.cosine_at_least(signed_square(ONE - bound)),
            // The error is the sine of an acute angle, and otherwise 1.
            (true, Tolerance::Error(_)) => {
                bound >= ONE || pair.cosine_at_least((ONE * ONE - bound * bound) as f64)
            }
            (false, Tolerance::Distance(_)) => distance_at_most(&[&scaled, &scaled]),
            (false, Tolerance::Error(_)) => distance_at_most(&[&scaled, &scaled, &self.norm]),
        }
    }

    /// The entry that misses by the least, if none passes.
    fn nearest(&self) -> Option<Outside> {
        let distance =
            |pair: PairTerms| if self.by_cosine { -pair.cosine() } else { root(&pair.squared_distance()) };
        let all = (0_u32..).zip((0..self.book.len()).map(|id| distance(self.pair(id))));
        let (id, least) = all.reduce(|best, next| if next.1 < best.1 { next } else { best })?;

        let bound = self.tolerance.bound().to_f64();
        let norm = root(&self.norm);
        let value = match (self.by_cosine, self.tolerance) {
            (true, Tolerance::Distance(_)) => 1.0 + least,
            (true, Tolerance::Error(_)) if least < 0.0 => root(&[1.0, -least * least]),
            (true, Tolerance::Error(_)) => 1.0,
            (false, Tolerance::Distance(_)) => least,
            (false, Tolerance::Error(_)) if norm > 0.0 => least / norm,
            (false, Tolerance::Error(_)) => bound.next_up().max(1.0),
        };
        Some(Outside { value, bound, index: Some(id) })
    }
}

/// A vector in the form in which it is multiplied with many entries fastest.
struct DotOperand<'a> {
    sparse: DeltaRow<'a>,
    /// Empty if the vector is too sparse to gain from it.
    dense: Vec<i16>,
    unit: f64,
}

impl<'a> DotOperand<'a> {
    fn new(vector: &'a DeltaVector) -> Self {
        let sparse =
            DeltaRow { indices: vector.indices(), codes: vector.codes(), exponent: vector.exponent() };
        let mut dense = Vec::new();
        if vector.nnz() * DENSE_FROM_ONE_IN >= vector.dim() as usize {
            dense.resize(vector.dim() as usize, 0);
            for (&index, &code) in sparse.indices.iter().zip(sparse.codes) {
                dense[index as usize] = code;
            }
        }
        Self { sparse, dense, unit: unit(vector) }
    }

    /// The dot product with an entry's codes, exactly.
    #[inline]
    fn dot(&self, entry: &[i8]) -> f64 {
        let part = |(codes, entry): (&[i16], &[i8])| {
            i64::from(codes.iter().zip(entry).map(|(&a, &b)| i32::from(a) * i32::from(b)).sum::<i32>())
        };
        let sum = if self.dense.is_empty() {
            self.sparse.dot(entry)
        } else {
            self.dense.chunks(SAFE_TERMS).zip(entry.chunks(SAFE_TERMS)).map(part).sum()
        };
        sum as f64 * self.unit
    }
}
