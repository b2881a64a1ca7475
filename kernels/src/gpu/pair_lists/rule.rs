//! The rules by which pairs are listed: the shader and parameters of each, and the check of what it returns.

use tensor_shaders::Shader;
use tensor_shaders::all_pairs::Job;
use tensor_shaders::tile::SIDE;

use super::strips::{Region, TileStrip};
use crate::gpu::device::fault::Fault;
use crate::gpu::rows::tile_rows::{add, multiply};
use crate::types::Decimal;

/// Which pairs are listed.
#[derive(Clone, Copy)]
pub(in crate::gpu) enum Rule {
    /// Rows of bits that reach this index.
    Jaccard(Decimal),
    /// Rounded unit vectors that may reach the left row's threshold.
    Cosine,
}

impl Rule {
    pub(super) const fn shader(self) -> &'static Shader {
        match self {
            Self::Jaccard(_) => &tensor_shaders::all_pairs::SHADER,
            Self::Cosine => &tensor_shaders::sparse_join::SHADER,
        }
    }

    /// The parameters of a region whose list has room for `capacity` pairs.
    pub(super) fn job(self, strips: &[TileStrip], region: &Region, capacity: usize) -> Job {
        let left = &strips[region.left.strip].rows;
        let right = &strips[region.right.strip].rows;
        let at_least = match self {
            Self::Jaccard(at_least) => at_least.ten_thousandths().unsigned_abs(),
            Self::Cosine => 0,
        };

        // Tiles and rows of a strip are few.
        Job {
            words: left.words() as u32,
            left_count: left.rows() as u32,
            right_count: right.rows() as u32,
            at_least,
            is_triangle: u32::from(region.is_triangle()),
            first_left: region.left.tiles.start as u32,
            first_right: region.right.tiles.start as u32,
            capacity: capacity as u32,
        }
    }

    /// Checks a region's entries and checksums, and returns its pairs by their rows in the whole input.
    pub(super) fn checked_pairs(
        self,
        strips: &[TileStrip],
        region: &Region,
        entries: &[[u32; 2]],
        checksums: [u32; 2],
    ) -> Result<Vec<(u32, u32)>, Fault> {
        let left = &strips[region.left.strip];
        let right = &strips[region.right.strip];
        let mut expected = left.sums_of(&region.left.tiles).checksums(&right.sums_of(&region.right.tiles));

        let mut pairs = Vec::with_capacity(entries.len());
        for entry in entries {
            let [i, j] = entry.map(|row| row.wrapping_sub(1) as usize);
            let is_inside =
                region.left.tiles.contains(&(i / SIDE)) && region.right.tiles.contains(&(j / SIDE));
            let exists = i < left.rows.rows() && j < right.rows.rows() && (!region.is_triangle() || i < j);
            if !is_inside || !exists {
                return Err(Fault::Mismatch("a pair out of range"));
            }

            // In a join of bytes, each listed pair also adds the product of its weights.
            if !matches!(self, Self::Jaccard(_)) {
                expected = add(expected, multiply(left.rows.infos[i].weights, right.rows.infos[j].weights));
            }
            pairs.push(((left.first + i) as u32, (right.first + j) as u32));
        }

        if checksums != expected {
            return Err(Fault::Mismatch("the checksums of pairs"));
        }
        Ok(pairs)
    }
}
