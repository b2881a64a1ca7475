//! The choice of CPU code: the scalar reference, portable vectors or SIMD. All give the same answers.
//!
//! This folder only dispatches. [`Engine`] sends each operation to its kernel's reference or to its fast code.

mod bits;
mod engine;
mod joins;
mod operations;

pub(crate) use crate::kmeans::nearest::single::Lookup;
pub(crate) use engine::Engine;
