//! A call of several phases divides its fraction among them.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use crate::clustering::LloydReason;
use crate::{
    BitIndex, BitMetric, BitView, Control, Corpus, CpuLevel, DenseView, Index, KMeansFitOptions, KMeansInit,
    Kernels, LocalKMeansOptions, Metric, Query, SearchMethod, SparseBatch, SparseIndex, SparseMetric,
    Threads, TrainMethod, TrainOptions,
};

const DIM: usize = 32;
/// The call under test is this part of a larger one.
const SHARE: f64 = 0.5;

fn values(rows: usize) -> Vec<f32> {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    (0..rows * DIM).map(|_| (rng.next_u32() % 1_000) as f32 - 499.5).collect()
}

fn view(values: &[f32]) -> DenseView<'_> {
    DenseView::new(values, values.len() / DIM, DIM).unwrap()
}

/// Checks that the call has at least so many phases, that progress is left for each, and that it ends with its part.
#[track_caller]
fn check<T>(min_phases: usize, call: impl FnOnce(&Kernels) -> T) -> T {
    let control = Control::new();
    let kernels = Kernels::at_level(CpuLevel::best(), Threads::from_count(2)).unwrap();
    let result = call(&kernels.with_control(&control.part(SHARE)));

    let starts = control.phase_starts();
    assert!(starts.len() >= min_phases, "{starts:?}");
    assert!(starts.first().is_none_or(|&start| start < 0.5 * SHARE), "{starts:?}");
    assert!(starts.is_sorted() && starts.iter().all(|&start| start < 0.999 * SHARE), "{starts:?}");
    assert_eq!(control.fraction(), SHARE);
    result
}

/// An index of three segments.
fn index_of(rows: DenseView<'_>) -> Index {
    let mut index = Index::new(DIM).unwrap();
    let ends = [0, rows.rows() * 8 / 10, rows.rows() * 97 / 100, rows.rows()];
    for range in ends.windows(2) {
        let ids = Vec::from_iter(range[0] as u64..range[1] as u64);
        index.add(&ids, rows.slice(range[0], ids.len())).unwrap();
    }
    index
}

#[test]
#[expect(clippy::print_stderr, reason = "a skipped check says so")]
fn a_search_leaves_progress_after_packing_and_after_preparing() {
    if CpuLevel::best() <= CpuLevel::Portable {
        return eprintln!("SKIPPED: this processor has no level that packs rows");
    }
    let values = values(5_000);
    let rows = view(&values);
    for (method, phases) in [(SearchMethod::Int8, 2), (SearchMethod::Bands, 4)] {
        let query = Query::new(Metric::L2).top(3).by(method);
        check(phases, |kernels| index_of(rows).query(kernels, rows.slice(0, 300), &query).unwrap());
    }
    let query = Query::new(Metric::L2).top(3).by(SearchMethod::Bands);
    check(4, |kernels| kernels.query(&Corpus::unpacked(rows), rows.slice(0, 300), &query).unwrap());
}

#[test]
fn an_index_divides_training_searching_and_refreshing() {
    let values = values(9_000);
    let rows = view(&values);
    let old_rows = 7_000;
    let new_ids = Vec::from_iter(old_rows as u64..rows.rows() as u64);

    for (method, metric) in [
        (TrainMethod::Lists, Metric::L2),
        (TrainMethod::Graph, Metric::L2),
        (TrainMethod::Graph, Metric::Dot),
    ] {
        let mut index = index_of(rows.slice(0, old_rows));
        let options = TrainOptions { max_k: 10, ..TrainOptions::new(metric).by(method) };
        check(4, |kernels| index.train(kernels, &options).unwrap());
        index.add(&new_ids, rows.slice(old_rows, new_ids.len())).unwrap();

        let query = Query::new(metric).top(3).with_recall(0.5);
        check(2, |kernels| index.query(kernels, rows.slice(0, 100), &query).unwrap());
        check(4, |kernels| index.refresh(kernels, None).unwrap());
        check(0, |kernels| index.refresh(kernels, None).unwrap());
    }
}

#[test]
fn indexes_of_sparse_rows_and_of_bits_divide_a_search_among_their_segments() {
    let mut sparse_index = SparseIndex::new(8).unwrap();
    let mut bit_index = BitIndex::new(1).unwrap();
    let sparse =
        |rows: usize| SparseBatch::new(8, (0..=rows).collect(), vec![3; rows], vec![1.0; rows]).unwrap();
    let bytes = vec![5; 5_000];
    let bits = |rows: usize| BitView::new(&bytes[..rows], rows, 1).unwrap();
    for ids in [0..5_000, 5_000..5_500].map(Vec::from_iter) {
        sparse_index.add(&ids, &sparse(ids.len())).unwrap();
        bit_index.add(&ids, bits(ids.len())).unwrap();
    }

    check(3, |kernels| sparse_index.search(kernels, &sparse(2), SparseMetric::Dot, Some(1), None).unwrap());
    check(2, |kernels| bit_index.search(kernels, bits(2), BitMetric::Hamming, Some(1), None, None).unwrap());
}

#[test]
fn kmeans_divides_its_runs_and_leaves_progress_for_a_change_of_method() {
    let values = values(2_000);
    let options = KMeansFitOptions { runs: 3, init: KMeansInit::Sampled, ..KMeansFitOptions::new(10) };
    check(6, |kernels| kernels.kmeans_fit(view(&values).into(), &options).unwrap());

    let copies = values[..10 * DIM].repeat(200);
    let local = LocalKMeansOptions::default();
    let run =
        check(1, |kernels| kernels.kmeans_local(view(&copies).into(), &KMeansFitOptions::new(100), local));
    assert_eq!(run.unwrap().value.lloyd, Some(LloydReason::FewDistinctRows));
}
