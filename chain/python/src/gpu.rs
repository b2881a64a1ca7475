//! Gives kernels their GPU, and turns what happens to it into Python's warnings.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::{Acquire, Release};
use std::sync::{Arc, Mutex, PoisonError};

use pyo3::exceptions::PyRuntimeWarning;
use pyo3::prelude::*;

pub(crate) use self::backend::{with_gpu, with_gpu_where_faster};

/// The warnings of a device. They arise on threads that do not hold the GIL, and wait here for a caller's thread.
#[derive(Clone, Default)]
pub(crate) struct DeviceWarnings(Arc<Waiting>);

#[derive(Default)]
struct Waiting {
    /// Spares nearly every call the lock.
    is_any: AtomicBool,
    messages: Mutex<Vec<String>>,
}

impl DeviceWarnings {
    #[cfg(feature = "gpu")]
    fn receiver(&self) -> impl Fn(&str) + use<> {
        let waiting = Arc::clone(&self.0);
        move |message| {
            waiting.messages.lock().unwrap_or_else(PoisonError::into_inner).push(message.to_owned());
            waiting.is_any.store(true, Release);
        }
    }

    /// Issues each waiting message as a `RuntimeWarning` at the line that called the package.
    pub(crate) fn issue(&self, py: Python<'_>) -> PyResult<()> {
        if !self.0.is_any.load(Acquire) {
            return Ok(());
        }
        self.0.is_any.store(false, Release);

        let messages = std::mem::take(&mut *self.0.messages.lock().unwrap_or_else(PoisonError::into_inner));
        let warn = py.import("tensorchain._inputs")?.getattr("warn")?;
        for message in messages {
            warn.call1((message, py.get_type::<PyRuntimeWarning>()))?;
        }
        Ok(())
    }
}

/// A line for each adapter, and one that says what to do if none is a real GPU. It loads the drivers.
#[pyfunction]
pub(crate) fn adapters() -> Vec<String> {
    backend::adapters()
}

#[cfg(feature = "gpu")]
mod backend {
    use std::sync::{Arc, Once};

    use pyo3::Python;
    use tensor_kernels::gpu::{
        ALLOW_SOFTWARE_ENV, AdapterKind, Gpu, LazyGpu, Options, are_drivers_inherited, driver_advice,
    };
    use tensor_kernels::internal::on_slow_accelerator;
    use tensor_kernels::{Kernels, Selector};

    use super::DeviceWarnings;
    use crate::error::{Error, Result};

    /// The variable of the setting `gpu_memory_mib`, which the commands read too.
    const MEMORY_ENV: &str = "TENSORCHAIN_GPU_MEMORY_MIB";

    /// Each number of threads opens the device again.
    static SOFTWARE_WARNING: Once = Once::new();

    /// Uses the adapter with this number, or else the first, whatever that costs.
    pub(crate) fn with_gpu(
        py: Python<'_>,
        cpu: Kernels,
        adapter: Option<usize>,
        warnings: &DeviceWarnings,
    ) -> Result<Kernels> {
        let number = adapter.unwrap_or(0);
        if are_drivers_inherited() {
            warnings.receiver()(&format!(
                "device gpu:{number}: the CPU computes instead, because this process was forked after its parent had \
                 loaded the GPU's driver, and an inherited driver can hang; use the start method 'spawn'"
            ));
            // It is never opened, so each call reports that no GPU is available.
            return Ok(cpu.with_accelerator(Arc::new(LazyGpu::new(Options::default(), false))));
        }

        let options = options(warnings)?;
        let gpu = py.detach(|| Gpu::open_or_disable(number, options)).map_err(|error| {
            Error::runtime(format!("device gpu:{number}: {error}; device=\"auto\" works without a GPU"))
        })?;

        let is_wanted = adapter.is_some() || allows_software();
        if let Some(warning) = gpu.adapter().software_warning().filter(|_| !is_wanted) {
            SOFTWARE_WARNING.call_once(|| warnings.receiver()(&warning));
        }
        Ok(on_slow_accelerator(cpu.with_accelerator(Arc::new(gpu)), warnings.receiver()))
    }

    /// Loads no driver until there is enough work to repay that.
    pub(crate) fn with_gpu_where_faster(cpu: Kernels, warnings: &DeviceWarnings) -> Result<Kernels> {
        let gpu =
            LazyGpu::new(options(warnings)?, allows_software()).on_failed_self_test(warnings.receiver());
        Ok(cpu.with_accelerator(Arc::new(gpu)).with_selector(Selector::new(std::env::consts::ARCH, None)))
    }

    pub(super) fn adapters() -> Vec<String> {
        let adapters = match tensor_kernels::gpu::adapters() {
            Ok(adapters) => adapters,
            Err(error) => return vec![format!("GPU adapter: none: {error}")],
        };
        let mut lines = Vec::from_iter(adapters.iter().map(|adapter| format!("GPU adapter: {adapter}")));
        if adapters.iter().all(|adapter| adapter.kind == AdapterKind::Software) {
            lines.push(format!("No real GPU was found: {}", driver_advice()));
        }
        lines
    }

    fn options(warnings: &DeviceWarnings) -> Result<Options> {
        let text = std::env::var_os(MEMORY_ENV).filter(|text| !text.is_empty()).unwrap_or_else(|| "0".into());
        let Some(mib @ (0 | 16..=1_048_576)) = text.to_str().and_then(|text| text.parse::<u64>().ok()) else {
            return Err(Error::value(format!("{MEMORY_ENV}: got {text:?}, expected 0, or 16 to 1048576")));
        };
        Ok(Options {
            memory_bytes: mib << 20,
            on_fault: Some(Arc::new(warnings.receiver())),
            ..Options::default()
        })
    }

    fn allows_software() -> bool {
        std::env::var_os(ALLOW_SOFTWARE_ENV).is_some_and(|value| value == "1")
    }
}

#[cfg(not(feature = "gpu"))]
mod backend {
    use pyo3::Python;
    use tensor_kernels::Kernels;

    use super::DeviceWarnings;
    use crate::error::{Error, Result};

    pub(crate) fn with_gpu(
        _: Python<'_>,
        _: Kernels,
        adapter: Option<usize>,
        _: &DeviceWarnings,
    ) -> Result<Kernels> {
        Err(Error::runtime(format!(
            "device gpu:{}: this build has no GPU backend; use device=\"cpu\", or install from source with \
             MATURIN_PEP517_ARGS=\"--features gpu\"",
            adapter.unwrap_or(0)
        )))
    }

    pub(crate) const fn with_gpu_where_faster(cpu: Kernels, _: &DeviceWarnings) -> Result<Kernels> {
        Ok(cpu)
    }

    pub(super) const fn adapters() -> Vec<String> {
        Vec::new()
    }
}
