//! 512 bit-sliced counters: plane i holds binary digit i of every count.
//!
//! Planes are added with carry-save adders (Harley–Seal), in about five logic instructions each.

use crate::simd::plane::{Logic, Plane};

/// Columns that are added in one step.
pub(super) const STEP: usize = 8;
/// The digits that the adders of a step write.
const LOW_DIGITS: usize = 3;
/// The digits that are always in use, so that loops over them are unrolled.
const FIXED_DIGITS: usize = 5;
/// In this many steps, a count carries out of the fixed digits at most once.
const STEPS_PER_CARRY: usize = (1 << FIXED_DIGITS) / STEP;
/// Most rows lack a third of the columns or more. So an early exit is first tried after this many columns for each
/// that a row may miss, plus [`EXIT_MARGIN_COLUMNS`].
const COLUMNS_PER_MISS: u32 = 3;
const EXIT_MARGIN_COLUMNS: u32 = 16;

pub(super) struct SlicedCounts {
    digits: [Plane; u32::BITS as usize],
    /// Digits in use: at least [`FIXED_DIGITS`] after a count.
    len: usize,
}

/// Adds two planes to `sum`, and returns the carry.
#[inline(always)]
fn full_add(logic: impl Logic, sum: &mut Plane, a: Plane, b: Plane) -> Plane {
    let odd = logic.xor(a, b);
    let carry = logic.or(logic.and(a, b), logic.and(odd, *sum));
    *sum = logic.xor(odd, *sum);
    carry
}

/// Adds one plane to some digits, and returns the carry.
#[inline(always)]
fn increment(logic: impl Logic, digits: &mut [Plane], mut carry: Plane) -> Plane {
    for digit in digits {
        (*digit, carry) = (logic.xor(*digit, carry), logic.and(*digit, carry));
    }
    carry
}

/// Adds the planes of eight columns to the three lowest digits, and returns the carry.
#[inline(always)]
fn add_eight<'p>(
    logic: impl Logic,
    [ones, twos, fours]: &mut [Plane; LOW_DIGITS],
    columns: &[u32; STEP],
    plane: impl Fn(u32) -> &'p Plane,
) -> Plane {
    let mut planes = [&Plane::ZERO; STEP];
    for (found, &column) in planes.iter_mut().zip(columns) {
        *found = plane(column);
    }

    let a = full_add(logic, ones, *planes[0], *planes[1]);
    let b = full_add(logic, ones, *planes[2], *planes[3]);
    let first = full_add(logic, twos, a, b);
    let a = full_add(logic, ones, *planes[4], *planes[5]);
    let b = full_add(logic, ones, *planes[6], *planes[7]);
    let second = full_add(logic, twos, a, b);
    full_add(logic, fours, first, second)
}

/// Continues a comparison with the next digits of the counts and of `least`, which it shifts out.
#[inline(always)]
fn compare(logic: impl Logic, digits: &[Plane], least: &mut u32, mut at_least: Plane) -> Plane {
    static IS_ZERO: [Plane; 2] = [Plane::FULL, Plane::ZERO];
    for &digit in digits {
        let either = logic.and(logic.or(digit, at_least), IS_ZERO[*least as usize & 1]);
        at_least = logic.or(logic.and(digit, at_least), either);
        *least >>= 1;
    }
    at_least
}

impl SlicedCounts {
    pub(super) const fn new() -> Self {
        Self { digits: [Plane::ZERO; _], len: 0 }
    }

    /// Counts for each row how many of the columns it has, and returns the rows that have `needed` or more. If there
    /// are none, it may stop early.
    #[inline(always)]
    pub(super) fn count<'p>(
        &mut self,
        logic: impl Logic,
        columns: &[[u32; STEP]],
        plane: impl Fn(u32) -> &'p Plane + Copy,
        needed: u32,
    ) -> Plane {
        let Some(may_miss) = ((STEP * columns.len()) as u32).checked_sub(needed) else { return Plane::ZERO };

        let mut low = [Plane::ZERO; LOW_DIGITS];
        let mut middle = [Plane::ZERO; FIXED_DIGITS - LOW_DIGITS];
        let mut done = 0;
        self.len = FIXED_DIGITS;
        for steps in columns.chunks(STEPS_PER_CARRY) {
            let mut carry = Plane::ZERO;
            for step in steps {
                let eights = add_eight(logic, &mut low, step, plane);
                carry = logic.or(carry, increment(logic, &mut middle, eights));
            }
            done += (STEP * steps.len()) as u32;
            self.digits[self.len] = increment(logic, &mut self.digits[FIXED_DIGITS..self.len], carry);
            self.len += (done >> self.len) as usize;

            // The last step always gets here.
            if done >= (COLUMNS_PER_MISS * may_miss + EXIT_MARGIN_COLUMNS).min(needed + may_miss) {
                self.digits[..LOW_DIGITS].copy_from_slice(&low);
                self.digits[LOW_DIGITS..FIXED_DIGITS].copy_from_slice(&middle);
                let found = self.at_least(logic, done - may_miss);
                if done == needed + may_miss || found.is_zero() {
                    return found;
                }
            }
        }

        // There are no columns, and none are needed.
        self.digits[..FIXED_DIGITS].fill(Plane::ZERO);
        Plane::FULL
    }

    /// The rows whose count is `least` or more.
    #[inline(always)]
    pub(super) fn at_least(&self, logic: impl Logic, mut least: u32) -> Plane {
        let (low, high) = self.digits[..self.len].split_at(FIXED_DIGITS);
        let found = compare(logic, low, &mut least, Plane::FULL);
        let found = compare(logic, high, &mut least, found);
        if least == 0 { found } else { Plane::ZERO }
    }

    /// The k-th greatest count, for k ≤ 512.
    #[inline(always)]
    pub(super) fn kth_greatest(&self, logic: impl Logic, k: usize) -> u32 {
        let mut kth = 0;
        let mut above = 0;
        let mut equal = Plane::FULL;
        for &digit in self.digits[..self.len].iter().rev() {
            let set = logic.and(equal, digit);
            let reaching = above + set.count_ones();
            (kth, above, equal) = if reaching >= k {
                (2 * kth + 1, above, set)
            } else {
                (2 * kth, reaching, logic.xor(equal, set))
            };
        }
        kth
    }

    /// The count of the row at this bit of the planes.
    #[inline(always)]
    pub(super) fn of(&self, word: usize, bit: u32) -> u32 {
        self.digits[..self.len].iter().rfold(0, |count, digit| 2 * count + (digit.0[word] >> bit & 1) as u32)
    }
}
