//! The neighbours of points with their exact scores, in their exact order: from the lists, or by an exact search.

use std::sync::atomic::AtomicU64;
use std::sync::{Mutex, PoisonError};

use bytemuck::cast;
use rayon::prelude::*;

use super::Request;
use super::copies::Copies;
use super::lists::{EMPTY, Lists, id_of};
use crate::approximate::codes::Codes;
use crate::approximate::job::Job;
use crate::approximate::points::Points;
use crate::dense::search::chosen::Chosen;
use crate::types::{KernelError, Metric, Neighbor, SearchSpec};

/// Points that one task ranks.
const TASK_POINTS: usize = 256;
/// Points of one exact search.
const SEARCHED_POINTS: usize = 8_192;
/// Two standard errors of a coded squared distance, in steps times the distance.
const MARGIN: f32 = 1.7;

/// For some points, the first rows of their neighbours.
type Nearest = Vec<Vec<Neighbor>>;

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

    /// The neighbours of all rows, from the lists.
    pub(super) fn all_listed(&self, codes: &Codes, lists: &Lists) -> Result<Nearest, KernelError> {
        self.all(TASK_POINTS, &|ids| Ok(self.listed(codes, lists, ids)))
    }

    /// The true neighbours of all rows.
    pub(super) fn all_exact(&self) -> Result<Nearest, KernelError> {
        self.all(SEARCHED_POINTS, &|ids| self.exact(ids, &[]))
    }

    fn all(
        &self,
        task_points: usize,
        find: &(impl Fn(&[u32]) -> Result<Nearest, KernelError> + Sync),
    ) -> Result<Nearest, KernelError> {
        let stage = self.job.stage(1.0, self.points.len());
        let copies = Copies::new(self.job, self.points, self.request);
        let by_row = Mutex::new(vec![Vec::new(); self.request.rows.rows()]);
        let store = |mut answers: Vec<(u32, Vec<Neighbor>)>| {
            for (_, nearest) in &mut answers {
                self.request.metric.clamp_scores(nearest.iter_mut().map(|near| &mut near.score));
            }
            let mut by_row = by_row.lock().unwrap_or_else(PoisonError::into_inner);
            for (row, nearest) in answers {
                by_row[row as usize] = nearest;
            }
        };

        self.points.ids().par_chunks(task_points).with_max_len(4).try_for_each(|ids| {
            self.job.check_cancellation()?;
            let mut answers = Vec::with_capacity(ids.len());
            for (&id, nearest) in ids.iter().zip(find(ids)?) {
                copies.expand(self.points.row(id), &nearest, &mut answers);
            }
            store(answers);
            stage.advance(ids.len());
            Ok::<(), KernelError>(())
        })?;
        store(copies.of_zero_rows());
        Ok(by_row.into_inner().unwrap_or_else(PoisonError::into_inner))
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

            let candidates = &tags[..distances.partition_point(|&distance| distance <= limit)];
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
