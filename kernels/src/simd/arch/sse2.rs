//! The streaming stores of SSE2, which every x86-64 processor has.

#![expect(unsafe_code, reason = "streaming stores exist only as intrinsics on pointers")]

use std::arch::x86_64::{__m128i, _mm_loadu_si128, _mm_sfence, _mm_stream_si128};

/// Bytes of a cache line.
const LINE: usize = 64;

#[inline(always)]
pub(in crate::simd) fn stream(from: &[u8], to: &mut [u8]) {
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

pub(in crate::simd) fn store_fence() {
    // SAFETY: SSE is part of x86-64; a fence changes no memory.
    unsafe { _mm_sfence() };
}
