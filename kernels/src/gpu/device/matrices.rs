//! Finds out whether an adapter has matrix units that a scan can use, and asks for them.

use tensor_shaders::lists::{MATRICES, MATRIX_SHARED_BYTES, MatrixShader};
use wgpu::CooperativeScalarType::{F16, F32};

/// What a scan on the matrix units needs.
const MATRIX_FEATURES: wgpu::Features = wgpu::Features::EXPERIMENTAL_COOPERATIVE_MATRIX
    .union(wgpu::Features::SHADER_F16)
    .union(wgpu::Features::SUBGROUP);

/// The first scan whose matrices the adapter has.
pub(super) fn matrices_of(adapter: &wgpu::Adapter) -> Option<&'static MatrixShader> {
    let has_room = adapter.limits().max_compute_workgroup_storage_size >= MATRIX_SHARED_BYTES;
    if !adapter.features().contains(MATRIX_FEATURES) || !has_room {
        return None;
    }
    let lanes = adapter.get_info().subgroup_min_size;
    let offered = adapter.cooperative_matrix_properties();
    MATRICES.iter().filter(|scan| lanes >= scan.min_lanes).find(|scan| {
        offered.iter().any(|one| {
            [one.m_size, one.n_size, one.k_size] == [scan.side; 3] && one.ab_type == F16 && one.cr_type == F32
        })
    })
}

/// Adds what a scan on the matrix units needs.
#[expect(unsafe_code, reason = "wgpu calls its cooperative matrices experimental")]
pub(super) fn request_matrices(descriptor: &mut wgpu::DeviceDescriptor<'_>) {
    descriptor.required_features = MATRIX_FEATURES;
    descriptor.required_limits.max_compute_workgroup_storage_size = MATRIX_SHARED_BYTES;
    // SAFETY: wgpu does not check the bounds of a matrix's loads and stores. Only `matrix_scan.wgsl` has any. It loads
    // within tiles, and a buffer of rows always has whole ones. It stores within its subgroup's share of an array that has
    // room for the smallest subgroups that `matrices_of` accepts.
    descriptor.experimental_features = unsafe { wgpu::ExperimentalFeatures::enabled() };
}
