//! The work of a search does not depend on the order of its rows, and shrinks with a mask or a limit.

use super::super::picks::spread;
use super::super::{SIDE, Search, search};
use super::ordinary::stats;
use super::{METRICS, agreed_on, bits, levels};
use crate::corpus::Corpus;
use crate::kmeans::draws::Draws;
use crate::scalar;
use crate::types::{DenseView, Metric, RowMask, SearchOptions, SearchSpec, Wanted, Watch};

const DIM: usize = 64;
type Row = [f32; DIM];

fn noise(rows: usize, seed: u64) -> Vec<Row> {
    let mut draws = Draws::new(seed);
    (0..rows).map(|_| std::array::from_fn(|_| draws.unit() as f32 - 0.5)).collect()
}

fn view(rows: &[Row]) -> DenseView<'_> {
    DenseView::new(rows.as_flattened(), rows.len(), DIM).unwrap()
}

/// Nine queries along the first column: more than a few, so that the runs of a scan are short.
fn first_axis() -> Vec<Row> {
    vec![std::array::from_fn(|column| f32::from(column == 0)); 9]
}

#[test]
fn many_near_copies_at_the_start_do_not_end_the_int8_scan() {
    let mut rows = noise(20_000, 1);
    let copied = rows[0];
    for row in &mut rows[..900] {
        *row = std::array::from_fn(|column| copied[column] + 1e-4 * row[column]);
    }
    let queries = vec![copied; 9];
    for stats in stats(view(&rows), view(&queries), SearchSpec::new(Metric::Cosine, Some(10), None)) {
        assert_eq!(stats.f32_queries, 0, "{stats}");
    }
}

#[test]
fn rows_sorted_by_score_need_no_f32_scan() {
    let mut rows = noise(20_000, 2);
    for sign in [1.0, -1.0] {
        rows.sort_by(|a, b| (sign * a[0]).total_cmp(&(sign * b[0])));
        for stats in stats(view(&rows), view(&first_axis()), SearchSpec::new(Metric::Dot, Some(300), None)) {
            assert_eq!(stats.f32_queries, 0, "{stats}");
        }
    }
}

#[test]
fn a_wrong_guess_loses_no_row() {
    // The nearest rows are those that the scan visits first, in runs of six panels.
    let mut rows = noise(1_000 * SIDE, 3);
    for (place, panel) in spread(1_000, 6).take(8).enumerate() {
        for (lane, row) in rows[panel * SIDE..][..SIDE].iter_mut().enumerate() {
            row[0] = 10.0 - (place * SIDE + lane) as f32 / 64.0;
        }
    }
    for stats in stats(view(&rows), view(&first_axis()), SearchSpec::new(Metric::Dot, Some(300), None)) {
        assert_eq!((stats.returned, stats.f32_queries), (9 * 300, 0), "{stats}");
    }
}

#[test]
fn masks_of_any_share_and_shape_agree() {
    let (rows, queries) = (noise(3_000, 4), noise(70, 5));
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
fn only_the_rows_of_a_thin_mask_are_visited() {
    let (rows, queries) = (noise(3_200, 4), noise(70, 5));
    for level in levels() {
        let corpus = Corpus::pack(level, view(&rows).into(), Watch::NONE);
        let visited = |allows: fn(usize) -> bool| {
            let mask = RowMask::from_fn(rows.len(), allows);
            let options = SearchOptions::new(Metric::L2, Wanted::Top(10)).only(&mask);
            Search::new(level, corpus.view(), view(&queries).into(), (&options).into(), Watch::NONE)
                .picks()
                .len()
        };
        assert_eq!([visited(|row| row % 100 == 0), visited(|row| row % 5 != 0)], [32, 3_200]);
    }
}

#[test]
fn rows_that_miss_a_limit_are_not_scored() {
    let (rows, queries) = (noise(3_000, 6), noise(3, 7));
    let (rows, queries) = (view(&rows).into(), view(&queries).into());
    for (level, metric) in levels().flat_map(|level| METRICS.map(|metric| (level, metric))) {
        let spec = SearchSpec::new(metric, Some(200), None);
        let (mut expected, _) = scalar::search::search(rows, queries, spec, Watch::NONE);
        let limits: Vec<_> = expected.iter().map(|list| Some(list[5].score)).collect();
        expected.iter_mut().for_each(|list| list.truncate(5));
        for corpus in [Corpus::unpacked(rows), Corpus::pack(level, rows, Watch::NONE)] {
            let (mut found, stats) =
                search(level, corpus.view(), queries, SearchSpec { limits: &limits, ..spec }, Watch::NONE);
            found.iter_mut().for_each(|list| list.truncate(5));
            assert_eq!(bits(&found), bits(&expected), "{metric}");
            assert!(stats.scored < 60, "{metric}: {stats}");
        }
    }
}

#[test]
fn a_batch_among_few_rows_needs_no_scan() {
    let (rows, queries) = (noise(3_200, 4), noise(70, 5));
    let mask = RowMask::from_fn(rows.len(), |row| row % 100 == 0);
    let spec = SearchSpec { only: Some(&mask), ..SearchSpec::new(Metric::Cosine, Some(10), None) };
    for stats in stats(view(&rows), view(&queries), spec) {
        assert_eq!((stats.scored, stats.candidates, stats.f32_queries), (70 * 32, 0, 0), "{stats}");
    }
}

#[test]
fn gathered_codes_keep_their_heads_and_errors() {
    // A common mean gives the rows heads, and their lengths differ by a factor of 64.
    let mut rows = noise(6_000, 8);
    for (index, row) in rows.iter_mut().enumerate() {
        *row = row.map(|x| (x + 2.0) * (1 << (index % 7)) as f32);
    }
    let (queries, mask) = (noise(40, 9), RowMask::from_fn(rows.len(), |row| row % 9 == 4));
    for metric in METRICS {
        let spec = SearchSpec { only: Some(&mask), ..SearchSpec::new(metric, Some(5), None) };
        for stats in stats(view(&rows), view(&queries), spec) {
            assert!(stats.f32_queries == 0 && stats.candidates < 40 * 100, "{metric}: {stats}");
        }
    }
}

#[test]
fn rows_of_signed_zeros_are_copies_of_each_other() {
    let (rows, queries) = (noise(500, 10), noise(2, 11));
    let zeros: Vec<Row> = rows.iter().map(|row| row.map(|x| x * 0.0)).collect();
    let queries: Vec<Row> = queries.iter().map(|row| row.map(|x| x.powi(5))).collect();
    for stats in stats(view(&zeros), view(&queries), SearchSpec::new(Metric::L2, Some(10), None)) {
        assert_eq!(stats.exact, 0, "{stats}");
    }
}
