//! Checks in advance that memory is available, since a failed allocation aborts the process.

use std::hint::black_box;

use super::allocator::unwatched;

/// Whether this many more bytes can be allocated at present. Their pages are not touched.
pub(crate) fn is_available(bytes: usize) -> bool {
    let mut probe = Vec::<u8>::new();
    let is_reserved = unwatched(|| probe.try_reserve_exact(bytes).is_ok());
    // The compiler may remove an allocation that nothing sees.
    black_box(&probe);
    is_reserved
}
