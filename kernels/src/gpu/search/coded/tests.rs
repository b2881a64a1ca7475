//! Holds the integer keys of a search to their error bound, without a device.

use proptest::prelude::*;
use tensor_shaders::ranked_search::SCALE_BITS;
use tensor_shaders::search::FRACTION;
use tensor_shaders::tile::{FOUR, word_at};

use super::*;
use crate::types::helpers::seed::Seed;
use crate::types::{ByteView, DenseView};

/// Components of one or of very different magnitudes, around a common mean.
fn rows(dim: usize, mean: f32) -> impl Strategy<Value = Vec<f32>> {
    let scale =
        prop_oneof![30 => Just(1.0f32), 1 => Just(0.0), 1 => Just(1e-30), 1 => Just(1e20), 1 => Just(37.0)];
    let row = (scale, prop::collection::vec(-1.0f32..1.0, dim));
    prop::collection::vec(row, 1..20).prop_map(move |rows| {
        rows.into_iter().flat_map(|(s, row)| row.into_iter().map(move |x| (x + mean) * s)).collect()
    })
}

/// The key with its base, and the size of its terms.
fn true_key(metric: Metric, query: &[f32], row: &[f32]) -> (f64, f64) {
    let dot = |a: &[f32], b: &[f32]| a.iter().zip(b).map(|(&a, &b)| f64::from(a) * f64::from(b)).sum::<f64>();
    let norms = (dot(query, query) * dot(row, row)).sqrt();
    let square: f64 = query.iter().zip(row).map(|(&a, &b)| (f64::from(a) - f64::from(b)).powi(2)).sum();
    match metric {
        Metric::Dot => (dot(query, row), norms),
        Metric::Cosine => (dot(query, row) * finite_or_one(norms.recip()) - 1.0, 1.0),
        Metric::L2 => (-square / 2.0, square),
    }
}

fn byte(tails: &TileRows, row: usize, at: usize) -> i32 {
    tails.fours[word_at(row, at / 4, tails.words())][row % FOUR].to_le_bytes()[at % 4].cast_signed().into()
}

/// Computes every key as the shader does, in 32 bits, so that an overflow fails the test too.
fn check_keys(level: Level, metric: Metric, rows: DenseView<'_>, asked: DenseView<'_>) {
    let coding = Coding::new(level, rows.into(), 0..rows.rows(), metric);
    let (tails, coded) = coding.rows(rows.into(), 0..rows.rows(), 1);
    let mut vectors = CodedVectors::with_capacity(0, coding.directions());
    let mut heads = Heads::zeroed(64, coding.directions());
    vectors.extend(&coded);
    let bounds = RowBounds::of(&vectors);
    let numbers = Vec::from_iter(0..asked.rows() as u32);
    let queries = CodedQueries::new(&coding, &bounds, asked.into(), &numbers, metric, Limit::Top(1));
    let times = |number: i32, scale: i32| {
        i32::try_from((i64::from(number) * i64::from(scale)) >> SCALE_BITS).unwrap()
    };
    for (j, row) in vectors.iter().enumerate() {
        heads.set(j, &row, bounds.factor);
        for (i, bound) in queries.bounds.iter().enumerate() {
            let product =
                (0..4 * tails.words()).map(|at| byte(&queries.tails, i, at) * byte(&tails, j, at)).sum();
            let mut whole = 0;
            let mut mixed = 0;
            for direction in 0..coding.directions() {
                let [a, a_rest] = queries.heads.digits(i, direction);
                let [b, b_rest] = heads.digits(j, direction);
                (whole, mixed) = (whole + a * b, mixed + a * b_rest + a_rest * b);
            }
            let key =
                times(times(product, queries.heads.scale(i)), heads.scale(j)) + whole + (mixed >> FRACTION)
                    - (row.offset(bounds.factor) >> queries.shift);
            // The reference is rounded too, which shows where the rows are nearly equal and the unit is tiny.
            let (expected, magnitude) = true_key(metric, asked.row(i), rows.row(j));
            let off = (f64::from(key) * bound.unit + bound.base - expected).abs();
            let allowed = bound.error(bounds.rests[j]) * bound.unit + 1e-14 * magnitude;
            assert!(off <= allowed, "query {i}, row {j}: off by {off}, allowed {allowed}");
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]
    #[test]
    fn no_key_is_further_off_than_its_bound(
        (dim, corpus, queries) in (1usize..80, prop::sample::select(&[0.0f32, 3.0, 1e3][..]))
            .prop_flat_map(|(dim, mean)| (Just(dim), rows(dim, mean), rows(dim, mean))),
        metric in prop::sample::select(&[Metric::Dot, Metric::Cosine, Metric::L2][..]),
    ) {
        let [rows, asked] = [&corpus, &queries].map(|values| DenseView::new(values, values.len() / dim, dim).unwrap());
        for level in Level::all() {
            check_keys(level, metric, rows, asked);
        }
    }
}

#[test]
fn bytes_without_a_dominant_direction_are_coded_as_themselves() {
    let (len, dim) = (512, 64);
    let mut values = Vec::from_iter((0..len * dim).map(|at| Seed::new(1).part(at).below(256) as i8));
    values[..2].copy_from_slice(&[-128, 127]);
    values[dim] = 3;

    let rows = ByteView::new(&values, len, dim).unwrap().into();
    for level in Level::all() {
        let (tails, coded) = Coding::new(level, rows, 0..len, Metric::L2).rows(rows, 0..len, 4);
        assert_eq!([byte(&tails, 0, 0), byte(&tails, 0, 1), byte(&tails, 1, 0)], [-128, 127, 3]);
        assert!(coded.iter().all(|row| row.step == 1.0 && row.rest < 0.05));
    }
}
