//! A round in which few centroids have moved. A row whose centroid stayed can only go to one that moved, so it is compared
//! with those alone. The rows that might go, and those whose centroid moved, are assigned as in any other round.

use pulp::{Simd, WithSimd};
use rayon::prelude::*;

use super::Rows;
use super::assign::Assign;
use super::float::Shortlist;
use crate::kmeans::{DensePoints, TASK};
use crate::simd::nearest::{ByteCentroids, BytePoints, perhaps_nearer};
use crate::simd::tile::SIDE;

/// Rows are read and rounded again, which pays if at most one in this many has a centroid that moved.
const ROWS_PER_MOVED: usize = 3;

/// [`Points::reassign`](crate::kmeans::Points::reassign), or `None` if comparing all rows with all centroids is faster.
pub(super) fn reassign(rows: &Rows<'_>, centroids: &[f32], moved: &[bool], old: &[u32]) -> Option<Vec<u32>> {
    let Rows { level, ref points, ref frame, ref bytes, ref watch, .. } = *rows;
    let displaced = old.iter().filter(|&&id| moved[id as usize]).count();
    if bytes.is_empty() || moved.len() <= SIDE || displaced * ROWS_PER_MOVED > old.len() {
        return None;
    }
    let all = centroids.chunks_exact(points.dim()).zip(moved);
    let movers: Vec<_> = all.filter_map(|(centroid, &moved)| moved.then_some(centroid)).collect();
    let movers = ByteCentroids::round(frame, true, movers.into_iter());
    let assign = Assign::new(level, points, frame, centroids);
    let mut assignments = old.to_vec();
    let tasks = assignments.par_chunks_mut(TASK).zip(bytes).enumerate().filter(|_| !watch.is_cancelled());
    tasks.for_each(|(task, (ids, bytes))| {
        let first = task * TASK;
        let squares = level.dispatch(OwnSquares { shortlist: assign.shortlist(), first, ids, moved });
        let mut near = Vec::new();
        perhaps_nearer(level, bytes, &movers, &squares, &mut near);
        let mut is_open: Vec<bool> = ids.iter().map(|&id| moved[id as usize]).collect();
        near.iter().for_each(|&(row, _)| is_open[row as usize] = true);
        let open: Vec<usize> = (first..).zip(is_open).filter_map(|(row, open)| open.then_some(row)).collect();
        let rounded = BytePoints::round(level, frame, 0..open.len(), |at| points.row(open[at]));
        let mut nearest = vec![0; open.len()];
        assign.rows(&open, Some(&rounded), &mut nearest);
        open.iter().zip(nearest).for_each(|(&row, id)| ids[row - first] = id);
    });
    Some(assignments)
}

/// For each row its squared distance from its centroid in the frame of the bytes, or 0 if that centroid moved.
///
/// [`perhaps_nearer`] allows for the rounding of such a sum, so a centroid that it leaves out is strictly farther.
struct OwnSquares<'a> {
    shortlist: Shortlist<'a>,
    first: usize,
    ids: &'a [u32],
    moved: &'a [bool],
}

impl WithSimd for OwnSquares<'_> {
    type Output = Vec<f32>;

    #[inline(always)]
    fn with_simd<S: Simd>(mut self, simd: S) -> Vec<f32> {
        let (mut squares, to_frame) = (vec![0.0; self.ids.len()], DensePoints::unscaled_square());
        for ((row, &id), square) in (self.first..).zip(self.ids).zip(&mut squares) {
            if !self.moved[id as usize] {
                *square = self.shortlist.squared_distance(simd, row, id) * to_frame;
            }
        }
        squares
    }
}
