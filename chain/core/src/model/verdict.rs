//! Verdicts in full: why a changeset was refused, or what became of its additions.
