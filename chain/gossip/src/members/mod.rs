//! Failure detection by SWIM.
