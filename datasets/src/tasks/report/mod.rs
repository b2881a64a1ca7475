//! Reports as HTML: a page, and a histogram of scores.

mod duplicates;
mod examples;
mod histogram;
mod labels;
pub mod page;

pub use duplicates::{Criterion, DuplicatesReport};
pub use examples::ExamplesReport;
pub use histogram::Histogram;
pub use labels::{LABEL_CHARS, item_label, label, older_label, shortened};
