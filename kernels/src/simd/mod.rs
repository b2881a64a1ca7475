//! The fast path on the CPU: one dispatch per batch or block, rayon over fixed blocks.

pub(crate) mod all_pairs;
pub(crate) mod all_pairs_scores;
pub(crate) mod bands;
pub(crate) mod coding;
pub(crate) mod conflict_matrix;
pub(crate) mod conflict_window;
pub(crate) mod cosine_classes;
pub(crate) mod delta;
pub(crate) mod dense_join;
mod f32x8;
pub(crate) mod half;
pub(crate) mod int8;
mod intersect;
pub(crate) mod kmeans;
pub(crate) mod kmeans_codes;
pub(crate) mod nearest;
pub(crate) mod pairs;
mod portable;
pub(crate) mod prepared_pair;
pub(crate) mod quantize;
pub(crate) mod roofs;
mod rounding;
#[cfg(test)]
mod samples;
pub(crate) mod score_matrix;
mod scores;
pub(crate) mod search;
#[cfg(target_arch = "x86_64")]
pub(crate) mod sha256;
pub(crate) mod sparse_join;
pub(crate) mod sparse_pair;
mod stream;
pub(crate) mod tile;
pub(crate) mod variant;
