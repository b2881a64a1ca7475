//! Non-temporal stores for outputs too large for any cache.
//!
//! A plain store first fetches the line that it overwrites. Streaming stores do not, which spares a third
//! of the memory traffic of a copy. They pay only for whole lines that nobody reads soon, so results are
//! computed into a buffer that stays in the first-level cache, and large outputs are copied from there.

use bytemuck::Pod;

/// Outputs of fewer bytes are stored plainly: their next reader finds them in a cache.
const MIN_STREAMED_BYTES: usize = if cfg!(test) { 1 << 12 } else { 8 << 20 };
/// Bytes of a buffer that holds more than one row: little, so that loads and streaming stores take turns.
const BUFFER_BYTES: usize = 1 << 10;

/// Rows on their way to an output of `T`.
pub(crate) struct StagingBuffer<T> {
    /// Scratch space for a few rows. It is empty if the output is small enough to be written in place.
    scratch: Vec<T>,
    rows: usize,
}

impl<T: Pod> StagingBuffer<T> {
    /// A buffer for an output of `len` values in rows of `dim` ≥ 1.
    pub(crate) fn new(len: usize, dim: usize) -> Self {
        let rows = (BUFFER_BYTES / size_of::<T>() / dim).max(1);
        let streams = cfg!(target_arch = "x86_64") && len * size_of::<T>() >= MIN_STREAMED_BYTES;
        let scratch = if streams { vec![T::zeroed(); rows * dim] } else { Vec::new() };
        Self { scratch, rows }
    }

    /// Rows that are filled together.
    pub(crate) const fn rows(&self) -> usize {
        self.rows
    }

    /// Where to put the values of `out`, at most [`rows`](Self::rows) rows: then [`flush`](Self::flush) them.
    #[inline(always)]
    pub(crate) fn scratch<'a>(&'a mut self, out: &'a mut [T]) -> &'a mut [T] {
        if self.scratch.is_empty() { out } else { &mut self.scratch[..out.len()] }
    }

    /// Moves what was put into the scratch space to `out`.
    #[inline(always)]
    pub(crate) fn flush(&self, out: &mut [T]) {
        if !self.scratch.is_empty() {
            copy(bytemuck::cast_slice(&self.scratch[..out.len()]), bytemuck::cast_slice_mut(out));
        }
    }
}

impl<T> Drop for StagingBuffer<T> {
    fn drop(&mut self) {
        if !self.scratch.is_empty() {
            finish();
        }
    }
}

/// Copies equally many bytes, whole lines without fetching them. [`finish`] has to be called before another thread
/// reads them. Outside x86-64 it is a plain copy.
#[inline(always)]
pub(crate) fn copy(from: &[u8], to: &mut [u8]) {
    #[cfg(target_arch = "x86_64")]
    super::arch::sse2::stream(from, to);
    #[cfg(not(target_arch = "x86_64"))]
    to.copy_from_slice(from);
}

/// Orders what was streamed before whatever tells another thread that it is there.
pub(crate) fn finish() {
    #[cfg(target_arch = "x86_64")]
    super::arch::sse2::store_fence();
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_length_at_every_offset_is_copied_and_nothing_beside_it() {
        let from: Vec<u8> = (0..250).collect();
        for offset in 0..70 {
            for len in 0..180 {
                let mut to = vec![255; 250];
                super::copy(&from[..len], &mut to[offset..offset + len]);
                super::finish();
                assert_eq!(to[offset..offset + len], from[..len]);
                assert!(to[..offset].iter().chain(&to[offset + len..]).all(|&x| x == 255));
            }
        }
    }
}
