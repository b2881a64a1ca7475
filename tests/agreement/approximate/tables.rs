//! Tables that are awkward for byte codes or for partitions. They come from integers alone, so they are the same
//! everywhere.

use tensor_kernels::DenseView;

/// Rows with this remainder are the special ones of their table.
const SPECIAL: usize = 7;

#[derive(Debug, Clone, Copy)]
pub enum Kind {
    /// Later columns vary less, as principal components do.
    Ordinary,
    Sorted,
    /// A tenth of the rows is one row, and most others have a copy or two.
    Copies,
    /// Groups of this size, whose rows differ by far less than a step of the codes.
    NearCopies(usize),
    /// Clusters whose sizes and radii differ by orders of magnitude.
    SkewedClusters,
    /// Far from the origin, with a few rows at the end of the range of f32.
    FarRows,
    /// So small that squares underflow in f32.
    Tiny,
    OneLargeColumn,
    /// Signs in twelve columns, so there are both ties and copies.
    Ties,
    /// Every tenth row has zeros of either sign.
    ZeroRows,
    Noise,
}

impl Kind {
    pub const ALL: [Self; 12] = [
        Self::Ordinary,
        Self::Sorted,
        Self::Copies,
        Self::NearCopies(17),
        Self::NearCopies(100),
        Self::SkewedClusters,
        Self::FarRows,
        Self::Tiny,
        Self::OneLargeColumn,
        Self::Ties,
        Self::ZeroRows,
        Self::Noise,
    ];

    pub fn table(self, rows: usize, dim: usize) -> Table {
        Table::from_fn(rows, dim, |row, column| self.value(rows, row, column))
    }

    fn value(self, rows: usize, row: usize, column: usize) -> f32 {
        let ordinary = |row| noise(row, column) * 4.0 / (4 + column) as f32;
        let draw = hash(row, usize::MAX) as usize % rows;
        match self {
            Self::Sorted if column == 0 => 4.0 * row as f32 / rows as f32,
            Self::Copies => ordinary(if row % 10 == SPECIAL { 0 } else { draw }),
            Self::NearCopies(size) => ordinary(rows + row % (rows / size)) + 1e-3 * noise(row, column),
            Self::SkewedClusters => {
                let cluster = rows / (draw + 1);
                ordinary(rows + cluster) + ordinary(row) * [0.01, 0.001, 1.0, 0.1][cluster % 4]
            }
            Self::FarRows if row % 500 == SPECIAL => f32::MAX * noise(row, column),
            Self::FarRows => ordinary(row) + 100.0,
            Self::Tiny => ordinary(row) * 1e-30,
            Self::OneLargeColumn if column == 0 => 300.0 * ordinary(row),
            Self::Ties => noise(row, column.min(11)).signum(),
            Self::ZeroRows if row % 10 == SPECIAL => 0.0 * noise(row, column),
            Self::Noise => noise(row, column),
            Self::Ordinary | Self::Sorted | Self::OneLargeColumn | Self::ZeroRows => ordinary(row),
        }
    }
}

pub struct Table {
    values: Vec<f32>,
    dim: usize,
}

impl Table {
    pub fn from_fn(rows: usize, dim: usize, value: impl Fn(usize, usize) -> f32) -> Self {
        Self { values: (0..rows * dim).map(|at| value(at / dim, at % dim)).collect(), dim }
    }

    pub fn view(&self) -> DenseView<'_> {
        self.view_of(&self.values)
    }

    /// The rows before this one, and the others.
    pub fn split_at(&self, row: usize) -> [DenseView<'_>; 2] {
        let (before, after) = self.values.split_at(row * self.dim);
        [self.view_of(before), self.view_of(after)]
    }

    fn view_of<'a>(&self, values: &'a [f32]) -> DenseView<'a> {
        DenseView::new(values, values.len() / self.dim, self.dim).unwrap()
    }
}

/// Uniform between −1 and 1.
pub fn noise(row: usize, column: usize) -> f32 {
    (hash(row, column) >> 8) as f32 / (1 << 23) as f32 - 1.0
}

fn hash(row: usize, column: usize) -> u32 {
    let mix = |bits: u64| (bits ^ bits >> 32).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    (mix(mix(mix(row as u64 + 1) ^ column as u64)) >> 32) as u32
}
