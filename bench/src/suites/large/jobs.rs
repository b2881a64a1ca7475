//! The table of large jobs: for each its task, its data, and who competes.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tensor_kernels::{KernelError, Metric, Threshold};

use super::gpu::Device;
use super::ours::{self, Call};
use crate::error::BenchError;
use crate::record::large::Scale;

pub(super) const ROWS: usize = 1_000_000;
pub(super) const NEIGHBOURS: usize = 15;

/// The one file that is shared with the everyday scoreboard.
pub(super) const SENTENCES: &str = "sentences.npy";

/// The recall that approximate searches are tuned to, ours and the peers'.
pub(super) const SEARCH_RECALL: f64 = 0.95;
/// The same for approximate joins.
pub(super) const JOIN_RECALL: f64 = 0.99;
/// How far the sample's recall may be below the target before our result counts as wrong.
const RECALL_TOLERANCE: f64 = 0.01;

pub(super) struct Job {
    pub name: &'static str,
    pub task: Task,
    /// The file or folder in the scoreboard's data directory. The jobs of a GPU have none.
    pub data: &'static str,
    pub contenders: Vec<Contender>,
}

/// What a job computes. The Python peers get it as JSON.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub(super) enum Task {
    /// The `k` nearest other rows of every row, in the first `columns` columns.
    Neighbours { columns: usize, metric: Distance, k: usize },
    /// For each row after the first `rows`, the `k` nearest of those.
    Queries { rows: usize, metric: Distance, k: usize },
    /// All pairs of rows with at least this cosine.
    DensePairs { threshold: f64 },
    /// The centroids of k-means on `rows` rows.
    Codebook { rows: usize, entries: usize },
    /// The nearest centroid of each of `rows` rows. The input has `entries` more rows before them: the centroids.
    Labels { rows: usize, entries: usize },
    /// All pairs of lines whose TF-IDF 3-grams have at least this cosine.
    TextPairs { threshold: f64 },
    /// For each of the first `queries` lines, the one after those whose TF-IDF 3-grams have the highest cosine.
    BestMatch { queries: usize },
    /// Drops each document whose shingles have at least this Jaccard index with those of an earlier, kept one.
    Documents { shingle_words: usize, threshold: f64 },
    /// Drops each vector of some Parquet shards that has at least this cosine with an earlier, kept one.
    Shards { threshold: f64, memory_mib: usize },
    /// As `Queries`, but by cosine and one at a time, in rows that have been searched before.
    SingleQueries { rows: usize, k: usize },
    /// Drops each row that has at least this cosine with an earlier, kept one.
    Duplicates { threshold: f64 },
    /// So many rounds of Lloyd's method on the first `rows` rows, from the first `entries` of them.
    Rounds { rows: usize, entries: usize, rounds: usize },
    /// The conflict classes of all pairs of the first `rows` rows, as deltas.
    Conflicts { rows: usize },
    /// Compares blocks of new deltas with a window of the first `window` rows, as a node does.
    Validation { window: usize, blocks: usize, deltas: usize },
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Distance {
    Euclidean,
    Cosine,
}

impl From<Distance> for Metric {
    fn from(distance: Distance) -> Self {
        match distance {
            Distance::Euclidean => Self::L2,
            Distance::Cosine => Self::Cosine,
        }
    }
}

/// A threshold as the decimal number that it is written as.
pub(super) fn decimal(threshold: f64) -> Result<Threshold, KernelError> {
    threshold.to_string().parse()
}

pub(super) enum Contender {
    /// A call of our kernels.
    Kernel(Method),
    /// A dense join of ours that would pass the time limit. It gets only the first `rows` rows, and its time is scaled
    /// by the number of pairs.
    ScaledJoin { method: Method, rows: usize },
    /// Our exact method for the task, on this device.
    OnDevice(Device),
    /// Our whole `dedupe` command. A lower recall is a wrong result.
    DedupeCommand { min_recall: f64 },
    /// The adapter for this package in `bench/peers/large_peers.py`, and the numbers that it is tuned by.
    Peer { package: &'static str, tuning: Vec<(&'static str, f64)> },
    /// A peer that would take minutes or hours to look up `total` rows one by one. It looks up only the first `rows`,
    /// among as many as ever, and its time is scaled by their number.
    SampledPeer { package: &'static str, rows: usize, total: usize },
}

impl Contender {
    /// The package of a peer. `None` for our own methods.
    pub const fn package(&self) -> Option<&'static str> {
        match self {
            Self::Peer { package, .. } | Self::SampledPeer { package, .. } => Some(package),
            Self::Kernel(_) | Self::ScaledJoin { .. } | Self::OnDevice(_) | Self::DedupeCommand { .. } => {
                None
            }
        }
    }
}

/// One of our ways to do a task. A job may list several.
pub(super) struct Method {
    pub name: &'static str,
    pub call: Call,
    /// A lower recall is a wrong result.
    pub min_recall: f64,
}

const EXACT_SEARCH: Contender = exact("exact search", ours::exact_neighbours);
const APPROXIMATE_SEARCH: Contender =
    approximate("approximate search", ours::approximate_neighbours, SEARCH_RECALL);
const EXACT_QUERIES: Contender = exact("exact search", ours::exact_queries);
const APPROXIMATE_QUERIES: Contender =
    approximate("approximate search", ours::approximate_queries, SEARCH_RECALL);
const APPROXIMATE_JOIN: Contender = approximate("approximate join", ours::approximate_join, JOIN_RECALL);
const SPARSE_JOIN: Contender = exact("exact join", ours::sparse_join);
const BEST_MATCH: Contender = exact("exact search", ours::best_match);
const LLOYD: Contender = exact("Lloyd, with labels", ours::lloyd);
const LOCAL: Contender = exact("local, no labels", ours::local_centroids);
const LOCAL_WITH_LABELS: Contender = exact("local, with labels", ours::local_with_labels);
const LOCAL_ROUNDS_ONLY: Contender = exact("local, no labels or full round", ours::local_rounds_only);
const EXACT_LABELS: Contender = exact("exact labels", ours::exact_labels);

pub(super) fn all(scale: Scale) -> Vec<Job> {
    [searches(scale), queries(scale), codebooks(scale), texts(scale)].into_iter().flatten().collect()
}

fn searches(scale: Scale) -> Vec<Job> {
    // NN-descent has no setting for the recall. It needs longer lists for 0.95, the more so the more rows there are.
    let nn_descent = |package, at_a_tenth, at_full_size| {
        let length = if scale == Scale::Full { at_full_size } else { at_a_tenth };
        tuned_peer(package, "n_neighbors", length)
    };

    // At full size, an exact search of wide rows would only run into the time limit.
    let wide_searches = |pynndescent, rinnd| match scale {
        Scale::Full => vec![APPROXIMATE_SEARCH, pynndescent, rinnd],
        Scale::Tenth | Scale::Quick => vec![APPROXIMATE_SEARCH, EXACT_SEARCH, pynndescent, rinnd],
    };

    vec![
        Job {
            name: "neighbours/8",
            task: Task::Neighbours { columns: 8, metric: Distance::Euclidean, k: NEIGHBOURS },
            data: "sift-pca.npy",
            contenders: vec![
                EXACT_SEARCH,
                peer("scipy"),
                nn_descent("pynndescent", 16.0, 16.0),
                nn_descent("rinnd", 16.0, 16.0),
            ],
        },
        Job {
            name: "neighbours/50",
            task: Task::Neighbours { columns: 50, metric: Distance::Euclidean, k: NEIGHBOURS },
            data: "sift-pca.npy",
            contenders: wide_searches(nn_descent("pynndescent", 18.0, 22.0), nn_descent("rinnd", 18.0, 22.0)),
        },
        Job {
            name: "neighbours/256",
            task: Task::Neighbours { columns: 256, metric: Distance::Cosine, k: NEIGHBOURS },
            data: "lines.npy",
            contenders: wide_searches(nn_descent("pynndescent", 26.0, 30.0), nn_descent("rinnd", 27.0, 31.0)),
        },
        Job {
            name: "duplicates/embeddings",
            task: Task::DensePairs { threshold: 0.9 },
            data: "lines.npy",
            contenders: vec![
                APPROXIMATE_JOIN,
                exact_dense_join(scale),
                tuned_peer("faiss-cpu", "recall", JOIN_RECALL),
            ],
        },
        Job {
            name: "duplicates/shards",
            // About half the bytes of the vectors, so they go through scratch files.
            task: Task::Shards { threshold: 0.9, memory_mib: scale.of(240) },
            data: "line-shards",
            contenders: vec![Contender::DedupeCommand { min_recall: JOIN_RECALL - RECALL_TOLERANCE }],
        },
    ]
}

/// Half of a file's rows are searched for the other half.
fn queries(scale: Scale) -> Vec<Job> {
    let job = |name, metric, data| {
        let mut contenders = vec![APPROXIMATE_QUERIES];
        contenders.extend((scale != Scale::Full).then_some(EXACT_QUERIES));
        contenders
            .extend(["faiss-cpu", "pynndescent"].map(|package| tuned_peer(package, "recall", SEARCH_RECALL)));
        Job { name, task: Task::Queries { rows: scale.rows() / 2, metric, k: NEIGHBOURS }, data, contenders }
    };
    vec![
        job("queries/50", Distance::Euclidean, "sift-pca.npy"),
        job("queries/256", Distance::Cosine, "lines.npy"),
    ]
}

fn codebooks(scale: Scale) -> Vec<Job> {
    /// The local method needs this many, even in a smoke test.
    const MIN_ENTRIES: usize = 16;

    let codebook =
        |rows, entries| Task::Codebook { rows: scale.of(rows), entries: scale.of(entries).max(MIN_ENTRIES) };
    let every_method = || vec![LOCAL, LOCAL_WITH_LABELS, LLOYD, peer("faiss-cpu"), peer("superkmeans")];

    vec![
        Job {
            name: "codebook/1024",
            task: codebook(ROWS, 1_024),
            data: "sift.npy",
            contenders: every_method(),
        },
        Job {
            name: "codebook/65536",
            task: codebook(ROWS, 65_536),
            data: "sift.npy",
            contenders: match scale {
                // Lloyd's method, ours or FAISS's, would only run into the time limit.
                Scale::Full => vec![LOCAL_ROUNDS_ONLY, peer("superkmeans")],
                Scale::Tenth | Scale::Quick => {
                    vec![LOCAL_ROUNDS_ONLY, LLOYD, peer("faiss-cpu"), peer("superkmeans")]
                }
            },
        },
        Job {
            name: "codebook/sentences",
            task: codebook(40_000, 1_024),
            data: SENTENCES,
            contenders: every_method(),
        },
        Job {
            name: "labels/65536",
            // The time is linear in the rows, so a part of them is enough.
            task: Task::Labels { rows: scale.of(20_000), entries: scale.of(65_536) },
            data: "sift.npy",
            contenders: vec![EXACT_LABELS, peer("faiss-cpu")],
        },
    ]
}

fn texts(scale: Scale) -> Vec<Job> {
    const QUERIES: usize = 100_000;
    /// Enough lookups to outweigh the cost of a call, which scaling overstates.
    const TIMED_NAMES: usize = 20_000;
    const TIMED_ADDRESSES: usize = 2_000;

    let sparse_product = |timed: usize, total| {
        let total = scale.of(total);
        Contender::SampledPeer { package: "sp-matmul-rs", rows: timed.min(total), total }
    };

    vec![
        Job {
            name: "matching/names",
            task: Task::TextPairs { threshold: 0.6 },
            data: "names.txt",
            contenders: vec![SPARSE_JOIN, sparse_product(TIMED_NAMES, ROWS)],
        },
        Job {
            name: "matching/addresses",
            task: Task::TextPairs { threshold: 0.5 },
            data: "generated-addresses.txt",
            contenders: vec![SPARSE_JOIN, sparse_product(TIMED_ADDRESSES, ROWS)],
        },
        Job {
            name: "matching/best",
            task: Task::BestMatch { queries: scale.of(QUERIES) },
            data: "generated-addresses.txt",
            contenders: vec![BEST_MATCH, sparse_product(TIMED_ADDRESSES, QUERIES)],
        },
        Job {
            name: "duplicates/documents",
            task: Task::Documents { shingle_words: 5, threshold: 0.8 },
            data: "code",
            // The recall goes by the score alone, whereas the command keeps a text that says something of its own.
            contenders: vec![Contender::DedupeCommand { min_recall: 0.9 }, peer("rensa")],
        },
    ]
}

const fn exact(name: &'static str, call: Call) -> Contender {
    Contender::Kernel(Method { name, call, min_recall: 1.0 })
}

const fn approximate(name: &'static str, call: Call, target: f64) -> Contender {
    Contender::Kernel(Method { name, call, min_recall: target - RECALL_TOLERANCE })
}

fn exact_dense_join(scale: Scale) -> Contender {
    /// Enough rows for the quadratic work to outweigh their preparation, which scaling overstates.
    const TIMED_ROWS: usize = 200_000;

    let method = Method { name: "exact join", call: ours::dense_join, min_recall: 1.0 };
    match scale {
        Scale::Tenth => Contender::Kernel(method),
        // The smoke test takes the path of the full size.
        Scale::Full | Scale::Quick => Contender::ScaledJoin { method, rows: scale.of(TIMED_ROWS) },
    }
}

pub(super) fn peer(package: &'static str) -> Contender {
    Contender::Peer { package, tuning: Vec::new() }
}

fn tuned_peer(package: &'static str, setting: &'static str, value: f64) -> Contender {
    Contender::Peer { package, tuning: vec![(setting, value)] }
}

/// The jobs whose name contains one of the filter's comma-separated parts. Each part must match a job.
pub(super) fn selected(mut jobs: Vec<Job>, filter: Option<&str>) -> Result<Vec<Job>, BenchError> {
    let Some(filter) = filter else { return Ok(jobs) };

    for part in filter.split(',') {
        if part.is_empty() || !jobs.iter().any(|job| job.name.contains(part)) {
            return Err(BenchError::NothingMatches { filter: part.to_owned() });
        }
    }
    jobs.retain(|job| filter.split(',').any(|part| job.name.contains(part)));
    Ok(jobs)
}

/// Finds the method that a child process is to run. At a tenth of its size, a job has all its methods.
pub(super) fn method(job_name: &str, method_name: &str) -> Option<Method> {
    let job = all(Scale::Tenth).into_iter().find(|job| job.name == job_name)?;
    job.contenders.into_iter().find_map(|contender| match contender {
        Contender::Kernel(method) if method.name == method_name => Some(method),
        _ => None,
    })
}

impl Scale {
    pub(super) const fn from_flags(is_quick: bool, is_tenth: bool) -> Self {
        if is_quick {
            Self::Quick
        } else if is_tenth {
            Self::Tenth
        } else {
            Self::Full
        }
    }

    /// This scale's part of a number of rows, entries or shards.
    pub(super) fn of(self, count: usize) -> usize {
        let divisor = match self {
            Self::Full => 1,
            Self::Tenth => 10,
            Self::Quick => 500,
        };
        (count / divisor).max(1)
    }

    pub(super) fn rows(self) -> usize {
        self.of(ROWS)
    }

    pub(super) fn held_out_rows(self) -> usize {
        if self == Self::Quick { 100 } else { 10_000 }
    }

    pub(super) fn time_limit(self) -> Duration {
        Duration::from_secs(if self == Self::Full { 600 } else { 60 })
    }
}
