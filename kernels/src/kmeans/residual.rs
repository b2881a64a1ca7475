//! Residuals, and the test of whether a delta is near a codebook entry. All backends share these scalar functions.

use crate::exact::DeltaRow;
use crate::types::{Codebook, ConsensusCodebook, Decimal, DeltaVector, KernelError, check_finite};

/// The residual `vector − centroid` for a codebook entry, each component rounded once to f32.
///
/// ```
/// use tensor_kernels::clustering::residual;
/// use tensor_kernels::{Codebook, Metric};
/// let book = Codebook::new(Metric::L2, 2, 2, vec![0.0, 0.0, 1.0, 2.0])?;
/// assert_eq!(residual(&book, 1, &[1.5, 2.0])?, [0.5, 0.0]);
/// # Ok::<(), tensor_kernels::KernelError>(())
/// ```
///
/// # Errors
/// An entry that does not exist, a vector of another dimension, a component that leaves the range of f32.
pub fn residual(book: &Codebook, entry: usize, vector: &[f32]) -> Result<Vec<f32>, KernelError> {
    let centroid = book.centroid(entry).ok_or_else(|| no_entry(entry, book.len()))?;
    if vector.len() != centroid.len() {
        return Err(KernelError::DimensionMismatch { got: vector.len(), expected: centroid.len() });
    }
    let rest: Vec<f32> = vector.iter().zip(centroid).map(|(v, c)| v - c).collect();
    check_finite(&rest)?;
    Ok(rest)
}

/// Whether the cosine of a delta and entry `entry` of a consensus codebook is at least the threshold,
/// decided in integers. A zero vector has cosine 0.
///
/// ```
/// use tensor_kernels::clustering::entry_is_within;
/// use tensor_kernels::{ConsensusCodebook, DeltaVector, SparseVec};
/// let book = ConsensusCodebook::new(2, -6, vec![64, 0], 0)?; // one entry: [1, 0]
/// let delta = DeltaVector::from_sparse(&SparseVec::from_dense(&[3.0, 4.0])?)?;
/// assert!(entry_is_within(&book, 0, &delta, "0.6".parse()?)?);
/// assert!(!entry_is_within(&book, 0, &delta, "0.6001".parse()?)?);
/// # Ok::<(), tensor_kernels::KernelError>(())
/// ```
///
/// # Errors
/// An entry that does not exist, a delta of another dimension.
pub fn entry_is_within(
    book: &ConsensusCodebook,
    entry: usize,
    delta: &DeltaVector,
    threshold: Decimal,
) -> Result<bool, KernelError> {
    if delta.dim() != book.dim() {
        return Err(KernelError::DimensionMismatch {
            got: delta.dim() as usize,
            expected: book.dim() as usize,
        });
    }
    if entry >= book.len() {
        return Err(no_entry(entry, book.len()));
    }

    let row = DeltaRow { indices: delta.indices(), codes: delta.codes(), exponent: delta.exponent() };
    Ok(row.cosine_at_least(book, entry, threshold))
}

fn no_entry(got: usize, entries: usize) -> KernelError {
    KernelError::NoSuchEntry { got, entries }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{Metric, SparseVec};
    use num_bigint::BigInt;
    use proptest::prelude::*;

    fn book(centroids: &[f32]) -> Codebook {
        Codebook::new(Metric::L2, centroids.len() / 2, 2, centroids.to_vec()).unwrap()
    }

    #[test]
    fn refuses_what_does_not_fit() {
        let one = book(&[-1.0, 0.0]);
        assert_eq!(residual(&one, 1, &[1.0, 1.0]), Err(KernelError::NoSuchEntry { got: 1, entries: 1 }));
        assert_eq!(residual(&one, 0, &[1.0]), Err(KernelError::DimensionMismatch { got: 1, expected: 2 }));
        let far = book(&[-f32::MAX, 0.0]);
        assert_eq!(residual(&far, 0, &[f32::MAX, 0.0]), Err(KernelError::NonFinite { position: 0 }));

        let book = ConsensusCodebook::new(2, 0, vec![1, 0], 0).unwrap();
        let zero = Decimal::from_ten_thousandths(0);
        assert_eq!(
            entry_is_within(&book, 1, &DeltaVector::zero(2), zero),
            Err(KernelError::NoSuchEntry { got: 1, entries: 1 })
        );
        assert_eq!(
            entry_is_within(&book, 0, &DeltaVector::zero(3), zero),
            Err(KernelError::DimensionMismatch { got: 3, expected: 2 })
        );
    }

    #[test]
    fn a_cosine_on_the_threshold_is_within_and_one_code_beside_it_is_told_apart() {
        let t = |text: &str| text.parse::<Decimal>().unwrap();
        let book = ConsensusCodebook::new(2, 3, vec![127, 0, 0, 0], 0).unwrap();
        let delta = |codes: [i16; 2]| DeltaVector::from_canonical(2, vec![0, 1], codes.to_vec(), 0).unwrap();
        let within =
            |entry, codes, threshold| entry_is_within(&book, entry, &delta(codes), threshold).unwrap();
        assert!(within(0, [24_000, 32_000], t("0.6")));
        assert!(!within(0, [24_000, 32_001], t("0.6")) && !within(0, [23_999, 32_000], t("0.6")));
        assert!(within(0, [-24_000, 32_000], t("-0.6")));
        assert!(!within(0, [-24_000, 31_999], t("-0.6")) && !within(0, [-24_001, 32_000], t("-0.6")));
        // A zero entry and a zero delta have cosine 0.
        assert!(within(1, [24_000, 32_000], t("0")) && !within(1, [24_000, 32_000], t("0.0001")));
        assert!(entry_is_within(&book, 0, &DeltaVector::zero(2), t("0")).unwrap());
        assert!(!entry_is_within(&book, 0, &DeltaVector::zero(2), t("0.0001")).unwrap());
    }

    proptest! {
        #[test]
        fn the_verdict_is_that_of_big_integers(
            rows in prop::collection::vec((any::<i16>(), -127i8..=127), 1..20),
            t in prop_oneof![-10_000i32..=10_000, Just(0), -20_000i32..=20_000],
        ) {
            let values: Vec<f32> = rows.iter().map(|r| f32::from(r.0)).collect();
            let delta = DeltaVector::from_sparse(&SparseVec::from_dense(&values).unwrap()).unwrap();
            let codes: Vec<i8> = rows.iter().map(|r| r.1).collect();
            let book = ConsensusCodebook::new(delta.dim(), -7, codes, 0).unwrap();
            let sum = |term: fn(&(i16, i8)) -> i64| rows.iter().map(term).sum::<i64>();
            prop_assume!(rows.iter().all(|r| r.0.unsigned_abs() <= 32_639));
            let dot = BigInt::from(sum(|r| i64::from(r.0) * i64::from(r.1))) * 10_000;
            let norms = BigInt::from(sum(|r| i64::from(r.0).pow(2))) * sum(|r| i64::from(r.1).pow(2));
            // dot · 10⁴ ≥ t · √norms, with signed squares; where norms is 0 both are 0 or t decides.
            let signed_square = |x: BigInt| if x < BigInt::from(0) { -(&x * &x) } else { &x * &x };
            let right = if norms == BigInt::from(0) { BigInt::from(t) } else { signed_square(BigInt::from(t)) * norms };
            let expected = signed_square(dot) >= right;
            let threshold = Decimal::from_ten_thousandths(t);
            prop_assert_eq!(entry_is_within(&book, 0, &delta, threshold).unwrap(), expected);
        }
    }
}
