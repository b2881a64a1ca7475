//! Codes that are taken out of their panels, so that rows which move to other panels need not be coded again.

use std::sync::Arc;

use super::codes::{BAND_LINES, Codes, Layout, Line};
use super::{Members, Projection};
use crate::coding::PANEL;

const UNKNOWN: u32 = u32::MAX;

/// The codes of some rows. Each belongs to the row's list and to the projection.
#[derive(Debug)]
pub(crate) struct KnownCodes {
    pub(crate) projection: Arc<Projection>,
    /// The rows in the order of their old panels, in which similar ones lie together.
    rows: Vec<u32>,
    /// For each of them, its base word and the words of its bands.
    words: Vec<i32>,
    /// For every row, its position among those, or [`UNKNOWN`].
    positions: Vec<u32>,
}

impl KnownCodes {
    /// None of this many rows.
    pub(crate) fn new(projection: Arc<Projection>, rows: usize) -> Self {
        Self { projection, rows: Vec::new(), words: Vec::new(), positions: vec![UNKNOWN; rows] }
    }

    fn layout(&self) -> Layout {
        Layout::of(self.projection.dim)
    }

    fn stride(&self) -> usize {
        1 + BAND_LINES * self.layout().bands
    }

    /// Adds the rows of some panels, if they have this projection. `moved` has each one's new number, if it has one.
    pub(crate) fn add_panels(&mut self, codes: &Codes, members: &Members, moved: &[Option<u32>]) {
        if !Arc::ptr_eq(&codes.projection, &self.projection) {
            return;
        }

        let layout = self.layout();
        let lines = codes.lines();
        for panel in 0..members.panels() {
            for lane in 0..PANEL {
                // A lane without a row has −1.
                let old = lines[layout.rows(panel)][lane].cast_unsigned();
                let Some(&Some(row)) = moved.get(old as usize) else { continue };
                self.push_row(row);
                self.words.push(lines[layout.bases(panel)][lane]);
                for band in 0..layout.bands {
                    self.words.extend(
                        lines[layout.band(panel, band)..][..BAND_LINES].iter().map(|line| line[lane]),
                    );
                }
            }
        }
    }

    /// The same for codes that have been taken out already.
    pub(crate) fn add_known(&mut self, other: &Self, moved: &[Option<u32>]) {
        if !Arc::ptr_eq(&other.projection, &self.projection) {
            return;
        }

        for (&old, words) in other.rows.iter().zip(other.words.chunks_exact(self.stride())) {
            if let Some(row) = moved[old as usize] {
                self.push_row(row);
                self.words.extend(words);
            }
        }
    }

    fn push_row(&mut self, row: u32) {
        self.positions[row as usize] = self.rows.len() as u32;
        self.rows.push(row);
    }

    /// Divides some rows into the known ones, in their old order, and the others.
    pub(super) fn split(&self, rows: &[u32]) -> (Vec<u32>, Vec<u32>) {
        let position = |&row: &u32| self.positions[row as usize];
        let (mut known, others): (Vec<u32>, Vec<u32>) = rows.iter().partition(|row| position(row) != UNKNOWN);
        known.sort_unstable_by_key(position);
        (known, others)
    }

    /// Writes a known row to a lane of a panel.
    pub(super) fn write(&self, row: u32, panel: u32, lane: usize, out: &mut [Line]) {
        let layout = self.layout();
        let words = &self.words[self.positions[row as usize] as usize * self.stride()..][..self.stride()];
        out[layout.bases(panel)][lane] = words[0];
        out[layout.rows(panel)][lane] = row.cast_signed();
        for (band, words) in words[1..].as_chunks::<BAND_LINES>().0.iter().enumerate() {
            for (line, &word) in out[layout.band(panel, band)..].iter_mut().zip(words) {
                line[lane] = word;
            }
        }
    }
}
