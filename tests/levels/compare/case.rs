//! The input of one comparison, and the comparison itself.

use std::fmt::Debug;
use std::ops::Range;

use tensor_kernels::{CpuLevel, DenseView, Kernels, SparseVec, Threads};

use crate::random::Random;
use crate::values::Values;

/// On and beside the widths of vectors and tiles.
const DIMS: &[usize] =
    &[1, 3, 15, 16, 17, 32, 33, 48, 63, 64, 65, 96, 127, 129, 192, 255, 256, 257, 384, 769, 1_537];
const QUERIES: &[usize] = &[1, 2, 3, 4, 8, 9, 15, 16, 17, 31, 32, 33, 47, 49, 65, 100, 257];

/// Limits that keep a random case quick under emulation.
const MAX_ROWS: usize = 300;
const MAX_COMPONENTS: usize = 40_000;
const MAX_ROWS_WITH_NEAR_TIES: usize = 19;
const MAX_DIM_WITH_NEAR_TIES: usize = 257;

/// By default, two for each kind of values.
pub fn seeds() -> Range<u64> {
    match std::env::var("LEVEL_SEEDS") {
        Ok(count) => 0..count.parse().unwrap(),
        Err(_) => 0..2 * Values::ALL.len() as u64,
    }
}

fn levels() -> Vec<CpuLevel> {
    match CpuLevel::from_env().unwrap() {
        Some(level) => vec![level],
        None => CpuLevel::available().into_iter().filter(|&level| level != CpuLevel::Scalar).collect(),
    }
}

#[derive(Debug, Clone, Copy)]
pub struct Shape {
    pub rows: usize,
    pub queries: usize,
    pub dim: usize,
}

/// Rows and queries from the same clusters.
pub struct Case {
    pub seed: u64,
    pub shape: Shape,
    /// For the test's own choices.
    pub random: Random,
    kind: Values,
    values: Vec<f32>,
}

impl Case {
    pub fn new(seed: u64, kind: Values, shape: Shape) -> Self {
        let mut random = Random::new(seed);
        let values = kind.rows(&mut random, shape.rows + shape.queries, shape.dim);
        Self { seed, shape, random, kind, values }
    }

    pub fn from_seed(seed: u64) -> Self {
        Self::with_dim_among(seed, DIMS)
    }

    pub fn with_dim_among(seed: u64, dims: &[usize]) -> Self {
        let kind = Values::ALL[seed as usize % Values::ALL.len()];
        let mut random = Random::new(!seed);

        let mut dim = random.choose(dims);
        let mut max_rows = MAX_ROWS.min(MAX_COMPONENTS / dim);
        if kind.has_near_ties() {
            dim = dim.min(MAX_DIM_WITH_NEAR_TIES);
            max_rows = MAX_ROWS_WITH_NEAR_TIES;
        }

        let rows = 1 + random.below(max_rows);
        let queries = random.choose(QUERIES).min(max_rows);
        Self::new(seed, kind, Shape { rows, queries, dim })
    }

    pub fn rows(&self) -> DenseView<'_> {
        let Shape { rows, dim, .. } = self.shape;
        DenseView::new(&self.values[..rows * dim], rows, dim).unwrap()
    }

    pub fn queries(&self) -> DenseView<'_> {
        self.first_queries(self.shape.queries)
    }

    pub fn first_queries(&self, count: usize) -> DenseView<'_> {
        let Shape { rows, dim, .. } = self.shape;
        DenseView::new(&self.values[rows * dim..][..count * dim], count, dim).unwrap()
    }

    /// Asserts that every level gives the answer of the reference.
    #[track_caller]
    pub fn compare<T: Debug>(&self, answer: impl Fn(&Kernels) -> T) {
        // As text, which also tells the two zeros apart.
        let expected = format!("{:?}", answer(&Kernels::scalar().unwrap()));
        let threads = if self.seed.is_multiple_of(3) { 3 } else { 1 };

        let Self { seed, shape, kind, .. } = self;
        for level in levels() {
            let kernels = Kernels::at_level(level, Threads::from_count(threads)).unwrap();
            let actual = format!("{:?}", answer(&kernels));
            assert!(
                actual == expected,
                "{level} differs from the reference: seed {seed}, {kind:?}, {shape:?}"
            );
        }
    }
}

/// The rows as int8, with many values at the limits.
pub fn to_bytes(rows: DenseView<'_>) -> Vec<i8> {
    const SCALE: f32 = 100.0;
    rows.iter().flatten().map(|&value| (value * SCALE) as i8).collect()
}

/// The rows without their smaller components. Each row's first component sets its density.
pub fn to_sparse(rows: DenseView<'_>) -> Vec<SparseVec> {
    const CUTOFF: f32 = 0.4;
    let sparse = |row: &[f32]| SparseVec::from_dense_above(row, CUTOFF * row[0].abs()).unwrap();
    rows.iter().map(sparse).collect()
}
