//! A timeout is reported like any fault, also in the self-test, and only once the process can exit safely.

use std::assert_matches;
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;

use tensor_kernels::gpu::{AdapterKind, Fault, Gpu, LazyGpu, OpenError, Options};
use tensor_kernels::{Accelerator, DensePairs, Fallback, Kernels, Metric};

use crate::rows::{floats, view};
use crate::{kernels, open, options, shared};

const TIMEOUT: Fault = Fault::Timeout(Duration::ZERO);

/// Only a software driver is sure to be still at work when a submission returns.
fn has_software_adapter() -> bool {
    let is_software = shared().is_some_and(|gpu| gpu.adapter().kind == AdapterKind::Software);
    if !is_software {
        tensor_tests::tell("SKIPPED: timeouts are tested on a software adapter");
    }
    is_software
}

/// Why the CPU computed a join, whose pairs must be right.
fn fallback_of_join(gpu: Arc<Gpu>) -> Option<Fallback> {
    let values = floats(400 * 64, 1);
    let pairs = DensePairs::of(view(&values, 64));
    let join = |kernels: Kernels| kernels.dense_join(pairs, Metric::Cosine, "0.2".parse().unwrap()).unwrap();

    let run = join(kernels(gpu));
    assert_eq!(run.value, join(Kernels::scalar().unwrap()).value);
    run.info.fallback
}

#[test]
fn a_self_test_that_times_out_disables_the_device() {
    if !has_software_adapter() {
        return;
    }
    let lines = Arc::new(Mutex::new(Vec::new()));
    let reported = Arc::clone(&lines);
    let on_fault = move |line: &str| reported.lock().unwrap().push(line.to_owned());
    let options = Options { timeout: Duration::ZERO, on_fault: Some(Arc::new(on_fault)), ..options() };

    let refused = Gpu::open(0, options.clone());
    assert_matches!(refused, Err(OpenError::Failed { fault: TIMEOUT, .. }));
    assert!(lines.lock().unwrap().is_empty());

    let gpu = Gpu::open_or_disable(0, options.clone()).unwrap();
    assert!(gpu.is_idle());
    assert_eq!(gpu.fault(), Some(&TIMEOUT));
    assert_eq!(fallback_of_join(Arc::new(gpu)), Some(Fallback::Quarantined));
    assert_eq!(lines.lock().unwrap().len(), 1);

    assert_eq!(LazyGpu::new(options, true).open(), Err(Fallback::Absent));
    assert!(lines.lock().unwrap()[1].contains("timed out after"));
}

#[test]
fn the_driver_has_stopped_when_a_timeout_is_reported() {
    static DEVICE: OnceLock<Weak<Gpu>> = OnceLock::new();
    static WAS_IDLE: OnceLock<bool> = OnceLock::new();
    if !has_software_adapter() {
        return;
    }
    let on_fault = |_: &str| {
        let gpu = DEVICE.get().and_then(Weak::upgrade).unwrap();
        WAS_IDLE.set(gpu.is_idle()).unwrap();
    };
    let gpu = Arc::new(open(Options { on_fault: Some(Arc::new(on_fault)), ..options() }).unwrap());
    DEVICE.set(Arc::downgrade(&gpu)).unwrap();

    gpu.set_timeout(Duration::ZERO);
    assert_eq!(fallback_of_join(gpu), Some(Fallback::Timeout));
    assert_eq!(WAS_IDLE.get(), Some(&true));
}
