//! The neighbours of points with their exact scores, in their exact order: from the lists, or by an exact search.

use std::sync::atomic::AtomicU64;

use bytemuck::cast;
use rayon::prelude::*;

use super::Request;
use super::lists::{EMPTY, Lists, id_of};
use super::output::Output;
use crate::approximate::job::Job;
use crate::approximate::points::Points;
use crate::coding::canonical::Codes;
use crate::dense::search::chosen::Chosen;
use crate::types::{KernelError, Metric, Neighbor, SearchSpec};

/// Points that one task ranks.
const TASK_POINTS: usize = 256;
/// Points of one exact search.
const SEARCHED_POINTS: usize = 8_192;
/// About one and a half standard errors of a coded squared distance, in steps times the distance.
const MARGIN: f32 = 1.2;

/// For some points, the first rows of their neighbours.
pub(super) type Nearest = Vec<Vec<Neighbor>>;

pub(super) struct Ranking<'a> {
    job: &'a Job<'a>,
    points: &'a Points<'a>,
    pub(super) request: Request<'a>,
    /// Lets the scores of a cosine keep each row's sum of squares.
    squares: Vec<AtomicU64>,
}

impl<'a> Ranking<'a> {
    pub(super) fn new(job: &'a Job<'a>, points: &'a Points<'a>, request: Request<'a>) -> Self {
        let squared_rows = if request.metric == Metric::Cosine { request.rows.rows() } else { 0 };
        Self { job, points, request, squares: (0..squared_rows).map(|_| AtomicU64::new(0)).collect() }
    }

    /// [`listed`](Self::listed) for all points. The rare one that has met fewer than `k` others is searched exactly.
    pub(super) fn all_listed(&self, codes: &Codes, lists: &Lists) -> Result<Output<'a>, KernelError> {
        let is_short = |&id: &u32| {
            let [_, distances] = lists.list(id);
            distances[self.request.k - 1] == EMPTY
        };
        let short: Vec<u32> = self.points.ids().into_par_iter().filter(is_short).collect();
        let mut searched = Vec::new();
        for ids in short.chunks(SEARCHED_POINTS) {
            searched.extend(self.exact(ids, &[])?);
        }

        Output::new(self.job, self.points, self.request, TASK_POINTS, &|ids| {
            let mut found = self.listed(codes, lists, ids);
            for (id, nearest) in ids.iter().zip(&mut found) {
                if let Ok(position) = short.binary_search(id) {
                    nearest.clone_from(&searched[position]);
                }
            }
            Ok(found)
        })
    }

    /// [`exact`](Self::exact) for all points.
    pub(super) fn all_exact(&self) -> Result<Output<'a>, KernelError> {
        Output::new(self.job, self.points, self.request, SEARCHED_POINTS, &|ids| self.exact(ids, &[]))
    }

    /// The nearest of each point's listed partners. Only those are scored whose codes give them a chance.
    pub(super) fn listed(&self, codes: &Codes, lists: &Lists, ids: &[u32]) -> Nearest {
        let Request { rows, metric, k, threshold } = self.request;
        let mut chosen = Chosen::default();
        for &id in ids {
            let [tags, distances] = lists.list(id);
            let last: f32 = cast(distances[k - 1]);
            let step = codes.terms(id).step;
            let limit = (EMPTY - 1).min(cast(last + MARGIN * step * (last.sqrt() + step)));

            let candidates = &tags[..distances.iter().filter(|&&distance| distance <= limit).count()];
            chosen.push(self.points.row(id), candidates.iter().map(|&tag| self.points.row(id_of(tag))));
        }
        chosen.rank(self.job.level, rows, rows, SearchSpec::new(metric, Some(k), threshold), &self.squares)
    }

    /// The truly nearest other points. `limits` are [scores](SearchSpec::limits) that they are known to reach.
    pub(super) fn exact(&self, ids: &[u32], limits: &[Option<f64>]) -> Result<Nearest, KernelError> {
        let Request { rows, metric, k, threshold } = self.request;
        let only = self.points.right_mask();
        let spec =
            SearchSpec { only: only.as_ref(), limits, ..SearchSpec::new(metric, Some(k + 1), threshold) };
        let own_rows = ids.iter().map(|&id| self.points.row(id) as usize);

        let mut found = self.job.search_exactly(rows, rows, own_rows.clone(), spec)?;
        for (row, nearest) in own_rows.zip(&mut found) {
            nearest.retain(|near| near.row as usize != row);
            nearest.truncate(k);
        }
        Ok(found)
    }
}
