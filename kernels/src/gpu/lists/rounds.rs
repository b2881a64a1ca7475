//! How much room a list has, and in which portions the columns come.
//!
//! After a row has met c random columns, its need is about the k-th best of them. Of (g − 1)·c further columns,
//! (g − 1)·k are expected to reach it, with a variance of g·(g − 1)·k. So a list needs little room if the columns that it
//! has met grow by a factor g between two selections.

use std::ops::Range;

use tensor_shaders::lists::TILE;

use super::table::Layout;

/// The room beyond the expected candidates: standard deviations, and a constant for those within the error bound.
const DEVIATIONS: f64 = 5.5;
const SPARE_ROOM: usize = 16;
/// The room of a list for a threshold, among few rows and among many.
const ROOM_AMONG_FEW: usize = 1_024;
const ROOM_AMONG_MANY: usize = 64;

#[derive(Debug, Clone, Copy)]
pub(super) struct Rounds {
    /// The partners that a selection keeps; `None` if the need never rises.
    pub k: Option<usize>,
    pub room: usize,
    growth: usize,
}

/// Consecutive places of one piece.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Portion {
    pub piece: usize,
    /// Counted from the start of the piece.
    pub places: Range<usize>,
}

impl Rounds {
    /// For so many rows at once. With few of them memory is plentiful, and each round adds to the latency.
    pub fn new(k: Option<usize>, rows: usize) -> Self {
        let is_few = rows <= TILE;
        let Some(k) = k else { return Self::single(if is_few { ROOM_AMONG_FEW } else { ROOM_AMONG_MANY }) };

        let growth = match k {
            ..=64 if is_few => 16,
            ..=4 => 4,
            _ => 2,
        };
        let deviation = ((growth * (growth - 1) * k) as f64).sqrt();
        let room = (growth * k + (DEVIATIONS * deviation) as usize + SPARE_ROOM).next_multiple_of(SPARE_ROOM);
        Self { k: Some(k), room, growth }
    }

    /// All columns at once, for a need that is final.
    pub const fn single(room: usize) -> Self {
        Self { k: None, room, growth: 1 }
    }

    /// The columns of each round, which are at most `most`. A list takes the whole first round.
    pub fn portions(self, layout: Layout, most: usize) -> Vec<Portion> {
        let first = 1 << self.room.ilog2();
        let mut portions = Vec::new();
        for (piece, places) in layout.pieces().enumerate() {
            let mut met = places.start;
            while met < places.end {
                let wanted = match self.k {
                    Some(_) if met == 0 => first,
                    Some(_) => met.saturating_mul(self.growth - 1),
                    None => usize::MAX,
                };
                let end = met + wanted.min(most).min(places.end - met);
                portions.push(Portion { piece, places: met - places.start..end - places.start });
                met = end;
            }
        }
        portions
    }
}
