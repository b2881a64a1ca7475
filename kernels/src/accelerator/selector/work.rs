//! Estimates the size of a request from its shape alone.
//!
//! The constants are sizes of the device's formats, and estimates. Speeds are [measured](super::measure) at run time.

use std::time::Duration;

use crate::accelerator::{FOLDED_COLUMNS, Link, Request, is_folded};
use crate::conflict::check_regions::{Point, Region};
use crate::dense::join::is_worth_rotating;
use crate::exact::{AnyComparison, ConflictInput};
use crate::kmeans::trials;
use crate::run::Class;
use crate::types::{CosineRows, DensePairs, Pairs, Similarity};

/// Iterations after which k-means is assumed to have converged.
pub(super) const ROUNDS: usize = 10;
/// From so many queries on a search is bound by arithmetic rather than by reading the corpus.
const MANY_QUERIES: usize = 8;
/// Pairs of sparse rows that the CPU skips in the time of one product.
const SKIPS_PER_PRODUCT: f64 = 16.0;
/// The share of the columns that the CPU reads before it rules out a pair of a dense join, and one of a window, whose
/// threshold is usually lower. Both are estimates.
const JOIN_COLUMNS: f64 = 0.25;
const WINDOW_COLUMNS: f64 = 0.4;
/// The fewest columns that a pair of dense rows costs, on either side.
const MIN_COLUMNS: usize = 64;
/// The share of its products that the CPU still makes in a later round of k-means on f32 rows: an estimate.
const UNPRUNED_PRODUCTS: f64 = 0.5;
/// Products that the CPU makes in the time in which it codes or scores one component of a row.
const PRODUCTS_PER_COMPONENT: f64 = 256.0;
/// Seeding reads all rows for a few products each, which therefore take the CPU this many times as long.
const SEEDING_SLOWDOWN: f64 = 2.0;

/// Bytes uploaded for each row beside its codes: its terms in a filter, and its checksum weights.
const ROW_TERMS_BYTES: f64 = 20.0;
/// Bytes downloaded for each row of a conflict filter: two checksums and a count.
const ROW_TALLIES_BYTES: f64 = 12.0;
/// Bytes of a component of a dense row on the device.
const HALF_BYTES: f64 = 2.0;
/// Bytes uploaded for each row that has a list of candidates.
const LIST_STATE_BYTES: f64 = 24.0;
/// Bytes downloaded for a row's list of one or two candidates, and for a query's usual list.
const SHORT_LIST_BYTES: f64 = 40.0;
const QUERY_LIST_BYTES: f64 = 160.0;
/// Rows whose lists are read at once.
const LISTS_PER_READBACK: f64 = 32_768.0;
/// Rows of a tile. A device multiplies whole ones.
const TILE_ROWS: usize = 128;
/// Bytes of the centroid number of a row.
const ASSIGNMENT_BYTES: f64 = 4.0;
/// Bytes of an entry of a list: two rows, or a row and its key.
const LIST_ENTRY_BYTES: f64 = 8.0;
/// Bytes of the sums of a verified pair.
const VERIFIED_BYTES: f64 = 8.0;
/// Planes of bytes that hold the 16-bit codes of a delta.
const DELTA_PLANES: f64 = 2.0;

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

/// The size of one side of a comparison.
#[derive(Debug, Clone, Copy)]
struct BatchSize {
    rows: usize,
    entries: usize,
}

/// The size of a comparison of left rows with right rows.
#[derive(Debug, Clone, Copy)]
struct PairShape {
    pairs: f64,
    /// Left rows times right rows.
    rectangle: f64,
    rows: f64,
    dim: f64,
    /// Pairs of entries that meet if positions are spread evenly.
    entry_pairs: f64,
}

impl Work {
    /// The size of a request, in the class whose arithmetic is most like its own; `None` if the CPU is always faster.
    #[must_use]
    pub fn of(request: &Request<'_>) -> Option<Self> {
        Some(match *request {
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
                let work =
                    Self::search(corpus.rows().rows(), queries.rows(), queries.dim(), corpus.is_packed());
                // A table that meets itself multiplies each pair once.
                if queries.is_same_table(corpus.rows()) { Self { gpu: work.gpu / 2.0, ..work } } else { work }
            }
            Request::KMeansCodes(codes, dim, options) => {
                let rows = codes.len() / (dim as usize).max(1);
                Self::kmeans(rows, options.k, dim as usize, options.max_iterations)
            }
            // The CPU computes each of these codes anyway, to check the device's.
            Request::Int8Quantize(_) | Request::QuantizeDeltas(..) => return None,
            Request::Quantize(book, rows) => Self::nearest(rows.rows(), book.len(), rows.dim(), 1),
            Request::SparseJoin(pairs, similarity, _) => Self::sparse_join(&pairs, similarity),
            Request::DenseJoin(pairs) => Self::dense_join(pairs),
            Request::CheckRegions { checks, hits, misses } => {
                let miss_rate = (misses as f64 + 1.0) / (hits as f64 + misses as f64 + 1.0);
                Self::codebook_checks(checks, miss_rate)?
            }
            Request::KMeans { rows, dim, k, max_iterations } => {
                Self::nearest(rows, k.min(rows), dim, max_iterations.clamp(1, ROUNDS))
            }
            Request::ConflictWindow { pairs, rows, dim, bytes_on_device } => {
                Self::conflict_window(pairs, rows, dim).without_sending(bytes_on_device)
            }
        })
    }

    /// A typical request of this class, row count and dimension. Sparse rows use one dimension in twenty.
    #[must_use]
    pub fn example(class: Class, rows: usize, dim: usize) -> Self {
        let entries = rows * dim.div_ceil(20);
        let sparse = || PairShape::triangle(BatchSize { rows, entries }, dim);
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
        let is_verified = inputs.iter().any(ConflictInput::is_verified);
        let mut total = Self::conflict_matrix(PairShape::triangle(BatchSize { rows: 0, entries: 0 }, 0));
        for input in inputs {
            let shape = PairShape::of_input(input);
            let mut work = Self::conflict_matrix(shape).without_sending(input.bytes_on_device());
            if is_verified {
                // The device then computes both halves of a triangle.
                work.gpu = shape.rectangle * shape.dim;
                work.down = shape.rectangle * VERIFIED_BYTES;
            }

            total.cpu += work.cpu;
            total.gpu += work.gpu;
            total.up += work.up;
            total.down += work.down;
        }
        total
    }

    fn conflict_matrix(shape: PairShape) -> Self {
        Self {
            class: Class::ConflictMatrix,
            cpu: shape.cpu(),
            gpu: shape.pairs * shape.dim,
            round_trips: 1.0,
            up: shape.rows * (DELTA_PLANES * shape.dim + ROW_TERMS_BYTES),
            down: ROW_TALLIES_BYTES * shape.rows,
        }
    }

    /// Both sides multiply 16-bit codes, as for the cosines of deltas. The sums of the device are verified.
    fn conflict_window(pairs: usize, rows: usize, dim: usize) -> Self {
        let products = pairs as f64 * dim as f64;
        let down = pairs as f64 * VERIFIED_BYTES;
        let sent = Self::cosines(Class::CosineDeltas, rows, dim);
        Self { cpu: products * WINDOW_COLUMNS, gpu: products, down, ..sent }
    }

    fn cosines(class: Class, rows: usize, dim: usize) -> Self {
        let PairShape { pairs, rows, dim, .. } = PairShape::triangle(BatchSize { rows, entries: 0 }, dim);
        let planes = if class == Class::CosineDeltas { DELTA_PLANES } else { 1.0 };
        let up = rows * (planes * dim + ROW_TERMS_BYTES);
        let down = ROW_TALLIES_BYTES * rows;
        Self { class, cpu: pairs * dim, gpu: pairs * dim, round_trips: 1.0, up, down }
    }

    /// A corpus that is kept is uploaded once for many searches, so its upload is not counted.
    fn search(rows: usize, queries: usize, dim: usize, is_kept: bool) -> Self {
        let class = if queries < MANY_QUERIES { Class::SearchFew } else { Class::SearchMany };
        let components = rows as f64 * padded(dim);
        // Few queries take as long as reading the corpus does.
        let [cpu, gpu] = match class {
            Class::SearchFew => [components; 2],
            _ => [queries, queries.next_multiple_of(TILE_ROWS)].map(|queries| components * queries as f64),
        };

        let sent_rows = queries + if is_kept { 0 } else { rows };
        let queries = queries as f64;
        let up = HALF_BYTES * (sent_rows * dim) as f64 + LIST_STATE_BYTES * queries;
        let round_trips = (queries / LISTS_PER_READBACK).ceil();
        Self { class, cpu, gpu, round_trips, up, down: queries * QUERY_LIST_BYTES }
    }

    fn dense_join(pairs: DensePairs<'_>) -> Self {
        let count = pairs.count() as f64;
        let dim = pairs.left.dim() as f64;
        let rows = pairs.distinct_rows() as f64;
        let left_rows = pairs.left.rows() as f64;
        let columns = if is_worth_rotating(pairs) { dim * JOIN_COLUMNS } else { dim };
        Self {
            class: Class::SearchMany,
            cpu: count * columns.max(MIN_COLUMNS as f64) + 2.0 * PRODUCTS_PER_COMPONENT * rows * dim,
            gpu: count * padded(pairs.left.dim()),
            round_trips: (left_rows / LISTS_PER_READBACK).ceil(),
            up: HALF_BYTES * (left_rows + pairs.right.rows() as f64) * dim + LIST_STATE_BYTES * left_rows,
            down: SHORT_LIST_BYTES * left_rows,
        }
    }

    fn kmeans(rows: usize, k: usize, dim: usize, max_iterations: usize) -> Self {
        let rounds = max_iterations.clamp(1, ROUNDS) as f64;
        let trials = trials(k.clamp(1, rows.max(1))) as f64;
        let k = k.min(rows) as f64;
        let rows = rows as f64;
        let dim = dim as f64;

        Self {
            class: Class::KMeans,
            cpu: rows * dim * (rounds * (k + PRODUCTS_PER_COMPONENT) + SEEDING_SLOWDOWN * trials * k),
            gpu: rows * dim * k * (rounds + trials),
            round_trips: rounds,
            up: rows * dim + rounds * k * dim,
            down: ASSIGNMENT_BYTES * rows * rounds,
        }
    }

    /// The nearest entry of each row. Rows are coded and sent once, entries in every round.
    fn nearest(rows: usize, entries: usize, dim: usize, rounds: usize) -> Self {
        let rows = rows as f64;
        let entries = entries as f64;
        let columns = padded(dim);
        let dim = dim as f64;
        let rounds = rounds as f64;

        let coded = (rows + rounds * entries) * dim;
        Self {
            class: Class::SearchMany,
            cpu: rows
                * columns
                * (entries + PRODUCTS_PER_COMPONENT)
                * (1.0 + UNPRUNED_PRODUCTS * (rounds - 1.0)),
            gpu: rows * entries * columns * rounds,
            round_trips: rounds * (rows / LISTS_PER_READBACK).ceil(),
            up: HALF_BYTES * coded + LIST_STATE_BYTES * rows * rounds,
            down: SHORT_LIST_BYTES * rows * rounds,
        }
    }

    fn all_pairs(shape: PairShape) -> Self {
        let bytes = shape.dim / f64::from(u8::BITS);
        Self {
            class: Class::AllPairs,
            cpu: shape.cpu(),
            gpu: shape.pairs * bytes,
            round_trips: 1.0,
            up: shape.rows * bytes,
            down: LIST_ENTRY_BYTES * shape.rows,
        }
    }

    fn sparse_join(pairs: &Pairs<'_>, similarity: Similarity) -> Self {
        let shape = PairShape::of_pairs(pairs);
        match similarity {
            Similarity::Jaccard => Self::all_pairs(shape),
            Similarity::Cosine => {
                let columns = if is_folded(pairs) { FOLDED_COLUMNS as f64 } else { shape.dim };
                Self::directions(shape.cpu(), shape.pairs, shape.rows, columns)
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

        let cpu = points * (1.0 + miss_rate * entries / 2.0) * dim / SKIPS_PER_PRODUCT;
        Some(Self::directions(cpu, points * entries, points + entries, dim))
    }

    /// The cosine filter runs the tiles of the Jaccard index on rows of one byte for each column.
    fn directions(cpu: f64, pairs: f64, rows: f64, columns: f64) -> Self {
        Self {
            class: Class::AllPairs,
            cpu,
            gpu: pairs * columns,
            round_trips: 1.0,
            up: rows * columns,
            down: LIST_ENTRY_BYTES * rows,
        }
    }

    /// The same work where so many bytes are on the device already.
    fn without_sending(self, bytes: usize) -> Self {
        Self { up: self.up - bytes as f64, ..self }
    }

    /// What the host handles one by one: the queries of a search, the rows of each round of k-means, or else the rows.
    pub(super) fn items(&self) -> f64 {
        let bytes = match self.class {
            Class::SearchFew | Class::SearchMany => QUERY_LIST_BYTES,
            Class::KMeans => ASSIGNMENT_BYTES,
            Class::ConflictMatrix | Class::CosineBytes | Class::CosineDeltas => ROW_TALLIES_BYTES,
            Class::AllPairs => LIST_ENTRY_BYTES,
        };
        self.down / bytes
    }

    /// The expected time of its round trips, upload and download together.
    pub(super) fn transfer_time(&self, link: &Link) -> Duration {
        link.time(self.round_trips, self.up, self.down).iter().sum()
    }

    /// ⌊log₂⌋ of the CPU's units. The selector remembers for each such size which side ran it last.
    pub(super) fn size(&self) -> u32 {
        // At most 63: a shift of one u64.
        (self.cpu.max(1.0) as u64).max(1).ilog2()
    }
}

/// The device's products for each of its units of a class.
pub(super) const fn products_per_unit(class: Class) -> f64 {
    /// The scan of few queries multiplies each component with four of them, in f32. That is like sixteen of bytes.
    const FEW_QUERIES: f64 = 16.0;

    match class {
        Class::ConflictMatrix | Class::CosineDeltas => DELTA_PLANES * DELTA_PLANES,
        Class::SearchFew => FEW_QUERIES,
        Class::CosineBytes | Class::SearchMany | Class::KMeans | Class::AllPairs => 1.0,
    }
}

/// The columns of a dense row on the device.
pub(super) const fn padded(dim: usize) -> f64 {
    dim.next_multiple_of(MIN_COLUMNS) as f64
}

impl PairShape {
    fn new(left: BatchSize, right: BatchSize, dim: usize, is_triangle: bool) -> Self {
        let left_rows = left.rows as f64;
        let right_rows = right.rows as f64;
        let dim = dim as f64;
        let half = if is_triangle { 0.5 } else { 1.0 };
        Self {
            pairs: half * left_rows * right_rows,
            rectangle: left_rows * right_rows,
            rows: if is_triangle { left_rows } else { left_rows + right_rows },
            dim,
            entry_pairs: half * left.entries as f64 * right.entries as f64 / dim.max(1.0),
        }
    }

    /// The pairs i < j of one batch.
    fn triangle(batch: BatchSize, dim: usize) -> Self {
        Self::new(batch, batch, dim, true)
    }

    fn of_input(input: &ConflictInput<'_>) -> Self {
        match &input.comparison {
            AnyComparison::Sparse(job) => Self::new(
                BatchSize { rows: job.left.rows(), entries: job.left.nnz() },
                BatchSize { rows: job.right.rows(), entries: job.right.nnz() },
                job.left.dim() as usize,
                job.triangle,
            ),
            AnyComparison::Deltas(job) => Self::new(
                BatchSize { rows: job.left.rows(), entries: job.left.indices().len() },
                BatchSize { rows: job.right.rows(), entries: job.right.indices().len() },
                job.left.dim() as usize,
                job.triangle,
            ),
        }
    }

    fn of_pairs(pairs: &Pairs<'_>) -> Self {
        let left = BatchSize { rows: pairs.left().rows(), entries: pairs.left().nnz() };
        let right = BatchSize { rows: pairs.right().rows(), entries: pairs.right().nnz() };
        Self::new(left, right, pairs.left().dim() as usize, pairs.is_triangle())
    }

    fn cpu(&self) -> f64 {
        self.entry_pairs + self.pairs / SKIPS_PER_PRODUCT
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
        let work = Work::of(&Request::ConflictMatrices(&[input], &Thresholds::default())).unwrap();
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
