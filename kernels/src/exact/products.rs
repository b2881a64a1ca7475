//! Compares two products of sums of f64 terms, exactly.

use super::Dyadic;

/// A product of at most three factors. Each is the sum of at most six finite terms.
type Product<'a> = &'a [&'a [f64]];

/// With u = 2⁻⁵³, a product takes at most 3 · 5 + 2 roundings and the difference one more. So the computed difference
/// is within 18.1u of the real one, relative to the same expression over magnitudes, which is itself computed that
/// well.
const RELATIVE_ERROR: f64 = 16.0 * f64::EPSILON; // 32u

/// Whether `left ≤ right` for the real numbers that they denote. Only a product's last multiplication may underflow.
#[inline]
pub(crate) fn product_at_most(left: Product<'_>, right: Product<'_>) -> bool {
    let gap = rounded(right, |term| term) - rounded(left, |term| term);
    let error = (rounded(left, f64::abs) + rounded(right, f64::abs)) * RELATIVE_ERROR + f64::MIN_POSITIVE;
    // After an overflow the error is infinite or NaN, and the comparison false.
    if gap.abs() > error { gap > 0.0 } else { exact(left) <= exact(right) }
}

#[inline]
fn rounded(product: Product<'_>, map: impl Fn(f64) -> f64) -> f64 {
    product.iter().map(|terms| terms.iter().map(|&term| map(term)).sum::<f64>()).product()
}

#[cold]
fn exact(product: Product<'_>) -> Dyadic {
    let sum =
        |terms: &[f64]| terms.iter().filter(|&&term| term != 0.0).map(|&term| Dyadic::from_f64(term)).sum();
    product.iter().fold(Dyadic::integer(1), |product, terms| product * sum(terms))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn terms_that_rounding_would_lose_still_decide() {
        assert!(product_at_most(&[&[1e30, 1.0, -1e30]], &[&[1.0]]));
        assert!(!product_at_most(&[&[1e30, 1.0, -1e30]], &[&[0.5]]));
        assert!(!product_at_most(&[&[1e-200], &[1e-200]], &[&[0.0]]));
        assert!(product_at_most(&[&[1e200], &[1e200]], &[&[1e200, 1.0], &[1e200]]));
        assert!(!product_at_most(&[&[1e200, 1.0], &[1e200]], &[&[1e200], &[1e200]]));
    }
}
