//! Tells when an accelerator that is used without a selector will take far longer than the CPU.
//!
//! Nothing is calibrated then. The device's time comes from its stated rate, and the CPU's from the planners.

use std::time::Duration;

use super::LONG_CALL;
use super::host_model::HostModel;
use super::processors::Processors;
use super::work::products_per_unit;
use super::workload::Workload;
use crate::accelerator::seconds;

/// How many times as long the device has to take. Either estimate can be off by a factor of two.
const MANY_TIMES: u32 = 5;

/// The warning for a long call, if it needs one. `planned` adds what the CPU's planner knows.
pub(crate) fn slowdown_warning(
    processors: Processors<'_>,
    workload: &Workload,
    planned: impl FnOnce() -> Workload,
) -> Option<String> {
    let rate = processors.accelerator.products_per_second(workload.work.class)?
        / products_per_unit(workload.work.class);
    let host = HostModel::new(processors.accelerator.host_costs(), processors.threads());
    let device = seconds(workload.work.gpu / rate + host.seconds(workload));
    if device < LONG_CALL {
        return None;
    }

    let cpu = planned().nominal_cpu_time(processors);
    (device > cpu.saturating_mul(MANY_TIMES)).then(|| {
        format!(
            "the GPU is expected to take about {} for work that takes the CPU {}; the device auto chooses the faster",
            rounded(device),
            rounded(cpu)
        )
    })
}

fn rounded(time: Duration) -> String {
    match time.as_secs_f64() {
        ..0.01 => "under 0.01 s".to_owned(),
        seconds @ ..1.0 => format!("{seconds:.2} s"),
        seconds @ ..120.0 => format!("{seconds:.0} s"),
        seconds @ ..7_200.0 => format!("{:.0} min", seconds / 60.0),
        seconds => format!("{:.0} h", seconds / 3_600.0),
    }
}
