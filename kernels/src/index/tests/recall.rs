//! The stated recall holds for new queries, also where the rows flatter a naive measurement.

use super::*;

const WIDTH: usize = 32;
const QUERIES: usize = 4_000;

fn narrow(values: &[f32]) -> DenseView<'_> {
    DenseView::new(values, values.len() / WIDTH, WIDTH).unwrap()
}

/// Rows with about a dozen directions that matter.
fn points(count: usize, seed: u64) -> Vec<f32> {
    let mut draws = Draws::new(seed);
    (0..count * WIDTH).map(|at| (draws.unit() - 0.5) as f32 / (8 + (at % WIDTH).pow(2) / 16) as f32).collect()
}

/// Each row this many times, with noise of this size relative to the rows.
fn repeated(values: &[f32], times: usize, noise: f32) -> Vec<f32> {
    let all = values.repeat(times);
    all.iter().zip(points(all.len() / WIDTH, 7)).map(|(value, other)| value + noise * other).collect()
}

/// Checks both methods on queries that they have not seen, and returns how many of the searches were not exact.
fn check(values: &[f32], given: Option<&[f32]>, queries: &[f32], metric: Metric) -> [usize; 2] {
    let mut index = Index::new(WIDTH).unwrap();
    index.add(&Vec::from_iter(0..(values.len() / WIDTH) as u64), narrow(values)).unwrap();
    let truth = index.search(best(), narrow(queries), metric, Wanted::Top(10)).unwrap().value;
    [TrainMethod::Lists, TrainMethod::Graph].map(|method| {
        let options = TrainOptions { max_k: 10, queries: given.map(narrow), ..TrainOptions::new(metric) };
        index.train(best(), &options.by(method)).unwrap();
        let is_approximate = |&(k, target): &(usize, f64)| {
            let found =
                index.search_approximate(best(), narrow(queries), metric, k, target, None).unwrap().value;
            let recall = recall_of(&found.hits, &truth, k);
            assert!(recall >= target - 0.01, "{method}, top {k}: {recall} for {target}, {:?}", found.probing);
            !found.probing.is_exact
        };
        [(1, 0.95), (10, 0.9), (10, 0.95)].into_iter().filter(is_approximate).count()
    })
}

#[test]
fn copies_do_not_flatter_the_recall() {
    let values = repeated(&points(2_000, 1), 5, 0.0);
    let queries = points(QUERIES, 2);
    assert_eq!(check(&values, None, &queries, Metric::Cosine), [3, 3]);
}

#[test]
fn near_copies_do_not_flatter_the_recall() {
    let originals = points(400, 1);
    let queries = points(QUERIES, 2);
    check(&repeated(&originals, 50, 0.02), None, &queries, Metric::L2);
}

#[test]
fn given_queries_that_are_rows_do_not_flatter_the_recall() {
    let values = points(6_000, 1);
    let queries = points(QUERIES, 2);
    assert_eq!(check(&values, Some(&values[..1_000 * WIDTH]), &queries, Metric::Cosine), [3, 3]);
}

#[test]
fn the_recall_holds_in_well_separated_clusters() {
    let centres = points(20, 3);
    let split = 8_000 * WIDTH;
    let all: Vec<f32> =
        points(8_000 + QUERIES, 1).iter().zip(centres.iter().cycle()).map(|(x, c)| x + 5.0 * c).collect();
    assert_eq!(check(&all[..split], None, &all[split..], Metric::L2), [3, 3]);
}

#[test]
fn the_recall_holds_for_uneven_norms_and_rows_without_a_code() {
    let mut all = points(8_000 + QUERIES, 1);
    let mut draws = Draws::new(5);
    let split = 8_000 * WIDTH;
    for row in all.chunks_mut(WIDTH) {
        let factor = (1 << (10.0 * draws.unit()) as u32) as f32;
        row.iter_mut().for_each(|x| *x *= factor);
    }
    all[..100 * WIDTH].fill(0.0);
    all[100 * WIDTH] = 1e30;
    for metric in [Metric::L2, Metric::Cosine] {
        assert_eq!(check(&all[..split], None, &all[split..], metric), [3, 3]);
    }
}

#[test]
fn many_changes_make_the_training_stale_also_in_its_file() {
    let values = rows(1_200, 1);
    let dir = tempfile::tempdir().unwrap();
    for method in [TrainMethod::Lists, TrainMethod::Graph] {
        let mut index = index_of(&values);
        let options = TrainOptions::new(Metric::L2).by(method);
        let is_stale = |index: &Index| {
            index.save(dir.path().join("index")).unwrap();
            let opened = MappedIndex::open(dir.path().join("index")).unwrap();
            let vector = view(&values[..DIM]);
            let found = opened.search_approximate(best(), vector, Metric::L2, 1, 0.8, None).unwrap().value;
            (opened.training().unwrap().changed_rows(), found.probing.is_stale)
        };
        index.train(best(), &options).unwrap();
        index.upsert(&Vec::from_iter(0..1_200), view(&values)).unwrap();
        assert!(index.add(&[0], view(&values[..DIM])).is_err() && !index.remove(5_000));
        assert_eq!(is_stale(&index), (0, false));
        index.add(&Vec::from_iter(2_000..2_300), view(&rows(300, 2))).unwrap();
        assert_eq!(is_stale(&index), (300, false));
        index.add(&[2_300], view(&values[..DIM])).unwrap();
        assert_eq!(is_stale(&index), (301, true));

        // A graph that has lost a row is saved refreshed.
        index.replace(&[500], view(&values[..DIM])).unwrap();
        assert_eq!(is_stale(&index), if method == TrainMethod::Lists { (302, true) } else { (0, false) });
        index.train(best(), &options).unwrap();
        assert_eq!(is_stale(&index), (0, false));
    }
}
