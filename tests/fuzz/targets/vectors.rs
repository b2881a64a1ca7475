//! Fuzzes the wire format of vectors.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    tensor_fuzz::vectors(bytes);
});
