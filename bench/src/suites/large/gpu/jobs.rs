//! The table of a GPU's jobs.

use super::Device;
use crate::suites::large::jobs::{Contender, Distance, Job, NEIGHBOURS, ROWS, Task, peer};

const TORCH: &str = "torch";
const FLASHLIB: &str = "flashlib";

/// The sizes for a million rows. They shrink with the table.
const QUERIES: usize = 16_384;
const SINGLE_QUERIES: usize = 500;
const LABELS: usize = 16_384;
const CENTROIDS: usize = 8_192;
const HELD_OUT: usize = 10_000;
const CONFLICT_ROWS: usize = 100_000;
const WINDOW: usize = 250_000;
const BLOCK_DELTAS: usize = 256;
/// No size shrinks below this, since a GPU does not accept fewer queries without an index.
const MIN_SIZE: usize = 64;

const RESULTS: usize = 10;
const THRESHOLD: f64 = 0.95;
const ROUNDS: usize = 10;
const BLOCKS: usize = 16;

/// The jobs for a table of this shape. The CPU comes first in each, because the other answers are compared with its.
pub(super) fn all(rows: usize, columns: usize, adapter: usize, has_python: bool) -> Vec<Job> {
    let size = |at_a_million: usize| (at_a_million * rows / ROWS).max(MIN_SIZE);
    let job = |name, task, peers: &[&'static str]| {
        let mut contenders =
            Vec::from([Device::Cpu, Device::Gpu(adapter), Device::Auto].map(Contender::OnDevice));
        if has_python {
            contenders.extend(peers.iter().copied().map(peer));
        }
        Job { name, task, data: "", contenders }
    };

    vec![
        job(
            "gpu/neighbours",
            Task::Neighbours { columns, metric: Distance::Cosine, k: NEIGHBOURS },
            &[TORCH, FLASHLIB],
        ),
        job(
            "gpu/queries",
            Task::Queries { rows: rows - size(QUERIES), metric: Distance::Cosine, k: RESULTS },
            &[TORCH, FLASHLIB],
        ),
        job(
            "gpu/single-queries",
            Task::SingleQueries { rows: rows - size(SINGLE_QUERIES), k: RESULTS },
            &[TORCH, FLASHLIB],
        ),
        job("gpu/pairs", Task::DensePairs { threshold: THRESHOLD }, &[TORCH]),
        job("gpu/duplicates", Task::Duplicates { threshold: THRESHOLD }, &[]),
        job(
            "gpu/labels",
            Task::Queries { rows: size(LABELS), metric: Distance::Euclidean, k: 1 },
            &[TORCH, FLASHLIB],
        ),
        job(
            "gpu/kmeans",
            Task::Rounds { rows: rows - size(HELD_OUT), entries: size(CENTROIDS), rounds: ROUNDS },
            &[FLASHLIB],
        ),
        job("gpu/conflicts", Task::Conflicts { rows: size(CONFLICT_ROWS) }, &[]),
        job(
            "gpu/validation",
            Task::Validation { window: size(WINDOW), blocks: BLOCKS, deltas: size(BLOCK_DELTAS) },
            &[],
        ),
    ]
}
