//! Verifies the rows and the codes of a mapped file as searches reach them.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use crc32c::crc32c;

use crate::dense::bands::{Codes, Guard};
use crate::types::{Bytes, StoredRows};

/// Rows that have not been read, with what verifies them. The first damage that is found is kept.
pub(super) struct LazyChecks {
    pub(super) rows: StoredRows,
    /// A checksum of each row; a file of version 1 has none.
    row_crcs: Option<Bytes>,
    /// Of those checksums, or else of the values.
    crc: u32,
    path: PathBuf,
    /// The checksum of each block of codes, and whether it has been verified.
    blocks: Vec<(u32, AtomicBool)>,
    /// A bit for each row that has been verified.
    verified: Vec<AtomicU64>,
    all_rows: OnceLock<bool>,
    /// Whether all rows and codes have been found sound.
    is_complete: AtomicBool,
    damage: OnceLock<Damage>,
}

#[derive(Clone, Copy)]
pub(super) enum Damage {
    Rows(&'static str),
    Codes,
}

const NOT_FINITE: Damage = Damage::Rows("a row has a value that is not finite");
const MISMATCH: Damage = Damage::Rows("the checksum of the rows does not match");

impl LazyChecks {
    pub(super) fn new(
        path: &Path,
        rows: StoredRows,
        row_crcs: Option<Bytes>,
        crc: u32,
        blocks: &[u32],
    ) -> Self {
        // The bands leave single rows from all over the file.
        rows.bytes.advise_random(!blocks.is_empty());
        let blocks = blocks.iter().map(|&crc| (crc, AtomicBool::new(false))).collect();
        let verified = (0..rows.len().div_ceil(64)).map(|_| AtomicU64::new(0)).collect();
        Self {
            rows,
            row_crcs,
            crc,
            path: path.to_owned(),
            blocks,
            verified,
            all_rows: OnceLock::new(),
            is_complete: AtomicBool::new(false),
            damage: OnceLock::new(),
        }
    }

    /// Verifies all rows and then all codes, up to the first damage, which [`damage`](Self::damage) reports.
    pub(super) fn verify_all(&self, codes: Option<&Codes>) {
        let is_sound = |block| codes.is_some_and(|codes| self.is_sound_block(codes, block));
        if self.are_all_rows_sound() && (0..self.blocks.len()).all(is_sound) {
            self.is_complete.store(true, Relaxed);
        }
    }

    pub(super) fn is_complete(&self) -> bool {
        self.is_complete.load(Relaxed)
    }

    fn is_verified(&self, row: usize) -> bool {
        self.verified[row / 64].load(Relaxed) >> (row % 64) & 1 == 1
    }

    /// Returns `holds`, and records the damage if it is false.
    fn holds(&self, holds: bool, otherwise: Damage) -> bool {
        if !holds {
            self.damage.get_or_init(|| otherwise);
        }
        holds
    }

    /// The damage that has been found so far, with the path of the index.
    pub(super) fn damage(&self) -> Option<(&Path, Damage)> {
        self.damage.get().map(|&damage| (&*self.path, damage))
    }
}

impl Guard for LazyChecks {
    fn are_all_rows_sound(&self) -> bool {
        let check = || {
            self.rows.bytes.advise_random(false);
            let mut rows = 0..self.rows.len();
            match &self.row_crcs {
                Some(crcs) => {
                    self.holds(crc32c(crcs) == self.crc, MISMATCH) && rows.all(|row| self.is_sound_row(row))
                }
                None => {
                    self.holds(rows.all(|row| self.rows.row(row).is_finite()), NOT_FINITE)
                        && self.holds(crc32c(&self.rows.bytes) == self.crc, MISMATCH)
                }
            }
        };
        self.damage.get().is_none() && *self.all_rows.get_or_init(check)
    }

    fn is_sound_block(&self, codes: &Codes, block: usize) -> bool {
        // The index may since have made codes of its own.
        if self.is_complete() {
            return true;
        }
        let (crc, is_verified) = &self.blocks[block];
        if !is_verified.load(Relaxed) && self.holds(crc32c(codes.block(block)) == *crc, Damage::Codes) {
            is_verified.store(true, Relaxed);
        }
        is_verified.load(Relaxed)
    }

    fn request_row(&self, row: usize) {
        if !self.is_verified(row) {
            self.rows.bytes.request(row * self.rows.row_bytes(), self.rows.row_bytes());
        }
    }

    fn is_sound_row(&self, row: usize) -> bool {
        let Some(crcs) = &self.row_crcs else { return self.are_all_rows_sound() };
        let stored = self.rows.row(row);
        if !self.is_verified(row)
            && self.holds(stored.is_finite(), NOT_FINITE)
            && self.holds(stored.checksum().to_le_bytes() == crcs[4 * row..][..4], MISMATCH)
        {
            self.verified[row / 64].fetch_or(1 << (row % 64), Relaxed);
        }
        self.is_verified(row)
    }
}
