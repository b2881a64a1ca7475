//! Additions: operations that add a delta to the vector that a key holds.
