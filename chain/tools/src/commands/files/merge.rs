//! `merge`: adds up those deltas of a file that do not conflict.

use std::collections::BTreeMap;
use std::fmt;
use std::num::NonZeroU32;
use std::path::PathBuf;

use clap::Args;
use serde::Serialize;
use tensor_chain::{BatchConflict, ConflictDetector, ConsensusConfig, ConsensusError, KeyedDelta};
use tensor_kernels::{ConflictClass, KernelError, SparseVec};

use super::flags::VectorArgs;
use super::input::{Description, Input};
use crate::commands::parameters::InitArgs;
use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::format::{counted, grouped};
use crate::{device, notice, output};

/// Every pair is compared, and kept unless it is orthogonal.
const MAX_ROWS: usize = 2_000;

/// Arguments of `merge`.
#[derive(Debug, Args)]
#[command(mut_arg("dim", |arg| arg.hide(true)))]
#[command(mut_arg("orthogonal_threshold", |arg| arg.help("Two deltas are orthogonal if their |cosine| is below T [default: 0.1]")))]
pub struct MergeArgs {
    /// The deltas, one per row and at most 2,000, in any format that `convert` reads.
    file: PathBuf,
    #[command(flatten)]
    thresholds: InitArgs,
    #[command(flatten)]
    vectors: VectorArgs,
}

#[derive(Serialize)]
struct Report {
    inputs: [Description; 1],
    /// The rows that are in the sum, in the order in which they were taken.
    order: Vec<usize>,
    refused: Vec<Refused>,
    merged: Vec<f32>,
    /// The key of each row, if the file has keys.
    #[serde(skip)]
    keys: BTreeMap<usize, String>,
}

/// A row that is not in the sum, and the first one before it that is the reason.
#[derive(Serialize)]
struct Refused {
    row: usize,
    by: usize,
    class: String,
    cosine: f64,
    jaccard: f64,
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all = counted((self.order.len() + self.refused.len()) as u64, "delta");
        writeln!(f, "took {} of {all}", grouped(self.order.len() as u64))?;
        writeln!(f, "order    {:?}", self.order)?;
        let named =
            |row: &usize| self.keys.get(row).map_or_else(|| row.to_string(), |key| format!("{row} {key:?}"));
        for Refused { row, by, class, cosine, jaccard } in &self.refused {
            let (row, by) = (named(row), named(by));
            writeln!(f, "refused  {row}: {class} with {by} (cosine {cosine:.3}, Jaccard {jaccard:.3})")?;
        }
        write!(f, "merged   {:?}", self.merged)
    }
}

pub(super) fn run(config: &Config, args: &MergeArgs) -> Result<(), Failure> {
    if args.thresholds.dim.is_some() {
        return Err(Failure::new(Exit::Usage, "--dim: the deltas have the dimension of the file"));
    }
    let chosen = args.thresholds.parameters()?;
    let thresholds = ConsensusConfig {
        orthogonal_threshold: chosen.orthogonal_threshold,
        conflict_threshold: chosen.conflict_threshold,
        structural_conflict_threshold: chosen.structural_threshold,
        ..ConsensusConfig::default()
    };
    let detector = ConflictDetector::with_kernels(thresholds, device::open(config)?);
    let detector = detector.map_err(|error| Failure::new(Exit::Usage, error))?;
    let input = Input::load(config, &args.file, &args.vectors.options())?;
    if input.rows() > MAX_ROWS {
        let (rows, limit) = (grouped(input.rows() as u64), grouped(MAX_ROWS as u64));
        return Err(input.failure(format_args!("{rows} deltas; the limit is {limit}")));
    }
    let deltas = input.with_dense(|rows| {
        let keys = |row| input.ids().map(|ids| &ids[row]);
        let delta = |(row, values)| {
            Ok(KeyedDelta::from_sparse(SparseVec::from_dense(values)?, keys(row), input.number(row) as u64))
        };
        rows.iter().enumerate().map(delta).collect::<Result<Vec<_>, Failure>>()
    })?;
    let mut parameters = chosen;
    parameters.dim = u32::try_from(input.dim()).ok().and_then(NonZeroU32::new).unwrap_or(chosen.dim);
    let nnz = deltas.iter().map(|delta| delta.vector().nnz()).sum::<usize>() / deltas.len().max(1);
    if parameters.warning_for_delta(nnz).is_some() {
        let warning = "embeddings share all their positions, so any two conflict by the Jaccard rule; use --preset dense";
        notice::warning(config, warning);
    }
    let mut report = merge(&detector, &deltas, input.describe()).map_err(|error| match error {
        // The deltas themselves are finite.
        ConsensusError::Kernel(KernelError::NonFinite { .. }) => {
            input.failure("the sum of the deltas is too large for f32")
        }
        error => input.failure(error),
    })?;
    let keys = input.ids().into_iter().flatten().enumerate();
    report.keys = keys.map(|(row, key)| (input.number(row), key.clone())).collect();
    Ok(output::answer(config.output, &report)?)
}

/// Takes the deltas in merge order, each unless one that was taken conflicts with it or is identical.
fn merge(
    detector: &ConflictDetector,
    deltas: &[KeyedDelta],
    input: Description,
) -> Result<Report, ConsensusError> {
    let mut obstacles = BTreeMap::new();
    for BatchConflict { index_a, index_b, result, .. } in detector.batch_detect_conflicts(deltas)? {
        if !result.can_merge || result.class == ConflictClass::Identical {
            obstacles
                .insert((index_a, index_b), (result.class, result.similarity, result.structural_overlap));
        }
    }
    let number = |index: usize| deltas[index].tx_id() as usize;
    let (mut taken, mut refused) = (Vec::<usize>::new(), Vec::new());
    for next in detector.find_merge_order(deltas)? {
        match taken.iter().find_map(|&by| Some((by, obstacles.get(&(by.min(next), by.max(next)))?))) {
            Some((by, &(class, cosine, jaccard))) => {
                refused.push(Refused {
                    row: number(next),
                    by: number(by),
                    class: class.to_string(),
                    cosine,
                    jaccard,
                });
            }
            None => taken.push(next),
        }
    }
    let sum = detector.merge_all(&taken.iter().map(|&index| deltas[index].clone()).collect::<Vec<_>>())?;
    let merged = sum.merged_delta.map(|sum| sum.to_dense()).unwrap_or_default();
    Ok(Report {
        inputs: [input],
        order: taken.into_iter().map(number).collect(),
        refused,
        merged,
        keys: BTreeMap::new(),
    })
}
