//! Reading and checking the contract, and the changesets that change it.

use crate::wire;
use tensor_chain::contract::{ContractError, MAX_FINDINGS, MAX_RULES, Rule};
use tensor_chain::{ChainError, Changeset, Height, TensorChain};

/// Violations that a check lists if the query names no limit.
const DEFAULT_FINDINGS: usize = 20;

/// Why a request about the contract failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum QueryError {
    /// A height is above the tip, or storage cannot be read.
    #[error(transparent)]
    Chain(#[from] ChainError),
    /// The request is invalid.
    #[error("{what}: {reason}")]
    Invalid {
        /// The invalid part.
        what: &'static str,
        /// What is wrong with it.
        reason: String,
    },
    /// The contract has no rule of this name.
    #[error("the contract has no rule named {0:?}; `tensorchain contract list` shows its rules")]
    NoSuchRule(String),
}

fn invalid(what: &'static str, reason: impl std::fmt::Display) -> QueryError {
    QueryError::Invalid { what, reason: reason.to_string() }
}

/// The contract at the tip.
///
/// # Errors
/// The chain is not initialized.
pub fn contract(chain: &TensorChain) -> Result<wire::Contract, QueryError> {
    (&chain.contract()?).try_into().map_err(|error| invalid("contract", error))
}

/// The changeset that adds a rule, or replaces the one of its name. It is refused if the contract changes first.
///
/// # Errors
/// The rule is invalid, or the contract is full.
pub fn put_rule(chain: &TensorChain, rule: wire::Rule) -> Result<Changeset, QueryError> {
    let rule = Rule::try_from(rule).map_err(|error| invalid("rule", error))?;
    let mut contract = chain.contract()?;
    contract.insert(rule).map_err(|error| invalid("rule", error))?;
    contract.to_changeset().map_err(|error| invalid("rule", error))
}

/// The changeset that removes a rule. It is refused if the contract changes first.
///
/// # Errors
/// No rule has this name.
pub fn remove_rule(chain: &TensorChain, name: &str) -> Result<Changeset, QueryError> {
    let mut contract = chain.contract()?;
    contract.remove(name).map_err(|error| match error {
        ContractError::NoSuchRule(name) => QueryError::NoSuchRule(name),
        other => invalid("rule", other),
    })?;
    contract.to_changeset().map_err(|error| invalid("rule", error))
}

/// What the query's rules would have refused in the history.
///
/// # Errors
/// There is no rule to check, a rule or the range is invalid, or storage cannot be read.
pub fn check_contract(
    chain: &TensorChain,
    query: &wire::ContractQuery,
) -> Result<wire::ContractCheck, QueryError> {
    let limit = query.limit.unwrap_or(DEFAULT_FINDINGS);
    if limit > MAX_FINDINGS {
        return Err(invalid(
            "limit",
            format!("at most {MAX_FINDINGS} violations can be listed, not {limit}"),
        ));
    }
    let (from, to) = (super::first_height(chain, query.from), query.to.unwrap_or(chain.height().0));
    if from > to {
        return Err(invalid("from", format!("the first height, {from}, is greater than the last, {to}")));
    }
    let check = chain.check_history(&rules_to_check(chain, query)?, Height(from), Height(to), limit)?;
    Ok(wire::ContractCheck::new(from, to, check))
}

fn rules_to_check(chain: &TensorChain, query: &wire::ContractQuery) -> Result<Vec<Rule>, QueryError> {
    match (&query.name, query.rules.as_slice()) {
        (Some(name), []) => match chain.contract()?.rule(name) {
            Some(rule) => Ok(vec![rule.clone()]),
            None => Err(QueryError::NoSuchRule(name.clone())),
        },
        (Some(_), _) => Err(invalid("name", "give the name of a stored rule or rules to try, not both")),
        (None, []) => match chain.contract()?.rules() {
            [] => Err(invalid("rules", "the contract has no rules; give a rule to try")),
            rules => Ok(rules.to_vec()),
        },
        (None, rules) if rules.len() > MAX_RULES => {
            Err(invalid("rules", format!("at most {MAX_RULES} can be checked, not {}", rules.len())))
        }
        (None, rules) => {
            rules.iter().map(|rule| rule.clone().try_into().map_err(|error| invalid("rule", error))).collect()
        }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use serde_json::{Value, json};
    use tensor_chain::{Operation, TensorStore};

    use super::*;

    fn short() -> Value {
        json!({"name": "short", "prefix": "v/", "subject": "vector", "shape": {"type": "max_norm", "limit": 2.0}})
    }

    /// Blocks 1 to 3 hold vectors of norm 1, 3 and 5.
    fn chain() -> TensorChain {
        let chain = TensorChain::new(TensorStore::new(), "node");
        chain.initialize().unwrap();
        for norm in [1.0, 3.0, 5.0] {
            let vector = wire::parse_vector(&[norm, 0.0]).unwrap();
            chain.auto_commit(Operation::Embed { key: "v/a".into(), vector }).unwrap();
        }
        chain
    }

    fn check(chain: &TensorChain, query: Value) -> Result<wire::ContractCheck, QueryError> {
        check_contract(chain, &serde_json::from_value(query).unwrap())
    }

    #[test]
    fn a_rule_is_tried_added_listed_and_removed() {
        let chain = chain();
        let tried = check(&chain, json!({"rules": [short()], "from": 1, "limit": 1})).unwrap();
        let expected = "blocks 1 to 3: 2 of 3 transactions would be refused\n\
                        rule    covered   refused  largest margin\n\
                        short         3         2  3\n";
        let text = tried.to_string();
        assert!(text.starts_with(expected) && text.ends_with("\n1 more not listed"), "{text}");
        assert_eq!((tried.findings[0].height, tried.findings[0].margin), (2, Some(1.0)));

        chain.commit_changeset(put_rule(&chain, serde_json::from_value(short()).unwrap()).unwrap()).unwrap();
        assert_eq!(json!(contract(&chain).unwrap()), json!({"epoch": 1, "rules": [short()]}));
        assert_eq!(check(&chain, json!({"name": "short", "from": 1, "to": 3, "limit": 1})).unwrap(), tried);
        assert_eq!(check(&chain, json!({})).unwrap().refused, 2);

        chain.commit_changeset(remove_rule(&chain, "short").unwrap()).unwrap();
        assert_eq!(contract(&chain).unwrap().to_string(), "no rules (epoch 2)");
        assert_matches!(remove_rule(&chain, "short"), Err(QueryError::NoSuchRule(_)));
    }

    #[test]
    fn an_invalid_check_names_its_fault() {
        let chain = chain();
        for (query, expected) in [
            (json!({}), "has no rules"),
            (json!({"name": "long"}), "no rule named \"long\""),
            (json!({"name": "short", "rules": [short()]}), "not both"),
            (json!({"rules": vec![short(); MAX_RULES + 1]}), "at most 64"),
            (json!({"rules": [short()], "limit": 1001}), "at most 1000"),
            (json!({"rules": [short()], "from": 3, "to": 2}), "greater than the last"),
            (json!({"rules": [short()], "to": 99}), "99"),
        ] {
            let message = check(&chain, query).unwrap_err().to_string();
            assert!(message.contains(expected), "{message}");
        }
    }
}
