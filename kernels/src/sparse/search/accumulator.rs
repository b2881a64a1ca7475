//! A sparse accumulator: one i32 sum for each row of a corpus, cleared in time proportional to the rows touched.

/// Marks an untouched row. No sum comes near it: see [`bounds`](super::bounds).
const UNTOUCHED: i32 = i32::MIN;

pub(super) struct Accumulator {
    sums: Vec<i32>,
    /// The first `count` are the touched rows. One spare slot lets `add` write before it knows whether a row is new.
    touched: Vec<u32>,
    count: usize,
}

impl Accumulator {
    pub(super) fn new(rows: usize) -> Self {
        Self { sums: vec![UNTOUCHED; rows], touched: vec![0; rows + 1], count: 0 }
    }

    /// Adds a term to each of some rows.
    #[inline]
    pub(super) fn add(&mut self, terms: impl Iterator<Item = (u32, i32)>) {
        let sums = &mut self.sums[..];
        let touched = &mut self.touched[..];
        let mut count = self.count;
        for (row, term) in terms {
            let sum = &mut sums[row as usize];
            // No branch: whether a row is new is unpredictable.
            let is_new = *sum == UNTOUCHED;
            touched[count] = row;
            count += usize::from(is_new);
            *sum = (*sum ^ (i32::from(is_new) << 31)).wrapping_add(term);
        }
        self.count = count;
    }

    pub(super) fn is_touched(&self, row: u32) -> bool {
        self.sums[row as usize] != UNTOUCHED
    }

    /// The touched rows with their sums.
    #[inline]
    pub(super) fn sums(&self) -> impl Iterator<Item = (u32, i32)> {
        let sums = &self.sums[..];
        self.touched[..self.count].iter().map(move |&row| (row, sums[row as usize]))
    }

    pub(super) fn clear(&mut self) {
        let sums = &mut self.sums[..];
        for &row in &self.touched[..self.count] {
            sums[row as usize] = UNTOUCHED;
        }
        self.count = 0;
    }
}
