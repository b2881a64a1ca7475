//! Saturating sums in bytes.

use super::{SEEDS, assert_lanes, levels, random};
use crate::simd::{ByteSimd, with_integers};

fn sums_and_comparisons<S: ByteSimd>(simd: S, seed: u64) {
    let [a, b, [term, ..]]: [[u8; 64]; 3] = random(seed);
    let x = simd.load(&a, 0);
    let y = simd.load(&b, 0);

    for bit in 0..8 {
        let expected =
            |at: usize| if b[at] & (0x80 >> bit) == 0 { a[at].saturating_add(term) } else { a[at] };
        assert_lanes(simd.add_unless(x, simd.splat_byte(term), y, bit), expected);
    }
    assert_lanes(simd.min_bytes(x, y), |at| a[at].min(b[at]));
    assert_lanes(simd.max_bytes(x, y), |at| a[at].max(b[at]));
    assert_eq!(simd.bytes_at_most(x, y), (0..S::BYTES).map(|at| u64::from(a[at] <= b[at]) << at).sum());
}

#[test]
fn every_level_sums_and_compares_bytes() {
    for level in levels() {
        with_integers!(level, |simd| (0..SEEDS).for_each(|seed| sums_and_comparisons(simd, seed)));
    }
}
