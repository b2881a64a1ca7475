//! Assigns each row to its nearest centroid: an int8 filter, an f32 filter on its candidates, then exact refinement.
//! Rows with many candidates are compared with all centroids in f32, one row per lane.

use pulp::{Simd, WithSimd};

use super::float::{AssignPanel, Shortlist, TILE, tiles};
use super::greatest_code;
use crate::kmeans::{BLOCK, DensePoints, nearest};
use crate::platform::isa::Level;
use crate::simd::nearest::{ByteCentroids, BytePoints, Candidates, Filter, Found, Frame};
use crate::simd::stream::prefetch_lines;
use crate::simd::tile::{DIM_LIMIT, SIDE};

/// With this many candidates, and at least a third of the centroids, comparing a row with all of them is cheaper.
const MANY: usize = 16;

/// From this many centroids on, their products take most of the time of a round.
const MANY_CENTROIDS: usize = 128;

/// The centroids of one round.
pub(super) struct Assign<'a> {
    level: Level,
    points: &'a DensePoints<'a>,
    centroids: &'a [f32],
    scaled: Vec<f32>,
    tiles: Vec<[f32; TILE]>,
    /// None where a dot product of bytes might not fit 32 bits.
    bytes: Option<ByteCentroids>,
}

impl<'a> Assign<'a> {
    pub(super) fn new(
        level: Level,
        points: &'a DensePoints<'a>,
        frame: &Frame,
        centroids: &'a [f32],
    ) -> Self {
        let rows = || centroids.chunks_exact(points.dim());
        let most = greatest_code(level, points.dim(), rows().len() >= MANY_CENTROIDS);
        Self {
            level,
            points,
            centroids,
            scaled: centroids.iter().map(|&c| points.scaled(c)).collect(),
            tiles: tiles(points, rows()),
            bytes: (points.dim() < DIM_LIMIT).then(|| ByteCentroids::round_up_to(most, frame, true, rows())),
        }
    }

    pub(super) fn shortlist(&self) -> Shortlist<'_> {
        Shortlist::new(self.points, &self.scaled)
    }

    /// Assigns some rows, whose bytes are `points`.
    pub(super) fn rows(&self, rows: &[usize], points: Option<&BytePoints>, out: &mut [u32]) {
        let mut hard = Vec::new();
        if let (Some(points), Some(bytes)) = (points, &self.bytes) {
            let mut filter = Filter::new(self.level, bytes);
            let shortlist = &mut self.shortlist();
            for (panel, out) in out.chunks_mut(SIDE).enumerate() {
                let found = filter.candidates(points, panel);
                let first = panel * SIDE;
                self.level.dispatch(Decide {
                    assign: self,
                    rows,
                    first,
                    found,
                    shortlist,
                    hard: &mut hard,
                    out,
                });
            }
        } else {
            hard.extend(0..rows.len());
        }
        let mut panel = vec![[0.0; BLOCK]; self.points.dim()];
        for places in hard.chunks(BLOCK) {
            let rows = &places.iter().map(|&place| rows[place]).collect::<Vec<_>>();
            let Self { points, centroids, ref tiles, .. } = *self;
            let ids = self.level.dispatch(AssignPanel { points, rows, panel: &mut panel, tiles, centroids });
            for (&place, id) in places.iter().zip(ids) {
                out[place] = id;
            }
        }
    }
}

/// Decides the rows of one panel but for the `hard` ones.
struct Decide<'a, 's> {
    assign: &'a Assign<'a>,
    rows: &'a [usize],
    /// The place of the panel's first row in `rows`. `hard` gets places too.
    first: usize,
    found: &'a Candidates,
    shortlist: &'a mut Shortlist<'s>,
    hard: &'a mut Vec<usize>,
    out: &'a mut [u32],
}

impl WithSimd for Decide<'_, '_> {
    type Output = ();

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) {
        let Assign { points, centroids, .. } = *self.assign;
        let many = MANY.max(centroids.len() / points.dim() / 3);
        // The int8 filter has not read the f32 rows, so they are not in the cache.
        for lane in (0..self.out.len()).filter(|&lane| matches!(self.found.of(lane), Found::OneOf(_))) {
            prefetch_lines(points.row(self.rows[self.first + lane]));
        }
        for (lane, out) in self.out.iter_mut().enumerate() {
            let row = self.rows[self.first + lane];
            match self.found.of(lane) {
                Found::Decided(id) => *out = id,
                Found::OneOf(count) if count as usize >= many => self.hard.push(self.first + lane),
                Found::OneOf(_) => {
                    *out = match self.shortlist.nearest(simd, row, self.found.ids(lane)) {
                        Some(id) => id,
                        None => nearest(points.row(row), centroids, self.found.ids(lane)),
                    }
                }
            }
        }
    }
}
