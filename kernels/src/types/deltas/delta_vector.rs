//! The delta of a transaction: a sparse vector of small integers times one power of two.
//!
//! Because every value is `code · 2^exponent` with an integer code, dot products and norms of deltas
//! are integers, and a verdict about two deltas is the same on every machine.

use std::borrow::Cow;

use crate::types::{KernelError, SparseVec, check_indices};

/// Least exponent.
pub const MIN_EXPONENT: i8 = -64;
/// Greatest exponent.
pub const MAX_EXPONENT: i8 = 16;
/// Most non-zero components; with [`DeltaVector::MAX_CODE`] it keeps every dot product below 2^50.
pub const MAX_NNZ: usize = 1 << 20;

/// The indices that dense vectors share. Their own would be two thirds of their memory.
static DENSE_INDICES: [u32; 4_096] = {
    let mut indices = [0; _];
    let mut index = 0;
    while (index as usize) < indices.len() {
        indices[index as usize] = index;
        index += 1;
    }
    indices
};

/// A sparse vector `x[indices[i]] = codes[i] · 2^exponent`, held exactly.
///
/// There is one encoding per value: codes are never zero, and the exponent is the smallest in
/// `MIN_EXPONENT..=MAX_EXPONENT` for which all codes fit ±[`MAX_CODE`](Self::MAX_CODE) (the zero vector has
/// [`MIN_EXPONENT`]). Every value is exactly an f32.
///
/// ```
/// use tensor_kernels::{DeltaVector, SparseVec};
/// let x = SparseVec::from_dense(&[0.0, 0.1, -0.5])?;
/// let delta = DeltaVector::from_sparse(&x)?; // lossy: |error| ≤ ‖x‖∞ / 16,319 per component
/// let back = delta.to_sparse();              // exact
/// assert!((back.values()[0] - 0.1).abs() <= 0.5 / 16_319.0);
/// assert_eq!(DeltaVector::from_sparse(&back)?, delta);
/// # Ok::<(), tensor_kernels::KernelError>(())
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct DeltaVector {
    dim: u32,
    indices: Cow<'static, [u32]>,
    codes: Vec<i16>,
    exponent: i8,
}

impl DeltaVector {
    /// Greatest magnitude of a code; 32,639 = 256 · 127 + 127, so a code splits into two int8 digits.
    pub const MAX_CODE: i16 = 32_639;

    /// The zero delta of `dim` components.
    #[must_use]
    pub const fn zero(dim: u32) -> Self {
        Self { dim, indices: Cow::Borrowed(&[]), codes: Vec::new(), exponent: MIN_EXPONENT }
    }

    /// A delta from codes and an exponent that are already in canonical form. Decoders use this.
    ///
    /// # Errors
    /// Indices as in [`SparseVec::new`]; more than [`MAX_NNZ`] codes; [`KernelError::NotCanonical`]
    /// for a zero or too large code, an exponent out of range, or one that could be smaller.
    pub fn from_canonical(
        dim: u32,
        indices: Vec<u32>,
        codes: Vec<i16>,
        exponent: i8,
    ) -> Result<Self, KernelError> {
        if codes.len() != indices.len() {
            return Err(KernelError::LengthMismatch {
                what: "codes",
                got: codes.len(),
                expected: indices.len(),
            });
        }
        if codes.len() > MAX_NNZ {
            return Err(KernelError::TooLarge { what: "delta components", got: codes.len(), limit: MAX_NNZ });
        }
        check_indices(&indices, dim, 0)?;

        if !(MIN_EXPONENT..=MAX_EXPONENT).contains(&exponent) {
            return Err(KernelError::NotCanonical { what: "exponent out of range" });
        }
        if codes.contains(&0) {
            return Err(KernelError::NotCanonical { what: "zero code" });
        }
        let greatest = codes.iter().map(|code| code.unsigned_abs()).max().unwrap_or(0);
        if greatest > Self::MAX_CODE.unsigned_abs() {
            return Err(KernelError::NotCanonical { what: "code out of range" });
        }
        if exponent > MIN_EXPONENT && u32::from(greatest) * 2 <= u32::from(Self::MAX_CODE.unsigned_abs()) {
            return Err(KernelError::NotCanonical { what: "exponent not the smallest" });
        }
        Ok(Self { dim, indices: stored_indices(indices.into()), codes, exponent })
    }

    /// A delta from the parts of one that existed.
    pub(crate) const fn from_checked(dim: u32, indices: Vec<u32>, codes: Vec<i16>, exponent: i8) -> Self {
        Self { dim, indices: Cow::Owned(indices), codes, exponent }
    }

    /// The nearest delta to an f32 vector: every component is rounded to the nearest multiple of
    /// `2^exponent`, half to even, and a component that would vanish becomes one code of its sign.
    ///
    /// So the support, and with it the Jaccard index, is that of `x`. Where the exponent is above
    /// [`MIN_EXPONENT`], `‖x − x̂‖ ≤ √nnz · ‖x‖∞ / 16,319`.
    ///
    /// # Errors
    /// More than [`MAX_NNZ`] components, or a magnitude above `MAX_CODE · 2^MAX_EXPONENT`.
    pub fn from_sparse(x: &SparseVec) -> Result<Self, KernelError> {
        if x.nnz() > MAX_NNZ {
            return Err(KernelError::TooLarge { what: "delta components", got: x.nnz(), limit: MAX_NNZ });
        }

        let exponent = smallest_exponent(x.values(), 0)?;
        let scale = exact_power_of_two(-exponent);
        let codes = x.values().iter().map(|&value| round_code(value, scale)).collect();
        Ok(Self { dim: x.dim(), indices: stored_indices(x.indices().into()), codes, exponent })
    }

    /// Like [`from_sparse`](Self::from_sparse), for a vector that is stored and read back.
    ///
    /// # Errors
    /// The same, or [`KernelError::TooCoarse`] if rounding moves a component by over 0.5 and over 1 % of itself. That
    /// takes a magnitude above 16,000.
    pub fn for_storage(x: &SparseVec) -> Result<Self, KernelError> {
        let rounded = Self::from_sparse(x)?;
        if rounded.exponent >= 0 {
            for ((&index, &got), stored) in x.indices().iter().zip(x.values()).zip(rounded.values()) {
                if (stored - got).abs() > (0.01 * got.abs()).max(0.5) {
                    return Err(KernelError::TooCoarse { position: index as usize, got, stored });
                }
            }
        }
        Ok(rounded)
    }

    /// The same values as f32, exactly.
    #[must_use]
    pub fn to_sparse(&self) -> SparseVec {
        SparseVec::from_checked(self.dim, self.indices.to_vec(), self.values().collect())
    }

    /// Number of components, stored or not.
    #[must_use]
    pub const fn dim(&self) -> u32 {
        self.dim
    }

    /// Number of non-zero components.
    #[must_use]
    pub const fn nnz(&self) -> usize {
        self.codes.len()
    }

    /// Whether every component is zero.
    #[must_use]
    pub const fn is_zero(&self) -> bool {
        self.codes.is_empty()
    }

    /// Indices of the non-zero components, ascending.
    #[must_use]
    pub fn indices(&self) -> &[u32] {
        &self.indices
    }

    /// Integer codes of the non-zero components, in the order of [`indices`](Self::indices).
    #[must_use]
    pub fn codes(&self) -> &[i16] {
        &self.codes
    }

    /// The power of two that every code is multiplied by.
    #[must_use]
    pub const fn exponent(&self) -> i8 {
        self.exponent
    }

    /// Values of the non-zero components, exactly.
    pub fn values(&self) -> impl ExactSizeIterator<Item = f32> + '_ {
        let scale = exact_power_of_two(self.exponent);
        self.codes.iter().map(move |&code| f32::from(code) * scale)
    }
}

/// Takes strictly ascending indices, which have no gap if the last is one below their number.
fn stored_indices(indices: Cow<'_, [u32]>) -> Cow<'static, [u32]> {
    match DENSE_INDICES.get(..indices.len()) {
        Some(dense) if dense.last() == indices.last() => Cow::Borrowed(dense),
        _ => Cow::Owned(indices.into_owned()),
    }
}

/// The smallest exponent for which every value, rounded, fits a code; `start` counts the values of the rows before.
#[inline(always)]
pub(crate) fn smallest_exponent(values: &[f32], start: usize) -> Result<i8, KernelError> {
    // Finite magnitudes order as their bits do, and a maximum of integers is vectorised.
    let greatest = values.iter().fold(0, |greatest, value| value.abs().to_bits().cast_signed().max(greatest));
    exponent_of(f32::from_bits(greatest.cast_unsigned())).ok_or_else(|| {
        let magnitudes = (start..).zip(values.iter().map(|value| value.abs()));
        let (position, got) = magnitudes.fold((start, 0.0), |most, at| if at.1 > most.1 { at } else { most });
        let limit = f32::from(DeltaVector::MAX_CODE) * exact_power_of_two(MAX_EXPONENT);
        KernelError::MagnitudeOutOfRange { position, got, limit }
    })
}

/// The smallest exponent for which `greatest`, rounded, fits a code, if there is one.
fn exponent_of(greatest: f32) -> Option<i8> {
    let fits = |exponent: i32| {
        let scaled = libm::ldexp(f64::from(greatest), -exponent);
        round_half_even(scaled) <= f64::from(DeltaVector::MAX_CODE)
    };
    if greatest == 0.0 {
        return Some(MIN_EXPONENT);
    }

    // greatest < 2^k, so it fits 2^15 · 2^(k − 15), short of rounding past the greatest code; half that scale is
    // too small.
    let (_, k) = libm::frexp(f64::from(greatest));
    let exponent = (k - 15 + i32::from(!fits(k - 15))).max(i32::from(MIN_EXPONENT));
    i8::try_from(exponent).ok().filter(|&exponent| exponent <= MAX_EXPONENT)
}

/// One code: nearest integer to `value · scale`, half to even, never zero. The caller chose a power of two for which it
/// fits.
#[expect(
    clippy::cast_possible_truncation,
    reason = "the exponent was chosen so that the rounded code fits i16"
)]
fn round_code(value: f32, scale: f32) -> i16 {
    // The product is exact unless it is below 2^-126, where it rounds to zero anyway. Where the sum lies, f32 has no
    // fractions, and its low bits are the code. Unlike a conversion, this is vectorised on every processor.
    const NO_FRACTIONS: f32 = (3 << 22) as f32;
    let code = (value * scale + NO_FRACTIONS).to_bits() as i16;
    let sign = (value.to_bits().cast_signed() >> 31) as i16 | 1;
    if code == 0 { sign } else { code }
}

/// Nearest integer, half to even, of a magnitude below 2^51: where the sum lies, f64 has no fractions, and addition
/// rounds like this on every machine.
fn round_half_even(x: f64) -> f64 {
    const NO_FRACTIONS: f64 = (3_u64 << 51) as f64;
    (x + NO_FRACTIONS) - NO_FRACTIONS
}

/// `2^exponent` as f32; exact for every delta exponent.
pub(crate) fn exact_power_of_two(exponent: i8) -> f32 {
    // |exponent| ≤ 64, so the biased exponent lies in 63..=191: always a normal f32.
    f32::from_bits(((127 + i32::from(exponent)).unsigned_abs()) << 23)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn delta(dense: &[f32]) -> DeltaVector {
        DeltaVector::from_sparse(&SparseVec::from_dense(dense).unwrap()).unwrap()
    }

    #[test]
    fn small_integers_scale_up_to_the_smallest_exponent() {
        let d = delta(&[1.0, -2.0]);
        // 2 · 2^13 = 16,384 fits, 2 · 2^14 = 32,768 does not.
        assert_eq!((d.codes(), d.exponent()), (&[8_192, -16_384][..], -13));
    }

    #[test]
    fn rounding_is_half_to_even_and_support_is_kept() {
        // The greatest value fixes the exponent at 0; the others are halves and far below half a code.
        let d = delta(&[32_639.0, 0.5, 1.5, 2.5, -0.5, 1e-6, -1e-6]);
        assert_eq!(d.codes(), [32_639, 1, 2, 2, -1, 1, -1]);
        assert_eq!(d.exponent(), 0);
    }

    #[test]
    fn the_exponent_grows_exactly_when_the_rounded_code_no_longer_fits() {
        assert_eq!(delta(&[32_639.5]).exponent(), 1); // rounds half to even to 32,640
        assert_eq!(delta(&[32_639.49]).exponent(), 0);
    }

    #[test]
    fn codes_are_those_of_exact_arithmetic_around_every_tie() {
        for exponent in [MIN_EXPONENT, -17, 0, MAX_EXPONENT] {
            let step = exact_power_of_two(exponent);
            let scale = exact_power_of_two(-exponent);
            let ties =
                (-DeltaVector::MAX_CODE..DeltaVector::MAX_CODE).map(|code| (f32::from(code) + 0.5) * step);
            for value in ties.flat_map(|tie| [tie.next_down(), tie, tie.next_up()]).chain([1e-45, -1e-45]) {
                let exact = f64::from(value) * f64::from(scale);
                let expected = exact.abs().round_ties_even().max(1.0).copysign(exact);
                assert_eq!(f64::from(round_code(value, scale)), expected, "{value}");
            }
        }
    }

    #[test]
    fn indices_are_kept_with_and_without_a_gap() {
        for (dim, zero) in
            [2, 4_096, 4_097, 4_098].into_iter().flat_map(|dim| [0, dim - 1, dim].map(|at| (dim, at)))
        {
            let dense: Vec<f32> = (0..dim).map(|at| f32::from(at != zero)).collect();
            assert!(delta(&dense).indices().iter().copied().eq((0..dim).filter(|&at| at != zero)));
        }
    }

    #[test]
    fn range_ends() {
        let top = f32::from(DeltaVector::MAX_CODE) * 65_536.0;
        assert_eq!(delta(&[top]).codes(), [DeltaVector::MAX_CODE]);
        let x = SparseVec::from_dense(&[1.0, -f32::MAX, f32::MAX]).unwrap();
        let out_of_range = KernelError::MagnitudeOutOfRange { position: 1, got: f32::MAX, limit: top };
        assert_eq!(DeltaVector::from_sparse(&x), Err(out_of_range));
        let tiny = delta(&[f32::from_bits(1)]);
        assert_eq!((tiny.codes(), tiny.exponent()), (&[1][..], MIN_EXPONENT));
        assert_eq!(delta(&[0.0]).exponent(), MIN_EXPONENT);
    }

    #[test]
    fn decoders_refuse_every_other_encoding() {
        let make = |codes: &[i16], exponent| {
            DeltaVector::from_canonical(8, (0..8).take(codes.len()).collect(), codes.to_vec(), exponent)
        };
        assert!(make(&[16_320, -5], 3).is_ok());
        assert!(make(&[5], MIN_EXPONENT).is_ok());
        let what = |result: Result<DeltaVector, KernelError>| match result {
            Err(KernelError::NotCanonical { what }) => what,
            other => panic!("expected NotCanonical, got {other:?}"),
        };
        assert_eq!(what(make(&[16_319], 3)), "exponent not the smallest");
        assert_eq!(what(make(&[], 0)), "exponent not the smallest");
        assert_eq!(what(make(&[0], MIN_EXPONENT)), "zero code");
        assert_eq!(what(make(&[i16::MIN], 0)), "code out of range");
        assert_eq!(what(make(&[32_640], 0)), "code out of range");
        assert_eq!(what(make(&[32_639], 17)), "exponent out of range");
        assert_eq!(what(make(&[32_639], -65)), "exponent out of range");
    }

    proptest! {
        #[test]
        fn encoding_is_canonical_bounded_and_idempotent(
            values in proptest::collection::vec(-1e6f32..1e6, 1..40), shrink in -40i32..1,
        ) {
            let scale = 2f32.powi(shrink);
            let x = SparseVec::from_dense(&values.iter().map(|v| v * scale).collect::<Vec<_>>()).unwrap();
            let d = DeltaVector::from_sparse(&x).unwrap();
            prop_assert!(DeltaVector::from_canonical(d.dim(), d.indices().to_vec(), d.codes().to_vec(), d.exponent()).is_ok());
            prop_assert_eq!(d.indices(), x.indices());
            let back = d.to_sparse();
            prop_assert_eq!(&DeltaVector::from_sparse(&back).unwrap(), &d);
            let greatest = x.values().iter().fold(0.0f64, |m, &v| m.max(f64::from(v.abs())));
            let error = x.values().iter().zip(back.values()).map(|(a, b)| (f64::from(*a) - f64::from(*b)).powi(2)).sum::<f64>().sqrt();
            prop_assert!(error <= (x.nnz() as f64).sqrt() * greatest / 16_319.0, "error {} of {}", error, greatest);
        }
    }
}
