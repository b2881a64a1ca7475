//! When a device is opened and measured, and what becomes of an earlier process's figures.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::toy::{OPENING_S, Toy};
use crate::accelerator::Request;
use crate::accelerator::selector::state::{MEASURING, OPENING};
use crate::accelerator::selector::{
    Calibration, Decision, Key, Selector, VERSION, Work, Workload, calibration,
};
use crate::api::Kernels;
use crate::platform::cpu_level::CpuLevel;
use crate::run::{Class, Fallback, Threads};

const CLASS: Class = Class::CosineBytes;

/// 1,000 rows take the toy's CPU 2 ms.
fn conflicts(rows: usize) -> Workload {
    Work::example(CLASS, rows, 384).into()
}

/// What an earlier process has stored of a device.
fn figures_of(rate: f64) -> Calibration {
    let toy = Toy::with_rate(rate);
    let selector = toy.selector(None);
    selector.measure_all(toy.processors()).unwrap();
    selector.figures().unwrap()
}

fn not_asked(reason: Fallback) -> Decision {
    Decision { offload: Err(reason), choice: None }
}

#[test]
fn a_device_is_opened_and_measured_once_the_cpu_has_spent_as_much() {
    let toy = Toy::with_rate(1e10);
    let workload = conflicts(1_000);
    let kept = Arc::new(Mutex::new(Vec::new()));
    let keep = Arc::clone(&kept);
    let selector = toy.selector(None).on_figures(move |figures| keep.lock().unwrap().push(figures.clone()));

    for _ in 0..3 {
        assert_eq!(selector.decide(toy.processors(), &workload), not_asked(Fallback::NotReady));
        assert_eq!((toy.opened.load(Relaxed), selector.figures()), (0, None));
        selector.learn(&workload, false, OPENING / 3 + Duration::from_millis(1));
    }
    let decision = selector.decide(toy.processors(), &workload);
    assert_eq!((decision.offload, toy.opened.load(Relaxed)), (Err(Fallback::Slower), 1));
    let figures = selector.figures().unwrap();
    assert!(figures.is_possible() && figures.classes.contains_key(&CLASS), "{figures:?}");
    assert_eq!((&*figures.key.cpu, &*figures.key.adapter, figures.key.threads), ("a CPU", "toy", 1));
    assert_eq!(*kept.lock().unwrap(), [figures]);
    assert!(selector.explain(&workload.work).contains("on the CPU"));

    // A class without a version is tried once, and its reason stays.
    let other = Work::example(Class::AllPairs, 1_000, 384).into();
    selector.learn(&other, false, MEASURING);
    for _ in 0..2 {
        assert_eq!(selector.decide(toy.processors(), &other), not_asked(Fallback::NoVersion));
    }

    // What is learnt later is handed on in the end.
    selector.learn(&workload, false, decision.choice.unwrap().cpu * 2);
    assert_eq!(kept.lock().unwrap().len(), 1);
    drop(selector);
    let kept = kept.lock().unwrap();
    let rate = |figures: &Calibration| figures.classes[&CLASS].cpu.rate;
    assert!(kept.len() == 2 && rate(&kept[1]) < rate(&kept[0]), "{kept:?}");
}

#[test]
fn one_long_call_is_enough_to_open_and_measure_a_device_and_that_takes_little_time() {
    for rate in [1e9, 1e14] {
        let toy = Toy::with_rate(rate);
        let selector = toy.selector(None);
        let waited =
            toy.time(|| assert!(selector.decide(toy.processors(), &conflicts(100_000)).choice.is_some()));
        assert!(waited < OPENING_S + MEASURING.as_secs_f64(), "{waited} s at {rate:.0e}");
    }
}

#[test]
fn where_there_is_no_device_nobody_looks_twice() {
    let mut toy = Toy::with_rate(1e12);
    toy.is_there = false;
    let workload = conflicts(1_000);
    let selector = toy.selector(None);

    selector.learn(&workload, false, OPENING);
    for _ in 0..3 {
        assert_eq!(selector.decide(toy.processors(), &workload), not_asked(Fallback::Absent));
    }
    assert_eq!(selector.measure_all(toy.processors()), Err(Fallback::Absent));
    assert_eq!(toy.opened.load(Relaxed), 1);
    assert!(selector.explain(&workload.work).contains("no GPU"));
}

#[test]
fn figures_of_another_cpu_or_of_a_release_decide_nothing() {
    let mut figures = calibration::tests::sample();
    for (cpu, threads, version, other) in [
        ("a CPU", 2, VERSION, None),
        ("a CPU", 1, VERSION, Some("number of threads")),
        ("another", 2, VERSION, Some("CPU")),
        // Up to this one, the device's rate included its latency and the host's work.
        ("a CPU", 2, "0.1.4", Some("version")),
    ] {
        figures.key = Key { isa: CpuLevel::Scalar.to_string(), version: version.to_owned(), ..figures.key };
        let kernels = Kernels::at_level(CpuLevel::Scalar, Threads::from_count(threads)).unwrap();
        let selector = Selector::new(cpu, Some(figures.clone()));
        let kernels = kernels.with_accelerator(Arc::new(Toy::with_rate(1e12))).with_selector(selector);

        let selector = kernels.selector().unwrap();
        assert_eq!(selector.figures().is_some(), other.is_none(), "{other:?}");
        let remark = other.map(|part| format!("the cached calibration is for another {part}"));
        assert_eq!(selector.remark(), remark);
    }
}

#[test]
fn figures_of_an_earlier_process_are_used_cold_and_then_warm() {
    let toy = Toy::with_rate(1e13);
    let selector = toy.selector(Some(figures_of(toy.rate)));

    // What one such call would save does not repay opening the device, but that of three does.
    let workload = conflicts(8_000);
    let decision = selector.decide(toy.processors(), &workload);
    assert_eq!((decision.offload, toy.opened.load(Relaxed)), (Err(Fallback::Slower), 0));
    assert!(decision.choice.unwrap().cold.as_secs_f64() > OPENING_S);
    for _ in 0..2 {
        selector.learn(&workload, false, decision.choice.unwrap().cpu);
    }
    let decision = selector.decide(toy.processors(), &workload);
    assert_eq!((decision.offload, toy.opened.load(Relaxed)), (Ok(()), 1));
    assert_eq!((decision.choice.unwrap().cold, selector.remark()), (Duration::ZERO, None));
}

#[test]
fn figures_of_another_device_are_dropped_once_this_one_is_open() {
    let toy = Toy::with_rate(1e10);
    let mut figures = figures_of(1e13);
    figures.key.adapter = "another".to_owned();
    let selector = toy.selector(Some(figures));

    assert!(selector.decide(toy.processors(), &conflicts(15_000)).offload.is_err());
    assert!(selector.remark().unwrap().contains("adapter"));
}

#[test]
fn learnt_rates_are_kept_unless_everything_is_measured_on_demand() {
    let toy = Toy::with_rate(1e13);
    let measured = figures_of(toy.rate);
    let mut learnt = measured.clone();
    for rates in learnt.classes.values_mut() {
        rates.cpu.rate /= 2.0;
        rates.gpu.rate /= 2.0;
    }
    let rates = |figures: &Calibration| [figures.classes[&CLASS].cpu.rate, figures.classes[&CLASS].gpu.rate];

    let selector = toy.selector(Some(learnt.clone()));
    assert_eq!(selector.decide(toy.processors(), &conflicts(100_000)).offload, Ok(()));
    assert_eq!(rates(&selector.figures().unwrap()), rates(&learnt));

    let selector = toy.selector(Some(learnt));
    selector.measure_all(toy.processors()).unwrap();
    assert_eq!(rates(&selector.figures().unwrap()), rates(&measured));
}

#[test]
fn a_long_call_corrects_stored_figures_that_are_far_off_and_a_short_one_does_not_wait_for_that() {
    for (stored_rate, true_rate) in [(1e9, 1e13), (1e13, 1e9)] {
        let toy = Toy::with_rate(true_rate);
        let selector = toy.selector(Some(figures_of(stored_rate)));
        assert_eq!(toy.time(|| _ = selector.decide(toy.processors(), &conflicts(5_000))), 0.0);

        let choice = selector.decide(toy.processors(), &conflicts(100_000)).choice.unwrap();
        assert_eq!(choice.on_gpu, true_rate > stored_rate, "{choice}");
    }
}

#[test]
fn no_device_is_opened_if_the_host_would_take_as_long_as_the_cpu_alone() {
    let figures = figures_of(1e30);
    // Coding these rows takes over a second. One round takes the CPU 0.25 s or 16 s.
    for (k, opened) in [(64, 0), (4_096, 1)] {
        let toy = Toy::with_rate(1e30);
        let workload = Workload::of(&Request::KMeans { rows: 1_000_000, dim: 384, k, max_iterations: 1 });
        toy.selector(Some(figures.clone())).decide(toy.processors(), &workload.unwrap());
        assert_eq!(toy.opened.load(Relaxed), opened);
    }
}
