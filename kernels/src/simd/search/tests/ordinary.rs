//! Kinds of data that users have and that defeat a plain int8 filter: the result is the oracle's, and few rows survive.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use super::super::queries::prepare;
use super::super::terms::PanelTerms;
use super::super::{SIDE, Search, search};
use super::{METRICS, agreed, bits, levels};
use crate::corpus::Corpus;
use crate::exact::Dyadic;
use crate::scalar;
use crate::simd::tile::{Dots, Sink, products};
use crate::types::{DenseView, Metric, SearchSpec, SearchStats, Threshold, Wanted, Watch};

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

/// `ROWS` rows and then `QUERIES` queries, and their dimension.
fn generate(kind: Kind) -> (Vec<f32>, usize) {
    let dim = if kind == Kind::City { 2 } else { 37 };
    let mut rng = ChaCha8Rng::seed_from_u64(7);
    let mut normal = || (0..12).map(|_| f64::from(rng.next_u32()) / f64::from(u32::MAX)).sum::<f64>() - 6.0;
    let centres: Vec<f64> = (0..40 * dim).map(|_| normal()).collect();
    let value = |index: usize| {
        let (row, column, noise) = (index / dim, index % dim, normal());
        let is_copy = row % 10 == 0 || row >= ROWS;
        (match kind {
            Kind::CommonMean => 3.0 * centres[column] + noise,
            Kind::OutlierColumns if column % 13 == 5 => 50.0 * noise + 20.0,
            Kind::Plus100 => noise + 100.0,
            Kind::City => [40.7, -74.0][column] + 0.05 * noise,
            Kind::UnixTime if column == 0 => 1.7e9 + 1e7 * noise,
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

/// The counts of a packed search on each instruction set, after its result has been compared with the oracle's.
pub(super) fn stats(rows: DenseView<'_>, queries: DenseView<'_>, spec: SearchSpec<'_>) -> Vec<SearchStats> {
    let (expected, _) = scalar::search::search(rows.into(), queries.into(), spec, Watch::NONE);
    let on_level = |level| {
        let corpus = Corpus::pack(level, rows.into(), Watch::NONE);
        let (found, stats) = search(level, corpus.view(), queries.into(), spec, Watch::NONE);
        assert_eq!(bits(&found), bits(&expected), "{spec:?}");
        stats
    };
    levels().map(on_level).collect()
}

#[test]
#[ignore = "slow tier"]
fn every_kind_gives_the_result_of_the_oracle() {
    let scaled = [-140, -48, -40, 55, 59, 120].map(Kind::Scaled);
    for kind in EASY.into_iter().chain([Kind::NearCopies, Kind::Duplicates, Kind::Clusters]).chain(scaled) {
        let (data, dim) = generate(kind);
        let (rows, queries) = split(&data, dim);
        for metric in METRICS {
            agreed(rows, queries, metric, Wanted::Top(10));
            let found = agreed(rows, queries, metric, Wanted::Top(200));
            // A threshold within rounding of a score.
            let threshold = format!("{:e}", found[0][30].score).parse().ok();
            for k in [None, Some(20)] {
                stats(rows, queries, SearchSpec::new(metric, k, threshold));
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
                let are_few = stats.f32_queries == 0 && stats.candidates < 300 && stats.exact < 10;
                assert!(are_few, "{kind:?} {metric}: {stats}");
            }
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

#[test]
fn queries_that_leave_too_many_rows_are_scanned_in_f32() {
    let (data, dim) = generate(Kind::Scaled(-140));
    let (rows, queries) = split(&data, dim);
    for stats in stats(rows, queries, SearchSpec::new(Metric::L2, Some(10), None)) {
        assert_eq!(stats.f32_queries, 3, "{stats}");
    }
}

/// The integer products of the first query.
struct FirstQuery(Vec<i32>);

impl Sink for FirstQuery {
    #[inline(always)]
    fn take<S: pulp::Simd>(&mut self, _: S, _: usize, _: usize, dots: &Dots) {
        self.0.extend(dots[0]);
    }
}

/// The exact key of a pair against `bound`.
fn compare_key(metric: Metric, query: &[f32], row: &[f32], bound: f32) -> std::cmp::Ordering {
    let dot = |a: &[f32], b: &[f32]| Dyadic::dot(a.iter().copied().zip(b.iter().copied()));
    let (product, bound, two) = (dot(query, row), Dyadic::from_f32(bound), Dyadic::integer(2));
    match metric {
        Metric::Dot => product.cmp(&bound),
        Metric::L2 => (product * two.clone() - dot(query, query) - dot(row, row)).cmp(&(bound * two)),
        Metric::Cosine => {
            let signed_square = |x: Dyadic| x.squared() * Dyadic::integer(x.signum());
            let cosine = signed_square(bound + Dyadic::integer(1));
            signed_square(product).cmp(&(cosine * dot(query, query) * dot(row, row)))
        }
    }
}

#[test]
fn the_exact_key_lies_within_the_bounds_of_the_int8_scan() {
    for kind in EASY.into_iter().chain([Kind::NearCopies, Kind::Scaled(-40), Kind::Scaled(55)]) {
        let (data, dim) = generate(kind);
        let (rows, queries) = split(&data, dim);
        for (level, metric) in levels().flat_map(|level| METRICS.map(|metric| (level, metric))) {
            let corpus = Corpus::pack(level, rows.into(), Watch::NONE);
            let search = Search::new(
                level,
                corpus.view(),
                queries.into(),
                SearchSpec::new(metric, Some(1), None),
                Watch::NONE,
            );
            let packed = search.coded.unwrap();
            let (codes, terms) = prepare(&search, &packed.frame, &queries.iter().collect::<Vec<_>>());
            let (terms, mut dots) = (&terms[0], FirstQuery(Vec::new()));
            products(level, &codes, 0..1, &packed.panels, 0..4, &mut dots);
            let panels = packed.terms(level, rows.into(), search.picks(), metric);
            for (row, &dot) in dots.0.iter().enumerate() {
                let (PanelTerms { scale, offset, radius, heads, .. }, lane) =
                    (&panels[row / SIDE], row % SIDE);
                let (scale, coded) = (scale.0[lane], packed.coded[row / SIDE][lane]);
                let heads = heads.iter().zip(&terms.heads);
                let offset = heads.fold(offset.0[lane], |sum, (x, q)| x.0[lane].mul_add(q.0[0], sum));
                let error = terms.error(0, scale * coded.rest, scale * coded.length, radius.0[lane]);
                let (lower, upper) =
                    terms.bounds(0, (dot as f32 * scale).mul_add(terms.scale.0[0], offset), error);
                let key = |bound| compare_key(metric, queries.row(0), rows.row(row), bound);
                assert!(lower.is_finite() && upper.is_finite(), "{kind:?} {metric}, row {row}");
                assert!(key(lower).is_ge() && key(upper).is_le(), "{kind:?} {metric}, row {row}");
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
