//! The filter for long rows and few centroids: a batch of rows is coded and multiplied with every panel, and all its
//! lower bounds are stored, which needs no branch.

use super::{MAX_CANDIDATES, PreparedCentroids, UNDECIDED};
use crate::coding::{BATCH, CodedRows, Coder, MAX_NORM, Multiplier, PANEL, PanelTerms, Panels, Terms};
use crate::platform::aligned::AlignedBuf;
use crate::platform::prefetch::prefetch_lines;
use crate::simd::f32x8::{Cpu, bits};
use crate::simd::{F32x16, FloatSimd, with_floats};
use crate::types::DenseView;

/// One value for each centroid of a panel.
type Lanes = [f32; PANEL];

/// Writes the nearest centroid of each row, or [`UNDECIDED`].
pub(super) fn label(nearest: &PreparedCentroids<'_>, panels: &Panels, rows: DenseView<'_>, out: &mut [u32]) {
    let level = nearest.level;
    let cpu = Cpu::of(nearest.level);
    let panel_count = panels.terms.len();
    let mut coder = Coder::new(level, &nearest.frame);
    let mut multiplier = Multiplier::new(level, panels);
    let batch = BATCH.min(out.len());
    let max_candidates = MAX_CANDIDATES.max(panel_count * PANEL / 4);
    let mut coded = CodedRows::zeroed(batch, rows.dim());
    let list = Vec::from_iter(0..batch as u32);

    // For each row the lower bounds of every panel. An odd stride spreads the rows over the sets of the cache.
    let stride = panel_count | 1;
    let lower = &mut AlignedBuf::<Lanes>::zeroed(batch * stride)[..];
    let mut candidates = vec![0; panel_count * PANEL + 1];
    let mut scratch = Vec::new();

    for (first, out) in (0..).step_by(BATCH).zip(out.chunks_mut(BATCH)) {
        for at in 0..out.len() {
            coded.set(&mut coder, at, rows.row(first + at));
        }

        // Bound the distance of each row from every centroid.
        let mut least = [[f32::INFINITY; PANEL]; BATCH];
        for (panel, lanes) in panels.terms.iter().enumerate() {
            if panel < BATCH && first + BATCH + panel < rows.rows() {
                prefetch_lines(rows.row(first + BATCH + panel));
            }
            let dots = multiplier.times(&coded, &list[..out.len()], panel, &(0..panel_count));
            with_floats!(level, |simd| bound_panel(
                simd,
                *lanes,
                &coded.terms,
                dots,
                &mut lower[panel..],
                stride,
                &mut least
            ));
        }

        // Decide among the centroids that the bounds leave.
        with_floats!(level, |simd| {
            for (at, (out, row)) in out.iter_mut().zip(&coded.terms).enumerate() {
                let lower = &lower[at * stride..][..panel_count];
                let mut len = 0;
                if row.norm <= MAX_NORM {
                    len = list_candidates(simd, nearest, panels, row, lower, &least[at], &mut candidates);
                }
                *out = match &mut candidates[..len] {
                    &mut [only] => only,
                    _ if len == 0 || len > max_candidates => UNDECIDED,
                    several => {
                        several.sort_unstable();
                        nearest.refine(cpu, rows.row(first + at), several, &mut scratch)
                    }
                };
            }
        });
    }
}

/// Writes the lower bounds of each row for one panel, `stride` apart, and updates the row's least bound in each lane.
#[inline(always)]
fn bound_panel(
    simd: impl FloatSimd,
    lanes: PanelTerms,
    rows: &[Terms],
    dots: &[[i32; PANEL]],
    lower: &mut [Lanes],
    stride: usize,
    least: &mut [Lanes],
) {
    for (at, ((row, dots), least)) in rows.iter().zip(dots).zip(least).enumerate() {
        let bounds = lanes.lower(row, dots);
        // As a plain loop this becomes a masked store, which is very slow on AMD processors.
        *least = simd.load(&bounds).min(simd.load(least)).to_array();
        lower[at * stride] = bounds;
    }
}

/// Lists and counts the centroids that may be as near as the one with the least lower bound. Only the lanes that hold
/// such a centroid are read.
#[inline(always)]
fn list_candidates(
    simd: impl FloatSimd,
    nearest: &PreparedCentroids<'_>,
    panels: &Panels,
    row: &Terms,
    lower: &[Lanes],
    least: &Lanes,
    out: &mut [u32],
) -> usize {
    let least = simd.load(least);
    let (bound, lane) = simd.least(least);
    let panel =
        (0..lower.len()).fold(0, |found, panel| if lower[panel][lane] <= bound { panel } else { found });
    let reach = panels.terms[panel].upper(nearest.frame.rounding(), row, lane, bound);

    let mut len = 0;
    for lane in bits(least.at_most(simd.splat(reach))) {
        for (panel, bounds) in lower.iter().enumerate() {
            out[len] = (panel * PANEL + lane) as u32;
            len += usize::from(bounds[lane % PANEL] <= reach);
        }
    }
    len
}
