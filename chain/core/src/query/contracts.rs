//! What a rule would have refused in the history.
