//! Writes and searches patterns, and lists and resolves their conflicts.

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{ArgGroup, Args};
use serde::Serialize;
use tensor_client::Ledger;
use tensor_client::text::Data;
use tensor_client::wire::{
    CrdtKey, CrdtValue, CrdtWrite, Duplicate, NearPattern, Pattern, PatternQuery, PatternVersion, Vector,
    pattern_key,
};
use tensor_kernels::Metric;
use tensor_tools::{notice, output};

use super::writes::{self, RetryArgs};
use super::{parse_key, reads};
use crate::commands::vector_input;
use crate::config::Config;
use crate::exit::{Exit, Failure};

/// Arguments of `crdt pattern`.
#[derive(Debug, Args)]
#[non_exhaustive]
pub struct PatternArgs {
    /// The key.
    #[arg(value_parser = parse_key)]
    pub key: String,
    /// The vector: JSON, a JSON or .npy file with one vector, or - for JSON on standard input.
    #[arg(long, value_name = "VECTOR")]
    pub vector: String,
    /// From 0 to 1.
    #[arg(long, value_name = "X", default_value_t = 1.0, value_parser = confidence)]
    pub confidence: f64,
    /// A citation to add. May be repeated.
    #[arg(long = "cite", value_name = "TEXT")]
    pub citations: Vec<String>,
    /// Append a hash of the citations to KEY, so that whoever cites the same writes the same key. Prints that key.
    #[arg(long, requires = "citations")]
    pub derive_key: bool,
    /// The most that rounding may move a component; 0 loses nothing [default: 0.4 % of the largest component].
    #[arg(long, value_name = "X", value_parser = tolerance)]
    pub tolerance: Option<f32>,
    /// How a retry is recognised.
    #[command(flatten)]
    pub retry: RetryArgs,
}

// JSON has no NaN or infinity, so the node could not refuse them: it would see null.
fn confidence(text: &str) -> Result<f64, &'static str> {
    text.parse().ok().filter(|x| (0.0..=1.0).contains(x)).ok_or("expected a number from 0 to 1")
}

fn tolerance(text: &str) -> Result<f32, &'static str> {
    text.parse().ok().filter(|x| (0.0..=f32::MAX).contains(x)).ok_or("expected a finite number of at least 0")
}

/// Arguments of `crdt nearest`.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("query").required(true)))]
#[non_exhaustive]
pub struct CrdtNearestArgs {
    /// The query vector: JSON, a JSON or .npy file with one vector, or - for JSON on standard input. Only patterns of
    /// its dimension are searched.
    #[arg(long, value_name = "VECTOR", group = "query")]
    pub vector: Option<String>,
    /// Use the vector of this pattern as the query. The pattern itself can be among the results.
    #[arg(long, value_name = "KEY", value_parser = parse_key, group = "query")]
    pub key: Option<String>,
    /// Number of results, at most 10,000.
    #[arg(short, default_value_t = 10)]
    pub k: usize,
    /// The metric. Higher is nearer, except for l2, the Euclidean distance.
    #[arg(long, default_value = "cosine",
        value_parser = PossibleValuesParser::new(["cosine", "dot", "l2"]).try_map(|name| name.parse::<Metric>()))]
    pub metric: Metric,
}

/// Arguments of `crdt conflicts`.
#[derive(Debug, Default, Args)]
#[non_exhaustive]
pub struct CrdtConflictsArgs {
    /// List only keys with this prefix.
    pub prefix: Option<String>,
    /// Replace the versions of this pattern with one of them. All citations are kept.
    #[arg(long, value_name = "KEY", value_parser = parse_key, conflicts_with = "prefix")]
    pub resolve: Option<String>,
    /// The version to keep [default: the winner].
    #[arg(long, value_name = "VERSION", requires = "resolve", conflicts_with = "prefix")]
    pub keep: Option<String>,
}

pub(super) fn write(config: &Config, ledger: &Ledger, args: PatternArgs) -> Result<(), Failure> {
    let PatternArgs { mut key, vector, confidence, citations, derive_key, tolerance, retry } = args;
    let vector = Vector::base64(&vector_input::argument(&vector)?.to_dense());
    if derive_key {
        key += &pattern_key(citations.iter().map(String::as_str));
    }
    let write = CrdtWrite::Pattern { vector, confidence, citations, tolerance };
    if !derive_key {
        return writes::write(config, ledger, &key, &write, retry);
    }
    let mut answer = serde_json::json!(writes::send(ledger, &key, &write, retry)?);
    answer["key"] = key.as_str().into();
    Ok(output::answer_as(config.output, &answer, &key)?)
}

fn read(ledger: &Ledger, key: &str) -> Result<Option<Pattern>, Failure> {
    match ledger.ask(|client| client.crdt_get_as(key, "pattern"))? {
        Some(CrdtValue::Pattern(pattern)) => Ok(Some(pattern)),
        _ => Ok(None),
    }
}

fn existing(ledger: &Ledger, key: &str) -> Result<Pattern, Failure> {
    let missing =
        || Failure::new(Exit::Unexpected, format!("{key:?} has no pattern in this node's CRDT store"));
    read(ledger, key)?.ok_or_else(missing)
}

pub(super) fn nearest(config: &Config, ledger: &Ledger, args: CrdtNearestArgs) -> Result<(), Failure> {
    let vector = match (args.vector, args.key) {
        (Some(vector), _) => vector_input::argument(&vector)?.to_dense(),
        (None, Some(key)) => existing(ledger, &key)?.winner.vector,
        (None, None) => return Err(Failure::new(Exit::Usage, "either --vector or --key is required")),
    };
    let mut query = PatternQuery::new(&vector, args.k);
    query.metric = args.metric.into();
    let nearest = ledger.ask(|client| client.crdt_nearest(&query))?;
    if nearest.results.is_empty() {
        notice::info(&config.local(), "this node has no patterns; write one with `crdt pattern`");
    }
    let line =
        |NearPattern { key, score }: &NearPattern| format!("{score:>10.6} {}\n", Data::of(key.as_bytes()));
    Ok(output::answer_as(config.output, &nearest, &nearest.results.iter().map(line).collect::<String>())?)
}

pub(super) fn duplicates(
    config: &Config,
    ledger: &Ledger,
    threshold: Option<f32>,
    limit: Option<usize>,
) -> Result<(), Failure> {
    let found = ledger.ask(|client| client.crdt_duplicates(threshold, limit))?;
    if found.truncated {
        notice::warning(&config.local(), "there are more pairs; raise --limit or --threshold");
    } else if found.pairs.is_empty() {
        notice::info(&config.local(), "no two patterns reach the threshold");
    }
    let line = |Duplicate { first, second, similarity }: &Duplicate| {
        format!("{similarity:>10.6} {} {}\n", Data::of(first.as_bytes()), Data::of(second.as_bytes()))
    };
    Ok(output::answer_as(config.output, &found, &found.pairs.iter().map(line).collect::<String>())?)
}

pub(super) fn conflicts(config: &Config, ledger: &Ledger, args: CrdtConflictsArgs) -> Result<(), Failure> {
    if let Some(key) = args.resolve {
        existing(ledger, &key)?;
        let receipt = ledger.ask(|client| client.crdt_resolve(&key, args.keep.as_deref()))?;
        return writes::confirm(config, &receipt, "resolved");
    }
    let prefix = args.prefix.unwrap_or_default();
    let keys = reads::all_pages(|after| ledger.ask(|client| client.crdt_conflicts(after)))?;
    let mut patterns = Vec::new();
    for CrdtKey { key, .. } in keys.keys.into_iter().filter(|listed| listed.key.starts_with(&prefix)) {
        // The conflict may have been resolved since it was listed.
        let pattern = read(ledger, &key)?.filter(|pattern| !pattern.conflicts.is_empty());
        patterns.extend(pattern.map(|pattern| KeyedPattern { key, pattern }));
    }
    if patterns.is_empty() {
        notice::info(&config.local(), "no conflicts");
    }
    Ok(output::field(
        config.output,
        "patterns",
        &patterns,
        patterns.iter().map(versions).collect::<String>(),
    )?)
}

#[derive(Serialize)]
struct KeyedPattern {
    key: String,
    #[serde(flatten)]
    pattern: Pattern,
}

fn versions(KeyedPattern { key, pattern: Pattern { winner, conflicts, .. } }: &KeyedPattern) -> String {
    let line =
        |one: &PatternVersion, mark| format!("  {}  confidence {}{mark}\n", one.version, one.confidence);
    let others: String = conflicts.iter().map(|other| line(other, "")).collect();
    format!("{}\n{}{others}", Data::of(key.as_bytes()), line(winner, "  winner"))
}
