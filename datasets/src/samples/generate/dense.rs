//! Dense rows from the distributions that are hard for an int8 filter or for f32 arithmetic.

use tensor_kernels::{AlignedBuf, DenseRows};

use super::random::Random;
use super::{GenerateError, check};

/// How [`dense_rows`] draws its values. Columns that a variant does not mention are standard normal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Distribution {
    /// Standard normal.
    Gaussian,
    /// A shared mean vector with twice the norm of the noise. Two rows have a cosine near 0.8, as the
    /// embeddings of many text models do.
    CommonMean,
    /// The first three columns have standard deviations 30, 45 and 60, like the hidden states of a transformer.
    OutlierColumns,
    /// Standard normal plus 100.
    Offset,
    /// The first two columns are latitude and longitude in degrees, within a few kilometres of one point.
    City,
    /// The first column is a Unix time in seconds, uniform over one year.
    UnixTime,
    /// A tenth of the rows are one and the same row plus noise of standard deviation 10⁻⁴. Their cosines with
    /// each other differ by less than f32 can resolve.
    NearCopies,
}

/// `rows × dim` values from `distribution`.
///
/// # Errors
/// `dim` is 0, or `rows × dim` exceeds 2³².
pub fn dense_rows(
    distribution: Distribution,
    rows: usize,
    dim: usize,
    seed: u64,
) -> Result<DenseRows, GenerateError> {
    let most = (1u64 << 32) as f64;
    check("dim", dim as f64, 1.0, most)?;
    check("rows × dim", rows as f64 * dim as f64, 0.0, most)?;
    let mut random = Random::new(seed);
    let shared: Vec<f64> = (0..dim).map(|_| random.normal()).collect();
    let mut values = AlignedBuf::<f32>::zeroed(rows * dim);
    for row in values.chunks_exact_mut(dim) {
        let is_copy = distribution == Distribution::NearCopies && random.chance(0.1);
        for (column, value) in row.iter_mut().enumerate() {
            let noise = random.normal();
            *value = match (distribution, column) {
                (Distribution::CommonMean, _) => 2.0 * shared[column] + noise,
                (Distribution::OutlierColumns, 0..3) => (30.0 + 15.0 * column as f64) * noise,
                (Distribution::Offset, _) => 100.0 + noise,
                (Distribution::City, 0) => 48.86 + 0.03 * noise,
                (Distribution::City, 1) => 2.35 + 0.05 * noise,
                (Distribution::UnixTime, 0) => 1.7e9 + 365.0 * 86_400.0 * random.unit(),
                _ if is_copy => shared[column] + 1e-4 * noise,
                _ => noise,
            } as f32;
        }
    }
    Ok(DenseRows::new(values, rows, dim)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Mean and standard deviation of one column.
    fn moments(distribution: Distribution, column: usize) -> (f64, f64) {
        let rows = dense_rows(distribution, 2_000, 4, 1).unwrap();
        let values: Vec<f64> = rows.view().iter().map(|row| f64::from(row[column])).collect();
        let mean = values.iter().sum::<f64>() / 2e3;
        (mean, (values.iter().map(|value| (value - mean).powi(2)).sum::<f64>() / 2e3).sqrt())
    }

    fn cosine(a: &[f32], b: &[f32]) -> f64 {
        let dot = |a: &[f32], b: &[f32]| -> f64 {
            a.iter().zip(b).map(|(&x, &y)| f64::from(x) * f64::from(y)).sum()
        };
        dot(a, b) / (dot(a, a) * dot(b, b)).sqrt()
    }

    #[test]
    fn columns_have_their_documented_moments() {
        let year = 365.0 * 86_400.0;
        for (distribution, column, mean, deviation) in [
            (Distribution::Gaussian, 0, 0.0, 1.0),
            (Distribution::OutlierColumns, 0, 0.0, 30.0),
            (Distribution::OutlierColumns, 2, 0.0, 60.0),
            (Distribution::OutlierColumns, 3, 0.0, 1.0),
            (Distribution::Offset, 3, 100.0, 1.0),
            (Distribution::City, 0, 48.86, 0.03),
            (Distribution::City, 1, 2.35, 0.05),
            (Distribution::UnixTime, 0, 1.7e9 + year / 2.0, year / 12f64.sqrt()),
            (Distribution::UnixTime, 1, 0.0, 1.0),
        ] {
            let got = moments(distribution, column);
            let close = (got.0 - mean).abs() < 0.1 * deviation && (got.1 / deviation - 1.0).abs() < 0.1;
            assert!(close, "{distribution:?}, column {column}: {got:?}");
        }
    }

    #[test]
    fn a_common_mean_gives_cosines_near_four_fifths() {
        let rows = dense_rows(Distribution::CommonMean, 2, 2_000, 1).unwrap();
        let got = cosine(rows.view().row(0), rows.view().row(1));
        assert!((got - 0.8).abs() < 0.04, "{got}");
    }

    #[test]
    fn a_tenth_of_the_rows_are_near_copies_but_not_equal() {
        let rows = dense_rows(Distribution::NearCopies, 500, 16, 1).unwrap();
        let view = rows.view();
        let copies = |a: &[f32]| view.iter().filter(|&b| a != b && cosine(a, b) > 1.0 - 1e-7).count();
        let most = view.iter().map(copies).max().unwrap();
        assert!((30..70).contains(&most), "{most}");
    }

    #[test]
    fn the_seed_decides_and_impossible_shapes_are_refused() {
        let rows = |seed| dense_rows(Distribution::Gaussian, 3, 4, seed).unwrap();
        assert!(rows(1) == rows(1) && rows(1) != rows(2));
        assert!(dense_rows(Distribution::Gaussian, 1, 0, 1).is_err());
        assert!(dense_rows(Distribution::Gaussian, usize::MAX, 2, 1).is_err());
    }
}
