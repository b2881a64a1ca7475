//! Carries out a dense search: builds what its plan needs, and calls the kernel of its method.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};

use super::cache::get_or_make;
use super::copies::Copies;
use super::plan::Availability::{ForCall, Never, Ready, ToKeep};
use super::plan::{Plan, Shape, plan};
use super::{Cache, Context, SearchSource, costs};
use crate::dense;
use crate::dense::bands::{Banded, Members, Probe, Profile};
use crate::dense::kd_tree::{self, TreeSearch};
use crate::dense::search::DenseSearch;
use crate::dense::search::float::portable;
use crate::dense::search::int8::{PackedRows, WithinLists, symmetric_bytes};
use crate::platform::cpu_level::CpuLevel;
use crate::platform::isa::Level;
use crate::platform::pool::map_tasks;
use crate::types::SearchMethod::{self, Bands, Direct, Float, Int8, Tree};
use crate::types::{
    Answers, Cancellation, Goal, KernelError, Metric, Neighbor, RowMask, SearchRows, SearchSpec, SearchStats,
};

/// The lists that a thread clamps at a time.
const CLAMPED_LISTS: usize = 1 << 12;

/// What a kernel returns.
type Found = (Vec<Vec<Neighbor>>, SearchStats);

/// One search. Its answers mean nothing if it is cancelled, or if the guard of its rows has found damage.
#[derive(Clone, Copy)]
pub(crate) struct SearchJob<'a> {
    pub(crate) context: Context<'a>,
    pub(crate) source: SearchSource<'a>,
    pub(crate) queries: SearchRows<'a>,
    pub(crate) spec: SearchSpec<'a>,
    /// For an approximate search: the rows of the IVF lists, and the lists of each query.
    pub(crate) within: Option<(&'a Members, &'a [Probe])>,
}

impl<'a> SearchJob<'a> {
    pub(crate) fn new(
        context: Context<'a>,
        source: SearchSource<'a>,
        queries: SearchRows<'a>,
        spec: SearchSpec<'a>,
    ) -> Self {
        Self { context, source, queries: queries.for_metric(spec.metric), spec, within: None }
    }

    fn shape(&self) -> Shape {
        let share = |(members, probes): (&Members, &[Probe])| {
            let probed: usize = probes.iter().map(|probe| probe.lists.len()).sum();
            probed as f64 / (probes.len() * members.sizes.len()) as f64
        };
        Shape {
            probed: self.within.map(share),
            is_symmetric: self.is_symmetric(),
            ..self.source.shape(self.context, self.queries.rows(), &self.spec)
        }
    }

    /// [`Shape::is_symmetric`].
    fn is_symmetric(&self) -> bool {
        let rows = self.source.rows.for_metric(self.spec.metric);
        let Some(k) = self.spec.goal.k else { return false };
        self.within.is_none()
            && self.spec.limits.is_empty()
            && self.source.guard.is_none()
            && costs::suits_symmetry(rows.rows(), rows.dim(), k)
            && rows.is_same_table(self.queries)
            && self.context.cancellation.budget.allows(2 * symmetric_bytes(rows.rows(), rows.dim(), k))
    }

    /// What the planner would choose.
    pub(crate) fn method(&self) -> SearchMethod {
        plan(&self.shape()).method
    }

    /// The nanoseconds that the planner expects on one thread.
    pub(crate) fn expected_ns(&self) -> f64 {
        let shape = self.shape();
        // A tree that is only tried gives way to a scan if it is slower.
        plan(&shape).time.min(plan(&Shape { tree: Never, ..shape }).time)
    }

    /// The same search with the k-d tree that it would build, whose trial tells the planner how much it skips. A source
    /// that keeps nothing gets it in `for_this_call`.
    pub(crate) fn with_tried_tree(&self, for_this_call: &'a Cache) -> Self {
        let shape = self.shape();
        let source = match shape.tree {
            _ if plan(&shape).method != Tree => return *self,
            ToKeep => self.source,
            ForCall if self.spec.only.is_none() && self.source.preparation.is_none() => {
                SearchSource { cache: for_this_call, ..self.source }
            }
            _ => return *self,
        };
        get_or_make(source.cache.tree(shape.metric), || self.context.in_pool(|_| self.build_tree(&shape)));
        Self { source, ..*self }
    }

    /// Whether a k-d tree is expected to skip so many rows that no scan can compete, on any device.
    pub(crate) fn has_unrivalled_tree(&self) -> bool {
        let shape = self.shape();
        let share = shape.expected_tree_effort().compared / shape.allowed as f64;
        shape.always_suits_tree() || share <= costs::MAX_UNRIVALLED_TREE_SHARE
    }

    /// # Errors
    /// The spec forces a method that cannot answer it, or a tree that does not fit in memory.
    pub(crate) fn run(&self) -> Result<Answers<Neighbor>, KernelError> {
        let Some(method) = self.spec.method else { return Ok(self.run_unforced()) };
        let shape = self.shape();
        let plan = Plan::forced(&shape, method)?;
        if method == Tree && shape.tree != Ready {
            kd_tree::Tree::check_memory(shape.allowed, shape.dim, self.context.cancellation.budget)?;
        }
        Ok(self.execute(&shape, plan))
    }

    pub(crate) fn run_unforced(&self) -> Answers<Neighbor> {
        let shape = self.shape();
        self.execute(&shape, plan(&shape))
    }

    /// Searches unvalidated rows, if the plan is the f32 scan. That scan detects non-finite values in its sums, so the
    /// rows are read only once. `None` for another method or a non-finite value.
    pub(crate) fn run_unchecked(&self) -> Option<Vec<Vec<Neighbor>>> {
        let level = self.context.simd?;
        let shape = self.shape();
        let Plan { method, time, .. } = plan(&shape);
        if method != Float || is_trivial(&shape) {
            return None;
        }

        // A query of zeros needs no scan, so nothing would check the rows.
        let mut scratch = self.queries.scratch();
        if self.queries.row(0, &mut scratch).iter().all(|&x| x == 0.0) {
            return None;
        }

        self.context.on_threads(time, |threads| {
            let search = self.search(level, threads);
            let mut nearest = search.by_floats(self.queries);
            self.spec.metric.clamp_lists(&mut nearest);
            if search.met_non_finite() { None } else { Some(nearest) }
        })
    }

    fn execute(&self, shape: &Shape, plan: Plan) -> Answers<Neighbor> {
        let reads_all = plan.method != Bands || shape.bands != Ready;
        if is_trivial(shape)
            || self.context.cancellation.is_cancelled()
            || reads_all && !self.source.is_sound()
        {
            return Answers::exact(shape.rows, vec![Vec::new(); shape.queries]);
        }
        if plan.method == Bands && shape.bands != Ready {
            return self.prepare_and_run(plan);
        }
        if plan.method == Tree {
            return match self.source.cache.tree(shape.metric).get() {
                Some(tree) if shape.tree == Ready => self.by_tree(tree, shape, plan),
                _ => self.build_tree_and_run(shape),
            };
        }
        if plan.forgone > 0.0 {
            self.source.cache.slot(shape.metric).forgone.fetch_add(plan.forgone as u64, Relaxed);
        }

        let needs_pool = plan.method == Float && self.context.simd.is_none();
        let time = if needs_pool { f64::INFINITY } else { plan.time };
        let found = self.context.on_threads(time, |threads| {
            let thinned = self.without_copies(shape, plan);
            let spec = SearchSpec { only: thinned.as_ref().or(self.spec.only), ..self.spec };
            SearchJob { spec, ..*self }.by(plan.method, plan.building_share(), threads)
        });
        Self::answers(shape, plan, found)
    }

    fn answers(shape: &Shape, plan: Plan, mut found: Found) -> Answers<Neighbor> {
        shape.metric.clamp_lists(&mut found.0);
        Self::with_stats(shape, plan, found)
    }

    fn with_stats(shape: &Shape, plan: Plan, (nearest, stats): Found) -> Answers<Neighbor> {
        let queries_by = |method| if method == plan.method { shape.queries as u64 } else { 0 };
        let SearchStats { pairs, returned, .. } = SearchStats::of(shape.rows, &nearest);
        let stats = SearchStats {
            method: Some(plan.method),
            pairs,
            returned,
            f32_queries: queries_by(Float),
            tree_queries: queries_by(Tree),
            prepared_queries: queries_by(Bands),
            ..stats
        };
        Answers { nearest, stats, probing: None }
    }

    /// Takes one step toward bands, and plans again with what that has shown: first a look at the spectrum, then the
    /// codes.
    fn prepare_and_run(&self, first_plan: Plan) -> Answers<Neighbor> {
        let metric = self.spec.metric;
        let is_forced = self.spec.method.is_some();
        let slot = self.source.cache.slot(metric);
        if !is_forced && slot.guessed.get().is_none() {
            slot.guessed.get_or_init(|| Profile::guess(self.source.rows));
            return self.run_unforced();
        }

        // Other callers do not start the same work meanwhile, and a cancelled attempt is not repeated at once.
        slot.forgone.store(0, Relaxed);
        let own = Cache::default();
        let source = if self.source.preparation.is_some() {
            self.source
        } else {
            SearchSource::new(self.source.rows, &own)
        };
        let cancellation = &self.context.cancellation.part(first_plan.building_share());
        source.build_bands(Context { cancellation, ..self.context }, metric, is_forced);

        let job = SearchJob { source, ..*self };
        let shape = job.shape();
        let plan = match Plan::forced(&shape, Bands) {
            Ok(forced) if is_forced && shape.bands == Ready => forced,
            _ => plan(&shape),
        };
        job.execute(&shape, plan)
    }

    /// The mask of a scan without its surplus [`Copies`], where looking for them is repaid.
    fn without_copies(&self, shape: &Shape, plan: Plan) -> Option<RowMask> {
        if shape.level == CpuLevel::Scalar || shape.allowed < costs::MIN_KEPT_ROWS {
            return None;
        }

        let SearchSource { rows, cache, guard, .. } = self.source;
        let is_repaid = cache.keeps || plan.time > costs::LONG_CALL && shape.queries > 1;
        let may_read = guard.is_none() || plan.method != Bands;
        let copies = if is_repaid && may_read {
            get_or_make(&cache.copies, || Copies::find(rows, self.context.cancellation))?
        } else {
            cache.copies.get()?
        };
        copies.thinned(shape.rows, &self.spec)
    }

    /// Calls the kernel of a method other than the tree. Packing the rows, if that is needed, takes `packing_share` of
    /// the progress.
    fn by(&self, method: SearchMethod, packing_share: f64, threads: usize) -> Found {
        let Self { context, source, queries, spec, within } = *self;
        let with = |level, kernel: &dyn Fn(&DenseSearch<'_>) -> Vec<Vec<Neighbor>>| {
            let search = self.search(level, threads);
            let nearest = kernel(&search);
            (nearest, search.stats())
        };

        match (method, context.simd, within) {
            (Bands, Some(level), _) if let Some(banded) = self.banded() => {
                let probes = within.map(|(_, probes)| probes);
                with(level, &|search| search.by_bands(queries, banded, probes))
            }
            (Int8, Some(level), _) if within.is_none() || queries.rows() > 1 => {
                self.by_int8(level, packing_share, threads)
            }
            (_, _, Some((members, probes))) => self.one_by_one(method, members, probes, threads),
            (Direct, Some(level), _) => with(level, &|search| search.by_scores(queries)),
            (Direct, None, _) => {
                dense::reference::search::search(source.rows, queries, spec, context.cancellation)
            }
            (_, Some(level), _) => with(level, &|search| search.by_floats(queries)),
            (_, None, _) => portable::search(source.rows, queries, spec, context.cancellation),
        }
    }

    /// Builds the tree, and plans again with what its trial has shown.
    fn build_tree_and_run(&self, shape: &Shape) -> Answers<Neighbor> {
        let for_this_call = OnceLock::new();
        let slot = if shape.tree == ToKeep { self.source.cache.tree(shape.metric) } else { &for_this_call };
        if let Some(tree) = get_or_make(slot, || self.context.in_pool(|_| self.build_tree(shape))) {
            let shape = Shape { tree: Ready, tree_effort: tree.effort, ..*shape };
            let plan = if self.spec.method.is_some() { Plan::of(&shape, Tree) } else { plan(&shape) };
            if plan.method == Tree {
                return self.by_tree(tree, &shape, plan);
            }
        }

        drop(for_this_call);
        let shape = Shape { tree: Never, ..*shape };
        self.execute(&shape, plan(&shape))
    }

    /// `None` if it does not fit in memory, or the call is cancelled.
    fn build_tree(&self, shape: &Shape) -> Option<Box<kd_tree::Tree>> {
        let cancellation = self.context.cancellation;
        let mut tree =
            kd_tree::Tree::new(self.source.rows, shape.metric, self.spec.only, cancellation).ok()?;
        if !shape.always_suits_tree() {
            let goal = Goal { k: Some(costs::TYPICAL_K), threshold: None };
            tree.effort = Some(TreeSearch { goal, ..self.tree_search(&tree, 1) }.trial_of_own_rows());
        }
        if cancellation.is_cancelled() { None } else { Some(Box::new(tree)) }
    }

    fn by_tree(&self, tree: &kd_tree::Tree, shape: &Shape, plan: Plan) -> Answers<Neighbor> {
        let found = self.context.on_threads(plan.time, |threads| {
            let (mut nearest, stats) = self.tree_search(tree, threads).run(self.queries);
            // The lists are scattered in memory, so merely reading them takes a good part of such a fast search.
            map_tasks(threads, nearest.chunks_mut(CLAMPED_LISTS), |lists| shape.metric.clamp_lists(lists));
            (nearest, stats)
        });
        Self::with_stats(shape, plan, found)
    }

    fn tree_search<'t>(&'t self, tree: &'t kd_tree::Tree, threads: usize) -> TreeSearch<'t> {
        TreeSearch {
            tree,
            rows: self.source.rows.for_metric(self.spec.metric),
            only: self.spec.only,
            goal: self.spec.goal,
            level: self.context.simd,
            threads,
            cancellation: self.context.cancellation,
        }
    }

    fn by_int8(&self, level: Level, packing_share: f64, threads: usize) -> Found {
        let is_symmetric = self.is_symmetric();
        let packing = &self.context.cancellation.part(packing_share);
        let mut packed = self.packed(level, threads, packing);
        if is_symmetric && packed.is_none() {
            packed = PackedRows::new(level, self.source.rows.for_metric(self.spec.metric), threads, packing)
                .map(Arc::new);
        }

        let probes = self.within.iter().flat_map(|&(_, probes)| probes);
        let probed = Vec::from_iter(probes.map(|probe| &probe.lists[..]));
        let within = self.within.map(|(members, _)| WithinLists {
            probed: &probed,
            list_of_row: members.list_of_row(),
            lists: members.sizes.len(),
        });

        let mut search = self.search(level, threads);
        if let Some(packed) = &packed {
            search.squares = &packed.squares;
        }
        let nearest = match packed.as_deref() {
            Some(packed) if is_symmetric => search.by_symmetry(packed),
            packed => search.by_int8(self.queries, packed, within),
        };
        (nearest, search.stats())
    }

    /// The bands, if they have been built.
    fn banded(&self) -> Option<Banded<'a>> {
        let prepared = self.source.cache.prepared(self.spec.metric)?;
        let codes = prepared.codes.get()?;
        Some(Banded { guard: self.source.guard, ..prepared.banded(codes) })
    }

    fn search(&self, level: Level, threads: usize) -> DenseSearch<'a> {
        self.context.cancellation.begin(self.queries.rows() as u64 * self.source.rows.rows() as u64);
        DenseSearch::new(level, self.source.rows, self.spec, threads, self.context.cancellation)
    }

    /// The packed rows, if they are to be kept.
    fn packed(&self, level: Level, threads: usize, cancellation: &Cancellation) -> Option<Arc<PackedRows>> {
        let SearchSource { rows, cache, .. } = self.source;
        let metric = self.spec.metric;
        let kept = cache.packed(rows, metric);
        if kept.is_some() || !cache.keeps {
            return kept;
        }

        let packed = PackedRows::new(level, rows.for_metric(metric), threads, cancellation)?;
        Some(cache.keep_packed(rows, metric, packed))
    }

    /// Searches for each query by itself, with the rows of its lists as the filter.
    fn one_by_one(&self, method: SearchMethod, members: &Members, probes: &[Probe], threads: usize) -> Found {
        let found = map_tasks(threads, probes.iter().enumerate(), |(query, probe)| {
            let rows = probe.lists.iter().flat_map(|&list| members.of(list)).map(|&row| row as usize);
            let mask = RowMask::of(members.rows.len(), rows.filter(|&row| self.spec.allows(row)));
            if mask.count() == 0 || self.context.cancellation.is_cancelled() {
                return Found::default();
            }

            let values = self.queries.gather(query..query + 1);
            let context = Context { cancellation: Cancellation::NONE, ..self.context };
            let spec = SearchSpec {
                only: Some(&mask),
                limits: self.spec.limits.get(query..=query).unwrap_or_default(),
                ..self.spec
            };
            let job = SearchJob::new(context, self.source, self.queries.view_of(&values).into(), spec);
            job.by(method, 0.0, threads.div_ceil(probes.len()))
        });

        let mut answers = Vec::new();
        let mut total = SearchStats::default();
        for (mut nearest, stats) in found {
            answers.push(nearest.pop().unwrap_or_default());
            total += stats;
        }
        (answers, total)
    }

    /// The answers, on this thread. `rows_of` gives all rows that the query with this number may want.
    #[cfg(feature = "gpu")]
    pub(crate) fn among(
        &self,
        level: Level,
        rows_of: &(dyn Fn(usize) -> Vec<u32> + Sync),
    ) -> Vec<Vec<Neighbor>> {
        let packed = self.source.cache.packed(self.source.rows, self.spec.metric);
        let mut search = self.search(level, 1);
        if let Some(packed) = &packed {
            search.squares = &packed.squares;
        }
        search.among(self.queries, rows_of)
    }
}

/// Whether every answer is empty. The filters compare squared distances, so they would keep rows within a negative
/// radius.
fn is_trivial(shape: &Shape) -> bool {
    let is_negative_radius =
        shape.metric == Metric::L2 && shape.goal.threshold.is_some_and(|t| t.to_f64() < 0.0);
    shape.goal.k == Some(0) || shape.allowed == 0 || shape.queries == 0 || is_negative_radius
}
