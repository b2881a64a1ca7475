//! Fuzzes the messages of the PostgreSQL protocol.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    tensor_fuzz::sql::protocol(bytes);
});
