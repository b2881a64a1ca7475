//! The flags that describe a rule.

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{ArgGroup, Args};
use tensor_chain::contract::{Rule, Shape, Subject};
use tensor_chain::document::Collection;
use tensor_client::wire;
use tensor_kernels::{Decimal, DeltaVector};

use crate::commands::vector_input;
use crate::exit::{Exit, Failure};

pub(super) const NO_SHAPE: &str = "a rule needs a shape: --max-norm, --cone, --lower or --upper, --half-space, \
                                   --codebook-radius, --max-step or --max-error";

/// A rule without its name.
#[derive(Debug, Default, PartialEq, Args)]
#[command(group(ArgGroup::new("shape")))]
#[non_exhaustive]
pub struct RuleArgs {
    /// Cover only keys with this prefix [default: all keys].
    #[arg(long)]
    pub prefix: Option<String>,
    /// Cover only the documents of this collection.
    #[arg(long, value_name = "NAME", conflicts_with = "prefix", value_parser = Collection::prefix_of)]
    collection: Option<String>,
    /// The vector to constrain: the transaction's supplied delta, the key's new vector, or the step from its old one
    /// [default: vector; step with --max-step].
    #[arg(long, value_parser = PossibleValuesParser::new(["delta", "vector", "step"])
        .try_map(|name| name.parse::<Subject>()))]
    pub subject: Option<Subject>,
    /// Shape: the Euclidean norm is at most NORM.
    #[arg(long, value_name = "NORM", group = "shape", allow_negative_numbers = true)]
    pub max_norm: Option<f64>,
    /// Shape: the cosine with AXIS is at least --min-cosine. AXIS is JSON, or a JSON or .npy file.
    #[arg(long, value_name = "AXIS", group = "shape", requires = "min_cosine")]
    pub cone: Option<String>,
    /// The bound of --cone, from -1 to 1 with at most four decimals.
    #[arg(long, value_name = "COSINE", requires = "cone", allow_negative_numbers = true)]
    pub min_cosine: Option<Decimal>,
    /// Shape: a box. Every component is at least BOUND: one number, or a JSON array with one for each component.
    #[arg(long, value_name = "BOUND", conflicts_with = "shape", allow_hyphen_values = true)]
    pub lower: Option<String>,
    /// Shape: a box. Every component is at most BOUND. Can be combined with --lower.
    #[arg(long, value_name = "BOUND", conflicts_with = "shape", allow_hyphen_values = true)]
    pub upper: Option<String>,
    /// Shape: the dot product with NORMAL is at most --offset. NORMAL is JSON, or a JSON or .npy file.
    #[arg(long, value_name = "NORMAL", group = "shape", requires = "offset")]
    pub half_space: Option<String>,
    /// The bound of --half-space.
    #[arg(long, requires = "half_space", allow_hyphen_values = true)]
    pub offset: Option<f64>,
    /// Shape: some codebook entry is within RADIUS, by the codebook's metric (1 - cosine, or Euclidean distance).
    #[arg(long, value_name = "RADIUS", group = "shape", allow_negative_numbers = true)]
    pub codebook_radius: Option<Decimal>,
    /// Shape: a key's vector moves by at most DISTANCE in one write.
    #[arg(long, value_name = "DISTANCE", group = "shape", allow_negative_numbers = true)]
    pub max_step: Option<f64>,
    /// Shape: the nearest codebook entry reconstructs the vector with a relative error of at most ERROR, from 0 to 1.
    #[arg(long, value_name = "ERROR", group = "shape", allow_negative_numbers = true)]
    pub max_error: Option<Decimal>,
}

impl RuleArgs {
    /// The rule that the flags describe, or `None` if none was given.
    pub(super) fn rule(&self, name: &str) -> Result<Option<wire::Rule>, Failure> {
        if *self == Self::default() {
            return Ok(None);
        }
        let implied = if self.max_step.is_some() { Subject::Step } else { Subject::Vector };
        let prefix = self.prefix.as_deref().or(self.collection.as_deref()).unwrap_or_default();
        let rule = Rule::new(name, prefix, self.subject.unwrap_or(implied), self.shape()?);
        let rule = rule.map_err(|error| Failure::new(Exit::Usage, error))?;
        wire::Rule::try_from(&rule).map(Some).map_err(|error| Failure::new(Exit::Failed, error))
    }

    fn shape(&self) -> Result<Shape, Failure> {
        // The parser lets a missing partner pass if it conflicts with another flag that is present.
        if self.cone.is_some() != self.min_cosine.is_some() {
            return Err(Failure::new(Exit::Usage, "--cone and --min-cosine must be given together"));
        }
        if self.half_space.is_some() != self.offset.is_some() {
            return Err(Failure::new(Exit::Usage, "--half-space and --offset must be given together"));
        }
        Ok(match *self {
            Self { max_norm: Some(limit), .. } => Shape::MaxNorm { limit },
            Self { cone: Some(ref axis), min_cosine: Some(min_cosine), .. } => {
                Shape::Cone { axis: vector("--cone", axis)?, min_cosine }
            }
            Self { lower: Some(_), .. } | Self { upper: Some(_), .. } => Shape::Box {
                lower: bounds("--lower", self.lower.as_deref())?,
                upper: bounds("--upper", self.upper.as_deref())?,
            },
            Self { half_space: Some(ref normal), offset: Some(offset), .. } => {
                Shape::HalfSpace { normal: vector("--half-space", normal)?, offset }
            }
            Self { codebook_radius: Some(radius), .. } => Shape::CodebookBall { radius },
            Self { max_step: Some(limit), .. } => Shape::MaxStep { limit },
            Self { max_error: Some(max_error), .. } => Shape::Reconstruction { max_error },
            _ => return Err(Failure::new(Exit::Usage, NO_SHAPE)),
        })
    }
}

fn vector(flag: &str, text: &str) -> Result<DeltaVector, Failure> {
    DeltaVector::from_sparse(&vector_input::value_of(flag, text)?)
        .map_err(|error| Failure::new(Exit::Usage, format!("{flag}: {error}")))
}

/// Parses one side of a box. Bounds are not stored vectors, so they keep the precision of an f64.
fn bounds(flag: &str, text: Option<&str>) -> Result<Vec<f64>, Failure> {
    let Some(text) = text else { return Ok(Vec::new()) };
    let bounds = text.parse().map(|all| vec![all]).or_else(|_| serde_json::from_str::<Vec<f64>>(text));
    bounds.ok().filter(|bounds| !bounds.is_empty()).ok_or_else(|| {
        Failure::new(
            Exit::Usage,
            format!("{flag}: expected a number or a JSON array of numbers, found {text:?}"),
        )
    })
}
