//! Comparisons, permutations and f32 arithmetic on words.

use bytemuck::cast_slice;

use super::{SEEDS, assert_lanes, levels, random, random_floats};
use crate::simd::{LaneSimd, with_integers};

fn comparisons_and_permutations<S: LaneSimd>(simd: S, seed: u64) {
    let [a, b]: [[i32; 16]; 2] = random(seed);
    let x = simd.load(&a, 0);
    let y = simd.load(&b, 0);

    assert_lanes(simd.and(x, y), |at| a[at] & b[at]);
    assert_lanes(simd.min(x, y), |at| a[at].min(b[at]));
    assert_lanes(simd.max(x, y), |at| a[at].max(b[at]));
    assert_lanes(simd.select(simd.greater(x, y), x, y), |at| a[at].max(b[at]));
    assert_lanes(simd.shift_in(x, y), |at| if at == 0 { a[S::LANES - 1] } else { b[at - 1] });
    assert_eq!(Some(&simd.least(x)), a[..S::LANES].iter().min());

    let greater = (0..S::LANES).filter(|&at| a[at] > b[at]);
    let bits = simd.greater_bits(x, y);
    assert_eq!(bits, greater.clone().map(|at| 1 << at).sum());
    assert!(cast_slice(&[simd.compress(x, bits)]).starts_with(&Vec::from_iter(greater.map(|at| a[at]))));

    let quads: [[i32; 4]; 16] = random(seed);
    for (word, vector) in simd.transpose(|lane| quads[lane]).into_iter().enumerate() {
        assert_lanes(vector, |at| quads[at][word]);
    }
}

fn arithmetic<S: LaneSimd>(simd: S, seed: u64) {
    let integers: [i32; 16] = random(seed);
    let a: [f32; 16] = random_floats(seed);
    let b: [f32; 16] = random_floats(seed + SEEDS);
    let x = simd.load(&a, 0);
    let y = simd.load(&b, 0);

    assert_lanes(simd.to_f32(simd.load(&integers, 0)), |at| integers[at] as f32);
    assert_lanes(simd.splat_f32(a[0]), |_| a[0]);
    assert_lanes(simd.add_f32(x, y), |at| a[at] + b[at]);
    assert_lanes(simd.sub_f32(x, y), |at| a[at] - b[at]);
    assert_lanes(simd.mul_f32(x, y), |at| a[at] * b[at]);
    assert_lanes(simd.min_f32(x, y), |at| a[at].min(b[at]));
    assert_lanes(simd.max_f32(x, y), |at| a[at].max(b[at]));

    for (at, &sum) in cast_slice::<_, f32>(&[simd.add_product_f32(x, y, y)]).iter().enumerate() {
        assert!(sum == b[at].mul_add(b[at], a[at]) || sum == a[at] + b[at] * b[at]);
    }
}

#[test]
fn each_operation_equals_a_plain_loop() {
    for level in levels() {
        for seed in 0..SEEDS {
            with_integers!(level, |simd| comparisons_and_permutations(simd, seed));
            with_integers!(level, |simd| arithmetic(simd, seed));
        }
    }
}
