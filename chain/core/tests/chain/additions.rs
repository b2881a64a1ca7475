//! Tests of additions through the public API.
