//! Holds the integer keys of a search to their error bound, without a device.

use proptest::prelude::*;
use tensor_shaders::tile::{FOUR, word_at};

use super::*;
use crate::platform::isa::{Isa, Level};

fn coding(rows: SearchRows<'_>, is_normalised: bool) -> Coding {
    Coding::of(Splitter::find(Level::open(Isa::best()).unwrap(), rows), rows, is_normalised)
}

/// Components of one or of very different magnitudes, around a common mean.
fn rows(dim: usize, mean: f32) -> impl Strategy<Value = Vec<f32>> {
    let scale =
        prop_oneof![30 => Just(1.0f32), 1 => Just(0.0), 1 => Just(1e-30), 1 => Just(1e20), 1 => Just(37.0)];
    let row = (scale, prop::collection::vec(-1.0f32..1.0, dim));
    prop::collection::vec(row, 1..20).prop_map(move |rows| {
        rows.into_iter().flat_map(|(s, row)| row.into_iter().map(move |x| (x + mean) * s)).collect()
    })
}

/// The key before centring, which differs from the coded one by the same amount for all rows.
fn key(coding: &Coding, metric: Metric, query: &[f32], row: &[f32]) -> f64 {
    let dot = |a: &[f32], b: &[f32]| a.iter().zip(b).map(|(&a, &b)| f64::from(a) * f64::from(b)).sum::<f64>();
    let inverse_norm = |x: &[f32]| finite_or_one(1.0 / dot(x, x).sqrt());
    match metric {
        Metric::Dot => dot(query, row),
        Metric::Cosine if coding.has_offset(metric) => {
            dot(query, row) * inverse_norm(row) * inverse_norm(query)
        }
        Metric::Cosine => dot(query, row) * inverse_norm(row),
        Metric::L2 => dot(query, row) - dot(row, row) / 2.0,
    }
}

/// The key as the shader computes it, in 32 bits: an overflow fails the test.
fn integer_key(queries: &CodedQueries, i: usize, rows: &Side, j: usize, directions: usize) -> i32 {
    let words = rows.tails.words();
    let byte = |side: &Side, row: usize, at: usize| {
        i32::from(
            side.tails.fours[word_at(row, at / 4, words)][row % FOUR].to_le_bytes()[at % 4].cast_signed(),
        )
    };
    let tails: i32 = (0..4 * words).map(|at| byte(&queries.side, i, at) * byte(rows, j, at)).sum();
    let (mut whole, mut mixed) = (0, 0);
    for direction in 0..directions {
        let ([a, a_rest], [b, b_rest]) = (queries.side.digits(i, direction), rows.digits(j, direction));
        (whole, mixed) = (whole + a * b, mixed + a * b_rest + a_rest * b);
    }
    tails + whole + (mixed >> FRACTION) - (rows.tails.infos[j].value >> queries.shift)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]
    #[test]
    fn no_two_keys_are_further_off_than_the_reach(
        (dim, corpus, queries) in (1usize..40, prop::sample::select(&[0.0f32, 3.0, 1e3][..]))
            .prop_flat_map(|(dim, mean)| (Just(dim), rows(dim, mean), rows(dim, mean))),
        metric in prop::sample::select(&[Metric::Dot, Metric::Cosine, Metric::L2][..]),
    ) {
        let view = DenseView::new(&corpus, corpus.len() / dim, dim).unwrap();
        let asked = DenseView::new(&queries, queries.len() / dim, dim).unwrap();
        let coding = coding(view.into(), Coding::is_normalised(metric));
        let (coded, worst) = coding.code(view.into(), 0..view.rows(), 1);
        let asking = CodedQueries::new((&coding, worst), asked, false, metric, Wanted::Top(1));
        let vectors: Vec<_> = asked.iter().map(|query| coding.query(query, metric)).collect();
        for (i, inverse) in scales(&coding, &vectors, false, metric).1.into_iter().enumerate() {
            let off = |j: usize| {
                let integer = integer_key(&asking, i, &coded, j, coding.directions());
                let key = |j: usize| key(&coding, metric, asked.row(i), view.row(j));
                f64::from(integer) - (key(j) - key(0)) * coding.inverse * inverse
            };
            let offs: Vec<f64> = (0..view.rows()).map(off).collect();
            let spread = offs.iter().copied().fold(f64::MIN, f64::max) - offs.iter().copied().fold(f64::MAX, f64::min);
            let reach = asking.queries[i].reach;
            // The reference is rounded too, which shows where the rows are nearly equal and the unit is tiny.
            let length = |x: &[f32]| x.iter().map(|&x| f64::from(x).powi(2)).sum::<f64>().sqrt();
            let (query, row) = (length(asked.row(i)), view.iter().map(length).fold(0.0, f64::max));
            let magnitude = match metric {
                Metric::Dot => query * row,
                Metric::Cosine => if coding.has_offset(metric) { 1.0 } else { query },
                Metric::L2 => (query + row) * row,
            };
            let allowed = f64::from(reach) + 1e-14 * magnitude * coding.inverse * inverse;
            prop_assert!(reach == u32::MAX || spread <= allowed, "{} apart, reach {}", spread, reach);
        }
    }
}

#[test]
fn bytes_are_coded_as_themselves() {
    let codes: Vec<i8> = vec![-128, 127, 3, 0];
    let view = crate::types::ByteView::new(&codes, 2, 2).unwrap();
    let (coded, worst) = coding(view.into(), false).code(view.into(), 0..2, 4);
    assert_eq!(worst.rest, 0.0);
    assert_eq!(coded.tails.fours[0][0].to_le_bytes()[..2], [128, 127]);
    assert_eq!(coded.tails.infos[0].value, (128 * 128 + 127 * 127) / 2);
}
