//! Fuzzes the log entries of two-phase commit, and a shard that applies them.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    tensor_fuzz::two_phase(bytes);
});
