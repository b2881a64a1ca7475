//! Tests of codebooks through the public API.
