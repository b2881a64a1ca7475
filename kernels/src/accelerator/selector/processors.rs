//! The two sides that a selector measures, and how each runs the [`Request`] of a [sample](super::samples).

use std::time::Duration;

use crate::accelerator::{Accelerator, Request, seconds};
use crate::backend::Engine;
use crate::planner::SearchJob;
use crate::planner::corpus::Corpus;
use crate::platform::cpu_level::CpuLevel;
use crate::platform::pool::install;
use crate::run::Fallback;
use crate::types::{Cancellation, SearchRows, SparseJoinOptions};

/// The accelerator, the CPU, and the threads that either may use.
#[derive(Clone, Copy)]
pub(crate) struct Processors<'a> {
    pub(crate) accelerator: &'a dyn Accelerator,
    pub(crate) cpu: &'a dyn Cpu,
    pub(crate) pool: &'a rayon::ThreadPool,
}

/// The CPU's side. Tests replace it by one that only advances their clock. Its methods are called in the pool.
pub(crate) trait Cpu: Sync {
    fn level(&self) -> CpuLevel;

    fn pack<'a>(&self, rows: SearchRows<'a>) -> Corpus<'a>;

    /// The nanoseconds that a planner expects on one thread, if the request has one.
    fn planned_ns(&self, request: &Request<'_>) -> Option<f64>;

    fn run(&self, request: &Request<'_>);
}

impl Processors<'_> {
    pub(super) fn threads(self) -> usize {
        self.pool.current_num_threads()
    }

    /// The time of work for which a planner expects this many nanoseconds on one thread.
    pub(super) fn on_all_threads(self, ns: f64) -> Duration {
        seconds(ns * 1e-9 / self.threads() as f64)
    }

    pub(super) fn install<T: Send>(self, work: impl FnOnce() -> T + Send) -> T {
        install(self.pool, work)
    }

    pub(super) fn on_cpu(self, request: &Request<'_>) {
        self.install(|| self.cpu.run(request));
    }

    /// Runs on the accelerator, which must have a version of it.
    pub(super) fn on_device(self, request: &Request<'_>) -> Result<(), Fallback> {
        let accelerator = self.accelerator;
        accelerator.accepts(request)?;
        self.install(|| match *request {
            Request::ConflictMatrices(inputs, thresholds) => {
                accelerator.conflict_matrices(inputs, thresholds).map(drop)
            }
            Request::CosineConflicts(rows, thresholds) => {
                accelerator.cosine_conflicts(rows, thresholds).map(drop)
            }
            Request::Search(corpus, queries, spec) => {
                accelerator.search(corpus, queries, spec, Cancellation::NONE).map(drop)
            }
            Request::KMeansCodes(codes, dim, options) => {
                accelerator.kmeans_codes(codes, dim, options).map(drop)
            }
            Request::SparseJoin(pairs, similarity, at_least) => {
                let mut chunks =
                    accelerator.sparse_join(&pairs, similarity, at_least, false, Cancellation::NONE)?;
                chunks.try_for_each(|chunk| chunk.map(drop))
            }
            _ => Err(Fallback::NoVersion),
        })
    }
}

impl Cpu for Engine {
    fn level(&self) -> CpuLevel {
        Self::level(self)
    }

    fn pack<'a>(&self, rows: SearchRows<'a>) -> Corpus<'a> {
        self.corpus(rows, Cancellation::NONE)
    }

    fn planned_ns(&self, request: &Request<'_>) -> Option<f64> {
        let cancellation = Cancellation::NONE;
        match *request {
            Request::Search(corpus, queries, spec) => {
                let job = SearchJob::new(self.context(cancellation), corpus.source(), queries, spec);
                Some(job.expected_ns())
            }
            Request::SparseJoin(pairs, similarity, at_least) => {
                let options = SparseJoinOptions::new(similarity, at_least);
                Some(self.plan_sparse_join(&pairs, &options, at_least, cancellation)?.expected_ns())
            }
            _ => None,
        }
    }

    fn run(&self, request: &Request<'_>) {
        let cancellation = Cancellation::NONE;
        match *request {
            Request::ConflictMatrices(inputs, thresholds) => {
                for input in inputs {
                    drop(self.conflict_matrix(input, thresholds, cancellation));
                }
            }
            Request::CosineConflicts(rows, thresholds) => {
                drop(self.cosine_conflicts(rows, thresholds, cancellation));
            }
            Request::Search(corpus, queries, spec) => {
                drop(
                    SearchJob::new(self.context(cancellation), corpus.source(), queries, spec).run_unforced(),
                );
            }
            Request::KMeansCodes(codes, dim, options) => drop(self.kmeans_codes(codes, dim, options)),
            Request::SparseJoin(pairs, similarity, at_least) => {
                drop(self.all_pairs(&pairs, similarity, at_least, cancellation));
            }
            _ => {}
        }
    }
}
