//! Estimates how much of a step is done, from the phases of its kernels.
//!
//! A kernel restarts its progress for each phase, and does not say how many will follow. So a gauge recognises the
//! phases that matter by what they count:
//!
//! | phase | its total |
//! |---|---|
//! | a scan of dense rows, for each segment of an index | queries × rows |
//! | a search in a tree, a graph or sparse rows, or by the scalar code | queries |
//! | packing rows, sorting them into lists, coding them, or linking them in a graph | rows |
//! | Lloyd's algorithm | runs × k × (the most iterations + 1) |

use tensor_kernels::{TrainMethod, TrainOptions};

/// The fewest columns for which a search may sort and code the rows first.
const MIN_PREPARED_DIM: usize = 112;
/// Packing is over within fewer readings, so it is not mistaken for a search with as many queries as rows.
const MIN_READINGS: u32 = 3;
/// The usual share of an index's largest segment in the time of a search.
const LARGEST_SEGMENT: f64 = 0.85;
/// The share of the rest of a refresh that each of its long phases is taken for.
const REFRESH_PHASE: f64 = 0.4;
/// The iterations of k-means that take about equally long, before most rows have settled.
const EARLY_ITERATIONS: f64 = 5.0;
/// Lists are trained with fewer iterations than this.
const MAX_LIST_ITERATIONS: u64 = 32;
/// The rows on which recall is measured by default.
const CALIBRATION_ROWS: usize = 1_000;

/// What the kernels of a step have counted.
#[derive(Clone, Copy, Default)]
pub(crate) struct Reading {
    /// The totals of the phases before the current one.
    pub(super) earlier: u64,
    pub(super) done: u64,
    pub(super) total: u64,
}

impl Reading {
    fn of_phase(self) -> f64 {
        self.done as f64 / self.total.max(1) as f64
    }

    /// The work of all phases, as a multiple of `units`.
    fn of(self, units: f64) -> f64 {
        (self.earlier as f64 + self.done as f64) / units.max(1.0)
    }
}

/// Turns successive readings into the fraction of a step. It may go back: Python shows the greatest so far.
pub(crate) trait Gauge: FnMut(Reading) -> f64 + Send + 'static {}

impl<F: FnMut(Reading) -> f64 + Send + 'static> Gauge for F {}

/// For a step with one long phase. A finished phase may only have prepared for that one, so it does not count.
pub(super) fn phase(reading: Reading) -> f64 {
    if reading.done < reading.total { reading.of_phase() } else { 0.0 }
}

/// A search in dense or sparse rows.
#[derive(Clone, Copy)]
pub(crate) struct Search {
    pub(crate) rows: usize,
    /// The columns, if the search is one that may prepare its rows.
    pub(crate) preparable_dim: Option<usize>,
    /// Whether the rows may be in several segments.
    pub(crate) is_index: bool,
}

impl Search {
    pub(crate) fn gauge(self, queries: usize) -> impl Gauge {
        let pairs = queries as f64 * self.rows as f64;
        let may_prepare = self.preparable_dim.is_some_and(|dim| dim >= MIN_PREPARED_DIM);
        let is_ambiguous = may_prepare && queries == self.rows;
        let mut passes = Passes::new(if self.is_index { LARGEST_SEGMENT } else { 1.0 });

        move |reading: Reading| {
            if reading.total == queries as u64 && !is_ambiguous {
                passes.read(reading)
            } else {
                reading.of(pairs)
            }
        }
    }
}

/// An unknown number of long phases, each of which takes the same share of what is left.
struct Passes {
    share: f64,
    start: f64,
    /// The [`Reading::earlier`] of the current phase, and how often it has been read.
    phase: u64,
    readings: u32,
}

impl Passes {
    const fn new(share: f64) -> Self {
        Self { share, start: 0.0, phase: 0, readings: 0 }
    }

    fn read(&mut self, reading: Reading) -> f64 {
        if reading.earlier != self.phase {
            self.start = self.at(1.0);
            self.phase = reading.earlier;
            self.readings = 0;
        }
        self.readings = self.readings.saturating_add(1);
        self.at(reading.of_phase())
    }

    fn at(&self, fraction: f64) -> f64 {
        if self.readings < MIN_READINGS {
            self.start
        } else {
            self.start + (1.0 - self.start) * self.share * fraction
        }
    }
}

/// A run usually converges long before `max_iterations`, so its fraction grows with the logarithm of its iterations.
pub(crate) fn lloyd(k: usize, max_iterations: usize, runs: usize) -> impl Gauge {
    // Choosing the first centres counts as one iteration.
    let iterations = max_iterations as f64 + 1.0;
    let effort = |iterations: f64| (iterations / EARLY_ITERATIONS).ln_1p();

    move |reading: Reading| {
        let runs_done = reading.of(k as f64 * iterations);
        (runs_done.trunc() + effort(runs_done.fract() * iterations) / effort(iterations)) / runs as f64
    }
}

/// Preparing an index sorts its rows into lists, and then codes them.
pub(crate) fn preparation(rows: usize) -> impl Gauge {
    move |reading: Reading| reading.of(2.0 * rows as f64)
}

/// A refresh links new rows, and may go on to measure the recall once or twice.
pub(crate) fn refresh() -> impl Gauge {
    let mut passes = Passes::new(REFRESH_PHASE);
    move |reading: Reading| passes.read(reading)
}

/// Training searches exactly for some queries, builds the lists or the graph, and measures their recall.
#[derive(Clone, Copy)]
pub(crate) struct Training {
    rows: u64,
    queries: u64,
    /// `None` for a graph.
    lists: Option<u64>,
}

impl Training {
    pub(crate) fn new(rows: usize, options: &TrainOptions<'_>) -> Self {
        let queries = options.queries.map_or(CALIBRATION_ROWS.min(rows), |queries| queries.rows());
        let lists = options.lists.unwrap_or(2 * rows.isqrt()).min(rows);
        let lists = (options.method == TrainMethod::Lists).then_some(lists as u64);
        Self { rows: rows as u64, queries: queries as u64, lists }
    }

    pub(crate) fn gauge(self) -> impl Gauge {
        // The usual shares of the first two stages.
        let (searching, building) = if self.lists.is_some() { (0.3, 0.55) } else { (0.05, 0.7) };
        let mut build_phase = None;

        move |reading: Reading| {
            if build_phase.is_none() && self.is_building(reading.total) {
                build_phase = Some(reading.earlier);
            }
            match build_phase {
                None => searching * reading.of(self.queries as f64 * self.rows as f64).min(1.0),
                Some(earlier) if earlier == reading.earlier => searching + building * reading.of_phase(),
                Some(_) => searching + building + (1.0 - searching - building) * reading.of_phase(),
            }
        }
    }

    fn is_building(self, total: u64) -> bool {
        let fits = match self.lists {
            Some(lists) => total.is_multiple_of(lists) && total <= lists.saturating_mul(MAX_LIST_ITERATIONS),
            // Equal rows share a node.
            None => total <= self.rows,
        };
        // A call that has counted nothing ends with a total of 1.
        fits && total > 1 && total != self.queries
    }
}
