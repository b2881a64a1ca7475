//! Tests of contracts through the public API.
