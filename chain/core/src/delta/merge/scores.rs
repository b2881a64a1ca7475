//! The cosine and the Jaccard index of many pairs of deltas.

use tensor_kernels::{DenseView, KernelError, Kernels, Metric};

use crate::delta::merge::keyed_delta::KeyedDelta;

/// The most components of a delta that is spread out.
const MAX_DIM: u32 = 1 << 16;
/// The most deltas whose dot products are held at once: 128 MiB.
const MAX_MATRIX_ROWS: usize = 4_096;

pub(super) fn scores_of(a: &KeyedDelta, b: &KeyedDelta) -> Result<(f64, f64), KernelError> {
    Ok((a.cosine_similarity(b)?, a.structural_similarity(b)?))
}

/// Gives the bits of [`scores_of`] by spreading the left delta out once for all its pairs.
pub(super) struct Scores<'a> {
    deltas: &'a [KeyedDelta],
    magnitudes: Vec<f64>,
    left: usize,
    dense: Vec<f32>,
    /// The dot products of all pairs, if the deltas are dense. The kernel sums in the same order.
    dots: Option<Vec<f64>>,
}

impl<'a> Scores<'a> {
    /// `None` if that does not pay for this many pairs. The deltas have one dimension.
    pub(super) fn new(kernels: &Kernels, deltas: &'a [KeyedDelta], pairs: usize) -> Option<Self> {
        let first = deltas.first().filter(|first| pairs > deltas.len() && first.dim() <= MAX_DIM)?;
        let (rows, dim) = (deltas.len(), first.dim() as usize);
        let entries: usize = deltas.iter().map(|delta| delta.vector().nnz()).sum();
        // The kernel computes every pair twice and skips no zero, but is over twenty times as fast.
        let matrix_pays = rows <= MAX_MATRIX_ROWS && 3 * entries >= rows * dim && pairs >= rows * rows / 8;
        let dots = matrix_pays.then(|| {
            let values: Vec<f32> = deltas.iter().flat_map(KeyedDelta::to_dense).collect();
            let view = DenseView::new(&values, rows, dim).ok()?;
            Some(kernels.score_matrix(view, view, Metric::Dot).ok()?.value)
        });
        let magnitudes = deltas.iter().map(KeyedDelta::magnitude).collect();
        Some(Self { deltas, magnitudes, left: 0, dense: first.to_dense(), dots: dots.flatten() })
    }

    pub(super) fn of(&mut self, left: usize, right: usize) -> (f64, f64) {
        let (a, b) = (self.deltas[left].vector(), self.deltas[right].vector());
        let shared = match a.nnz() == self.dense.len() {
            true => b.nnz(),
            false => {
                let dense = self.spread(left);
                b.indices().iter().filter(|&&index| dense[index as usize] != 0.0).count()
            }
        };
        let either = a.nnz() + b.nnz() - shared;
        (self.cosine(left, right), if either == 0 { 1.0 } else { shared as f64 / either as f64 })
    }

    pub(super) fn cosine(&mut self, left: usize, right: usize) -> f64 {
        let dot = match &self.dots {
            Some(dots) => dots[left * self.deltas.len() + right],
            None => {
                let (b, dense) = (self.deltas[right].vector(), self.spread(left));
                b.iter().fold(0.0, |dot, (index, value)| {
                    dot + f64::from(dense[index as usize]) * f64::from(value)
                })
            }
        };
        let magnitudes = self.magnitudes[left] * self.magnitudes[right];
        if magnitudes == 0.0 { 0.0 } else { (dot / magnitudes).clamp(-1.0, 1.0) }
    }

    /// A delta with its zeros.
    fn spread(&mut self, left: usize) -> &[f32] {
        if left != self.left {
            let before = self.deltas[std::mem::replace(&mut self.left, left)].vector();
            before.indices().iter().for_each(|&index| self.dense[index as usize] = 0.0);
            self.deltas[left].vector().iter().for_each(|(index, value)| self.dense[index as usize] = value);
        }
        &self.dense
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn spreading_a_delta_out_changes_no_score(
            rows in prop::collection::vec(prop::array::uniform9(prop_oneof![Just(0.0_f32), -9.0_f32..9.0]), 1..6),
            has_matrix: bool,
        ) {
            let deltas: Vec<_> = rows.iter().map(|row| KeyedDelta::new(row, ["key"], 0).unwrap()).collect();
            let mut scores = Scores::new(&crate::primitives::kernels::shared_kernels().unwrap(), &deltas, usize::MAX).unwrap();
            scores.dots.take_if(|_| !has_matrix);
            for (left, a) in deltas.iter().enumerate() {
                for (right, b) in deltas.iter().enumerate() {
                    prop_assert_eq!(scores.of(left, right), scores_of(a, b).unwrap());
                }
            }
        }
    }
}
