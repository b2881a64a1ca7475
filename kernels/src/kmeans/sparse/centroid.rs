//! A centroid that holds only the columns of its rows, and its conversion from and to the dense form.

use std::sync::{Arc, OnceLock};

use bytemuck::cast_slice;
use rayon::prelude::*;

use super::vector::{Vector, squared_norm};
use super::{TASK_ENTRIES, WORD_BITS, push_set_bits};
use crate::exact::Dyadic;
use crate::kmeans::CentroidStorage;
use crate::platform::aligned::zeroed_vec;
use crate::simd::vectors::at_most;

/// An immutable centroid. Clones share it, so the driver's copies of all centroids cost O(k).
#[derive(Clone)]
pub(crate) struct SparseCentroid(Arc<Shared>);

struct Shared {
    columns: Vec<u32>,
    values: Vec<f32>,
    /// Further columns that are −0, since a centroid without rows is returned as it was given.
    negative_zeros: Vec<u32>,
    squared_norm: f64,
    /// Ties are common in sparse data, so this is kept.
    exact_squared_norm: OnceLock<Dyadic>,
}

impl SparseCentroid {
    pub(super) fn new(columns: Vec<u32>, values: Vec<f32>) -> Self {
        Self::with_negative_zeros(columns, values, Vec::new())
    }

    fn with_negative_zeros(columns: Vec<u32>, values: Vec<f32>, negative_zeros: Vec<u32>) -> Self {
        let squared_norm = squared_norm(values.iter().copied());
        Self(Arc::new(Shared {
            columns,
            values,
            negative_zeros,
            squared_norm,
            exact_squared_norm: OnceLock::new(),
        }))
    }

    fn compress(dense: &[f32]) -> Self {
        let (blocks, rest) = cast_slice::<_, i32>(dense).as_chunks::<WORD_BITS>();
        let mut last = [0; WORD_BITS];
        last[..rest.len()].copy_from_slice(rest);

        let mut columns = Vec::new();
        let mut negative_zeros = Vec::new();
        for (number, block) in blocks.iter().chain([&last]).enumerate() {
            let mut is_zero = 0;
            let mut is_negative_zero = 0;
            for &quad in block.as_chunks().0.iter().rev() {
                is_zero = is_zero << 4 | u64::from(at_most(quad.map(|bits| bits & i32::MAX), 0));
                is_negative_zero = is_negative_zero << 4 | u64::from(at_most(quad, i32::MIN));
            }
            push_set_bits(!is_zero, number * WORD_BITS, &mut columns);
            push_set_bits(is_negative_zero, number * WORD_BITS, &mut negative_zeros);
        }

        let values = columns.iter().map(|&column| dense[column as usize]).collect();
        Self::with_negative_zeros(columns, values, negative_zeros)
    }

    /// Writes the dense form over zeros.
    fn expand(&self, dense: &mut [f32]) {
        self.vector().scatter(dense);
        for &column in &self.0.negative_zeros {
            dense[column as usize] = -0.0;
        }
    }

    pub(super) fn vector(&self) -> Vector<'_> {
        Vector { columns: &self.0.columns, values: &self.0.values }
    }

    /// ‖c‖² in f64, in ascending column.
    pub(super) fn squared_norm(&self) -> f64 {
        self.0.squared_norm
    }

    pub(super) fn exact_squared_norm(&self) -> &Dyadic {
        self.0.exact_squared_norm.get_or_init(|| Dyadic::dot(self.vector().non_zeros().map(|(_, c)| (c, c))))
    }
}

/// As the dense forms compare.
impl PartialEq for SparseCentroid {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || self.vector().non_zeros().eq(other.vector().non_zeros())
    }
}

impl CentroidStorage for SparseCentroid {
    fn count(centroids: &[Self], _dim: usize) -> usize {
        centroids.len()
    }

    fn from_dense(dense: &[f32], dim: usize) -> Vec<Self> {
        dense.par_chunks_exact(dim).with_min_len(TASK_ENTRIES.div_ceil(dim)).map(Self::compress).collect()
    }

    fn into_dense(centroids: Vec<Self>, dim: usize) -> Vec<f32> {
        let mut dense = zeroed_vec(centroids.len() * dim);
        let outputs = dense.par_chunks_exact_mut(dim).with_min_len(TASK_ENTRIES.div_ceil(dim));
        outputs.zip(&centroids).for_each(|(out, centroid)| centroid.expand(out));
        dense
    }

    fn moved_at_most(old: &[Self], new: &[Self], limit: f64) -> bool {
        let mut sum = 0.0;
        for (old, new) in old.iter().zip(new).filter(|(old, new)| old != new) {
            sum = old.vector().add_squared_distance(new.vector(), sum);
            // The sum only grows.
            if sum > limit {
                break;
            }
        }
        sum <= limit
    }
}
