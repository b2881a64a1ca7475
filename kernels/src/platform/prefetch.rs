//! Asks the processor for cache lines before they are read.

/// Asks for the line `ahead` bytes behind `at`, while there is something else to do than to wait for it.
#[inline(always)]
#[cfg_attr(
    any(target_arch = "x86_64", target_arch = "aarch64"),
    expect(unsafe_code, reason = "a prefetch is an intrinsic on a pointer, or assembly")
)]
pub(crate) fn prefetch<T: ?Sized>(at: &T, ahead: usize) {
    let line = std::ptr::from_ref(at).cast::<i8>().wrapping_add(ahead);

    #[cfg(target_arch = "x86_64")]
    // SAFETY: a prefetch reads nothing and faults nowhere, whatever the address.
    unsafe {
        use std::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
        _mm_prefetch::<_MM_HINT_T0>(line);
    }

    // Callers step by 64 bytes. Apple's lines have 128, so there every second request finds its line on the way.
    #[cfg(target_arch = "aarch64")]
    // SAFETY: as above.
    unsafe {
        std::arch::asm!("prfm pldl1keep, [{}]", in(reg) line.addr(), options(nomem, nostack, preserves_flags));
    }
}

/// Asks for the lines of a slice, as far as the hardware needs to notice that it is read in order.
#[inline(always)]
pub(crate) fn prefetch_all<T>(items: &[T]) {
    if let Some(first) = items.first() {
        for line in 0..=size_of_val(items).min(512) / 64 {
            prefetch(first, 64 * line);
        }
    }
}

/// Starts loading the first lines of a row; the hardware prefetcher follows from there.
#[inline(always)]
pub(crate) fn prefetch_lines<T>(row: &[T]) {
    for line in row.iter().step_by(64 / size_of::<T>()).take(24) {
        prefetch(line, 0);
    }
}
