//! Lists of candidates with a rising need: the one filter behind the searches, joins and k-means of dense rows.
//!
//! 1. **Pack.** The host centres the rows and rounds them to float16, on all threads, straight into the staging buffers.
//!    [`space`] proves the bounds. A [`table`] is stored in a scattered order, so any range of it is a fair sample.
//! 2. **Scan.** The device multiplies rows with columns on its faster [`tile`], and appends each partner that reaches a
//!    row's need to that row's list. If a table meets itself, a product serves both rows.
//! 3. **Select.** For the k nearest, the columns come in growing [`rounds`]. After each, a row's need rises to what its
//!    k-th best candidate is sure to reach. A threshold is a need that never rises.
//! 4. **Again.** No list is cut short. A row whose list overflowed meets all columns again, with its last need and more
//!    room. Only crowds, and rows beyond the range of float16, are left to the CPU.
//! 5. **Rank.** The caller decides among the candidates exactly, while the device scans for the next [`batch`].
//!
//! [`lister`] drives these steps, and [`buffers`] has their dispatches.

mod batch;
mod buffers;
mod lister;
mod rounds;
mod space;
mod table;
mod tile;

use tensor_shaders::lists::{MAX_TABLE_TILES, TILE};

pub(super) use self::batch::{Asked, Batch, List};
pub(super) use self::buffers::Reading;
pub(super) use self::lister::{Lister, Queries};
pub(super) use self::space::{Packer, Role, Space, key_of};
pub(super) use self::table::Table;
pub(super) use self::tile::fastest_tile;
use crate::run::Fallback;

/// The most partners that a selection keeps.
pub(super) const MAX_K: usize = 1_024;
/// With more components, the bound on the device's sums would be a noticeable part of a cosine.
const MAX_DIMENSIONS: usize = 1 << 16;

/// Checks that the device supports a table of this shape, and that `pairs` are at least `least_pairs`.
pub(super) fn check_shape(least_pairs: u64, pairs: u64, rows: usize, dim: usize) -> Result<(), Fallback> {
    if dim > MAX_DIMENSIONS {
        return Err(Fallback::TooWide);
    }
    if rows > MAX_TABLE_TILES * TILE {
        return Err(Fallback::NoVersion);
    }
    if dim == 0 || pairs < least_pairs.max(1) {
        return Err(Fallback::TooFew);
    }
    Ok(())
}
