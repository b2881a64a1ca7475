//! Rows of codes in device memory, in strips. A batch of deltas stays cached while it lives, so it is uploaded only
//! once.

use std::any::Any;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use tensor_shaders::conflict_matrix::{MOST_ROWS, SIDE};
use wgpu::BufferUsages;

use super::checksum::{DigitSums, draw_weights};
use super::coded_rows::{CodedRows, Layout};
use super::verifier::Verifier;
use crate::accelerator::host::Phase;
use crate::gpu::device::Gpu;
use crate::gpu::device::fault::Fault;
use crate::gpu::device::memory::{Lease, Reservation};

/// Rows of a strip.
pub(in crate::gpu) const STRIP_ROWS: usize = 1 << 13;
const _: () = assert!(STRIP_ROWS <= MOST_ROWS && STRIP_ROWS.is_multiple_of(SIDE));

/// Rows on a device.
#[derive(Debug)]
pub(in crate::gpu) struct ResidentRows {
    pub(in crate::gpu) strips: Vec<Strip>,
    /// Two weights for each row.
    pub(in crate::gpu) weights: Vec<[u32; 2]>,
    sums: OnceLock<DigitSums>,
    verifier: OnceLock<Verifier>,
    /// Their share of the memory that batches may keep.
    kept: Option<Reservation>,
}

/// Some consecutive rows, in one buffer.
#[derive(Debug)]
pub(in crate::gpu) struct Strip {
    pub(in crate::gpu) rows: Range<usize>,
    pub(in crate::gpu) codes: Lease,
}

impl ResidentRows {
    /// The rows on this device: those that are there already, or else sent now.
    pub(in crate::gpu) fn of(gpu: &Gpu, rows: CodedRows<'_>) -> Result<Arc<Self>, Fault> {
        let CodedRows::Deltas(batch) = rows else { return Self::upload(gpu, rows).map(Arc::new) };
        let slot = || batch.residence().lock();
        let is_here = |resident: &Self| resident.kept.as_ref().is_some_and(|kept| gpu.memory().keeps(kept));
        let cached = slot().clone();
        if let Some(cached) = cached
            && let Ok(resident) = cached.downcast::<Self>()
            && is_here(&resident)
        {
            return Ok(resident);
        }

        // Not under the lock: a thread that waits for others of its pool may be given a query about the same batch.
        let resident = Arc::new(Self::upload(gpu, rows)?);
        *slot() = if resident.kept.is_some() {
            Some(Arc::clone(&resident) as Arc<dyn Any + Send + Sync>)
        } else {
            None
        };
        Ok(resident)
    }

    fn upload(gpu: &Gpu, rows: CodedRows<'_>) -> Result<Self, Fault> {
        let layout = Layout::of(rows);
        let fitting =
            usize::try_from(gpu.max_buffer_bytes()).unwrap_or(usize::MAX) / layout.row_bytes().max(1);
        let strip_rows = (fitting / SIDE * SIDE).clamp(SIDE, STRIP_ROWS);

        let strip = |first: usize| {
            let rows_of_strip = first..(first + strip_rows).min(rows.rows());
            let codes = Phase::Coding.run(|| layout.pack(rows, rows_of_strip.clone()));
            let codes = gpu.memory().upload(gpu, &codes, BufferUsages::STORAGE)?;
            Ok(Strip { rows: rows_of_strip, codes })
        };
        let strips = (0..rows.rows()).step_by(strip_rows).map(strip).collect::<Result<Vec<_>, _>>()?;

        // Where there is no room, they are sent again another time.
        let kept = gpu.memory().reserve(strips.iter().map(|strip| strip.codes.size()).sum()).ok();
        Ok(Self {
            strips,
            weights: draw_weights(rows.rows()),
            sums: OnceLock::new(),
            verifier: OnceLock::new(),
            kept,
        })
    }

    /// What checks the sums of pairs with these rows.
    pub(in crate::gpu) fn verifier(&self, rows: CodedRows<'_>) -> &Verifier {
        self.verifier.get_or_init(|| Verifier::new(rows))
    }

    /// The weighted sums of these rows.
    pub(in crate::gpu) fn sums(&self, rows: CodedRows<'_>) -> &DigitSums {
        if let Some(sums) = self.sums.get() {
            return sums;
        }
        // Computed outside the cell's lock, for the same reason as in `of`.
        let sums = DigitSums::of(rows, &self.weights);
        self.sums.get_or_init(|| sums)
    }
}
