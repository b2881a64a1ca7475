//! Chooses the method of a join.
//!
//! The scan's time follows from the column counts (`sparse/variant.rs`), and that of bit planes from the sizes of the
//! rows. A filter's depends on the values, so it is built and tried on a sample of the left rows, unless another method
//! is too quick for that to pay. The constants are rough nanoseconds on the scale of the scan's model. The choice
//! depends on the input alone, and no answer depends on it.

use super::judge::wants;
use super::prefix::PrefixFilter;
use super::probe::Probe;
use super::signatures::{SignatureFilter, SignatureProbe};
use crate::exact::{Comparison, ExactRows};
use crate::platform::isa::Level;
use crate::sparse::columns::Vocabulary;
use crate::sparse::scan::{Index, LANES, Side};
use crate::sparse::sets::Planes;
use crate::sparse::variant::{Explanation, Wants};
use crate::types::{
    Cancellation, Decimal, KernelError, Metric, Pairs, PrefixFilterEstimate, Similarity, SparseBatch,
    SparseJoinExplanation, SparseJoinMethod, SparseJoinOptions,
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
/// A filter is built only if the best other method takes this many times as long as building, which limits the loss if
/// it is unused.
const LEAST_GAIN: f64 = 4.0;
/// The sample is one left row in 32, up to this many.
const SAMPLE_ROWS: usize = 256;
/// With signatures: a posting, a comparison of two signatures, and an entry of two rows that are merged.
const POSTING_NS: f64 = 1.0;
const SIGNATURE_NS: f64 = 12.0;
const MERGE_NS: f64 = 2.0;
/// The least that the other methods spend on an entry where there are too many columns for the cache.
const NUMBERING_NS: f64 = 40.0;
/// The least mean size of the sets for which signatures are tried.
const LONG_SET: usize = 16;

/// A method, with what choosing it has built.
pub(super) enum Choice<'a> {
    Scan,
    Prefix(PrefixFilter<'a>),
    Signatures(Box<SignatureFilter<'a>>),
    Planes(Vocabulary),
}

/// Of the methods that were considered.
#[derive(Default)]
pub(super) struct Estimates {
    scan: Option<Explanation>,
    prefix_filter: Option<PrefixFilterEstimate>,
    signatures: Option<PrefixFilterEstimate>,
    bit_planes_ns: Option<f64>,
}

/// Refuses a requested method that cannot join these rows.
pub(crate) fn check_method(pairs: &Pairs<'_>, options: &SparseJoinOptions) -> Result<(), KernelError> {
    use SparseJoinMethod::{BitPlanes, Signatures};
    match (options.method, options.similarity) {
        (Some(BitPlanes | Signatures), Similarity::Cosine) => Err(KernelError::UnsupportedMetric {
            operation: "a join by bit planes or signatures",
            got: Metric::Cosine,
        }),
        (Some(BitPlanes), _) => {
            let got = Vocabulary::of(pairs.right()).len().max(longest(pairs.left()));
            let limit = Planes::MAX_COLUMNS;
            if got <= limit {
                Ok(())
            } else {
                Err(KernelError::TooLarge { what: "columns of bit planes", got, limit })
            }
        }
        _ => Ok(()),
    }
}

/// Considers the methods in the order of what that costs. `at_least` stands in for the options' threshold.
pub(super) fn choose<'a>(
    level: Level,
    pairs: &Pairs<'a>,
    options: &SparseJoinOptions,
    at_least: Decimal,
    cancellation: &Cancellation,
) -> (Choice<'a>, Estimates) {
    let right = pairs.right();
    let entries = pairs.size().1;
    let considers = |method, may_win: bool| options.method.map_or(may_win, |requested| requested == method);
    let is_jaccard = options.similarity == Similarity::Jaccard;
    let mut best = Choice::Scan;
    let mut best_ns = f64::INFINITY;
    let mut estimates = Estimates::default();

    let are_long_sets = right.dim() as usize > Planes::MAX_COLUMNS && right.nnz() >= LONG_SET * right.rows();
    if considers(SparseJoinMethod::Signatures, is_jaccard && are_long_sets) {
        let filter = Box::new(SignatureFilter::new(level, pairs, at_least, cancellation));
        best_ns = estimates.signatures.insert(estimate_signatures(level, pairs, &filter, cancellation)).ns;
        best = Choice::Signatures(filter);
        // The other methods have yet to number the columns.
        best_ns -= NUMBERING_NS * entries as f64;
        if best_ns < 0.0 || options.method.is_some() {
            return (best, estimates);
        }
    }
    let scan = estimates.scan.insert(explain_scan(level, pairs, options.similarity));
    if considers(SparseJoinMethod::Scan, expected_ns(scan) < best_ns) {
        (best, best_ns) = (Choice::Scan, expected_ns(scan));
    }
    let fits_planes = || scan.dimensions.max(longest(pairs.left())) <= Planes::MAX_COLUMNS;
    if considers(SparseJoinMethod::BitPlanes, is_jaccard && fits_planes()) {
        let ns = *estimates.bit_planes_ns.insert(estimate_planes(pairs, scan.dimensions, at_least.to_f64()));
        let is_usable = |vocabulary: &_| options.method.is_some() || Planes::are_compact(right, vocabulary);
        if let Some(vocabulary) = (ns < best_ns).then(|| Vocabulary::of(right)).filter(is_usable) {
            (best, best_ns) = (Choice::Planes(vocabulary), ns);
        }
    }
    // Near a threshold of 1, a filter costs little more than building it, so it is tried against quick planes too.
    let gain = LEAST_GAIN.min(1.0 + 10.0 * (1.0 - at_least.to_f64()));
    let may_win = may_pay(expected_ns(scan), entries) && best_ns > gain * ENTRY_NS * entries as f64;
    if considers(SparseJoinMethod::PrefixFilter, may_win) {
        let filter = PrefixFilter::new(&comparison(pairs), options.similarity, at_least, cancellation);
        if estimates.prefix_filter.insert(estimate(level, &filter, cancellation)).ns < best_ns {
            best = Choice::Prefix(filter);
        }
    }
    (best, estimates)
}

/// What [`choose`] chooses, and why.
pub(crate) fn explain(
    level: Level,
    pairs: &Pairs<'_>,
    options: &SparseJoinOptions,
    at_least: Decimal,
    cancellation: &Cancellation,
) -> SparseJoinExplanation {
    let (choice, Estimates { scan, prefix_filter, signatures, bit_planes_ns }) =
        choose(level, pairs, options, at_least, cancellation);
    let (scan, factor) = scan.map_or_else(|| sample_scan(level, pairs), |scan| (scan, 1));
    SparseJoinExplanation {
        method: match choice {
            Choice::Scan => SparseJoinMethod::Scan,
            Choice::Prefix(_) => SparseJoinMethod::PrefixFilter,
            Choice::Signatures(_) => SparseJoinMethod::Signatures,
            Choice::Planes(_) => SparseJoinMethod::BitPlanes,
        },
        scan_variant: scan.variant.name(),
        scan_products: scan.meetings.saturating_mul(factor.into()),
        scan_ns: expected_ns(&scan) * f64::from(factor),
        prefix_filter,
        signatures,
        bit_planes_ns,
    }
}

/// The scan of one column in this many. Numbering all columns would take far longer than a join by signatures.
fn sample_scan(level: Level, pairs: &Pairs<'_>) -> (Explanation, u32) {
    let factor = (pairs.size().1 >> 20) as u32 + 1;
    let sample = |rows: &SparseBatch<'_>| {
        let mut indptr = vec![0];
        let mut indices = Vec::new();
        let last = u32::MAX / factor;
        for row in 0..rows.rows() {
            indices.extend(rows.row(row).0.iter().filter(|column| column.wrapping_mul(0x9E37_79B1) <= last));
            indptr.push(indices.len());
        }
        (indptr, indices)
    };
    let left = sample(pairs.left());
    let right = (!pairs.is_triangle()).then(|| sample(pairs.right()));
    let right = right.as_ref().map(|(indptr, indices)| Side { indptr, indices, units: Vec::new() });
    let left = Side { indptr: &left.0, indices: &left.1, units: Vec::new() };
    (Index::explain(level, wants(Similarity::Jaccard), &left, right.as_ref()), factor)
}

fn longest(rows: &SparseBatch<'_>) -> usize {
    rows.indptr().windows(2).map(|row| row[1] - row[0]).max().unwrap_or(0)
}

/// Multiples of the golden ratio spread evenly and follow no period of the rows.
fn sample(rows: usize) -> impl ExactSizeIterator<Item = usize> {
    (0..rows.div_ceil(32).min(SAMPLE_ROWS))
        .map(move |n| (((n + 1) as f64 * 0.618_033_988_749_895).fract() * rows as f64) as usize)
}

/// Planes count the pairs whose sizes allow the threshold, and those in the same blocks.
fn estimate_planes(pairs: &Pairs<'_>, columns: usize, at_least: f64) -> f64 {
    let sizes =
        |rows: &SparseBatch<'_>| Vec::from_iter(sample(rows.rows()).map(|row| rows.row_len(row) as f64));
    let left = sizes(pairs.left());
    let right = sizes(pairs.right());
    let rows = pairs.right().rows();
    let of_row = |&a: &f64| {
        let near = right.iter().filter(|&&b| a.min(b) >= 0.9 * at_least * a.max(b)).count();
        Planes::counting_ns(rows * near / right.len().max(1), a)
    };
    let mean = left.iter().map(of_row).sum::<f64>() / left.len().max(1) as f64;
    // With many columns, the planes of a block no longer fit the second-level cache.
    let scale = if columns <= 4_096 { 0.8 } else { 1.5 };
    Planes::building_ns(pairs.right()) + scale * mean * pairs.count() as f64 / rows.max(1) as f64
}

fn estimate_signatures(
    level: Level,
    pairs: &Pairs<'_>,
    filter: &SignatureFilter<'_>,
    cancellation: &Cancellation,
) -> PrefixFilterEstimate {
    let left = pairs.left();
    let mut probe = SignatureProbe::default();
    let mut candidates = 0;
    let mut merged = 0;
    for i in sample(left.rows()).take_while(|_| !cancellation.is_cancelled()) {
        let found = filter.candidates(level, &mut probe, i).len();
        (candidates, merged) = (candidates + found, merged + found * left.row_len(i));
    }
    let all = |count: usize| count as f64 * left.rows() as f64 / sample(left.rows()).len().max(1) as f64;
    PrefixFilterEstimate {
        postings: all(probe.lookup.postings) as u64,
        candidates: all(candidates) as u64,
        ns: all(probe.lookup.postings) * POSTING_NS
            + all(probe.signatures) * SIGNATURE_NS
            + all(merged) * MERGE_NS,
    }
}

/// Which variant a scan would use, and why.
pub(crate) fn explain_scan(level: Level, pairs: &Pairs<'_>, similarity: Similarity) -> Explanation {
    survey(level, &comparison(pairs), wants(similarity))
}

/// The same for any rows. It reads no values.
pub(crate) fn survey<'a, B: ExactRows>(level: Level, job: &Comparison<'a, B>, wants: Wants) -> Explanation {
    let side = |rows: &'a B| Side { indptr: rows.indptr(), indices: rows.indices(), units: Vec::new() };
    Index::explain(level, wants, &side(job.left), (!job.triangle).then(|| side(job.right)).as_ref())
}

pub(crate) fn expected_ns(scan: &Explanation) -> f64 {
    scan.expected_ns.iter().fold(f64::INFINITY, |least, &(_, ns)| least.min(ns))
}

/// Whether to build filters over this many entries.
pub(crate) fn may_pay(scan_ns: f64, entries: usize) -> bool {
    scan_ns > LEAST_GAIN * ENTRY_NS * entries as f64
}

/// The work of probing all left rows and scoring their candidates.
pub(crate) fn estimate(
    level: Level,
    filter: &PrefixFilter<'_>,
    cancellation: &Cancellation,
) -> PrefixFilterEstimate {
    let rows = filter.left().rows();
    let mut probe = Probe::default();
    let mut entries = 0;
    let mut candidates = 0;
    let mut scored = 0;
    for i in sample(rows).take_while(|_| !cancellation.is_cancelled()) {
        let found = probe.candidates(level, filter, i);
        entries += filter.left().row_len(i);
        candidates += found.len();
        scored += found.iter().map(|&j| filter.right.row_len(j as usize)).sum::<usize>();
    }
    let all = |count: usize| count as f64 * rows as f64 / sample(rows).len().max(1) as f64;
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
