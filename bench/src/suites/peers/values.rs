//! Gives rows the values of ordinary tables, which filters with an error bound find harder than embeddings.

use super::dense_inputs::uniform;

/// The share of the values that a fill value replaces.
const FILLED_SHARE: f64 = 0.002;
/// A year's Unix times.
const FIRST_SECOND: f64 = 1.7e9;
const YEAR_SECONDS: f64 = 3e7;
/// Amounts lie between 1 and this, evenly in their logarithm.
const GREATEST_AMOUNT: f64 = 1e7;

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Values {
    Given,
    /// Plus this many times their root mean square.
    Offset(f32),
    /// With Unix times in the first column, at this many ticks a second.
    Timestamps(f64),
    /// With amounts of money in the first column.
    Amounts,
    /// A single 1 in each row.
    OneHot,
    /// With this in place of missing values.
    Filled(f32),
    /// Multiplied by this.
    Scaled(f32),
}

impl Values {
    pub const ALL: [(&str, Self); 11] = [
        ("as given", Self::Given),
        ("offset", Self::Offset(100.0)),
        ("seconds", Self::Timestamps(1.0)),
        ("milliseconds", Self::Timestamps(1e3)),
        ("amounts", Self::Amounts),
        ("one-hot", Self::OneHot),
        ("fill -9999", Self::Filled(-9_999.0)),
        ("fill 1e20", Self::Filled(1e20)),
        ("fill -3.4e38", Self::Filled(f32::MIN)),
        ("tiny units", Self::Scaled(1e-17)),
        ("huge units", Self::Scaled(1e19)),
    ];

    /// Changes the queries and the rows alike.
    pub fn apply(self, queries: &mut [f32], rows: &mut [f32], dim: usize) {
        let mean_square = rows.iter().map(|&x| f64::from(x).powi(2)).sum::<f64>() / rows.len() as f64;
        let all = queries.chunks_exact_mut(dim).chain(rows.chunks_exact_mut(dim));
        for (number, row) in all.enumerate() {
            let draw = uniform(number, 11);
            for (column, x) in row.iter_mut().enumerate() {
                *x = match self {
                    Self::Offset(times) => *x + times * mean_square.sqrt() as f32,
                    Self::Timestamps(ticks) if column == 0 => {
                        ((FIRST_SECOND + draw * YEAR_SECONDS) * ticks) as f32
                    }
                    Self::Amounts if column == 0 => GREATEST_AMOUNT.powf(draw) as f32,
                    Self::OneHot => f32::from(column == (draw * dim as f64) as usize),
                    Self::Filled(fill) if uniform(number * dim + column, 12) < FILLED_SHARE => fill,
                    Self::Scaled(factor) => *x * factor,
                    _ => *x,
                };
            }
        }
    }
}
