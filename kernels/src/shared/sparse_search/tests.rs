//! The filter against the exact ranking of all rows, on rows with common columns.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use super::accumulator::Accumulator;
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
                let found = search(&corpus, &rows, query..query + 1, goal, &Watch::default());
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
