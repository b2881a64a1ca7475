//! Greedy k-means++: which rows become the first centroids.
//!
//! The first is drawn uniformly. Each further one is the best of 2 + ⌊ln k⌋ rows drawn with probability
//! proportional to D², the squared distance to the nearest row chosen so far: the one that leaves the
//! least sum of D². All draws for a centroid are tried in one pass over the rows.

use super::Points;
use super::draws::Draws;

/// Rows of one block of the distance buffer: one lane each in the widest vectors.
pub(crate) const BLOCK: usize = 16;
/// Rows whose D² are summed together: whole blocks.
pub(crate) const TASK: usize = 1024;

/// The rows to begin with, in the order chosen.
#[derive(Debug, Default)]
pub(crate) struct Seeds {
    pub(crate) rows: Vec<usize>,
    /// The nearest seed of each row, if seeding has found that too.
    pub(crate) assignments: Option<Vec<u32>>,
}

impl From<Vec<usize>> for Seeds {
    fn from(rows: Vec<usize>) -> Self {
        Self { rows, assignments: None }
    }
}

/// Rows that are seeded by [`seed_rows`], from the distances of all of them.
pub(crate) trait SeedDistances: Points {
    /// The squared distance that seeding draws by.
    type Weight: Weight;

    /// Squared distances of all rows from the rows `candidates`, in blocks of [`BLOCK`] rows: row `i` from
    /// `candidates[t]` is `out[(i / BLOCK · candidates.len() + t) · BLOCK + i % BLOCK]`. What lies behind the
    /// last row is left unspecified, and so is by how much a distance is not below `nearest` of its row.
    ///
    /// `sums` gets, for each [`TASK`] of rows and each candidate, their [`potentials`].
    fn distances(
        &self,
        candidates: &[usize],
        nearest: &[Self::Weight],
        out: &mut [Self::Weight],
        sums: &mut [<Self::Weight as Weight>::Sum],
    );
}

/// A squared distance and the exact or stated way to sum it.
pub(crate) trait Weight: Copy + PartialOrd + Default {
    /// Holds the sum over all rows.
    type Sum: Copy + PartialOrd + Default + Send;
    /// Greater than every distance.
    const FARTHEST: Self;

    /// `sum + weight`.
    fn add(sum: Self::Sum, weight: Self) -> Self::Sum;

    /// The sum of two sums.
    fn join(sum: Self::Sum, other: Self::Sum) -> Self::Sum;

    /// A uniform draw from [0, total).
    fn draw(draws: &mut Draws, total: Self::Sum) -> Self::Sum;
}

impl Weight for f32 {
    type Sum = f64;
    const FARTHEST: Self = Self::INFINITY;

    #[inline(always)]
    fn add(sum: f64, weight: Self) -> f64 {
        sum + f64::from(weight)
    }

    #[inline(always)]
    fn join(sum: f64, other: f64) -> f64 {
        sum + other
    }

    fn draw(draws: &mut Draws, total: f64) -> f64 {
        draws.unit() * total
    }
}

impl Weight for u32 {
    /// 2^32 rows of weights below 2^32 sum to less than 2^64.
    type Sum = u64;
    const FARTHEST: Self = Self::MAX;

    #[inline(always)]
    fn add(sum: u64, weight: Self) -> u64 {
        sum + u64::from(weight)
    }

    #[inline(always)]
    fn join(sum: u64, other: u64) -> u64 {
        sum + other
    }

    fn draw(draws: &mut Draws, total: u64) -> u64 {
        draws.below(total)
    }
}

/// At most `k` rows to begin with, in the order chosen; fewer where the rest coincide with them (D² = 0).
pub(crate) fn seed_rows<P: SeedDistances>(points: &P, k: usize, seed: u64) -> Vec<usize> {
    let rows = points.rows();
    let k = k.min(rows);
    if k == 0 {
        return Vec::new();
    }

    let mut draws = Draws::new(seed);
    let mut seeder = ExhaustiveSeeder::new(points, trials(k));
    // A row count is at most 2^32 and fits both types.
    let mut chosen = vec![draws.below(rows as u64) as usize];
    seeder.choose_from(&chosen);

    let cancellation = points.cancellation();
    while chosen.len() < k && !cancellation.is_cancelled() {
        cancellation.advance(1);
        let Some(candidates) = draw_rows(&mut draws, &seeder.nearest, &seeder.sums, trials(k)) else { break };
        let winner = seeder.choose_from(&candidates);
        chosen.push(candidates[winner]);
    }
    chosen
}

/// Rows drawn for each centroid: 2 + ⌊ln k⌋, for k ≥ 1.
pub(crate) fn trials(k: usize) -> usize {
    2 + libm::log(k as f64) as usize
}

/// The sum of D² over the rows of one task, should a candidate be chosen: Σ of the lesser of `nearest` and the
/// candidate's `distances`. Rows are added lane by lane, then lanes in ascending order.
#[inline(always)] // so that it is compiled for the level of the caller
pub(crate) fn potential<W: Weight>(nearest: &[W], distances: &[W], trial: usize, trials: usize) -> W::Sum {
    let (nearest, _) = nearest.as_chunks::<BLOCK>();
    let (distances, _) = distances.as_chunks::<BLOCK>();
    let mut lanes = [W::Sum::default(); BLOCK];
    for (block, nearest) in nearest.iter().enumerate() {
        let distances = &distances[block * trials + trial];
        for lane in 0..BLOCK {
            lanes[lane] = W::add(lanes[lane], lesser(nearest[lane], distances[lane]));
        }
    }
    lanes.into_iter().fold(W::Sum::default(), W::join)
}

/// [`potential`] for every candidate.
#[inline(always)]
pub(crate) fn potentials<W: Weight>(nearest: &[W], distances: &[W], sums: &mut [W::Sum]) {
    let trials = sums.len();
    for (trial, sum) in sums.iter_mut().enumerate() {
        *sum = potential(nearest, distances, trial, trials);
    }
}

/// Draws the candidates for the next centroid, given each row's D² and each task's sum; `None` where all are 0.
pub(crate) fn draw_rows<W: Weight>(
    draws: &mut Draws,
    nearest: &[W],
    sums: &[W::Sum],
    trials: usize,
) -> Option<Vec<usize>> {
    let zero = W::Sum::default();
    let last = sums.iter().rposition(|&sum| sum > zero)?;

    let mut total = zero;
    let mut prefix_sums = sums.to_vec();
    for sum in &mut prefix_sums {
        total = W::join(total, *sum);
        *sum = total;
    }

    let find = |drawn| {
        // Should rounding leave a draw at the end, it falls to the last row that has weight.
        let task = prefix_sums.partition_point(|&sum| sum <= drawn).min(last);
        let mut sum = if task == 0 { zero } else { prefix_sums[task - 1] };
        let mut found = task * TASK;
        for (row, &weight) in nearest.iter().enumerate().skip(task * TASK).take(TASK) {
            if weight > W::default() {
                found = row;
                sum = W::add(sum, weight);
                if sum > drawn {
                    break;
                }
            }
        }
        found
    };
    Some((0..trials).map(|_| find(W::draw(draws, total))).collect())
}

/// Tries each candidate on every row. Its buffers are reused from centroid to centroid.
struct ExhaustiveSeeder<'a, P: SeedDistances> {
    points: &'a P,
    /// D² of each row; zero behind the last row, so that the padding is never drawn and adds nothing.
    nearest: Vec<P::Weight>,
    /// Σ D² of each task.
    sums: Vec<<P::Weight as Weight>::Sum>,
    distances: Vec<P::Weight>,
    /// Σ D² of each task for each candidate.
    potentials: Vec<<P::Weight as Weight>::Sum>,
}

impl<'a, P: SeedDistances> ExhaustiveSeeder<'a, P> {
    fn new(points: &'a P, trials: usize) -> Self {
        let rows = points.rows();
        let padded = rows.next_multiple_of(BLOCK);
        let tasks = rows.div_ceil(TASK);
        let mut nearest = vec![P::Weight::FARTHEST; rows];
        nearest.resize(padded, P::Weight::default());
        Self {
            points,
            nearest,
            sums: vec![Default::default(); tasks],
            distances: vec![P::Weight::default(); padded * trials],
            potentials: vec![Default::default(); tasks * trials],
        }
    }

    /// Takes the candidate that leaves the least sum of D² (ties to the first) into account and returns
    /// its position.
    fn choose_from(&mut self, candidates: &[usize]) -> usize {
        let trials = candidates.len();
        let distances = &mut self.distances[..self.nearest.len() * trials];
        let potentials = &mut self.potentials[..self.sums.len() * trials];
        self.points.distances(candidates, &self.nearest, distances, potentials);

        let total = |trial: usize| {
            potentials.iter().skip(trial).step_by(trials).copied().fold(Default::default(), P::Weight::join)
        };
        let mut winner = 0;
        let mut least = total(0);
        for trial in 1..trials {
            let potential = total(trial);
            if potential < least {
                winner = trial;
                least = potential;
            }
        }

        // The winner's distances become part of D².
        for (sum, potentials) in self.sums.iter_mut().zip(potentials.chunks_exact(trials)) {
            *sum = potentials[winner];
        }
        let (nearest, _) = self.nearest.as_chunks_mut::<BLOCK>();
        let (distances, _) = distances.as_chunks::<BLOCK>();
        for (block, nearest) in nearest.iter_mut().enumerate() {
            for (old, &new) in nearest.iter_mut().zip(&distances[block * trials + winner]) {
                *old = lesser(*old, new);
            }
        }
        winner
    }
}

#[inline(always)]
fn lesser<W: PartialOrd>(old: W, new: W) -> W {
    if new < old { new } else { old }
}
