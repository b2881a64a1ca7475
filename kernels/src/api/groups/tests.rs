//! Groups against their definition, by the tree and by the scan, on every level and on one and three threads.

use std::assert_matches;

use crate::internal::grouping::{Density, RowGroups};
use crate::internal::grouping::{approximate_groups, dense_groups, grouping};
use crate::types::grouping::NO_GROUP;
use crate::{
    Control, CpuLevel, DensePairs, DenseView, KernelError, Kernels, Metric, RecallTarget, ScoredPair,
    Threads, Threshold,
};

fn every_level() -> Vec<Kernels> {
    let on = |level| [1, 3].map(|threads| Kernels::at_level(level, Threads::from_count(threads)).unwrap());
    CpuLevel::available().into_iter().flat_map(on).collect()
}

fn view(values: &[f32], dim: usize) -> DenseView<'_> {
    DenseView::new(values, values.len() / dim, dim).unwrap()
}

/// From −1 to 1.
fn noise(at: usize) -> f32 {
    let mix = |bits: u64| (bits ^ bits >> 32).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    (mix(mix(mix(at as u64 + 1))) >> 40) as f32 / (1 << 23) as f32 - 1.0
}

/// A tight crowd, three looser ones and scattered rows take turns. They vary mostly in the first three columns.
fn crowds(rows: usize, dim: usize) -> Vec<f32> {
    let value = |at: usize| {
        let kind = at / dim % 6;
        let column = at % dim;
        let spread = [0.001, 0.1, 0.2, 0.4, 2.0, 2.0][kind] * if column < 3 { 1.0 } else { 0.01 };
        noise(1_000_000 + kind * dim + column) + spread * noise(at)
    };
    (0..rows * dim).map(value).collect()
}

/// Spreads the lowest core along the pairs until nothing changes.
fn by_definition(rows: usize, pairs: &[ScoredPair], density: &Density) -> RowGroups {
    let both_ways = || pairs.iter().flat_map(|p| [[p.left, p.right], [p.right, p.left]]);
    let mut sums = Vec::from_iter((0..rows as u32).map(|row| density.weight(row)));
    both_ways().for_each(|[row, partner]| sums[row as usize] += density.weight(partner));
    let is_core = Vec::from_iter(sums.iter().map(|&sum| sum >= density.least));

    let mut first_cores =
        Vec::from_iter((0..rows).map(|row| if is_core[row] { row as u32 } else { NO_GROUP }));
    let mut has_changed = true;
    while std::mem::take(&mut has_changed) {
        for [row, partner] in both_ways().map(|pair| pair.map(|row| row as usize)) {
            if is_core[partner] && first_cores[partner] < first_cores[row] {
                first_cores[row] = first_cores[partner];
                has_changed = true;
            }
        }
    }
    RowGroups { first_cores, is_core }
}

fn densities(rows: usize) -> [Density; 5] {
    let weights = |least: f32| Vec::from_iter((0..rows).map(|row| f64::from(least + 1.0 + noise(row))));
    let weighted = |least| Density::of_weights(4, &weights(least)).unwrap();
    [Density::ANY, Density::of_rows(4), Density::of_rows(70), weighted(0.0), weighted(-0.7)]
}

/// Returns the groups for a density of four rows.
fn check(backends: &[Kernels], rows: DenseView<'_>, metric: Metric, threshold: &str) -> RowGroups {
    let threshold: Threshold = threshold.parse().unwrap();
    let pairs = Kernels::detect().unwrap().dense_join(DensePairs::of(rows), metric, threshold).unwrap().value;
    for (number, density) in densities(rows.rows()).iter().enumerate() {
        let expected = by_definition(rows.rows(), &pairs, density);
        for kernels in backends {
            let found = dense_groups(kernels, rows.into(), metric, threshold, density).unwrap().value;
            assert!(found == expected, "{kernels:?}, {} columns, {metric} {threshold}, {number}", rows.dim());
        }
    }
    by_definition(rows.rows(), &pairs, &Density::of_rows(4))
}

#[test]
fn crowds_borders_and_noise_follow_the_definition() {
    let backends = every_level();
    for (rows, dim, metric, threshold) in [
        (2_500, 2, Metric::L2, "0.06"),
        (2_500, 3, Metric::Cosine, "0.999"),
        (600, 24, Metric::L2, "0.15"),
        (600, 24, Metric::Cosine, "0.998"),
    ] {
        let groups = check(&backends, view(&crowds(rows, dim), dim), metric, threshold);
        let cores = (0..rows).filter(|&row| groups.is_core(row)).count();
        let grouped = (0..rows).filter_map(|row| groups.first_core(row)).count();
        assert!(0 < cores && cores < grouped && grouped < rows, "{cores} cores, {grouped} in groups");
    }
}

#[test]
fn a_high_tree_in_more_columns_follows_the_definition() {
    let values = Vec::from_iter((0..20_000 * 6).map(|at| noise(at).powi(3)));
    check(&[Kernels::detect().unwrap()], view(&values, 6), Metric::L2, "0.1");
}

#[test]
fn copies_zeros_and_pairs_on_the_threshold_follow_the_definition() {
    let backends = [Kernels::detect().unwrap(), Kernels::scalar().unwrap()];
    let mut values = Vec::from_iter((0..540 * 2).map(|at| (20.0 * noise(at).powi(3)).round()));
    values[100..120].fill(0.0);
    for threshold in ["-1", "0", "1", "0.99999999999999999999", "5"] {
        check(&backends, view(&values, 2), Metric::L2, threshold);
    }
    for threshold in ["0", "0.96", "1", "1.00000000000000000001"] {
        check(&backends, view(&values, 2), Metric::Cosine, threshold);
    }
    check(&backends, view(&values, 2), Metric::Dot, "300");
}

#[test]
fn extreme_magnitudes_follow_the_definition() {
    let backends = [Kernels::detect().unwrap()];
    for (scale, threshold) in
        [(1e-42, "1e-43"), (1e-21, "1e-22"), (1e20, "2e19"), (3e38, "3e37"), (3e38, "1e300")]
    {
        let values = Vec::from_iter((0..600 * 2).map(|at| scale * noise(at)));
        check(&backends, view(&values, 2), Metric::L2, threshold);
    }
    check(&backends, view(&[], 2), Metric::L2, "1");
    check(&backends, view(&[0.0; 1_200], 2), Metric::Cosine, "0.5");
}

#[test]
fn the_join_is_repeated_only_if_too_many_pairs_wait() {
    let kernels = Kernels::detect().unwrap();
    let values = crowds(600, 2);
    let pairs = DensePairs::of(view(&values, 2));
    let pairs = kernels.dense_join(pairs, Metric::L2, "0.1".parse().unwrap()).unwrap().value;

    for (density, expected_passes) in [(Density::of_rows(3), 1), (Density::of_rows(70), 3)] {
        let mut passes = 0;
        let Ok(groups) = grouping(&kernels, 600, &density).unwrap().run(|grouping, _| {
            passes += 1;
            pairs.rchunks(10).for_each(|pairs| grouping.add(pairs));
            Ok::<_, !>(())
        });
        assert_eq!((passes, groups), (expected_passes, by_definition(600, &pairs, &density)));
    }
}

#[test]
fn with_a_recall_the_groups_are_those_of_the_approximate_pairs() {
    let kernels = Kernels::detect().unwrap();
    let values = Vec::from_iter((0..3_000 * 12).map(noise));
    let rows = view(&values, 12);
    let threshold = "1.3".parse().unwrap();
    let target = RecallTarget::new(0.6).unwrap().even_if_small();
    let pairs = kernels.approximate_join(DensePairs::of(rows), Metric::L2, threshold, target).unwrap().value;
    assert!(pairs.exact.is_none() && pairs.recall < 1.0);

    for density in densities(3_000) {
        let groups =
            approximate_groups(&kernels, rows.into(), Metric::L2, threshold, &density, target).unwrap();
        assert!(groups.value.found == by_definition(3_000, &pairs.found, &density));
        assert_eq!(groups.value.recall, pairs.recall);
    }
}

#[test]
fn a_call_completes_its_progress_and_can_be_cancelled() {
    for dim in [2, 24] {
        let values = crowds(600, dim);
        let control = Control::new();
        let kernels = Kernels::detect().unwrap().with_control(&control);
        let group = |density| {
            dense_groups(&kernels, view(&values, dim).into(), Metric::L2, "0.1".parse().unwrap(), density)
        };

        let too_few = Density::of_weights(1, &[1.0]).unwrap();
        assert_matches!(group(&too_few), Err(KernelError::LengthMismatch { what: "weights", .. }));
        let density = Density::of_rows(70);
        group(&density).unwrap();
        assert_eq!(control.fraction(), 1.0);
        control.cancel();
        assert_eq!(group(&density).unwrap_err(), KernelError::Cancelled);
    }
}
