//! The cosine and the Jaccard index of many pairs of deltas.

use tensor_kernels::KernelError;

use crate::delta::merge::keyed_delta::KeyedDelta;

/// The most components of a delta that is spread out.
const MAX_DIM: u32 = 1 << 16;

pub(super) fn scores_of(a: &KeyedDelta, b: &KeyedDelta) -> Result<(f64, f64), KernelError> {
    Ok((a.cosine_similarity(b)?, a.structural_similarity(b)?))
}

/// Gives the bits of [`scores_of`] in one pass without branches, by spreading the left delta out once for all its pairs.
pub(super) struct Scores<'a> {
    deltas: &'a [KeyedDelta],
    magnitudes: Vec<f64>,
    left: usize,
    dense: Vec<f32>,
}

impl<'a> Scores<'a> {
    /// `None` if that does not pay for so many pairs. The deltas have one dimension.
    pub(super) fn new(deltas: &'a [KeyedDelta], pairs: usize) -> Option<Self> {
        let first = deltas.first().filter(|first| pairs > deltas.len() && first.dim() <= MAX_DIM)?;
        let magnitudes = deltas.iter().map(KeyedDelta::magnitude).collect();
        Some(Self { deltas, magnitudes, left: 0, dense: first.to_dense() })
    }

    pub(super) fn of(&mut self, left: usize, right: usize) -> (f64, f64) {
        let (a, b) = (self.deltas[left].vector(), self.deltas[right].vector());
        if left != self.left {
            let before = self.deltas[std::mem::replace(&mut self.left, left)].vector();
            before.indices().iter().for_each(|&index| self.dense[index as usize] = 0.0);
            a.iter().for_each(|(index, value)| self.dense[index as usize] = value);
        }
        let (dot, shared) = b.iter().fold((0.0, 0), |(dot, shared), (index, value)| {
            let other = self.dense[index as usize];
            (dot + f64::from(other) * f64::from(value), shared + usize::from(other != 0.0))
        });
        let (magnitudes, either) =
            (self.magnitudes[left] * self.magnitudes[right], a.nnz() + b.nnz() - shared);
        let cosine = if magnitudes == 0.0 { 0.0 } else { (dot / magnitudes).clamp(-1.0, 1.0) };
        (cosine, if either == 0 { 1.0 } else { shared as f64 / either as f64 })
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
        ) {
            let deltas: Vec<_> = rows.iter().map(|row| KeyedDelta::new(row, ["key"], 0).unwrap()).collect();
            let mut scores = Scores::new(&deltas, usize::MAX).unwrap();
            for (left, a) in deltas.iter().enumerate() {
                for (right, b) in deltas.iter().enumerate() {
                    prop_assert_eq!(scores.of(left, right), scores_of(a, b).unwrap());
                }
            }
        }
    }
}
