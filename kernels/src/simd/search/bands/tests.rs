//! The bands keep every wanted row, also where all roundings go the same way, and rule out most others.

use std::sync::Arc;

use super::codes::Codes;
use super::projection::{BAND, Projection};
use super::scan::{Answered, Members, Scan};
use super::trial::trial;
use crate::kmeans::draws::Draws;
use crate::platform::aligned::AlignedBuf;
use crate::platform::isa::Level;
use crate::scalar;
use crate::types::{DenseView, Metric, Neighbor, RowMask, SearchSpec, SearchStats, Watch};

fn view(values: &[f32], dim: usize) -> DenseView<'_> {
    DenseView::new(values, values.len() / dim, dim).unwrap()
}

/// Rows whose spread falls from column to column by `decay`, around a common mean.
fn rows(count: usize, dim: usize, decay: f32, seed: u64) -> Vec<f32> {
    let mut draws = Draws::new(seed);
    let mut value =
        |column: usize| 0.05 + (draws.unit() + draws.unit() - 1.0) as f32 * decay.powf(column as f32);
    (0..count * dim).map(|at| value(at % dim)).collect()
}

/// Distances as they are, along the axes, in steps of 1.
fn axes(dim: usize) -> Projection {
    let mut rotation = AlignedBuf::zeroed(Projection::rotation_len(dim));
    (0..dim).for_each(|at| rotation[(at / BAND * dim + at) * BAND + at % BAND] = 1.0);
    Projection { metric: Metric::L2, step: 1.0, centre: vec![0.0; dim], rotation }
}

/// Searches rows in reverse order, as two lists.
fn search(
    level: Level,
    projection: Projection,
    (rows, queries): (DenseView<'_>, DenseView<'_>),
    spec: SearchSpec<'_>,
) -> (Answered, SearchStats) {
    let count = rows.rows() as u32;
    let members = Members { starts: vec![0, count / 3, count], rows: (0..count).rev().collect() };
    let codes = Codes::of(level, &Arc::new(projection), (rows.into(), &members.rows));
    let scan =
        Scan { level, rows: rows.into(), members: &members, codes: &codes, guard: None, is_exhaustive: true };
    scan.run((queries.into(), &vec![vec![0]; queries.rows()]), spec, Watch::NONE)
}

fn expected(rows: DenseView<'_>, queries: DenseView<'_>, spec: SearchSpec<'_>) -> Vec<Vec<Neighbor>> {
    scalar::search::search(rows.into(), queries.into(), spec, Watch::NONE).0
}

/// Checks that one query finds exactly these rows along the [`axes`].
fn finds(rows: &[Vec<f32>], query: &[f32], (k, radius): (Option<usize>, Option<&str>), wanted: &[u32]) {
    let (rows, dim) = (rows.concat(), query.len());
    let spec = SearchSpec::new(Metric::L2, k, radius.map(|radius| radius.parse().unwrap()));
    for level in Level::all() {
        let (found, _) = search(level, axes(dim), (view(&rows, dim), view(query, dim)), spec);
        let found: Vec<u32> = found[0].as_ref().unwrap().iter().map(|near| near.row).collect();
        assert_eq!(found, wanted, "{}", level.cpu_level());
    }
}

#[test]
fn vectors_that_are_rounded_apart_are_kept() {
    // The codes are 8 steps apart in one band, and 16 in four. So many copies stay for all bands.
    for (dim, radius) in [(64, "0.17"), (256, "0.33")] {
        finds(&vec![vec![0.49; dim]; 9], &vec![0.51; dim], (None, Some(radius)), &Vec::from_iter(0..9));
    }
}

#[test]
fn tails_that_are_rounded_apart_are_kept() {
    // Only the tails of the first band are not whole, and their rounding is that of the codes of the second.
    let vector = |tail: f32| [vec![0.0; 127], vec![tail]].concat();
    finds(&vec![vector(7.49); 9], &vector(57.51), (None, Some("50.03")), &Vec::from_iter(0..9));
}

#[test]
fn squares_whose_halves_are_rounded_up_are_kept() {
    // Both squared lengths are odd, and the distance is 0.
    let vector = [vec![1.0], vec![0.0; 63]].concat();
    finds(std::slice::from_ref(&vector), &vector, (None, Some("0")), &[0]);
}

#[test]
fn fine_codes_that_are_rounded_either_way_do_not_decide() {
    // With a first component of 127, the fine codes are whole numbers too.
    let vector = |rest: f32| [vec![127.0], vec![rest; 63]].concat();
    finds(&[vector(0.49)], &vector(0.6), (None, Some("0.9")), &[0]);
    // The codes of the row that is scanned first are the query itself, but the other is nearer.
    let other = [vec![127.0, 3.0], vec![0.0; 62]].concat();
    finds(&[other, vector(0.49)], &vector(0.0), (Some(1), None), &[0]);
}

#[test]
fn odd_rows_give_the_answers_of_the_reference() {
    for (dim, count) in [(3, 300), (100, 257), (130, 700)] {
        let mut values = rows(count, dim, 0.97, 1);
        let mut scale =
            |row: usize, factor: f32| values[row * dim..][..dim].iter_mut().for_each(|x| *x *= factor);
        (1..).zip([0.0, 0.0, 1e30, 1e-30, 40.0, -1.0, 1e-42]).for_each(|(row, factor)| scale(row, factor));
        (200..250).for_each(|row| values.copy_within(8 * dim..9 * dim, row * dim));
        let queries = [&values[..12 * dim], &rows(25, dim, 1.0, 2)].concat();
        let (rows, queries, odd) =
            (view(&values, dim), view(&queries, dim), RowMask::from_fn(count, |row| row % 2 == 1));
        for (metric, threshold) in [(Metric::Cosine, "0.4"), (Metric::L2, "2.1")] {
            let (top, threshold) = (SearchSpec::new(metric, Some(7), None), Some(threshold.parse().unwrap()));
            let wide =
                [SearchSpec::new(metric, None, threshold), SearchSpec::new(metric, Some(60), threshold)];
            for spec in [top, SearchSpec { only: Some(&odd), ..top }, wide[0], wide[1]] {
                let expected = expected(rows, queries, spec);
                for level in Level::all() {
                    let projection = Projection::fit(level, rows.into(), metric, Watch::NONE);
                    let (found, _) = search(level, projection, (rows, queries), spec);
                    let answered = found
                        .iter()
                        .zip(&expected)
                        .filter_map(|(found, expected)| Some((found.as_ref()?, expected)));
                    assert!(answered.clone().count() >= 33, "{dim}, {spec:?}");
                    answered.for_each(|(found, expected)| assert_eq!(found, expected, "{dim}, {spec:?}"));
                }
            }
        }
    }
}

#[test]
fn a_falling_spectrum_needs_few_columns_and_a_flat_one_all() {
    for level in Level::all() {
        let share = |decay| {
            let values = rows(12_000, 256, decay, 3);
            let rows = view(&values, 256).into();
            trial(
                level,
                rows,
                &Arc::new(Projection::fit(level, rows, Metric::Cosine, Watch::NONE)),
                Watch::NONE,
            )
        };
        let (falling, flat) = (share(0.95), share(1.0));
        assert!(falling < 0.6 && flat > 0.95, "{}: {falling} and {flat}", level.cpu_level());
    }
}
