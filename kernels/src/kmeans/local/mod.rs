//! The local method: k-means for large k, in which a row is compared only with centroids near its own.
//!
//! 1. The [`points`] are coded once, in about a byte a value. Training sees only those codes.
//! 2. A [`tree`] gives the first clusters: each node [`divide`]s its points, and shares out its centroids.
//! 3. In each round of the [`training`], the members of a [`cluster`] are compared with a [`shortlist`] of centroids,
//!    most of which come from the [`pools`] of nearest ones. A [`scan`] finds where each member costs least, by
//!    the rule of [`hartigan`].
//! 4. [`swaps`] move centroids from where they are missed least to where they gain most.
//! 5. If a probe shows that the shortlists miss much, one [`full_round`] compares every point with all centroids.
//!    Their [`leading`] coordinates may rule out most of them first, or an accelerator finds the [`nearest_first`].
//! 6. The [`means`] of the original rows become the codebook. They also show whether the codes were fine enough.
//! 7. Each row gets its nearest centroid, among those that the [`bounds`] of the full round do not rule out.
//!
//! # The same bytes everywhere
//! The codes are [canonical](crate::coding::canonical), random choices are hashes, and every [`sum`] is made by one
//! thread in a fixed order. No rule looks at the level, the number of threads or a clock.

mod bounds;
mod centroids;
mod cluster;
mod divide;
mod full_round;
mod hartigan;
mod leading;
mod means;
mod nearest_first;
mod options;
mod points;
mod pools;
mod scan;
mod shortlist;
mod sum;
mod swaps;
mod training;
mod tree;

pub use options::{LloydReason, LocalKMeans, LocalKMeansOptions};

use self::bounds::RoundBounds;
use self::points::{CodedPoints, Points};
use self::training::{ROUNDS, Schedule};
use super::fit::weight_of;
use super::nearest::moved::EarlierDistances;
use super::offload::Offload;
use super::predict::Hints;
use super::{KMeans, KMeansFitOptions, KMeansJob};
use crate::coding::canonical::Codes;
use crate::platform::cpu_level::CpuLevel;
use crate::platform::isa::Level;
use crate::types::helpers::seed::Seed;
use crate::types::{Cancellation, Codebook, KernelError, SearchRows};

/// What training holds for each row beside its codes.
const BYTES_PER_ROW: usize = 40;
/// What training holds for each centroid: mostly its pool.
const BYTES_PER_CENTROID: usize = 1_400;
/// What training holds for each component of a centroid: sums, means and codes.
const BYTES_PER_CENTROID_VALUE: usize = 20;
/// A round takes about as long as exact labels among this many centroids.
const CENTROIDS_PER_ROUND: usize = 128;
/// The share of the inertia that may be too fine for the codes.
const MAX_UNRESOLVED: f64 = 0.04;

/// Why the method gave no codebook.
pub(crate) enum Stopped {
    /// Lloyd's method has to train.
    Unsuited(LloydReason),
    /// The call fails with either method.
    Failed(KernelError),
}

impl From<KernelError> for Stopped {
    fn from(error: KernelError) -> Self {
        Self::Failed(error)
    }
}

/// One call, inside its thread pool.
pub(crate) struct LocalJob<'a> {
    pub(crate) level: CpuLevel,
    pub(crate) cancellation: &'a Cancellation,
    pub(crate) rows: SearchRows<'a>,
    pub(crate) options: &'a KMeansFitOptions<'a>,
    pub(crate) local: LocalKMeansOptions,
    pub(crate) offload: &'a dyn Offload,
}

impl LocalJob<'_> {
    /// Clusters rows whose shape suits the method.
    pub(crate) fn fit(&self) -> Result<KMeans, Stopped> {
        let KMeansFitOptions { k, runs, seed, .. } = *self.options;
        let points = Points::new(Level::open(self.level), self.rows, self.options);
        if !points.has_more_distinct_than(k) {
            return Err(Stopped::Unsuited(LloydReason::FewDistinctRows));
        }
        let budget = self.cancellation.budget;
        budget.require("k-means", self.working_bytes(points.rows().len()))?;
        budget.require_address_space("k-means", self.working_bytes(self.rows.rows()))?;

        let schedule = self.begin_progress();
        let run = |run| self.run(&points, schedule, Seed::new(seed).part(run));
        let (mut best, mut earlier) = run(0)?;
        for number in 1..runs {
            let other = run(number)?;
            if other.0.inertia < best.inertia {
                (best, earlier) = other;
            }
        }

        if self.local.exact_labels {
            self.label_exactly(&mut best, earlier.as_ref())?;
        } else {
            self.label_other_rows(&points, &mut best)?;
        }
        Ok(best)
    }

    fn working_bytes(&self, rows: usize) -> usize {
        let dim = self.rows.dim();
        let of_rows =
            rows * (Codes::row_bytes(dim) + RoundBounds::row_bytes(self.options.k, dim) + BYTES_PER_ROW);
        of_rows + self.options.k * (BYTES_PER_CENTROID + dim * BYTES_PER_CENTROID_VALUE)
    }

    /// A unit of progress is the exact label of one row.
    fn begin_progress(&self) -> Schedule {
        let KMeansFitOptions { k, runs, max_iterations, .. } = *self.options;
        let round_units = (self.rows.rows() * CENTROIDS_PER_ROUND / k) as u64;
        // The codes, the tree and the means each count as a round.
        let run_units = round_units * (ROUNDS.min(max_iterations) as u64 + 3);
        let label_units = if self.local.exact_labels { self.rows.rows() as u64 } else { 0 };

        self.cancellation.begin(run_units.saturating_mul(runs as u64).saturating_add(label_units));
        Schedule { max_rounds: max_iterations, full_round: self.local.full_round, round_units }
    }

    /// One training, with the method's own labels. Rows that are not points get the label 0.
    fn run(
        &self,
        points: &Points<'_>,
        schedule: Schedule,
        seed: Seed,
    ) -> Result<(KMeans, Option<EarlierDistances>), Stopped> {
        let KMeansFitOptions { k, metric, .. } = *self.options;
        let coded = CodedPoints::new(points, self.cancellation)?;
        self.cancellation.advance(schedule.round_units);
        let trained = training::train(&coded, k, schedule, seed, self.offload)?;
        drop(coded);

        let means = means::of_clusters(points, &trained.labels, k, self.cancellation)?;
        self.cancellation.advance(schedule.round_units);

        // Finer codes could save neither more than their noise, nor more than a cluster's whole error.
        let inertia: f64 = means.errors.iter().sum();
        let unresolved: f64 =
            means.errors.iter().zip(&trained.noise).map(|(error, &noise)| error.min(noise)).sum();
        if unresolved >= MAX_UNRESOLVED * inertia {
            return Err(Stopped::Unsuited(LloydReason::TightClusters));
        }

        let mut assignments = vec![0; self.rows.rows()];
        for (&row, label) in points.rows().iter().zip(trained.labels) {
            assignments[row as usize] = label;
        }
        let codebook = Codebook::new(metric, k, self.rows.dim(), means.centroids)?;
        let earlier = trained.bounds.map(|bounds| bounds.moved_to(codebook.view(), points.scale));
        Ok((
            KMeans {
                codebook,
                assignments,
                iterations: trained.rounds,
                inertia,
                converged: trained.converged,
            },
            earlier,
        ))
    }

    /// Gives every row its nearest centroid.
    fn label_exactly(
        &self,
        trained: &mut KMeans,
        earlier: Option<&EarlierDistances>,
    ) -> Result<(), KernelError> {
        let book = &trained.codebook;
        let job = KMeansJob::new(
            self.level,
            self.cancellation,
            self.rows.into(),
            book.metric(),
            Some(book.view()),
        )?;
        let found =
            job.offering_to(self.offload).predict_from(Hints { labels: &trained.assignments, earlier })?;

        trained.inertia = self.inertia_of(0..self.rows.rows(), &found.squared_distances);
        trained.assignments = found.assignments;
        Ok(())
    }

    /// Gives the nearest centroid to each row without a weight or a direction. Those took no part in training.
    fn label_other_rows(&self, points: &Points<'_>, trained: &mut KMeans) -> Result<(), KernelError> {
        /// Values that are copied at a time.
        const BATCH_VALUES: usize = 1 << 21;

        let book = &trained.codebook;
        let cancellation = self.cancellation.without_progress();
        for batch in points.other_rows().chunks(BATCH_VALUES / self.rows.dim()) {
            let values = self.rows.gather(batch.iter().copied());
            let rows = self.rows.view_of(&values).into();
            let found = KMeansJob::new(self.level, &cancellation, rows, book.metric(), Some(book.view()))?
                .predict()?;

            trained.inertia += self.inertia_of(batch.iter().copied(), &found.squared_distances);
            for (&row, label) in batch.iter().zip(found.assignments) {
                trained.assignments[row] = label;
            }
        }
        Ok(())
    }

    fn inertia_of(&self, rows: impl Iterator<Item = usize>, squared_distances: &[f64]) -> f64 {
        rows.zip(squared_distances).map(|(row, square)| weight_of(self.options.weights, row) * square).sum()
    }
}
