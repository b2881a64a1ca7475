//! Lets a program end with its own message and exit code where an allocation fails, instead of aborting.
//!
//! Stable Rust has no hook for this, and checks in advance cannot cover other libraries or other threads.
#![expect(unsafe_code, reason = "a global allocator cannot be written without it")]

use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;
use std::ffi::c_int;
use std::sync::OnceLock;

static HANDLER: OnceLock<fn(usize) -> !> = OnceLock::new();

thread_local! {
    static IS_WATCHED: Cell<bool> = const { Cell::new(true) };
}

/// An allocator that calls the handler of [`on_failure`] where the inner one has no memory.
#[derive(Debug)]
pub struct Watched<A>(pub A);

/// Sets the function that ends the program, once. It gets the size of the allocation, also for a `try_reserve`. It runs
/// on the thread that failed, under whatever locks that holds, and is called again if an allocation of its own fails.
pub fn on_failure(handler: fn(usize) -> !) {
    HANDLER.get_or_init(|| handler);
}

/// Ends the process without the destructors of thread-local values, which may allocate or wait for a lock.
pub fn exit_at_once(code: u8) -> ! {
    // SAFETY: this is the function's signature in every C library, and it may be called at any time with any status.
    unsafe extern "C" {
        safe fn _exit(status: c_int) -> !;
    }
    _exit(code.into())
}

/// Makes new threads share the arenas that glibc's allocator has, instead of reserving 64 MiB of addresses for one
/// each. Call it before the program starts its threads. Other C libraries have no such setting.
pub fn use_one_arena() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    // SAFETY: the call takes no pointer, and only stores a limit that the allocator reads before it creates an arena.
    unsafe {
        libc::mallopt(libc::M_ARENA_MAX, 1);
    }
}

/// Makes glibc's allocator return every large block when it is freed. By default it learns to keep those of up to 32 MiB,
/// which saves page faults, but can add half to what a job holds.
pub fn return_large_blocks() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    // SAFETY: the call takes no pointer, and only stores a size that the allocator reads for each new block.
    unsafe {
        libc::mallopt(libc::M_MMAP_THRESHOLD, 128 << 10);
    }
}

/// Runs code that handles a failed allocation itself.
pub(crate) fn unwatched<T>(work: impl FnOnce() -> T) -> T {
    let before = IS_WATCHED.replace(false);
    let result = work();
    IS_WATCHED.set(before);
    result
}

#[inline(always)]
fn checked(block: *mut u8, bytes: usize) -> *mut u8 {
    if block.is_null() {
        report(bytes);
    }
    block
}

/// An allocator must not unwind, and a function with this ABI cannot.
#[cold]
extern "C" fn report(bytes: usize) {
    if let Some(handler) = HANDLER.get().filter(|_| IS_WATCHED.get()) {
        handler(bytes);
    }
}

// SAFETY: every method passes its arguments to the inner allocator and returns that one's result, and none unwinds.
unsafe impl<A: GlobalAlloc> GlobalAlloc for Watched<A> {
    #[inline(always)]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller's contract is that of the inner method.
        checked(unsafe { self.0.alloc(layout) }, layout.size())
    }

    #[inline(always)]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: as in `alloc`.
        checked(unsafe { self.0.alloc_zeroed(layout) }, layout.size())
    }

    #[inline(always)]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, bytes: usize) -> *mut u8 {
        // SAFETY: as in `alloc`, and the block came from the inner allocator.
        checked(unsafe { self.0.realloc(block, layout, bytes) }, bytes)
    }

    #[inline(always)]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: as in `realloc`.
        unsafe { self.0.dealloc(block, layout) }
    }
}
