//! A search that may go to an accelerator.

use std::cell::Cell;
use std::ops::Range;
use std::time::Instant;

use super::Kernels;
use super::dispatch::Offer;
use super::query_slices::{Lists, QuerySlices, Searcher};
use crate::accelerator::Request;
use crate::accelerator::selector::{Side, Slices};
use crate::planner::corpus::Corpus;
use crate::planner::corpus::batching::BatchKey;
use crate::planner::{Cache, Context, SearchJob};
use crate::run::{Fallback, Run};
use crate::types::{Answers, Cancellation, Neighbor, SearchMethod, SearchRows, SearchSpec, SearchStats};

impl Kernels {
    /// Whether a search is offered to the accelerator. A k-d tree that skips nearly all rows beats it, but one without a
    /// selector is always asked.
    pub(super) fn is_delegated(&self, job: &SearchJob<'_>) -> bool {
        if self.accelerated.is_none() || job.spec.method.is_some() || job.within.is_some() {
            return false;
        }

        let is_offered = match job.method() {
            SearchMethod::Tree if job.has_unrivalled_tree() => self.selector().is_none(),
            SearchMethod::Bands if job.source.preparation.is_some() => self.may_accelerate(),
            _ => job.spec.limits.is_empty() || self.may_accelerate(),
        };
        is_offered && job.source.is_sound()
    }

    /// Runs such a search, batched with those of other callers.
    pub(super) fn delegate(&self, corpus: &Corpus<'_>, job: &SearchJob<'_>) -> Run<Answers<Neighbor>> {
        let SearchSpec { metric, goal, only, .. } = job.spec;
        // The limits belong to this job's queries, which a batch or a slice renumbers.
        let spec = SearchSpec { limits: &[], ..job.spec };

        // Only a trial tells whether the CPU's tree beats the device.
        let for_this_call = Cache::default();
        let is_chosen = self.selector().is_some_and(|selector| !selector.is_absent());
        let job = if is_chosen { job.with_tried_tree(&for_this_call) } else { *job };

        let stats = Cell::new(SearchStats::default());
        let search = |queries: SearchRows<'_>| {
            DelegatedSearch { kernels: self, corpus, job: &job, spec, queries, stats: &stats }.run()
        };

        let run = match &self.accelerated {
            // A thread of the pool must not wait for another caller, who may need the pool. A call that can be
            // cancelled must not answer for others.
            Some(accelerated)
                if accelerated.may_be_asked()
                    && corpus.is_packed()
                    && only.is_none()
                    && self.control().is_none()
                    && self.pool.current_thread_index().is_none() =>
            {
                let key = BatchKey { accelerator: accelerated.id(), dim: job.queries.dim(), metric, goal };
                corpus.batcher().search(key, job.queries, search)
            }
            _ => search(job.queries),
        };

        run.map(|mut nearest| {
            metric.clamp_lists(&mut nearest);
            let mut answers = Answers::exact(corpus.rows().rows(), nearest);
            answers.stats += SearchStats { pairs: 0, returned: 0, ..stats.get() };
            answers
        })
    }
}

struct DelegatedSearch<'a> {
    kernels: &'a Kernels,
    corpus: &'a Corpus<'a>,
    job: &'a SearchJob<'a>,
    spec: SearchSpec<'a>,
    /// Those of the job, and perhaps those of other callers.
    queries: SearchRows<'a>,
    /// What the CPU has done.
    stats: &'a Cell<SearchStats>,
}

impl DelegatedSearch<'_> {
    fn run(&self) -> Run<Lists> {
        let kernels = self.kernels;
        let count = self.queries.rows();
        let slices = QuerySlices::new(self, count, &kernels.cancellation);
        let is_divisible = QuerySlices::is_divisible(self.queries);

        let request = Request::Search(self.corpus, self.queries, self.spec);
        let planner = || Some(self.cpu_ns(0..count));
        let offer = Offer::of(&request)
            .planned_by(&planner)
            .in_slices(is_divisible.then_some(&slices as &dyn Slices));

        let on_cpu = || {
            let start = Instant::now();
            // The CPU never fails.
            kernels.ran(slices.finish(Side::Cpu).unwrap_or_default(), start)
        };
        kernels.run_offer(offer, |_| slices.finish(Side::Device), on_cpu)
    }

    fn job_for<'j>(&'j self, queries: Range<usize>, cancellation: &'j Cancellation) -> SearchJob<'j> {
        let context = Context { cancellation, ..self.job.context };
        SearchJob::new(context, self.job.source, self.queries.slice(queries), self.spec)
    }
}

impl Searcher for DelegatedSearch<'_> {
    fn search(&self, side: Side, queries: Range<usize>, progress: &Cancellation) -> Result<Lists, Fallback> {
        let Self { kernels, corpus, spec, .. } = *self;
        let rows = self.queries.slice(queries.clone());
        match side {
            Side::Device => {
                let accelerator = kernels.accelerator().ok_or(Fallback::Absent)?;
                kernels.install(|| accelerator.search(corpus, rows, spec, progress))
            }
            Side::Cpu => {
                let answers = self.job_for(queries, progress).run_unforced();
                let mut stats = self.stats.get();
                stats += answers.stats;
                self.stats.set(stats);
                Ok(answers.nearest)
            }
        }
    }

    fn cpu_ns(&self, queries: Range<usize>) -> f64 {
        self.job_for(queries, self.job.context.cancellation).expected_ns()
    }

    fn is_own_table(&self) -> bool {
        self.queries.is_same_table(self.corpus.rows())
    }
}
