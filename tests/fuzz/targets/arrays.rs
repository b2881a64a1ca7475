//! Fuzzes the readers of array files.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    tensor_fuzz::arrays(bytes);
});
