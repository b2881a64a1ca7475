//! The flags for a chain's dimension and conflict thresholds, which `merge`, `init` and `cluster init` share.

use std::num::NonZeroU32;

use clap::{Args, ValueEnum};
use tensor_chain::{MAX_EMBEDDING_DIM, Parameters};
use tensor_kernels::Decimal;

use crate::exit::{Exit, Failure};

/// A set of thresholds for one kind of vector.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
#[non_exhaustive]
pub enum Preset {
    /// For deltas that are mostly zero: conflict threshold 0.7, structural threshold 0.5.
    Sparse,
    /// For the output of an embedding model: conflict threshold 0.95, structural threshold off.
    Dense,
}

/// The parameters of a new chain.
#[derive(Debug, Default, Args)]
#[non_exhaustive]
pub struct InitArgs {
    /// Dimension of the chain's vectors, 1 to 65536 [default: 128].
    #[arg(long, value_name = "N", value_parser = dim)]
    pub dim: Option<NonZeroU32>,
    /// The thresholds to start from; the flags below override them [default: sparse].
    #[arg(long)]
    pub preset: Option<Preset>,
    /// Two deltas conflict if their |cosine| is at least T. At most 0.99.
    #[arg(long, value_name = "T")]
    pub conflict_threshold: Option<Decimal>,
    /// Two deltas conflict if the Jaccard index of their non-zero positions is at least T; `off` disables this rule.
    #[arg(long, value_name = "T", value_parser = structural)]
    pub structural_threshold: Option<Decimal>,
    /// Two deltas count as orthogonal if their |cosine| is below T; decides no conflict [default: 0.1].
    #[arg(long, value_name = "T")]
    pub orthogonal_threshold: Option<Decimal>,
}

fn dim(text: &str) -> Result<NonZeroU32, String> {
    let dim = text.parse().ok().filter(|dim: &NonZeroU32| dim.get() <= MAX_EMBEDDING_DIM);
    dim.ok_or_else(|| format!("expected a whole number from 1 to {MAX_EMBEDDING_DIM}"))
}

fn structural(text: &str) -> Result<Decimal, tensor_kernels::KernelError> {
    if text == "off" { Ok(Parameters::JACCARD_OFF) } else { text.parse() }
}

impl InitArgs {
    /// The preset with the other flags applied, checked.
    pub fn parameters(&self) -> Result<Parameters, Failure> {
        let mut chosen = match self.preset {
            Some(Preset::Dense) => Parameters::dense(),
            Some(Preset::Sparse) | None => Parameters::sparse(),
        };
        chosen.dim = self.dim.unwrap_or(chosen.dim);
        chosen.conflict_threshold = self.conflict_threshold.unwrap_or(chosen.conflict_threshold);
        chosen.structural_threshold = self.structural_threshold.unwrap_or(chosen.structural_threshold);
        chosen.orthogonal_threshold = self.orthogonal_threshold.unwrap_or(chosen.orthogonal_threshold);
        chosen.check().map_err(|error| Failure::new(Exit::Usage, error))?;
        Ok(chosen)
    }
}
