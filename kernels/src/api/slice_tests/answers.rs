//! Whichever side starts, finishes or fails, the caller gets the CPU's answer, with progress that ends at 1.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use crate::accelerator::selector::{Calibration, Clock, Key, Line, Rates, Selector};
use crate::accelerator::{Accelerator, JoinChunks, Link, Opened, Request};
use crate::api::Kernels;
use crate::internal::grouping::dense_groups;
use crate::planner::SearchJob;
use crate::planner::corpus::Corpus;
use crate::platform::isa::Isa;
use crate::run::{BackendKind, Class, Fallback, Run, Threads};
use crate::types::grouping::Density;
use crate::types::{
    Cancellation, Control, Decimal, DensePairs, DenseView, Metric, Neighbor, Pairs, ScoredPair, SearchRows,
    SearchSpec, Similarity, SparseBatch, SparseJoinOptions, Threshold, Wanted,
};

const ROWS: usize = 6_000;
const DIM: usize = 24;
const CHUNK_ROWS: usize = 100;
/// Every reading of the clock advances it by this much, so that each chunk or slice of the CPU seems to take as long.
const TICK: Duration = Duration::from_secs(1);

/// Computes on the CPU, in the time that it is given.
#[derive(Debug)]
struct Device {
    cpu: Kernels,
    now_ms: Arc<AtomicU64>,
    /// What each chunk or search adds to the tick. A negative time makes it faster than the CPU.
    extra_ms: i64,
    /// The chunks and searches that it has been asked for, and the first that fails.
    steps: AtomicUsize,
    failing_step: usize,
}

impl Device {
    fn step(&self) -> Result<(), Fallback> {
        self.now_ms.fetch_add(self.extra_ms.cast_unsigned(), Relaxed);
        if self.steps.fetch_add(1, Relaxed) >= self.failing_step { Err(Fallback::Lost) } else { Ok(()) }
    }

    fn in_chunks(&self, found: Vec<ScoredPair>) -> JoinChunks<'_> {
        Box::new((0..ROWS).step_by(CHUNK_ROWS).map(move |first| {
            let rows = first..first + CHUNK_ROWS;
            let pairs = found.iter().filter(|pair| rows.contains(&(pair.left as usize))).copied();
            self.step().map(|()| (rows.end, pairs.collect()))
        }))
    }
}

impl Accelerator for Device {
    fn name(&self) -> String {
        "device".to_owned()
    }

    fn accepts(&self, _: &Request<'_>) -> Result<(), Fallback> {
        Ok(())
    }

    fn open(&self) -> Result<Opened, Fallback> {
        let [adapter, driver, kernels] = [""; 3].map(str::to_owned);
        Ok(Opened { adapter, driver, kernels, link: Link { round_trip_s: 0.0, up: 1e30, down: 1e30 } })
    }

    fn search(
        &self,
        corpus: &Corpus<'_>,
        queries: SearchRows<'_>,
        spec: SearchSpec<'_>,
        _: &Cancellation,
    ) -> Result<Vec<Vec<Neighbor>>, Fallback> {
        self.step()?;
        Ok(SearchJob::new(self.cpu.context(), corpus.source(), queries, spec).run_unforced().nearest)
    }

    fn dense_join<'a>(
        &'a self,
        pairs: DensePairs<'a>,
        metric: Metric,
        threshold: Threshold,
        _: &'a Cancellation,
    ) -> Result<JoinChunks<'a>, Fallback> {
        Ok(self.in_chunks(self.cpu.dense_join(pairs, metric, threshold).unwrap().value))
    }

    fn sparse_join<'a>(
        &'a self,
        pairs: &Pairs<'a>,
        similarity: Similarity,
        at_least: Decimal,
        _: bool,
        _: &'a Cancellation,
    ) -> Result<JoinChunks<'a>, Fallback> {
        Ok(self.in_chunks(self.cpu.all_pairs(pairs, similarity, at_least).unwrap().value))
    }
}

fn cpu() -> Kernels {
    Kernels::new(Isa::best(), Threads::from_count(2)).unwrap()
}

/// Kernels whose figures say that the CPU takes `cpu_s` for each of its units, and the device `device_s` for a call.
fn automatic(cpu_s: f64, device_s: f64, extra_ms: i64, failing_step: usize) -> (Kernels, Arc<Device>) {
    let now_ms = Arc::new(AtomicU64::new(0));
    let device = Device { cpu: cpu(), now_ms: Arc::clone(&now_ms), extra_ms, steps: 0.into(), failing_step };
    let device = Arc::new(device);

    let Opened { adapter, driver, kernels, link } = device.open().unwrap();
    let key = Key {
        adapter,
        driver,
        kernels,
        cpu: String::new(),
        isa: cpu().level().to_string(),
        threads: 2,
        version: env!("CARGO_PKG_VERSION").to_owned(),
    };
    let rates = Rates {
        cpu: Line { fixed_s: 0.0, rate: cpu_s.recip() },
        gpu: Line { fixed_s: device_s, rate: 1e30 },
        compile_s: 0.0,
        measured_in_s: 0.0,
        gpu_sizes: 0,
    };
    let figures =
        Calibration { key, link, open_s: 0.0, classes: Class::ALL.map(|class| (class, rates)).into() };

    let clock = Clock::new(move || Duration::from_millis(now_ms.fetch_add(TICK.as_millis() as u64, Relaxed)));
    let selector = Selector::new("", None).with_clock(clock).warm_with(figures);
    (cpu().with_accelerator(Arc::clone(&device) as _).with_selector(selector), device)
}

/// Makes a call with every order of turns.
fn check_turns<T: PartialEq + std::fmt::Debug>(call: impl Fn(&Kernels) -> Run<T>) {
    const FASTER: i64 = -999;
    const SLOWER: i64 = 1_000_000;
    const NEVER: usize = usize::MAX;

    let expected = call(&cpu()).value;
    let (probe, _) = automatic(1.0, 1e30, 0, NEVER);
    let units = call(&probe).info.choice.unwrap().cpu.as_secs_f64();

    // The estimates are 2 s for the CPU, and 3 s or 1 s for the device.
    for (device_s, extra_ms, failing_step, fallback) in [
        (3.0, FASTER, NEVER, None),
        (3.0, SLOWER, NEVER, Some(Fallback::Slower)),
        (1.0, SLOWER, NEVER, Some(Fallback::Slower)),
        (1.0, -900, NEVER, None),
        (3.0, FASTER, 0, Some(Fallback::Lost)),
        (1.0, FASTER, 2, Some(Fallback::Lost)),
    ] {
        let (kernels, device) = automatic(2.0 / units, device_s, extra_ms, failing_step);
        let control = Control::new();
        let run = call(&kernels.with_control(&control));

        let case = format!("{device_s} s expected, {extra_ms} ms more for each step: {}", run.info);
        assert!(run.value == expected, "{case}");
        assert_eq!(run.info.fallback, fallback, "{case}");
        assert_eq!(run.info.backend == BackendKind::Gpu, fallback.is_none(), "{case}");
        assert!(device.steps.load(Relaxed) > 0, "{case}");
        assert_eq!(control.fraction(), 1.0, "{case}");
    }
}

/// Each row is near every thousandth one.
fn values(dim: usize) -> Vec<f32> {
    let noise = |at: usize| ((at * at % 100_003) as f32).sin();
    (0..ROWS * dim).map(|at| noise(at % (1_000 * dim)) + 0.01 * noise(at + 7)).collect()
}

#[test]
fn a_dense_join_has_the_same_pairs_in_any_turns() {
    let values = values(DIM);
    let pairs = DensePairs::of(DenseView::new(&values, ROWS, DIM).unwrap());
    check_turns(|kernels| {
        let run = kernels.dense_join(pairs, Metric::Cosine, "0.99".parse().unwrap()).unwrap();
        assert!(run.value.len() >= 15 * 1_000);
        run
    });
}

/// Most rows have five partners, so a pair that was lost or counted twice would change the cores.
#[test]
fn groups_count_each_pair_once_in_any_turns() {
    let values = values(DIM);
    let rows = DenseView::new(&values, ROWS, DIM).unwrap();
    let threshold = "0.99".parse().unwrap();
    let mut weights = vec![1; ROWS];
    for pair in cpu().dense_join(DensePairs::of(rows), Metric::Cosine, threshold).unwrap().value {
        weights[pair.left as usize] += 1;
        weights[pair.right as usize] += 1;
    }

    for least in [6, 7] {
        let density = Density::of_rows(least);
        check_turns(|kernels| {
            let run = dense_groups(kernels, rows.into(), Metric::Cosine, threshold, &density).unwrap();
            assert!((0..ROWS).all(|row| run.value.is_core(row) == (weights[row] >= least)));
            run
        });
    }
}

#[test]
fn a_sparse_join_has_the_same_pairs_in_any_turns() {
    let positions = (0..ROWS as u32).flat_map(|row| [row % 1_000, 1_000 + row % 500]).collect();
    let indptr = (0..=ROWS).map(|row| 2 * row).collect();
    let rows = SparseBatch::new(1_500, indptr, positions, vec![1.0; 2 * ROWS]).unwrap();
    let options = SparseJoinOptions::new(Similarity::Cosine, Decimal::from_ten_thousandths(4_000));
    check_turns(|kernels| {
        let run = kernels.sparse_join(&Pairs::of(&rows), &options).unwrap();
        assert_eq!(run.value.len(), 500 * 66);
        run
    });
}

#[test]
fn a_batch_of_queries_has_the_same_neighbours_in_any_turns() {
    let values = values(DIM);
    let queries = DenseView::new(&values, ROWS, DIM).unwrap();
    let rows = DenseView::new(&values[..3_000 * DIM], 3_000, DIM).unwrap();
    check_turns(|kernels| kernels.search(rows, queries, Metric::Cosine, Wanted::Top(3)).unwrap());
}

#[test]
fn a_sink_that_breaks_in_a_slice_is_not_called_again() {
    let values = values(DIM);
    let pairs = DensePairs::of(DenseView::new(&values, ROWS, DIM).unwrap());
    for (device_s, last_call) in [(1.0, 1), (1.0, 2), (3.0, 1), (3.0, 2)] {
        let (kernels, _) = automatic(2.0 / (64 * pairs.count()) as f64, device_s, 0, usize::MAX);
        let mut calls = 0;
        let run = kernels.dense_join_into(pairs, Metric::Cosine, "0.99".parse().unwrap(), &mut |_| {
            calls += 1;
            if calls == last_call { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        assert_eq!((run.unwrap().value, calls), (ControlFlow::Break(()), last_call));
    }
}
