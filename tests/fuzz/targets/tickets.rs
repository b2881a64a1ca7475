//! Fuzzes the parser of join tickets.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    tensor_fuzz::tickets(bytes);
});
