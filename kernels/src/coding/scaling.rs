//! Powers of two that bring vectors of any size into the range in which f32 can square them.

use std::ops::RangeInclusive;

/// The power of two nearest to 1 that gives a length one of these binary exponents; 1 if it is zero or not finite.
pub(crate) fn factor_into(exponents: RangeInclusive<i32>, length: f64) -> f64 {
    if !length.is_normal() {
        return 1.0;
    }
    let exponent = libm::ilogb(length);
    libm::ldexp(1.0, exponent.clamp(*exponents.start(), *exponents.end()) - exponent)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_length_moves_to_the_nearer_end_of_the_range() {
        let factors =
            [0.3, 1.0, 7.9, 8.0, 100.0, 0.0, f64::INFINITY, f64::NAN].map(|x| factor_into(0..=2, x));
        assert_eq!(factors, [4.0, 1.0, 1.0, 0.5, 0.0625, 1.0, 1.0, 1.0]);
    }
}
