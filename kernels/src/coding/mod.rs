//! Int8 quantisation of vectors, and proved bounds on their distances from the products of the codes.
//!
//! 1. A [`Frame`] scales and centres vectors, which changes no ranking.
//! 2. A [`Quantizer`] rounds each one to int8 with its own step size, and measures the quantisation error.
//! 3. One side of a product is stored as [`CodedRows`]. They are row-major, so any list of rows can be multiplied. The
//!    other side is stored as [`Panels`], with one vector in each lane, so that no sum crosses lanes.
//! 4. A [`Multiplier`] computes the exact integer products, and [`PanelTerms`] turn them into intervals.
//!
//! k-means takes all four steps. Search takes the second and third, after it has split off the [`heads`] of its
//! vectors. Those, the bands and the dense join get their directions from one PCA ([`principal`]) of a [`sample`].
//! [`fetch`] reads rows as f32, [`selection`] says which ones, and [`wide`] is the vector arithmetic in f64.
//! [`scaling`] keeps squares within the range of f32.
//!
//! These codes depend on the level. They only ever filter, so answers do not. Where codes decide an answer, they are
//! [`canonical`].

pub(crate) mod canonical;
mod coder;
pub(crate) mod fetch;
mod frame;
pub(crate) mod heads;
mod layout;
pub(crate) mod principal;
mod products;
mod quantizer;
mod rounder;
#[cfg(feature = "gpu")]
pub(crate) mod row_coder;
pub(crate) mod sample;
pub(crate) mod scaling;
pub(crate) mod selection;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod wide;

pub(crate) use coder::{Coder, PanelTerms, Terms};
pub(crate) use frame::{FAR, Frame, MAX_DIM, MAX_NORM, Rounding, TINY};
pub(crate) use layout::{CodedRows, PANEL, Panels, RowSource};
pub(crate) use products::{BATCH, Dots, Multiplier, Product};
pub(crate) use quantizer::{Quantized, Quantizer, SEGMENT, Segment};
pub(crate) use rounder::Rounder;
