//! Choosing a processor or a GPU, and cancelling: `kernels.md`, `platforms.md` and `gpu.md`.

use std::sync::Arc;
use std::time::Duration;

use tensor_kernels::gpu::{Gpu, LazyGpu, Options};
use tensor_kernels::{Control, CpuLevel, Isa, KernelError, Kernels, RunInfo, Threads};

use crate::Result;

fn processors(level: CpuLevel, threads: Threads) -> Result<[Kernels; 5]> {
    let _: Vec<Isa> = Isa::available();
    Ok([
        Kernels::detect()?.clone(),
        Kernels::scalar()?,
        Kernels::at_level(level, threads)?,
        Kernels::new(Isa::best(), threads)?,
        Kernels::new(Isa::Scalar, threads)?,
    ])
}

fn gpu_options(options: &mut Options) {
    options.timeout = Duration::from_secs(10);
    options.memory_bytes = 2048 << 20;
}

fn gpus(kernels: &Kernels, options: impl Fn() -> Options) -> Result<[Kernels; 3]> {
    Ok([
        kernels.clone().with_accelerator(Arc::new(Gpu::open(0, options())?)),
        kernels.clone().with_accelerator(Arc::new(Gpu::open_or_disable(0, options())?)),
        kernels.clone().with_accelerator(Arc::new(LazyGpu::new(options(), false))),
    ])
}

fn what_ran(info: &RunInfo) -> (String, Isa) {
    (info.to_string(), info.isa)
}

fn cancelling_and_progress(kernels: &Kernels) {
    let control = Control::new();
    let _: Kernels = kernels.with_control(&control);
    let _: Control = control.part(0.25);
    let _: f64 = control.fraction();
    let _ = control.progress();
    control.cancel();
}

fn errors(error: &KernelError) -> bool {
    matches!(
        error,
        KernelError::Cancelled | KernelError::OutOfMemory { .. } | KernelError::FileChanged { .. }
    )
}
