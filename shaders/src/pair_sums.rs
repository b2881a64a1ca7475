//! The kernel that writes the sums of every pair of rows, so that the host can check and compare them itself.
//!
//! Bindings, in order: a [`Job`], left codes and right codes as for [`SHADER`](crate::conflict_matrix::SHADER),
//! and the sums. Of the job it reads only the rows and their layout. Pair (i, j) is at i · `right_rows` + j: two words,
//! the low one first, of the signed number dot · 2^[`SHARED_BITS`] + shared positions.

use crate::conflict_matrix::{Job, MOST_DIMENSIONS};
use crate::{Binding, Entry, Shader, compose};

/// Low bits of a pair's number that count its shared positions.
pub const SHARED_BITS: u32 = 14;

const _: () = assert!(MOST_DIMENSIONS < 1 << SHARED_BITS);

/// 32 right rows (x) and 32 left rows (y).
pub const SUMS: Entry = Entry { name: "pair_sums", workgroup: [8, 8, 1] };

/// The shader.
pub const SHADER: Shader = Shader {
    name: "pair_sums",
    source: compose!("wide", "pairs", "pair_sums"),
    entries: &[SUMS],
    bindings: &[
        Binding::uniform::<Job>("job"),
        Binding::read::<[u32; 4]>("left_codes"),
        Binding::read::<[u32; 4]>("right_codes"),
        Binding::write::<[u32; 2]>("all_sums"),
    ],
};
