//! A sparse accumulator: one f64 sum for each row of a corpus, cleared in time proportional to the rows touched.

/// Marks an untouched row. Adding non-zero terms never gives −0: terms that cancel give +0.
const UNTOUCHED: f64 = -0.0;

pub(super) struct Accumulator {
    sums: Vec<f64>,
    /// The first `count` are the touched rows. One spare slot lets `add` write before it knows whether a row is new.
    touched: Vec<u32>,
    count: usize,
}

impl Accumulator {
    pub(super) fn new(rows: usize) -> Self {
        Self { sums: vec![UNTOUCHED; rows], touched: vec![0; rows + 1], count: 0 }
    }

    /// Adds a non-zero term to each of some rows.
    pub(super) fn add(&mut self, terms: impl Iterator<Item = (u32, f64)>) {
        let (sums, touched, mut count) = (&mut self.sums[..], &mut self.touched[..], self.count);
        for (row, term) in terms {
            let sum = &mut sums[row as usize];
            // No branch: whether a row is new is unpredictable.
            touched[count] = row;
            count += usize::from(sum.to_bits() == UNTOUCHED.to_bits());
            *sum += term;
        }
        self.count = count;
    }

    pub(super) fn is_touched(&self, row: u32) -> bool {
        self.sums[row as usize].to_bits() != UNTOUCHED.to_bits()
    }

    /// The touched rows with their sums.
    pub(super) fn sums(&self) -> impl Iterator<Item = (u32, f64)> {
        self.touched[..self.count].iter().map(|&row| (row, self.sums[row as usize]))
    }

    pub(super) fn clear(&mut self) {
        for &row in &self.touched[..self.count] {
            self.sums[row as usize] = UNTOUCHED;
        }
        self.count = 0;
    }
}
