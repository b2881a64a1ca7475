//! The flags that select vectors from the history, shared by `codebook` and `drift`.

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::{Args, ValueEnum};
use tensor_client::wire::{MetricName, Scope, VectorKind};

use crate::commands::search::check_range;
use crate::exit::Failure;

/// A range of blocks and a key prefix.
#[derive(Debug, Args)]
pub(super) struct RangeArgs {
    /// First block [default: 0].
    #[arg(long, value_name = "HEIGHT")]
    from: Option<u64>,
    /// Last block [default: the latest].
    #[arg(long, value_name = "HEIGHT")]
    to: Option<u64>,
    /// Only keys with this prefix, or the transactions or blocks that write one.
    #[arg(long)]
    prefix: Option<String>,
}

impl RangeArgs {
    pub(super) fn scope(&self, kind: Option<VectorKind>) -> Result<Scope, Failure> {
        check_range(self.from, self.to)?;
        Ok(Scope::new(self.from, self.to, self.prefix.as_deref().unwrap_or_default(), kind))
    }
}

/// Help of `--kind`.
pub(in crate::commands) const KIND_HELP: &str =
    "Which vectors to use [default: keys or deltas, whichever the range mostly ends with, or else blocks]";

/// Parser of `--kind`.
pub(in crate::commands) fn kind_parser() -> impl TypedValueParser<Value = VectorKind> {
    let values = [
        PossibleValue::new("keys").help("The vectors written to keys"),
        PossibleValue::new("deltas").help("The deltas supplied with transactions"),
        PossibleValue::new("blocks").help("The sum of each block's deltas, including computed ones"),
    ];
    PossibleValuesParser::new(values).map(|name| match name.as_str() {
        "keys" => VectorKind::Keys,
        "deltas" => VectorKind::Deltas,
        _ => VectorKind::Blocks,
    })
}

/// How a codebook finds the nearest entry.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum CodebookMetric {
    /// By direction; length is ignored.
    #[default]
    Cosine,
    /// By Euclidean distance.
    L2,
}

impl From<CodebookMetric> for MetricName {
    fn from(metric: CodebookMetric) -> Self {
        match metric {
            CodebookMetric::Cosine => Self::Cosine,
            CodebookMetric::L2 => Self::L2,
        }
    }
}
