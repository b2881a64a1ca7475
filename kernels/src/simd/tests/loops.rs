//! Counts of bits, and comparisons.

use std::array::from_fn;

use super::{levels, random};
use crate::simd::bit_count::BitCounter;
use crate::simd::vectors::at_most;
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
