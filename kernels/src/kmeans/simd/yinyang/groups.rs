//! Groups of similar centroids, all of one width except the last. They affect speed only.

use std::ops::Range;

use crate::coding::{Frame, PANEL};
use crate::types::DenseView;

/// Rounds of 2-means for each cut.
const BISECTION_ROUNDS: usize = 3;

/// A *slot* is a centroid's position when they are ordered by group.
pub(super) struct Groups {
    /// Slots of a group: whole panels.
    pub(super) width: usize,
    /// The centroid in each slot.
    pub(super) ids: Vec<u32>,
    /// The slot of each centroid.
    pub(super) slots: Vec<u32>,
    /// The group of each centroid.
    groups: Vec<u32>,
}

impl Groups {
    pub(super) fn new(frame: &Frame, centroids: DenseView<'_>, width: usize) -> Self {
        let mut ids = Vec::from_iter(0..centroids.rows() as u32);
        bisect(frame.scale, centroids, width, &mut ids);

        let mut slots = vec![0; ids.len()];
        for (slot, &id) in (0..).zip(&ids) {
            slots[id as usize] = slot;
        }
        let groups = slots.iter().map(|slot| slot / width as u32).collect();
        Self { width, ids, slots, groups }
    }

    pub(super) fn len(&self) -> usize {
        self.ids.len().div_ceil(self.width)
    }

    /// The group of a centroid.
    #[inline(always)]
    pub(super) fn of(&self, id: u32) -> usize {
        self.groups[id as usize] as usize
    }

    pub(super) fn slots_in(&self, group: usize) -> Range<usize> {
        group * self.width..self.ids.len().min((group + 1) * self.width)
    }

    pub(super) fn panels_in(&self, group: usize) -> Range<usize> {
        let slots = self.slots_in(group);
        slots.start / PANEL..slots.end.div_ceil(PANEL)
    }
}

/// Halves `ids` recursively by a few rounds of balanced 2-means, cutting at multiples of `width`.
fn bisect(scale: f32, centroids: DenseView<'_>, width: usize, ids: &mut [u32]) {
    if ids.len() <= width {
        return;
    }

    let half = (ids.len() / 2).next_multiple_of(width);
    for _ in 0..BISECTION_ROUNDS {
        // The line from the mean of one half to that of the other.
        let mut line = vec![0.0; centroids.dim()];
        for (at, &id) in ids.iter().enumerate() {
            let weight = if at < half { -scale / half as f32 } else { scale / (ids.len() - half) as f32 };
            for (sum, c) in line.iter_mut().zip(centroids.row(id as usize)) {
                *sum += weight * c;
            }
        }

        // Partition the centroids by their projections on that line.
        let project = |&id: &u32| (dot(&line, centroids.row(id as usize)), id);
        let mut keyed: Vec<(f32, u32)> = ids.iter().map(project).collect();
        keyed.select_nth_unstable_by(half, |a, b| a.0.total_cmp(&b.0));
        for (out, (_, id)) in ids.iter_mut().zip(keyed) {
            *out = id;
        }
    }

    let (left, right) = ids.split_at_mut(half);
    rayon::join(|| bisect(scale, centroids, width, left), || bisect(scale, centroids, width, right));
}

fn dot(a: &[f32], b: &[f32]) -> f32 {
    let (a, a_tail) = a.as_chunks::<16>();
    let (b, b_tail) = b.as_chunks::<16>();
    let mut sums = [0.0; 16];
    for (a, b) in a.iter().zip(b) {
        for lane in 0..16 {
            sums[lane] += a[lane] * b[lane];
        }
    }
    sums.into_iter().chain(a_tail.iter().zip(b_tail).map(|(a, b)| a * b)).sum()
}
