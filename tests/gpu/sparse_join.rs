//! Joins of sparse rows on the device: the oracle's pairs and scores, also if the device fails halfway.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use proptest::prelude::*;
use tensor_kernels::gpu::Options;
use tensor_kernels::{
    BackendKind, Control, Fallback, KernelError, Kernels, Pairs, Similarity, SparseBatch, SparseJoinMethod,
    SparseJoinOptions, Threshold,
};

use crate::rows::scattered;
use crate::{by_gpu, kernels, open, options, shared};

fn batch_of(dim: u32, rows: &[BTreeMap<u32, f32>]) -> SparseBatch<'static> {
    let (mut indptr, mut indices, mut values) = (vec![0], Vec::new(), Vec::new());
    for row in rows {
        indices.extend(row.keys());
        values.extend(row.values());
        indptr.push(indices.len());
    }
    SparseBatch::new(dim, indptr, indices, values).unwrap()
}

/// Rows of up to `nnz` values of either sign. Each is a scaled mutation of the one before, but every ninth is empty.
pub fn related(rows: usize, dim: u32, nnz: usize) -> SparseBatch<'static> {
    let mut draw = scattered(dim);
    let mut entry = || ((draw() << 16 | draw()) % dim, (draw() as f32 - 20_000.5) / 999.0);
    let mut entries: Vec<_> = (0..nnz).map(|_| entry()).collect();
    let row = |row: usize| {
        entries.iter_mut().skip(row % 5).step_by(5).for_each(|old| *old = entry());
        let scale = [1.0, 1e-35, 1e30][row % 3];
        entries.iter().filter(|_| row % 9 != 8).map(|&(at, value)| (at, value * scale)).collect()
    };
    batch_of(dim, &(0..rows).map(row).collect::<Vec<_>>())
}

fn cosine(at_least: &str) -> SparseJoinOptions {
    SparseJoinOptions::new(Similarity::Cosine, at_least.parse::<Threshold>().unwrap())
}

fn check(gpu: &Kernels, pairs: &Pairs<'_>, options: &SparseJoinOptions) -> usize {
    let found = by_gpu(gpu.sparse_join(pairs, options).unwrap());
    assert_eq!(found, Kernels::scalar().unwrap().sparse_join(pairs, options).unwrap().value);
    found.len()
}

#[test]
fn cosines_of_narrow_dense_and_folded_rows() {
    let Some(gpu) = shared() else { return };
    let gpu = kernels(gpu);
    for (rows, dim, nnz) in
        [(5, 1, 1), (65, 67, 30), (130, 1_025, 40), (66, u32::MAX, 200), (9, 8_192, 9_000)]
    {
        let (left, right) = (related(rows, dim, nnz), related(rows / 2 + 1, dim, nnz));
        for options in ["0.05", "0.612345"].map(cosine) {
            assert!(check(&gpu, &Pairs::of(&left), &options) > 0, "dim {dim}");
        }
        assert!(check(&gpu, &Pairs::between(&left, &right).unwrap(), &cosine("1")) > 0, "dim {dim}");
    }
}

#[test]
fn empty_rows_are_paired_by_jaccard_index_unless_skipped() {
    let Some(gpu) = shared() else { return };
    let (gpu, rows) = (kernels(gpu), related(90, 50, 20));
    let options = SparseJoinOptions::new(Similarity::Jaccard, "0.55555".parse::<Threshold>().unwrap());
    let [all, skipped] =
        [false, true].map(|skip| check(&gpu, &Pairs::of(&rows), &options.skip_empty_rows(skip)));
    assert_eq!(all - skipped, 10 * 9 / 2);
}

#[test]
fn what_the_device_is_not_asked() {
    let Some(gpu) = shared() else { return };
    let gpu = kernels(gpu);
    let reason =
        |rows: SparseBatch<'_>, options| gpu.sparse_join(&Pairs::of(&rows), &options).unwrap().info.fallback;
    assert_eq!(reason(related(9, 20, 5), cosine("0.04")), Some(Fallback::NoVersion));
    assert_eq!(
        reason(related(9, 20, 5), cosine("0.5").method(SparseJoinMethod::Scan)),
        Some(Fallback::NoVersion)
    );
    assert_eq!(reason(related(9, 8_193, 400), cosine("0.5")), Some(Fallback::TooWide));
    assert_eq!(reason(related(1, 20, 5), cosine("0.5")), Some(Fallback::TooFew));
}

#[test]
fn a_stream_can_be_stopped_or_cancelled_and_outlives_the_device() {
    // Strips of one tile, so five chunks.
    let Some(gpu) = open(Options { work: Some(1), ..options() }) else { return };
    let (gpu, rows, options) = (Arc::new(gpu), related(300, 40, 10), cosine("0.5"));
    let (kernels, pairs) = (kernels(Arc::clone(&gpu)), Pairs::of(&rows));
    check(&kernels, &pairs, &options);

    let mut chunks = 0;
    let stopped = kernels.sparse_join_into(&pairs, &options, &mut |_| {
        chunks += 1;
        ControlFlow::Break(())
    });
    assert_eq!((by_gpu(stopped.unwrap()), chunks), (ControlFlow::Break(()), 1));

    let control = Control::new();
    let cancelled = kernels.with_control(&control).sparse_join_into(&pairs, &options, &mut |_| {
        chunks += 1;
        control.cancel();
        ControlFlow::Continue(())
    });
    assert_eq!((cancelled.err(), chunks), (Some(KernelError::Cancelled), 2));

    let mut found = Vec::new();
    let run = kernels.sparse_join_into(&pairs, &options, &mut |chunk| {
        found.extend_from_slice(chunk);
        gpu.destroy();
        ControlFlow::Continue(())
    });
    let info = run.unwrap().info;
    assert_eq!((info.backend, info.fallback), (BackendKind::Simd, Some(Fallback::Lost)));
    assert_eq!(found, Kernels::scalar().unwrap().sparse_join(&pairs, &options).unwrap().value);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]
    /// Small integers give many cosines of exactly 0.5, 0.6, 0.8 and 1.
    #[test]
    fn cosines_on_the_threshold(
        rows in prop::collection::vec(
            prop::collection::btree_map(0u32..5, prop::sample::select(&[1.0f32, -1.0, 3.0, 4.0, 1e-3][..]), 0..5),
            2..70,
        ),
        dim in prop::sample::select(&[5u32, 1 << 20][..]),
        at_least in prop::sample::select(&["0.5", "0.6", "0.8", "0.96", "1"][..]),
    ) {
        if let Some(gpu) = shared() {
            check(&kernels(gpu), &Pairs::of(&batch_of(dim, &rows)), &cosine(at_least));
        }
    }
}
