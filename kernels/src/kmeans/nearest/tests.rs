//! Tests that all filters, and the one for single rows, give the labels of the scalar search.

use super::single::Lookup;
use super::*;
use crate::coding::tests::samples::{KINDS, Kind, sample, view};
use crate::kmeans::reference::quantize::quantize;
use crate::types::Codebook;

/// Returns the least share of the rows that a single lookup decided.
fn check(centroids: &[f32], rows: &[f32], dim: usize) -> f64 {
    let rows = view(rows, dim);
    let mut decided = usize::MAX;
    for metric in [Metric::L2, Metric::Dot, Metric::Cosine] {
        let book = Codebook::new(metric, centroids.len() / dim, dim, centroids.to_vec()).unwrap();
        let expected: Vec<u32> =
            quantize(&book, rows, Cancellation::NONE).iter().map(|near| near.unwrap().row).collect();
        for level in Level::all() {
            let case = format!("{}, {metric}, {} × {dim}", level.cpu_level(), book.len());
            assert_eq!(labels(level, metric, book.view(), rows, Cancellation::NONE), expected, "{case}");
            check_blocked(&PreparedCentroids::new(level, metric, book.view(), rows), rows, &expected, &case);
            let lookup = Lookup::new(level, &book).unwrap();
            let found =
                rows.iter().zip(&expected).filter_map(|(x, &expected)| Some((lookup.nearest(x)?, expected)));
            decided =
                decided.min(found.inspect(|(found, expected)| assert_eq!(found, expected, "{case}")).count());
        }
    }
    decided as f64 / rows.rows() as f64
}

/// Runs the blocked filter, however few the centroids: without hints, with right ones and with arbitrary ones.
/// Returns how many labels it left undecided.
fn check_blocked(
    nearest: &PreparedCentroids<'_>,
    rows: DenseView<'_>,
    expected: &[u32],
    case: &str,
) -> usize {
    let mut panels =
        Panels::new(nearest.level, &nearest.frame, view(&nearest.targets, rows.dim()), Cancellation::NONE);
    panels.add_tiles(nearest.level);
    let arbitrary = Vec::from_iter((0..nearest.centroids.rows() as u32).rev().cycle().take(rows.rows()));

    let mut undecided = 0;
    for hints in [None, Some(expected), Some(&arbitrary)] {
        let mut out = vec![0; rows.rows()];
        blocked::label(nearest, &panels, rows, hints, &mut out);
        for (row, (&got, &expected)) in out.iter().zip(expected).enumerate() {
            assert!(got == expected || got == UNDECIDED, "{case}, row {row}: {got} for {expected}");
            undecided += usize::from(got == UNDECIDED);
        }
    }
    undecided
}

#[test]
fn a_full_shortlist_is_refined_unless_most_centroids_enter_it() {
    const DIM: usize = 70;
    const K: usize = 1_101;

    let values = sample(Kind::Uniform, K, DIM);
    for (period, undecided) in [(20, 0), (2, 3)] {
        // Copies of the first centroid tie for the first row.
        let mut centroids = values.clone();
        for id in (0..K).step_by(period) {
            centroids.copy_within(..DIM, id * DIM);
        }

        let rows = view(&values[..2 * DIM], DIM);
        for level in Level::all() {
            let nearest = PreparedCentroids::new(level, Metric::L2, view(&centroids, DIM), rows);
            assert_eq!(check_blocked(&nearest, rows, &[0, 1], "copies"), undecided);
            assert_eq!(nearest.labels(rows.into(), Cancellation::NONE), [0, 1]);
        }
    }
}

#[test]
fn every_kind_of_rows_gets_the_scalar_labels() {
    for kind in KINDS {
        for (k, dim) in [(1, 1), (5, 2), (70, 3), (17, 13), (16, 64), (1, 65), (35, 65), (70, 131)] {
            let values = sample(kind, k + 37, dim);
            check(&values[..k * dim], &values[(k - 1) * dim..], dim);
        }
    }
}

#[test]
fn rows_halfway_between_two_centroids_are_decided_exactly() {
    for (kind, dim) in
        [Kind::Uniform, Kind::Apart].into_iter().flat_map(|kind| [2, 7, 40, 100].map(|dim| (kind, dim)))
    {
        // With equal norms, the middle is a near tie by every metric.
        let centroids = directions(view(&sample(kind, 18, dim), dim));
        let pairs = centroids.chunks(dim).flat_map(|a| centroids.chunks(dim).map(move |b| a.iter().zip(b)));
        check(&centroids, &Vec::from_iter(pairs.flatten().map(|(a, b)| (a + b) / 2.0)), dim);
    }
}

#[test]
fn products_that_cancel_are_decided_exactly() {
    for dim in [8, 80] {
        let centroids: Vec<f32> = sample(Kind::Uniform, 12, dim).iter().map(|x| 1.0 + x * 1e-6).collect();
        let rows: Vec<f32> = sample(Kind::Uniform, 100, dim / 2).iter().flat_map(|&x| [x, -x]).collect();
        check(&centroids, &rows, dim);
    }
}

#[test]
fn the_bits_that_a_key_gives_up_decide_nothing() {
    // The keys of the first and the last centroid differ only in those bits, which would favour the last.
    let mut centroids = [0.5; 16];
    for step in 0..64 {
        (centroids[0], centroids[15]) =
            (1.0 + (step + 1) as f32 * f32::EPSILON, 1.0 + step as f32 * f32::EPSILON);
        check(&centroids, &[1.0, -1.0, 1.5], 1);
    }
}

#[test]
fn rows_far_outside_the_frame_get_the_scalar_labels() {
    for dim in [3, 70] {
        let mut rows = sample(Kind::Uniform, 400, dim);
        for (row, factor) in (1..)
            .step_by(2)
            .zip((15..30).chain(45..60).map(|power| 2f32.powi(power)).chain([1e33, f32::MAX, 1e-44]))
        {
            rows[row * dim..][..dim].iter_mut().for_each(|x| *x *= factor);
        }
        check(&sample(Kind::Uniform, 5, dim), &rows, dim);
        check(&sample(Kind::Uniform, 35, dim), &rows, dim);
    }
}

#[test]
fn ordinary_rows_need_no_search_even_beside_a_distant_centroid() {
    for dim in [8, 128] {
        let rows = sample(Kind::Uniform, 300, dim);
        let mut centroids = rows[..64 * dim].to_vec();
        assert!(check(&centroids, &rows, dim) > 0.95);
        centroids[0] = 1e6;
        for level in Level::all() {
            let rows = view(&rows, dim);
            let mut out = [0; 300];
            let nearest = PreparedCentroids::new(level, Metric::L2, view(&centroids, dim), rows);
            match nearest.filter.as_ref().unwrap() {
                CentroidFilter::Narrow(filter) => narrow::label(&nearest, filter, rows, &mut out),
                CentroidFilter::Wide(panels) => wide::label(&nearest, panels, rows, &mut out),
            }
            assert!(!out.contains(&UNDECIDED));
        }
    }
}
