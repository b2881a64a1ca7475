//! Fuzzes the readers of index files.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    tensor_fuzz::indexes(bytes);
});
