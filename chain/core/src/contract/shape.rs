//! The shapes that a rule can keep a vector in.

use std::fmt;

use tensor_kernels::{Decimal, DeltaVector, SparseVec};

use super::ContractError;
use crate::primitives::encoding::{Decode, DecodeError, Encode, Reader, Writer};

/// 1 as a [`Decimal`].
const ONE: i32 = 10_000;

/// Where a vector x must lie. The boundary is inside. Every bound is used exactly as given.
///
/// A zero vector has cosine 0 with every vector. Codebook entries are taken in their integer form.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum Shape {
    /// ‖x‖ ≤ `limit`.
    MaxNorm {
        /// At least 0.
        limit: f64,
    },
    /// cos(x, `axis`) ≥ `min_cosine`.
    Cone {
        /// Not zero.
        axis: DeltaVector,
        /// From −1 to 1.
        min_cosine: Decimal,
    },
    /// `lower[i]` ≤ `x[i]` ≤ `upper[i]`. Each list has no number (no bound), one for all components, or one for each.
    Box {
        /// Lower bounds.
        lower: Vec<f64>,
        /// Upper bounds.
        upper: Vec<f64>,
    },
    /// `normal` · x ≤ `offset`.
    HalfSpace {
        /// Not zero.
        normal: DeltaVector,
        /// Any finite number.
        offset: f64,
    },
    /// Some entry c of the global codebook is within `radius`, by the codebook's metric: ‖x − c‖, or 1 − cos(x, c).
    CodebookBall {
        /// At least 0.
        radius: Decimal,
    },
    /// ‖new vector − old vector‖ ≤ `limit`. The subject must be [`Step`](super::Subject::Step).
    MaxStep {
        /// At least 0.
        limit: f64,
    },
    /// The nearest entry c of the global codebook explains x: ‖x − s·c‖ ≤ `max_error` · ‖x‖. If the codebook looks up
    /// by distance, s = 1. If it looks up by cosine, s is the best factor that is not negative.
    Reconstruction {
        /// From 0 to 1.
        max_error: Decimal,
    },
}

impl Shape {
    /// A cone whose axis is rounded once, like any stored vector.
    ///
    /// # Errors
    /// A component is not finite, or too large for a stored vector.
    pub fn cone(axis: &[f32], min_cosine: Decimal) -> Result<Self, ContractError> {
        Ok(Self::Cone { axis: rounded(axis)?, min_cosine })
    }

    /// A half-space whose normal is rounded once, like any stored vector.
    ///
    /// # Errors
    /// Same as [`cone`](Self::cone).
    pub fn half_space(normal: &[f32], offset: f64) -> Result<Self, ContractError> {
        Ok(Self::HalfSpace { normal: rounded(normal)?, offset })
    }

    /// Whether the shape depends on the global codebook.
    #[must_use]
    pub const fn needs_codebook(&self) -> bool {
        matches!(self, Self::CodebookBall { .. } | Self::Reconstruction { .. })
    }

    /// The dimension that the shape's own numbers fix, if any.
    pub(crate) fn dim(&self) -> Option<u32> {
        match self {
            Self::Cone { axis: vector, .. } | Self::HalfSpace { normal: vector, .. } => Some(vector.dim()),
            Self::Box { lower, upper } => {
                u32::try_from(lower.len().max(upper.len())).ok().filter(|&dim| dim > 1)
            }
            _ => None,
        }
    }

    pub(super) fn check(&self) -> Result<(), ContractError> {
        match self {
            Self::MaxNorm { limit } | Self::MaxStep { limit } => {
                require(limit.is_finite() && *limit >= 0.0, "the limit must be finite and at least 0")
            }
            Self::Cone { axis, min_cosine } => {
                require(!axis.is_zero(), "the axis of a cone must not be zero")?;
                require(
                    (-ONE..=ONE).contains(&min_cosine.ten_thousandths()),
                    "the cosine must be from -1 to 1",
                )
            }
            Self::Box { lower, upper } => check_box(lower, upper),
            Self::HalfSpace { normal, offset } => {
                require(!normal.is_zero(), "the normal of a half-space must not be zero")?;
                require(offset.is_finite(), "the offset must be finite")
            }
            Self::CodebookBall { radius } => {
                require(radius.ten_thousandths() >= 0, "the radius must be at least 0")
            }
            Self::Reconstruction { max_error } => require(
                (0..=ONE).contains(&max_error.ten_thousandths()),
                "the reconstruction error must be from 0 to 1",
            ),
        }
    }
}

fn rounded(dense: &[f32]) -> Result<DeltaVector, ContractError> {
    Ok(DeltaVector::from_sparse(&SparseVec::from_dense(dense)?)?)
}

const fn require(holds: bool, message: &'static str) -> Result<(), ContractError> {
    if holds { Ok(()) } else { Err(ContractError::Invalid(message)) }
}

fn check_box(lower: &[f64], upper: &[f64]) -> Result<(), ContractError> {
    let longest = lower.len().max(upper.len());
    require(longest > 0, "a box needs lower bounds, upper bounds or both")?;
    require(lower.iter().chain(upper).all(|bound| bound.is_finite()), "the bounds of a box must be finite")?;
    require(
        lower.len() == upper.len() || lower.len().min(upper.len()) <= 1,
        "a box needs as many lower bounds as upper bounds, or one for all components",
    )?;
    let mut pairs = lower.iter().cycle().zip(upper.iter().cycle()).take(longest);
    require(pairs.all(|(lower, upper)| lower <= upper), "a lower bound of the box is above its upper bound")
}

/// The condition in words, such as `norm at most 5`.
impl fmt::Display for Shape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let dense = |vector: &DeltaVector| {
            let at =
                |index| vector.indices().binary_search(&index).ok().and_then(|at| vector.values().nth(at));
            abridged((0..vector.dim()).map(|index| at(index).unwrap_or(0.0)))
        };
        let bounds = |bounds: &[f64]| match bounds {
            [all] => all.to_string(),
            each => abridged(each.iter()),
        };
        match self {
            Self::MaxNorm { limit } => write!(f, "norm at most {limit}"),
            Self::Cone { axis, min_cosine } => write!(f, "cosine with {} at least {min_cosine}", dense(axis)),
            Self::Box { lower, upper } if lower.is_empty() => {
                write!(f, "components at most {}", bounds(upper))
            }
            Self::Box { lower, upper } if upper.is_empty() => {
                write!(f, "components at least {}", bounds(lower))
            }
            Self::Box { lower, upper } => write!(f, "components from {} to {}", bounds(lower), bounds(upper)),
            Self::HalfSpace { normal, offset } => {
                write!(f, "dot product with {} at most {offset}", dense(normal))
            }
            Self::CodebookBall { radius } => write!(f, "distance to the codebook at most {radius}"),
            Self::MaxStep { limit } => write!(f, "length at most {limit}"),
            Self::Reconstruction { max_error } => write!(f, "reconstruction error at most {max_error}"),
        }
    }
}

/// The first few numbers of a list.
fn abridged(numbers: impl ExactSizeIterator<Item = impl ToString>) -> String {
    const SHOWN: usize = 6;
    let more = numbers.len().saturating_sub(SHOWN);
    let shown = numbers.take(SHOWN).map(|number| number.to_string()).collect::<Vec<_>>().join(", ");
    if more == 0 { format!("[{shown}]") } else { format!("[{shown} and {more} more]") }
}

/// A tag byte, then the fields: an f64 as its bits, a decimal as its ten-thousandths, a list with its length first.
impl Encode for Shape {
    fn encode(&self, writer: &mut Writer) {
        match self {
            Self::MaxNorm { limit } => {
                writer.u8(0);
                writer.u64(limit.to_bits());
            }
            Self::Cone { axis, min_cosine } => {
                writer.u8(1);
                axis.encode(writer);
                writer.zigzag(min_cosine.ten_thousandths().into());
            }
            Self::Box { lower, upper } => {
                writer.u8(2);
                for bounds in [lower, upper] {
                    writer.varint(bounds.len() as u64);
                    bounds.iter().for_each(|bound| writer.u64(bound.to_bits()));
                }
            }
            Self::HalfSpace { normal, offset } => {
                writer.u8(3);
                normal.encode(writer);
                writer.u64(offset.to_bits());
            }
            Self::CodebookBall { radius } => {
                writer.u8(4);
                writer.zigzag(radius.ten_thousandths().into());
            }
            Self::MaxStep { limit } => {
                writer.u8(5);
                writer.u64(limit.to_bits());
            }
            Self::Reconstruction { max_error } => {
                writer.u8(6);
                writer.zigzag(max_error.ten_thousandths().into());
            }
        }
    }
}

impl Decode for Shape {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(match reader.u8()? {
            0 => Self::MaxNorm { limit: number(reader)? },
            1 => Self::Cone { axis: DeltaVector::decode(reader)?, min_cosine: decimal(reader)? },
            2 => Self::Box { lower: numbers(reader)?, upper: numbers(reader)? },
            3 => Self::HalfSpace { normal: DeltaVector::decode(reader)?, offset: number(reader)? },
            4 => Self::CodebookBall { radius: decimal(reader)? },
            5 => Self::MaxStep { limit: number(reader)? },
            6 => Self::Reconstruction { max_error: decimal(reader)? },
            got => return Err(DecodeError::UnknownTag { what: "shape of a rule", got }),
        })
    }
}

/// A finite f64.
pub(super) fn number(reader: &mut Reader<'_>) -> Result<f64, DecodeError> {
    let number = f64::from_bits(reader.u64()?);
    if number.is_finite() { Ok(number) } else { Err(DecodeError::Invalid { what: "number" }) }
}

fn numbers(reader: &mut Reader<'_>) -> Result<Vec<f64>, DecodeError> {
    (0..reader.count(size_of::<f64>())?).map(|_| number(reader)).collect()
}

fn decimal(reader: &mut Reader<'_>) -> Result<Decimal, DecodeError> {
    i32::try_from(reader.zigzag()?).map(Decimal::from_ten_thousandths).map_err(|_| DecodeError::Varint)
}
