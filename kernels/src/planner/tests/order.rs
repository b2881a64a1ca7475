//! The work of a search does not depend on the order of its rows, and shrinks with a mask or a limit.

use std::collections::BTreeSet;

use super::ordinary::stats;
use super::{METRICS, agreed_on, bits, levels, reference, search};
use crate::coding::sample;
use crate::kmeans::draws::Draws;
use crate::planner::Context;
use crate::planner::corpus::Corpus;
use crate::planner::ivf::Centroids;
use crate::platform::cpu_level::CpuLevel;
use crate::types::{
    Answers, Codebook, DenseView, Metric, RowMask, SearchMethod, SearchOptions, SearchSpec, Wanted,
};

const DIM: usize = 64;
type Row = [f32; DIM];

fn noise(rows: usize, seed: u64) -> Vec<Row> {
    let mut draws = Draws::new(seed);
    (0..rows).map(|_| std::array::from_fn(|_| draws.unit() as f32 - 0.5)).collect()
}

fn view(rows: &[Row]) -> DenseView<'_> {
    DenseView::new(rows.as_flattened(), rows.len(), DIM).unwrap()
}

/// Nine queries along the first column.
fn first_axis() -> Vec<Row> {
    vec![std::array::from_fn(|column| f32::from(column == 0)); 9]
}

#[test]
fn rows_sorted_by_score_leave_few_candidates() {
    let mut rows = noise(20_000, 2);
    for (sign, k) in [(1.0, 30), (-1.0, 30), (1.0, 300), (-1.0, 300)] {
        rows.sort_by(|a, b| (sign * a[0]).total_cmp(&(sign * b[0])));
        for stats in stats(view(&rows), view(&first_axis()), SearchSpec::new(Metric::Dot, Some(k), None)) {
            assert!(stats.candidates < 9 * 4_000, "{stats}");
        }
    }
}

#[test]
fn a_wrong_guess_loses_no_row() {
    // The nearest rows are those that the pilot search draws.
    let mut rows = noise(8_000, 3);
    (0..200).for_each(|index| rows[sample::nth(8_000, index)][0] = 10.0 - index as f32 / 64.0);
    for stats in stats(view(&rows), view(&first_axis()), SearchSpec::new(Metric::Dot, Some(300), None)) {
        assert_eq!(stats.returned, 9 * 300, "{stats}");
    }
}

#[test]
fn for_a_large_k_hardly_more_rows_are_scored_than_returned() {
    let rows = noise(8_000, 3);
    let queries = noise(20, 4);
    for metric in METRICS {
        for stats in stats(view(&rows), view(&queries), SearchSpec::new(metric, Some(500), None)) {
            assert!(stats.scored < stats.returned * 21 / 20, "{metric}: {stats}");
        }
    }
}

#[test]
fn estimates_that_are_only_noise_lose_no_row() {
    // The codes cannot order the rows of a cluster, and the k-th row lies within one.
    let centres = noise(24, 5);
    let mut rows = noise(4_800, 6);
    for (row, centre) in rows.iter_mut().zip(centres.iter().cycle()) {
        *row = std::array::from_fn(|column| centre[column] + 3e-3 * row[column]);
    }
    for metric in METRICS {
        for stats in stats(view(&rows), view(&noise(20, 7)), SearchSpec::new(metric, Some(300), None)) {
            assert_eq!(stats.returned, 20 * 300, "{metric}: {stats}");
        }
    }
}

#[test]
fn of_thousands_of_equal_rows_only_the_first_are_scored() {
    let mut rows = noise(9_000, 1);
    let queries = noise(5, 2);
    let mask = RowMask::from_fn(9_000, |row| row > 100);
    rows.iter_mut().step_by(3).for_each(|row| *row = row.map(|x| x * 0.0));
    for only in [None, Some(&mask)] {
        for stats in stats(
            view(&rows),
            view(&queries),
            SearchSpec { only, ..SearchSpec::new(Metric::L2, Some(10), None) },
        ) {
            assert!(stats.candidates < 5 * 50 && stats.exact == 0, "{stats}");
        }
    }
}

#[test]
fn masks_of_any_share_and_shape_agree() {
    let rows = noise(3_000, 4);
    let queries = noise(70, 5);
    let shapes: [fn(usize) -> bool; 4] =
        [|row| row % 500 == 7, |row| row % 5 == 0, |row| row % 5 != 0, |row| (1_000..1_700).contains(&row)];
    for (shape, metric) in shapes.into_iter().zip(METRICS.into_iter().cycle()) {
        let mask = RowMask::from_fn(rows.len(), shape);
        for queries in [&queries[..1], &queries] {
            agreed_on(view(&rows), view(queries), &SearchOptions::new(metric, Wanted::Top(10)).only(&mask));
        }
    }
}

#[test]
fn rows_that_miss_a_limit_are_not_scored() {
    let rows = noise(3_000, 6);
    let queries = noise(3, 7);
    let rows = view(&rows).into();
    let queries = view(&queries).into();
    for (level, metric) in levels().flat_map(|level| METRICS.map(|metric| (level, metric))) {
        let spec = SearchSpec::new(metric, Some(200), None);
        let mut expected = reference(rows, queries, spec);
        let limits: Vec<_> = expected.iter().map(|list| Some(list[5].score)).collect();
        expected.iter_mut().for_each(|list| list.truncate(5));
        for method in [SearchMethod::Float, SearchMethod::Int8].map(Some) {
            let Answers { nearest: mut found, stats, .. } = search(
                level,
                &Corpus::unpacked(rows),
                queries,
                SearchSpec { limits: &limits, method, ..spec },
            )
            .unwrap();
            found.iter_mut().for_each(|list| list.truncate(5));
            assert_eq!(bits(&found), bits(&expected), "{metric}");
            assert!(stats.scored < 60, "{metric}: {stats}");
        }
    }
}

#[test]
fn listed_rows_keep_their_heads_and_errors() {
    // A common mean gives the rows heads, and their lengths differ by a factor of 64.
    let mut rows = noise(6_000, 8);
    for (index, row) in rows.iter_mut().enumerate() {
        *row = row.map(|x| (x + 2.0) * (1 << (index % 7)) as f32);
    }
    let queries = noise(40, 9);
    let mask = RowMask::from_fn(rows.len(), |row| row % 9 == 4);
    for metric in METRICS {
        let spec = SearchSpec { only: Some(&mask), ..SearchSpec::new(metric, Some(5), None) };
        for stats in stats(view(&rows), view(&queries), spec) {
            assert!(stats.candidates < 40 * 100, "{metric}: {stats}");
        }
    }
}

#[test]
fn the_probed_lists_are_the_exactly_nearest_among_centroids_that_nearly_tie() {
    let groups = noise(4, 1);
    let queries = noise(20, 2);
    let weights = Vec::from_iter((0..200).map(|list| list % 3));
    let near = |(at, row): (usize, Row)| -> Row {
        std::array::from_fn(|column| groups[at % 4][column] + 1e-4 * row[column])
    };
    let values: Vec<f32> = noise(200, 3).into_iter().enumerate().flat_map(near).collect();
    for (level, metric) in levels().flat_map(|level| [(level, Metric::Cosine), (level, Metric::L2)]) {
        let centroids = Centroids::new(Codebook::new(metric, 200, DIM, values.clone()).unwrap());
        let context = Context::of(level);
        for need in [1, 20, 50, 130, 500] {
            let [found, expected] = [context, Context { level: CpuLevel::Scalar, simd: None, ..context }]
                .map(|context| {
                    let probes = centroids.probe(context, view(&queries), &|nearest| nearest(&weights, need));
                    Vec::from_iter(probes.into_iter().map(|probe| BTreeSet::from_iter(probe.lists)))
                });
            assert_eq!(found, expected, "{metric}, {need}");
        }
    }
}
