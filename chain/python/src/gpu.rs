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

/// A line for each adapter, or one that says why there is none. It loads the drivers.
#[pyfunction]
pub(crate) fn adapters() -> Vec<String> {
    backend::adapters()
}

#[cfg(feature = "gpu")]
mod backend {
    use std::sync::{Arc, Once};

    use pyo3::Python;
    use tensor_kernels::gpu::{ALLOW_SOFTWARE_ENV, Gpu, LazyGpu, Options};
    use tensor_kernels::internal::on_slow_accelerator;
    use tensor_kernels::{Kernels, Selector};

    use super::DeviceWarnings;
    use crate::error::{Error, Result};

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
        let gpu = py.detach(|| Gpu::open_or_disable(number, options(warnings))).map_err(|error| {
            Error::runtime(format!("device gpu:{number}: {error}; device=\"auto\" works without a GPU"))
        })?;

        let is_wanted = adapter.is_some() || allows_software();
        if let Some(warning) = gpu.adapter().software_warning().filter(|_| !is_wanted) {
            SOFTWARE_WARNING.call_once(|| warnings.receiver()(&warning));
        }
        Ok(on_slow_accelerator(cpu.with_accelerator(Arc::new(gpu)), warnings.receiver()))
    }

    /// Loads no driver until there is enough work to repay that.
    pub(crate) fn with_gpu_where_faster(cpu: Kernels, warnings: &DeviceWarnings) -> Kernels {
        let gpu = LazyGpu::new(options(warnings), allows_software()).on_failed_self_test(warnings.receiver());
        cpu.with_accelerator(Arc::new(gpu)).with_selector(Selector::new(std::env::consts::ARCH, None))
    }

    pub(super) fn adapters() -> Vec<String> {
        match tensor_kernels::gpu::adapters() {
            Ok(adapters) => adapters.iter().map(ToString::to_string).collect(),
            Err(error) => vec![format!("none: {error}")],
        }
    }

    fn options(warnings: &DeviceWarnings) -> Options {
        Options { on_fault: Some(Arc::new(warnings.receiver())), ..Options::default() }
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

    pub(crate) const fn with_gpu_where_faster(cpu: Kernels, _: &DeviceWarnings) -> Kernels {
        cpu
    }

    pub(super) const fn adapters() -> Vec<String> {
        Vec::new()
    }
}
