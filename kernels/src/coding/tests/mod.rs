//! Tests that the products are exact at their limits, and that every interval holds the real distance.

pub(crate) mod samples;

use bytemuck::cast_slice;

use self::samples::{KINDS, Kind, real_square, sample, view};
use super::*;
use crate::platform::isa::Level;
use crate::simd::f32x8::Cpu;
use crate::types::{Cancellation, DenseView};

fn both_sides(level: Level, frame: &Frame, rows: DenseView<'_>) -> (CodedRows, Panels) {
    let mut panels = Panels::zeroed(rows.rows(), rows.dim());
    panels.update(level, frame, &|row| Some(rows.row(row)));
    panels.add_tiles(level);
    (CodedRows::new(level, frame, rows, Cancellation::NONE), panels)
}

fn quads(rows: &CodedRows, row: usize) -> Vec<i32> {
    rows.segments[row * rows.stride..][..rows.stride].iter().flat_map(|segment| segment.quads).collect()
}

fn plain_product(rows: &CodedRows, a: usize, b: usize) -> i64 {
    let (a, b) = (quads(rows, a), quads(rows, b));
    cast_slice::<_, i8>(&a)
        .iter()
        .zip(cast_slice::<_, i8>(&b))
        .map(|(&a, &b)| i64::from(a) * i64::from(b))
        .sum()
}

/// Rows that fill a 16-bit sum or a pair of products, with either sign, and then ordinary ones.
fn extreme_rows(count: usize, dim: usize) -> Vec<f32> {
    let mut values = sample(Kind::Uniform, count, dim);
    let fills = [1, 2, 16, 40, dim].into_iter().flat_map(|ones| [(ones, 1.0), (ones, -1.0)]);
    for (row, (ones, sign)) in values.chunks_mut(dim).zip(fills) {
        row.fill(0.0);
        row[..ones.min(dim)].fill(sign);
    }
    // With a step of 1, the products of this pair with itself would just saturate.
    let pair = [127.0, 3.0].into_iter().chain(std::iter::repeat(0.0));
    values[10 * dim..][..dim].iter_mut().zip(pair).for_each(|(out, x)| *out = x);
    values
}

#[test]
fn products_are_exact_for_every_batch_and_by_tiles() {
    for (count, dim) in [(34, 1), (49, 3), (34, 64), (49, 65), (34, 210)] {
        let values = extreme_rows(count, dim);
        let frame = Frame::new(&vec![0.0; dim], 0, true);
        for level in Level::all() {
            let (rows, panels) = both_sides(level, &frame, view(&values, dim));
            let mut multiplier = Multiplier::new(level, &panels);
            for len in (1..12).chain([BATCH]) {
                let list = Vec::from_iter((0..len as u32).rev());
                let run = len % 2..panels.terms.len();
                for panel in run.clone() {
                    for (&row, dots) in list.iter().zip(multiplier.times(&rows, &list, panel, &run)) {
                        for (other, &dot) in (panel * PANEL..count).zip(dots) {
                            assert_eq!(
                                i64::from(dot),
                                plain_product(&rows, row as usize, other),
                                "{level:?}, {dim}"
                            );
                        }
                    }
                }
            }
        }
    }
}

#[test]
fn codes_of_very_long_rows_keep_their_products_in_32_bits() {
    let dim = 140_000;
    let values = vec![1.0; dim];
    let frame = Frame::new(&vec![0.0; dim], 0, true);
    for level in Level::all() {
        let (rows, panels) = both_sides(level, &frame, view(&values, dim));
        let dot = Multiplier::new(level, &panels).times(&rows, &[0], 0, &(0..1))[0][0];
        assert_eq!(i64::from(dot), plain_product(&rows, 0, 0), "{level:?}");
    }
}

/// Checks the intervals of all pairs of a panel's rows. Returns how near a distance came to the lower end, as a share
/// of the interval.
fn check_intervals(level: Level, frame: &Frame, rows: DenseView<'_>) -> f64 {
    let (coded, panels) = both_sides(level, frame, rows);
    let list = Vec::from_iter(0..rows.rows() as u32);
    let mut multiplier = Multiplier::new(level, &panels);
    let mut tightest = 1.0f64;
    for ((x, terms), dots) in rows.iter().zip(&coded.terms).zip(multiplier.times(&coded, &list, 0, &(0..1))) {
        for (lane, (c, low)) in rows.iter().zip(panels.terms[0].lower(terms, dots)).enumerate() {
            let dot: f64 = x.iter().zip(c).map(|(&x, &c)| f64::from(x) * f64::from(c)).sum();
            let real = match frame.is_euclidean {
                true => real_square(frame.scale, x, c),
                false => -2.0 * dot * f64::from(frame.scale).powi(2),
            };
            let high = panels.terms[0].upper(frame.rounding(), terms, lane, low);
            for [low, high] in [[low, high], frame.interval(Cpu::of(level), x, c)] {
                assert!((low.into()..=high.into()).contains(&real), "{level:?}: {low} ≤ {real} ≤ {high}");
            }
            tightest = tightest.min((real - f64::from(low)) / f64::from(high - low));
        }
    }
    tightest
}

#[test]
fn intervals_hold_the_real_distance() {
    for (kind, dim) in KINDS.into_iter().flat_map(|kind| [1, 2, 9, 100].map(|dim| (kind, dim))) {
        let values = sample(kind, PANEL, dim);
        let rows = view(&values, dim);
        for level in Level::all() {
            check_intervals(level, &Frame::for_centroids(rows, rows, true), rows);
            check_intervals(level, &Frame::for_centroids(rows, rows, false), rows);
        }
    }
}

#[test]
fn the_bound_of_the_codes_is_reached_by_a_residual_along_the_other_vector() {
    let values = [[127.0, 0.0, 0.0, 0.49], [0.0, 0.0, 0.0, 127.0], [0.0, 0.0, 0.0, -127.0]];
    for level in Level::all() {
        assert!(
            check_intervals(level, &Frame::new(&[0.0; 4], 0, true), view(values.as_flattened(), 4)) < 0.01
        );
    }
}

#[test]
fn a_chain_that_loses_every_term_stays_within_its_bound() {
    // Beside 1, a square just below 2⁻²⁴ is dropped, and one just above it counts twice.
    for term in [0.999f32, 1.001].map(|factor| factor / 4096.0) {
        let chain = (0..1_000).fold(1.0, |sum, _| term.mul_add(term, sum));
        let real = 1.0 + 1_000.0 * f64::from(term).powi(2);
        let rounding = Rounding::of_chain(1_001);
        assert!((rounding.lower(chain).into()..=rounding.upper(chain).into()).contains(&real));
    }
}

#[test]
fn one_outlier_does_not_move_the_centre() {
    let mut values = vec![1.0; 100];
    values[0] = 1e30;
    assert_eq!(Frame::around(view(&values, 1), 0).centre[0][0], 1.0);
}

#[test]
fn a_frame_notices_when_an_outlier_leaves_it_no_resolution() {
    for kind in KINDS.into_iter().filter(|kind| !matches!(kind, Kind::Mixed)) {
        let values = sample(kind, 100, 3);
        let rows = view(&values, 3);
        assert_eq!(
            Frame::for_centroids(rows, rows, true).resolves(rows),
            !matches!(kind, Kind::Sentinel),
            "{kind:?}"
        );
    }
}
