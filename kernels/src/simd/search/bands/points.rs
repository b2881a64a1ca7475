//! Rows that meet many sets of centroids, as in the rounds of k-means. They are coded once, as queries.

use std::sync::Arc;

use bytemuck::Zeroable;
use pulp::{Simd, WithSimd};

use super::codes::{BLOCK, Codes, PANELS};
use super::projection::{BAND, Batch, Place, Projection, TOGETHER, bands};
use super::sift::{GROUP, Open, Pass, Probe, Sieve};
use crate::platform::isa::Level;
use crate::simd::tile::SIDE;
use crate::types::SearchRows;

/// The probes of some rows: by group, band and row.
pub(crate) struct Points(Vec<Vec<Probe>>);

/// Coded centroids.
pub(crate) struct Centroids {
    codes: Codes,
    len: usize,
}

impl Centroids {
    pub(crate) fn new(level: Level, projection: &Arc<Projection>, rows: SearchRows<'_>) -> Self {
        let picked = Vec::from_iter(0..rows.rows() as u32);
        Self { codes: Codes::of(level, projection, (rows, &picked)), len: rows.rows() }
    }
}

impl Points {
    pub(crate) fn new(
        level: Level,
        projection: &Projection,
        (rows, picked): (SearchRows<'_>, &[u32]),
    ) -> Self {
        Self(
            picked
                .chunks(GROUP)
                .map(|picked| level.dispatch(Code { level, projection, rows, picked }))
                .collect(),
        )
    }

    /// Lists each row with the centroids, but for its `own`, that may be within its distance, in ascending order. Returns the
    /// number of products that this took.
    pub(crate) fn perhaps_within(
        &self,
        level: Level,
        Centroids { codes, len }: &Centroids,
        (own, distances): (&[u32], &[f64]),
        near: &mut Vec<(u32, u32)>,
    ) -> usize {
        let (mut sieve, mut probes) = (Sieve::new(), Vec::new());
        for (group, own) in own.chunks(GROUP).enumerate() {
            probes.clone_from(&self.0[group]);
            for (probes, &rounding) in probes.chunks_exact_mut(own.len()).zip(&codes.rounding) {
                for (probe, distance) in probes.iter_mut().zip(&distances[group * GROUP..]) {
                    probe.set_reach(distance / codes.projection.step + f64::from(rounding));
                }
            }
            for first in (0..*len).step_by(SIDE) {
                let there = u32::MAX >> (SIDE - (len - first).min(SIDE));
                for (query, &own) in (0..).zip(own) {
                    let own = 1u32.checked_shl(own.wrapping_sub(first as u32)).unwrap_or(0);
                    sieve.push(Open { query, rows: there & !own });
                }
                let (bands, panel) = (codes.block(first / BLOCK).bands, first / SIDE % PANELS);
                for open in sieve.sift(level, Pass { bands, panel, probes: &probes, few: 0, ahead: 0 }) {
                    near.extend(
                        open.lanes().map(|lane| ((group * GROUP) as u32 + open.query, first as u32 + lane)),
                    );
                }
            }
        }
        near.sort_unstable();
        sieve.products * SIDE * BAND
    }
}

/// The probes of one group.
struct Code<'a> {
    level: Level,
    projection: &'a Projection,
    rows: SearchRows<'a>,
    picked: &'a [u32],
}

impl WithSimd for Code<'_> {
    type Output = Vec<Probe>;

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) -> Vec<Probe> {
        let Self { level, projection, rows, picked } = self;
        let mut probes = vec![Probe::zeroed(); bands(projection.dim()) * picked.len()];
        let (mut batch, mut coded) = (Batch::new(projection), Vec::new());
        for (part, together) in picked.chunks(TOGETHER).enumerate() {
            Place { level, batch: &mut batch, rows, picked: together }.with_simd(simd);
            batch.rotate(simd);
            for at in 0..together.len() {
                batch.code(simd, at, &mut coded);
                for (band, coded) in coded.iter().enumerate() {
                    probes[band * picked.len() + part * TOGETHER + at] = Probe::new(coded, 0.0);
                }
            }
        }
        probes
    }
}
