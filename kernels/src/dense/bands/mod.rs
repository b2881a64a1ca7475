//! Search in prepared rows, which reads only as many of their four-bit PCA codes as it needs.
//!
//! 1. The rows are sorted into IVF [`lists`]. A row minus its [centroid](centroids) is its *residual*.
//! 2. A [`projection`] in [`fixed`] point turns residuals and queries into principal coordinates, in *bands* of 64
//!    columns.
//! 3. [`encode`] writes each band of a *panel* of sixteen rows in four bits per column. [`codes`] defines their layout,
//!    and proves the bound.
//! 4. A [`worker`] adds the [`products`] of one band after the other to an upper bound of each key, until no row of the
//!    panel reaches the cutoff. The rows that survive all bands go to the f32 filter.
//!
//! [`scan`] visits each query's lists, and a [`trial`] measures how much they read. A batch with a filter reads a copy of
//! the [`allowed`] rows. None of this affects an answer.

mod allowed;
mod centroids;
mod codes;
mod encode;
mod fixed;
mod known;
mod lists;
mod products;
mod projection;
mod scan;
#[cfg(test)]
mod tests;
mod trial;
mod worker;

pub(crate) use allowed::is_worth_copying;
pub(crate) use centroids::{CodedCentroids, Located};
pub(crate) use codes::{Codes, Guard};
pub(crate) use encode::Encoder;
pub(crate) use fixed::Matrix;
pub(crate) use known::KnownCodes;
pub(crate) use lists::{Members, Probe};
pub(crate) use projection::{BAND, MAX_DIM, Projection, bands};
pub(crate) use scan::Banded;
pub(crate) use trial::Profile;
