//! The statements that compare a chain with its codebook.

use tensor_chain::codebooks::{self, LocalReport, Scope};
use tensor_chain::{TensorChain, ValidationConfig};

use super::report::Fields;
use crate::error::{Error, Result, SqlState};
use crate::value::Row;
use crate::value::Type::{Float8, Int8, Text};

pub(super) const DRIFT: Fields = &[
    ("from_height", Int8),
    ("to_height", Int8),
    ("epoch", Int8),
    ("kind", Text),
    ("vectors", Int8),
    ("total_drift", Float8),
    ("mean_drift", Float8),
    ("max_drift", Float8),
    ("change_height", Int8),
];

pub(super) fn drift(chain: &TensorChain, from: Option<u64>, to: Option<u64>) -> Result<Row> {
    let series = chain.drift_series(&Scope::heights(from, to), 1)?;
    let (scanned, errors) = (series.scanned, series.errors);
    Ok(vec![
        scanned.from.0.into(),
        scanned.to.0.into(),
        series.epoch.into(),
        scanned.kind.to_string().into(),
        errors.vectors.into(),
        errors.total.into(),
        errors.mean().into(),
        (errors.vectors > 0).then_some(errors.max).into(),
        series.change.map(|change| change.height.0).into(),
    ])
}

pub(super) const GLOBAL: Fields =
    &[("epoch", Int8), ("entries", Int8), ("dimension", Int8), ("metric", Text)];

pub(super) fn global(chain: &TensorChain) -> Result<Row> {
    let codebook = chain.load_global_codebook()?.filter(|codebook| !codebook.is_empty());
    let codebook = codebook.ok_or(codebooks::Error::NoCodebook)?;
    Ok(vec![
        codebook.epoch().into(),
        codebook.len().into(),
        codebook.dimension().into(),
        codebook.metric().to_string().into(),
    ])
}

pub(super) const LOCAL: Fields = &[
    ("prefix", Text),
    ("epoch", Int8),
    ("entries", Int8),
    ("capacity", Int8),
    ("vectors", Int8),
    ("mean_error", Float8),
    ("from_height", Int8),
    ("to_height", Int8),
];

/// One row for each prefix of the domain: `users` stands for `users/` and `users:`.
pub(super) fn local(chain: &TensorChain, domain: &str) -> Result<Vec<Row>> {
    let known = chain.local_codebook(domain)?.prefixes;
    let is_named = |prefix: &&String| *prefix == domain || prefix.strip_suffix(['/', ':']) == Some(domain);
    let rows = known.iter().filter(is_named).map(|prefix| Ok(local_row(chain.local_codebook(prefix)?)));
    let rows = rows.collect::<Result<Vec<_>>>()?;
    if rows.is_empty() {
        let hint = match known.is_empty() {
            true => "No recent block has a vector or a supplied delta.".to_owned(),
            false => format!("These key prefixes have one: {known:?}."),
        };
        let message = format!("there is no local codebook for {domain:?}");
        return Err(Error::new(SqlState::UNDEFINED_OBJECT, message).with_hint(hint));
    }
    Ok(rows)
}

fn local_row(report: LocalReport) -> Row {
    vec![
        report.prefix.into(),
        report.epoch.into(),
        report.entries.len().into(),
        report.capacity.into(),
        report.vectors.into(),
        report.mean_error.into(),
        report.from.0.into(),
        report.to.0.into(),
    ]
}

pub(super) const TRANSITIONS: Fields = &[
    ("epoch", Int8),
    ("transitions", Int8),
    ("valid", Int8),
    ("invalid", Int8),
    ("invalid_from", Int8),
    ("invalid_to", Int8),
    ("too_far", Int8),
    ("mean_step", Float8),
    ("max_step", Float8),
    ("mean_similarity", Float8),
];

pub(super) fn transitions(chain: &TensorChain, from: Option<u64>, to: Option<u64>) -> Result<Row> {
    let found = chain.analyze_transitions(&Scope::heights(from, to), ValidationConfig::default())?;
    let if_any = |figure: f64| (found.transitions > 0).then_some(figure).into();
    Ok(vec![
        found.epoch.into(),
        found.transitions.into(),
        found.valid.into(),
        (found.transitions - found.valid).into(),
        found.invalid_from.into(),
        found.invalid_to.into(),
        found.too_far.into(),
        if_any(found.mean_step),
        if_any(found.max_step),
        if_any(found.mean_similarity),
    ])
}

impl From<codebooks::Error> for Error {
    fn from(error: codebooks::Error) -> Self {
        let state = match error {
            codebooks::Error::Chain(error) => return error.into(),
            codebooks::Error::NoCodebook => SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
            codebooks::Error::AboveTip { .. } | codebooks::Error::Invalid(_) => {
                SqlState::INVALID_PARAMETER_VALUE
            }
            _ => SqlState::DATA_EXCEPTION,
        };
        Self::new(state, error.to_string())
    }
}
