//! Fuzzes the decoders of the CRDT store.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    tensor_fuzz::crdt(bytes);
});
