//! The sum of a stored vector and a delta: exact in integers, then rounded once.

use tensor_kernels::DeltaVector;
use tensor_kernels::conflicts::MIN_EXPONENT;

use crate::model::addition::Fault;
use crate::model::operation::Operation;

/// 0.5 in units of 2^`MIN_EXPONENT`.
const HALF: u128 = 1 << (MIN_EXPONENT.unsigned_abs() - 1);

/// What a key holds, as far as an addition cares.
#[derive(Debug)]
pub(crate) enum Held {
    Nothing,
    Bytes,
    Vector(DeltaVector),
}

impl Held {
    /// What an operation leaves.
    pub(crate) fn after(operation: &Operation) -> Self {
        match operation {
            Operation::Delete { .. } => Self::Nothing,
            _ => operation.vector().map_or(Self::Bytes, |vector| Self::Vector(vector.into_owned())),
        }
    }

    /// Adds a delta. `key` is for the error.
    pub(crate) fn plus(&self, key: &str, delta: &DeltaVector) -> Result<Sum, Fault> {
        let key = || key.to_owned();
        match self {
            Self::Nothing => Ok(Sum { vector: delta.clone(), rounded: false, is_lossy: false }),
            Self::Bytes => Err(Fault::NotAVector { key: key() }),
            Self::Vector(held) if held.dim() != delta.dim() => {
                Err(Fault::Dimension { key: key(), got: delta.dim(), expected: held.dim() })
            }
            Self::Vector(held) => {
                let sum = Sum::round(held.dim(), &exact_sum(held, delta));
                let sum = sum.ok_or_else(|| Fault::Overflow { key: key() })?;
                Ok(Sum { is_lossy: sum.is_lossy || sum.rounded && sum.vector == *held, ..sum })
            }
        }
    }
}

/// The vector that an addition leaves.
#[derive(Debug)]
pub(crate) struct Sum {
    pub(crate) vector: DeltaVector,
    /// Whether it differs from the exact sum.
    pub(crate) rounded: bool,
    /// Whether rounding has moved a component by 0.5 or more, or has undone the whole addition.
    pub(crate) is_lossy: bool,
}

impl Sum {
    /// The nearest vector to these components; `None` if they are out of its range.
    fn round(dim: u32, exact: &[(u32, i128)]) -> Option<Self> {
        let largest = exact.iter().map(|(_, value)| value.unsigned_abs()).max().unwrap_or(0);
        // A code has 15 bits, but not all of their values.
        let mut shift = largest.bit_width().saturating_sub(15);
        if shift_rounding(largest, shift) > u128::from(DeltaVector::MAX_CODE.unsigned_abs()) {
            shift += 1;
        }
        let (mut indices, mut codes) = (Vec::with_capacity(exact.len()), Vec::with_capacity(exact.len()));
        let mut error = 0;
        for &(index, value) in exact {
            let magnitude = shift_rounding(value.unsigned_abs(), shift);
            error = error.max((magnitude << shift).abs_diff(value.unsigned_abs()));
            if magnitude != 0 {
                let code = i16::try_from(magnitude).ok()?;
                indices.push(index);
                codes.push(if value < 0 { -code } else { code });
            }
        }
        let exponent = MIN_EXPONENT.checked_add(i8::try_from(shift).ok()?)?;
        let vector = DeltaVector::from_canonical(dim, indices, codes, exponent).ok()?;
        Some(Self { vector, rounded: error > 0, is_lossy: error >= HALF })
    }
}

/// The components of `a + b` by ascending index, in units of 2^`MIN_EXPONENT`. Each is below 2^96.
fn exact_sum(a: &DeltaVector, b: &DeltaVector) -> Vec<(u32, i128)> {
    let mut sum = Vec::with_capacity(a.nnz() + b.nnz());
    let mut others = components(b).peekable();
    for (index, value) in components(a) {
        while let Some(before) = others.next_if(|&(other, _)| other < index) {
            sum.push(before);
        }
        sum.push((index, value + others.next_if(|&(other, _)| other == index).map_or(0, |(_, value)| value)));
    }
    sum.extend(others);
    sum
}

fn components(vector: &DeltaVector) -> impl Iterator<Item = (u32, i128)> {
    let shift = vector.exponent().abs_diff(MIN_EXPONENT);
    vector.indices().iter().zip(vector.codes()).map(move |(&index, &code)| (index, i128::from(code) << shift))
}

/// `magnitude / 2^shift`, rounded to the nearest integer, ties to even.
const fn shift_rounding(magnitude: u128, shift: u32) -> u128 {
    match shift {
        0 => magnitude,
        _ => (magnitude + (1 << (shift - 1)) - 1 + (magnitude >> shift & 1)) >> shift,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use tensor_kernels::SparseVec;

    fn vector(dense: &[f32]) -> DeltaVector {
        DeltaVector::from_sparse(&SparseVec::from_dense(dense).unwrap()).unwrap()
    }

    fn add(held: &[f32], delta: &[f32]) -> Result<(Vec<f32>, bool), Fault> {
        let sum = Held::Vector(vector(held)).plus("k", &vector(delta))?;
        Ok((sum.vector.to_sparse().to_dense(), sum.rounded))
    }

    #[test]
    fn integers_are_exact_up_to_the_largest_code_and_ties_go_to_even() {
        assert_eq!(add(&[32_638.0, 1.0], &[1.0, -4.0]), Ok((vec![32_639.0, -3.0], false)));
        // The step is now 2.
        assert_eq!(
            add(&[32_639.0, 1.0, 3.0, -5.0], &[1.0, 0.0, 0.0, 0.0]),
            Ok((vec![32_640.0, 0.0, 4.0, -4.0], true))
        );
        assert_eq!(add(&[32_639.0], &[0.25]), Ok((vec![32_639.0], true)));
        assert_eq!(add(&[32_639.0], &[0.5]), Ok((vec![32_640.0], true)));
    }

    #[test]
    fn cancellation_leaves_the_rest_exact() {
        assert_eq!(add(&[1_000.0, 0.0625], &[-1_000.0, 0.0]), Ok((vec![0.0, 0.0625], false)));
        assert_eq!(add(&[1.5, -2.0], &[-1.5, 2.0]), Ok((vec![0.0, 0.0], false)));
    }

    #[test]
    fn a_sum_out_of_range_or_of_two_dimensions_is_refused() {
        let largest = 2_139_029_504.0;
        assert_eq!(add(&[largest], &[1.0]), Ok((vec![largest], true)));
        assert_eq!(add(&[-largest], &[-32_768.0]), Err(Fault::Overflow { key: "k".to_owned() }));
        assert_eq!(
            add(&[1.0], &[1.0, 1.0]),
            Err(Fault::Dimension { key: "k".to_owned(), got: 2, expected: 1 })
        );
    }

    fn any_vector() -> impl Strategy<Value = DeltaVector> {
        let component = prop_oneof![Just(0f32), -1f32..1.0];
        (proptest::collection::vec(component, 6), -10..10).prop_map(|(dense, scale)| {
            vector(&dense.iter().map(|value| value * 2f32.powi(scale)).collect::<Vec<_>>())
        })
    }

    proptest! {
        #[test]
        fn the_sum_is_the_nearest_vector_in_either_order(a in any_vector(), b in any_vector()) {
            let sum = Held::Vector(a.clone()).plus("k", &b).unwrap();
            prop_assert_eq!(&sum.vector, &Held::Vector(b.clone()).plus("k", &a).unwrap().vector);
            // At these scales f64 holds the exact sum.
            let dense = |vector: &DeltaVector| vector.to_sparse().to_dense().into_iter().map(f64::from);
            let exact: Vec<f64> = dense(&a).zip(dense(&b)).map(|(a, b)| a + b).collect();
            let step = 2f64.powi(sum.vector.exponent().into());
            let nearest: Vec<f64> = exact.iter().map(|value| (value / step).round_ties_even() * step).collect();
            prop_assert_eq!(&dense(&sum.vector).collect::<Vec<_>>(), &nearest);
            prop_assert_eq!(sum.rounded, nearest != exact);
        }
    }
}
