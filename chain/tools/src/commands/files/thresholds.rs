//! `conflicts --sweep`: how many transactions each conflict threshold would refuse.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::num::NonZeroU32;
use std::path::Path;

use serde::Serialize;
use tensor_chain::{ConflictFigures, Parameters};
use tensor_datasets::files::ReadOptions;
use tensor_kernels::{Decimal, DeltaVector, DeltaWindow, Kernels, SparseVec, Thresholds, ThresholdsBuilder};

use super::input::Input;
use crate::config::Config;
use crate::device;
use crate::exit::Failure;
use crate::format::{counted, grouped};
use crate::progress::Progress;

/// The thresholds that are tried besides the chain's own, in hundredths.
const COSINES: [i32; 9] = [50, 60, 70, 80, 85, 90, 95, 97, 99];
const JACCARD_INDICES: [i32; 4] = [30, 50, 70, 90];
/// Deltas in one call of the kernel, like those of a block.
const BLOCK: usize = 256;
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
    /// The number of transactions that begin together.
    concurrent: usize,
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
    /// Tries thresholds on the rows of a file, around the preset that suits them.
    pub fn of_file(
        config: &Config,
        path: &Path,
        options: &ReadOptions,
        concurrent: usize,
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
        Self::of(config, &device::open(config)?, &deltas, &label, parameters, concurrent)
    }

    /// Tries thresholds around `own`. Each run of `concurrent` deltas begins together and commits in order.
    pub fn of(
        config: &Config,
        kernels: &Kernels,
        deltas: &[DeltaVector],
        label: &dyn Fn(usize) -> String,
        own: Parameters,
        concurrent: usize,
    ) -> Result<Self, Failure> {
        let candidates = candidates(own);
        let progress = Progress::new(config, "comparing", candidates.len() * deltas.len());
        let (mut rows, mut suggestion) = (Vec::new(), None);
        for parameters in candidates {
            let (conflict, structural) = (parameters.conflict_threshold, parameters.structural_threshold);
            let orthogonal = parameters.orthogonal_threshold;
            let thresholds =
                ThresholdsBuilder { orthogonal, conflict, structural, ..ThresholdsBuilder::default() }
                    .build()?;
            let mut pairs = Vec::new();
            for (start, group) in (0..).step_by(concurrent).zip(deltas.chunks(concurrent)) {
                let refused = refusals(kernels, group, &thresholds, &progress)?;
                pairs.extend(
                    refused.into_iter().map(|(accepted, refused)| (start + accepted, start + refused)),
                );
            }
            let figures =
                |&(a, b): &(usize, usize)| (a, b, ConflictFigures::of(&deltas[a], &deltas[b], &thresholds));
            let mut pairs: Vec<_> = pairs.iter().map(figures).collect();
            pairs.sort_by(|a, b| a.2.cosine.abs().total_cmp(&b.2.cosine.abs()));
            let example = |&(a, b, ConflictFigures { rule, cosine, jaccard, .. })| Example {
                accepted: label(a),
                refused: label(b),
                rule: rule.name(),
                cosine,
                jaccard,
            };
            let share = pairs.len() as f64 / deltas.len().max(1) as f64;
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
                refused: pairs.len(),
                share,
                examples: pairs.iter().take(EXAMPLES).map(example).collect(),
                init: init_command(parameters),
            });
        }
        Ok(Self { deltas: deltas.len(), dim: own.dim.get(), concurrent, thresholds: rows, suggestion })
    }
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

/// The pairs (accepted, refused) of a group, as a chain decides them: a delta that is refused blocks no later one.
fn refusals(
    kernels: &Kernels,
    group: &[DeltaVector],
    thresholds: &Thresholds,
    progress: &Progress,
) -> Result<Vec<(usize, usize)>, Failure> {
    let mut window = DeltaWindow::new(group.first().map_or(0, DeltaVector::dim));
    let (mut accepted, mut pairs) = (Vec::new(), Vec::new());
    for (start, block) in (0..).step_by(BLOCK).zip(group.chunks(BLOCK)) {
        let deltas: Vec<_> = block.iter().map(|delta| (delta, 0)).collect();
        let found = kernels.conflict_window(&window, &deltas, thresholds)?.value;
        let committed = found.first.iter().enumerate();
        let mut refused_by: BTreeMap<usize, usize> =
            committed.filter_map(|(at, row)| Some((at, accepted[(*row)? as usize]))).collect();
        // The pairs are ascending, so the fate of the earlier delta is known.
        for (earlier, later) in found.within {
            if !refused_by.contains_key(&(earlier as usize)) {
                refused_by.entry(later as usize).or_insert(start + earlier as usize);
            }
        }
        for (at, delta) in block.iter().enumerate().filter(|(at, _)| !refused_by.contains_key(at)) {
            window.push(delta)?;
            accepted.push(start + at);
        }
        pairs.extend(refused_by.into_iter().map(|(at, by)| (by, start + at)));
        progress.advance(block.len() as _);
    }
    Ok(pairs)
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
        let (deltas, concurrent) =
            (counted(self.deltas as u64, "transaction"), grouped(self.concurrent as u64));
        writeln!(
            f,
            "{deltas} with deltas of dimension {}, of which {concurrent} at a time begin together",
            self.dim
        )?;
        writeln!(f, "cosine  Jaccard    refused     share  the least similar of the refused pairs")?;
        let short = |label: &str| match label.char_indices().nth(LABEL_WIDTH) {
            Some((end, _)) => format!("{:?}...", &label[..end]),
            None => format!("{label:?}"),
        };
        for Row { conflict_threshold, structural_threshold, refused, share, examples, init } in
            &self.thresholds
        {
            let jaccard = structural_threshold.map_or("off".to_owned(), |threshold| threshold.to_string());
            let (refused, percent) = (grouped(*refused as u64), 100.0 * share);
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
