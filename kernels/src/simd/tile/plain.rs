//! Tile products as plain loops, which the compiler vectorises for each level.

use super::{Block, Dots, SIDE};

#[inline(always)]
pub(super) fn times(left: Block<'_>, panel: &[u8], dots: &mut Dots) {
    let (quads, _) = panel.as_chunks::<{ 4 * SIDE }>();
    for (row, dots) in dots.iter_mut().enumerate().take(left.rows) {
        let [words] = left.words::<1>(row, quads.len());
        let mut sums = [left.starts[row][0]; SIDE];
        for (q, quad) in quads.iter().enumerate() {
            let a: [i8; 4] = bytemuck::cast(words[q]);
            let a = a.map(i32::from);
            for (sum, b) in sums.iter_mut().zip(quad.as_chunks::<4>().0) {
                for (a, &b) in a.iter().zip(b) {
                    *sum = sum.wrapping_add(a * i32::from(b));
                }
            }
        }
        *dots = sums;
    }
}
