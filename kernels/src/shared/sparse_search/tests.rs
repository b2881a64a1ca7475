//! The filter against the exact ranking of all rows, on rows with common columns.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use super::accumulator::Accumulator;
use super::sweep::Sweep;
use super::*;

const DIM: u32 = 400;

/// Up to 11 values a row, in columns with Zipf frequencies. Frequent columns get small values, as in TF-IDF.
fn text(rows: usize, factors: &[f32]) -> SparseBatch<'static> {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let (mut indptr, mut columns, mut values) = (vec![0], Vec::new(), Vec::new());
    for _ in 0..rows {
        for _ in 0..rng.next_u32() % 12 {
            let column = libm::pow(DIM.into(), f64::from(rng.next_u32()) / f64::from(u32::MAX)) as u32;
            columns.push(column - 1);
            values.push((1 + column.ilog2()) as f32 * factors[rng.next_u32() as usize % factors.len()]);
        }
        indptr.push(columns.len());
    }
    SparseBatch::from_unsorted(DIM, indptr, columns, values).unwrap()
}

#[test]
fn skipped_lists_lose_no_row() {
    use SparseMetric::{Cosine, Dot, Jaccard, L2};
    let mask = RowMask::from_fn(1_500, |row| row % 3 > 0);
    for factors in [&[1.0][..], &[1.0, -1.0, 0.3], &[1.0, 1.0, 1.0, 1e30, 1e-30]] {
        let rows = text(mask.rows(), factors);
        let corpus = SparseCorpus::new(&rows, &Watch::default()).unwrap();
        for (metric, threshold) in [(Cosine, "0.5"), (Dot, "64"), (L2, "9"), (Jaccard, "0.25")] {
            for (query, k, threshold, only) in (0..48).map(|query| {
                let threshold = (query % 3 == 0).then(|| threshold.parse().unwrap());
                (query, [1, 3, 10, 2_000][query % 4], threshold, (query % 5 < 2).then_some(&mask))
            }) {
                let goal = Goal { metric, k, threshold, only };
                let all: Vec<u32> = (0..rows.rows() as u32).filter(|&row| goal.allows(row)).collect();
                let expected = SparseRefiner::new(metric, &rows, rows.row(query)).nearest(&all, k, threshold);
                let found = search(None, &corpus, &rows, query..query + 1, goal, &Watch::default());
                assert_eq!(found.unwrap(), [expected], "{factors:?} {metric} query {query}");
            }
        }
    }
}

#[test]
fn top_k_without_a_threshold_reads_a_fraction_of_the_postings() {
    let rows = text(5_000, &[1.0]);
    let corpus = SparseCorpus::new(&rows, &Watch::default()).unwrap();
    let mut accumulator = Accumulator::new(rows.rows());
    let (mut read, mut all) = (0, 0);
    for query in (0..100).map(|row| rows.row(row)) {
        let mut scan =
            Scan::new(&corpus, &mut accumulator, query, Goal::new(SparseMetric::Cosine, Some(3), None));
        scan.candidates();
        read += scan.read;
        all += query.0.iter().map(|&column| corpus.list(column).len()).sum::<usize>();
    }
    assert!(read < all / 3, "{read} of {all}");
}

#[test]
fn sweeps_lose_no_row() {
    let mask = RowMask::from_fn(9_000, |row| row % 3 > 0);
    for factors in [&[1.0][..], &[1.0, -1.0, 0.3], &[1.0, 1.0, 1.0, 1e30, 1e-30]] {
        let rows = text(mask.rows(), factors);
        let corpus = SparseCorpus::new(&rows, &Watch::default()).unwrap();
        let (mut sweep, mut swept) = (Sweep::default(), [0; 2]);
        for query in 0..84 {
            let (metric, k) = ([SparseMetric::Cosine, SparseMetric::Dot][query % 2], [3, 10, 70][query % 3]);
            let threshold = (query >= 42).then(|| ["0.3", "20"][query % 2].parse().unwrap());
            let k = if query >= 63 { usize::MAX } else { k };
            let goal = Goal { metric, k, threshold, only: (query % 5 < 2).then_some(&mask) };
            let Some(found) = sweep.candidates(
                Level::open(crate::CpuLevel::best()).filter(|_| query % 4 < 2),
                &corpus,
                rows.row(query),
                goal,
            ) else {
                continue;
            };
            let all: Vec<u32> = (0..rows.rows() as u32).filter(|&row| goal.allows(row)).collect();
            let refiner = SparseRefiner::new(metric, &rows, rows.row(query));
            assert_eq!(
                refiner.nearest(&found, k, threshold),
                refiner.nearest(&all, k, threshold),
                "{factors:?} {query}"
            );
            swept[usize::from(query >= 63)] += 1;
        }
        assert!(swept[0] > 8 && swept[1] > 0, "{factors:?}: {swept:?}");
    }
}

/// Column 0 takes every value up to 1, so as a byte it is rounded by up to half a step either way. The others are too rare
/// for bytes, and equal within a row, so all their products lose the same fraction.
#[test]
fn the_sums_of_a_sweep_reach_their_bounds_and_stay_within_them() {
    let (mut indptr, mut columns, mut values) = (vec![0], Vec::new(), Vec::new());
    for row in 0..2_000 {
        let (used, value) = if row < 60 { (2..34, 0.1 + row as f32 / 2e3) } else { (0..1, row as f32 / 2e3) };
        let rest = (1.0 - used.len() as f32 * value * value).sqrt();
        for (column, value) in used.map(|column| (column, value)).chain([(34 + row % 300, rest)]) {
            columns.push(column);
            values.push(value);
        }
        indptr.push(columns.len());
    }
    let rows = SparseBatch::from_unsorted(DIM, indptr, columns, values).unwrap();
    let corpus = SparseCorpus::new(&rows, &Watch::default()).unwrap();
    for (used, first) in [(0..1, 60), (2..34, 0)] {
        let (columns, ones): (Vec<u32>, Vec<f32>) = used.map(|column| (column, 1.0)).unzip();
        let (norm, mut sweep) = ((ones.len() as f64).sqrt(), Sweep::default());
        let (below, above) = sweep.add(None, &corpus, (&columns, &ones), norm, (0, 0));
        let errors = (0..rows.rows()).filter(|&row| (row < 60) == (first == 0)).map(|row| {
            f64::from(rows.row(row).1[0]) * norm / corpus.norms[row] * 16_384.0 - sweep.sum(row) as f64
        });
        let (least, most) = errors.fold((0.0, 0.0), |(a, b): (f64, f64), e| (a.min(e), b.max(e)));
        assert!((-below as f64..=-0.9 * below as f64).contains(&least), "{least} against {below}");
        assert!((0.9 * above as f64..=above as f64).contains(&most), "{most} against {above}");
    }
}

#[test]
fn a_row_whose_sum_is_rounded_down_beats_earlier_ones_that_are_not() {
    // Rows 0, 64 and 128 share one column with the query. The last row is nearer by a hair, but shares 32, and each of its
    // terms loses most of a unit. The others only make the lists long.
    let near = |rest: f32| (1..33).map(|column| (column, 1.0)).chain([(40, rest)]).collect::<Vec<_>>();
    let row = |row: usize| match row {
        0 | 64 | 128 => vec![(0, 1.0), (41, 0.0192)],
        1_999 => near(0.101),
        _ if row % 2 == 1 => vec![(1 + (row as u32 / 2) % 32, 1.0), (42, 9.0)],
        _ => Vec::new(),
    };
    let batch = |rows: Vec<Vec<(u32, f32)>>| {
        let ends = rows.iter().scan(0, |end, row| Some(*end + row.len()).inspect(|next| *end = *next));
        let indptr = [0].into_iter().chain(ends).collect();
        let (columns, values) = rows.into_iter().flatten().unzip();
        SparseBatch::new(DIM, indptr, columns, values).unwrap()
    };
    let rows = batch((0..2_000).map(row).collect());
    let query =
        batch(vec![[(0, 32f32.sqrt())].into_iter().chain((1..33).map(|column| (column, 1.0))).collect()]);
    let corpus = SparseCorpus::new(&rows, &Watch::default()).unwrap();
    let goal = Goal::new(SparseMetric::Cosine, Some(8), None);
    let mut sweep = Sweep::default();
    sweep.add(None, &corpus, query.row(0), 8.0, (0, 3));
    assert!((1..sweep.sum(0) - 24).contains(&sweep.sum(1_999)), "{} and {}", sweep.sum(0), sweep.sum(1_999));
    assert_eq!(search(None, &corpus, &query, 0..1, goal, &Watch::default()).unwrap()[0][0].row, 1_999);
}
