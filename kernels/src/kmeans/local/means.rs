//! The centroids and errors of the final clusters, from the original rows.
//!
//! Each thread owns a range of clusters, and picks their rows out of one pass over the table. So a mapped file is read
//! in order, and every sum is made in ascending row.

use rayon::prelude::*;

use super::points::Points;
use crate::coding::canonical::{Vectors, sum_of_squares};
use crate::platform::aligned::AlignedBuf;
use crate::platform::isa::compiled_for;
use crate::platform::prefetch::prefetch_lines;
use crate::types::{Cancellation, KernelError, Metric};

/// Points among which a thread picks at a time.
const BLOCK_POINTS: usize = 4_096;
/// Prefetch distance, in points.
const AHEAD: usize = 3;

pub(super) struct Means {
    pub(super) centroids: Vec<f32>,
    /// The inertia of each cluster.
    pub(super) errors: Vec<f64>,
}

/// Takes a label below `k` for each point. No cluster is empty.
pub(super) fn of_clusters(
    points: &Points<'_>,
    labels: &[u32],
    k: usize,
    cancellation: &Cancellation,
) -> Result<Means, KernelError> {
    let dim = points.dim();
    let mut values = AlignedBuf::zeroed(k * dim);
    let mut clusters =
        Vec::from_iter(values.chunks_exact_mut(dim).map(|mean| Moments { mean, mass: 0.0, error: 0.0 }));

    let per_thread = k.div_ceil(rayon::current_num_threads());
    clusters.par_chunks_mut(per_thread).enumerate().for_each(|(thread, clusters)| {
        let first = thread * per_thread;
        for (rows, labels) in points.rows().chunks(BLOCK_POINTS).zip(labels.chunks(BLOCK_POINTS)) {
            if cancellation.is_cancelled() {
                return;
            }
            let members = rows
                .iter()
                .zip(labels)
                .map(|(&row, &label)| Member { row, cluster: (label as usize).wrapping_sub(first) });
            add_members(
                points,
                &Vec::from_iter(members.filter(|member| member.cluster < clusters.len())),
                clusters,
            );
        }
    });
    cancellation.check()?;

    let mut centroids = vec![0.0; k * dim];
    let outputs = clusters.par_iter().zip(centroids.par_chunks_exact_mut(dim));
    let errors = outputs.map(|(cluster, centroid)| cluster.finish(points, centroid)).collect();
    Ok(Means { centroids, errors })
}

/// A row, and its cluster among those of one thread.
struct Member {
    row: u32,
    cluster: usize,
}

fn add_members(points: &Points<'_>, members: &[Member], clusters: &mut [Moments<'_>]) {
    let mut scratch = vec![0.0; points.dim()];
    let mut deviation = AlignedBuf::zeroed(points.dim());
    compiled_for(
        points.level,
        #[inline(always)]
        || {
            for (at, member) in members.iter().enumerate() {
                if let Some(upcoming) = members.get(at + AHEAD) {
                    points.prefetch(upcoming.row);
                    prefetch_lines(clusters[upcoming.cluster].mean);
                }
                let (values, factor) = points.values(member.row, &mut scratch);
                clusters[member.cluster].add(values, factor, points.weight(member.row), &mut deviation);
            }
        },
    );
}

/// The running mean and inertia of some points (West 1979), which stay accurate however far out the points lie.
struct Moments<'a> {
    mean: &'a mut [f64],
    mass: f64,
    error: f64,
}

impl Moments<'_> {
    /// `deviation` is scratch.
    #[inline(always)]
    fn add(&mut self, values: &[f32], factor: f64, weight: f64, deviation: &mut [f64]) {
        let share = weight / (self.mass + weight);
        for ((mean, &x), deviation) in self.mean.iter_mut().zip(values).zip(&mut *deviation) {
            *deviation = f64::from(x) * factor - *mean;
            *mean += share * *deviation;
        }
        self.error += self.mass * share * sum_of_squares(deviation, deviation, |x, _| x);
        self.mass += weight;
    }

    /// Writes the centroid in the units of the rows, and returns the inertia around it.
    fn finish(&self, points: &Points<'_>, centroid: &mut [f32]) -> f64 {
        let divisor = match points.metric {
            Metric::Cosine => sum_of_squares(self.mean, self.mean, |x, _| x).sqrt(),
            _ => points.scale,
        };
        if divisor > 0.0 {
            for (out, mean) in centroid.iter_mut().zip(&*self.mean) {
                *out = ((mean / divisor) as f32).clamp(f32::MIN, f32::MAX);
            }
        } else {
            // Where directions cancel each other out, every centroid is equally good.
            centroid[0] = 1.0;
        }

        let shifts = centroid.iter().zip(&*self.mean).map(|(&c, mean)| f64::from(c) * points.scale - mean);
        let squared_shift: f64 = shifts.map(|shift| shift * shift).sum();
        (self.error + self.mass * squared_shift) / (points.scale * points.scale)
    }
}
