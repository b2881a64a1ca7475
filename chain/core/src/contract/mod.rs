//! Contracts: geometric rules on vectors that every commit must satisfy.
