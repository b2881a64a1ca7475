//! Every shader, without a graphics processor: it is valid on the least capable adapter for it, is what its declaration says,
//! keeps to the common limits, has floats only where they are bounded, and can be translated to what each operating system runs.
#![forbid(unsafe_code)]
#![expect(clippy::unwrap_used, clippy::panic, reason = "a test that cannot go on has failed")]

use std::sync::LazyLock;

use naga::back::{glsl, hlsl, msl, spv};
use naga::proc::BoundsCheckPolicies;
use naga::valid::{Capabilities, ModuleInfo, ValidationFlags, Validator};
use naga::{
    AddressSpace, Block, Expression, Handle, Module, ShaderStage, Statement, StorageAccess, TypeInner,
};
use tensor_shaders::lists::{self, MATRIX_SHARED_BYTES};
use tensor_shaders::{
    Access, Binding, Entry, MAX_BINDINGS, MAX_INVOCATIONS, MAX_SHARED_BYTES, SHADERS, Shader,
};

fn uses_matrices(name: &str) -> bool {
    lists::MATRICES.iter().any(|matrices| matrices.shader.name == name)
}

/// A source as naga reads it. Unless it uses matrices, it is valid with only what WebGPU requires of every adapter.
fn parse(name: &str, source: &str) -> (Module, ModuleInfo) {
    let capabilities = if uses_matrices(name) { Capabilities::all() } else { Capabilities::empty() };
    let module = naga::front::wgsl::parse_str(source)
        .unwrap_or_else(|error| panic!("{name}: {}", error.emit_to_string(source)));
    let info = Validator::new(ValidationFlags::all(), capabilities)
        .validate(&module)
        .unwrap_or_else(|error| panic!("{name}: {}", error.emit_to_string(source)));
    (module, info)
}

fn shaders() -> impl Iterator<Item = &'static Shader> {
    SHADERS.iter().copied()
}

fn parsed() -> impl Iterator<Item = (&'static Shader, &'static Module, &'static ModuleInfo)> {
    static PARSED: LazyLock<Vec<(Module, ModuleInfo)>> =
        LazyLock::new(|| shaders().map(|shader| parse(shader.name, shader.source)).collect());
    shaders().zip(&*PARSED).map(|(shader, (module, info))| (shader, module, info))
}

/// The bindings of group 0 as the source has them, by number.
fn bindings(module: &Module) -> Vec<(u32, String, Access, usize)> {
    let mut found = Vec::new();
    for (_, variable) in module.global_variables.iter() {
        let Some(binding) = variable.binding else { continue };
        assert_eq!(binding.group, 0, "{:?}", variable.name);
        let access = match variable.space {
            AddressSpace::Uniform => Access::Uniform,
            AddressSpace::Storage { access } if access.contains(StorageAccess::STORE) => Access::Write,
            AddressSpace::Storage { .. } => Access::Read,
            other => panic!("{:?} lies in {other:?}", variable.name),
        };
        let bytes = match module.types[variable.ty].inner {
            TypeInner::Array { stride, .. } => stride,
            ref inner => inner.size(module.to_ctx()),
        };
        found.push((binding.binding, variable.name.clone().unwrap(), access, bytes as usize));
    }
    found.sort_by_key(|binding| binding.0);
    found
}

#[test]
fn a_shader_is_what_its_declaration_says() {
    for (shader, module, _) in parsed() {
        let entries: Vec<_> =
            module.entry_points.iter().map(|entry| (entry.name.as_str(), entry.workgroup_size)).collect();
        let declared = |entry: &Entry| (entry.name, entry.workgroup);
        assert_eq!(entries, shader.entries.iter().map(declared).collect::<Vec<_>>(), "{}", shader.name);

        let declared = |(number, binding): (u32, &Binding)| {
            (number, binding.name.to_owned(), binding.access, binding.bytes)
        };
        let declared: Vec<_> = (0..).zip(shader.bindings).map(declared).collect();
        assert_eq!(bindings(module), declared, "{}", shader.name);
    }
}

#[test]
fn names_are_those_of_files_and_told_apart() {
    for shader in shaders() {
        let name = shader.name;
        let own = format!("{}/wgsl/{name}.wgsl", env!("CARGO_MANIFEST_DIR"));
        let own = std::fs::read_to_string(&own).unwrap_or_else(|error| panic!("{own}: {error}"));
        assert!(shader.source.ends_with(&own), "{} ends with the file of its name", shader.name);
        assert_eq!(shaders().filter(|other| other.name == shader.name).count(), 1, "{}", shader.name);
    }
}

#[test]
fn every_adapter_has_what_a_shader_asks_for() {
    for (shader, module, _) in parsed() {
        assert!(shader.bindings.len() <= MAX_BINDINGS, "{}", shader.name);
        for entry in shader.entries {
            let invocations: u32 = entry.workgroup.iter().product();
            assert!((1..=MAX_INVOCATIONS).contains(&invocations), "{}: {}", shader.name, entry.name);
        }
        let shared =
            module.global_variables.iter().filter(|(_, global)| global.space == AddressSpace::WorkGroup);
        let bytes: u32 = shared.map(|(_, global)| module.types[global.ty].inner.size(module.to_ctx())).sum();
        let most = if uses_matrices(shader.name) { MATRIX_SHARED_BYTES } else { MAX_SHARED_BYTES };
        assert!(bytes <= most, "{}: {bytes} bytes shared", shader.name);
    }
}

/// All of a module in SPIR-V.
fn spirv(module: &Module, info: &ModuleInfo) -> Vec<u32> {
    let options = spv::Options { lang_version: (1, 3), ..spv::Options::default() };
    spv::write_vec(module, info, &options, None).unwrap()
}

/// Whether some value of the module is a float, however it came about: all types are declared in SPIR-V.
fn has_floats(words: &[u32]) -> bool {
    const HEADER: usize = 5;
    const TYPE_FLOAT: u32 = 22;
    let mut at = HEADER;
    while at < words.len() {
        if words[at] & 0xffff == TYPE_FLOAT {
            return true;
        }
        at += (words[at] >> 16) as usize;
    }
    false
}

#[test]
fn only_the_lists_of_candidates_compute_with_floats() {
    for (shader, module, info) in parsed() {
        let is_bounded =
            uses_matrices(shader.name) || [lists::PLAIN.name, lists::SELECT.name].contains(&shader.name);
        assert_eq!(has_floats(&spirv(module, info)), is_bounded, "{}", shader.name);
    }
}

#[test]
fn a_float_is_noticed_in_any_guise() {
    let noticed = |expression: &str| {
        let source = format!(
            "@group(0) @binding(0) var<storage, read_write> x: array<u32>;
             @compute @workgroup_size(1) fn main() {{ x[0] = {expression}; }}"
        );
        let (module, info) = parse(expression, &source);
        has_floats(&spirv(&module, &info))
    };
    assert!(!noticed("x[1] * 3u + countOneBits(x[2])"));
    for float in [
        "u32(f32(x[1]))",
        "u32(sqrt(f32(x[1])))",
        "u32(bitcast<f32>(x[1]) * 0.5)",
        "pack4x8unorm(unpack4x8unorm(x[1]))",
    ] {
        assert!(noticed(float), "{float}");
    }
}

/// The pointers that a block stores to.
fn stores(block: &Block) -> Vec<Handle<Expression>> {
    let of_statement = |statement: &Statement| match statement {
        Statement::Store { pointer, .. } => vec![*pointer],
        Statement::Block(block) => stores(block),
        Statement::If { accept: a, reject: b, .. } | Statement::Loop { body: a, continuing: b, .. } => {
            [stores(a), stores(b)].concat()
        }
        Statement::Switch { cases, .. } => cases.iter().flat_map(|case| stores(&case.body)).collect(),
        _ => Vec::new(),
    };
    block.iter().flat_map(of_statement).collect()
}

/// Whether a vector's component is assigned through a variable index. FXC, the fallback compiler of DX12, refuses that.
fn assigns_variable_component(module: &Module, info: &ModuleInfo) -> bool {
    let functions = module.functions.iter().map(|(handle, function)| (function, &info[handle]));
    let entries = module.entry_points.iter().enumerate();
    let entries = entries.map(|(number, entry)| (&entry.function, info.get_entry_point(number)));
    functions.chain(entries).any(|(function, info)| {
        stores(&function.body).into_iter().any(|pointer| {
            let Expression::Access { base, .. } = function.expressions[pointer] else { return false };
            match *info[base].ty.inner_with(&module.types) {
                TypeInner::Pointer { base, .. } => {
                    matches!(module.types[base].inner, TypeInner::Vector { .. })
                }
                ref other => matches!(other, TypeInner::ValuePointer { .. }),
            }
        })
    })
}

#[test]
fn no_shader_assigns_a_vector_component_through_a_variable_index() {
    let (module, info) =
        parse("refused", "fn f() { var v = vec4(0u); for (var i = 0u; i < 4u; i++) { v[i] = i; } }");
    assert!(assigns_variable_component(&module, &info));
    for (shader, module, info) in parsed() {
        assert!(!assigns_variable_component(module, info), "{}", shader.name);
    }
}

#[test]
fn every_shader_becomes_spirv_msl_hlsl_and_glsl() {
    for (shader, module, info) in parsed().filter(|(shader, ..)| !uses_matrices(shader.name)) {
        assert!(!spirv(module, info).is_empty());
        let options = msl::Options { lang_version: (2, 1), ..msl::Options::default() };
        let (text, _) = msl::write_string(module, info, &options, &msl::PipelineOptions::default()).unwrap();
        assert!(shader.entries.iter().all(|entry| text.contains(entry.name)), "{}", shader.name);

        let (mut text, options, pipeline) = (String::new(), Default::default(), Default::default());
        hlsl::Writer::new(&mut text, &options, &pipeline).write(module, info, None).unwrap();
        assert!(shader.entries.iter().all(|entry| text.contains(entry.name)), "{}", shader.name);

        for entry in shader.entries {
            let pipeline = glsl::PipelineOptions {
                shader_stage: ShaderStage::Compute,
                entry_point: entry.name.into(),
                multiview: None,
            };
            let (mut text, options) = (String::new(), Default::default());
            let policies = BoundsCheckPolicies::default();
            let mut writer =
                glsl::Writer::new(&mut text, module, info, &options, &pipeline, policies).unwrap();
            writer.write().unwrap_or_else(|error| panic!("{}: {}: {error}", shader.name, entry.name));
            assert!(text.contains("void main()"));
        }
    }
}

/// DX12 and OpenGL have no cooperative matrices, and Metal has only those of side 8.
#[test]
fn the_matrices_of_side_8_become_msl() {
    let shader = lists::MATRICES.iter().find(|matrices| matrices.side == 8).unwrap().shader;
    let (module, info) = parse(shader.name, shader.source);
    let options = msl::Options { lang_version: (2, 3), ..msl::Options::default() };
    let (text, _) = msl::write_string(&module, &info, &options, &msl::PipelineOptions::default()).unwrap();
    assert!(text.contains("simdgroup_multiply_accumulate"));
}
