//! Writes every shader for other compilers: `cargo run -p tensor-shaders --example export -- FOLDER`.
//!
//! The folder gets `SHADER.wgsl`, and `SHADER.ENTRY.spv` for each entry point. The SPIR-V is what wgpu makes of the
//! kernels' pipelines on a Vulkan 1.3 device with robust buffer access.

use std::error::Error;
use std::path::PathBuf;
use std::{env, fs};

use naga::ShaderStage;
use naga::back::spv;
use naga::proc::{BoundsCheckPolicies, BoundsCheckPolicy};
use naga::valid::{Capabilities, ValidationFlags, Validator};
use tensor_shaders::SHADERS;

fn main() -> Result<(), Box<dyn Error>> {
    let folder = PathBuf::from(env::args_os().nth(1).ok_or("usage: export FOLDER")?);
    fs::create_dir_all(&folder)?;
    let options = spv::Options {
        lang_version: (1, 6),
        bounds_check_policies: BoundsCheckPolicies {
            index: BoundsCheckPolicy::Restrict,
            ..Default::default()
        },
        zero_initialize_workgroup_memory: spv::ZeroInitializeWorkgroupMemoryMode::None,
        force_loop_bounding: false,
        ..Default::default()
    };
    for shader in SHADERS {
        fs::write(folder.join(format!("{}.wgsl", shader.name)), shader.source)?;
        let module = naga::front::wgsl::parse_str(shader.source)?;
        let info = Validator::new(ValidationFlags::all(), Capabilities::all()).validate(&module)?;
        for entry in shader.entries {
            let pipeline = spv::PipelineOptions {
                shader_stage: ShaderStage::Compute,
                entry_point: entry.name.to_owned(),
            };
            let words = spv::write_vec(&module, &info, &options, Some(&pipeline))?;
            fs::write(
                folder.join(format!("{}.{}.spv", shader.name, entry.name)),
                bytemuck::cast_slice(&words),
            )?;
        }
    }
    Ok(())
}
