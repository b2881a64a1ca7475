//! Rows that one operation reads many times. Those that do not fit the device are sent again for each use.

use std::sync::Arc;

use wgpu::BufferUsages;

use super::Gpu;
use super::fault::Fault;
use super::memory::{Lease, Reservation, buffer_size};

pub(in crate::gpu) enum Staged {
    OnDevice { buffer: Arc<Lease>, _kept: Reservation },
    OnHost(Vec<u8>),
}

impl Staged {
    pub(in crate::gpu) fn new(gpu: &Gpu, bytes: &[u8]) -> Result<Self, Fault> {
        Ok(match gpu.memory().reserve(buffer_size(bytes.len() as u64)) {
            Ok(kept) => Self::OnDevice { buffer: upload(gpu, bytes)?, _kept: kept },
            Err(_) => Self::OnHost(bytes.to_vec()),
        })
    }

    /// The device memory that [`buffer`](Self::buffer) takes anew.
    pub(in crate::gpu) fn upload_bytes(&self) -> u64 {
        match self {
            Self::OnDevice { .. } => 0,
            Self::OnHost(bytes) => buffer_size(bytes.len() as u64),
        }
    }

    /// The bytes on the device, for as long as the result lives.
    pub(in crate::gpu) fn buffer(&self, gpu: &Gpu) -> Result<Arc<Lease>, Fault> {
        match self {
            Self::OnDevice { buffer, .. } => Ok(Arc::clone(buffer)),
            Self::OnHost(bytes) => upload(gpu, bytes),
        }
    }
}

fn upload(gpu: &Gpu, bytes: &[u8]) -> Result<Arc<Lease>, Fault> {
    gpu.memory().upload(gpu, bytes, BufferUsages::STORAGE).map(Arc::new)
}
