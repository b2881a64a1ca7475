//! Rows in the layouts of the device, and the secret sums by which the host checks their products.
//!
//! | layout | its check |
//! |---|---|
//! | `coded_rows`, which `resident_rows` keeps on the device | `checksum`; or `verifier`, which also tests whether a pair is `orthogonal` |
//! | `tile_rows` | its own checksums, with `secret` weights |

pub(super) mod checksum;
pub(super) mod coded_rows;
pub(super) mod orthogonal;
pub(super) mod resident_rows;
pub(super) mod secret;
pub(super) mod tile_rows;
pub(super) mod verifier;
