//! Weights that keep a long column, such as a description, from drowning the first one, which names the row.
//!
//! A column's *mass* is the sum of its squared TF-IDF weights, and so its part in the cosines.

use std::io;

use tensor_kernels::{Control, Threads};

use super::counter::Counter;
use super::fit::Fit;
use super::rounds::Cells;
use super::{MIN_WEIGHT, TermOptions, Terms};

/// The rows whose terms are weighed for this.
const SAMPLE_ROWS: usize = 1 << 10;
/// And about the most bytes.
const SAMPLE_BYTES: usize = 1 << 20;
/// A long column's cells have more characters on average. An address has fewer, and helps to identify its row.
const LONG_CELL_CHARS: usize = 100;
/// It also has at least so many times the mass of the first column.
const DROWNING_RATIO: f64 = 4.0;
/// It is scaled to this share of that mass.
const SCALED_RATIO: f64 = 0.25;

/// The weights of `width` columns if the user has given none. `None` if no column is long, so that all weigh 1.
///
/// `cells` gives the cells of each of the `rows`, which are those of all tables that are compared. A narrower table's
/// last cells are empty.
pub fn default_weights<'a>(
    width: usize,
    rows: usize,
    cells: impl Fn(usize) -> Vec<&'a str>,
    options: &TermOptions,
) -> io::Result<Option<Vec<f32>>> {
    if width < 2 || rows == 0 || options.terms == Terms::Items {
        return Ok(None);
    }

    let sample = sample(rows, |row| {
        let mut cells = cells(row);
        cells.resize(width, "");
        cells
    });
    let has_long_cells = |column: usize| {
        let filled = sample.iter().skip(column).step_by(width).filter(|cell| !cell.is_empty());
        filled.clone().map(|cell| cell.chars().count()).sum::<usize>() > LONG_CELL_CHARS * filled.count()
    };
    if !(1..width).any(has_long_cells) {
        return Ok(None);
    }

    let masses = masses(&sample, width, options)?;
    let first = masses[0];
    let is_long =
        |column: usize| first > 0.0 && masses[column] >= DROWNING_RATIO * first && has_long_cells(column);
    let weight = |column: usize| {
        if is_long(column) { two_digits((SCALED_RATIO * first / masses[column]).sqrt()) } else { 1.0 }
    };
    Ok((1..width).any(is_long).then(|| (0..width).map(weight).collect()))
}

/// The cells of evenly spaced rows. Those without a first cell are left out, since no weight would help them.
fn sample<'a>(rows: usize, cells: impl Fn(usize) -> Vec<&'a str>) -> Vec<&'a str> {
    let spaced = |count: usize| {
        let sampled = (0..rows).step_by(rows.div_ceil(count)).map(&cells);
        Vec::from_iter(sampled.filter(|row| row.first().is_some_and(|cell| !cell.is_empty())).flatten())
    };
    let bytes: usize = spaced(SAMPLE_ROWS).iter().map(|cell| cell.len()).sum();
    spaced((SAMPLE_ROWS.min(rows) * SAMPLE_BYTES / bytes.max(SAMPLE_BYTES)).max(1))
}

fn masses(cells: &[&str], width: usize, options: &TermOptions) -> io::Result<Vec<f64>> {
    let options =
        TermOptions { weights: vec![1.0; width], threads: Threads::from_count(1), ..options.clone() };
    let fit = Fit::checked(vec![Cells::new(cells)], &options, &Control::new())?;
    let idf = fit.idf.as_deref().unwrap_or_default();

    let mass = |column: usize| {
        let mut counter = Counter::new(&fit.analyzer, cells);
        cells.chunks(width).for_each(|row| counter.add_row(&row[column..=column]));
        counter.counts.sum_of_squares(idf)
    };
    Ok((0..width).map(mass).collect())
}

/// A weight that is short enough to be shown and typed.
fn two_digits(weight: f64) -> f32 {
    format!("{weight:.1e}").parse().unwrap_or(weight as f32).max(MIN_WEIGHT)
}
