//! Fuzzes the block decoder.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    tensor_fuzz::blocks(bytes);
});
