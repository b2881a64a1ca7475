//! `conflicts --sweep`: how many transactions each conflict threshold would refuse.

mod refusals;

use std::collections::BTreeSet;
use std::fmt;
use std::num::NonZeroU32;
use std::path::Path;

use serde::Serialize;
use tensor_chain::{ConflictFigures, Parameters};
use tensor_datasets::files::ReadOptions;
use tensor_kernels::{Decimal, DeltaVector, Kernels, SparseVec, Thresholds, ThresholdsBuilder};

pub use self::refusals::Concurrency;
use self::refusals::{Refusal, refusals};
use super::input::Input;
use crate::config::Config;
use crate::device;
use crate::exit::Failure;
use crate::format::{counted, grouped};
use crate::progress::Progress;

/// The thresholds that are tried besides the chain's own, in hundredths.
const COSINES: [i32; 9] = [50, 60, 70, 80, 85, 90, 95, 97, 99];
const JACCARD_INDICES: [i32; 4] = [30, 50, 70, 90];
/// Example pairs for each threshold.
const EXAMPLES: usize = 2;
/// The suggested thresholds refuse at most this share.
const TOLERATED: f64 = 0.01;
/// Characters of a label in the table.
const LABEL_WIDTH: usize = 60;

/// The transactions that would be refused under each of several thresholds.
#[derive(Debug, Serialize)]
pub struct Sweep {
    deltas: usize,
    dim: u32,
    /// The number of transactions that are open at once.
    concurrent: usize,
    /// Whether one begins whenever another ends. Otherwise they begin in groups.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    sliding: bool,
    thresholds: Vec<Row>,
    /// The `init` command of the first row that refuses few, from the preset or the chain's thresholds on; null if none
    /// does.
    suggestion: Option<String>,
}

#[derive(Debug, Serialize)]
struct Row {
    conflict_threshold: f64,
    /// Null if the Jaccard rule is off.
    structural_threshold: Option<f64>,
    refused: usize,
    share: f64,
    /// The refused pairs with the lowest |cosine|: those that a higher threshold would accept first.
    examples: Vec<Example>,
    init: String,
}

#[derive(Debug, Serialize)]
struct Example {
    accepted: String,
    refused: String,
    rule: &'static str,
    cosine: f64,
    jaccard: f64,
}

impl Sweep {
    /// Like [`of_file_with`](Self::of_file_with), for groups of `concurrent` transactions.
    pub fn of_file(
        config: &Config,
        path: &Path,
        options: &ReadOptions,
        concurrent: usize,
    ) -> Result<Self, Failure> {
        Self::of_file_with(config, path, options, Concurrency::Groups(concurrent))
    }

    /// Tries thresholds on the rows of a file, around the preset that suits them.
    pub fn of_file_with(
        config: &Config,
        path: &Path,
        options: &ReadOptions,
        concurrency: Concurrency,
    ) -> Result<Self, Failure> {
        let input = Input::load(config, path, options)?;
        let round = |row, vector: Result<SparseVec, _>| {
            let delta = vector.and_then(|vector| DeltaVector::from_sparse(&vector));
            delta.map_err(|error| input.failure(format_args!("row {}: {error}", input.number(row))))
        };
        let deltas: Vec<_> = match input.sparse_rows() {
            Some(rows) => {
                let vector = |(indices, values): (&[u32], &[f32])| {
                    SparseVec::new(rows.dim(), indices.into(), values.into())
                };
                (0..rows.rows()).map(|row| round(row, vector(rows.row(row)))).collect()
            }
            None => input.with_dense(|rows| {
                rows.iter()
                    .enumerate()
                    .map(|(row, values)| round(row, SparseVec::from_dense(values)))
                    .collect()
            }),
        }?;

        let dim = deltas.first().and_then(|delta| NonZeroU32::new(delta.dim()));
        let dim = dim.ok_or_else(|| input.failure("there are no deltas"))?;
        let nnz = deltas.iter().map(DeltaVector::nnz).sum::<usize>() / deltas.len();
        let parameters = Parameters::for_vector(dim, nnz);
        parameters.check().map_err(|error| input.failure(error))?;

        let label = |row| {
            input
                .ids()
                .map_or_else(|| format!("row {}", input.number(row)), |ids: &[String]| ids[row].clone())
        };
        Self::of_with(config, &device::open(config)?, &deltas, &label, parameters, concurrency)
    }

    /// Like [`of_with`](Self::of_with), for groups of `concurrent` transactions.
    pub fn of(
        config: &Config,
        kernels: &Kernels,
        deltas: &[DeltaVector],
        label: &dyn Fn(usize) -> String,
        own: Parameters,
        concurrent: usize,
    ) -> Result<Self, Failure> {
        Self::of_with(config, kernels, deltas, label, own, Concurrency::Groups(concurrent))
    }

    /// Tries thresholds around `own`, on transactions that commit in the order of their deltas.
    pub fn of_with(
        config: &Config,
        kernels: &Kernels,
        deltas: &[DeltaVector],
        label: &dyn Fn(usize) -> String,
        own: Parameters,
        concurrency: Concurrency,
    ) -> Result<Self, Failure> {
        let candidates = candidates(own);
        let progress = Progress::new(config, "comparing", candidates.len() * deltas.len());
        let mut rows = Vec::new();
        let mut suggestion = None;

        for parameters in candidates {
            let conflict = parameters.conflict_threshold;
            let structural = parameters.structural_threshold;
            let orthogonal = parameters.orthogonal_threshold;
            let thresholds =
                ThresholdsBuilder { orthogonal, conflict, structural, ..ThresholdsBuilder::default() }
                    .build()?;

            let refusals = refusals(kernels, deltas, concurrency, &thresholds, &progress)?;
            let share = refusals.len() as f64 / deltas.len().max(1) as f64;
            // That few were refused in a sample is no reason for stricter thresholds. Only the pairs can show that.
            if share <= TOLERATED
                && conflict >= own.conflict_threshold
                && structural >= own.structural_threshold
            {
                suggestion.get_or_insert_with(|| init_command(parameters));
            }

            rows.push(Row {
                conflict_threshold: conflict.to_f64(),
                structural_threshold: (structural != Parameters::JACCARD_OFF).then(|| structural.to_f64()),
                refused: refusals.len(),
                share,
                examples: examples(&refusals, deltas, label, &thresholds),
                init: init_command(parameters),
            });
        }

        Ok(Self {
            deltas: deltas.len(),
            dim: own.dim.get(),
            concurrent: concurrency.open(),
            sliding: matches!(concurrency, Concurrency::Sliding(_)),
            thresholds: rows,
            suggestion,
        })
    }
}

/// The least similar of the refused pairs.
fn examples(
    refusals: &[Refusal],
    deltas: &[DeltaVector],
    label: &dyn Fn(usize) -> String,
    thresholds: &Thresholds,
) -> Vec<Example> {
    let figures =
        |pair: &Refusal| ConflictFigures::of(&deltas[pair.accepted], &deltas[pair.refused], thresholds);
    let mut pairs: Vec<_> = refusals.iter().map(|pair| (pair, figures(pair))).collect();
    pairs.sort_by(|(_, a), (_, b)| a.cosine.abs().total_cmp(&b.cosine.abs()));

    let examples = pairs.iter().take(EXAMPLES).map(|(pair, figures)| Example {
        accepted: label(pair.accepted),
        refused: label(pair.refused),
        rule: figures.rule.name(),
        cosine: figures.cosine,
        jaccard: figures.jaccard,
    });
    examples.collect()
}

/// With the Jaccard rule: its thresholds at the given cosine. Then the cosines without it, ascending.
fn candidates(own: Parameters) -> Vec<Parameters> {
    let with_own = |hundredths: &[i32], own| -> BTreeSet<Decimal> {
        hundredths.iter().map(|n| Decimal::from_ten_thousandths(100 * n)).chain([own]).collect()
    };
    let mut pairs = Vec::new();
    if own.structural_threshold != Parameters::JACCARD_OFF {
        let indices = with_own(&JACCARD_INDICES, own.structural_threshold).into_iter();
        pairs.extend(indices.map(|structural| (own.conflict_threshold, structural)));
    }
    let cosines = with_own(&COSINES, own.conflict_threshold).into_iter();
    pairs.extend(cosines.map(|conflict| (conflict, Parameters::JACCARD_OFF)));
    let candidates = pairs.into_iter().map(|pair| {
        let mut parameters = own;
        (parameters.conflict_threshold, parameters.structural_threshold) = pair;
        parameters
    });
    candidates.filter(|parameters| parameters.check().is_ok()).collect()
}

fn init_command(parameters: Parameters) -> String {
    let Parameters { dim, conflict_threshold, structural_threshold, orthogonal_threshold, .. } = parameters;
    let mut command = format!("tensorchain init --dim {dim} --conflict-threshold {conflict_threshold}");
    command += &match structural_threshold {
        Parameters::JACCARD_OFF => " --structural-threshold off".to_owned(),
        threshold => format!(" --structural-threshold {threshold}"),
    };
    if orthogonal_threshold != Parameters::default().orthogonal_threshold {
        command += &format!(" --orthogonal-threshold {orthogonal_threshold}");
    }
    command
}

impl fmt::Display for Sweep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let deltas = counted(self.deltas as u64, "transaction");
        let concurrent = grouped(self.concurrent as u64);
        let overlap = if self.sliding { "are open at any time" } else { "at a time begin together" };
        writeln!(f, "{deltas} with deltas of dimension {}, of which {concurrent} {overlap}", self.dim)?;
        writeln!(f, "cosine  Jaccard    refused     share  the least similar of the refused pairs")?;

        let short = |label: &str| match label.char_indices().nth(LABEL_WIDTH) {
            Some((end, _)) => format!("{:?}...", &label[..end]),
            None => format!("{label:?}"),
        };
        for Row { conflict_threshold, structural_threshold, refused, share, examples, init } in
            &self.thresholds
        {
            let jaccard = structural_threshold.map_or("off".to_owned(), |threshold| threshold.to_string());
            let refused = grouped(*refused as u64);
            let percent = 100.0 * share;
            let mark = if self.suggestion.as_ref() == Some(init) { '*' } else { ' ' };
            write!(f, "{conflict_threshold:<5}{mark}  {jaccard:<7}  {refused:>9}  {percent:>6.2} %")?;
            for (number, Example { accepted, refused, cosine, .. }) in examples.iter().enumerate() {
                let indent = if number == 0 { String::new() } else { format!("\n{:36}", "") };
                write!(f, "{indent}  {cosine:.3}: {} and {}", short(accepted), short(refused))?;
            }
            writeln!(f)?;
        }

        let tolerated = 100.0 * TOLERATED;
        match &self.suggestion {
            Some(init) => write!(
                f,
                "\n* refuses at most {tolerated} %, and is no stricter than the preset or the chain. Take an earlier row if its pairs are \
                 real conflicts, and a later one if these are not.\n  {init}"
            ),
            None => write!(
                f,
                "\nEven the last row refuses more than {tolerated} %. Unless these pairs are real conflicts, the deltas are too much \
                 alike to tell transactions apart."
            ),
        }
    }
}
