//! Fuzzes the decoders of peer frames and Raft messages.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    tensor_fuzz::peers(bytes);
});
