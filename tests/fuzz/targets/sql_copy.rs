//! Fuzzes the data of `COPY FROM`.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    tensor_fuzz::sql::copy(bytes);
});
