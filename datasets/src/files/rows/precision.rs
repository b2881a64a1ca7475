//! Measures what rounding to f32 costs some rows of f64.
//!
//! All that is measured depends on the values alone, so the commands and Python treat one table alike.

use std::fmt;

use super::wide::WideView;

/// Rows with at least this many components are taken for embeddings, unless their values say otherwise.
pub const EMBEDDING_COLUMNS: usize = 64;
/// So many rows show whether a table holds embeddings.
pub const HEAD_ROWS: usize = 64;
/// Rounding matters if it can change a distance by more than this share of it.
pub(crate) const TOLERANCE: f64 = 1e-3;
/// An error above this share of the rows' spread is large. Rows around the origin stay near 2^-25.
const COARSE_SHARE: f64 = 1.0 / (1 << 20) as f64;
/// From here on, the steps of f32 are 0.004 or more. Coordinates and times lie beyond it, and embeddings do not.
const LARGE: f64 = (1 << 15) as f64;
/// Up to here, f32 holds every integer.
const EXACT_INTEGERS: f64 = (1 << 24) as f64;
/// About so many values are measured side by side.
const STRIPE_VALUES: usize = 128;
/// The rows whose neighbours are looked for.
const SAMPLE_ROWS: usize = 64;
/// A table is coarse if this share of its rows has a neighbour for which rounding matters.
const CROWDED_SHARE: f64 = 1.0 / 16.0;
/// Its rows cannot be kept as f32 from this share on.
const TYPICAL_SHARE: f64 = 0.5;

/// What rounding costs a table.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Precision {
    /// Rounding moves no row farther than this.
    pub(crate) error: f64,
    /// Whether the values are large, or far from 0 for their spread.
    pub(crate) has_offset: bool,
    /// The share of the distinct rows that have a neighbour for which rounding matters, in a sample.
    crowded_share: f64,
}

impl Precision {
    pub(crate) fn of(given: &[f64], dim: usize) -> Self {
        let columns = Columns::of(given, dim);
        let error = columns.error();
        if error == 0.0 {
            return Self::default();
        }
        Self { error, has_offset: columns.have_offset(), crowded_share: crowded_share(given, dim, error) }
    }

    pub(crate) const fn is_coarse(self) -> bool {
        self.has_offset || self.crowded_share >= CROWDED_SHARE
    }
}

/// Whether rounding is harmless for a table that begins with these rows, as long as no later value is large.
#[must_use]
pub fn are_embeddings(head: &[f64], dim: usize) -> bool {
    dim >= EMBEDDING_COLUMNS && {
        let columns = Columns::of(head, dim);
        columns.spread() > 0.0 && !columns.have_offset()
    }
}

/// Whether a value is too large for a component of an embedding.
#[must_use]
pub fn is_large(value: f64) -> bool {
    value.abs() >= LARGE
}

fn rounding_error(value: f64) -> f64 {
    (f64::from(value as f32) - value).abs()
}

/// Whether a value is an f32, or what one is printed as. A text file that was written from f32 has no other digits to lose.
fn is_printed_f32(value: f64) -> bool {
    rounding_error(value) == 0.0 || (value as f32).to_string().parse() == Ok(value)
}

/// How far rounding moves a row.
fn row_error(row: &[f64]) -> f64 {
    row.iter().map(|&value| rounding_error(value)).map(|error| error * error).sum::<f64>().sqrt()
}

/// The range and the largest rounding error of each column.
struct Columns {
    low: Vec<f64>,
    high: Vec<f64>,
    errors: Vec<f64>,
}

impl Columns {
    fn of(given: &[f64], dim: usize) -> Self {
        // Comparisons, unlike `f64::max`, are vectorised.
        let max = |a: f64, b: f64| if b > a { b } else { a };
        let min = |a: f64, b: f64| if b < a { b } else { a };

        // Short rows are taken several at a time, which fills the vectors.
        let width = dim * (STRIPE_VALUES.min(given.len()) / dim.max(1)).max(1);
        let mut low = vec![f64::MAX; width];
        let mut high = vec![f64::MIN; width];
        let mut errors = vec![0.0; width];
        for rows in given.chunks(width.max(1)) {
            for (((low, high), error), &value) in low.iter_mut().zip(&mut high).zip(&mut errors).zip(rows) {
                *low = min(*low, value);
                *high = max(*high, value);
                *error = max(*error, rounding_error(value));
            }
        }

        for at in dim..width {
            low[at % dim] = min(low[at % dim], low[at]);
            high[at % dim] = max(high[at % dim], high[at]);
            errors[at % dim] = max(errors[at % dim], errors[at]);
        }
        [&mut low, &mut high, &mut errors].into_iter().for_each(|all| all.truncate(dim));
        Self { low, high, errors }
    }

    fn error(&self) -> f64 {
        self.errors.iter().map(|error| error * error).sum::<f64>().sqrt()
    }

    /// The diagonal of the box around the rows.
    fn spread(&self) -> f64 {
        distance(&self.low, &self.high)
    }

    fn have_offset(&self) -> bool {
        let is_large =
            |at: usize| self.errors[at] > 0.0 && (is_large(self.low[at]) || is_large(self.high[at]));
        let spread = self.spread();
        (0..self.errors.len()).any(is_large) || (spread > 0.0 && self.error() > spread * COARSE_SHARE)
    }
}

/// The Euclidean distance. It sums in ascending dimension, as the kernels do.
pub(crate) fn distance(left: &[f64], right: &[f64]) -> f64 {
    left.iter().zip(right).fold(0.0, |sum, (a, b)| sum + (a - b) * (a - b)).sqrt()
}

/// Rows that are closer than this differ only by the noise of computing in f64, as 0.1 + 0.2 and 0.3 do.
fn noise(error: f64) -> f64 {
    error * COARSE_SHARE
}

/// See [`Precision::crowded_share`]. One pass finds the neighbours, because few rows are near the sample in one column.
fn crowded_share(given: &[f64], dim: usize, error: f64) -> f64 {
    const BUCKETS: usize = 1 << 14;

    let rows = given.chunks_exact(dim);
    if rows.len() < 2 {
        return 0.0;
    }
    let reach = error / TOLERANCE;
    let mut sample = Vec::from_iter(rows.clone().step_by(rows.len().div_ceil(SAMPLE_ROWS)));
    let key = most_varied_column(&sample, reach);
    sample.sort_by(|a, b| {
        a[key].total_cmp(&b[key]).then(a.partial_cmp(b).unwrap_or(std::cmp::Ordering::Equal))
    });
    sample.dedup();

    let low = sample[0][key] - reach;
    let scale = BUCKETS as f64 / (sample[sample.len() - 1][key] + reach - low);
    let bucket = |value: f64| (((value - low) * scale) as usize).min(BUCKETS - 1);
    let mut is_near_sample = vec![false; BUCKETS];
    for row in &sample {
        is_near_sample[bucket(row[key] - reach)..=bucket(row[key] + reach)].fill(true);
    }

    let count = sample.len();
    let is_close = |a: &[f64], b: &[f64]| {
        // The error of a far larger row, as in a column of populations, does not concern these two.
        a.iter().zip(b).all(|(a, b)| (a - b).abs() <= reach)
            && (noise(error)..reach.min((row_error(a) + row_error(b)) / TOLERANCE)).contains(&distance(a, b))
    };
    for row in rows.filter(|row| is_near_sample[bucket(row[key])]) {
        let first = sample.partition_point(|other| other[key] < row[key] - reach);
        let end = sample.partition_point(|other| other[key] <= row[key] + reach);
        sample.extract_if(first..end, |other| is_close(row, other)).for_each(drop);
    }
    (count - sample.len()) as f64 / count as f64
}

/// The column in which the most rows lie over `reach` apart.
fn most_varied_column(sample: &[&[f64]], reach: f64) -> usize {
    let gaps = |&column: &usize| {
        let mut values = Vec::from_iter(sample.iter().map(|row| row[column]));
        values.sort_by(f64::total_cmp);
        values.windows(2).filter(|pair| pair[1] - pair[0] > reach).count()
    };
    (0..sample[0].len().min(EMBEDDING_COLUMNS)).max_by_key(gaps).unwrap_or(0)
}

/// Why some rows cannot be kept as f32.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Loss {
    /// The column that suffers most.
    pub column: usize,
    /// The largest change of one of its values.
    pub error: f64,
}

impl Loss {
    /// Finds two different values of 2^24 or more in one column that round to the same f32.
    pub fn of_entries(entries: impl IntoIterator<Item = (usize, f64)>) -> Option<Self> {
        let mut large =
            Vec::from_iter(entries.into_iter().filter(|(_, value)| value.abs() >= EXACT_INTEGERS));
        large.sort_unstable_by(|a, b| a.0.cmp(&b.0).then(a.1.total_cmp(&b.1)));
        large.array_windows().find_map(|&[(column, a), (other, b)]| {
            let error = rounding_error(a).max(rounding_error(b));
            (column == other && b - a > noise(error) && a as f32 == b as f32)
                .then_some(Self { column, error })
        })
    }
}

impl fmt::Display for Loss {
    /// Follows the name of the column.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let error =
            if self.error >= 1.0 { format!("{:.0}", self.error) } else { format!("{:.1e}", self.error) };
        write!(
            f,
            "float32 would change its values by up to {error}, which confuses close rows; subtract an offset from the \
             column, or leave it out"
        )
    }
}

impl WideView<'_> {
    /// Why the rounded rows cannot stand for the given ones, as they must in an index or in a file of f32.
    ///
    /// That is so if rounding changes the distance to a typical row's neighbour by over a thousandth, or merges rows or
    /// large values.
    #[must_use]
    pub fn loss(self) -> Option<Loss> {
        if !self.is_coarse() || self.given().iter().copied().all(is_printed_f32) {
            return None;
        }
        let given = self.given();
        let dim = self.rounded().dim();
        if self.precision.crowded_share < TYPICAL_SHARE && !self.changes_lone_integer() && !self.merges_rows()
        {
            return Loss::of_entries(given.chunks_exact(dim).flat_map(|row| row.iter().copied().enumerate()));
        }

        let errors = Columns::of(given, dim).errors.into_iter().enumerate();
        errors.max_by(|a, b| a.1.total_cmp(&b.1)).map(|(column, error)| Loss { column, error })
    }

    /// A single row has no neighbour to tell which digits count, but those of a time or a key all do.
    fn changes_lone_integer(self) -> bool {
        const EXACT_IN_F64: f64 = (1_u64 << 53) as f64;
        let is_changed = |&value: &f64| value.abs() <= EXACT_IN_F64 && rounding_error(value) >= 1.0;
        self.rounded().rows() == 1 && self.given().iter().any(is_changed)
    }

    fn merges_rows(self) -> bool {
        let rounded = self.rounded();
        let mut order = Vec::from_iter(0..rounded.rows());
        order.sort_by(|&a, &b| {
            rounded.row(a).partial_cmp(rounded.row(b)).unwrap_or(std::cmp::Ordering::Equal)
        });
        order.array_windows().any(|&[a, b]| {
            rounded.row(a) == rounded.row(b)
                && distance(self.row(a), self.row(b)) > noise(self.precision.error)
        })
    }
}
