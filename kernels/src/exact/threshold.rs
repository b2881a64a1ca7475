//! Exact comparisons of scores with a [`Threshold`].

use std::cmp::Ordering;

use num_bigint::BigInt;

use super::Dyadic;
use crate::types::Threshold;

impl Threshold {
    /// The threshold as a numerator and a positive denominator.
    fn fraction(self) -> (Dyadic, Dyadic) {
        let (digits, exponent) = self.parts();
        let power = |exponent: i32| BigInt::from(10).pow(exponent.max(0).unsigned_abs());
        (Dyadic::integer(power(exponent) * digits), Dyadic::integer(power(-exponent)))
    }

    /// `numerator / denominator` against the threshold, for a positive denominator: a dot product over 1, or a
    /// Jaccard index.
    pub(crate) fn cmp_ratio(self, numerator: &Dyadic, denominator: &Dyadic) -> Ordering {
        let (above, below) = self.fraction();
        (numerator.clone() * below).cmp(&(above * denominator.clone()))
    }

    /// `√square` against the threshold: a distance.
    pub(crate) fn cmp_root(self, square: &Dyadic) -> Ordering {
        let (above, below) = self.fraction();
        if above.signum() < 0 {
            return Ordering::Greater;
        }
        (square.clone() * below.squared()).cmp(&above.squared())
    }

    /// `dot / √norms` against the threshold, where `norms` is the product of both squared norms: a cosine. It is 0
    /// where a vector is zero.
    pub(crate) fn cmp_cosine(self, dot: &Dyadic, norms: &Dyadic) -> Ordering {
        let (above, below) = self.fraction();
        // A zero vector has a dot product of 0: the signs decide, or 0 equals 0.
        dot.signum().cmp(&above.signum()).then_with(|| {
            let squares = (dot.squared() * below.squared()).cmp(&(above.squared() * norms.clone()));
            if above.signum() < 0 { squares.reverse() } else { squares }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digits_beyond_f64_decide() {
        let threshold = |text: &str| text.parse::<Threshold>().unwrap();
        let n = |n: i32| Dyadic::integer(n);
        let around = [
            ("0.59999999999999999999999", Ordering::Greater),
            ("6e-1", Ordering::Equal),
            ("0.60000000000000000000001", Ordering::Less),
        ];
        for (text, order) in around {
            assert_eq!(threshold(text).cmp_ratio(&n(3), &n(5)), order);
            assert_eq!(threshold(text).cmp_cosine(&n(3), &n(25)), order);
            assert_eq!(threshold(&format!("-{text}")).cmp_cosine(&n(-3), &n(25)), order.reverse());
        }
        assert_eq!(threshold("3e4").cmp_root(&n(900_000_000)), Ordering::Equal);
        assert_eq!(threshold("-3").cmp_root(&n(9)), Ordering::Greater);
        assert_eq!(threshold("0").cmp_cosine(&n(0), &n(0)), Ordering::Equal);
        assert_eq!(threshold("1e-300").cmp_cosine(&n(0), &n(0)), Ordering::Less);
    }
}
