//! The lists of some rows, as the host has read and checked them.

use std::ops::Range;
use std::sync::Arc;

use rayon::prelude::*;
use tensor_shaders::lists::{Candidate, Head, UNREACHABLE};

use super::space::{OUTLIER, PackedRow, Space, tolerance};
use crate::gpu::device::fault::Fault;
use crate::types::RowMask;

/// Lists that one task checks, at least.
const TASK_LISTS: usize = 256;

/// A row that asks for partners.
#[derive(Debug, Clone, Copy)]
pub(in crate::gpu) struct Asked {
    pub row: u32,
    /// The least [key](super::key_of) that it wants.
    pub floor: f64,
    /// It wants no lower row.
    pub first_partner: u32,
    /// How many candidates it has, at least. 0 before its first scan.
    pub count: usize,
}

impl Asked {
    /// A row that may find any other.
    pub const fn new(row: usize, floor: f64) -> Self {
        Self { row: row as u32, floor, first_partner: 0, count: 0 }
    }
}

/// All rows that one row may want.
#[derive(Debug)]
pub(in crate::gpu) struct List {
    pub row: u32,
    /// Ascending.
    candidates: Vec<Candidate>,
    packed: PackedRow,
}

impl List {
    /// The partners, ascending.
    pub fn partners(&self) -> impl ExactSizeIterator<Item = u32> + Clone {
        self.candidates.iter().map(|candidate| candidate.row)
    }

    /// Checks the device's product for a partner against the key that the CPU has computed. An outlier has none.
    pub fn check_key(&self, space: &Space, partner: u32, key: f64) -> Result<(), Fault> {
        let is_within_bounds = |at: usize| {
            let Candidate { upper, width, .. } = self.candidates[at];
            if width == OUTLIER.width {
                return true;
            }
            let lower = f64::from(upper) - f64::from(width) - f64::from(self.packed.terms.width);
            let [least, most] = [lower, upper.into()].map(|value| space.key(self.packed, value));
            least - tolerance(least) <= key && key <= most + tolerance(most)
        };
        match self.candidates.binary_search_by_key(&partner, |candidate| candidate.row) {
            Ok(at) if is_within_bounds(at) => Ok(()),
            _ => Err(Fault::Mismatch("a product outside its bounds")),
        }
    }
}

/// What became of the rows of one scan. Each of the three keeps the order in which they asked.
#[derive(Debug, Default)]
pub(in crate::gpu) struct Batch {
    pub lists: Vec<List>,
    /// Rows whose lists had too little room, with the floor that they had reached.
    pub overflowed: Vec<Asked>,
    /// Rows that are left to the CPU.
    pub unlisted: Vec<u32>,
}

/// What the lists of one scan must be consistent with.
pub(super) struct Expected<'a> {
    pub space: Arc<Space>,
    /// For each list its row, unless it belongs to padding.
    pub owners: Vec<Option<(Asked, PackedRow)>>,
    pub first_state: usize,
    pub room: usize,
    pub partners: usize,
    pub only: Option<&'a RowMask>,
}

enum Outcome {
    Listed(List),
    Overflowed(Asked),
    Unlisted(u32),
}

impl Expected<'_> {
    /// Checks and sorts what the device has gathered.
    pub fn batch(&self, heads: &[Head], gathered: &[Candidate]) -> Result<Batch, Fault> {
        let lists = (&self.owners, heads).into_par_iter().with_min_len(TASK_LISTS).enumerate();
        let outcomes: Vec<_> = lists
            .filter_map(|(list, (owner, head))| {
                owner.map(|(asked, packed)| self.outcome(list, asked, packed, head, gathered))
            })
            .collect();

        let mut batch = Batch::default();
        for outcome in outcomes {
            match outcome? {
                Outcome::Listed(list) => batch.lists.push(list),
                Outcome::Overflowed(asked) => batch.overflowed.push(asked),
                Outcome::Unlisted(row) => batch.unlisted.push(row),
            }
        }
        Ok(batch)
    }

    fn outcome(
        &self,
        list: usize,
        asked: Asked,
        packed: PackedRow,
        head: &Head,
        gathered: &[Candidate],
    ) -> Result<Outcome, Fault> {
        let count = head.count as usize;
        let copied: Range<usize> =
            if count <= self.room { head.start as usize..head.start as usize + count } else { 0..0 };
        let state = (self.first_state + list) as u32;
        let is_intact =
            |candidates: &&[Candidate]| head.checksum == head.expected_checksum(state, candidates);
        let Some(candidates) = gathered.get(copied).filter(is_intact) else {
            return Err(Fault::Mismatch("the checksum of a list"));
        };

        if head.need == UNREACHABLE {
            return Ok(Outcome::Unlisted(asked.row));
        }
        if count > self.room {
            let floor = self.space.key(packed, head.need.into());
            return Ok(Outcome::Overflowed(Asked { floor: floor - tolerance(floor), count, ..asked }));
        }

        let mut candidates = candidates.to_vec();
        candidates.sort_unstable_by_key(|candidate| candidate.row);
        let is_possible = |&Candidate { row, .. }: &Candidate| {
            let exists = (asked.first_partner as usize..self.partners).contains(&(row as usize));
            exists && self.only.is_none_or(|mask| mask.allows(row as usize))
        };
        if !candidates.iter().all(is_possible) || !candidates.is_sorted_by(|a, b| a.row < b.row) {
            return Err(Fault::Mismatch("a candidate out of range"));
        }
        Ok(Outcome::Listed(List { row: asked.row, candidates, packed }))
    }
}
