//! Fuzzes the packets of failure detection.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    tensor_fuzz::members(bytes);
});
