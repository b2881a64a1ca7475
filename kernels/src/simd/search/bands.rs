//! Search in prepared rows, which reads only as many of their principal columns as it needs.
//!
//! 1. [`projection`] turns a vector into its principal coordinates, rounded to bytes in *bands* of 64 columns.
//! 2. [`codes`] stores the bands of 32 rows side by side, and a finer copy of each row. Rows lie in the order of their
//!    k-means lists, so the rows of a panel tend to be ruled out together.
//! 3. [`sift`] adds one band after the other to a lower bound of each distance, until no row of the panel is near enough.
//! 4. A [`worker`] measures the rows that are left with their finer codes, and hands shortlists to the usual refinement.
//!
//! [`scan`] leads queries through their lists, and [`self_search`] all rows through each other. The projection and the
//! order of the rows affect speed only. A [`trial`] says whether they pay.

pub(crate) mod codes;
pub(crate) mod projection;
pub(crate) mod scan;
pub(crate) mod self_search;
mod sift;
#[cfg(test)]
mod tests;
pub(crate) mod trial;
mod worker;
