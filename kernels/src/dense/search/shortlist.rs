//! The remaining candidates of one query, each with lower and upper bounds on its key.
//!
//! A *key* grows with nearness. It is the dot product, −distance²/2, or the cosine minus 1, which keeps its precision
//! in f32 for very near rows. The first two are multiplied by the search's
//! [`key_scale`](super::DenseSearch::key_scale). Only the [f32 scan](super::float) has keys of its own.

/// Up to this `k` the cutoff rises with every row.
const LEADERS: usize = 16;
/// The fewest entries that are added between two compactions.
const MIN_GROWTH: usize = 48;

/// A row and the bounds of its key.
#[derive(Debug, Clone, Copy)]
struct Entry {
    row: u32,
    lower: f32,
    upper: f32,
}

/// Rows whose key can reach the *cutoff*: the least key that a wanted row may have, as far as is known.
///
/// The cutoff starts at the threshold, if there is one. For the `k` nearest it rises to the k-th greatest lower bound
/// seen so far: a row below it has `k` rows strictly nearer, and a row at it is kept, so ties go to the exact order.
#[derive(Debug)]
pub(crate) struct Shortlist {
    k: Option<usize>,
    cutoff: f32,
    entries: Vec<Entry>,
    /// For a small `k`, the greatest lower bounds of some of the entries, in descending order.
    leaders: [f32; LEADERS],
    /// The length at which the cutoff is raised next.
    full: usize,
    /// The length above which a more precise stage should shorten the list.
    crowded: usize,
}

impl Shortlist {
    /// An empty list; `cutoff` is what is known by now.
    pub(crate) fn new(k: Option<usize>, cutoff: f32) -> Self {
        let entries = Vec::new();
        let leaders = [f32::NEG_INFINITY; LEADERS];
        let mut list = Self { k, cutoff, entries, leaders, full: 0, crowded: crowded_len(k) };
        list.compact();
        list
    }

    /// Lets the list grow to this length before it is crowded, if its cutoff can still rise.
    pub(crate) fn with_room_for(self, len: usize) -> Self {
        if self.k.is_some() { Self { crowded: self.crowded.max(len), ..self } } else { self }
    }

    /// An empty list for other rows, with what this one knows of the cutoff.
    pub(crate) fn fork(&self) -> Self {
        Self { leaders: self.leaders, ..Self::new(self.k, self.cutoff) }
    }

    pub(crate) const fn cutoff(&self) -> f32 {
        self.cutoff
    }

    pub(crate) const fn is_crowded(&self) -> bool {
        self.entries.len() > self.crowded
    }

    /// Adds a row, given bounds of its key, unless it is below the cutoff.
    #[inline]
    pub(crate) fn offer(&mut self, row: u32, (lower, upper): (f32, f32)) {
        if below(upper, self.cutoff) {
            return;
        }

        let known = lower.is_finite() && upper.is_finite();
        let (lower, upper) = if known { (lower, upper) } else { (f32::NEG_INFINITY, f32::INFINITY) };
        self.entries.push(Entry { row, lower, upper });

        if let Some(k @ 1..=LEADERS) = self.k {
            // An insertion without a branch. `min` and `max` would take further instructions for NaN.
            let old = self.leaders;
            for (at, leader) in self.leaders.iter_mut().enumerate() {
                let before = if at == 0 { f32::INFINITY } else { old[at - 1] };
                let entered = if before < lower { before } else { lower };
                *leader = if old[at] > entered { old[at] } else { entered };
            }
            self.cutoff = self.cutoff.max(self.leaders[k - 1]);
        }

        if self.entries.len() >= self.full {
            self.compact();
        }
    }

    /// Of the rows that may not be wanted, keeps only those that `wanted` returns. This ends any number of ties.
    pub(crate) fn settle(&mut self, wanted: impl FnOnce(Vec<u32>) -> Vec<u32>) {
        self.compact();
        let has_k = self.k.is_some();
        let cutoff = self.cutoff;
        let is_doubtful = |entry: &Entry| has_k || entry.lower < cutoff;

        let doubtful = self.entries.iter().filter(|entry| is_doubtful(entry));
        let mut kept = wanted(doubtful.map(|entry| entry.row).collect());
        kept.sort_unstable();
        self.entries.retain(|entry| !is_doubtful(entry) || kept.binary_search(&entry.row).is_ok());
        self.crowded = self.crowded.max(2 * self.entries.len());
    }

    /// The rows that are left, in no particular order.
    pub(crate) fn into_rows(mut self) -> Vec<u32> {
        self.compact();
        self.entries.into_iter().map(|entry| entry.row).collect()
    }

    /// Raises the cutoff and drops what is below it. The next time waits until the list has grown by half, so the cost
    /// for each entry stays constant however many survive.
    fn compact(&mut self) {
        let Some(k) = self.k else {
            self.full = usize::MAX;
            return;
        };

        self.drop_below_cutoff();
        if (1..self.entries.len()).contains(&k) {
            self.cutoff = self.cutoff.max(nth_greatest(self.entries.iter().map(|entry| entry.lower), k));
            self.drop_below_cutoff();
        }

        let len = self.entries.len().max(k);
        self.full = len.saturating_add(len / 2).saturating_add(MIN_GROWTH);
    }

    /// Without a branch on each entry, which could not be predicted.
    fn drop_below_cutoff(&mut self) {
        let entries = &mut self.entries[..];
        let mut kept = 0;
        for index in 0..entries.len() {
            let entry = entries[index];
            entries[kept] = entry;
            kept += usize::from(entry.upper >= self.cutoff);
        }
        self.entries.truncate(kept);
    }
}

/// Joins the lists that several threads have made of different rows, query by query.
pub(crate) fn merge(mut shares: Vec<Vec<Shortlist>>) -> Vec<Shortlist> {
    let mut lists = shares.pop().unwrap_or_default();
    for share in shares {
        for (list, other) in lists.iter_mut().zip(share) {
            list.cutoff = list.cutoff.max(other.cutoff);
            list.entries.extend(other.entries);
        }
    }
    lists
}

/// `n` is from 1 to the number of values.
pub(crate) fn nth_greatest(values: impl Iterator<Item = f32>, n: usize) -> f32 {
    // Selection is much faster among plain integers than among entries.
    let mut values: Vec<i32> = values.map(|value| ordered(value.to_bits().cast_signed())).collect();
    let rank = values.len() - n;
    let (_, nth, _) = values.select_nth_unstable(rank);
    f32::from_bits(ordered(*nth).cast_unsigned())
}

/// Maps the bits of an f32 to an integer that sorts as the number does, and back.
pub(super) const fn ordered(bits: i32) -> i32 {
    bits ^ ((bits >> 31) & i32::MAX)
}

/// More rows than a scan that works well leaves.
pub(crate) fn crowded_len(k: Option<usize>) -> usize {
    k.unwrap_or(0).saturating_mul(8).saturating_add(512)
}

/// Whether a key of at most `upper` is certain to be below the cutoff. A NaN is certain of nothing.
#[inline(always)]
pub(crate) fn below(upper: f32, cutoff: f32) -> bool {
    upper < cutoff
}

/// Bounds in f32 of a number within `error` of `value`. The error is first raised by more than rounding to f32 can take
/// away: a relative 2⁻²⁴, or 2⁻¹⁵⁰ among subnormals. A bound that overflows lies beyond every finite f32, as it should.
#[inline(always)]
pub(crate) fn enclose(value: f64, error: f64) -> (f32, f32) {
    let error = error + (value.abs() + error) * f64::from(f32::EPSILON) + f64::from(f32::MIN_POSITIVE);
    ((value - error) as f32, (value + error) as f32)
}
