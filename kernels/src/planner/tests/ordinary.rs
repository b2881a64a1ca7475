//! Kinds of data that users have and that defeat a plain filter in int8 or f32: the result is the oracle's, and few rows survive.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use super::{METRICS, agreed, bits, levels, reference, search};
use crate::Kernels;
use crate::planner::corpus::Corpus;
use crate::types::{
    Cancellation, DenseView, FloatSlice, KernelError, Metric, SearchMethod, SearchSpec, SearchStats,
    Threshold, Wanted,
};

const ROWS: usize = 3_000;
const QUERIES: usize = 3;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Kind {
    Noise,
    CommonMean,
    OutlierColumns,
    Plus100,
    City,
    UnixTime,
    UnixMilliseconds,
    OneHot,
    /// One value in a hundred is this. The first query has one such value, the second two, and the third none.
    Filled(f32),
    /// Every tenth row, and every query, is one row with relative noise of 1e-6.
    NearCopies,
    /// The same without noise.
    Duplicates,
    /// Forty tight clusters: more than the frame has directions.
    Clusters,
    /// A common mean, times a power of two.
    Scaled(i32),
}

const EASY: [Kind; 6] =
    [Kind::Noise, Kind::CommonMean, Kind::OutlierColumns, Kind::Plus100, Kind::City, Kind::UnixTime];

/// Those whose squares or differences are beyond f32, unless a scan moves them.
const OUT_OF_RANGE: [Kind; 7] = [
    Kind::UnixMilliseconds,
    Kind::Filled(1e12),
    Kind::Filled(1e20),
    Kind::Filled(f32::MIN),
    Kind::Scaled(-100),
    Kind::Scaled(-57),
    Kind::Scaled(63),
];
const SCANS: [SearchMethod; 2] = [SearchMethod::Float, SearchMethod::Int8];

/// `ROWS` rows and then `QUERIES` queries, and their dimension.
fn generate(kind: Kind) -> (Vec<f32>, usize) {
    let dim = if kind == Kind::City { 2 } else { 37 };
    let mut rng = ChaCha8Rng::seed_from_u64(7);
    let mut normal = || (0..12).map(|_| f64::from(rng.next_u32()) / f64::from(u32::MAX)).sum::<f64>() - 6.0;
    let centres: Vec<f64> = (0..40 * dim).map(|_| normal()).collect();
    let value = |index: usize| {
        let row = index / dim;
        let column = index % dim;
        let noise = normal();
        let is_copy = row.is_multiple_of(10) || row >= ROWS;
        let is_filled = match row.checked_sub(ROWS) {
            Some(query) => [3..4, 5..7, 0..0][query].contains(&column),
            None => index * index % 10_007 < 100,
        };
        (match kind {
            Kind::CommonMean => 3.0 * centres[column] + noise,
            Kind::OutlierColumns if column % 13 == 5 => 50.0 * noise + 20.0,
            Kind::Plus100 => noise + 100.0,
            Kind::City => [40.7, -74.0][column] + 0.05 * noise,
            Kind::UnixTime if column == 0 => 1.7e9 + 1e7 * noise,
            Kind::UnixMilliseconds if column == 0 => 1.7e12 + 1e10 * noise,
            Kind::OneHot => f64::from(column == row * 7 % dim),
            Kind::Filled(fill) if is_filled => fill.into(),
            Kind::NearCopies if is_copy => centres[column] * (1.0 + 1e-6 * noise),
            Kind::Duplicates if is_copy => centres[column],
            Kind::Clusters => centres[row % 40 * dim + column] + 1e-3 * noise,
            Kind::Scaled(power) => libm::ldexp(3.0 * centres[column] + noise, power),
            _ => noise,
        }) as f32
    };
    ((0..(ROWS + QUERIES) * dim).map(value).collect(), dim)
}

fn split(data: &[f32], dim: usize) -> (DenseView<'_>, DenseView<'_>) {
    let (rows, queries) = data.split_at(ROWS * dim);
    (DenseView::new(rows, ROWS, dim).unwrap(), DenseView::new(queries, QUERIES, dim).unwrap())
}

/// The counts of the int8 scan on each instruction set, after its result has been compared with the oracle's.
pub(super) fn stats(rows: DenseView<'_>, queries: DenseView<'_>, spec: SearchSpec<'_>) -> Vec<SearchStats> {
    stats_by(SearchMethod::Int8, rows, queries, spec)
}

fn stats_by(
    method: SearchMethod,
    rows: DenseView<'_>,
    queries: DenseView<'_>,
    spec: SearchSpec<'_>,
) -> Vec<SearchStats> {
    let expected = reference(rows.into(), queries.into(), spec);
    let method = Some(method);
    let on_level = |level| {
        let corpus = Corpus::pack(level, rows.into(), Cancellation::NONE);
        let found = search(level, &corpus, queries.into(), SearchSpec { method, ..spec }).unwrap();
        assert_eq!(bits(&found.nearest), bits(&expected), "{spec:?}");
        found.stats
    };
    levels().map(on_level).collect()
}

#[test]
#[ignore = "slow tier"]
fn every_kind_gives_the_result_of_the_oracle() {
    let scaled = [-140, -48, -40, 55, 59, 120].map(Kind::Scaled);
    let tied = [Kind::NearCopies, Kind::Duplicates, Kind::Clusters, Kind::OneHot];
    for kind in EASY.into_iter().chain(tied).chain(scaled).chain(OUT_OF_RANGE) {
        let (data, dim) = generate(kind);
        let (rows, queries) = split(&data, dim);
        for metric in METRICS {
            agreed(rows, queries, metric, Wanted::Top(10));
            let found = agreed(rows, queries, metric, Wanted::Top(200));
            // A threshold within rounding of a score.
            let threshold = format!("{:e}", found[0][30].score).parse().ok();
            for k in [None, Some(20)] {
                for method in SCANS {
                    stats_by(method, rows, queries, SearchSpec::new(metric, k, threshold));
                }
            }
        }
    }
}

#[test]
fn a_mean_or_a_few_large_columns_leave_few_rows() {
    for kind in EASY {
        let (data, dim) = generate(kind);
        let (rows, queries) = split(&data, dim);
        for metric in METRICS {
            for stats in stats(rows, queries, SearchSpec::new(metric, Some(10), None)) {
                assert_eq!((stats.pairs, stats.returned), (9_000, 30));
                let are_few = stats.candidates < 300 && stats.exact < 10;
                assert!(are_few, "{kind:?} {metric}: {stats}");
            }
        }
    }
}

#[test]
fn offsets_units_and_fill_values_leave_either_scan_few_rows() {
    for kind in [Kind::Plus100, Kind::City, Kind::UnixTime].into_iter().chain(OUT_OF_RANGE) {
        let (data, dim) = generate(kind);
        let (rows, queries) = split(&data, dim);
        for (metric, method) in
            [Metric::L2, Metric::Cosine].into_iter().flat_map(|metric| SCANS.map(|scan| (metric, scan)))
        {
            let nearest = SearchSpec::new(metric, Some(10), None);
            for stats in stats_by(method, rows, queries, nearest) {
                assert!(stats.candidates < 600, "{kind:?} {metric}: {stats}");
            }
        }
    }
}

#[test]
fn thresholds_and_dot_products_in_tiny_or_huge_units_leave_few_rows() {
    for kind in [-100, -57, 63].map(Kind::Scaled) {
        let (data, dim) = generate(kind);
        let (rows, queries) = split(&data, dim);
        let query = queries.slice(0, 1);
        for metric in METRICS {
            let nearest = SearchSpec::new(metric, Some(10), None);
            let tenth = reference(rows.into(), query.into(), nearest)[0][9].score;
            let within = SearchSpec::new(metric, None, Some(format!("{tenth:e}").parse().unwrap()));
            for (method, spec) in SCANS.into_iter().flat_map(|scan| [(scan, nearest), (scan, within)]) {
                for stats in stats_by(method, rows, query, spec) {
                    assert!(stats.candidates < 100, "{kind:?} {spec:?}: {stats}");
                }
            }
        }
    }
}

#[test]
fn ties_wait_for_the_rows_that_end_them() {
    let (data, dim) = generate(Kind::OneHot);
    let (rows, queries) = split(&data, dim);
    // Most copies of a query come after more than a thousand other rows, which all tie.
    let copies = (0..ROWS).filter(|&row| rows.row(row) == queries.row(0)).count();
    for (method, k) in SCANS.into_iter().flat_map(|scan| [(scan, 60), (scan, copies)]) {
        for stats in stats_by(method, rows, queries, SearchSpec::new(Metric::L2, Some(k), None)) {
            assert!(stats.scored < 600 && stats.exact == 0, "{stats}");
        }
    }
}

#[test]
fn copies_are_ranked_without_big_integers() {
    for kind in [Kind::NearCopies, Kind::Duplicates] {
        let (data, dim) = generate(kind);
        let (rows, queries) = split(&data, dim);
        for (k, threshold) in [(Some(10), None), (None, "1".parse().ok())] {
            for stats in stats(rows, queries, SearchSpec::new(Metric::Cosine, k, threshold)) {
                assert_eq!(stats.exact, 0, "{kind:?}: {stats}");
            }
        }
    }
}

/// Checks that both scans find each row with a limit just short of its score, alone and in a batch.
fn finds_rows_at_their_scores(rows: DenseView<'_>, query: &[f32], case: &str) {
    for (level, metric) in levels().flat_map(|level| METRICS.map(|metric| (level, metric))) {
        let corpus = Corpus::pack(level, rows.into(), Cancellation::NONE);
        let spec = SearchSpec::new(metric, Some(48), None);
        let queries = query.repeat(48);
        let short = if metric == Metric::L2 { 1e-14 } else { -1e-14 };
        let queries = DenseView::new(&queries, 48, query.len()).unwrap();
        let expected = reference(rows.into(), queries.slice(0, 1).into(), spec).remove(0);
        let limits = Vec::from_iter(expected.iter().map(|near| Some(near.score + short * near.score.abs())));
        let batches = (0..48).map(|at| (at, 1)).chain([(0, 48)]);
        for ((first, len), method) in batches.flat_map(|batch| SCANS.map(|scan| (batch, scan))) {
            let spec = SearchSpec { limits: &limits[first..], method: Some(method), ..spec };
            let found = search(level, &corpus, queries.slice(0, len).into(), spec).unwrap().nearest;
            (first..).zip(found).for_each(|(at, found)| {
                assert!(found.starts_with(&expected[..=at]), "{case}, {metric}, {method}")
            });
        }
    }
}

#[test]
fn the_bounds_of_the_scans_cover_their_arithmetic() {
    let others =
        [Kind::NearCopies, Kind::Scaled(-40), Kind::Scaled(55), Kind::Scaled(-100), Kind::Filled(1e20)];
    for kind in EASY.into_iter().chain(others) {
        let (data, dim) = generate(kind);
        let (rows, queries) = split(&data, dim);
        finds_rows_at_their_scores(rows, queries.row(0), &format!("{kind:?}"));
        // Such short rows have no codes, so only roundings are left.
        finds_rows_at_their_scores(
            DenseView::new(&data[4..6_000], 1_499, 4).unwrap(),
            &data[..4],
            "four columns",
        );
    }
}

#[test]
fn the_bounds_of_the_int8_scan_cover_roundings_that_all_go_one_way() {
    // Beside its peak, every component of such a vector is rounded to 0.
    let peaked =
        |peak: usize| (0..256).map(move |at| if at == peak { 1.0 } else { 0.0038 - 1e-6 * peak as f32 });
    let mut values: Vec<f32> = (0..256).flat_map(peaked).collect();
    values[256..512].fill(0.0625);
    let rows = DenseView::new(&values, 256, 256).unwrap();
    finds_rows_at_their_scores(rows, rows.row(1), "rounded rows");
    finds_rows_at_their_scores(rows, rows.row(2), "a rounded query");
}

#[test]
fn far_rows_are_found_where_too_few_others_are_near() {
    let (data, dim) = generate(Kind::Filled(f32::MIN));
    let rows = DenseView::new(&data[..700 * dim], 700, dim).unwrap();
    let (_, queries) = split(&data, dim);
    for (k, threshold) in [(Some(600), None), (None, "4e38".parse().ok())] {
        for method in SCANS {
            for stats in stats_by(method, rows, queries, SearchSpec::new(Metric::L2, k, threshold)) {
                assert!(stats.returned >= 600, "{stats}");
            }
        }
    }
}

#[test]
fn placed_rows_that_are_not_finite_are_refused() {
    let kernels = Kernels::detect().unwrap();
    let (data, dim) = generate(Kind::Plus100);
    let query = DenseView::new(&data[..dim], 1, dim).unwrap();
    // The first row is in the sample, and the second is not.
    for (position, value) in [(0, f32::NAN), (1, f32::INFINITY), (dim, f32::NAN), (dim, f32::INFINITY)] {
        let mut singles = data.clone();
        singles[position] = value;
        let halves = Vec::from_iter(singles.iter().map(|&x| half::f16::from_f32(x)));

        for values in [FloatSlice::F32(&singles), FloatSlice::F16(&halves)] {
            for metric in METRICS {
                let found = kernels.search_slice(values, (ROWS + QUERIES, dim), query, metric, Some(1), None);
                assert_eq!(found.err(), Some(KernelError::NonFinite { position }), "{metric}");
            }
        }
    }
}

#[test]
fn thresholds_at_the_ends_of_their_range_keep_all_rows_or_none() {
    let (data, dim) = generate(Kind::CommonMean);
    let (rows, queries) = split(&data, dim);
    for (text, is_high) in [("9e300", true), ("1e39", true), ("-1e39", false), ("-9e300", false)] {
        let threshold: Threshold = text.parse().unwrap();
        for metric in METRICS {
            let expected = if is_high == (metric == Metric::L2) { 9_000 } else { 0 };
            for stats in stats(rows, queries, SearchSpec::new(metric, None, Some(threshold))) {
                assert_eq!(stats.returned, expected, "{metric} {text}");
            }
        }
    }
}
