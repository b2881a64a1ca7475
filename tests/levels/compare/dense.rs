//! Exact search and joins of dense rows.

use tensor_kernels::{
    ByteView, Corpus, CpuLevel, DensePairs, DenseView, Filter, HalfKind, Kernels, Metric, Neighbor, Query,
    RowMask, SearchMethod, SearchRows, Threads, Wanted,
};

use crate::case::{Case, Shape, seeds, to_bytes};
use crate::values::Values;

const METRICS: &[Metric] = &[Metric::Cosine, Metric::L2, Metric::Dot];

/// A search by one method. The planner would not choose it for so few rows.
struct Search<'a> {
    method: SearchMethod,
    query: Query<'a>,
    vectors: DenseView<'a>,
}

impl Search<'_> {
    fn run(&self, kernels: &Kernels, corpus: &Corpus<'_>) -> Vec<Vec<Neighbor>> {
        let highest_without =
            if self.method == SearchMethod::Tree { CpuLevel::Scalar } else { CpuLevel::Portable };
        let query = if kernels.level() > highest_without { self.query.by(self.method) } else { self.query };
        kernels.query(corpus, self.vectors, &query).unwrap().value.nearest
    }

    fn compare(&self, case: &Case, rows: SearchRows<'_>) {
        case.compare(|kernels| self.run(kernels, &kernels.corpus(rows).value));
        if self.method == SearchMethod::Int8 {
            case.compare(|kernels| self.run(kernels, &Corpus::unpacked(rows)));
        }
    }
}

fn compare_random_search(mut case: Case, method: SearchMethod, metrics: &[Metric]) {
    let mut query = Query::new(case.random.choose(metrics)).top(case.random.choose(&[1, 2, 10, 10, 70, 130]));
    let one_row_in = case.random.choose(&[1, 1, 1, 2, 9]);
    let mask = RowMask::from_fn(case.shape.rows, |_| case.random.below(one_row_in) == 0);
    if one_row_in > 1 {
        query = query.among(Filter::Mask(&mask));
    }
    Search { method, query, vectors: case.queries() }.compare(&case, case.rows().into());
}

fn int8_search(case: &Case, metric: Metric) -> Search<'_> {
    Search { method: SearchMethod::Int8, query: Query::new(metric).top(3), vectors: case.queries() }
}

/// The loop changes with the number of queries, up to the tiles. The widths give it whole and partial blocks.
#[test]
fn int8_scan_of_1_to_17_queries() {
    for queries in 1..=17 {
        for dim in [40, 128, 321] {
            let mut case =
                Case::new(queries as u64, Values::Ordinary, Shape { rows: 150 + queries, queries, dim });
            let metric = case.random.choose(METRICS);
            int8_search(&case, metric).compare(&case, case.rows().into());
        }
    }
}

#[test]
fn int8_scan_of_random_shapes() {
    for case in seeds().map(Case::from_seed) {
        compare_random_search(case, SearchMethod::Int8, METRICS);
    }
}

#[test]
fn int8_scan_of_byte_and_half_rows() {
    for queries in [1, 5, 33] {
        let case = Case::new(1, Values::Ordinary, Shape { rows: 100, queries, dim: 97 });
        let search = int8_search(&case, Metric::L2);

        let bytes = to_bytes(case.rows());
        search.compare(&case, ByteView::new(&bytes, case.shape.rows, case.shape.dim).unwrap().into());
        for kind in [HalfKind::F16, HalfKind::Bf16] {
            let halves = Kernels::scalar().unwrap().half_narrow(case.rows(), kind).unwrap().value;
            search.compare(&case, halves.view().into());
        }
    }
}

#[test]
fn int8_scan_of_rows_that_another_level_packed() {
    let lowest = CpuLevel::available().into_iter().find(|&level| level > CpuLevel::Portable);
    let other = Kernels::at_level(lowest.unwrap_or(CpuLevel::Portable), Threads::from_count(1)).unwrap();
    for case in seeds().map(Case::from_seed) {
        let search = int8_search(&case, Metric::Cosine);
        case.compare(|kernels| search.run(kernels, &other.corpus(case.rows()).value));
        case.compare(|kernels| search.run(&other, &kernels.corpus(case.rows()).value));
    }
}

#[test]
#[ignore = "slow tier"]
fn int8_scan_with_sums_near_the_limit_of_32_bits() {
    for queries in [1, 5, 17] {
        let case = Case::new(1, Values::OneSign, Shape { rows: 9, queries, dim: 131_071 });
        int8_search(&case, Metric::Dot).compare(&case, case.rows().into());
    }
}

#[test]
fn f32_scan() {
    for case in seeds().map(Case::from_seed) {
        compare_random_search(case, SearchMethod::Float, METRICS);
    }
}

#[test]
fn bands_of_1_to_17_queries() {
    let case = Case::new(1, Values::DecayingColumns, Shape { rows: 300, queries: 17, dim: 130 });
    let query = Query::new(Metric::Cosine).top(3);
    case.compare(|kernels| {
        let corpus = kernels.corpus(case.rows()).value;
        let search =
            |count| Search { method: SearchMethod::Bands, query, vectors: case.first_queries(count) };
        Vec::from_iter((1..=case.shape.queries).map(|count| search(count).run(kernels, &corpus)))
    });
}

#[test]
fn bands_of_random_shapes() {
    for seed in seeds() {
        let case = Case::with_dim_among(seed, &[5, 63, 64, 65, 112, 129, 200]);
        compare_random_search(case, SearchMethod::Bands, &[Metric::Cosine, Metric::L2]);
    }
}

#[test]
fn tree_of_random_shapes() {
    for seed in seeds() {
        let case = Case::with_dim_among(seed, &[2, 3, 5, 8, 9, 16]);
        compare_random_search(case, SearchMethod::Tree, &[Metric::Cosine, Metric::L2]);
    }
}

#[test]
fn joins_and_range_search() {
    let reference = Kernels::scalar().unwrap();
    for mut case in seeds().map(Case::from_seed) {
        let metric = case.random.choose(METRICS);
        let rows = case.rows();
        let queries = case.queries();

        // The threshold is the score of a pair, so that some pairs lie at it.
        let an_eighth = Wanted::Top(case.shape.rows.div_ceil(8));
        let nearest = reference.search(rows, case.first_queries(1), metric, an_eighth).unwrap().value;
        let score = nearest[0].last().unwrap().score;
        let threshold = format!("{:.7}", score.clamp(-1e9, 1e9)).parse().unwrap();

        for pairs in [DensePairs::of(rows), DensePairs::between(queries, rows).unwrap()] {
            case.compare(|kernels| kernels.dense_join(pairs, metric, threshold).unwrap().value);
        }
        case.compare(|kernels| {
            let corpus = kernels.corpus(rows).value;
            kernels.search_within(&corpus, queries, metric, threshold).unwrap().value
        });
    }
}
