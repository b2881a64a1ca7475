//! Search and joins of sets by Jaccard index or Hamming distance. A set is a sparse row or a row of packed bits.
//!
//! Both scores follow from the sizes of two sets and the number of elements that they share. [`planes`] stores 512 sets
//! of similar size as one bit plane for each column. A query adds the planes of its own columns ([`counts`]), and
//! [`search`] looks only at the rows whose count is as high as its [`nearest`] rows so far demand. For a few queries of
//! packed rows, [`popcount`] reads the rows as they are; [`packed`] chooses between the two. All of it is integer
//! arithmetic, so nothing needs refining.

mod counts;
mod nearest;
pub(crate) mod packed;
mod planes;
mod popcount;
mod search;
#[cfg(test)]
mod tests;

pub(crate) use self::nearest::{NearestSets, SetGoal};
pub(crate) use self::planes::Planes;
pub(crate) use self::search::SparseQueries;
