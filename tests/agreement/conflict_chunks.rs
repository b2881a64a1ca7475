//! `conflict_chunks` and `conflict_rules_into`: dense and sparse rows give the list of the scalar `conflict_matrix`.

use std::assert_matches;
use std::ops::ControlFlow;
use std::sync::Mutex;

use tensor_kernels::{
    ConflictChunk, ConflictPair, ConflictRows, DenseView, KernelError, Kernels, KeySets, SparseBatch,
    SparseVec, Thresholds, ThresholdsBuilder,
};
use tensor_tests::every_backend;

/// About one value in `one_in` is not zero. Some rows are zero, and some repeat or negate the one before, more or less.
fn rows(count: usize, dim: usize, one_in: u64) -> Vec<f32> {
    let mut state = 1_u64;
    let mut values = Vec::<f32>::new();
    for at in 0..count * dim {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        let value =
            if (state >> 20).is_multiple_of(one_in) { f32::from((state >> 60) as u8) - 7.5 } else { 0.0 };
        values.push(match at / dim % 50 {
            1 => values[at - dim],
            2 => -values[at - dim],
            3 | 4 => 0.8 * value - values[at - dim],
            5 => 0.8 * value + values[at - dim],
            6 => 0.0,
            _ => value,
        });
    }
    values
}

fn sparse(rows: DenseView<'_>) -> SparseBatch<'static> {
    let vectors = Vec::from_iter(rows.iter().map(|row| SparseVec::from_dense(row).unwrap()));
    SparseBatch::from_rows(rows.dim() as u32, &vectors).unwrap()
}

/// Seven neighbours share each key.
fn keys(count: usize) -> KeySets {
    let ids = Vec::from_iter((0..count as u32).map(|row| [row / 7]));
    KeySets::new(ids.iter().map(|ids| &ids[..])).unwrap()
}

fn without_jaccard_rule(orthogonal: &str, conflict: &str) -> Thresholds {
    let [orthogonal, conflict, structural] =
        [orthogonal, conflict, "1.0001"].map(|text| text.parse().unwrap());
    ThresholdsBuilder { orthogonal, conflict, structural, ..Default::default() }.build().unwrap()
}

fn check(
    kernels: &Kernels,
    rows: ConflictRows<'_>,
    keys: Option<&KeySets>,
    thresholds: &Thresholds,
    expected: &[ConflictPair],
) {
    let chunks = Mutex::new(Vec::new());
    let keep = |chunk| {
        chunks.lock().unwrap().push(chunk);
        ControlFlow::Continue(())
    };
    assert!(kernels.conflict_chunks(rows, keys, thresholds, &keep).unwrap().value.is_continue());

    let count = rows.rows();
    let mut chunks = chunks.into_inner().unwrap();
    chunks.sort_by_key(|chunk| chunk.rows().start);
    assert!(chunks.iter().flat_map(ConflictChunk::rows).eq(0..count), "{kernels:?}");
    assert_eq!(chunks.iter().map(ConflictChunk::count).sum::<usize>(), expected.len(), "{kernels:?}");
    let mut pairs = Vec::new();
    for chunk in &chunks {
        chunk.for_each_pair(|pair| pairs.push(pair));
    }
    assert!(pairs == expected, "{kernels:?}");

    let mut expected_rules = vec![0; count * count.saturating_sub(1) / 2];
    for pair in expected {
        let [i, j] = [pair.left, pair.right].map(|row| row as usize);
        expected_rules[i * count - i * (i + 1) / 2 + (j - i - 1)] = pair.rule.number();
    }
    let mut rules = vec![u8::MAX; expected_rules.len()];
    kernels.conflict_rules_into(rows, keys, thresholds, &mut rules).unwrap();
    assert!(rules == expected_rules, "{kernels:?}");
}

#[test]
fn every_density_agrees_with_and_without_keys() {
    let backends = every_backend().unwrap();
    for (count, dim, one_in) in [(0, 3, 1), (1, 3, 1), (200, 20, 1), (200, 60, 5), (300, 500, 100)] {
        let values = rows(count, dim, one_in);
        let dense = DenseView::new(&values, count, dim).unwrap();
        let batch = sparse(dense);
        for thresholds in [Thresholds::default(), without_jaccard_rule("0.2", "0.7")] {
            for keys in [None, Some(&keys(count))] {
                let expected = backends[0].conflict_matrix((&batch).into(), keys, &thresholds).unwrap().value;
                for kernels in backends {
                    check(kernels, dense.into(), keys, &thresholds, expected.pairs());
                    check(kernels, (&batch).into(), keys, &thresholds, expected.pairs());
                }
            }
        }
    }
}

#[test]
fn a_high_threshold_finds_both_signs_and_the_pairs_exactly_on_it() {
    const COUNT: usize = 2_100;
    const DIM: usize = 64;

    // Cosines of ±0.6 and ±0.8 with the first of these rows.
    let mut values = rows(COUNT, DIM, 1);
    for (row, start) in (10..).zip([[1.0, 0.0], [3.0, 4.0], [-3.0, 4.0], [4.0, 3.0], [-4.0, 3.0]]) {
        values[row * DIM..][..DIM].fill(0.0);
        values[row * DIM..][..2].copy_from_slice(&start);
    }
    let dense = DenseView::new(&values, COUNT, DIM).unwrap();
    let keys = keys(COUNT);
    let thresholds = without_jaccard_rule("0.6", "0.8");

    // Sparse rows never take the join.
    let best = Kernels::detect().unwrap();
    let expected = best.conflict_matrix((&sparse(dense)).into(), Some(&keys), &thresholds).unwrap().value;
    let of_first = expected.pairs().iter().filter(|pair| pair.left == 10).map(|pair| pair.rule.number());
    assert_eq!(Vec::from_iter(of_first), [8, 8, 4, 7]);
    for kernels in every_backend().unwrap() {
        check(kernels, dense.into(), Some(&keys), &thresholds, expected.pairs());
        let stopped = kernels.conflict_chunks(dense, None, &thresholds, &|_| ControlFlow::Break(()));
        assert!(stopped.unwrap().value.is_break());
    }
}

#[test]
fn keys_and_a_matrix_of_another_size_are_refused() {
    let kernels = Kernels::detect().unwrap();
    let dense = DenseView::new(&[1.0, 2.0, 3.0], 3, 1).unwrap();
    for (keys, len, what) in [(keys(2), 3, "key sets"), (keys(3), 4, "out")] {
        let refused =
            kernels.conflict_rules_into(dense, Some(&keys), &Thresholds::default(), &mut vec![0; len]);
        assert_matches!(refused, Err(KernelError::LengthMismatch { what: named, .. }) if named == what);
    }
}
