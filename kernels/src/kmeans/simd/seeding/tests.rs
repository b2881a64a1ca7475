//! Tests the bounds of seeding step by step, against chains and distances of all rows.

use super::*;
use crate::coding::tests::samples::{KINDS, Kind, real_square, sample};
use crate::kmeans::simd::tests::{at_every_level, uneven_weights};

fn chain(rows: &SimdPoints<'_>, x: &[f32], c: &[f32]) -> f32 {
    let differences = x.iter().zip(c).map(|(&x, &c)| rows.points.scaled(x) - rows.points.scaled(c));
    differences.fold(0.0, |sum, difference| difference.mul_add(difference, sum))
}

/// Takes the first rows as seeds. Returns the sum of the bounds on their gains over the sum of those gains.
fn check_steps(rows: &SimdPoints<'_>) -> f64 {
    let mut search = FilteredSeeder::new(rows, 20);
    let view = rows.points.view().direct().unwrap();
    let mut bounds = 0.0;
    let mut gains = 0.0;
    search.choose(&[0], 0);
    for (id, seed) in view.iter().enumerate().take(20).skip(1) {
        let old = search.squares.clone();
        let new: Vec<f32> = view.iter().zip(&old).map(|(x, old)| old.min(chain(rows, x, seed))).collect();
        let gain = |row: usize| rows.points.weight(row) * (f64::from(old[row]) - f64::from(new[row]));
        let gain = (0..new.len()).map(gain).sum::<f64>();
        let bound = search.bound_gains(&[seed])[0].1;
        assert!(gain <= bound, "seed {id} gains {gain}, not {bound}");
        (bounds, gains) = (bounds + bound, gains + gain);
        search.choose(&[id], id as u32);
        assert_eq!(search.squares[..new.len()], new);
        for (x, &label) in view.iter().zip(&search.labels).filter(|row| *row.1 != UNDECIDED) {
            let to = |id: usize| real_square(1.0, x, view.row(id));
            assert!((0..=id).all(|other| to(label as usize) <= to(other)), "seed {id}");
        }
    }
    bounds / gains
}

#[test]
fn gains_are_bounded_and_labels_are_right_after_every_step() {
    let weights = uneven_weights(150);
    for (kind, dim) in KINDS.into_iter().flat_map(|kind| [2, 11, 30].map(|dim| (kind, dim))) {
        let values = sample(kind, 150, dim);
        at_every_level(&values, dim, Some(&weights)).for_each(|rows| _ = check_steps(&rows));
        for rows in at_every_level(&values, dim, None) {
            let looseness = check_steps(&rows);
            assert!(looseness < 1.2 || !matches!(kind, Kind::Uniform), "{looseness}");
        }
    }
}

#[test]
fn boxes_that_fit_their_rows_tightly_hide_none() {
    let mut values = [1.0f32.next_up(); 200];
    values[..2].copy_from_slice(&[0.0, 2.0]);
    at_every_level(&values, 1, None).for_each(|rows| assert!(check_steps(&rows) < 1.001));
}

#[test]
fn a_greater_gain_that_the_sums_of_the_reference_cannot_see_does_not_win() {
    // Beside the last row's D², both candidates leave the same f64 sum, so the first one wins.
    for rows in at_every_level(&[0.0, 1.0, -2.0, 1e12], 1, None) {
        let mut search = FilteredSeeder::new(&rows, 2);
        search.choose(&[0], 0);
        assert_eq!(search.choose(&[1, 2], 1), 1);
    }
}
