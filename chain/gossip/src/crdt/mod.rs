//! The replicated data types and their join.
