//! All that a selector knows of a call: its [`Work`], and what the host does if the accelerator computes it.

use std::time::Duration;

use super::listed::listed_components;
use super::processors::Processors;
use super::work::{ROUNDS, Work, padded};
use crate::accelerator::{FOLDED_COLUMNS, Request, is_folded};
use crate::exact::{AnyComparison, ConflictInput};
use crate::planner::costs::int8_product_ns;
use crate::platform::cpu_level::CpuLevel;
use crate::run::Class;
use crate::types::Similarity;

/// A join prepares each row twice, or also bounds its rounding. That takes this many times as long as for a search.
const JOIN_CODING: f64 = 2.5;
/// Choosing among a row's shortlist of entries, and using the result, takes this many times as long as coding the row.
const LOOKUP_CODING: f64 = 1.5;
/// The same for a delta's share in the checksums of a window.
const CHECKSUM_CODING: f64 = 0.5;

#[derive(Debug, Clone, Copy)]
pub(crate) struct Workload {
    pub(super) work: Work,
    pub(super) host: HostWork,
    /// Whether the units are a guess, as where the rounds or the strength of a filter are unknown. The time of such a
    /// call says nothing about the rates.
    pub(super) is_guess: bool,
}

/// The host's share of a call on the accelerator.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct HostWork {
    /// Components that are coded.
    pub(super) coded: f64,
    /// Components of a corpus, which the device keeps between searches if they fit.
    pub(super) corpus: f64,
    /// Whether that corpus outlives the call.
    pub(super) is_kept: bool,
    /// Pairs whose sums are verified.
    pub(super) verified: f64,
    /// [`Work::items`].
    pub(super) items: f64,
}

impl Workload {
    /// `None` if the CPU is always faster.
    pub(crate) fn of(request: &Request<'_>) -> Option<Self> {
        let mut workload = Self::from(Work::of(request)?);
        workload.is_guess =
            matches!(request, Request::KMeans { .. } | Request::KMeansCodes(..) | Request::DenseJoin(_));

        let host = &mut workload.host;
        host.coded = coded_components(request);
        match *request {
            Request::Search(corpus, ..) => {
                host.corpus = components(corpus.rows().rows(), corpus.rows().dim());
                host.is_kept = corpus.is_packed();
            }
            Request::ConflictMatrices(inputs, _) if inputs.iter().any(ConflictInput::is_verified) => {
                let pairs = |input: &ConflictInput<'_>| match &input.comparison {
                    AnyComparison::Deltas(job) => job.left.rows() as f64 * job.right.rows() as f64,
                    AnyComparison::Sparse(_) => 0.0,
                };
                host.verified = inputs.iter().map(pairs).sum();
                host.items = 0.0;
            }
            Request::ConflictWindow { pairs, .. } => {
                host.verified = pairs as f64;
                host.items = 0.0;
            }
            // These borrow the class of another operation, and do not have its items.
            Request::Quantize(..) | Request::KMeans { .. } | Request::DenseJoin(_) => host.items = 0.0,
            _ => {}
        }
        Some(workload)
    }

    /// The same request with the pairs that a device would list, if there are any.
    pub(crate) fn with_listed_pairs(self, request: &Request<'_>) -> Option<Self> {
        let listed = listed_components(request);
        (listed > 0.0)
            .then_some(Self { host: HostWork { coded: self.host.coded + listed, ..self.host }, ..self })
    }

    /// The same call, for which a planner expects the CPU to take this many nanoseconds on one thread. Unlike the
    /// shape, a planner knows what a tree or a filter will skip.
    pub(crate) fn planned(self, level: CpuLevel, cpu_ns: f64) -> Self {
        Self { work: Work { cpu: cpu_ns / unit_ns(self.work.class, level), ..self.work }, ..self }
    }

    /// The CPU's time before anything is measured.
    pub(super) fn nominal_cpu_time(&self, processors: Processors<'_>) -> Duration {
        processors.on_all_threads(self.work.cpu * unit_ns(self.work.class, processors.cpu.level()))
    }
}

/// With as much of the host's share as the work alone tells.
impl From<Work> for Workload {
    fn from(work: Work) -> Self {
        Self { work, host: HostWork { items: work.items(), ..HostWork::default() }, is_guess: false }
    }
}

impl HostWork {
    /// The components that are coded before the device starts, given how many it can keep.
    pub(super) fn coded_first(&self, resident_values: f64) -> f64 {
        let is_resident = self.is_kept && self.corpus <= resident_values;
        self.coded + if is_resident { 0.0 } else { self.corpus }
    }
}

/// What a CPU's unit of a class takes on the scale of the planners.
fn unit_ns(class: Class, level: CpuLevel) -> f64 {
    /// A byte that is read from memory.
    const READ_NS: f64 = 0.06;
    /// Two entries of sparse rows that meet.
    const MEETING_NS: f64 = 0.5;

    match class {
        Class::SearchMany | Class::KMeans | Class::CosineBytes => int8_product_ns(level),
        Class::CosineDeltas => 2.0 * int8_product_ns(level),
        Class::SearchFew => READ_NS,
        Class::ConflictMatrix | Class::AllPairs => MEETING_NS,
    }
}

fn coded_components(request: &Request<'_>) -> f64 {
    let lookups = |rows: usize, entries: usize, dim: usize, rounds: usize| {
        components(rows + rounds * entries, dim) + LOOKUP_CODING * components(rows * rounds, dim)
    };
    match *request {
        Request::Quantize(book, rows) => lookups(rows.rows(), book.len(), rows.dim(), 1),
        Request::KMeans { rows, dim, k, max_iterations } => {
            lookups(rows, k.min(rows), dim, max_iterations.clamp(1, ROUNDS))
        }
        Request::DenseJoin(pairs) => JOIN_CODING * components(pairs.distinct_rows(), pairs.left.dim()),
        Request::SparseJoin(pairs, Similarity::Cosine, _) => {
            let right_rows = if pairs.is_triangle() { 0 } else { pairs.right().rows() };
            let columns = if is_folded(&pairs) { FOLDED_COLUMNS } else { pairs.left().dim() as usize };
            JOIN_CODING * components(pairs.left().rows() + right_rows, columns)
        }
        Request::CheckRegions { checks, .. } => match checks.iter().find_map(|(_, region)| region.codebook())
        {
            Some(book) => components(checks.len() + book.len(), book.dim() as usize),
            None => 0.0,
        },
        Request::ConflictWindow { rows, dim, .. } => CHECKSUM_CODING * components(rows, dim),
        _ => 0.0,
    }
}

fn components(rows: usize, dim: usize) -> f64 {
    rows as f64 * padded(dim)
}
