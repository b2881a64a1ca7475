//! The vectors of eight and of sixteen f32. What both have is tested through the wider one.

use std::array::from_fn;

use bytemuck::cast;

use super::{SEEDS, random, random_floats};
use crate::platform::isa::Level;
use crate::simd::f32x8::{Cpu, EightRows};
use crate::simd::{F32x16, FloatSimd, Mask16, with_floats};

#[track_caller]
fn assert_lanes(vector: impl F32x16, expected: impl Fn(usize) -> f32) {
    assert_eq!(vector.to_array().map(f32::to_bits), from_fn(|at| expected(at).to_bits()));
}

#[track_caller]
fn assert_mask(mask: impl Mask16, expected: impl Fn(usize) -> bool) {
    let bits: u32 = (0..16).map(|at| u32::from(expected(at)) << at).sum();
    assert_eq!(mask.bits(), bits);
    assert_eq!(mask.any(), bits != 0);
}

fn sixteen_lanes(simd: impl FloatSimd, seed: u64) {
    let [a, b, c]: [[f32; 16]; 3] = cast(random_floats::<48>(seed));
    let [x, y, z] = [a, b, c].map(|values| simd.load(&values));
    let words: [i32; 16] = random(seed);
    let len = seed as usize % 17;

    assert_lanes(simd.splat(a[0]), |_| a[0]);
    assert_lanes(simd.load_partial(&a[..len]), |at| if at < len { a[at] } else { 0.0 });
    assert_lanes(simd.convert(&words), |at| words[at] as f32);
    assert_lanes(simd.join([x.halves()[1], y.halves()[0]]), |at| [a, b].as_flattened()[8 + at]);
    assert_lanes((x + y) * z - x, |at| (a[at] + b[at]) * c[at] - a[at]);
    assert_lanes(x & y | z, |at| f32::from_bits(a[at].to_bits() & b[at].to_bits() | c[at].to_bits()));
    assert_lanes(x.mul_add(y, z), |at| a[at].mul_add(b[at], c[at]));
    assert_lanes(x.mul_sub(y, z), |at| a[at].mul_add(b[at], -c[at]));

    let bits: u16 = random(seed);
    let mask = simd.mask(bits);
    let is_set = |at: usize| bits >> at & 1 == 1;
    assert_mask(mask, is_set);
    assert_mask(x.without(mask).le(y), |at| !is_set(at) && a[at] <= b[at]);
    assert_mask(simd.equal(&cast(a), a[3].to_bits()), |at| a[at] == a[3]);
    assert_lanes(x.replace(mask, y), |at| if is_set(at) { b[at] } else { a[at] });
    assert_lanes(x.without(mask).min(y), |at| if is_set(at) { b[at] } else { a[at].min(b[at]) });
    assert_lanes(x.without(mask).max(y), |at| if is_set(at) { b[at] } else { a[at].max(b[at]) });

    let (least, lane) = simd.least(x);
    assert!(a[lane] == least && a.iter().all(|&value| value >= least));
    let small = words.map(|word| word >> 16);
    assert_eq!(simd.convert(&small).sum(), small.iter().sum::<i32>() as f32);
}

#[test]
fn sixteen_lanes_agree_with_plain_loops() {
    for level in Level::all() {
        for seed in 0..SEEDS {
            with_floats!(level, |simd| sixteen_lanes(simd, seed));
        }
    }
}

#[test]
fn eight_lanes_agree_with_plain_loops() {
    for cpu in Level::all().map(Cpu::of) {
        for seed in 0..SEEDS {
            let a = random_floats(seed);
            let x = cpu.load(&a);
            assert_eq!(x.to_f64(), a.map(f64::from));
            assert_eq!(x.round(), a.map(|value| value.round_ties_even() as i32));
            assert_eq!(x.abs().sqrt().to_array(), a.map(|value| value.abs().sqrt()));
            assert_eq!(x.greatest().to_array(), [a.into_iter().fold(f32::MIN, f32::max); 8]);
            assert_eq!(x.signs(), (0..8).map(|at| u32::from(a[at].is_sign_negative()) << at).sum::<u32>());
            assert_eq!(x.swap_neighbours().to_array(), from_fn(|at| a[at ^ 1]));
            assert_eq!(x.swap_pairs().to_array(), from_fn(|at| a[at ^ 2]));
            assert_eq!(x.swap_halves().to_array(), from_fn(|at| a[at ^ 4]));

            let codes: [i8; 32] = random(seed);
            assert_eq!(cast::<_, [i8; 32]>(cpu.pack(cast(codes.map(i32::from)))), codes);
        }
    }
}

#[test]
fn rows_of_every_length_are_transposed_and_summed_in_order() {
    let rows: [[f32; 40]; 16] = cast(random_floats::<640>(0));
    for level in Level::all() {
        for dim in 1..=40 {
            let a = EightRows::new(dim, |lane| &rows[lane]);
            let b = EightRows::new(dim, |lane| &rows[8 + lane]);
            for column in 0..dim.next_multiple_of(4) {
                let found = Cpu::of(level).columns(&a, column / 4)[column % 4];
                assert_eq!(
                    found.to_array(),
                    from_fn(|lane| rows[lane][..dim].get(column).copied().unwrap_or(0.0))
                );
            }

            let plain = |term: fn(f64, f64) -> f64| -> [f64; 8] {
                from_fn(|lane| {
                    (0..dim).map(|at| term(rows[lane][at].into(), rows[8 + lane][at].into())).sum()
                })
            };
            with_floats!(level, |simd| {
                assert_eq!(simd.ordered_sums::<false>(&a, &b, &a), plain(|x, y| x * y));
                assert_eq!(simd.ordered_sums::<true>(&a, &b, &a), plain(|x, y| (x - y) * (x - y)));
            });
        }
    }
}
