//! Long calls report progress and stop when they are cancelled.

use std::thread;
use std::time::{Duration, Instant};

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use crate::{
    ConflictInput, Control, DenseView, Index, Isa, KernelError, Kernels, Metric, Pairs, Similarity,
    SparseBatch, SparseIndex, SparseMetric, Threads, Thresholds, Wanted,
};

const DIM: usize = 32;

type Call<'a> = &'a (dyn Fn(&Kernels) -> Result<(), KernelError> + Sync);

/// Visits each kind of long call, on this many rows.
fn for_each_call(rows: usize, mut visit: impl FnMut(&str, Call<'_>)) {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let values: Vec<f32> = (0..rows * DIM).map(|_| (rng.next_u32() % 1_000) as f32 - 499.5).collect();
    let dense = DenseView::new(&values, rows, DIM).unwrap();
    let columns = (0..rows * 8).map(|entry| entry as u32 % 8 * 50 + rng.next_u32() % 50).collect();
    let indptr = (0..=rows).map(|row| 8 * row).collect();
    let sparse = SparseBatch::new(400, indptr, columns, values[..rows * 8].to_vec()).unwrap();
    let corpus = Kernels::scalar().unwrap().sparse_corpus(&sparse).unwrap().value;
    let mut index = Index::new(DIM).unwrap();
    let mut sparse_index = SparseIndex::new(400).unwrap();
    let ids: Vec<u64> = (0..rows as u64).collect();
    index.add(&ids, dense).unwrap();
    sparse_index.add(&ids, &sparse).unwrap();
    let thresholds = Thresholds::default();
    let top = Wanted::Top(1);

    visit("search", &|k| k.search(dense, dense, Metric::L2, top).map(drop));
    visit("index", &|k| index.search(k, dense, Metric::Cosine, top).map(drop));
    visit("sparse search", &|k| {
        k.search_sparse(&corpus, &sparse, 0..rows, SparseMetric::Dot, Some(1), None).map(drop)
    });
    visit("sparse index", &|k| sparse_index.search(k, &sparse, SparseMetric::Dot, Some(1), None).map(drop));
    visit("all pairs", &|k| k.all_pairs(&Pairs::of(&sparse), Similarity::Cosine, "0.6".parse()?).map(drop));
    visit("conflict matrix", &|k| k.conflict_matrix((&sparse).into(), None, &thresholds).map(drop));
    visit("conflict counts", &|k| k.conflict_counts((&sparse).into(), None, &thresholds).map(drop));
    // The scalar backend allocates a byte for each pair.
    let fewer = DenseView::new(&values[..rows / 4 * DIM], rows / 4, DIM).unwrap();
    visit("cosine conflicts", &|k| k.try_cosine_conflicts(fewer, &thresholds).map(drop));
}

fn backends() -> [Kernels; 2] {
    [Kernels::scalar().unwrap(), Kernels::new(Isa::best(), Threads::from_count(3)).unwrap()]
}

#[test]
fn a_call_that_is_cancelled_midway_stops() {
    let backends = backends();
    // So many rows that no call ends before it is cancelled.
    for_each_call(100_000, |name, call| {
        for kernels in &backends {
            let control = Control::new();
            thread::scope(|scope| {
                let running = scope.spawn(|| call(&kernels.with_control(&control)));
                while control.progress().done == 0 && !running.is_finished() {
                    thread::yield_now();
                }
                control.cancel();
                let cancelled = Instant::now();
                assert_eq!(running.join().unwrap(), Err(KernelError::Cancelled), "{name} {kernels:?}");
                assert!(cancelled.elapsed() < Duration::from_secs(10), "{name} {kernels:?}");
            });
        }
    });
}

#[test]
fn a_control_affects_only_its_own_handle_and_ends_at_its_total() {
    let backends = backends();
    let cancelled = Control::new();
    cancelled.cancel();
    for_each_call(200, |name, call| {
        for kernels in &backends {
            assert_eq!(call(&kernels.with_control(&cancelled)), Err(KernelError::Cancelled), "{name}");
            assert_eq!(call(kernels), Ok(()), "{name}");
            let control = Control::new();
            assert_eq!(call(&kernels.with_control(&control)), Ok(()), "{name}");
            assert_eq!((control.progress().fraction(), control.fraction()), (1.0, 1.0), "{name}");
        }
    });
}

#[test]
fn calls_that_cannot_be_cancelled_run_to_their_end() {
    let rows = DenseView::new(&[3.0, 4.0, 4.0, 3.0], 2, 2).unwrap();
    let sparse = SparseBatch::view(2, &[0, 2, 4], &[0, 1, 0, 1], &[3.0, 4.0, 4.0, 3.0]).unwrap();
    let inputs = [ConflictInput::all_pairs((&sparse).into(), None).unwrap()];
    let at = Thresholds::default();
    let cancelled = Control::new();
    cancelled.cancel();
    let results = |k: &Kernels| {
        let conflicts = (k.conflict_matrices(&inputs, &at).value, k.cosine_conflicts(rows, &at).value);
        (conflicts, k.cosine_classes(rows, &at).value)
    };
    for kernels in backends() {
        assert_eq!(results(&kernels.with_control(&cancelled)), results(&kernels), "{kernels:?}");
    }
}

#[test]
fn a_cancelled_search_leaves_no_partly_packed_segment() {
    let values: Vec<f32> = (0..400_000).map(|i| i as f32).collect();
    let mut index = Index::new(4).unwrap();
    index.add(&(0..100_000).collect::<Vec<_>>(), DenseView::new(&values, 100_000, 4).unwrap()).unwrap();
    let query = DenseView::new(&values[399_996..], 1, 4).unwrap();
    let search = |kernels: &Kernels| index.search(kernels, query, Metric::L2, Wanted::Top(1));
    let kernels = Kernels::new(Isa::best(), Threads::from_count(1)).unwrap();
    let control = Control::new();
    thread::scope(|scope| {
        let running = scope.spawn(|| search(&kernels.with_control(&control)));
        while control.progress().done == 0 && !running.is_finished() {
            thread::yield_now();
        }
        control.cancel();
    });
    assert_eq!(search(&kernels).unwrap().value[0][0].id, 99_999);
}
