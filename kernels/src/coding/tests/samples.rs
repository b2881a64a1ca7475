//! Seeded rows for the tests of the filters, of the kinds that strain their bounds.

use crate::kmeans::draws::Draws;
use crate::types::DenseView;

#[derive(Debug, Clone, Copy)]
pub(crate) enum Kind {
    Uniform,
    /// Small integers, so that many distances tie exactly.
    Grid,
    /// Tenths, so that many distances tie but for rounding.
    Tenths,
    /// Two clusters that are far apart compared with their width.
    Apart,
    /// Copies of a few rows.
    Repeated,
    /// The first column spans many powers of ten.
    HeavyTail,
    /// One value is so large that the squares of all others underflow beside it.
    Sentinel,
    Subnormal,
    Huge,
    /// Rows of very different magnitudes, and zero rows.
    Mixed,
}

pub(crate) const KINDS: [Kind; 10] = {
    use Kind::*;
    [Uniform, Grid, Tenths, Apart, Repeated, HeavyTail, Subnormal, Huge, Mixed, Sentinel]
};

pub(crate) fn sample(kind: Kind, rows: usize, dim: usize) -> Vec<f32> {
    let mut values = Vec::with_capacity(rows * dim);
    for row in 0..rows {
        let mut draws = Draws::new(if matches!(kind, Kind::Repeated) { row * row % 47 } else { row } as u64);
        for column in 0..dim {
            let x = (2.0 * draws.unit() - 1.0) as f32;
            values.push(match kind {
                Kind::Grid => (2.0 * x).round(),
                Kind::Tenths => (2.0 * x).round() / 10.0 + 0.3,
                Kind::Apart => x + if row % 3 == 0 { 3e3 } else { -1e3 },
                Kind::HeavyTail if column == 0 => x.powi(-3),
                Kind::Sentinel if (row, column) == (3, 0) => 1e30,
                Kind::Subnormal => x * 1e-41,
                Kind::Huge => x * f32::MAX,
                Kind::Mixed => x * [1.0, 1e-36, 0.0, 1e-19, 1e-4, 1e-30, 1e-33][row % 7],
                Kind::Uniform | Kind::Repeated | Kind::HeavyTail | Kind::Sentinel => x,
            });
        }
    }
    values
}

pub(crate) fn view(values: &[f32], dim: usize) -> DenseView<'_> {
    DenseView::new(values, values.len() / dim, dim).unwrap()
}

/// The squared distance of scaled rows in f64, whose error is negligible beside that of f32.
pub(crate) fn real_square(scale: f32, x: &[f32], c: &[f32]) -> f64 {
    x.iter().zip(c).map(|(&x, &c)| ((f64::from(x) - f64::from(c)) * f64::from(scale)).powi(2)).sum()
}
