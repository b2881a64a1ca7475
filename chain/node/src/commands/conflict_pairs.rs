//! `conflicts --list`: the conflicting pairs among a chain's supplied deltas.

use std::fmt;
use std::path::Path;

use serde::Serialize;
use tensor_chain::{ConflictFigures, TensorChain};
use tensor_datasets::files::write::{Cell, Column, ColumnType};
use tensor_kernels::{DeltaBatch, DeltaVector};
use tensor_tools::commands::files::results::{Results, integer};
use tensor_tools::format::counted;

use crate::config::Config;
use crate::exit::Failure;

const COLUMNS: [Column; 9] = [
    Column::new("left_height", ColumnType::Integer),
    Column::new("left_position", ColumnType::Integer),
    Column::new("left_key", ColumnType::Text),
    Column::new("right_height", ColumnType::Integer),
    Column::new("right_position", ColumnType::Integer),
    Column::new("right_key", ColumnType::Text),
    Column::new("rule", ColumnType::Text),
    Column::new("cosine", ColumnType::Float),
    Column::new("jaccard", ColumnType::Float),
];
/// Maximum pairs per kernel call, which returns them all in memory.
const MAX_PAIRS: usize = 1 << 20;

/// A transaction with a supplied delta.
struct Supplied {
    height: u64,
    position: usize,
    /// The key of its first operation.
    key: String,
    delta: DeltaVector,
}

impl Supplied {
    fn cells(&self) -> [Cell<'_>; 3] {
        let height = Cell::Integer(i64::try_from(self.height).unwrap_or(i64::MAX));
        [height, integer(self.position), Cell::Text(&self.key)]
    }
}

#[derive(Serialize)]
struct Summary {
    deltas: usize,
    window: usize,
}

/// Lists the pairs within each window, ordered by the earlier transaction and then by the later one.
pub(super) fn list(
    config: &Config,
    chain: &TensorChain,
    window: usize,
    out: Option<&Path>,
) -> Result<(), Failure> {
    let (params, kernels, supplied) = (chain.params()?, chain.kernels()?, supplied(chain)?);
    let mut results = Results::without_input(&config.local(), out, &COLUMNS)?;
    let pack =
        |rows: &[Supplied]| DeltaBatch::pack(params.embedding_dim.get(), rows.iter().map(|row| &row.delta));
    for rows in supplied.chunks(window) {
        let (all, step) = (pack(rows)?, (MAX_PAIRS / rows.len()).max(1));
        for (first, strip) in (0..).step_by(step).zip(rows.chunks(step)) {
            let strip = pack(strip)?;
            let list =
                kernels.conflict_cross((&strip).into(), (&all).into(), None, &params.thresholds)?.value;
            for pair in list.pairs() {
                let (left, right) = (first + pair.left as usize, pair.right as usize);
                if left < right && pair.class.should_reject() {
                    let (left, right) = (&rows[left], &rows[right]);
                    let found = ConflictFigures::of(&left.delta, &right.delta, &params.thresholds);
                    let figures = [
                        Cell::Text(found.rule.name()),
                        Cell::Float(found.cosine),
                        Cell::Float(found.jaccard),
                    ];
                    results.push([left.cells(), right.cells(), figures].as_flattened())?;
                }
            }
        }
    }
    Ok(results.finish_without_input(&config.local(), Summary { deltas: supplied.len(), window })?)
}

fn supplied(chain: &TensorChain) -> Result<Vec<Supplied>, Failure> {
    let mut supplied = Vec::new();
    for block in chain.iter() {
        let block = block?;
        for (position, changeset) in block.changesets.iter().enumerate() {
            if let (Some(delta), Some(first)) = (changeset.supplied_delta(), changeset.transactions().first())
            {
                let (height, key) = (block.header.height.0, first.key().to_owned());
                supplied.push(Supplied { height, position, key, delta: delta.clone() });
            }
        }
    }
    Ok(supplied)
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let deltas = counted(self.deltas as u64, "delta");
        write!(f, "conflicting pairs among {deltas} in windows of {}, keys taken as disjoint", self.window)
    }
}
