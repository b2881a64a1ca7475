//! Reads, writes and verifies the files of an index.
//!
//! [`saving`] and [`opening`] follow the format of [`mod@file`], [`graph_file`], [`upkeep_file`] and
//! [`limits_file`]; a [`codes_file`]
//! or a [`nodes_file`] holds what can be rebuilt. Files are [replaced](replacing) [atomically](atomic). Of a mapped
//! file, [`checks`] reports damage in the parts that are read, and [`open_file`] notices a modification.

pub(super) mod atomic;
pub(super) mod checked_range;
pub(super) mod checks;
pub(super) mod codes_file;
pub(super) mod file;
pub(super) mod graph_file;
pub(super) mod limits_file;
pub(super) mod nodes_file;
pub(super) mod open_file;
pub(super) mod opening;
pub(super) mod replacing;
pub(super) mod saving;
pub(super) mod upkeep_file;
