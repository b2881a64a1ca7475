//! Turns the neighbours among points into those among rows, by putting back the equal rows and the rows of zeros.

use super::Request;
use crate::approximate::job::Job;
use crate::approximate::points::Points;
use crate::dense::search::chosen::Chosen;
use crate::exact::ScoreError;
use crate::platform::isa::Level;
use crate::types::{EqualRows, Metric, Neighbor, RowMask, SearchSpec};

pub(super) struct Copies<'a> {
    level: Option<Level>,
    request: Request<'a>,
    equal: &'a EqualRows,
    /// The rows that equal another. Unlike their groups, this stays in the cache.
    repeated: RowMask,
    /// For the cosine, the rows that have no point.
    zero_rows: Vec<u32>,
}

impl<'a> Copies<'a> {
    pub(super) fn new(job: &Job<'_>, points: &'a Points<'a>, request: Request<'a>) -> Self {
        let rows = request.rows.rows();
        let equal = &points.left.equal;
        let repeated = RowMask::from_fn(rows, |row| equal.group(row).len() > 1);
        let zero_rows = match points.right_mask() {
            Some(mask) => {
                (0..rows as u32).filter(|&row| !mask.allows(equal.first(row as usize) as usize)).collect()
            }
            None => Vec::new(),
        };
        Self { level: job.level, request, equal, repeated, zero_rows }
    }

    /// Given the nearest other points of a row, enough nearest rows for it and for each of its copies.
    pub(super) fn expand(&self, row: u32, nearest: Vec<Neighbor>) -> Vec<Neighbor> {
        let Request { rows, metric, k, threshold } = self.request;
        let is_repeated = |row: u32| self.repeated.allows(row as usize);
        if self.zero_rows.is_empty() && !is_repeated(row) && !nearest.iter().any(|near| is_repeated(near.row))
        {
            return nearest;
        }

        let own = Neighbor { row, score: if metric == Metric::L2 { 0.0 } else { 1.0 } };
        let points = [&[own], &nearest[..]].concat();
        let copies = points.iter().flat_map(|point| {
            let group = if is_repeated(point.row) {
                self.equal.group(point.row as usize)
            } else {
                std::slice::from_ref(&point.row)
            };
            group.iter().take(k + 1).map(|&row| Neighbor { row, ..*point })
        });

        // Copies follow each other, unless two points tie, a row of zeros competes, or the threshold is in doubt.
        let error = ScoreError::new(metric, rows.row(row as usize, &mut rows.scratch()), || 0.0);
        let is_before = |a: f64, b: f64| metric.is_nearer(a, b) && !error.are_close(a, b);
        let is_plain = points.is_sorted_by(|a, b| is_before(a.score, b.score))
            && (self.zero_rows.is_empty() || points.get(k).is_some_and(|last| is_before(last.score, 0.0)))
            && threshold.is_none_or(|threshold| is_before(own.score, threshold.clamped()));
        if is_plain {
            copies.take(k + 1).collect()
        } else {
            self.rank(row, copies.map(|copy| copy.row).chain(self.zero_rows.iter().copied().take(k)))
        }
    }

    /// A row of zeros has the cosine 0 with all rows, so the first ones are its neighbours.
    pub(super) fn of_zero_rows(&self) -> Vec<Neighbor> {
        let Some(&row) = self.zero_rows.first() else { return Vec::new() };
        self.rank(row, 0..=self.request.k as u32)
    }

    /// The nearest `k + 1` candidates, since the row itself may be one.
    fn rank(&self, row: u32, candidates: impl Iterator<Item = u32>) -> Vec<Neighbor> {
        let Request { rows, metric, k, threshold } = self.request;
        let mut chosen = Chosen::default();
        chosen.push(row, candidates);
        chosen.rank(self.level, rows, rows, SearchSpec::new(metric, Some(k + 1), threshold), &[]).remove(0)
    }
}
