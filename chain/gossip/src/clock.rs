//! A hybrid logical clock.
