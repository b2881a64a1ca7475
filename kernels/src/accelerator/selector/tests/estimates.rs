//! Measures devices of every speed, and compares the estimates for large calls with what those truly take.

use super::toy::{Cost, Toy};
use crate::accelerator::Request;
use crate::accelerator::selector::{Work, Workload, slowdown_warning};
use crate::planner::corpus::Corpus;
use crate::platform::cpu_level::CpuLevel;
use crate::run::Class;
use crate::types::{ByteView, DensePairs, Metric, SearchSpec, Thresholds};

const DIM: usize = 384;
const ROWS: usize = 100_000;

/// Products of bytes in a second, from 10¹⁰ to 10¹⁴.
fn rates() -> impl Iterator<Item = f64> {
    (20..=28).map(|half_power| 10f64.powf(f64::from(half_power) / 2.0))
}

fn large_calls() -> Vec<(&'static str, Workload, Cost)> {
    let zeros = vec![0; ROWS * DIM];
    let rows = |count| ByteView::new(&zeros[..count * DIM], count, DIM).unwrap();
    let workload = |request| Workload::of(&request).unwrap();
    let search = |count, queries| {
        let spec = SearchSpec::new(Metric::Dot, Some(10), None);
        let request = Request::Search(&Corpus::unpacked(rows(count)), rows(queries).into(), spec);
        (Workload::of(&request).unwrap(), Cost::search(count, queries, DIM, false))
    };

    let (batch, batch_cost) = search(50_000, 8_000);
    let (labels, labels_cost) = search(1_000, ROWS);
    let pairs = 256 * 65_536;
    vec![
        ("conflicts", Work::example(Class::CosineBytes, ROWS, DIM).into(), Cost::conflicts(ROWS, DIM, 1.0)),
        ("a join", workload(Request::DenseJoin(DensePairs::of(rows(ROWS)))), Cost::join(ROWS, DIM)),
        ("a batch of queries", batch, batch_cost),
        ("many queries in few rows", labels, labels_cost),
        (
            "Lloyd's method",
            workload(Request::KMeans { rows: 150_000, dim: DIM, k: 512, max_iterations: 10 }),
            Cost::lloyd(150_000, 512, DIM, 10),
        ),
        (
            "a window",
            workload(Request::ConflictWindow { pairs, rows: 256, dim: DIM, bytes_on_device: 0 }),
            Cost::window(pairs, DIM),
        ),
    ]
}

fn error_factor(expected_s: f64, true_s: f64) -> f64 {
    (expected_s / true_s).max(true_s / expected_s)
}

#[test]
fn large_calls_are_estimated_closely_and_go_to_the_faster_side() {
    let calls = large_calls();
    for rate in rates() {
        let toy = Toy::with_rate(rate);
        let selector = toy.selector(None);
        selector.measure_all(toy.processors()).unwrap();

        for (name, workload, cost) in &calls {
            let choice = selector.decide(toy.processors(), workload).choice.unwrap();
            let cpu_s = cost.on_cpu();
            let device_s = cost.on_device(rate);
            let case = format!("{name} at {rate:.0e} takes {device_s} s and {cpu_s} s: {choice}");
            assert!(error_factor(choice.gpu().as_secs_f64(), device_s) < 1.5, "{case}");
            assert!(error_factor(choice.cpu.as_secs_f64(), cpu_s) < 1.5, "{case}");
            if error_factor(cpu_s, device_s) >= 3.0 {
                assert_eq!(choice.on_gpu, device_s < cpu_s, "{case}");
            }
        }
    }
}

#[test]
fn a_device_that_states_no_rate_is_measured_on_samples_and_never_overrated() {
    let workload = Work::example(Class::CosineBytes, ROWS, DIM).into();
    for rate in rates() {
        let mut toy = Toy::with_rate(rate);
        toy.stated_rate = None;
        let choice = toy.selector(None).decide(toy.processors(), &workload).choice.unwrap();
        let true_s = Cost::conflicts(ROWS, DIM, 1.0).on_device(rate);
        assert!(choice.gpu().as_secs_f64() > true_s / 2.0, "{rate:.0e}: {choice}");
        assert_eq!(choice.on_gpu, rate > 2e11, "{rate:.0e}: {choice}");
    }
}

#[test]
fn calls_in_which_the_host_takes_longer_than_expected_return_to_the_cpu() {
    let toy = Toy::with_rate(1e14);
    let selector = toy.selector(None);
    selector.measure_all(toy.processors()).unwrap();
    let (_, workload, cost) = large_calls().pop().unwrap();
    let rates = || selector.figures().unwrap().classes[&Class::CosineDeltas].gpu;
    let arithmetic = rates();

    // The CPU is given more work, so that the device is chosen at first.
    let workload = workload.planned(CpuLevel::Avx2, 4e9 * cost.on_cpu());
    let decide = || selector.decide(toy.processors(), &workload).choice.unwrap();
    let first = decide();
    assert!(first.on_gpu, "{first}");
    for _ in 0..20 {
        selector.learn(&workload, true, 3 * first.cpu);
    }
    assert!(!decide().on_gpu, "{}", decide());
    assert_eq!(rates(), arithmetic);
}

#[test]
fn a_forced_device_is_reported_only_if_it_takes_long_and_many_times_as_long_as_the_cpu() {
    let (_, join, _) = large_calls().swap_remove(1);
    let warning = |rate, tree_ns: Option<f64>| {
        let planned = || tree_ns.map_or(join, |ns| join.planned(CpuLevel::Avx2, ns));
        slowdown_warning(Toy::with_rate(rate).processors(), &join, planned)
    };

    let expected = "the GPU is expected to take about 4 min for work that takes the CPU 4 s; \
                    the device auto chooses the faster";
    assert_eq!(warning(1e10, None).unwrap(), expected);
    assert_eq!(warning(3e11, None), None);
    assert!(warning(3e11, Some(2e8)).unwrap().contains("about 7 s for work that takes the CPU 0.20 s"));
    assert_eq!(warning(1e14, Some(1e6)), None);
}

#[test]
fn conflicts_with_many_listed_pairs_stay_on_the_cpu() {
    const ROWS: usize = 20_000;
    let toy = Toy::with_rate(1e14);
    let selector = toy.selector(None);
    selector.measure_all(toy.processors()).unwrap();

    // Rows on 384 axes are nearly all orthogonal, and rows on three are not.
    for (axes, is_on_device) in [(DIM, true), (3, false)] {
        let codes: Vec<i8> = (0..ROWS * DIM).map(|at| i8::from(at % DIM == at / DIM % axes)).collect();
        let rows = ByteView::new(&codes, ROWS, DIM).unwrap();
        let request = Request::CosineConflicts(rows.into(), &Thresholds::default());
        let workload = Workload::of(&request).unwrap();
        let workload = workload.with_listed_pairs(&request).unwrap_or(workload);
        assert_eq!(selector.decide(toy.processors(), &workload).offload.is_ok(), is_on_device, "{axes} axes");
    }
}
