//! Every kind of rows gives the pairs that the definition of its metric gives.

use tensor_kernels::{BitView, ByteView, Control, DenseView, KernelError, SearchRows};

use super::join::suits_sparse_join;
use super::*;
use crate::tasks::rows::RowsView;
use crate::tasks::testing::{Silent, kernels};

/// Sets of up to eight elements, with equal and empty ones.
const SETS: [u8; 7] = [0b0111, 0, 0b0011, 0b0111, 0, 0b1100_0000, 0b1111];
const DIM: usize = 8;
const RIGHT_ROWS: usize = 4;

fn join(
    kernels: &Kernels,
    first: RowsView<'_>,
    second: Option<RowsView<'_>>,
    options: &PairOptions,
    sink: &mut Sink<'_, <Silent as Frontend>::Error>,
) -> Result<Outcome, <Silent as Frontend>::Error> {
    pairs(kernels, &Silent, Tables { first, second, blocks: None }, options, sink)
}

fn options(metric: &str, threshold: &str) -> PairOptions {
    PairOptions::new(metric.parse().unwrap(), threshold.parse().unwrap())
}

/// Calls `check` with the sets as f32 rows, sparse rows, int8 rows and bits.
fn with_tables(sets: &[u8], check: impl FnOnce([RowsView<'_>; 4])) {
    let codes: Vec<i8> =
        sets.iter().flat_map(|set| (0..DIM).map(move |bit| i8::from(set >> bit & 1 == 1))).collect();
    let values: Vec<f32> = codes.iter().copied().map(f32::from).collect();
    let dense = RowsView::Dense(DenseView::new(&values, sets.len(), DIM).unwrap());
    let sparse = dense.to_sparse(0).unwrap();
    let narrow = SearchRows::Bytes(ByteView::new(&codes, sets.len(), DIM).unwrap());
    let bits = RowsView::Bits(BitView::new(sets, sets.len(), 1).unwrap());
    check([dense, RowsView::Sparse(&sparse), narrow.into(), bits]);
}

fn is_pair(a: u8, b: u8, options: &PairOptions) -> bool {
    let size = |set: u8| f64::from(set.count_ones());
    let threshold = options.threshold.to_f64();
    match options.metric.to_string().as_str() {
        "hamming" => size(a ^ b) <= threshold,
        "l2" => size(a ^ b).sqrt() <= threshold,
        "dot" => size(a & b) >= threshold,
        "cosine" => size(a & b) / (size(a) * size(b)).sqrt().max(1.0) >= threshold,
        _ if a | b == 0 => !options.skip_empty_rows && threshold <= 1.0,
        _ => size(a & b) / size(a | b) >= threshold,
    }
}

/// `left` holds all the sets, and `right` the first few.
fn check(kernels: &Kernels, left: RowsView<'_>, right: Option<RowsView<'_>>, options: &PairOptions) {
    let mut expected = Vec::new();
    for (row, &set) in SETS.iter().enumerate() {
        let others = if right.is_some() { 0..RIGHT_ROWS } else { row + 1..SETS.len() };
        expected.extend(others.filter(|&other| is_pair(set, SETS[other], options)).map(|other| (row, other)));
    }

    let mut found = Vec::new();
    let outcome = join(kernels, left, right, options, &mut |pairs| {
        found.extend(pairs.iter().map(|pair| (pair.left as usize, pair.right as usize)));
        Ok(())
    });
    outcome.unwrap();
    assert_eq!(found, expected, "{options:?} of {left:?} and {right:?}");
}

fn check_metrics(left: RowsView<'_>, right: RowsView<'_>, metrics: &[&str]) {
    let kernels = kernels();
    for metric in metrics {
        for threshold in ["-1", "0", "0.00005", "0.0001", "0.75", "1", "2"] {
            for skip_empty_rows in [false, true] {
                let options = PairOptions { skip_empty_rows, ..options(metric, threshold) };
                check(&kernels, left, None, &options);
                check(&kernels, left, Some(right), &options);
            }
        }
    }
}

#[test]
fn all_kinds_of_rows_give_the_pairs_of_the_definition() {
    with_tables(&SETS, |[dense, sparse, narrow, bits]| {
        with_tables(&SETS[..RIGHT_ROWS], |[right_dense, right_sparse, right_narrow, right_bits]| {
            for left in [dense, sparse, narrow] {
                for right in [right_dense, right_sparse, right_narrow] {
                    check_metrics(left, right, &["cosine", "dot", "l2", "jaccard"]);
                }
            }
            check_metrics(bits, right_bits, &["hamming", "jaccard"]);
        });
    });
}

#[test]
fn the_sparse_join_gets_its_bounds_in_any_spelling_and_nothing_beyond() {
    for threshold in ["0.0001", "1e-4", "0.000100", "0.5", "1", "1.0"] {
        assert!(suits_sparse_join(threshold.parse().unwrap()), "{threshold}");
    }
    for threshold in ["0", "0.000099999999999999999999", "1.00000000000000000001"] {
        assert!(!suits_sparse_join(threshold.parse().unwrap()), "{threshold}");
    }
}

#[test]
fn a_metric_of_another_kind_of_rows_is_refused() {
    with_tables(&SETS, |[dense, sparse, narrow, bits]| {
        let cases = [
            (dense, dense, "hamming"),
            (bits, bits, "cosine"),
            (bits, sparse, "jaccard"),
            (narrow, narrow, "hamming"),
        ];
        for (left, right, metric) in cases {
            let outcome = join(&kernels(), left, Some(right), &options(metric, "1"), &mut |_| Ok(()));
            assert_eq!(outcome.unwrap_err().to_string(), format!("not by {metric}"));
        }
    });
}

#[test]
fn an_error_of_the_sink_or_the_callers_control_stops_every_kernel() {
    let control = Control::new();
    control.cancel();
    let cancelled = kernels().with_control(&control);

    with_tables(&SETS, |[dense, sparse, _, bits]| {
        for (rows, metric) in [(dense, "l2"), (sparse, "l2"), (sparse, "cosine"), (bits, "hamming")] {
            let options = options(metric, "1");
            let outcome = join(&kernels(), rows, None, &options, &mut |_| Err("full".into()));
            assert_eq!(outcome.unwrap_err().to_string(), "full");

            let outcome = join(&cancelled, rows, None, &options, &mut |_| Ok(()));
            assert_eq!(outcome.unwrap_err().to_string(), KernelError::Cancelled.to_string());
        }
    });
}
