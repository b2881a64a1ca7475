//! Stores that were written apart converge.
