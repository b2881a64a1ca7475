//! Ends a command with a message and exit code 1 when it reaches the limit of `ulimit -v` or `-d`.
//!
//! Commands check their large allocations in advance, and then name a remedy. This covers all others.

use std::cell::Cell;
use std::fmt::Arguments;
use std::io::{self, Write};
use std::sync::OnceLock;
use std::{env, fs, panic};

use tensor_datasets::files::fits_in_memory;
use tensor_kernels::internal::allocator;

use crate::exit::Exit;
use crate::interrupt;

/// The default stack of a new thread.
const STACK_BYTES: u64 = 2 << 20;

static PROGRAM: OnceLock<&str> = OnceLock::new();

fn is_limited(resource: &str) -> bool {
    let limits = fs::read_to_string("/proc/self/limits").unwrap_or_default();
    limits.split_once(resource).is_some_and(|(_, rest)| !rest.trim_start().starts_with("unlimited"))
}

/// Whether `ulimit -v` or `-d` is in force.
#[must_use]
pub fn has_limit() -> bool {
    is_limited("Max address space") || is_limited("Max data size")
}

/// Under `ulimit -v` or `-d`, limits glibc's allocator to one arena, unless the user has chosen a number. Call it first.
///
/// By default each new thread reserves 64 MiB of addresses, and glibc aborts if a starting thread finds no page left.
/// What one arena has freed also still counts against both limits, and no other arena can use it.
pub fn share_one_arena() {
    if env::var_os("MALLOC_ARENA_MAX").is_none() && has_limit() {
        allocator::use_one_arena();
    }
}

/// Takes effect only under such a limit, and only if the program's allocator is [`allocator::Watched`]. Call it after
/// logging has started, which may replace the panic hook.
pub fn install(program: &'static str) {
    if !has_limit() {
        return;
    }
    PROGRAM.get_or_init(|| program);
    allocator::on_failure(|bytes| end(format_args!("another {bytes} bytes are not available")));
    // Stacks and the memory of C libraries do not come from the allocator, and their users panic if there is none.
    let earlier = panic::take_hook();
    panic::set_hook(Box::new(move |panic| match fits_in_memory(STACK_BYTES) {
        true => earlier(panic),
        false => end(format_args!("{}", panic.payload_as_str().unwrap_or("a thread panicked"))),
    }));
}

/// The message needs no allocation.
fn end(cause: Arguments<'_>) -> ! {
    thread_local! {
        static IS_ENDING: Cell<bool> = const { Cell::new(false) };
    }
    // Removing nested folders allocates, and may lead here again.
    if !IS_ENDING.replace(true) {
        // Other threads that fail wait for this lock until the process has ended.
        let mut stderr = io::stderr().lock();
        let program = PROGRAM.get().copied().unwrap_or_default();
        let _ = writeln!(stderr, "{program}: out of memory: {cause}; raise the limit of `ulimit`");
        interrupt::clean_up_without_memory();
        std::mem::forget(stderr);
    }
    allocator::exit_at_once(Exit::Failed.code())
}
