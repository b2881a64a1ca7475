//! Chooses between a scan and a prefix filter.
//!
//! The scan's time follows from the column counts (`simd/variant.rs`). The filter's depends on the values, so it is
//! built and tried on a sample of the left rows, unless the scan is too quick for that to pay. The constants are rough
//! nanoseconds on the scale of the scan's model. The choice depends on the input alone, and no answer depends on it.

use super::judge::wants;
use super::prefix::PrefixFilter;
use super::probe::Probe;
use crate::exact::{Comparison, ExactRows};
use crate::platform::isa::Level;
use crate::simd::pairs::{Index, LANES, Side};
use crate::simd::variant::{Explanation, Wants};
use crate::types::{
    Decimal, Pairs, PrefixFilterEstimate, Similarity, SparseBatch, SparseJoinExplanation, SparseJoinMethod,
    SparseJoinOptions, Watch,
};

/// Ranking and sorting one entry of a row, to index or to probe it.
const ENTRY_NS: f64 = 15.0;
/// Finding a list.
const LIST_NS: f64 = 20.0;
/// Loading a block of postings and comparing its bounds.
const BLOCK_NS: f64 = 8.0;
/// Testing one signature bit in a block.
const TERM_NS: f64 = 1.0;
/// Fetching a candidate.
const CANDIDATE_NS: f64 = 20.0;
/// One entry of a candidate.
const SCORE_NS: f64 = 1.0;
/// A filter is built only if the scan takes this many times as long as building, which limits the loss if it is unused.
const LEAST_GAIN: f64 = 4.0;
/// The sample is one left row in 32, up to this many.
const SAMPLE_ROWS: usize = 256;

/// The explanation, and the prefix filter if that is the method. `at_least` stands in for the options' threshold.
pub(crate) fn choose<'a>(
    level: Level,
    pairs: &Pairs<'a>,
    options: &SparseJoinOptions,
    at_least: Decimal,
    watch: &Watch,
) -> (SparseJoinExplanation, Option<PrefixFilter<'a>>) {
    let scan = explain_scan(level, pairs, options.similarity);
    let scan_ns = expected_ns(&scan);
    let is_tried = match options.method {
        Some(method) => method == SparseJoinMethod::PrefixFilter,
        None => may_pay(scan_ns, pairs.size().1),
    };
    let filter = is_tried.then(|| PrefixFilter::new(&comparison(pairs), options.similarity, at_least, watch));
    let prefix_filter = filter.as_ref().map(|filter| estimate(level, filter, watch));
    let filter =
        filter.filter(|_| options.method.is_some() || prefix_filter.is_some_and(|work| work.ns < scan_ns));
    let explanation = SparseJoinExplanation {
        method: if filter.is_some() { SparseJoinMethod::PrefixFilter } else { SparseJoinMethod::Scan },
        scan_variant: scan.variant.name(),
        scan_products: scan.meetings,
        scan_ns,
        prefix_filter,
    };
    (explanation, filter)
}

/// Which variant a scan would use, and why.
pub(crate) fn explain_scan(level: Level, pairs: &Pairs<'_>, similarity: Similarity) -> Explanation {
    survey(level, &comparison(pairs), wants(similarity))
}

/// The same for any rows. It reads no values.
pub(super) fn survey<'a, B: ExactRows>(level: Level, job: &Comparison<'a, B>, wants: Wants) -> Explanation {
    let side = |rows: &'a B| Side { indptr: rows.indptr(), indices: rows.indices(), units: Vec::new() };
    Index::explain(level, wants, &side(job.left), (!job.triangle).then(|| side(job.right)).as_ref())
}

pub(super) fn expected_ns(scan: &Explanation) -> f64 {
    scan.expected_ns.iter().fold(f64::INFINITY, |least, &(_, ns)| least.min(ns))
}

/// Whether to build filters over so many entries.
pub(super) fn may_pay(scan_ns: f64, entries: usize) -> bool {
    scan_ns > LEAST_GAIN * ENTRY_NS * entries as f64
}

/// The work of probing all left rows and scoring their candidates.
pub(super) fn estimate(level: Level, filter: &PrefixFilter<'_>, watch: &Watch) -> PrefixFilterEstimate {
    let rows = filter.left().rows();
    let sample = rows.div_ceil(32).min(SAMPLE_ROWS);
    let (mut probe, mut entries, mut candidates, mut scored) = (Probe::default(), 0, 0, 0);
    for n in (0..sample).take_while(|_| !watch.is_cancelled()) {
        // Multiples of the golden ratio spread evenly and follow no period of the rows.
        let i = (((n + 1) as f64 * 0.618_033_988_749_895).fract() * rows as f64) as usize;
        let found = probe.candidates(level, filter, i);
        entries += filter.left().row_len(i);
        candidates += found.len();
        scored += found.iter().map(|&j| filter.right.row_len(j as usize)).sum::<usize>();
    }
    let all = |count: usize| count as f64 * rows as f64 / sample.max(1) as f64;
    let work = probe.work;
    let probing = all(entries) * ENTRY_NS
        + all(work.lists) * LIST_NS
        + all(work.blocks) * BLOCK_NS
        + all(work.terms) * TERM_NS;
    PrefixFilterEstimate {
        postings: all(work.blocks * LANES) as u64,
        candidates: all(candidates) as u64,
        ns: probing + all(candidates) * CANDIDATE_NS + all(scored) * SCORE_NS,
    }
}

fn comparison<'a>(pairs: &Pairs<'a>) -> Comparison<'a, SparseBatch<'a>> {
    Comparison { left: pairs.left(), right: pairs.right(), triangle: pairs.is_triangle(), keys: None }
}
