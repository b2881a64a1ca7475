//! The products of listed rows with a panel, in vectors. The list is cut into groups of `R` rows, whose sums with `V`
//! vectors of the panel fit the registers.

#![expect(clippy::needless_range_loop, reason = "indices of registers")]

use bytemuck::{cast_slice, pod_read_unaligned};

use super::Dots;
use crate::coding::{PANEL, SEGMENT, Segment};
use crate::platform::isa::Level;
use crate::platform::prefetch::prefetch;
use crate::simd::{IntegerSimd, with_integers};

/// Words of a segment.
const QUADS: usize = SEGMENT / 4;

/// Four columns of each vector of a panel.
type Quad = [i32; PANEL];

/// The rows of a product, and what is prefetched meanwhile.
#[derive(Clone, Copy, Default)]
pub(crate) struct Product<'a> {
    pub(crate) segments: &'a [Segment],
    /// Segments of a row.
    pub(crate) stride: usize,
    pub(crate) list: &'a [u32],
    /// Ascending rows, of which one is prefetched for each listed one.
    pub(crate) upcoming: &'a [u32],
    /// Prefetch distance in the panel, in bytes.
    pub(crate) ahead: usize,
}

impl Product<'_> {
    /// Writes the products of each listed row with at least the first `lanes` vectors of a panel.
    pub(super) fn with_panel(&self, level: Level, panel: &[Quad], lanes: usize, out: &mut [Dots]) {
        let is_half = lanes <= PANEL / 2 && level.lanes() < PANEL;
        if let Ok(segment) = panel.try_into()
            && !is_half
            && self.upcoming.is_empty()
            && self.ahead == 0
        {
            return self.with_segment(level, segment, out);
        }
        with_integers!(level, |simd| self.one_panel(simd, panel, is_half, out));
    }

    /// The same for two panels. Where a vector holds a whole panel, this halves the broadcasts.
    pub(super) fn with_two_panels(&self, level: Level, panels: [&[Quad]; 2], out: [&mut [Dots]; 2]) {
        with_integers!(level, |simd| self.two_panels(simd, panels, out));
    }

    /// The same for rows of one segment, on which the general loops would spend a third of the instructions.
    pub(crate) fn with_segment(&self, level: Level, panel: &[Quad; QUADS], out: &mut [Dots]) {
        with_integers!(level, |simd| self.one_segment(simd, panel, out));
    }

    /// Starts loading one of the upcoming rows, if there are enough.
    #[inline(always)]
    pub(super) fn prefetch(&self, at: usize) {
        if let Some(&row) = self.upcoming.get(at) {
            let bytes = self.stride * size_of::<Segment>();
            for line in 0..=bytes / 64 {
                prefetch(self.segments, row as usize * bytes + 64 * line);
            }
        }
    }

    #[inline(always)]
    fn one_panel<S: IntegerSimd>(self, simd: S, panel: &[Quad], is_half: bool, out: &mut [Dots]) {
        if const { S::LANES == 16 } || const { S::LANES == 8 } && is_half {
            self.in_groups::<S, 1, 1>(simd, [panel], [out]);
        } else if const { S::LANES == 8 } || is_half {
            self.in_groups::<S, 2, 1>(simd, [panel], [out]);
        } else {
            self.in_groups::<S, 4, 1>(simd, [panel], [out]);
        }
    }

    #[inline(always)]
    fn two_panels<S: IntegerSimd>(self, simd: S, panels: [&[Quad]; 2], out: [&mut [Dots]; 2]) {
        assert_eq!(S::LANES, PANEL, "narrower vectors take one panel at a time");
        if const { S::LANES == PANEL } {
            self.in_groups::<S, 2, 2>(simd, panels, out);
        }
    }

    #[inline(always)]
    fn one_segment<S: IntegerSimd>(self, simd: S, panel: &[Quad; QUADS], out: &mut [Dots]) {
        if const { S::LANES == 16 } {
            self.segment_in_groups::<S, 1>(simd, panel, out);
        } else if const { S::LANES == 8 } {
            self.segment_in_groups::<S, 2>(simd, panel, out);
        } else {
            self.segment_in_groups::<S, 4>(simd, panel, out);
        }
    }

    /// The `V` vectors are those of `P` panels.
    #[inline(always)]
    fn in_groups<S: IntegerSimd, const V: usize, const P: usize>(
        self,
        simd: S,
        panels: [&[Quad]; P],
        mut out: [&mut [Dots]; P],
    ) {
        let mut first = 0;
        while first < self.list.len() {
            first += match self.list.len() - first {
                8.. if const { V == P } => self.group::<S, 8, V, P>(simd, panels, first, &mut out),
                1 => self.group::<S, 1, V, P>(simd, panels, first, &mut out),
                2 => self.group::<S, 2, V, P>(simd, panels, first, &mut out),
                // No single row is left over, since it has more loads than products.
                3 | 5 | 6 => self.group::<S, 3, V, P>(simd, panels, first, &mut out),
                _ => self.group::<S, 4, V, P>(simd, panels, first, &mut out),
            };
        }
    }

    /// Multiplies `R` rows of the list from `first` on, and returns `R`.
    #[inline(always)]
    fn group<S: IntegerSimd, const R: usize, const V: usize, const P: usize>(
        self,
        simd: S,
        panels: [&[Quad]; P],
        first: usize,
        out: &mut [&mut [Dots]; P],
    ) -> usize {
        let mut rows: [&[Segment]; R] = [&[]; R];
        for (row, &number) in rows.iter_mut().zip(&self.list[first..][..R]) {
            *row = &self.segments[number as usize * self.stride..][..self.stride];
        }

        let upcoming = self.upcoming.get(first..first + R).unwrap_or_default();
        let mut ahead = self.ahead;
        match upcoming.first().zip(upcoming.last()) {
            // The inner loop prefetches a panel's worth of bytes as it goes, which a burst before it would hold up.
            Some((&next, &last)) if last - next < PANEL as u32 - 2 => {
                let next_row = self.segments[next as usize * self.stride..].as_ptr();
                ahead = next_row.addr().wrapping_sub(panels[0].as_ptr().addr());
            }
            _ => {
                for at in first..first + upcoming.len() {
                    self.prefetch(at);
                }
            }
        }

        let sums = multiply::<S, R, V, P>(simd, rows, panels, Some(ahead));
        for v in 0..V {
            let out = &mut out[v / S::LINE_VECTORS][first..][..R];
            for r in 0..R {
                simd.store(&mut out[r], v % S::LINE_VECTORS, sums[r][v]);
            }
        }
        R
    }

    #[inline(always)]
    fn segment_in_groups<S: IntegerSimd, const V: usize>(
        self,
        simd: S,
        panel: &[Quad; QUADS],
        out: &mut [Dots],
    ) {
        // A copy, which the compiler keeps in registers if it fits.
        let panel: [[S::Words; V]; QUADS] = pod_read_unaligned(cast_slice(panel));
        // Additions in 16 bits take one cycle, so with the panel in registers a single row waits for nothing.
        let grouped = if const { V == 1 && S::SUMS_IN_16_BITS } { 0 } else { self.list.len() / 4 * 4 };
        self.segment_groups::<S, 4, V>(simd, cast_slice(&panel), &self.list[..grouped], out);
        self.segment_groups::<S, 1, V>(simd, cast_slice(&panel), &self.list[grouped..], &mut out[grouped..]);
    }

    #[inline(always)]
    fn segment_groups<S: IntegerSimd, const R: usize, const V: usize>(
        self,
        simd: S,
        panel: &[Quad],
        list: &[u32],
        out: &mut [Dots],
    ) {
        for (numbers, out) in list.as_chunks::<R>().0.iter().zip(out.as_chunks_mut::<R>().0) {
            let mut rows: [&[Segment]; R] = [&[]; R];
            for r in 0..R {
                rows[r] = std::slice::from_ref(&self.segments[numbers[r] as usize]);
            }
            let sums = multiply::<S, R, V, 1>(simd, rows, [panel], None);
            for r in 0..R {
                for v in 0..V {
                    simd.store(&mut out[r], v, sums[r][v]);
                }
            }
        }
    }
}

/// The inner loop. Where partial sums have 16 bits, the [quantizer](crate::coding::quantizer) makes them exact within a
/// segment.
#[inline(always)]
fn multiply<S: IntegerSimd, const R: usize, const V: usize, const P: usize>(
    simd: S,
    rows: [&[Segment]; R],
    panels: [&[Quad]; P],
    ahead: Option<usize>,
) -> [[S::Words; V]; R] {
    let segments = rows[0].len();
    let mut sums = [[simd.zero(); V]; R];
    if !S::SUMS_IN_16_BITS {
        for r in 0..R {
            sums[r] = [simd.splat(simd.bias_correction(rows[r][segments - 1].start)); V];
        }
    }

    // The last segment of a panel may be short. With one panel, both are the same.
    let last_panel = &panels[P - 1][..panels[0].len()];
    for (segment, (first, last)) in (0..segments).zip(panels[0].chunks(QUADS).zip(last_panel.chunks(QUADS))) {
        let mut partials = sums;
        let mut words: [&[S::Step]; R] = [&[]; R];
        for r in 0..R {
            words[r] = cast_slice(&rows[r][segment].quads);
            if S::SUMS_IN_16_BITS {
                partials[r] = [simd.splat(rows[r][segment].start); V];
            }
        }

        let last = &last[..first.len()];
        for step in 0..first.len().min(QUADS) / S::STEP_WORDS {
            #[expect(
                unsafe_code,
                reason = "the compiler loses that limit, and would check each row's words against it"
            )]
            // SAFETY: this is the limit of the loop.
            unsafe {
                std::hint::assert_unchecked(step < QUADS / S::STEP_WORDS);
            }
            let first = &first[step * S::STEP_WORDS..][..S::STEP_WORDS];
            let last = &last[step * S::STEP_WORDS..][..S::STEP_WORDS];
            if let Some(ahead) = ahead {
                for quad in first {
                    prefetch(quad, ahead);
                }
            }
            simd.add_step(
                &mut partials,
                words,
                step,
                #[inline(always)]
                |word, v| simd.load(&[first, last][v / S::LINE_VECTORS][word], v % S::LINE_VECTORS),
            );
        }

        for r in 0..R {
            for v in 0..V {
                sums[r][v] = simd.finish_partial(sums[r][v], partials[r][v]);
            }
        }
    }
    sums
}
