//! Evaluates the contract in force for a batch.
