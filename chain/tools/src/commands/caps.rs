//! `caps`: the available SIMD levels and GPUs, and the backend of each kernel.

use std::fmt;
use std::path::PathBuf;

use serde::Serialize;
use tensor_kernels::devices::{Class, Work};
use tensor_kernels::internal::{Agreement, OPERATIONS};
#[cfg(feature = "gpu")]
use tensor_kernels::{Accelerator, devices::Calibration};
use tensor_kernels::{BackendKind, CpuLevel, Fallback, Isa, Kernels, Selector};

use crate::config::Config;
use crate::device;
use crate::exit::Failure;
use crate::format::grouped;
use crate::output;

#[derive(Serialize)]
struct Caps {
    #[serde(skip)]
    program: &'static str,
    version: &'static str,
    isa: Levels,
    /// Finer than `isa`, and what `TENSORCHAIN_ISA` can force.
    level: Levels,
    threads: usize,
    gpu: Gpu,
    operations: Vec<Operation>,
    #[serde(skip_serializing_if = "Option::is_none")]
    selection: Option<Selection>,
}

#[derive(Serialize)]
struct Levels {
    in_use: &'static str,
    levels: Vec<Level>,
}

#[derive(Serialize)]
struct Level {
    name: &'static str,
    available: bool,
}

#[derive(Serialize)]
struct Gpu {
    available: bool,
    /// Which is in use, or why none is.
    reason: String,
    adapters: Vec<Adapter>,
}

#[derive(Serialize)]
struct Adapter {
    device: String,
    name: String,
    kind: &'static str,
    interface: String,
    driver: String,
    tier: u8,
    in_use: bool,
    reason: String,
}

/// Which device is faster, according to the measurements so far.
#[derive(Serialize)]
struct Selection {
    /// Where the figures are kept, if anywhere.
    file: Option<PathBuf>,
    /// Why those of an earlier run were not used.
    #[serde(skip_serializing_if = "Option::is_none")]
    remark: Option<String>,
    /// The figures, as the file has them.
    #[cfg(feature = "gpu")]
    figures: Option<Calibration>,
    examples: Vec<Example>,
}

/// The device that would run an operation at one input size.
#[derive(Serialize)]
struct Example {
    class: &'static str,
    rows: usize,
    dim: usize,
    why: String,
}

#[derive(Serialize)]
struct Operation {
    name: &'static str,
    runs_on: String,
    agreement: &'static str,
    formula: &'static str,
}

impl fmt::Display for Caps {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{} {}", self.program, self.version)?;
        write!(f, "isa        ")?;
        for Level { name, available } in &self.isa.levels {
            let mark = if *name == self.isa.in_use { " (in use)" } else { "" };
            write!(f, "{}{name}{mark}  ", if *available { "" } else { "no " })?;
        }
        let available = self.level.levels.iter().filter(|level| level.available).map(|level| level.name);
        let available = available.collect::<Vec<_>>().join(", ");
        write!(f, "\nlevel      {} (available: {available})", self.level.in_use)?;
        writeln!(f, "\nthreads    {}\ngpu        {}", self.threads, self.gpu.reason)?;
        for Adapter { device, name, kind, interface, driver, tier, reason, .. } in &self.gpu.adapters {
            writeln!(f, "           {device} {name} ({kind}, {interface}, {driver}, tier {tier}): {reason}")?;
        }
        writeln!(f, "\n{:<16} {:<12} {:<10} what it computes", "operation", "runs on", "agreement")?;
        for Operation { name, runs_on, agreement, formula } in &self.operations {
            writeln!(f, "{name:<16} {runs_on:<12} {agreement:<10} {formula}")?;
        }
        self.selection.as_ref().map_or(Ok(()), |selection| selection.fmt(f))
    }
}

impl fmt::Display for Selection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(file) = &self.file {
            writeln!(f, "\nCPU or GPU, by the calibration in {}", file.display())?;
        }
        if let Some(remark) = &self.remark {
            writeln!(f, "recalibrated: {remark}")?;
        }
        writeln!(f, "\n{:<25} {:>16}  device and reason", "work", "rows")?;
        for Example { class, rows, dim, why } in &self.examples {
            writeln!(f, "{class:<25} {:>16}  {why}", format!("{} x {dim}", grouped(*rows as u64)))?;
        }
        Ok(())
    }
}

/// Prints what this machine has.
pub fn run(config: &Config) -> Result<(), Failure> {
    let kernels = device::open(config)?;
    // Calibrate now instead of lazily. If there is nothing to measure, the list of adapters gives the reason.
    let measured = kernels.calibrate();
    let is_disabled = is_gpu_disabled(&kernels);
    let has_gpu = measured.is_ok() && !is_disabled;

    let available = Isa::available();
    let levels =
        Isa::ALL.iter().map(|isa| Level { name: isa.name(), available: available.contains(isa) }).collect();
    let finer =
        CpuLevel::ALL.iter().map(|level| Level { name: level.name(), available: level.is_available() });
    let caps = Caps {
        program: config.program,
        version: env!("CARGO_PKG_VERSION"),
        isa: Levels { in_use: kernels.isa().name(), levels },
        level: Levels { in_use: kernels.level().name(), levels: finer.collect() },
        threads: kernels.threads(),
        gpu: gpu(config, &kernels, is_disabled),
        operations: OPERATIONS.iter().map(|one| operation(&kernels, one, has_gpu)).collect(),
        selection: kernels.selector().filter(|_| measured.is_ok()).map(selection),
    };
    Ok(output::answer(config.output, &caps)?)
}

/// Whether a GPU that was requested by name is out of use, as after a self-test that timed out.
fn is_gpu_disabled(kernels: &Kernels) -> bool {
    kernels.selector().is_none()
        && kernels.accelerator().is_some_and(|gpu| gpu.open() == Err(Fallback::Quarantined))
}

fn operation(kernels: &Kernels, operation: &tensor_kernels::internal::Operation, has_gpu: bool) -> Operation {
    let has = |kind| operation.backends.contains(&kind);
    let is_vectorized = has(kernels.kind()) && kernels.level().vectorizes(operation.name);
    let cpu = if is_vectorized { kernels.kind() } else { BackendKind::Scalar };
    let runs_on = match kernels.accelerator() {
        Some(_) if has_gpu && has(BackendKind::Gpu) && kernels.selector().is_some() => {
            format!("{cpu} or gpu")
        }
        Some(_) if has_gpu && has(BackendKind::Gpu) => BackendKind::Gpu.to_string(),
        _ => cpu.to_string(),
    };
    let agreement = match operation.agreement {
        Agreement::Exact => "exact",
        Agreement::Bounded(_) => "bounded",
    };
    Operation { name: operation.name, runs_on, agreement, formula: operation.formula }
}

/// The device that would be chosen for each operation, from small to large inputs.
fn selection(selector: &Selector) -> Selection {
    const ROWS: [usize; 3] = [1_000, 10_000, 100_000];
    const DIM: usize = 384;
    let example = |class: Class, rows: usize| {
        let why = selector.explain(&Work::example(class, rows, DIM));
        Example { class: class.name(), rows, dim: DIM, why }
    };
    Selection {
        #[cfg(feature = "gpu")]
        file: crate::calibration::path(),
        #[cfg(not(feature = "gpu"))]
        file: None,
        remark: selector.remark(),
        #[cfg(feature = "gpu")]
        figures: selector.figures(),
        examples: Class::ALL.into_iter().flat_map(|class| ROWS.map(|rows| example(class, rows))).collect(),
    }
}

#[cfg(not(feature = "gpu"))]
fn gpu(_: &Config, _: &Kernels, _: bool) -> Gpu {
    Gpu { available: false, reason: format!("none: {}", device::NO_GPU), adapters: Vec::new() }
}

#[cfg(feature = "gpu")]
fn gpu(config: &Config, kernels: &Kernels, is_disabled: bool) -> Gpu {
    use tensor_kernels::gpu::{ALLOW_SOFTWARE_ENV, AdapterKind, adapters};

    use crate::config::Device;

    let found = match adapters() {
        Ok(found) => found,
        Err(error) => {
            return Gpu { available: false, reason: format!("none: {error}"), adapters: Vec::new() };
        }
    };
    let used = kernels.accelerator().map(Accelerator::name);
    let adapter = |adapter: tensor_kernels::gpu::Adapter| {
        let is_chosen = used.as_ref() == Some(&adapter.to_string());
        let in_use = is_chosen && !is_disabled;
        let reason = match (adapter.kind, config.device) {
            (_, Device::Auto) if in_use => "used where it is faster, passed its self-test".to_owned(),
            _ if in_use => "in use, passed its self-test".to_owned(),
            _ if is_chosen => "not in use: its self-test timed out".to_owned(),
            (AdapterKind::Software, Device::Auto) => {
                format!(
                    "not in use: computes on the CPU, slower than simd ({ALLOW_SOFTWARE_ENV}=1 allows it)"
                )
            }
            (_, Device::Auto) => format!("not in use; {}", used.as_deref().unwrap_or("none requested")),
            _ => "not in use: another device was requested".to_owned(),
        };
        Adapter {
            device: format!("gpu:{}", adapter.number),
            name: adapter.name,
            kind: adapter.kind.name(),
            interface: adapter.interface,
            driver: adapter.driver,
            tier: adapter.tier,
            in_use,
            reason,
        }
    };
    let adapters: Vec<_> = found.into_iter().map(adapter).collect();
    let in_use = adapters.iter().find(|adapter| adapter.in_use);
    let reason = match (in_use, used) {
        (Some(adapter), _) => adapter.device.clone(),
        (None, _) if is_disabled => format!("none: {}", Fallback::Quarantined.in_words()),
        // Why the one that was looked for could not be used.
        (None, Some(why)) => why,
        (None, None) => "none requested".to_owned(),
    };
    Gpu { available: true, reason, adapters }
}
