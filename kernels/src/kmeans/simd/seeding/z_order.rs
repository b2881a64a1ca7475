//! Sorts rows along a Z-order curve, so that consecutive ones have a small bounding box. It affects only speed.

use crate::kmeans::Clusters;
use crate::types::DenseView;

/// Rows from which the range of a column is estimated.
const SAMPLE: usize = 256;
/// Values at each end of the sample that the range leaves out.
const OUTLIERS: usize = 4;
/// The most bits of a key.
const MAX_KEY_BITS: u32 = 16;
/// The most bits that one column gives to a key, since its values are quantised to a byte.
const MAX_HALVINGS: u32 = u8::BITS;
const STEPS: usize = 1 << MAX_HALVINGS;

/// A column's usual range, and the bits of the key for each of its [`STEPS`].
struct Axis {
    column: usize,
    low: f32,
    width: f32,
    halvings: u32,
    keys: [u32; STEPS],
}

impl Axis {
    fn new(rows: DenseView<'_>, scale: f32, column: usize) -> Self {
        let mut sample: [f32; SAMPLE] =
            std::array::from_fn(|at| rows.row(at * rows.rows() / SAMPLE)[column] * scale);
        sample.sort_unstable_by(f32::total_cmp);
        let low = sample[OUTLIERS];
        let high = sample[SAMPLE - 1 - OUTLIERS];
        Self { column, low, width: high - low, halvings: 0, keys: [0; STEPS] }
    }

    fn cell_width(&self) -> f32 {
        self.width / (1 << self.halvings) as f32
    }

    /// Halves the cells. This `bit` of a key tells the halves apart.
    fn halve(&mut self, bit: u32) {
        self.halvings += 1;
        for (step, key) in (0u32..).zip(&mut self.keys) {
            let half = (step >> (MAX_HALVINGS - self.halvings)) & 1;
            *key |= half << bit;
        }
    }
}

/// The rows in the order of the curve, by one counting sort. Values are multiplied by `scale` first.
pub(super) fn z_order(rows: DenseView<'_>, scale: f32) -> Vec<u32> {
    let mut axes: Vec<Axis> = (0..rows.dim()).map(|column| Axis::new(rows, scale, column)).collect();

    // Each bit of a key halves the column whose cells are widest.
    let key_bits = rows.rows().ilog2().min(MAX_KEY_BITS);
    for bit in (0..key_bits).rev() {
        let divisible = axes.iter_mut().filter(|axis| axis.halvings < MAX_HALVINGS);
        let Some(widest) = divisible.max_by(|a, b| a.cell_width().total_cmp(&b.cell_width())) else { break };
        widest.halve(bit);
    }

    let mut keys = vec![0; rows.rows()];
    for axis in axes.iter().filter(|axis| axis.halvings > 0) {
        let steps_per_unit = STEPS as f32 / axis.width;
        for (key, row) in keys.iter_mut().zip(rows.iter()) {
            // The cast saturates, which puts outliers into the first or the last step.
            let step = ((row[axis.column] * scale - axis.low) * steps_per_unit) as u8;
            *key |= axis.keys[usize::from(step)];
        }
    }

    let (_, order) = Clusters::group(&keys, 1 << key_bits).into_parts();
    order
}
