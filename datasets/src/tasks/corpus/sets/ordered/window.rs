//! Counts in how many posting lists each slot of a range occurs.

use std::ops::Range;

/// A binary search costs about as much as counting so many postings.
const POSTINGS_PER_SEARCH: usize = 16;

pub(super) struct Window {
    slots: Range<u32>,
    /// For each slot of the range; 0 unless it is open.
    counts: Vec<u32>,
    /// Begins with the open slots: those that were met, and are not ruled out yet.
    met: Vec<u32>,
    open: usize,
    #[cfg(test)]
    pub steps: usize,
}

impl Window {
    pub(super) fn new(width: usize) -> Self {
        Self {
            slots: 0..0,
            counts: vec![0; width],
            met: vec![0; width + 1],
            open: 0,
            #[cfg(test)]
            steps: 0,
        }
    }

    pub(super) fn move_to(&mut self, slots: Range<u32>) {
        self.retain(|_, _| false);
        self.slots = slots;
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.open == 0
    }

    /// Counts and opens the slots of a list that has none before the window. Returns those after the window.
    #[inline]
    pub(super) fn count_all<'a>(&mut self, list: &'a [u32]) -> &'a [u32] {
        let start = self.slots.start;
        let counts = &mut self.counts[..self.slots.len()];
        let met = self.met.as_mut_slice();
        let mut open = self.open;
        let mut taken = 0;
        for &slot in list {
            let Some(count) = counts.get_mut((slot - start) as usize) else { break };
            met[open] = slot;
            open += usize::from(*count == 0);
            *count += 1;
            taken += 1;
        }
        self.open = open;

        #[cfg(test)]
        {
            self.steps += taken;
        }
        &list[taken..]
    }

    /// Counts only the open slots of a list, in a time that their number bounds.
    pub(super) fn count_open(&mut self, list: &[u32]) {
        let Range { start, end } = self.slots;
        let list = &list[list.partition_point(|&slot| slot < start)..];

        if list.get(POSTINGS_PER_SEARCH * self.open).is_some_and(|&slot| slot < end) {
            for slot in &self.met[..self.open] {
                self.counts[(slot - start) as usize] += u32::from(list.binary_search(slot).is_ok());
            }
        } else {
            for slot in list.iter().take_while(|&&slot| slot < end) {
                let count = &mut self.counts[(slot - start) as usize];
                *count += u32::from(*count > 0);
            }
        }
    }

    /// Leaves those slots open for which `keep(slot, count)` holds.
    #[inline]
    pub(super) fn retain(&mut self, keep: impl Fn(u32, u32) -> bool) {
        let mut open = 0;
        for place in 0..self.open {
            let slot = self.met[place];
            let count = &mut self.counts[(slot - self.slots.start) as usize];
            if keep(slot, *count) {
                self.met[open] = slot;
                open += 1;
            } else {
                *count = 0;
            }
        }
        self.open = open;
    }

    pub(super) fn sorted_open_slots(&mut self) -> &[u32] {
        let open = &mut self.met[..self.open];
        open.sort_unstable();
        open
    }
}
