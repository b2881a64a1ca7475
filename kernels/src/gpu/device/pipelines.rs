//! Compiles each kernel once, on first use.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use tensor_shaders::{Access, Binding, Entry, Shader};

use super::Gpu;
use super::fault::Fault;

type Compiled = Arc<OnceLock<Result<wgpu::ComputePipeline, Fault>>>;

/// What has been compiled, by operation and entry point.
#[derive(Debug, Default)]
pub(in crate::gpu) struct Pipelines(Mutex<BTreeMap<(&'static str, &'static str), Compiled>>);

impl Pipelines {
    /// The compiled kernel. Compiling blocks only the threads that need the same one.
    pub(in crate::gpu) fn get(
        &self,
        gpu: &Gpu,
        shader: &Shader,
        entry: Entry,
    ) -> Result<wgpu::ComputePipeline, Fault> {
        let place = {
            let mut compiled = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            Arc::clone(compiled.entry((shader.name, entry.name)).or_default())
        };
        place.get_or_init(|| compile(gpu, shader, entry)).clone()
    }
}

fn compile(gpu: &Gpu, shader: &Shader, entry: Entry) -> Result<wgpu::ComputePipeline, Fault> {
    gpu.checked(|device| {
        let module = module(device, shader);

        // All of the shader's buffers, also those that this entry point leaves alone.
        let entries: Vec<_> =
            (0..).zip(shader.bindings).map(|(binding, declared)| layout_entry(binding, declared)).collect();
        let bindings = wgpu::BindGroupLayoutDescriptor { label: None, entries: &entries };
        let bindings = device.create_bind_group_layout(&bindings);
        let layout = device.create_pipeline_layout(&wgpu::PipelineLayoutDescriptor {
            bind_group_layouts: &[Some(&bindings)],
            ..Default::default()
        });

        device.create_compute_pipeline(&wgpu::ComputePipelineDescriptor {
            label: Some(entry.name),
            layout: Some(&layout),
            module: &module,
            entry_point: Some(entry.name),
            compilation_options: wgpu::PipelineCompilationOptions {
                // On Metal and DX12 one invocation would clear all of it. The shaders write what they read.
                zero_initialize_workgroup_memory: false,
                ..Default::default()
            },
            cache: None,
        })
    })
}

/// Compiles without loop bounding: its 64-bit counter in every loop keeps drivers from unrolling the tiles.
#[expect(unsafe_code, reason = "wgpu cannot know that the loops of a shader end")]
fn module(device: &wgpu::Device, shader: &Shader) -> wgpu::ShaderModule {
    let source = wgpu::ShaderSource::Wgsl(shader.source.into());
    let checks =
        wgpu::ShaderRuntimeChecks { force_loop_bounding: false, ..wgpu::ShaderRuntimeChecks::checked() };
    // SAFETY: bounds checks stay on, so the only obligation is that no loop is endless. The sources are the constants of
    // `tensor_shaders`. Each of their loops consumes the bits of a word, or counts up to a constant or to a size that this
    // module puts into the uniform, and such sizes are too far below 2³² for the counter to wrap.
    unsafe {
        device.create_shader_module_trusted(
            wgpu::ShaderModuleDescriptor { label: Some(shader.name), source },
            checks,
        )
    }
}

fn layout_entry(binding: u32, declared: &Binding) -> wgpu::BindGroupLayoutEntry {
    let ty = match declared.access {
        Access::Uniform => wgpu::BufferBindingType::Uniform,
        Access::Read => wgpu::BufferBindingType::Storage { read_only: true },
        Access::Write => wgpu::BufferBindingType::Storage { read_only: false },
    };
    wgpu::BindGroupLayoutEntry {
        binding,
        visibility: wgpu::ShaderStages::COMPUTE,
        ty: wgpu::BindingType::Buffer {
            ty,
            has_dynamic_offset: false,
            min_binding_size: wgpu::BufferSize::new(declared.bytes as u64),
        },
        count: None,
    }
}
