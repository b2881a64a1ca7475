//! On awkward tables, the inertia is at most 5 % above that of the default method.

use tensor_kernels::clustering::LloydReason;
use tensor_kernels::{KMeansFitOptions, Metric};

use super::{DIM, attempt, fit, kernels, options, own_labels};
use crate::approximate::tables::{Kind, Table, noise};

const ROWS: usize = 3_000;
const K: usize = 100;

/// Compares the two methods, and returns why Lloyd's ran instead, if it did.
fn compare(name: &str, table: &Table, options: &KMeansFitOptions<'_>) -> Option<LloydReason> {
    let default = kernels().kmeans_fit(table.view().into(), options).unwrap().value;
    let found = attempt(table.view(), options);
    let ratio = found.kmeans.inertia / default.inertia;
    assert!(found.kmeans.inertia <= 1.05 * default.inertia, "{name}: {ratio}");
    assert_eq!(found.lloyd.is_some(), found.kmeans == default, "{name}");
    found.lloyd
}

fn blobs(count: usize, radius: f32) -> Table {
    Table::from_fn(ROWS, DIM, |row, column| noise(ROWS + row % count, column) + radius * noise(row, column))
}

#[test]
fn every_kind_of_table() {
    for kind in Kind::ALL {
        let may_be_tight = matches!(kind, Kind::NearCopies(100) | Kind::OneLargeColumn);
        for metric in [Metric::L2, Metric::Cosine] {
            let name = format!("{kind:?} by {metric:?}");
            let reason = compare(&name, &kind.table(ROWS, DIM), &options(K, metric));
            assert!(may_be_tight || reason.is_none(), "{name}: {reason:?}");
        }
    }
}

#[test]
fn each_of_k_blobs_gets_one_centroid() {
    let found = attempt(blobs(K, 0.1).view(), &options(K, Metric::L2));
    assert_eq!(found.lloyd, None);

    let labels = found.kmeans.assignments;
    assert!(labels.chunks(K).all(|next| next == &labels[..K]));
    assert!((0..K as u32).all(|label| labels.contains(&label)));
}

#[test]
#[ignore = "slow tier"]
fn the_full_round_brings_stray_rows_back_to_thousands_of_blobs() {
    let k = 6_000;
    let rows = 8 * k;
    let table =
        Table::from_fn(rows, 64, |row, column| noise(rows + row % k, column) + 0.1 * noise(row, column));

    let variance = 0.1 * 0.1 / 3.0;
    let ideal = (rows - k) as f64 * 64.0 * variance;
    let ratio = fit(&kernels(), table.view(), &options(k, Metric::L2), own_labels()).inertia / ideal;
    assert!(ratio < 1.05, "{ratio}");
}

#[test]
fn blobs_that_bytes_cannot_resolve_go_to_lloyds_method() {
    let reasons = [0.2, 0.05, 0.03, 0.01, 1e-5]
        .map(|radius| compare(&radius.to_string(), &blobs(10, radius), &options(K, Metric::L2)));
    assert_eq!(reasons[0], None);
    assert_eq!(reasons[3..], [Some(LloydReason::TightClusters); 2]);
}

#[test]
fn outliers_get_centroids_of_their_own() {
    for (count, length) in [(1, 1e6), (K / 2, 30.0), (K - 10, 1e4), (K + 10, 30.0), (2 * K, 30.0)] {
        let table = Table::from_fn(ROWS, DIM, |row, column| {
            noise(row, column) * if row < count { length } else { 1.0 }
        });
        assert_eq!(compare(&format!("{count} outliers"), &table, &options(K, Metric::L2)), None);
    }
}

#[test]
fn a_crowd_of_copies_wastes_no_centroids() {
    let table = Table::from_fn(ROWS, DIM, |row, column| if row % 10 == 0 { noise(row, column) } else { 0.0 });
    assert_eq!(compare("a crowd", &table, &options(K, Metric::L2)), None);
}

#[test]
fn heavy_rows_do_not_flock_to_light_clusters() {
    let table = Kind::Noise.table(ROWS, DIM);
    for exponent in [1.0, 10.0, 80.0] {
        let weights = Vec::from_iter((0..ROWS).map(|row| (exponent * noise(row, DIM)).exp()));
        for metric in [Metric::L2, Metric::Cosine] {
            let mut options = options(K, metric);
            options.weights = Some(&weights);
            assert_eq!(compare(&format!("weights up to e^{exponent}"), &table, &options), None);
        }
    }
}

#[test]
fn tiny_clusters_do_not_prolong_a_run() {
    let table = Kind::Ordinary.table(600, DIM);
    for k in [300, 550] {
        assert_eq!(compare(&k.to_string(), &table, &options(k, Metric::L2)), None);
        assert!(attempt(table.view(), &options(k, Metric::L2)).kmeans.iterations <= 20);
    }
}
