//! The distances within a group. Each pair is multiplied once and then mirrored, so that a member finds all its
//! distances in one row, and its list is visited only once.

use crate::approximate::codes::Codes;
use crate::approximate::panels::{INFINITE, Lanes, Line, Panels, Tile, first_lines};
use crate::coding::PANEL;
use crate::simd::LaneSimd;

/// Different points that are compared with each other.
#[derive(Clone, Copy)]
pub(super) struct Group<'a> {
    pub(super) members: &'a [u32],
    /// So many of the first members are new. The others have met before.
    pub(super) new: usize,
}

impl Group<'_> {
    const fn panels(self) -> usize {
        self.members.len().div_ceil(PANEL)
    }

    const fn new_panels(self) -> usize {
        self.new.div_ceil(PANEL)
    }

    /// The tiles that are multiplied: each panel with the new ones up to itself.
    pub(super) const fn tiles(self) -> usize {
        let new = self.new_panels();
        new * (new + 1) / 2 + new * (self.panels() - new)
    }
}

#[derive(Default)]
pub(super) struct Matrix {
    panels: Panels,
    lanes: Lanes,
    tile: Tile,
    lines: Vec<Line>,
}

impl Matrix {
    /// Computes the rows of a group. It calls `meanwhile`, which must be `#[inline(always)]`, before each tile.
    #[inline(always)]
    pub(super) fn fill<S: LaneSimd>(
        &mut self,
        simd: S,
        codes: &Codes,
        group: Group<'_>,
        mut meanwhile: impl FnMut(),
    ) {
        let width = width_of(group);
        let lines = first_lines(&mut self.lines, group.panels() * PANEL * width);
        self.panels.load(simd, codes, group.members);

        for column in 0..group.new_panels() {
            self.lanes.load(simd, self.panels.panel(column));
            for panel in column..group.panels() {
                meanwhile();
                self.lanes.distances(simd, self.panels.panel(panel), &mut self.tile);

                let below = &mut lines[panel * PANEL * width + column..];
                for (row, line) in self.tile.iter().enumerate() {
                    below[row * width] = *line;
                }
                if panel == column {
                    for row in 0..PANEL {
                        below[row * width].0[row] = INFINITE;
                    }
                } else {
                    mirror(simd, &self.tile, &mut lines[column * PANEL * width + panel..], width);
                }
            }
        }
    }

    /// The distances of a member from the first members, as far as it has not met them. That from itself is infinite.
    #[inline(always)]
    pub(super) fn row(&self, group: Group<'_>, member: usize) -> &[Line] {
        let len = if member / PANEL < group.new_panels() { group.panels() } else { group.new_panels() };
        &self.lines[member * width_of(group)..][..len]
    }
}

/// The lines of a row. With an odd number, the rows of a tile fall into different sets of the cache.
const fn width_of(group: Group<'_>) -> usize {
    group.panels() | 1
}

/// Writes the columns of a tile to lines that are `width` apart.
#[inline(always)]
fn mirror<S: LaneSimd>(simd: S, tile: &Tile, out: &mut [Line], width: usize) {
    for quad in 0..PANEL / 4 {
        for v in 0..S::LINE_VECTORS {
            let columns = simd.transpose(
                #[inline(always)]
                |lane| tile[v * S::LANES + lane].0.as_chunks().0[quad],
            );
            for (at, &column) in columns.iter().enumerate() {
                simd.store(&mut out[(4 * quad + at) * width].0, v, column);
            }
        }
    }
}
