//! API errors that are more specific than any [`Problem`].
//!
//! A client must know every `code` of a `Problem`, because it decides whether a retry is safe. A [`Refused`] therefore
//! travels as its nearest `Problem`, with its own HTTP status and with its own code under `cause`.

use serde::{Deserialize, Serialize};
use tensor_chain::addition::Fault;
use tensor_chain::document::DocumentFault;
use tensor_chain::replicated::two_phase::AbortCause;
use tensor_chain::verdict::Refusal;

use super::problem::Problem;

/// A specific API error.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, thiserror::Error)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(tag = "code", rename_all = "snake_case")]
#[non_exhaustive]
pub enum Refused {
    /// The bearer token is missing, unknown or revoked.
    #[error("the token is missing, wrong or revoked")]
    Unauthenticated,
    /// The request has no token, and does not come from the node's own user or from root.
    #[error(
        "without a token, this node serves only its own user and root, and only on Linux: send the node's admin \
         token, or one that an admin has made with `tensorchain token create NAME --role write`"
    )]
    OtherUser,
    /// The token's role does not allow the request.
    #[error("the request needs a token with the role {needs}")]
    Forbidden {
        /// The lowest role that is allowed: `read`, `write` or `admin`.
        needs: String,
    },
    /// The condition in `If-Match` or `If-None-Match` is false. Nothing was applied.
    #[error("the condition in If-Match or If-None-Match is false")]
    PreconditionFailed,
    /// The session has already used this sequence number for a different request. Nothing was applied.
    #[error("the session has already sent a different request with sequence number {sequence}")]
    SequenceReused {
        /// The sequence number.
        sequence: u64,
    },
    /// The key exists, but its value was not written as a vector.
    #[error("the key holds a value that is not a vector")]
    NotAVector,
    /// The chain has no codebook.
    #[error("the chain has no codebook; create one with `tensorchain codebook train -k K --install`")]
    NoCodebook,
    /// The contract has no rule of the given name.
    #[error("the contract has no rule of this name; `tensorchain contract list` shows its rules")]
    NoSuchRule,
    /// The write breaks a rule of the contract. Nothing was applied.
    #[error("{reason}")]
    #[non_exhaustive]
    ContractViolated {
        /// Name of the rule.
        rule: String,
        /// How far the vector is beyond the bound, to about seven digits. Omitted if there was nothing to measure, such
        /// as for a missing delta.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        margin: Option<f64>,
        /// The key, and how its write breaks the rule.
        reason: String,
    },
    /// An addition conflicts with one to the same key since the begin height. Retry the transaction.
    #[error("{reason}")]
    #[non_exhaustive]
    AdditionConflict {
        /// Height of the block that contains the other addition.
        with: u64,
        /// The key, and the similarity of the two additions.
        reason: String,
    },
    /// The responding node's CRDT store has no value for the key.
    #[error("the key has no value in this node's CRDT store")]
    NoSuchCrdt,
    /// The key of the CRDT store holds another type. Nothing was applied.
    #[error("the key must be deleted before its type can change: it holds a {found}")]
    WrongCrdtType {
        /// The key's type: `counter`, `register`, `log` or `pattern`.
        found: String,
    },
    /// The node has already applied a different write with this idempotency key. Nothing was applied.
    #[error("the idempotency key was already used for a different write")]
    IdempotencyKeyReused,
    /// A transaction across shards was aborted, for example to break a deadlock. No shard applied it. Run it again,
    /// with a new sequence number.
    #[error("{reason}")]
    #[non_exhaustive]
    Aborted {
        /// Why.
        reason: String,
    },
    /// The height or time is below the horizon.
    #[error("that part of the history has been pruned: the horizon is height {horizon}")]
    Pruned {
        /// The lowest height that can be read.
        horizon: u64,
    },
    /// The node has started from a base. Other nodes have the height that was asked for.
    #[error("this node is still fetching the blocks below height {first}: ask another, or retry later")]
    Fetching {
        /// The lowest height that it can read.
        first: u64,
    },
    /// The collection does not exist.
    #[error("there is no collection {name:?}")]
    NoCollection {
        /// Its name.
        name: String,
    },
    /// The token is limited to some collections or key prefixes, and the request reaches beyond them.
    #[error("{what} is outside the scope of this token")]
    OutOfScope {
        /// The key, prefix or kind of request.
        what: String,
    },
}

/// A margin is finite.
impl Eq for Refused {}

impl Refused {
    /// Returns the specific error for a refusal by the ledger, if there is one.
    #[must_use]
    pub fn from_refusal(refusal: &Refusal) -> Option<Self> {
        use AbortCause::{Abandoned, Deadlock, LockTimeout, Overloaded, TooOld};
        let reason = refusal.to_string();
        match refusal {
            Refusal::Aborted(Deadlock | LockTimeout | Abandoned | Overloaded | TooOld) => {
                Some(Self::Aborted { reason })
            }
            Refusal::Contract(violation) => {
                // The digits of an f32, as in the message.
                let margin = violation.margin().and_then(|margin| (margin as f32).to_string().parse().ok());
                let margin = margin.filter(|margin: &f64| margin.is_finite());
                Some(Self::ContractViolated { rule: violation.rule.clone(), margin, reason })
            }
            Refusal::Document(DocumentFault::NoCollection { name }) => {
                Some(Self::NoCollection { name: name.clone() })
            }
            Refusal::Addition(Fault::Conflict { with, .. }) => {
                Some(Self::AdditionConflict { with: with.0, reason })
            }
            _ => None,
        }
    }

    /// Returns the HTTP status of this error.
    #[must_use]
    pub const fn status(&self) -> u16 {
        match self {
            Self::Unauthenticated | Self::OtherUser => 401,
            Self::Forbidden { .. } | Self::OutOfScope { .. } => 403,
            Self::NoCodebook | Self::NoSuchRule | Self::NoSuchCrdt | Self::NoCollection { .. } => 404,
            Self::Pruned { .. } => 410,
            Self::Fetching { .. } => 503,
            Self::PreconditionFailed => 412,
            Self::SequenceReused { .. } | Self::IdempotencyKeyReused => 422,
            Self::NotAVector
            | Self::WrongCrdtType { .. }
            | Self::ContractViolated { .. }
            | Self::AdditionConflict { .. }
            | Self::Aborted { .. } => 409,
        }
    }

    /// Returns the nearest [`Problem`], which also decides whether the request is retried.
    #[must_use]
    pub fn nearest(&self) -> Problem {
        let reason = self.to_string();
        let what = match self {
            Self::Unauthenticated | Self::OtherUser => return Problem::Unauthorized,
            Self::Fetching { .. } => return Problem::Busy,
            Self::PreconditionFailed
            | Self::ContractViolated { .. }
            | Self::AdditionConflict { .. }
            | Self::Aborted { .. } => return Problem::TransactionFailed { reason },
            Self::Forbidden { .. } | Self::OutOfScope { .. } => "authorization",
            Self::NoCollection { .. } => "collection",
            Self::NoCodebook => "codebook",
            Self::NoSuchRule => "rule",
            Self::Pruned { .. } => "height",
            Self::NotAVector | Self::NoSuchCrdt | Self::WrongCrdtType { .. } => "key",
            Self::IdempotencyKeyReused => super::IDEMPOTENCY_KEY_HEADER,
            Self::SequenceReused { .. } => super::SEQUENCE_HEADER,
        };
        Problem::InvalidRequest { what: what.to_owned(), reason }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::{ProblemBody, parse_vector};
    use tensor_chain::contract::{Rule, Shape, Subject};
    use tensor_chain::{Changeset, CommitError, Height, Operation, TensorChain, TensorStore};

    const KEY: &str = "k";

    /// The cause that a client reads from the response to a refusal.
    fn received(refusal: &Refusal) -> Refused {
        let sent = ProblemBody::from(Refused::from_refusal(refusal).unwrap());
        let body: ProblemBody = serde_json::from_str(&serde_json::to_string(&sent).unwrap()).unwrap();
        assert!(body.error.problem.is_verdict());
        *body.error.cause.unwrap()
    }

    #[test]
    fn a_violation_arrives_with_its_rule_and_margin() {
        let chain = TensorChain::new(TensorStore::new(), "node");
        chain.initialize().unwrap();
        let mut contract = chain.contract().unwrap();
        contract
            .insert(Rule::new("short", "", Subject::Vector, Shape::MaxNorm { limit: 4.5 }).unwrap())
            .unwrap();
        chain.auto_commit(contract.to_operation()).unwrap();
        for (operation, expected) in [
            (Operation::Embed { key: KEY.into(), vector: parse_vector(&[3.0, 4.0]).unwrap() }, Some(0.5)),
            (Operation::Put { key: KEY.into(), data: b"text".to_vec() }, None),
        ] {
            let changeset = Changeset::new(None, [].into(), vec![operation], None).unwrap();
            let Err(CommitError::Refused(refusal)) = chain.commit_changeset_detailed(changeset) else {
                panic!("the write was not refused");
            };
            let (rule, reason) = ("short".to_owned(), refusal.to_string());
            assert_eq!(received(&refusal), Refused::ContractViolated { rule, margin: expected, reason });
        }
    }

    #[test]
    fn a_conflict_of_additions_arrives_with_its_height() {
        let refusal = Fault::Conflict { key: KEY.into(), with: Height(12), similarity: 0.8 }.into();
        assert_eq!(received(&refusal), Refused::AdditionConflict { with: 12, reason: refusal.to_string() });
        assert_eq!(Refused::from_refusal(&Fault::Overflow { key: KEY.into() }.into()), None);
    }

    #[test]
    fn every_cause_arrives_beside_its_nearest_problem() {
        for refused in [
            Refused::Unauthenticated,
            Refused::OtherUser,
            Refused::Forbidden { needs: "admin".to_owned() },
            Refused::PreconditionFailed,
            Refused::NotAVector,
            Refused::NoCodebook,
            Refused::NoSuchRule,
            Refused::NoSuchCrdt,
            Refused::WrongCrdtType { found: "log".to_owned() },
            Refused::IdempotencyKeyReused,
            Refused::SequenceReused { sequence: u64::MAX },
        ] {
            let text = serde_json::to_string(&ProblemBody::from(refused.clone())).unwrap();
            let error = serde_json::from_str::<ProblemBody>(&text).unwrap().error;
            assert_eq!((error.problem, error.cause), (refused.nearest(), Some(Box::new(refused))), "{text}");
        }
    }

    #[test]
    fn an_unknown_cause_leaves_the_problem() {
        let text =
            r#"{"error": {"message": "later", "code": "busy", "cause": {"code": "from_a_later_release"}}}"#;
        let error = serde_json::from_str::<ProblemBody>(text).unwrap().error;
        assert_eq!((error.problem, error.cause), (Problem::Busy, None));
    }
}
