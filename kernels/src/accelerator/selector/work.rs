//! Estimates the size of a request from its shape alone.

use crate::accelerator::{FOLDED_COLUMNS, Request, Task, is_folded};
use crate::conflict::check_regions::{Point, Region};
use crate::exact::{AnyComparison, ConflictInput};
use crate::run::Class;
use crate::types::{CosineRows, DensePairs, Pairs, Similarity};

/// Rounds of k-means until it has settled, where more are allowed.
pub(super) const ROUNDS: usize = 10;
/// From so many queries on a search is bound by arithmetic rather than by reading the corpus.
const MANY_QUERIES: usize = 8;
/// Pairs of sparse rows that the CPU passes over in the time of one product.
const PASSED_OVER: f64 = 16.0;
/// Bytes sent and read for each row whenever the nearest-entry filter runs, apart from its codes.
const FILTER_BYTES: (f64, f64) = (20.0, 64.0);
/// Bytes of the sums of a verified pair.
const VERIFIED_BYTES: f64 = 8.0;
/// The share of the columns that the CPU reads before it rules out a pair of a window or a dense join: an estimate.
const BOUNDED_COLUMNS: f64 = 0.25;

/// The size of a request. Units are products of components; only their ratio to the calibrated ones matters.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Work {
    /// The workload class.
    pub class: Class,
    /// Units for the CPU, which skips positions that two rows do not share.
    pub cpu: f64,
    /// Units for the accelerator, which multiplies every position.
    pub gpu: f64,
    /// Number of round trips to the accelerator.
    pub round_trips: f64,
    /// Bytes uploaded.
    pub up: f64,
    /// Bytes downloaded.
    pub down: f64,
}

/// Rows of one side or both.
#[derive(Debug, Clone, Copy)]
struct Sides {
    pairs: f64,
    /// Left rows times right rows.
    rectangle: f64,
    rows: f64,
    dim: f64,
    /// Pairs of entries that meet if positions are spread evenly.
    meetings: f64,
}

impl Work {
    /// The size of a request.
    #[must_use]
    pub fn of(request: &Request<'_>) -> Self {
        match *request {
            Request::ConflictMatrices(inputs, _) => Self::conflict_matrices(inputs),
            Request::CosineConflicts(rows, _) => {
                let (class, on_device) = match rows {
                    CosineRows::Bytes(_) => (Class::CosineBytes, 0),
                    CosineRows::F32(_) => (Class::CosineDeltas, 0),
                    CosineRows::Deltas(rows) => (Class::CosineDeltas, rows.bytes_on_device()),
                };
                Self::cosines(class, rows.rows(), rows.dim()).without_sending(on_device)
            }
            Request::Search(corpus, queries, _) => {
                Self::search(corpus.rows().rows(), queries.rows(), queries.dim(), corpus.is_packed())
            }
            Request::KMeansCodes(codes, dim, options) => {
                let rows = codes.len() / (dim as usize).max(1);
                Self::kmeans(rows, options.k, dim as usize, options.max_iterations)
            }
            Request::AllPairs(pairs, similarity, _) => Self::sparse_join(pairs, similarity),
        }
    }

    /// The size of a task, in the class whose arithmetic is most like its own; `None` if the CPU is always faster.
    pub(crate) fn of_task(task: &Task<'_>) -> Option<Self> {
        match *task {
            // The CPU computes each of these codes anyway, to check the device's.
            Task::Int8Quantize(_) | Task::QuantizeDeltas(..) => None,
            Task::Quantize(book, rows) => Some(Self::nearest(rows.rows(), book.len(), rows.dim(), 1)),
            Task::SparseJoin(pairs, similarity, _) => Some(Self::sparse_join(&pairs, similarity)),
            Task::DenseJoin(pairs) => Some(Self::dense_join(pairs)),
            Task::CheckRegions { checks, hits, misses } => {
                Self::codebook_checks(checks, (misses as f64 + 1.0) / (hits as f64 + misses as f64 + 1.0))
            }
            Task::KMeans { rows, dim, k, max_iterations } => {
                Some(Self::nearest(rows, k.min(rows), dim, max_iterations.clamp(1, ROUNDS)))
            }
            Task::ConflictWindow { pairs, rows, dim, bytes_on_device } => {
                Some(Self::conflict_window(pairs, rows, dim).without_sending(bytes_on_device))
            }
        }
    }

    /// A typical request of this class, row count and dimension. Sparse rows use one dimension in twenty.
    #[must_use]
    pub fn example(class: Class, rows: usize, dim: usize) -> Self {
        let entries = rows * dim.div_ceil(20);
        let sparse = || Sides::new((rows, rows), (entries, entries), dim, true);
        match class {
            Class::ConflictMatrix => Self::conflict_matrix(sparse()),
            Class::CosineBytes | Class::CosineDeltas => Self::cosines(class, rows, dim),
            Class::SearchFew => Self::search(rows, 1, dim, true),
            Class::SearchMany => Self::search(rows, 64, dim, true),
            Class::KMeans => Self::kmeans(rows, 64, dim, ROUNDS),
            Class::AllPairs => Self::all_pairs(sparse()),
        }
    }

    /// Of several comparisons at once, which are one submission.
    fn conflict_matrices(inputs: &[ConflictInput<'_>]) -> Self {
        let none = Self::conflict_matrix(Sides::new((0, 0), (0, 0), 0, true));
        let is_verified = inputs.iter().any(ConflictInput::is_verified);
        let of = |input: &ConflictInput<'_>| {
            let sides = Sides::of_input(input);
            let work = Self::conflict_matrix(sides).without_sending(input.bytes_on_device());
            // The device then computes both halves of a triangle.
            let pairs = sides.rectangle;
            if is_verified {
                Self { gpu: pairs * sides.dim, down: pairs * VERIFIED_BYTES, ..work }
            } else {
                work
            }
        };
        inputs.iter().map(of).fold(none, |all, one| Self {
            cpu: all.cpu + one.cpu,
            gpu: all.gpu + one.gpu,
            up: all.up + one.up,
            down: all.down + one.down,
            ..all
        })
    }

    fn conflict_matrix(sides: Sides) -> Self {
        Self {
            class: Class::ConflictMatrix,
            cpu: sides.cpu(),
            gpu: sides.pairs * sides.dim,
            round_trips: 1.0,
            // Two planes of bytes, and the rows' table.
            up: sides.rows * (2.0 * sides.dim + 20.0),
            down: 12.0 * sides.rows,
        }
    }

    /// Both sides multiply 16-bit codes, as for the cosines of deltas. The sums of the device are verified.
    fn conflict_window(pairs: usize, rows: usize, dim: usize) -> Self {
        let products = pairs as f64 * dim as f64;
        let down = pairs as f64 * VERIFIED_BYTES;
        let sent = Self::cosines(Class::CosineDeltas, rows, dim);
        Self { cpu: products * BOUNDED_COLUMNS, gpu: products, down, ..sent }
    }

    fn cosines(class: Class, rows: usize, dim: usize) -> Self {
        let Sides { pairs, rows, dim, .. } = Sides::new((rows, rows), (0, 0), dim, true);
        let planes = if class == Class::CosineDeltas { 2.0 } else { 1.0 };
        let up = rows * (planes * dim + 20.0);
        let down = 12.0 * rows;
        Self { class, cpu: pairs * dim, gpu: pairs * dim, round_trips: 1.0, up, down }
    }

    /// A corpus that is kept is sent once for many searches, which is nothing to each of them.
    fn search(rows: usize, queries: usize, dim: usize, is_kept: bool) -> Self {
        let class = if queries < MANY_QUERIES { Class::SearchFew } else { Class::SearchMany };
        let rows = rows as f64;
        let queries = queries as f64;
        let dim = dim as f64;
        // Few queries take as long as reading the corpus does.
        let products = if class == Class::SearchFew { rows * dim } else { rows * queries * dim };
        let up = dim * (queries + if is_kept { 0.0 } else { rows });
        // Lists of 512 rows and keys for each query.
        Self { class, cpu: products, gpu: products, round_trips: 2.0, up, down: queries * 8.0 * 512.0 }
    }

    /// A submission compares 4,096 rows with 4,096, and reads a list of half a MiB.
    fn dense_join(pairs: DensePairs<'_>) -> Self {
        let count = pairs.count() as f64;
        let dim = pairs.left.dim() as f64;
        let round_trips = (count / f64::from(1 << 24)).ceil();
        let up = pairs.distinct_rows() as f64 * dim;
        let down = round_trips * f64::from(1 << 19);
        Self {
            class: Class::SearchMany,
            cpu: count * dim * BOUNDED_COLUMNS,
            gpu: count * dim,
            round_trips,
            up,
            down,
        }
    }

    fn kmeans(rows: usize, k: usize, dim: usize, max_iterations: usize) -> Self {
        let rounds = max_iterations.clamp(1, ROUNDS) as f64;
        let (rows, k, dim) = (rows as f64, k.min(rows) as f64, dim as f64);
        let products = rows * k * dim * rounds;
        Self {
            class: Class::KMeans,
            cpu: products,
            gpu: products,
            round_trips: rounds,
            up: rows * dim + rounds * k * dim,
            down: 4.0 * rows * rounds,
        }
    }

    /// The nearest entry of each row. Rows are coded and sent once, entries in every round.
    fn nearest(rows: usize, entries: usize, dim: usize, rounds: usize) -> Self {
        let [rows, entries, dim, rounds] = [rows, entries, dim, rounds].map(|count| count as f64);
        let products = rows * entries * dim * rounds;
        let coded = (rows + rounds * entries) * dim;
        Self {
            class: Class::KMeans,
            cpu: products,
            gpu: products,
            round_trips: rounds,
            up: coded + FILTER_BYTES.0 * rows * rounds,
            down: FILTER_BYTES.1 * rows * rounds,
        }
    }

    fn all_pairs(sides: Sides) -> Self {
        let bytes = sides.dim / 8.0;
        Self {
            class: Class::AllPairs,
            cpu: sides.cpu(),
            gpu: sides.pairs * bytes,
            round_trips: 1.0,
            up: sides.rows * bytes,
            down: 8.0 * sides.rows,
        }
    }

    fn sparse_join(pairs: &Pairs<'_>, similarity: Similarity) -> Self {
        let sides = Sides::of_pairs(pairs);
        match similarity {
            Similarity::Jaccard => Self::all_pairs(sides),
            Similarity::Cosine => {
                let columns = if is_folded(pairs) { FOLDED_COLUMNS as f64 } else { sides.dim };
                Self::directions(sides.cpu(), sides.pairs, sides.rows, columns)
            }
        }
    }

    /// The CPU searches a codebook only for the share of points that miss its recent entries.
    fn codebook_checks(checks: &[(Point<'_>, Region<'_>)], miss_rate: f64) -> Option<Self> {
        let mut books = checks.iter().filter_map(|(_, region)| region.codebook());
        let book = books.next()?;
        let points = 1.0 + books.count() as f64;
        let entries = book.len() as f64;
        let dim = f64::from(book.dim());
        let cpu = points * (1.0 + miss_rate * entries / 2.0) * dim / PASSED_OVER;
        Some(Self::directions(cpu, points * entries, points + entries, dim))
    }

    /// The cosine filter runs the tiles of the Jaccard index on rows of one byte for each column.
    fn directions(cpu: f64, pairs: f64, rows: f64, columns: f64) -> Self {
        let gpu = pairs * columns;
        let up = rows * columns;
        Self { class: Class::AllPairs, cpu, gpu, round_trips: 1.0, up, down: 8.0 * rows }
    }

    /// The same work where so many bytes are on the device already.
    fn without_sending(self, bytes: usize) -> Self {
        Self { up: self.up - bytes as f64, ..self }
    }

    /// Which power of two the work is next above: works of one size are alike enough to remember who did them.
    pub(super) fn size(&self) -> u32 {
        // At most 63: a shift of one u64.
        (self.cpu.max(1.0) as u64).max(1).ilog2()
    }
}

impl Sides {
    fn new(rows: (usize, usize), entries: (usize, usize), dim: usize, is_triangle: bool) -> Self {
        let left = rows.0 as f64;
        let right = rows.1 as f64;
        let dim = dim as f64;
        let half = if is_triangle { 0.5 } else { 1.0 };
        Self {
            pairs: half * left * right,
            rectangle: left * right,
            rows: if is_triangle { left } else { left + right },
            dim,
            meetings: half * entries.0 as f64 * entries.1 as f64 / dim.max(1.0),
        }
    }

    fn of_input(input: &ConflictInput<'_>) -> Self {
        match &input.comparison {
            AnyComparison::Sparse(job) => Self::new(
                (job.left.rows(), job.right.rows()),
                (job.left.nnz(), job.right.nnz()),
                job.left.dim() as usize,
                job.triangle,
            ),
            AnyComparison::Deltas(job) => Self::new(
                (job.left.rows(), job.right.rows()),
                (job.left.indices().len(), job.right.indices().len()),
                job.left.dim() as usize,
                job.triangle,
            ),
        }
    }

    fn of_pairs(pairs: &Pairs<'_>) -> Self {
        let (left, right) = (pairs.left(), pairs.right());
        let rows = (left.rows(), right.rows());
        Self::new(rows, (left.nnz(), right.nnz()), left.dim() as usize, pairs.is_triangle())
    }

    fn cpu(&self) -> f64 {
        self.meetings + self.pairs / PASSED_OVER
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{SparseBatch, Thresholds, Vectors};

    #[test]
    fn a_request_is_worth_what_its_shape_is() {
        let batch = SparseBatch::view(4, &[0, 2, 4], &[0, 1, 2, 3], &[1.0; 4]).unwrap();
        let input = ConflictInput::all_pairs(Vectors::from(&batch), None).unwrap();
        let work = Work::of(&Request::ConflictMatrices(&[input], &Thresholds::default()));
        // Half of 4 · 4 / 4 meetings, and half of 2 · 2 pairs.
        assert_eq!((work.class, work.cpu, work.gpu), (Class::ConflictMatrix, 2.0 + 2.0 / 16.0, 8.0));
    }

    #[test]
    fn more_rows_are_more_work_on_every_side() {
        for class in Class::ALL {
            let [less, more] = [100, 1_000].map(|rows| Work::example(class, rows, 384));
            assert_eq!(less.class, class);
            assert!(less.cpu < more.cpu && less.gpu < more.gpu && less.up <= more.up, "{less:?} {more:?}");
            assert!(less.size() < more.size());
        }
        assert_eq!(Work { cpu: f64::MAX, ..Work::example(Class::KMeans, 1, 1) }.size(), 63);
        assert_eq!(Work::example(Class::KMeans, 0, 0).size(), 0);
    }
}
