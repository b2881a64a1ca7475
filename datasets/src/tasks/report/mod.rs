//! Reports as HTML: a page, and a histogram of scores.

mod histogram;
pub mod page;

pub use histogram::Histogram;
