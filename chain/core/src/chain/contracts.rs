//! Installs and reads the contract of a chain.
