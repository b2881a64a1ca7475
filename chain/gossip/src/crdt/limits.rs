//! The limits on keys and values.

use super::CrdtError;

/// The longest key.
pub const MAX_KEY_BYTES: usize = 1_024;
/// The largest value of a register or item of a log.
pub const MAX_VALUE_BYTES: usize = 64 << 10;
/// The size at which a log refuses appends; each item counts 32 bytes more than its value. Appends made apart are all
/// kept, so a log can end up larger.
pub const MAX_LOG_BYTES: usize = 1 << 20;
/// The most components of a pattern's vector.
pub const MAX_DIM: usize = 8_192;
/// The longest citation.
pub const MAX_CITATION_BYTES: usize = 1_024;
/// The total size at which a pattern refuses new citations. Citations added apart are all kept.
pub const MAX_CITATIONS_BYTES: usize = 64 << 10;
/// The highest sequence number of a replica: nine years of a million writes a second.
pub const MAX_SEQUENCE: u64 = 1 << 48;

/// What a log item counts beyond its value, so that empty items are limited too.
pub(super) const LOG_ITEM_OVERHEAD: usize = 32;
/// The largest magnitude of one replica's share of a counter. Sums of shares cannot overflow.
pub(super) const MAX_TOTAL: u128 = 1 << 96;

/// Checks that `key` can be stored.
///
/// # Errors
/// It is empty or longer than [`MAX_KEY_BYTES`].
pub fn check_key(key: &str) -> Result<(), CrdtError> {
    if key.is_empty() {
        return Err(CrdtError::Invalid("the key is empty"));
    }
    check_size("the key", key.len(), MAX_KEY_BYTES)
}

pub(super) const fn check_size(what: &'static str, bytes: usize, limit: usize) -> Result<(), CrdtError> {
    if bytes > limit { Err(CrdtError::TooLarge { what, bytes, limit }) } else { Ok(()) }
}
