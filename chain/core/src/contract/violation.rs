//! How a changeset breaks a rule.

use std::fmt;

use super::Subject;
use super::shape::number;
use crate::primitives::encoding::{Decode, DecodeError, Encode, Reader, Writer};

/// A broken rule. It is the same on every node, to the last bit.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Violation {
    /// Name of the rule.
    pub rule: String,
    /// The key whose write breaks it. For a rule on deltas, the changeset's first key under the prefix.
    pub key: String,
    /// Subject of the rule.
    pub subject: Subject,
    /// What is wrong.
    pub cause: Cause,
}

/// What is wrong with a write that a rule covers.
#[derive(Debug, Clone, Copy, PartialEq)]
#[non_exhaustive]
pub enum Cause {
    /// The subject is outside the shape. That is decided exactly; `value` is rounded.
    Outside {
        /// What the shape bounds.
        quantity: Quantity,
        /// Its value for the subject.
        value: f64,
        /// The bound that it passes.
        bound: f64,
    },
    /// The changeset has no supplied delta.
    MissingDelta,
    /// The new value is not a vector.
    NotAVector,
    /// The write deletes a vector whose steps are constrained.
    Deleted,
    /// The subject's dimension differs from that of the shape, the codebook or the key's old vector.
    Dimension {
        /// Dimension of the subject.
        got: u32,
        /// The dimension that it needs.
        expected: u32,
    },
    /// The shape needs a codebook, and the chain has none with entries.
    NoCodebook,
}

/// The number that a shape bounds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Quantity {
    /// The Euclidean norm.
    Norm,
    /// The cosine with a cone's axis.
    Cosine,
    /// The component that is farthest outside a box.
    Component(u32),
    /// The dot product with a half-space's normal.
    DotProduct,
    /// The distance to the nearest codebook entry.
    Distance,
    /// The relative error that the nearest codebook entry leaves.
    ReconstructionError,
}

impl Violation {
    /// How far the subject is beyond the bound, in the bound's unit. `None` if there was nothing to measure.
    #[must_use]
    pub fn margin(&self) -> Option<f64> {
        match self.cause {
            Cause::Outside { value, bound, .. } => Some((value - bound).abs()),
            _ => None,
        }
    }
}

impl fmt::Display for Quantity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Norm => f.write_str("the norm"),
            Self::Cosine => f.write_str("the cosine"),
            Self::Component(index) => write!(f, "component {index}"),
            Self::DotProduct => f.write_str("the dot product"),
            Self::Distance => f.write_str("the codebook distance"),
            Self::ReconstructionError => f.write_str("the reconstruction error"),
        }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { rule, key, subject, cause } = self;
        write!(f, "rule {rule:?} refuses the write to {key:?}: ")?;
        match *cause {
            Cause::Outside { quantity, value, bound } => {
                let side = if value < bound || quantity == Quantity::Cosine { "below" } else { "above" };
                // Seven digits are enough to read, and more than a stored vector has.
                let (margin, value) = ((value - bound).abs() as f32, value as f32);
                write!(
                    f,
                    "{quantity} of the {subject} is {value}, {side} the bound {bound} by a margin of {margin}"
                )
            }
            Cause::MissingDelta => f.write_str("the transaction must supply a delta"),
            Cause::NotAVector => f.write_str("the value must be a vector"),
            Cause::Deleted => f.write_str("a vector cannot be deleted while a rule constrains its steps"),
            Cause::Dimension { got, expected } => {
                write!(f, "the {subject} has {got} components, and must have {expected}")
            }
            Cause::NoCodebook => f.write_str("the rule needs a codebook with entries: install one"),
        }
    }
}

impl std::error::Error for Violation {}

/// Rule, key, subject, a tag for the cause, and its fields.
impl Encode for Violation {
    fn encode(&self, writer: &mut Writer) {
        writer.str(&self.rule);
        writer.str(&self.key);
        self.subject.encode(writer);
        match self.cause {
            Cause::Outside { quantity, value, bound } => {
                writer.u8(0);
                quantity.encode(writer);
                writer.u64(value.to_bits());
                writer.u64(bound.to_bits());
            }
            Cause::MissingDelta => writer.u8(1),
            Cause::NotAVector => writer.u8(2),
            Cause::Deleted => writer.u8(3),
            Cause::Dimension { got, expected } => {
                writer.u8(4);
                writer.u32(got);
                writer.u32(expected);
            }
            Cause::NoCodebook => writer.u8(5),
        }
    }
}

impl Decode for Violation {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let (rule, key) = (reader.str()?.to_owned(), reader.str()?.to_owned());
        let subject = Subject::decode(reader)?;
        let cause = match reader.u8()? {
            0 => Cause::Outside {
                quantity: Quantity::decode(reader)?,
                value: number(reader)?,
                bound: number(reader)?,
            },
            1 => Cause::MissingDelta,
            2 => Cause::NotAVector,
            3 => Cause::Deleted,
            4 => Cause::Dimension { got: reader.u32()?, expected: reader.u32()? },
            5 => Cause::NoCodebook,
            got => return Err(DecodeError::UnknownTag { what: "cause of a violation", got }),
        };
        Ok(Self { rule, key, subject, cause })
    }
}

impl Encode for Quantity {
    fn encode(&self, writer: &mut Writer) {
        match *self {
            Self::Norm => writer.u8(0),
            Self::Cosine => writer.u8(1),
            Self::Component(index) => {
                writer.u8(2);
                writer.u32(index);
            }
            Self::DotProduct => writer.u8(3),
            Self::Distance => writer.u8(4),
            Self::ReconstructionError => writer.u8(5),
        }
    }
}

impl Decode for Quantity {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(match reader.u8()? {
            0 => Self::Norm,
            1 => Self::Cosine,
            2 => Self::Component(reader.u32()?),
            3 => Self::DotProduct,
            4 => Self::Distance,
            5 => Self::ReconstructionError,
            got => return Err(DecodeError::UnknownTag { what: "bounded quantity", got }),
        })
    }
}
