//! Training codebooks on the history, and reports on how well they fit it.
