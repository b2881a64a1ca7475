//! The rows that may still be wanted for one query, each with bounds of its key.
//!
//! A *key* grows with nearness. The int8 scan and the f64 filter use the dot product, −distance²/2, or the cosine minus 1,
//! which keeps its precision in f32 for very near rows. The f32 scan has keys of its own ([`bounds`](super::bounds)).

/// For fewer neighbours, too few rows pass the certain floor for a guess to pay.
const GUESS_FROM_K: usize = 48;

/// Up to this `k` the floor rises with every row.
const LEADERS: usize = 16;

/// A row and the bounds of its key.
#[derive(Debug, Clone, Copy)]
pub(super) struct Entry {
    pub(super) row: u32,
    pub(super) lower: f32,
    pub(super) upper: f32,
}

/// Rows whose key can reach the *floor*: the least key that a wanted row may have, as far as is known.
///
/// The floor starts at the threshold, if there is one. For the `k` nearest it rises to the k-th greatest lower bound
/// seen so far: a row below it has `k` rows strictly nearer, and a row at it is kept, so ties go to the exact order.
#[derive(Debug)]
pub(super) struct Shortlist {
    k: Option<usize>,
    floor: f32,
    entries: Vec<Entry>,
    /// For a small `k`, the greatest lower bounds of some of the entries, in descending order.
    leaders: [f32; LEADERS],
    /// The length at which the floor is raised next.
    full: usize,
    /// The length above which a more precise stage should shorten the list.
    crowded: usize,
    /// Rows that the f64 filter has read for this list.
    pub(super) reread: usize,
    /// Rows that the scan has passed for this list.
    pub(super) seen: usize,
    /// The greatest floor that was [guessed](Self::guess_floor).
    guessed: f32,
}

impl Shortlist {
    /// An empty list; `floor` is what is known by now.
    pub(super) fn new(k: Option<usize>, floor: f32) -> Self {
        let (crowded, guessed) = (first_crowded(k), f32::NEG_INFINITY);
        let (entries, leaders) = (Vec::new(), [f32::NEG_INFINITY; LEADERS]);
        let mut list = Self { k, floor, entries, leaders, full: 0, crowded, reread: 0, seen: 0, guessed };
        list.compact();
        list
    }

    /// An empty list with the same floor.
    pub(super) fn emptied(&self) -> Self {
        Self::new(self.k, self.floor)
    }

    /// Bytes of a list that is just crowded.
    pub(super) fn most_bytes(k: Option<usize>) -> usize {
        first_crowded(k).saturating_mul(size_of::<Entry>())
    }

    pub(super) const fn floor(&self) -> f32 {
        self.floor
    }

    /// Number of rows, of which some may be below the floor by now.
    pub(super) const fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn rows(&self) -> impl Iterator<Item = u32> {
        self.entries.iter().map(|entry| entry.row)
    }

    pub(super) const fn is_crowded(&self) -> bool {
        self.entries.len() > self.crowded
    }

    /// Adds a row, given bounds of its key, unless it is below the floor.
    #[inline]
    pub(super) fn offer(&mut self, row: u32, (lower, upper): (f32, f32)) {
        if below(upper, self.floor) {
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
            self.floor = self.floor.max(self.leaders[k - 1]);
        }
        if self.entries.len() >= self.full {
            self.compact();
        }
    }

    /// Takes over the rows of another part of the corpus.
    pub(super) fn merge(&mut self, other: Self) {
        self.floor = self.floor.max(other.floor);
        self.reread += other.reread;
        self.seen += other.seen;
        self.guessed = self.guessed.max(other.guessed);
        self.entries.extend(other.entries);
        self.compact();
    }

    /// A floor that the list will probably reach, if the rows seen are a fair sample of `total` rows and the last `rows`
    /// took their number past a power of two. A scan that uses it must ask [`confirms_guesses`](Self::confirms_guesses).
    ///
    /// For a large `k` the certain floor rises slowly, and most rows that pass it are dropped later. The guess allows
    /// the rows seen so far twice their share of the `k` nearest, plus four standard deviations.
    pub(super) fn guess_floor(&mut self, rows: usize, total: usize) -> Option<f32> {
        let k = self.k.filter(|&k| k >= GUESS_FROM_K)?;
        let before = self.seen - rows;
        let share = k as f64 * self.seen as f64 / total as f64;
        let rank = (2.0 * share + 4.0 * share.sqrt()) as usize + 8;
        (before.leading_zeros() > self.seen.leading_zeros() && rank < k.min(self.entries.len())).then(|| {
            self.guessed = self.guessed.max(self.nth_greatest_lower(rank));
            self.full = self.full.max(k.saturating_mul(3));
            self.guessed
        })
    }

    /// Whether the certain floor has reached every guess, so that no wanted row was skipped.
    pub(super) fn confirms_guesses(&mut self) -> bool {
        if self.floor < self.guessed {
            self.compact();
        }
        self.floor >= self.guessed
    }

    /// Removes and returns the rows that more precision might rule out: all of them, unless only a threshold decides.
    pub(super) fn take_doubtful(&mut self) -> Vec<Entry> {
        self.leaders.fill(f32::NEG_INFINITY);
        let (has_k, floor) = (self.k.is_some(), self.floor);
        let doubtful = self.entries.extract_if(.., |entry| has_k || entry.lower < floor).collect();
        self.compact();
        doubtful
    }

    /// Keeps only those doubtful rows that `wanted` returns, given all of them. This ends any number of ties.
    pub(super) fn settle(&mut self, wanted: impl FnOnce(&[u32]) -> Vec<u32>) {
        self.compact();
        let doubtful = self.take_doubtful();
        let mut kept = wanted(&doubtful.iter().map(|entry| entry.row).collect::<Vec<_>>());
        kept.sort_unstable();
        self.entries.extend(doubtful.into_iter().filter(|entry| kept.binary_search(&entry.row).is_ok()));
        self.compact();
        self.crowded = first_crowded(self.k).max(2 * self.entries.len());
    }

    /// The floor that its rows give.
    pub(super) fn into_floor(mut self) -> f32 {
        self.compact();
        self.floor
    }

    /// The rows that are left, in no particular order.
    pub(super) fn into_rows(mut self) -> Vec<u32> {
        self.compact();
        self.entries.into_iter().map(|entry| entry.row).collect()
    }

    /// Raises the floor and drops what is below it. The next time waits until the list has grown by half, so the cost
    /// for each entry stays constant however many survive.
    pub(super) fn compact(&mut self) {
        let Some(k) = self.k else {
            self.full = usize::MAX;
            return;
        };
        if k <= LEADERS {
            self.drop_below_floor();
        }
        if (1..=self.entries.len()).contains(&k) {
            self.floor = self.floor.max(self.nth_greatest_lower(k));
            self.drop_below_floor();
        }
        let len = self.entries.len().max(k);
        // While a guess keeps rows out, the certain floor is not needed.
        let growth = if self.guessed > self.floor { len.saturating_mul(2) } else { len / 2 };
        self.full = len.saturating_add(growth).saturating_add(48);
    }

    /// Raises the floor, given lower bounds for the keys of rows that are kept outside the list.
    pub(super) fn raise_floor(&mut self, lowers: impl ExactSizeIterator<Item = f32>) {
        if let Some(k) = self.k.filter(|k| (1..=lowers.len()).contains(k)) {
            // As in `offer`, a bound that overflowed says nothing.
            let known = lowers.map(|lower| if lower.is_finite() { lower } else { f32::NEG_INFINITY });
            self.floor = self.floor.max(nth_greatest(known, k));
        }
    }

    fn nth_greatest_lower(&self, n: usize) -> f32 {
        nth_greatest(self.entries.iter().map(|entry| entry.lower), n)
    }

    /// Without a branch on each entry, which could not be predicted.
    fn drop_below_floor(&mut self) {
        let (entries, mut kept) = (&mut self.entries[..], 0);
        for index in 0..entries.len() {
            let entry = entries[index];
            entries[kept] = entry;
            kept += usize::from(entry.upper >= self.floor);
        }
        self.entries.truncate(kept);
    }
}

/// `n` is from 1 to the number of values.
fn nth_greatest(values: impl Iterator<Item = f32>, n: usize) -> f32 {
    // Selection is much faster among plain integers than among entries.
    let mut values: Vec<i32> = values.map(|value| ordered(value.to_bits().cast_signed())).collect();
    let rank = values.len() - n;
    f32::from_bits(ordered(*values.select_nth_unstable(rank).1).cast_unsigned())
}

/// Maps the bits of an f32 to an integer that sorts as the number does, and back.
const fn ordered(bits: i32) -> i32 {
    bits ^ ((bits >> 31) & i32::MAX)
}

/// More rows than a scan that works well leaves.
fn first_crowded(k: Option<usize>) -> usize {
    k.unwrap_or(0).saturating_mul(8).saturating_add(512)
}

/// Whether a key of at most `upper` is certain to be below the floor. A NaN is certain of nothing.
#[inline(always)]
pub(super) fn below(upper: f32, floor: f32) -> bool {
    upper < floor
}

/// Bounds in f32 of a number within `error` of `value`. The error is first raised by more than rounding to f32 can take
/// away: a relative 2⁻²⁴, or 2⁻¹⁵⁰ among subnormals. A bound that overflows lies beyond every finite f32, as it should.
#[inline(always)]
pub(super) fn enclose(value: f64, error: f64) -> (f32, f32) {
    let error = error + (value.abs() + error) * f64::from(f32::EPSILON) + f64::from(f32::MIN_POSITIVE);
    ((value - error) as f32, (value + error) as f32)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_that_is_offered_again_counts_once() {
        let mut list = Shortlist::new(Some(2), f32::NEG_INFINITY);
        list.offer(0, (1.0, 5.0));
        list.offer(1, (0.0, 5.0));
        assert_eq!((list.floor(), list.take_doubtful().len()), (0.0, 2));
        list.offer(0, (3.0, 3.0));
        list.offer(1, (0.5, 0.5));
        assert_eq!((list.floor(), list.into_rows()), (0.5, vec![0, 1]));
    }
}
