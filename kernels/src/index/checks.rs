//! Verifies the rows and the codes of mapped files as searches reach them.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use bytemuck::cast_slice;
use crc32c::crc32c;

use super::IndexError;
use crate::dense::bands::{Codes, Guard};
use crate::types::{Bytes, MappedRows, check_dense};

/// Rows that have not been read, with what verifies them. The first damage that is found is kept.
pub(super) struct LazyChecks {
    pub(super) rows: MappedRows,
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
    damage: OnceLock<Damage>,
}

#[derive(Clone, Copy)]
enum Damage {
    Rows(&'static str),
    Codes,
}

const NOT_FINITE: Damage = Damage::Rows("a row has a value that is not finite");
const MISMATCH: Damage = Damage::Rows("the checksum of the rows does not match");

impl LazyChecks {
    pub(super) fn new(
        path: &Path,
        rows: MappedRows,
        row_crcs: Option<Bytes>,
        crc: u32,
        blocks: &[u32],
    ) -> Self {
        // The bands leave single rows from all over the file.
        rows.advise_random(!blocks.is_empty());
        let blocks = blocks.iter().map(|&crc| (crc, AtomicBool::new(false))).collect();
        let verified = (0..rows.view().rows().div_ceil(64)).map(|_| AtomicU64::new(0)).collect();
        Self {
            rows,
            row_crcs,
            crc,
            path: path.to_owned(),
            blocks,
            verified,
            all_rows: OnceLock::new(),
            damage: OnceLock::new(),
        }
    }

    /// Verifies all rows and then all codes, up to the first damage, which [`result`](Self::result) reports.
    pub(super) fn verify_all(&self, codes: Option<&Codes>) {
        if !self.are_all_rows_sound() {
            return;
        }
        let Some(codes) = codes else { return };
        for block in 0..self.blocks.len() {
            if !self.is_sound_block(codes, block) {
                return;
            }
        }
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

    /// The damage that has been found so far.
    pub(super) fn result(&self) -> Result<(), IndexError> {
        match self.damage.get() {
            None => Ok(()),
            Some(&Damage::Rows(reason)) => Err(IndexError::Damaged { path: self.path.clone(), reason }),
            Some(Damage::Codes) => {
                Err(IndexError::DamagedCodes { path: super::codes_file::path_of(&self.path) })
            }
        }
    }
}

impl Guard for LazyChecks {
    fn are_all_rows_sound(&self) -> bool {
        let check = || {
            self.rows.advise_random(false);
            let view = self.rows.view();
            let values = view.contiguous().unwrap_or_default();
            match &self.row_crcs {
                Some(crcs) => {
                    self.holds(crc32c(crcs) == self.crc, MISMATCH)
                        && (0..view.rows()).all(|row| self.is_sound_row(row))
                }
                None => {
                    self.holds(check_dense(values, view.rows(), view.dim()).is_ok(), NOT_FINITE)
                        && self.holds(crc32c(cast_slice(values)) == self.crc, MISMATCH)
                }
            }
        };
        self.damage.get().is_none() && *self.all_rows.get_or_init(check)
    }

    fn is_sound_block(&self, codes: &Codes, block: usize) -> bool {
        let (crc, is_verified) = &self.blocks[block];
        if !is_verified.load(Relaxed) && self.holds(crc32c(codes.block(block)) == *crc, Damage::Codes) {
            is_verified.store(true, Relaxed);
        }
        is_verified.load(Relaxed)
    }

    fn request_row(&self, row: usize) {
        if !self.is_verified(row) {
            self.rows.request(row);
        }
    }

    fn is_sound_row(&self, row: usize) -> bool {
        let Some(crcs) = &self.row_crcs else { return self.are_all_rows_sound() };
        let values = self.rows.view().row(row);
        if !self.is_verified(row)
            && self.holds(check_dense(values, 1, values.len()).is_ok(), NOT_FINITE)
            && self.holds(crc32c(cast_slice(values)).to_le_bytes() == crcs[4 * row..][..4], MISMATCH)
        {
            self.verified[row / 64].fetch_or(1 << (row % 64), Relaxed);
        }
        self.is_verified(row)
    }
}
