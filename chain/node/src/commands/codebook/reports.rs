//! `codebook show` and `codebook analyze`.

use clap::Args;
use tensor_chain::ValidationConfig;
use tensor_chain::codebooks::key_prefix;
use tensor_client::wire::VectorKind;
use tensor_kernels::Decimal;
use tensor_tools::progress::Progress;

use super::scope::{KIND_HELP, RangeArgs, kind_parser};
use crate::commands::source::{self, Freshness};
use crate::config::Config;
use crate::exit::{Exit, Failure};

/// Arguments of `codebook show`.
#[derive(Debug, Args)]
pub struct ShowArgs {
    /// Show the local codebook of a key prefix: the typical residuals that the codebook leaves there.
    ///
    /// A key's prefix ends with its first / or :, and is empty if it has neither. Each node learns its own local
    /// codebooks, and they never decide whether a write is accepted.
    #[arg(long, value_name = "PREFIX", conflicts_with_all = ["from", "to", "prefix", "kind"])]
    local: Option<String>,
    #[command(flatten)]
    range: RangeArgs,
    #[arg(long, help = KIND_HELP, value_parser = kind_parser())]
    kind: Option<VectorKind>,
    #[command(flatten)]
    pub(super) freshness: Freshness,
}

pub(super) fn show(config: &Config, args: &ShowArgs) -> Result<(), Failure> {
    if let Some(prefix) = &args.local {
        return show_local(config, prefix, args.freshness);
    }
    let scope = args.range.scope(args.kind)?;
    source::show(config, args.freshness, |ledger| {
        let _progress = Progress::spinner(&config.local(), "reading the history");
        ledger.codebook(&scope)
    })
}

fn show_local(config: &Config, prefix: &str, freshness: Freshness) -> Result<(), Failure> {
    if key_prefix(prefix) != prefix {
        let message = format!(
            "--local {prefix:?}: a prefix ends with the key's first / or :, such as \"users/\"; \
             --local '' is for keys with neither, and lists the prefixes"
        );
        return Err(Failure::new(Exit::Usage, message));
    }
    source::show(config, freshness, |ledger| {
        ledger
            .either(|chain| Ok(chain.local_codebook(prefix)?.into()), |client| client.local_codebook(prefix))
    })
}

/// Arguments of `codebook analyze`.
#[derive(Debug, Args)]
#[command(mut_arg("prefix", |arg| arg.help("Only keys with this prefix")))]
pub struct AnalyzeArgs {
    #[command(flatten)]
    range: RangeArgs,
    /// The cosine with the nearest entry that a valid vector must reach.
    #[arg(long, value_name = "COSINE", allow_negative_numbers = true)]
    #[arg(default_value_t = ValidationConfig::default().state_threshold)]
    min_similarity: Decimal,
    /// The longest valid distance between a key's old and new vector.
    #[arg(long, value_name = "DISTANCE", default_value_t = ValidationConfig::default().max_transition_magnitude)]
    max_step: Decimal,
    #[command(flatten)]
    pub(super) freshness: Freshness,
}

pub(super) fn analyze(config: &Config, args: &AnalyzeArgs) -> Result<(), Failure> {
    let AnalyzeArgs { min_similarity, max_step, freshness, .. } = *args;
    let scope = args.range.scope(None)?;
    let limits = ValidationConfig {
        state_threshold: min_similarity,
        max_transition_magnitude: max_step,
        ..ValidationConfig::default()
    };
    source::show(config, freshness, |ledger| {
        let _progress = Progress::spinner(&config.local(), "reading the history");
        ledger.either(
            |chain| Ok(chain.analyze_transitions(&(&scope).into(), limits)?.into()),
            |client| client.analyze_codebook(&scope, Some(min_similarity.to_f64()), Some(max_step.to_f64())),
        )
    })
}
