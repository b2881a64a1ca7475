//! A Jaccard threshold in integers, and the bounds of the prefix filter that follow from it.
//!
//! Sets of the sizes x ≥ y reach the threshold t if they share at least t(x + y)/(1 + t) columns. That is at least tx,
//! and at least 2ty/(1 + t). With the columns of all sets in one order, the first shared column therefore lies in the
//! *prefix* of both sets, and in the shorter *core* of the smaller one. These are PPJoin's probing and indexing prefixes.

use tensor_kernels::Threshold;

/// The most columns in a set. It keeps all products here within 64 bits.
pub(super) const MAX_SIZE: usize = 1 << 30;
const MAX_UNION: u64 = 2 * MAX_SIZE as u64;

#[derive(Debug, Clone, Copy)]
struct Fraction {
    numerator: u64,
    denominator: u64,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Jaccard {
    /// The least score that two sets can have and that reaches the threshold.
    least: Fraction,
}

impl Jaccard {
    /// A threshold outside 0 to 1 counts as the nearer of these.
    pub(crate) fn new(threshold: Threshold) -> Self {
        Self { least: least_score(threshold) }
    }

    /// Whether two sets are a pair if they share this many elements, and their sizes add up to `sizes`.
    #[inline]
    pub(crate) fn is_reached(self, shared: u32, sizes: u32) -> bool {
        let Fraction { numerator, denominator } = self.least;
        u64::from(shared) * (numerator + denominator) >= u64::from(sizes) * numerator
    }

    /// The least `shared` for which the threshold [is reached](Self::is_reached).
    pub(super) fn least_shared(self, sizes: u32) -> u32 {
        let Fraction { numerator, denominator } = self.least;
        (u64::from(sizes) * numerator).div_ceil(numerator + denominator) as u32
    }

    /// The most columns in which a set can differ from a partner, which is then its largest superset.
    pub(super) fn max_difference(self, size: u32) -> u32 {
        let Fraction { numerator, denominator } = self.least;
        u32::try_from(u64::from(size) * (denominator - numerator) / numerator).unwrap_or(u32::MAX)
    }

    /// The shape of a set that is not empty.
    pub(super) fn shape(self, size: u32) -> Shape {
        let Fraction { numerator, denominator } = self.least;
        let smallest_partner = (u64::from(size) * numerator).div_ceil(denominator) as u32;
        Shape { size, after_prefix: smallest_partner - 1, after_core: self.least_shared(2 * size) - 1 }
    }

    /// Whether two sets can be a pair if their prefixes share at most `count` columns.
    ///
    /// Any other shared column lies after the prefix that ends first in the order of columns.
    #[inline]
    pub(super) fn prefixes_allow(self, count: u32, a: Shape, b: Shape) -> bool {
        self.allows(count + a.after_prefix.max(b.after_prefix), a, b)
    }

    /// The least `count` that [`prefixes_allow`](Self::prefixes_allow) for a set `a` and any of a range of sizes.
    pub(super) fn least_shared_in_prefixes(self, a: Shape, min_size: u32, max_size: u32) -> u32 {
        let after_prefix = a.after_prefix.max(self.shape(max_size).after_prefix);
        self.least_shared(a.size + min_size).saturating_sub(after_prefix)
    }

    /// As [`prefixes_allow`](Self::prefixes_allow), for a `count` that may lack the columns that are in neither core.
    ///
    /// It is still complete up to the end of the smaller set's core or of the larger set's prefix.
    #[inline]
    pub(super) fn cores_allow(self, count: u32, a: Shape, b: Shape) -> bool {
        let after_core = a.after_core.min(b.after_core);
        let after_prefix = a.after_prefix.max(b.after_prefix);
        self.allows(count + after_core.max(after_prefix), a, b)
    }

    #[inline]
    fn allows(self, most_shared: u32, a: Shape, b: Shape) -> bool {
        self.is_reached(most_shared.min(a.size).min(b.size), a.size + b.size)
    }

    /// An upper bound on the length of all prefixes together.
    pub(super) fn prefix_entries(self, rows: u32, columns: u64) -> u64 {
        let threshold = self.least.numerator as f64 / self.least.denominator as f64;
        u64::from(rows) + (columns as f64 * (1.0 - threshold)) as u64
    }
}

/// The size of a set, and how many columns follow its prefix and its core. Both grow with the size.
#[derive(Debug, Clone, Copy)]
pub(super) struct Shape {
    pub size: u32,
    pub after_prefix: u32,
    pub after_core: u32,
}

/// Descends the Stern–Brocot tree until no possible score lies between a fraction below the threshold and one that
/// reaches it.
fn least_score(threshold: Threshold) -> Fraction {
    let mut below = Fraction { numerator: 0, denominator: 1 };
    let mut above = Fraction { numerator: 1, denominator: 1 };
    if threshold.to_f64() <= 0.0 {
        return below;
    }
    if threshold.to_f64() >= 1.0 {
        return above;
    }

    let places = decimal_places(threshold);
    while below.denominator + above.denominator <= MAX_UNION {
        below = below.approach(above, |fraction| !fraction.reaches(&places));
        above = above.approach(below, |fraction| fraction.reaches(&places));
    }
    above
}

/// The digits after the point of a threshold between 0 and 1, which is printed like `0.25` or `25e-20`.
fn decimal_places(threshold: Threshold) -> String {
    let text = threshold.to_string();
    match text.split_once("e-") {
        Some((digits, places)) => format!("{digits:0>width$}", width = places.parse().unwrap_or(0)),
        None => text.trim_start_matches("0.").to_owned(),
    }
}

impl Fraction {
    /// Takes mediants with `other` for as long as the condition holds and the result is a possible score.
    fn approach(mut self, other: Self, holds: impl Fn(Self) -> bool) -> Self {
        for shift in (0..=MAX_UNION.ilog2()).rev() {
            let next = Self {
                numerator: self.numerator + (other.numerator << shift),
                denominator: self.denominator + (other.denominator << shift),
            };
            if next.denominator <= MAX_UNION && holds(next) {
                self = next;
            }
        }
        self
    }

    /// Whether this fraction, which is below 1, is at least the number with these decimal places.
    fn reaches(self, places: &str) -> bool {
        let mut remainder = self.numerator;
        for wanted in places.bytes().map(|digit| u64::from(digit - b'0')) {
            let digit = 10 * remainder / self.denominator;
            if digit != wanted {
                return digit > wanted;
            }
            remainder = 10 * remainder % self.denominator;
        }
        true
    }
}
