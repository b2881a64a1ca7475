//! The contract as it is stored in the chain's state.

use super::{ContractError, Rule};
use crate::primitives::encoding::{Decode, DecodeError, Encode, Reader, Writer};

/// The key under which the contract is stored.
pub const CONTRACT_KEY: &str = "_contract:rules";
/// Maximum rules in a contract.
pub const MAX_RULES: usize = 64;
/// Maximum size of a contract's encoded rules.
pub const MAX_CONTRACT_BYTES: usize = 512 << 10;

/// Starts every contract. An older chain may hold a user's value under the key, which is not one.
const TAG: &[u8] = b"tensor-chain/contract\0";
const VERSION: u8 = 1;

/// Whether a value under [`CONTRACT_KEY`] claims to be a contract.
pub(crate) fn is_record(value: &[u8]) -> bool {
    value.starts_with(TAG)
}

/// The rules of a chain, sorted by name.
///
/// To change them, edit the contract that [`TensorChain::contract`](crate::TensorChain::contract) returns and commit
/// [`to_changeset`](Self::to_changeset). Of two concurrent changes, the second is refused with [`RecordFault::Epoch`].
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Contract {
    epoch: u64,
    rules: Vec<Rule>,
}

impl Contract {
    /// How many times the chain's contract had been written when this one was read; 0 if never.
    #[must_use]
    pub const fn epoch(&self) -> u64 {
        self.epoch
    }

    /// The rules, sorted by name. A refusal names the first that is broken.
    #[must_use]
    pub fn rules(&self) -> &[Rule] {
        &self.rules
    }

    /// The rule with this name.
    #[must_use]
    pub fn rule(&self, name: &str) -> Option<&Rule> {
        self.rules.get(self.position(name).ok()?)
    }

    /// Adds a rule, and returns the rule of the same name that it replaces.
    ///
    /// # Errors
    /// The contract would exceed [`MAX_RULES`] or [`MAX_CONTRACT_BYTES`].
    pub fn insert(&mut self, rule: Rule) -> Result<Option<Rule>, ContractError> {
        let others = self.rules.iter().filter(|other| other.name() != rule.name());
        if !fit(others.chain([&rule])) {
            return Err(ContractError::Full);
        }
        Ok(match self.position(rule.name()) {
            Ok(position) => Some(std::mem::replace(&mut self.rules[position], rule)),
            Err(position) => {
                self.rules.insert(position, rule);
                None
            }
        })
    }

    /// Removes a rule and returns it.
    ///
    /// # Errors
    /// There is no rule with this name.
    pub fn remove(&mut self, name: &str) -> Result<Rule, ContractError> {
        let position = self.position(name).map_err(|_| ContractError::NoSuchRule(name.to_owned()))?;
        Ok(self.rules.remove(position))
    }

    /// The same rules in the next epoch.
    pub(crate) fn successor(&self) -> Self {
        Self { epoch: self.epoch.saturating_add(1), rules: self.rules.clone() }
    }

    fn position(&self, name: &str) -> Result<usize, usize> {
        self.rules.binary_search_by(|rule| rule.name().cmp(name))
    }
}

fn fit<'r>(rules: impl Iterator<Item = &'r Rule> + Clone) -> bool {
    rules.clone().count() <= MAX_RULES
        && rules.map(|rule| rule.to_bytes().len()).sum::<usize>() <= MAX_CONTRACT_BYTES
}

/// Tag, version, epoch, number of rules, the rules.
impl Encode for Contract {
    fn encode(&self, writer: &mut Writer) {
        writer.raw(TAG);
        writer.u8(VERSION);
        writer.varint(self.epoch);
        writer.varint(self.rules.len() as u64);
        self.rules.iter().for_each(|rule| rule.encode(writer));
    }
}

impl Decode for Contract {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        if reader.raw(TAG.len())? != TAG {
            return Err(DecodeError::Invalid { what: "contract tag" });
        }
        match reader.u8()? {
            VERSION => {}
            got => return Err(DecodeError::UnknownTag { what: "contract version", got }),
        }
        let epoch = reader.varint()?;
        let count = reader.count(1)?.min(MAX_RULES + 1);
        let rules = (0..count).map(|_| Rule::decode(reader)).collect::<Result<Vec<_>, _>>()?;
        if !fit(rules.iter()) || !rules.is_sorted_by(|a, b| a.name() < b.name()) {
            return Err(DecodeError::Invalid { what: "list of rules" });
        }
        Ok(Self { epoch, rules })
    }
}

/// Why a write to [`CONTRACT_KEY`] is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RecordFault {
    /// The write deletes the contract, or its value is not a valid contract.
    #[error("the key {CONTRACT_KEY} can only be set to a valid contract: add or remove rules instead")]
    NotAContract,
    /// The contract does not follow the current one.
    #[error("the new contract has epoch {got}, but the current one has {current}: read it again and retry")]
    Epoch {
        /// Epoch of the new contract.
        got: u64,
        /// Epoch of the current contract.
        current: u64,
    },
    /// A new rule on deltas has another dimension than the chain's deltas.
    #[error("rule {rule:?} has {got} components, but the chain's deltas have {expected}")]
    Dimension {
        /// Name of the rule.
        rule: String,
        /// Dimension of its shape.
        got: u32,
        /// Dimension of the chain's deltas.
        expected: u32,
    },
    /// A new rule needs a codebook, and the chain has none.
    #[error("rule {rule:?} needs a codebook, and the chain has none: install one first")]
    NoCodebook {
        /// Name of the rule.
        rule: String,
    },
}

impl Encode for RecordFault {
    fn encode(&self, writer: &mut Writer) {
        match self {
            Self::NotAContract => writer.u8(0),
            Self::Epoch { got, current } => {
                writer.u8(1);
                writer.varint(*got);
                writer.varint(*current);
            }
            Self::Dimension { rule, got, expected } => {
                writer.u8(2);
                writer.str(rule);
                writer.u32(*got);
                writer.u32(*expected);
            }
            Self::NoCodebook { rule } => {
                writer.u8(3);
                writer.str(rule);
            }
        }
    }
}

impl Decode for RecordFault {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(match reader.u8()? {
            0 => Self::NotAContract,
            1 => Self::Epoch { got: reader.varint()?, current: reader.varint()? },
            2 => Self::Dimension {
                rule: reader.str()?.to_owned(),
                got: reader.u32()?,
                expected: reader.u32()?,
            },
            3 => Self::NoCodebook { rule: reader.str()?.to_owned() },
            got => return Err(DecodeError::UnknownTag { what: "contract fault", got }),
        })
    }
}
