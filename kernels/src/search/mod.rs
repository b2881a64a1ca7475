//! Dense search on the CPU: which method answers a call, on which thread, and what is kept for the next one.
//!
//! [`plan`] is a pure function of the call's shape, with all its figures in [`costs`]. [`run`] builds what the method
//! needs, keeps it in the [`cache`] of the corpus, and calls the kernel. [`ivf`] chooses the lists of an approximate
//! search.

mod cache;
mod copies;
pub(crate) mod corpus;
pub(crate) mod costs;
pub(crate) mod ivf;
mod plan;
mod prepared;
mod run;
mod source;
#[cfg(test)]
mod tests;

pub(crate) use cache::{Cache, get_or_make};
pub(crate) use costs::MIN_KEPT_ROWS;
pub(crate) use prepared::{Preparation, Prepared};
pub(crate) use run::Job;
pub(crate) use source::{Context, Source};
