//! The tables of cases.

pub mod everyday;
pub mod folder;
pub mod named;
pub mod scoreboard;
pub mod sweep;
