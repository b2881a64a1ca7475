//! Each method against the exact ranking of all rows, on rows with common columns.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use super::joined::JoinedPlan;
use super::*;
use crate::sparse::prefix::FilterInput;

const DIM: u32 = 400;

/// Up to 11 values a row, in columns with Zipf frequencies. Frequent columns get small values, as in TF-IDF.
fn text(rows: usize, factors: &[f32]) -> SparseBatch<'static> {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let mut indptr = vec![0];
    let mut columns = Vec::new();
    let mut values = Vec::new();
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

pub(super) fn ranked(rows: &SparseBatch<'_>, query: Row<'_>, goal: SparseGoal<'_>) -> Vec<Neighbor> {
    let all: Vec<u32> = (0..rows.rows() as u32).filter(|&row| goal.allows(row)).collect();
    SparseRefiner::new(goal.metric, rows, query).nearest(&all, goal.k, goal.threshold)
}

#[test]
fn skipped_lists_lose_no_row() {
    use SparseMetric::{Cosine, Dot, Jaccard, L2};
    let mask = RowMask::from_fn(1_500, |row| row % 3 > 0);
    for factors in [&[1.0][..], &[1.0, -1.0, 0.3], &[1.0, 1.0, 1.0, 1e30, 1e-30]] {
        let rows = text(mask.rows(), factors);
        let corpus = SparseCorpus::new(&rows);
        for (metric, threshold) in [(Cosine, "0.5"), (Dot, "64"), (L2, "9"), (Jaccard, "0.25")] {
            for (query, k, threshold, only) in (0..48).map(|query| {
                let threshold = (query % 3 == 0).then(|| threshold.parse().unwrap());
                (query, [1, 3, 10, 2_000][query % 4], threshold, (query % 5 < 2).then_some(&mask))
            }) {
                let goal = SparseGoal { metric, k, threshold, only };
                let search = SparseSearch {
                    level: None,
                    corpus: &corpus,
                    queries: &rows,
                    goal,
                    cancellation: Cancellation::NONE,
                };
                let mut found = [None];
                search.scan(&[query as u32], &mut found).unwrap();
                assert_eq!(
                    found,
                    [Some(ranked(&rows, rows.row(query), goal))],
                    "{factors:?} {metric} query {query}"
                );
            }
        }
    }
}

#[test]
fn top_k_without_a_threshold_reads_a_fraction_of_the_postings() {
    let rows = text(5_000, &[1.0]);
    let corpus = SparseCorpus::new(&rows);
    let mut accumulator = Accumulator::new(rows.rows());
    let mut read = 0;
    let mut all = 0;
    for query in (0..100).map(|row| rows.row(row)) {
        let mut scan = ListScan::new(
            &corpus,
            corpus.lists(Cancellation::NONE).unwrap(),
            &mut accumulator,
            query,
            SparseGoal::new(SparseMetric::Cosine, Some(3), None),
        );
        scan.candidates();
        read += scan.read;
        all += query.0.iter().map(|&column| corpus.vocabulary.count(column)).sum::<usize>();
    }
    assert!(read < all / 3, "{read} of {all}");
}

#[test]
fn negated_queries_read_no_list_unless_rows_have_signs() {
    for (factors, reads) in [(&[1.0][..], false), (&[1.0, -1.0], true)] {
        let rows = text(5_000, factors);
        let corpus = SparseCorpus::new(&rows);
        let mask = RowMask::from_fn(rows.rows(), |row| row % 3 > 0);
        let query = (&[0, 1, 7][..], &[-1.0, -0.5, -2.0][..]);
        let goal = SparseGoal { only: Some(&mask), ..SparseGoal::new(SparseMetric::Dot, Some(5), None) };

        let mut accumulator = Accumulator::new(rows.rows());
        let lists = corpus.lists(Cancellation::NONE).unwrap();
        let mut scan = ListScan::new(&corpus, lists, &mut accumulator, query, goal);
        let found = SparseRefiner::new(goal.metric, &rows, query).nearest(&scan.candidates(), goal.k, None);
        assert_eq!(found, ranked(&rows, query, goal));
        assert_eq!(scan.read > 0, reads);
    }
}

#[test]
fn sweeps_by_distance_lose_no_row() {
    let masks = [2, 40].map(|step| RowMask::from_fn(9_000, |row| row % step == 1));
    for factors in [&[1.0][..], &[1.0, -1.0, 0.3], &[1e-25], &[1e25]] {
        let rows = text(masks[0].rows(), factors);
        let corpus = SparseCorpus::new(&rows);
        let mut answered = 0;
        for query in 0..60 {
            let threshold = (query % 8 >= 3).then(|| format!("{:e}", 9.0 * factors[0]).parse().unwrap());
            let k = [1, 10, 70, usize::MAX][query % 4];
            let goal = SparseGoal { metric: SparseMetric::L2, k, threshold, only: masks.get(query % 5) };
            let level = Level::all().last().filter(|_| query % 2 == 0);
            let search = SparseSearch {
                level,
                corpus: &corpus,
                queries: &rows,
                goal,
                cancellation: Cancellation::NONE,
            };
            if let Some(found) = &search.sweep(&[query as u32]).unwrap()[0] {
                assert_eq!(found, &ranked(&rows, rows.row(query), goal), "{factors:?} query {query}");
                answered += 1;
            }
        }
        assert!(answered > 20, "{factors:?}: {answered}");
    }
}

#[test]
fn sweeps_and_planes_lose_no_row() {
    use SparseMetric::{Cosine, Dot, Jaccard};
    let masks = [2, 40].map(|step| RowMask::from_fn(9_000, |row| row % step == 1));
    for factors in [&[1.0][..], &[1.0, -1.0, 0.3], &[1.0, 1.0, 1.0, 1e30, 1e-30]] {
        let rows = text(masks[0].rows(), factors);
        let corpus = SparseCorpus::new(&rows);
        let mut answered = [0; 3];
        for query in 0..120 {
            let (metric, threshold) = [(Cosine, "0.3"), (Dot, "20"), (Jaccard, "0.25")][query % 3];
            let threshold = (query % 8 >= 3).then(|| threshold.parse().unwrap());
            let goal = SparseGoal {
                metric,
                k: [1, 10, 70, usize::MAX][query % 4],
                threshold,
                only: masks.get(query % 5),
            };
            let expected = ranked(&rows, rows.row(query), goal);
            for level in [None, Level::all().last()] {
                let search = SparseSearch {
                    level,
                    corpus: &corpus,
                    queries: &rows,
                    goal,
                    cancellation: Cancellation::NONE,
                };
                let method = if metric == Jaccard { SparseSearch::count } else { SparseSearch::sweep };
                if let Some(found) = &method(&search, &[0, query as u32]).unwrap()[1] {
                    assert_eq!(found, &expected, "{factors:?} {metric} query {query}");
                    answered[query % 3] += 1;
                }
            }
        }
        assert!(answered.iter().all(|&count| count > 20), "{factors:?}: {answered:?}");
    }
}

#[test]
fn an_index_is_built_once_doing_without_has_cost_as_much() {
    let rows = text(9_000, &[1.0]);
    let queries = SparseBatch::view(DIM, &[0, 0, 2], &[0, 1], &[1.0; 2]).unwrap();
    for (metric, method) in [(SparseMetric::Dot, "16-bit sweep"), (SparseMetric::Jaccard, "bit planes")] {
        let corpus = SparseCorpus::new(&rows);
        let goal = SparseGoal::new(metric, Some(10), None);
        let run = |query, goal| {
            search(None, &corpus, &queries, query..query + 1, goal, Cancellation::NONE).unwrap()
        };
        run(0, SparseGoal { metric: SparseMetric::L2, ..goal });
        let first = run(1, goal);
        assert_eq!(corpus.methods_used(), ["inverted index"]);
        (0..50).for_each(|_| assert_eq!(run(1, goal), first));
        assert_eq!(corpus.methods_used(), [method, "inverted index"]);
    }
}

#[test]
fn a_cancelled_search_keeps_no_partial_index() {
    let rows = text(2_000, &[1.0]);
    let control = crate::Control::new();
    let corpus = SparseCorpus::new(&rows);
    control.cancel();
    for metric in [SparseMetric::Cosine, SparseMetric::Jaccard, SparseMetric::L2] {
        let found = search(
            None,
            &corpus,
            &rows,
            0..2_000,
            SparseGoal::new(metric, Some(10), None),
            &Cancellation::of(&control),
        );
        assert_eq!((found, corpus.methods_used()), (Err(KernelError::Cancelled), vec![]));
    }
}

#[test]
fn joined_queries_get_their_best_rows_or_are_left_open() {
    let mask = RowMask::from_fn(1_500, |row| row % 3 > 0);
    let range = 100..220;
    for factors in [&[1.0][..], &[1.0, -1.0, 0.3], &[1.0, 1.0, 1.0, 1e30, 1e-30]] {
        let rows = text(mask.rows(), factors);
        let corpus = SparseCorpus::new(&rows);
        let level = Level::all().last();
        let input = FilterInput::of_queries(level, &rows, range.clone(), &rows);

        for (k, threshold, only) in [(1, None, Some(&mask)), (3, None, None), (10, Some("0.6"), None)] {
            let threshold = threshold.map(|text| text.parse().unwrap());
            let goal = SparseGoal { metric: SparseMetric::Cosine, k, threshold, only };
            let search = SparseSearch {
                level,
                corpus: &corpus,
                queries: &rows,
                goal,
                cancellation: Cancellation::NONE,
            };
            let found =
                search.join(&input, range.clone(), JoinedPlan { least_cosine: 0.5, left_over_share: 0.0 });

            assert!(found.iter().flatten().count() > 30, "{factors:?} top {k}");
            for (query, found) in range.clone().zip(found).filter(|(_, found)| found.is_some()) {
                assert_eq!(
                    found,
                    Some(ranked(&rows, rows.row(query), goal)),
                    "{factors:?} top {k} of {query}"
                );
            }
        }
    }
}

#[test]
fn a_joined_query_with_too_many_ties_is_left_open() {
    let rows = SparseBatch::new(1, (0..=200).collect(), vec![0; 200], vec![1.0; 200]).unwrap();
    let goal = SparseGoal::new(SparseMetric::Cosine, Some(1), None);
    let search = SparseSearch {
        level: None,
        corpus: &SparseCorpus::new(&rows),
        queries: &rows,
        goal,
        cancellation: Cancellation::NONE,
    };
    let input = FilterInput::of_queries(None, &rows, 0..1, &rows);
    assert_eq!(search.join(&input, 0..1, JoinedPlan { least_cosine: 0.5, left_over_share: 0.0 }), [None]);
}

#[test]
fn many_queries_are_joined_and_get_the_answers_of_few() {
    let rows = crate::sparse::join::tests::rows(60_000, 30, 1_000, 1);
    let corpus = SparseCorpus::new(&rows);
    let goal = SparseGoal::new(SparseMetric::Cosine, Some(2), Some("0.8".parse().unwrap()));
    let run = |range| search(Level::all().last(), &corpus, &rows, range, goal, Cancellation::NONE).unwrap();

    let few = run(7..1_007);
    assert!(!corpus.methods_used().contains(&"prefix filter"));
    assert!(run(7..rows.rows()).starts_with(&few));
    assert!(corpus.methods_used().contains(&"prefix filter"));
}
