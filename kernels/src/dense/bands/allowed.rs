//! Copies the codes of the rows that pass a filter into full panels, so that a batch reads no others.

use std::ops::Range;

use super::codes::{BAND_LINES, BLOCK, Layout, Line};
use super::encode::clear_panel;
use crate::coding::PANEL;
use crate::types::RowMask;

/// Whether a filter leaves out so many rows that a batch repays copying the others.
pub(crate) const fn is_worth_copying(allowed: usize, rows: usize) -> bool {
    allowed <= rows - rows / 4
}

/// Writes the allowed rows of some panels to the first ones of `out`, and returns those.
#[inline(always)]
pub(super) fn copy_allowed(
    layout: Layout,
    lines: &[Line],
    panels: Range<u32>,
    mask: &RowMask,
    out: &mut Vec<Line>,
) -> Range<u32> {
    let needed = layout.bases(panels.len().next_multiple_of(BLOCK) as u32);
    if out.len() < needed {
        out.resize(needed, [0; PANEL]);
    }

    let mut copied = 0;
    for from in panels {
        for (lane, &row) in lines[layout.rows(from)].iter().enumerate() {
            let row = row.cast_unsigned() as usize;
            if row >= mask.rows() || !mask.allows(row) {
                continue;
            }

            let to = (copied / PANEL) as u32;
            let to_lane = copied % PANEL;
            if to_lane == 0 {
                clear_panel(layout, to, out);
            }
            out[layout.bases(to)][to_lane] = lines[layout.bases(from)][lane];
            out[layout.rows(to)][to_lane] = lines[layout.rows(from)][lane];
            for band in 0..layout.bands {
                let source = &lines[layout.band(from, band)..][..BAND_LINES];
                for (target, source) in out[layout.band(to, band)..][..BAND_LINES].iter_mut().zip(source) {
                    target[to_lane] = source[lane];
                }
            }
            copied += 1;
        }
    }
    0..copied.div_ceil(PANEL) as u32
}
