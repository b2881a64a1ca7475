//! The contract of a chain, and what rules would have refused in its history.

use std::fmt;

use serde::{Deserialize, Serialize};
use tensor_chain::contract::{self, HistoryCheck};

use super::rule::{InvalidRule, Rule};

/// Response of `GET /v1/contract`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Contract {
    /// How many times the contract has been changed; 0 if the chain never had one.
    pub epoch: u64,
    /// The rules, sorted by name.
    pub rules: Vec<Rule>,
}

impl TryFrom<&contract::Contract> for Contract {
    type Error = InvalidRule;

    fn try_from(contract: &contract::Contract) -> Result<Self, InvalidRule> {
        let rules = contract.rules().iter().map(Rule::try_from).collect::<Result<_, _>>()?;
        Ok(Self { epoch: contract.epoch(), rules })
    }
}

impl fmt::Display for Contract {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.rules.is_empty() {
            return write!(f, "no rules (epoch {})", self.epoch);
        }
        let prefixes: Vec<_> = self.rules.iter().map(|rule| format!("{:?}", rule.prefix)).collect();
        let name = width("name", self.rules.iter().map(|rule| &rule.name));
        let prefix = width("prefix", &prefixes);
        write!(f, "epoch {}\n{:name$}  {:prefix$}  subject  shape", self.epoch, "name", "prefix")?;
        for (rule, quoted) in self.rules.iter().zip(&prefixes) {
            write!(
                f,
                "\n{:name$}  {quoted:prefix$}  {:7}  ",
                rule.name,
                contract::Subject::from(rule.subject)
            )?;
            match contract::Shape::try_from(rule.shape.clone()) {
                Ok(shape) => write!(f, "{shape}")?,
                Err(error) => write!(f, "{error}")?,
            }
        }
        Ok(())
    }
}

/// Body of `POST /v1/contract-check`. Without `name` and `rules`, it checks the whole contract.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ContractQuery {
    /// Check only this rule of the contract.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Check these rules instead, at most 64. They need not be in the contract.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rules: Vec<Rule>,
    /// First block. Default 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<u64>,
    /// Last block. Default: the tip.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<u64>,
    /// Number of violations to list, at most 1,000. Default 20. All are counted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<usize>,
}

/// Response of `POST /v1/contract-check`: what the rules would have refused in a range of blocks.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct ContractCheck {
    /// First block of the range.
    pub from: u64,
    /// Last block of the range.
    pub to: u64,
    /// Number of transactions in the range.
    pub transactions: u64,
    /// How many of them break at least one rule.
    pub refused: u64,
    /// The counts of each rule.
    pub rules: Vec<RuleTally>,
    /// The first violations, in log order.
    pub findings: Vec<Finding>,
}

/// The counts of one rule.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct RuleTally {
    /// Name of the rule.
    pub rule: String,
    /// Number of transactions that write a key under its prefix.
    pub covered: u64,
    /// How many of them break it.
    pub refused: u64,
    /// The largest margin among those. Omitted if none has a margin.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_margin: Option<f64>,
}

/// A committed transaction that breaks a rule.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Finding {
    /// Height of its block.
    pub height: u64,
    /// Its index among that block's transactions.
    pub position: usize,
    /// Name of the rule.
    pub rule: String,
    /// The key whose write breaks it.
    pub key: String,
    /// How far the vector is beyond the bound. Omitted if there was nothing to measure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub margin: Option<f64>,
    /// The refusal as a sentence.
    pub message: String,
}

impl ContractCheck {
    /// Converts the ledger's result for the blocks `from..=to`.
    #[must_use]
    pub fn new(from: u64, to: u64, check: HistoryCheck) -> Self {
        let tally = |contract::RuleTally { rule, covered, refused, max_margin, .. }| RuleTally {
            rule,
            covered,
            refused,
            max_margin,
        };
        let finding = |contract::Finding { height, position, violation, .. }| Finding {
            height: height.0,
            position,
            margin: violation.margin(),
            message: violation.to_string(),
            rule: violation.rule,
            key: violation.key,
        };
        Self {
            from,
            to,
            transactions: check.changesets,
            refused: check.refused,
            rules: check.rules.into_iter().map(tally).collect(),
            findings: check.findings.into_iter().map(finding).collect(),
        }
    }
}

impl fmt::Display for ContractCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { from, to, transactions, refused, rules, findings } = self;
        write!(f, "blocks {from} to {to}: {refused} of {transactions} transactions would be refused")?;
        let name = width("rule", rules.iter().map(|tally| &tally.rule));
        write!(f, "\n{:name$}   covered   refused  largest margin", "rule")?;
        for RuleTally { rule, covered, refused, max_margin } in rules {
            #[expect(clippy::cast_possible_truncation, reason = "seven digits, as in a refusal")]
            let margin = max_margin.map_or("-".to_owned(), |margin| (margin as f32).to_string());
            write!(f, "\n{rule:name$}  {covered:>8}  {refused:>8}  {margin}")?;
        }
        for Finding { height, message, .. } in findings {
            write!(f, "\nblock {height}: {message}")?;
        }
        match rules.iter().map(|tally| tally.refused).sum::<u64>().saturating_sub(findings.len() as u64) {
            0 => Ok(()),
            more => write!(f, "\n{more} more not listed"),
        }
    }
}

/// The width of a column.
fn width<'a>(heading: &str, cells: impl IntoIterator<Item = &'a String>) -> usize {
    cells.into_iter().map(|cell| cell.chars().count()).fold(heading.len(), usize::max)
}
