//! A memory budget refuses work before it starts, and changes no answer.

use std::assert_matches;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use crate::internal::bit_method;
use crate::internal::working_memory::with_memory_budget;
use crate::types::AvailableMemory;
use crate::{
    BitMetric, BitView, Control, DensePairs, DenseView, Index, IndexError, KMeansFitOptions, KMeansInit,
    KernelError, Kernels, LocalKMeansOptions, Metric, RecallTarget, TrainMethod, TrainOptions, Wanted,
};

const ROWS: usize = 30_000;
const DIM: usize = 64;
const MIB: u64 = 1 << 20;

const fn physical(bytes: u64) -> AvailableMemory {
    AvailableMemory { physical: bytes, ..AvailableMemory::UNLIMITED }
}

fn values() -> Vec<f32> {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    (0..ROWS * DIM).map(|_| (rng.next_u32() % 1_000) as f32 - 499.5).collect()
}

#[test]
fn work_that_cannot_fit_is_refused_before_it_starts() {
    let values = values();
    let rows = DenseView::new(&values, ROWS, DIM).unwrap();
    let control = Control::new();
    let kernels = with_memory_budget(Kernels::detect().unwrap(), || physical(MIB)).with_control(&control);

    let fit = KMeansFitOptions { metric: Metric::Cosine, ..KMeansFitOptions::new(200) };
    let target = RecallTarget::new(0.9).unwrap().even_if_small();
    let mut index = Index::new(DIM).unwrap();
    index.add(&Vec::from_iter(0..ROWS as u64), rows).unwrap();
    let mut train = |method| match index.train(&kernels, &TrainOptions::new(Metric::L2).by(method)) {
        Err(IndexError::Input(error)) => error,
        other => panic!("{other:?}"),
    };

    let calls: [&mut dyn FnMut() -> KernelError; 6] = [
        &mut || kernels.kmeans_fit(rows.into(), &fit).unwrap_err(),
        &mut || {
            kernels
                .kmeans_fit(rows.into(), &KMeansFitOptions { init: KMeansInit::Sampled, ..fit })
                .unwrap_err()
        },
        &mut || kernels.kmeans_local(rows.into(), &fit, LocalKMeansOptions::default()).unwrap_err(),
        &mut || kernels.approximate_neighbors(rows, Metric::L2, 5, None, target).unwrap_err(),
        &mut || {
            kernels
                .approximate_join(DensePairs::of(rows), Metric::Cosine, "0.9".parse().unwrap(), target)
                .unwrap_err()
        },
        &mut || train(TrainMethod::Graph),
    ];
    for (number, call) in calls.into_iter().enumerate() {
        let error = call();
        let KernelError::OverBudget { needed, available, .. } = error else { panic!("{number}: {error}") };
        assert!(needed > MIB && available <= MIB, "{number}: {error}");
    }
    assert_matches!(train(TrainMethod::Lists), KernelError::OverBudget { .. });

    // Only the two approximate calls begin a phase before they check their memory.
    assert_eq!(control.phase_starts().len(), 2);
}

#[test]
fn doing_without_optional_structures_changes_no_answer() {
    let values = values();
    let narrow = DenseView::new(&values[..ROWS * 8], ROWS * 2, 4).unwrap();
    let bits = BitView::new(bytemuck::cast_slice(&values), ROWS, 4 * DIM).unwrap();
    let fit = KMeansFitOptions { max_iterations: 3, ..KMeansFitOptions::new(100) };
    let answers = |kernels: &Kernels| {
        (
            kernels.search(narrow, narrow.slice(0, 2_000), Metric::L2, Wanted::Top(2)).unwrap().value,
            kernels.search_bits(bits, bits.slice(0..100), BitMetric::Hamming, Some(2), None).unwrap().value,
            kernels.kmeans_fit(narrow.into(), &fit).unwrap().value,
        )
    };

    let kernels = Kernels::detect().unwrap();
    let tight = with_memory_budget(kernels.clone(), || physical(8 * MIB));
    assert_eq!(bit_method(&tight, bits, 100), "popcount scan");
    assert!(answers(&tight) == answers(&kernels));
}
