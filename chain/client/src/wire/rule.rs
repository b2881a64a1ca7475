//! A rule of the contract, and its conversions from and to the ledger's type.

use serde::{Deserialize, Serialize};
use tensor_chain::contract::{self, ContractError};
use tensor_kernels::{Decimal, DeltaVector};

use super::vector::{InvalidVector, Vector};

/// A constraint on the writes to all keys with a prefix.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Rule {
    /// 1 to 64 ASCII letters, digits, `-`, `_` or `.`, starting with a letter or digit.
    pub name: String,
    /// The rule covers the keys with this prefix. Default: all keys.
    #[serde(default)]
    pub prefix: String,
    /// The vector that it constrains.
    pub subject: Subject,
    /// Where that vector must lie.
    pub shape: Shape,
}

/// Body of `PUT /v1/contract/{name}`: a rule without its name.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct RuleBody {
    /// The rule covers the keys with this prefix. Default: all keys.
    #[serde(default)]
    pub prefix: String,
    /// The vector that it constrains.
    pub subject: Subject,
    /// Where that vector must lie.
    pub shape: Shape,
}

/// The vector that a rule constrains.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Subject {
    /// The supplied delta of a transaction that writes a key under the prefix.
    Delta,
    /// A key's new vector.
    Vector,
    /// A key's new vector minus its old one.
    Step,
}

/// Where a vector x must lie. The boundary is inside.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(tag = "type", rename_all = "snake_case", deny_unknown_fields)]
#[non_exhaustive]
pub enum Shape {
    /// The Euclidean norm of x is at most `limit`.
    MaxNorm {
        /// At least 0.
        limit: f64,
    },
    /// The cosine of x and `axis` is at least `min_cosine`.
    Cone {
        /// Not zero. It is rounded like any stored vector.
        axis: Vector,
        /// From -1 to 1, with at most four decimals.
        min_cosine: f64,
    },
    /// Every component is within its bounds. Each list has no number, one for all components, or one for each.
    Box {
        /// Lower bounds.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        lower: Vec<f64>,
        /// Upper bounds.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        upper: Vec<f64>,
    },
    /// The dot product of x and `normal` is at most `offset`.
    HalfSpace {
        /// Not zero. It is rounded like any stored vector.
        normal: Vector,
        /// Any finite number.
        offset: f64,
    },
    /// Some codebook entry is within `radius` of x: by Euclidean distance or by 1 - cosine, as the codebook looks up.
    CodebookBall {
        /// At least 0, with at most four decimals.
        radius: f64,
    },
    /// A key's vector moves by at most `limit`. The subject must be `step`.
    MaxStep {
        /// At least 0.
        limit: f64,
    },
    /// The nearest codebook entry explains x with a relative error of at most `max_error`.
    Reconstruction {
        /// From 0 to 1, with at most four decimals.
        max_error: f64,
    },
}

/// Why a rule cannot be converted.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidRule {
    /// The ledger does not accept the rule.
    #[error(transparent)]
    Rule(#[from] ContractError),
    /// An axis or a normal is invalid.
    #[error("invalid vector in the rule: {0}")]
    Vector(#[from] InvalidVector),
    /// The named field is not an exact decimal.
    #[error("{0}: {1}")]
    Decimal(&'static str, tensor_kernels::KernelError),
    /// The ledger has a subject or shape for which this crate has no JSON form.
    #[error("rule {0:?} has no JSON form in this version")]
    Unsupported(String),
}

impl Rule {
    /// Creates a rule. It is validated when it is converted or sent.
    #[must_use]
    pub fn new(name: impl Into<String>, prefix: impl Into<String>, subject: Subject, shape: Shape) -> Self {
        Self { name: name.into(), prefix: prefix.into(), subject, shape }
    }
}

impl RuleBody {
    /// Returns the rule with this name.
    #[must_use]
    pub fn named(self, name: impl Into<String>) -> Rule {
        Rule::new(name, self.prefix, self.subject, self.shape)
    }
}

impl From<Rule> for RuleBody {
    fn from(Rule { prefix, subject, shape, .. }: Rule) -> Self {
        Self { prefix, subject, shape }
    }
}

impl From<Subject> for contract::Subject {
    fn from(subject: Subject) -> Self {
        match subject {
            Subject::Delta => Self::Delta,
            Subject::Vector => Self::Vector,
            Subject::Step => Self::Step,
        }
    }
}

impl TryFrom<Rule> for contract::Rule {
    type Error = InvalidRule;

    fn try_from(Rule { name, prefix, subject, shape }: Rule) -> Result<Self, InvalidRule> {
        Ok(Self::new(name, prefix, subject.into(), shape.try_into()?)?)
    }
}

impl TryFrom<Shape> for contract::Shape {
    type Error = InvalidRule;

    fn try_from(shape: Shape) -> Result<Self, InvalidRule> {
        let decimal = |name, value: f64| {
            value.to_string().parse::<Decimal>().map_err(|error| InvalidRule::Decimal(name, error))
        };
        let rounded =
            |vector: Vector| Ok::<_, InvalidVector>(DeltaVector::from_sparse(&vector.into_sparse()?)?);
        Ok(match shape {
            Shape::MaxNorm { limit } => Self::MaxNorm { limit },
            Shape::Cone { axis, min_cosine } => {
                Self::Cone { axis: rounded(axis)?, min_cosine: decimal("min_cosine", min_cosine)? }
            }
            Shape::Box { lower, upper } => Self::Box { lower, upper },
            Shape::HalfSpace { normal, offset } => Self::HalfSpace { normal: rounded(normal)?, offset },
            Shape::CodebookBall { radius } => Self::CodebookBall { radius: decimal("radius", radius)? },
            Shape::MaxStep { limit } => Self::MaxStep { limit },
            Shape::Reconstruction { max_error } => {
                Self::Reconstruction { max_error: decimal("max_error", max_error)? }
            }
        })
    }
}

impl TryFrom<&contract::Rule> for Rule {
    type Error = InvalidRule;

    fn try_from(rule: &contract::Rule) -> Result<Self, InvalidRule> {
        let unsupported = || InvalidRule::Unsupported(rule.name().to_owned());
        let subject = [Subject::Delta, Subject::Vector, Subject::Step]
            .into_iter()
            .find(|&subject| rule.subject() == subject.into())
            .ok_or_else(unsupported)?;
        let shape = match rule.shape().clone() {
            contract::Shape::MaxNorm { limit } => Shape::MaxNorm { limit },
            contract::Shape::Cone { axis, min_cosine } => {
                Shape::Cone { axis: compact(&axis), min_cosine: min_cosine.to_f64() }
            }
            contract::Shape::Box { lower, upper } => Shape::Box { lower, upper },
            contract::Shape::HalfSpace { normal, offset } => {
                Shape::HalfSpace { normal: compact(&normal), offset }
            }
            contract::Shape::CodebookBall { radius } => Shape::CodebookBall { radius: radius.to_f64() },
            contract::Shape::MaxStep { limit } => Shape::MaxStep { limit },
            contract::Shape::Reconstruction { max_error } => {
                Shape::Reconstruction { max_error: max_error.to_f64() }
            }
            _ => return Err(unsupported()),
        };
        Ok(Self::new(rule.name(), rule.prefix(), subject, shape))
    }
}

/// Dense unless most components are zero, so that the size of a response follows that of the stored rules.
fn compact(vector: &DeltaVector) -> Vector {
    let sparse = vector.to_sparse();
    match sparse.dim() as usize <= 4 * sparse.indices().len() {
        true => Vector::Dense(sparse.to_dense()),
        false => Vector::Sparse((&sparse).into()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn stored(shape: &Value) -> Result<contract::Rule, InvalidRule> {
        let body = json!({"prefix": "v/", "subject": "step", "shape": shape});
        serde_json::from_value::<RuleBody>(body).unwrap().named("r").try_into()
    }

    #[test]
    fn every_shape_comes_back_from_the_ledger_as_it_was_sent() {
        for shape in [
            json!({"type": "max_norm", "limit": 0.1}),
            json!({"type": "cone", "axis": [1.0, -0.5], "min_cosine": -0.7001}),
            json!({"type": "box", "lower": [-0.1], "upper": [0.2, 0.3]}),
            json!({"type": "box", "upper": [2.0]}),
            json!({"type": "half_space", "normal": {"dim": 900, "indices": [7], "values": [2.0]}, "offset": -3.0}),
            json!({"type": "codebook_ball", "radius": 0.25}),
            json!({"type": "max_step", "limit": 5.0}),
            json!({"type": "reconstruction", "max_error": 0.9}),
        ] {
            let listed = Rule::try_from(&stored(&shape).unwrap()).unwrap();
            assert_eq!(
                json!(listed),
                json!({"name": "r", "prefix": "v/", "subject": "step", "shape": shape})
            );
        }
    }

    #[test]
    fn an_invalid_shape_is_refused_with_its_cause() {
        for (shape, expected) in [
            (json!({"type": "reconstruction", "max_error": 0.12345}), "max_error: "),
            (json!({"type": "max_norm", "limit": -1}), "at least 0"),
            (json!({"type": "cone", "axis": "!", "min_cosine": 0}), "not base64"),
            (json!({"type": "box"}), "needs lower bounds"),
        ] {
            let message = stored(&shape).unwrap_err().to_string();
            assert!(message.contains(expected), "{message}");
        }
        for shape in [json!({"type": "reconstruction"}), json!({"type": "box", "uper": [1]})] {
            assert!(serde_json::from_value::<Shape>(shape).is_err());
        }
    }
}
