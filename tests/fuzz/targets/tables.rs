//! Fuzzes the readers of text tables.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    tensor_fuzz::tables(bytes);
});
