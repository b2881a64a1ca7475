//! Fuzzes SQL statements.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    tensor_fuzz::sql::text(bytes);
});
