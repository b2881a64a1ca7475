//! The bound against the worst device that it allows, which is simulated here.

use half::f16;
use proptest::prelude::*;

use super::*;
use crate::dense::reference::search::search;
use crate::gpu::level::host_level;
use crate::types::{Cancellation, DenseView, SearchSpec};

/// An addition that truncates.
fn add_towards_zero(sum: f32, term: f64) -> f32 {
    let exact = f64::from(sum) + term;
    let nearest = exact as f32;
    if f64::from(nearest).abs() > exact.abs() { f32::from_bits(nearest.to_bits() - 1) } else { nearest }
}

/// The least and the greatest key that a device with truncating sums finds for a query and a partner.
fn bounds(space: &Space, rows: SearchRows<'_>, query: usize, partner: usize) -> Option<[f64; 2]> {
    let pack = |row, role| {
        let mut packer = Packer::new(space, rows, role);
        let packed = packer.pack(row, 0, &mut vec![0; space.blocks() * BLOCK * BLOCK]);
        (packed, Vec::from_iter(packer.halves.iter().map(|&bits| f16::from_bits(bits).to_f64())))
    };
    let (query, left) = pack(query, Role::Query);
    let (partner, right) = pack(partner, Role::Partner);
    if query.is_outlier() || partner.is_outlier() {
        return None;
    }

    let product = left.iter().zip(&right).map(|(a, b)| a * b).fold(0.0, add_towards_zero);
    let upper = add_towards_zero(product, partner.terms.offset.into());
    let lower = upper - partner.terms.width - query.terms.width;
    Some([lower, upper].map(|value| space.key(query, value.into())))
}

/// How far the square of a row of equal components is from the middle of its bounds, as a share of what they allow.
fn share_of_bound(level: Level, component: f32, dim: usize) -> f64 {
    let length = f64::from(component) * (dim as f64).sqrt();
    let centre = wide::vector(dim);
    let space = Space {
        level,
        metric: Metric::Dot,
        dim,
        centre,
        centre_square: 0.0,
        unit: 1.0,
        typical_length: length,
    };

    let values = vec![component; dim];
    let [least, most] = bounds(&space, DenseView::from_checked(&values, 1, dim).into(), 0, 0).unwrap();
    (length * length - least.midpoint(most)).abs() / ((most - least) / 2.0)
}

#[test]
fn rounding_errors_along_the_row_use_up_the_bound() {
    let Some(level) = host_level() else { return };
    let quarter_step = 1.0 / 4_096.0;
    for component in [1.0 + quarter_step, 1.0 + 3.0 * quarter_step] {
        let share = share_of_bound(level, component, 4);
        assert!((0.99..=1.0).contains(&share), "{share}");
    }
}

#[test]
fn sums_that_truncate_stay_within_it_too() {
    let Some(level) = host_level() else { return };
    // The rounding leaves nothing of its own term, and most additions lose 225/256 of their last place.
    let share = share_of_bound(level, 1.0 + 15.25 / 1_024.0, 4_000);
    assert!((0.4..=1.0).contains(&share), "{share}");
}

#[test]
fn components_that_are_too_small_for_float16_count_as_lost() {
    let Some(level) = host_level() else { return };
    assert!(share_of_bound(level, MIN_NORMAL.next_down(), 16) <= 1.0);
}

proptest! {
    #[test]
    fn every_exact_key_is_within_its_bounds(
        codes in prop::collection::vec(-1.0f32..1.0, 12 * 20),
        lengths in prop::collection::vec(prop::sample::select(&[1.0f32, 1.0, 1.0, 0.0, 1e-6, 900.0, 1e9][..]), 12),
        offset in prop::sample::select(&[0.0f32, 3.0, 1e4][..]),
        scale in prop::sample::select(&[1.0f32, 1e-25, 1e20][..]),
        metric in prop::sample::select(&[Metric::Dot, Metric::Cosine, Metric::L2][..]),
    ) {
        let Some(level) = host_level() else { return Ok(()) };
        let values = Vec::from_iter((0..).zip(&codes).map(|(at, x)| (x + offset) * lengths[at / 20] * scale));
        let rows = DenseView::from_checked(&values, 12, 20).into();
        let space = Space::new(level, metric, rows);

        let (all, _) = search(rows, rows, SearchSpec::new(metric, Some(12), None), Cancellation::NONE);
        for (query, found) in all.iter().enumerate() {
            for near in found {
                let Some([least, most]) = bounds(&space, rows, query, near.row as usize) else { continue };
                let key = key_of(metric, near.score);
                prop_assert!(least - tolerance(least) <= key && key <= most + tolerance(most), "{least} {key} {most}");
            }
        }
    }
}
