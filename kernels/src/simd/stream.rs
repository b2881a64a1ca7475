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
/// Bytes of a cache line.
#[cfg(target_arch = "x86_64")]
const LINE: usize = 64;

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
/// reads them.
#[cfg(target_arch = "x86_64")]
#[inline(always)]
#[expect(unsafe_code, reason = "streaming stores exist only as intrinsics on pointers")]
pub(crate) fn copy(from: &[u8], to: &mut [u8]) {
    use std::arch::x86_64::{__m128i, _mm_loadu_si128, _mm_stream_si128};

    assert_eq!(from.len(), to.len());

    // Plain stores up to the first boundary of a cache line.
    let head = to.as_ptr().align_offset(LINE).min(to.len());
    let (from_head, from) = from.split_at(head);
    let (to_head, to) = to.split_at_mut(head);
    to_head.copy_from_slice(from_head);

    let (lines, from_tail) = from.as_chunks::<LINE>();
    let (out, to_tail) = to.as_chunks_mut::<LINE>();
    for (line, out) in lines.iter().zip(out) {
        let line = line.as_ptr().cast::<__m128i>();
        let out = out.as_mut_ptr().cast::<__m128i>();
        for quarter in 0..LINE / size_of::<__m128i>() {
            // SAFETY: SSE2 is part of x86-64. Both pointers are to 64 bytes, of which each quarter is read or
            // written; `out` is 64-byte aligned because `head` was cut off.
            unsafe { _mm_stream_si128(out.add(quarter), _mm_loadu_si128(line.add(quarter))) };
        }
    }
    to_tail.copy_from_slice(from_tail);
}

/// Copies equally many bytes; this architecture has no streaming stores that we use.
#[cfg(not(target_arch = "x86_64"))]
#[inline(always)]
pub(crate) fn copy(from: &[u8], to: &mut [u8]) {
    to.copy_from_slice(from);
}

/// Orders what was streamed before whatever tells another thread that it is there.
#[cfg_attr(target_arch = "x86_64", expect(unsafe_code, reason = "the fence is an intrinsic"))]
pub(crate) fn finish() {
    #[cfg(target_arch = "x86_64")]
    // SAFETY: SSE is part of x86-64; a fence changes no memory.
    unsafe {
        std::arch::x86_64::_mm_sfence();
    }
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
