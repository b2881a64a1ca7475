//! The members of a group that may enter one list. They are filtered in vectors, without a branch for each.

use super::lists::{List, Tag};
use crate::approximate::panels::{Distance, INFINITE, Line};
use crate::coding::PANEL;
use crate::simd::LaneSimd;

#[derive(Default)]
pub(super) struct Offers {
    pub(super) len: usize,
    /// Both have room for a vector after the last offer.
    tags: Vec<Tag>,
    distances: Vec<Distance>,
}

impl Offers {
    pub(super) fn reserve(&mut self, members: usize) {
        let len = self.tags.len().max(members + 2 * PANEL);
        self.tags.resize(len, 0);
        self.distances.resize(len, 0);
    }

    /// Replaces the offers by the members that are at most `limit` away.
    #[inline(always)]
    pub(super) fn collect<S: LaneSimd>(
        &mut self,
        simd: S,
        tags: &[Line],
        distances: &[Line],
        limit: Distance,
    ) {
        let beyond = simd.splat(limit + 1);
        let mut kept = self.rewrite();
        for (tags, distances) in tags.iter().zip(distances) {
            for v in 0..S::LINE_VECTORS {
                let distances = simd.load(&distances.0, v);
                kept.append(simd, simd.load(&tags.0, v), distances, simd.greater_bits(beyond, distances));
            }
        }
        self.len = kept.len;
    }

    /// Keeps the nearest `count` offers, those up to the distance `least`, and few others. For a list that is still
    /// poor, a bisection is cheaper than inserting offers that later ones push out.
    #[inline(always)]
    pub(super) fn keep_nearest<S: LaneSimd>(&mut self, simd: S, count: usize, least: Distance) {
        simd.store(&mut self.distances[self.len..], 0, simd.splat(INFINITE));
        let distances = &self.distances[..self.len.next_multiple_of(S::LANES)];

        // At least `count` offers are below `high`.
        let mut low = least;
        let mut high = INFINITE;
        let mut below_high = self.len;
        while below_high > count + count / 4 && high - low > 1 {
            // Few distances are over 2¹⁰ times the least, so the first guess is in the middle of that range.
            let middle = low + ((high - low) / 2).min(5 << (f32::MANTISSA_DIGITS - 1));
            let mut below = 0;
            for distances in distances.chunks_exact(S::LANES) {
                below += simd.greater_bits(simd.splat(middle), simd.load(distances, 0)).count_ones() as usize;
            }
            let is_enough = below >= count;
            low = std::hint::select_unpredictable(is_enough, low, middle);
            high = std::hint::select_unpredictable(is_enough, middle, high);
            below_high = std::hint::select_unpredictable(is_enough, below, below_high);
        }

        self.retain(
            simd,
            #[inline(always)]
            |_, distances| simd.greater_bits(simd.splat(high), distances),
        );
    }

    /// Most offers are in the list already.
    #[inline(always)]
    pub(super) fn remove_listed<S: LaneSimd>(&mut self, simd: S, list: &List<'_>) {
        self.retain(
            simd,
            #[inline(always)]
            |tags, _| list.lacks(simd, tags),
        );
    }

    #[inline(always)]
    pub(super) fn iter(&self) -> impl Iterator<Item = (&Tag, &Distance)> {
        self.tags[..self.len].iter().zip(&self.distances)
    }

    /// Keeps the offers for whose tags and distances `test` sets a bit.
    #[inline(always)]
    fn retain<S: LaneSimd>(&mut self, simd: S, test: impl Fn(S::Words, S::Words) -> u32) {
        let len = self.len;
        let mut kept = self.rewrite();
        for vector in 0..len.div_ceil(S::LANES) {
            let tags = simd.load(kept.tags, vector);
            let distances = simd.load(kept.distances, vector);
            let used_lanes = (1 << (len - vector * S::LANES).min(S::LANES)) - 1;
            kept.append(simd, tags, distances, test(tags, distances) & used_lanes);
        }
        self.len = kept.len;
    }

    #[inline(always)]
    fn rewrite(&mut self) -> Writer<'_> {
        Writer { distances: &mut self.distances[..self.tags.len()], tags: &mut self.tags, len: 0 }
    }
}

/// Writes offers from the front. Unlike those of [`Offers`], its fields stay in registers.
struct Writer<'a> {
    tags: &'a mut [Tag],
    distances: &'a mut [Distance],
    len: usize,
}

impl Writer<'_> {
    /// Appends the lanes whose bits are set.
    #[inline(always)]
    fn append<S: LaneSimd>(&mut self, simd: S, tags: S::Words, distances: S::Words, bits: u32) {
        let places = self.len..self.len + S::LANES;
        simd.store(&mut self.tags[places.clone()], 0, simd.compress(tags, bits));
        simd.store(&mut self.distances[places], 0, simd.compress(distances, bits));
        self.len += bits.count_ones() as usize;
    }
}
