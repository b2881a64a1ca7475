//! Selects the compute device, and explains a fallback to the CPU.

use std::collections::BTreeSet;

use tensor_kernels::{CpuLevel, Fallback, KernelError, Kernels};

use crate::config::{Config, Device};
use crate::exit::{Exit, Failure};

/// Why a build without the feature `gpu` has none.
pub const NO_GPU: &str = "this build has no GPU backend";

/// Opens the kernels that the configuration and `TENSORCHAIN_ISA` ask for.
///
/// # Errors
/// Exit 6 where they are not to be had, or where the two contradict each other; never another device instead.
pub fn open(config: &Config) -> Result<Kernels, Failure> {
    let forced = CpuLevel::from_env().map_err(|error| Failure::new(Exit::BadConfig, error))?;
    let level = match (config.device, forced) {
        // With a GPU, the CPU still makes the exact decisions, at the requested level.
        (Device::Auto | Device::Gpu(_), forced) => forced.unwrap_or_else(CpuLevel::best),
        (Device::Scalar, None | Some(CpuLevel::Scalar)) => CpuLevel::Scalar,
        (Device::Simd, None) => CpuLevel::best(),
        (Device::Simd, Some(level)) if level != CpuLevel::Scalar => level,
        (device, Some(level)) => {
            let message =
                format!("device {device:?} contradicts {}={level}", tensor_kernels::devices::ISA_ENV);
            return Err(Failure::new(Exit::NoDevice, message));
        }
    };
    let kernels = Kernels::at_level(level, config.threads).map_err(|error| match error {
        KernelError::Threads { .. } => Failure::new(Exit::Failed, error),
        error => Failure::new(Exit::NoDevice, error),
    })?;
    match config.device {
        Device::Gpu(number) => gpu::forced(kernels, number, config),
        Device::Auto => gpu::where_faster(kernels, config),
        Device::Scalar | Device::Simd => Ok(kernels),
    }
}

/// Why no GPU computes.
#[must_use]
pub fn why_not(kernels: &Kernels, reason: Fallback) -> String {
    match (reason, kernels.accelerator()) {
        (Fallback::Absent, Some(gpu)) => gpu.name(),
        (reason, _) => reason.in_words().to_owned(),
    }
}

/// The GPU that may be asked, what it computed and why not the rest, in a few words.
#[must_use]
pub fn gpu_in_use(kernels: &Kernels) -> String {
    let Some(gpu) = kernels.accelerator() else { return gpu::NONE.to_owned() };
    let asked = kernels.asked();
    let count = |of: &dyn Fn(Option<Fallback>) -> bool| -> u64 {
        asked.iter().filter(|((_, fallback), _)| of(*fallback)).map(|(_, n)| n).sum()
    };
    let (all, computed) = (count(&|_| true), count(&|fallback| fallback.is_none()));
    let reasons: BTreeSet<Fallback> = asked.keys().filter_map(|(_, fallback)| *fallback).collect();
    let reason = |&reason: &Fallback| format!("{} {reason}", count(&|fallback| fallback == Some(reason)));
    let why = match reasons.is_empty() {
        true => String::new(),
        false => format!(" ({})", reasons.iter().map(reason).collect::<Vec<_>>().join(", ")),
    };
    match computed {
        0 if kernels.selector().is_some() => {
            format!("{}; the CPU computed all {all} comparisons{why}", gpu.name())
        }
        _ => format!("{} computed {computed} of {all} comparisons{why}", gpu.name()),
    }
}

#[cfg(not(feature = "gpu"))]
mod gpu {
    use super::{Config, Exit, Failure, Kernels, NO_GPU};

    pub(super) const NONE: &str = NO_GPU;

    pub(super) fn forced(_: Kernels, number: u32, _: &Config) -> Result<Kernels, Failure> {
        Err(Failure::new(Exit::NoDevice, format!("device gpu:{number}: {NO_GPU}; build with --features gpu")))
    }

    pub(super) fn where_faster(kernels: Kernels, _: &Config) -> Result<Kernels, Failure> {
        Ok(kernels)
    }
}

#[cfg(feature = "gpu")]
mod gpu {
    use std::sync::{Arc, Once};

    use tensor_kernels::gpu::{ALLOW_SOFTWARE_ENV, Gpu, LazyGpu, Options};
    use tensor_kernels::internal::on_slow_accelerator;

    use super::{Config, Exit, Failure, Kernels};
    use crate::config::OnFallback;
    use crate::{calibration, stderr};

    pub(super) const NONE: &str = "none requested";

    static SOFTWARE_WARNING: Once = Once::new();
    static SLOWDOWN_WARNING: Once = Once::new();

    /// Asks this GPU whatever that costs.
    pub(super) fn forced(kernels: Kernels, number: u32, config: &Config) -> Result<Kernels, Failure> {
        let gpu = Gpu::open_or_disable(number as usize, options(config))
            .map_err(|error| Failure::new(Exit::NoDevice, format!("device gpu:{number}: {error}")))?;

        let is_wanted =
            config.adapter_given || std::env::var_os(ALLOW_SOFTWARE_ENV).is_some_and(|value| value == "1");
        if let Some(warning) = gpu.adapter().software_warning().filter(|_| !is_wanted) {
            warn_once(&SOFTWARE_WARNING)(&warning);
        }
        Ok(on_slow_accelerator(kernels.with_accelerator(Arc::new(gpu)), warn_once(&SLOWDOWN_WARNING)))
    }

    /// Asks the most promising GPU for what it is faster at.
    pub(super) fn where_faster(kernels: Kernels, config: &Config) -> Result<Kernels, Failure> {
        let allow_software = match std::env::var_os(ALLOW_SOFTWARE_ENV).unwrap_or_default().to_str() {
            None | Some("" | "0") => false,
            Some("1") => true,
            Some(other) => {
                let message = format!("{ALLOW_SOFTWARE_ENV}={other:?}: expected 1 or 0");
                return Err(Failure::new(Exit::BadConfig, message));
            }
        };
        let gpu = LazyGpu::new(options(config), allow_software)
            .on_failed_self_test(|line| tracing::warn!("{line}"));
        Ok(kernels.with_accelerator(Arc::new(gpu)).with_selector(calibration::selector()))
    }

    /// A command may open its device several times.
    fn warn_once(once: &'static Once) -> impl Fn(&str) {
        move |warning| once.call_once(|| tracing::warn!("{warning}"))
    }

    fn options(config: &Config) -> Options {
        let on_fallback = config.on_fallback;
        let on_fault = Arc::new(move |line: &str| match on_fallback {
            OnFallback::Warn => tracing::warn!("{line}"),
            OnFallback::Error => {
                // As with Ctrl-C: what was acknowledged is durable, so stopping at once is safe.
                tracing::error!("{line}");
                stderr::flush_before_exit();
                std::process::exit(Exit::NoDevice.code().into());
            }
        });
        Options { memory_bytes: config.gpu_memory_bytes, on_fault: Some(on_fault), ..Options::default() }
    }
}
