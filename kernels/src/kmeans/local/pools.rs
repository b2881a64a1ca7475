//! The *pool* of each centroid: about its 256 nearest, in order of distance.
//!
//! Selection needs no branches. The i-th centroid of a list falls into bucket i modulo 256, which keeps its nearest.
//! Close centroids mostly have close numbers, so few of them share a bucket. In a large codebook, each family first
//! selects its *region* in the same way, and its centroids look only there.

use rayon::prelude::*;

use super::centroids::Centroids;
use super::cluster::Cluster;
use super::points::CodedPoints;
use super::sum::Sum;
use crate::coding::PANEL;
use crate::coding::canonical::{Codes, Encoder, Lanes, Line, Panels, Tile};
use crate::platform::aligned::AlignedBuf;
use crate::simd::{LaneSimd, with_integers};

const POOL: usize = 256;
const REGION: usize = 2_048;
/// Up to this many centroids, regions would save no time.
const MAX_WITHOUT_REGIONS: usize = 2 * REGION;

pub(super) struct Pools {
    /// The centroids of each pool.
    len: usize,
    ids: AlignedBuf<u32>,
}

impl Pools {
    pub(super) fn new(k: usize) -> Self {
        let len = POOL.min(k);
        Self { len, ids: AlignedBuf::zeroed(k * len) }
    }

    /// The cost of an update, in compared pairs.
    pub(super) fn comparisons(k: usize) -> usize {
        k * k.min(MAX_WITHOUT_REGIONS)
    }

    pub(super) fn of(&self, id: u32) -> &[u32] {
        &self.ids[id as usize * self.len..][..self.len]
    }

    /// For a centroid that has moved next to `host`. A pool starts with its own centroid, which can make room.
    pub(super) fn adopt(&mut self, host: u32, guest: u32) {
        let of_host = host as usize * self.len;
        let of_guest = guest as usize * self.len;
        self.ids.copy_within(of_host..of_host + self.len, of_guest);
        self.ids[of_host] = guest;
        self.ids[of_guest] = host;
    }

    pub(super) fn update(&mut self, points: &CodedPoints<'_>, clusters: &[Cluster], centroids: &Centroids) {
        let mut all = List::default();
        all.load(points, centroids, 0..centroids.len() as u32);
        let mut pools = Vec::from_iter(
            (0..).zip(self.ids.chunks_exact_mut(self.len)).map(|(owner, ids)| Pool { owner, ids }),
        );
        if centroids.len() <= MAX_WITHOUT_REGIONS {
            pools.par_chunks_mut(PANEL).for_each(|pools| {
                if !points.cancellation.is_cancelled() {
                    fill(points, centroids, pools, &all);
                }
            });
            return;
        }

        let family = |pool: &Pool<'_>| clusters[pool.owner as usize].family;
        pools.sort_by_key(family);
        let mut families = Vec::from_iter(pools.chunk_by_mut(|a, b| family(a) == family(b)));
        families.par_chunks_mut(PANEL).for_each_init(List::default, |region, families| {
            if points.cancellation.is_cancelled() {
                return;
            }
            let means = means_of(points, clusters, families);
            let keys = all.nearest_by_bucket(points, &means.codes, &means.ids(), REGION);
            for (lane, family) in families.iter_mut().enumerate() {
                region.load(points, centroids, keys.iter().map(|keys| all.id_of(keys.0[lane])));
                for pools in family.chunks_mut(PANEL) {
                    fill(points, centroids, pools, region);
                }
            }
        });
    }
}

/// The room for one pool.
struct Pool<'a> {
    owner: u32,
    ids: &'a mut [u32],
}

/// The centroid of each family's points.
fn means_of(points: &CodedPoints<'_>, clusters: &[Cluster], families: &[&mut [Pool<'_>]]) -> Centroids {
    let mut encoder = Encoder::new(points.dim());
    let mut means = Centroids::zeroed(families.len(), points.dim());
    for (at, family) in families.iter().enumerate() {
        let mut sum = Sum::of(points, &[]);
        for pool in &**family {
            sum.merge(&clusters[pool.owner as usize].sum);
        }
        means.slot(at).set(points, &mut encoder, &sum, None);
    }
    means
}

/// Fills up to a panel of pools from a list.
fn fill(points: &CodedPoints<'_>, centroids: &Centroids, pools: &mut [Pool<'_>], list: &List) {
    let owners = Vec::from_iter(pools.iter().map(|pool| pool.owner));
    let buckets = POOL.min(list.ids.len().next_power_of_two());
    let mut keys = list.nearest_by_bucket(points, &centroids.codes, &owners, buckets);
    with_integers!(points.level, |simd| sort_lanes(simd, &mut keys));

    for (lane, pool) in (0..PANEL).zip(pools) {
        for (id, keys) in pool.ids.iter_mut().zip(&keys) {
            *id = list.id_of(keys.0[lane]);
        }
    }
}

/// Centroids to select from. A *key* is a squared distance whose lowest bits are replaced by a position among them.
#[derive(Default)]
struct List {
    ids: Vec<u32>,
    panels: Panels,
    position_bits: i32,
}

impl List {
    fn load(&mut self, points: &CodedPoints<'_>, centroids: &Centroids, ids: impl Iterator<Item = u32>) {
        self.ids.clear();
        self.ids.extend(ids);
        self.panels.load_at(points.level, &centroids.codes, &self.ids);
        self.position_bits = ((self.ids.len().next_power_of_two() - 1) as u32).cast_signed();
    }

    fn id_of(&self, key: i32) -> u32 {
        self.ids[(key & self.position_bits) as usize]
    }

    /// The least key of each bucket, with a lane for each of up to a panel of vectors.
    fn nearest_by_bucket(
        &self,
        points: &CodedPoints<'_>,
        codes: &Codes,
        vectors: &[u32],
        buckets: usize,
    ) -> Vec<Line> {
        let mut panel = Panels::default();
        panel.load_at(points.level, codes, vectors);

        let mut keys = vec![Line([i32::MAX; PANEL]); buckets];
        let mut lanes = Lanes::default();
        let mut tile = Tile::default();
        with_integers!(points.level, |simd| {
            lanes.load(simd, panel.panel(0));
            for first in (0..self.ids.len()).step_by(PANEL) {
                lanes.distances(simd, self.panels.panel(first / PANEL), &mut tile);
                self.keep_least(simd, first, &tile, &mut keys[first & (buckets - 1)..][..PANEL]);
            }
        });
        keys
    }

    /// Updates the buckets of the panel that starts at position `first`.
    #[inline(always)]
    fn keep_least<S: LaneSimd>(&self, simd: S, first: usize, distances: &Tile, buckets: &mut [Line]) {
        let distance_bits = simd.splat(i32::MAX - self.position_bits);
        let mut position = simd.splat((first as u32).cast_signed());
        for (line, bucket) in distances.iter().zip(buckets) {
            for v in 0..S::LINE_VECTORS {
                let key = simd.xor(simd.and(simd.load(&line.0, v), distance_bits), position);
                let least = simd.min(simd.load(&bucket.0, v), key);
                simd.store(&mut bucket.0, v, least);
            }
            position = simd.add(position, simd.splat(1));
        }
    }
}

/// A bitonic sort of each lane. The number of lines is a power of two.
#[inline(always)]
fn sort_lanes<S: LaneSimd>(simd: S, lines: &mut [Line]) {
    for stage in 0..lines.len().ilog2() {
        for step in (0..=stage).rev() {
            // The first step of a merge compares two sorted runs from opposite ends.
            let gap = 1 << step;
            let partner_bits = if step == stage { 2 * gap - 1 } else { gap };
            for pair in 0..lines.len() / 2 {
                let low = pair + (pair & !(gap - 1));
                let high = low ^ partner_bits;
                for v in 0..S::LINE_VECTORS {
                    let a = simd.load(&lines[low].0, v);
                    let b = simd.load(&lines[high].0, v);
                    simd.store(&mut lines[low].0, v, simd.min(a, b));
                    simd.store(&mut lines[high].0, v, simd.max(a, b));
                }
            }
        }
    }
}
