//! Adding to the vector that a key holds.
