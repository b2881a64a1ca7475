//! A rule: which writes it covers, and which vector it constrains.

use std::fmt;
use std::str::FromStr;

use tensor_kernels::KernelError;

use super::{MAX_CONTRACT_BYTES, MAX_RULES, Shape};
use crate::primitives::encoding::{Decode, DecodeError, Encode, Reader, Writer};

/// Maximum length of a rule's name.
pub const MAX_NAME_BYTES: usize = 64;
/// A longer prefix would match no key.
const MAX_PREFIX_BYTES: usize = 4_096;

/// The vector that a rule constrains.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Subject {
    /// The supplied delta of a changeset that writes or deletes a key under the prefix. One without a delta is refused.
    Delta,
    /// The new vector of a key under the prefix. A value that is not a vector is refused; a deletion is allowed.
    Vector,
    /// The new vector of a key under the prefix, minus its old one. A key's first vector makes no step. A value that is
    /// not a vector is refused. So is deleting a vector, because the key could then start again anywhere.
    Step,
}

impl Subject {
    /// `delta`, `vector` or `step`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Delta => "delta",
            Self::Vector => "vector",
            Self::Step => "step",
        }
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl FromStr for Subject {
    type Err = ContractError;

    fn from_str(name: &str) -> Result<Self, ContractError> {
        let found = [Self::Delta, Self::Vector, Self::Step].into_iter().find(|known| known.name() == name);
        found.ok_or(ContractError::Invalid("the subject must be delta, vector or step"))
    }
}

impl Encode for Subject {
    fn encode(&self, writer: &mut Writer) {
        writer.u8(match self {
            Self::Delta => 0,
            Self::Vector => 1,
            Self::Step => 2,
        });
    }
}

impl Decode for Subject {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        match reader.u8()? {
            0 => Ok(Self::Delta),
            1 => Ok(Self::Vector),
            2 => Ok(Self::Step),
            got => Err(DecodeError::UnknownTag { what: "subject of a rule", got }),
        }
    }
}

/// Why a rule cannot be made, added or removed.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum ContractError {
    /// The name is empty, too long, or has a character that is not allowed.
    #[error(
        "a rule's name must be 1 to {MAX_NAME_BYTES} ASCII letters, digits, '-', '_' or '.', and start with a letter or digit"
    )]
    Name,
    /// A part of the rule is out of range. The text says which.
    #[error("{0}")]
    Invalid(&'static str),
    /// An axis or a normal cannot be stored as a vector.
    #[error("invalid vector in the rule: {0}")]
    Vector(#[from] KernelError),
    /// The contract is full.
    #[error("a contract holds at most {MAX_RULES} rules and {MAX_CONTRACT_BYTES} bytes: remove a rule first")]
    Full,
    /// The contract has no rule of this name.
    #[error("the contract has no rule named {0:?}")]
    NoSuchRule(String),
}

/// A constraint on the writes to all keys with a prefix.
///
/// No rule covers the chain's own keys: the contract, the codebook, and the progress of imports.
#[derive(Debug, Clone, PartialEq)]
pub struct Rule {
    name: String,
    prefix: String,
    subject: Subject,
    shape: Shape,
}

impl Rule {
    /// A rule that keeps `subject` inside `shape`. The empty prefix covers every key.
    ///
    /// # Errors
    /// The name is not allowed, the prefix is longer than a key, or a number of the shape is out of range.
    pub fn new(
        name: impl Into<String>,
        prefix: impl Into<String>,
        subject: Subject,
        shape: Shape,
    ) -> Result<Self, ContractError> {
        let (name, prefix) = (name.into(), prefix.into());
        if !is_name(&name) {
            return Err(ContractError::Name);
        }
        if prefix.len() > MAX_PREFIX_BYTES {
            return Err(ContractError::Invalid("the prefix must be at most 4,096 bytes long"));
        }
        if matches!(shape, Shape::MaxStep { .. }) && subject != Subject::Step {
            return Err(ContractError::Invalid("a maximum step needs the subject step"));
        }
        shape.check()?;
        Ok(Self { name, prefix, subject, shape })
    }

    /// The name, which is unique within a contract.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The prefix of the keys that the rule covers.
    #[must_use]
    pub fn prefix(&self) -> &str {
        &self.prefix
    }

    /// The vector that the rule constrains.
    #[must_use]
    pub const fn subject(&self) -> Subject {
        self.subject
    }

    /// Where that vector must lie.
    #[must_use]
    pub const fn shape(&self) -> &Shape {
        &self.shape
    }

    pub(crate) fn covers(&self, key: &str) -> bool {
        key.starts_with(&self.prefix)
    }
}

/// Names are safe in a URL path and on a command line.
fn is_name(name: &str) -> bool {
    name.len() <= MAX_NAME_BYTES
        && name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
}

/// Name, prefix, subject, shape.
impl Encode for Rule {
    fn encode(&self, writer: &mut Writer) {
        writer.str(&self.name);
        writer.str(&self.prefix);
        self.subject.encode(writer);
        self.shape.encode(writer);
    }
}

impl Decode for Rule {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let (name, prefix) = (reader.str()?, reader.str()?);
        let rule = Self::new(name, prefix, Subject::decode(reader)?, Shape::decode(reader)?);
        rule.map_err(|_| DecodeError::Invalid { what: "rule" })
    }
}
