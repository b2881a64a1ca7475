//! Counts of bits, and comparisons.

use std::array::from_fn;

use super::{SEEDS, levels, random, random_floats};
use crate::simd::bit_count::BitCounter;
use crate::simd::vectors::{Points, at_most};
use crate::simd::with_bit_counter;

#[test]
fn bits_are_counted_in_rows_of_every_width() {
    let [random_rows, query]: [[u8; 4_096]; 2] = random(0);
    for level in levels() {
        // Full rows of 992 bytes just fill the sums of AVX2.
        for width in (1..200).chain([992, 1_024]) {
            for rows in [&random_rows[..4 * width], &vec![u8::MAX; 4 * width]] {
                let query = &query[..width];
                let row = |at: usize| rows[at * width..].iter().zip(query);
                let sizes: [u32; 4] = from_fn(|at| row(at).map(|(a, _)| a.count_ones()).sum());
                let distances: [u32; 4] = from_fn(|at| row(at).map(|(a, b)| (a ^ b).count_ones()).sum());
                with_bit_counter!(level, |counter| {
                    assert_eq!(counter.count_four::<false>(rows, query), sizes);
                    assert_eq!(counter.count_four::<true>(rows, query), distances);
                });
            }
        }
    }
}

#[test]
fn values_up_to_the_limit_get_a_bit() {
    assert_eq!(at_most([i32::MIN, 6, 5, i32::MAX], 5), 0b0101);
}

#[test]
fn points_within_reach_and_from_the_first_row_on_get_a_bit() {
    for seed in 0..SEEDS {
        let columns = Vec::from_iter(random_floats::<64>(seed).chunks(32).map(<[f32]>::to_vec));
        let rows: [u32; 32] = random(seed);
        let query = [0.3, -2.0];
        let squares: [f64; 32] = from_fn(|at| {
            let [x, y] = [0, 1].map(|axis| query[axis] - f64::from(columns[axis][at]));
            x * x + y * y
        });

        for level in levels() {
            for first in [0, rows[0]] {
                let mut sums = [0.0; 32];
                let near = Points::new(&columns, &rows, 0).near(level, &query, squares[0], first, &mut sums);
                assert_eq!(sums, squares);
                for at in 0..32 {
                    assert_eq!(near >> at & 1 == 1, squares[at] <= squares[0] && rows[at] >= first);
                }
            }
        }
    }
}
