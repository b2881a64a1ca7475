//! Chooses the method of a join.
//!
//! The scan's time follows from the column counts (`sparse/variant.rs`), and that of bit planes from the sizes of the
//! rows. A filter's depends on the values, so it is tried on a sample of the rows, unless another method
//! is too quick for that to pay. The constants are rough nanoseconds on the scale of the scan's model. The choice
//! depends on the input and the level alone, and no answer depends on it.

use super::signatures::{SignatureFilter, SignatureProbe};
use super::verify::wants;
use crate::exact::{Comparison, ExactRows};
use crate::platform::isa::Level;
use crate::sparse::columns::Vocabulary;
use crate::sparse::max_row_len;
use crate::sparse::prefix::{FilterInput, may_pay};
use crate::sparse::scan::{ScanIndex, ScanSide, is_small};
use crate::sparse::sets::Planes;
use crate::sparse::variant::{Explanation, Wants};
use crate::types::{
    Cancellation, Decimal, KernelError, Metric, Pairs, PrefixFilterEstimate, Similarity, SparseBatch,
    SparseJoinExplanation, SparseJoinMethod, SparseJoinOptions,
};

/// Reading a posting of the signature filter.
const POSTING_NS: f64 = 1.0;
/// Comparing two signatures.
const SIGNATURE_NS: f64 = 12.0;
/// One entry of two rows that are merged.
const MERGE_NS: f64 = 2.0;
/// The least that the other methods spend on an entry where there are too many columns for the cache.
const NUMBERING_NS: f64 = 40.0;
/// The least mean size of the sets for which signatures are tried.
const LONG_SET: usize = 16;

/// With more columns, the planes of a block no longer fit the second-level cache.
const MAX_CACHED_PLANES: usize = 4_096;
/// Factors of [`Planes::counting_ns`] for planes that fit that cache, and for those that do not.
const CACHED_PLANES_FACTOR: f64 = 0.8;
const UNCACHED_PLANES_FACTOR: f64 = 1.5;
/// Lowers the ratio of sizes that a threshold demands, because a block holds rows of several sizes.
const SIZE_RATIO_SLACK: f64 = 0.9;

/// One left row in this many is sampled, up to [`MAX_SAMPLE_ROWS`].
const SAMPLE_ONE_IN: usize = 32;
const MAX_SAMPLE_ROWS: usize = 256;
/// About the most entries in a sample of the columns.
const SAMPLE_ENTRIES: usize = 1 << 20;
/// 1/φ, and a prime near 2³²/φ. Their multiples spread evenly.
const GOLDEN_RATIO: f64 = 0.618_033_988_749_895;
const GOLDEN_RATIO_U32: u32 = 0x9E37_79B1;

/// A method, with what choosing it has built.
pub(super) enum JoinChoice<'a> {
    Scan,
    Prefix(Box<FilterInput<'a>>, PrefixFilterEstimate),
    Signatures(Box<SignatureFilter<'a>>),
    Planes(Vocabulary),
}

/// The method of a join, and its expected time on one thread.
pub(crate) struct SparseJoinPlan<'a> {
    pub(super) choice: JoinChoice<'a>,
    ns: f64,
}

impl<'a> SparseJoinPlan<'a> {
    /// `at_least` stands in for the threshold of the options.
    pub(crate) fn new(
        level: Level,
        pairs: &Pairs<'a>,
        options: &SparseJoinOptions,
        at_least: Decimal,
        cancellation: &Cancellation,
    ) -> Self {
        let (rows, entries) = pairs.size();
        // Choosing would take as long as the scan of a small join.
        if options.method.is_none() && is_small(rows, entries) {
            return Self { choice: JoinChoice::Scan, ns: preparation_ns(pairs) };
        }

        let (choice, estimates) = choose(level, pairs, options, at_least, cancellation);
        let ns = match choice {
            JoinChoice::Scan => estimates.scan.as_ref().map(expected_ns),
            JoinChoice::Prefix(_, estimate) => Some(estimate.ns),
            JoinChoice::Signatures(_) => estimates.signatures.map(|estimate| estimate.ns),
            JoinChoice::Planes(_) => estimates.bit_planes_ns,
        };
        Self { choice, ns: ns.unwrap_or_default() }
    }

    pub(crate) const fn expected_ns(&self) -> f64 {
        self.ns
    }

    /// Whether the first rows take their share of the time. The prefix filter lists the candidates of many in advance.
    pub(crate) const fn has_even_pace(&self) -> bool {
        !matches!(self.choice, JoinChoice::Prefix(..))
    }
}

/// The time of building what a method needs, roughly.
pub(crate) fn preparation_ns(pairs: &Pairs<'_>) -> f64 {
    let (_, entries) = pairs.size();
    NUMBERING_NS * entries as f64
}

/// The estimates of the methods that were considered.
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
            let got = Vocabulary::of(pairs.right()).len().max(max_row_len(pairs.left()));
            let limit = Planes::MAX_COLUMNS;
            if got > limit {
                return Err(KernelError::TooLarge { what: "columns of bit planes", got, limit });
            }
            Ok(())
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
) -> (JoinChoice<'a>, Estimates) {
    let right = pairs.right();
    let (_, entries) = pairs.size();
    let considers = |method, may_win: bool| match options.method {
        Some(requested) => requested == method,
        None => may_win,
    };
    let is_jaccard = options.similarity == Similarity::Jaccard;

    let mut best = JoinChoice::Scan;
    let mut best_ns = f64::INFINITY;
    let mut estimates = Estimates::default();

    let are_long_sets = right.dim() as usize > Planes::MAX_COLUMNS && right.nnz() >= LONG_SET * right.rows();
    if considers(SparseJoinMethod::Signatures, is_jaccard && are_long_sets) {
        let filter = Box::new(SignatureFilter::new(level, pairs, at_least, cancellation));
        let work = estimate_signatures(level, pairs, &filter, cancellation);
        best = JoinChoice::Signatures(filter);
        // The other methods have yet to number the columns.
        best_ns = work.ns - NUMBERING_NS * entries as f64;
        estimates.signatures = Some(work);
        if best_ns < 0.0 || options.method.is_some() {
            return (best, estimates);
        }
    }

    let scan = estimates.scan.insert(explain_scan(level, pairs, options.similarity));
    let scan_ns = expected_ns(scan);
    if considers(SparseJoinMethod::Scan, scan_ns < best_ns) {
        best = JoinChoice::Scan;
        best_ns = scan_ns;
    }

    let fits_planes = || scan.dimensions.max(max_row_len(pairs.left())) <= Planes::MAX_COLUMNS;
    if considers(SparseJoinMethod::BitPlanes, is_jaccard && fits_planes()) {
        let ns = estimate_planes(pairs, scan.dimensions, at_least.to_f64());
        estimates.bit_planes_ns = Some(ns);
        if ns < best_ns {
            let vocabulary = Vocabulary::of(right);
            if options.method.is_some() || Planes::are_compact(right, &vocabulary) {
                best = JoinChoice::Planes(vocabulary);
                best_ns = ns;
            }
        }
    }

    if considers(SparseJoinMethod::PrefixFilter, may_pay(best_ns, entries)) {
        let input = FilterInput::new(level, &comparison(pairs), options.similarity);
        let work = input.estimate_join(at_least, best_ns, cancellation);
        if work.ns < best_ns {
            best = JoinChoice::Prefix(Box::new(input), work);
        }
        estimates.prefix_filter = Some(work);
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
    let (choice, estimates) = choose(level, pairs, options, at_least, cancellation);
    let Estimates { scan, prefix_filter, signatures, bit_planes_ns } = estimates;
    let (scan, factor) = match scan {
        Some(scan) => (scan, 1),
        None => sample_scan(level, pairs),
    };

    SparseJoinExplanation {
        method: match choice {
            JoinChoice::Scan => SparseJoinMethod::Scan,
            JoinChoice::Prefix(..) => SparseJoinMethod::PrefixFilter,
            JoinChoice::Signatures(_) => SparseJoinMethod::Signatures,
            JoinChoice::Planes(_) => SparseJoinMethod::BitPlanes,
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
    let (_, entries) = pairs.size();
    let factor = (entries / SAMPLE_ENTRIES) as u32 + 1;
    let max_hash = u32::MAX / factor;
    let is_sampled = |column: &&u32| column.wrapping_mul(GOLDEN_RATIO_U32) <= max_hash;
    let sample = |rows: &SparseBatch<'_>| {
        let mut indptr = vec![0];
        let mut indices = Vec::new();
        for row in 0..rows.rows() {
            indices.extend(rows.row(row).0.iter().filter(is_sampled));
            indptr.push(indices.len());
        }
        (indptr, indices)
    };

    let (left_indptr, left_indices) = sample(pairs.left());
    let left = ScanSide::without_values(&left_indptr, &left_indices);
    let right = (!pairs.is_triangle()).then(|| sample(pairs.right()));
    let right = right.as_ref().map(|(indptr, indices)| ScanSide::without_values(indptr, indices));
    (ScanIndex::explain(level, wants(Similarity::Jaccard), &left, right.as_ref()), factor)
}

/// Multiples of the golden ratio spread evenly and follow no period of the rows.
fn sample(rows: usize) -> impl ExactSizeIterator<Item = usize> {
    let len = rows.div_ceil(SAMPLE_ONE_IN).min(MAX_SAMPLE_ROWS);
    (0..len).map(move |n| {
        let fraction = ((n + 1) as f64 * GOLDEN_RATIO).fract();
        (fraction * rows as f64) as usize
    })
}

/// Scales a count in the [`sample`] of this many rows to all of them.
fn extrapolate(count: usize, rows: usize) -> f64 {
    count as f64 * rows as f64 / sample(rows).len().max(1) as f64
}

/// Planes count the pairs whose sizes allow the threshold, and those in the same blocks.
fn estimate_planes(pairs: &Pairs<'_>, columns: usize, at_least: f64) -> f64 {
    let sizes =
        |rows: &SparseBatch<'_>| Vec::from_iter(sample(rows.rows()).map(|row| rows.row_len(row) as f64));
    let left = sizes(pairs.left());
    let right = sizes(pairs.right());

    let rows = pairs.right().rows();
    let of_row = |&a: &f64| {
        let near = right.iter().filter(|&&b| a.min(b) >= SIZE_RATIO_SLACK * at_least * a.max(b)).count();
        Planes::counting_ns(rows * near / right.len().max(1), a)
    };
    let mean = left.iter().map(of_row).sum::<f64>() / left.len().max(1) as f64;

    let scale = if columns <= MAX_CACHED_PLANES { CACHED_PLANES_FACTOR } else { UNCACHED_PLANES_FACTOR };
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
        candidates += found;
        merged += found * left.row_len(i);
    }

    let all = |count| extrapolate(count, left.rows());
    PrefixFilterEstimate {
        postings: all(probe.lookup.postings) as u64,
        candidates: all(candidates) as u64,
        ns: all(probe.lookup.postings) * POSTING_NS
            + all(probe.signatures) * SIGNATURE_NS
            + all(merged) * MERGE_NS,
    }
}

/// Which variant a scan would use, and why.
fn explain_scan(level: Level, pairs: &Pairs<'_>, similarity: Similarity) -> Explanation {
    survey(level, &comparison(pairs), wants(similarity))
}

/// The same for any rows. It reads no values.
pub(crate) fn survey<'a, B: ExactRows>(level: Level, job: &Comparison<'a, B>, wants: Wants) -> Explanation {
    let side = |rows: &'a B| ScanSide::without_values(rows.indptr(), rows.indices());
    let right = if job.triangle { None } else { Some(side(job.right)) };
    ScanIndex::explain(level, wants, &side(job.left), right.as_ref())
}

/// The time of the scan's fastest variant.
pub(crate) fn expected_ns(scan: &Explanation) -> f64 {
    scan.expected_ns.iter().fold(f64::INFINITY, |least, &(_, ns)| least.min(ns))
}

fn comparison<'a>(pairs: &Pairs<'a>) -> Comparison<'a, SparseBatch<'a>> {
    Comparison { left: pairs.left(), right: pairs.right(), triangle: pairs.is_triangle(), keys: None }
}
