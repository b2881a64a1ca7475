//! The cells of any table: their types, their spelling, and which of them are missing.

pub(super) mod error_codes;
pub(super) mod field;
pub(super) mod gaps;
pub(super) mod id_spelling;
pub(super) mod marks;
pub(super) mod non_finite;
pub(super) mod preference;
pub(super) mod row_text;
pub(super) mod spelling;
