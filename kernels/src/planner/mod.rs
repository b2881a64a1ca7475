//! Dense search on the CPU: which method answers a call, on which thread, and what is kept for the next one.
//!
//! 1. A [`source`] describes the call as a *shape*: its sizes, and which search structures exist.
//! 2. [`plan`] chooses the method with the least expected time. It is a pure function of the shape, with all its
//!    figures in [`costs`].
//! 3. [`run`] builds what the method needs, such as [`prepared`] rows, and keeps it in the [`cache`] of the [`corpus`].
//!    A new k-d tree is tried on a sample, and the call is planned again with the result.
//! 4. It masks surplus [`copies`] of equal rows, and calls the kernel in [`dense`](crate::dense).
//!
//! Every method gives the answers of the [reference](crate::dense::reference::search), so the plan affects only the
//! time. An approximate search is an exact one within the lists that [`ivf`] chooses.

mod cache;
mod copies;
pub(crate) mod corpus;
pub(crate) mod costs;
mod inherited;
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
pub(crate) use run::SearchJob;
pub(crate) use source::{Context, SearchSource};
