//! A vector or the difference of two, and its dot products as exact terms.

use crate::exact::shared_values;
use crate::types::{DeltaVector, KernelError, exact_power_of_two};

/// The subtrahend of a plain vector. Its dimension is never read.
static ORIGIN: DeltaVector = DeltaVector::zero(0);

/// What is tested against a [`Region`](super::Region): a vector, or the step between two. A step is never rounded.
#[derive(Debug, Clone, Copy)]
pub struct Point<'a> {
    pub(super) to: &'a DeltaVector,
    pub(super) from: &'a DeltaVector,
}

impl<'a> Point<'a> {
    /// The vector itself.
    #[must_use]
    pub const fn at(vector: &'a DeltaVector) -> Self {
        Self { to: vector, from: &ORIGIN }
    }

    /// The difference `to − from`.
    ///
    /// # Errors
    /// Dimensions that differ.
    pub fn step(from: &'a DeltaVector, to: &'a DeltaVector) -> Result<Self, KernelError> {
        let step = Self { to, from };
        step.check_dim(from.dim() as usize)?;
        Ok(step)
    }

    /// Number of components.
    #[must_use]
    pub const fn dim(self) -> u32 {
        self.to.dim()
    }

    pub(super) const fn check_dim(self, expected: usize) -> Result<(), KernelError> {
        let got = self.dim() as usize;
        if got == expected { Ok(()) } else { Err(KernelError::DimensionMismatch { got, expected }) }
    }

    pub(super) fn dot(self, other: &DeltaVector) -> [f64; 2] {
        [dot(self.to, other), -dot(self.from, other)]
    }

    pub(super) fn squared_norm(self) -> [f64; 3] {
        let square = |vector: &DeltaVector| {
            aligned_dot(vector.codes(), vector.codes()) as f64 * unit(vector) * unit(vector)
        };
        [square(self.to), square(self.from), -2.0 * dot(self.to, self.from)]
    }

    /// The position and sign of a plain vector's largest component, as one number. `None` for a step or a zero vector.
    pub(super) fn peak(self) -> Option<usize> {
        let vector = self.plain()?;
        let (least, greatest) = code_range(vector);
        let peak = if greatest >= -least { greatest } else { least };
        let at = vector.codes().iter().position(|&code| code == peak)?;
        Some(2 * vector.indices()[at] as usize + usize::from(peak < 0))
    }

    /// The least and the greatest component of a plain vector, exactly. `None` for a step.
    pub(super) fn range(self) -> Option<(f64, f64)> {
        let vector = self.plain()?;
        let (least, greatest) = code_range(vector);
        Some((f64::from(least) * unit(vector), f64::from(greatest) * unit(vector)))
    }

    fn plain(self) -> Option<&'a DeltaVector> {
        self.from.is_zero().then_some(self.to)
    }

    /// Calls `visit(index, value, rest)` in ascending index, where `value + rest` is the component exactly and `value`
    /// the nearest f64. Of the components that neither vector stores, it visits all or only the first of each run.
    #[inline]
    pub(super) fn for_components(self, all_zeros: bool, mut visit: impl FnMut(u32, f64, f64)) {
        let components =
            |vector: &'a DeltaVector| vector.indices().iter().copied().zip(vector.values()).peekable();
        let mut to = components(self.to);
        let mut from = components(self.from);

        let mut index = 0;
        while index < self.dim() {
            let stored = [&mut to, &mut from].map(|vector| vector.next_if(|&(at, _)| at == index));
            let [a, b] = stored.map(|component| component.map_or(0.0, |(_, value)| f64::from(value)));

            // Knuth's two-sum of a and −b.
            let value = a - b;
            let b_part = a - value;
            let rest = (a - (value + b_part)) + (b_part - b);
            visit(index, value, rest);

            index = match stored {
                [None, None] if !all_zeros => {
                    let next = to.peek().into_iter().chain(from.peek()).map(|&(at, _)| at).min();
                    next.unwrap_or(self.dim())
                }
                _ => index + 1,
            };
        }
    }
}

/// The value of one code.
pub(super) fn unit(vector: &DeltaVector) -> f64 {
    f64::from(exact_power_of_two(vector.exponent()))
}

/// The least and the greatest code, counting the zeros that are not stored.
fn code_range(vector: &DeltaVector) -> (i16, i16) {
    let is_dense = vector.nnz() == vector.dim() as usize;
    let first = match vector.codes().first() {
        Some(&code) if is_dense => code,
        _ => 0,
    };
    let widen = |(least, greatest): (i16, i16), &code: &i16| (least.min(code), greatest.max(code));
    vector.codes().iter().fold((first, first), widen)
}

/// Of two vectors of one dimension, exactly.
fn dot(a: &DeltaVector, b: &DeltaVector) -> f64 {
    if a.is_zero() || b.is_zero() {
        return 0.0;
    }

    let (short, long) = if a.nnz() <= b.nnz() { (a, b) } else { (b, a) };
    let product = |(a, b): (i16, i16)| i64::from(a) * i64::from(b);
    let sum = if short.indices() == long.indices() {
        aligned_dot(short.codes(), long.codes())
    } else if long.nnz() == long.dim() as usize {
        let others = short.indices().iter().map(|&index| long.codes()[index as usize]);
        short.codes().iter().copied().zip(others).map(product).sum()
    } else {
        shared_values((a.indices(), a.codes()), (b.indices(), b.codes())).map(product).sum()
    };
    sum as f64 * unit(a) * unit(b)
}

fn aligned_dot(a: &[i16], b: &[i16]) -> i64 {
    a.iter().zip(b).map(|(&a, &b)| i64::from(i32::from(a) * i32::from(b))).sum()
}
