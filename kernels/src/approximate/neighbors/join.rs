//! Offers the members of a group to each other's lists.
//!
//! Codes cannot rank near copies, or the points of a tight cluster. So a distance below their resolution is computed
//! again from the rows, just before it enters a list. That too depends only on the two points.

use bytemuck::{cast, cast_slice_mut};

use super::lists::{List, Lists, SharedLists, Tag, id_of, tag_of};
use super::matrix::{Group, Matrix};
use super::offers::Offers;
use crate::approximate::codes::Codes;
use crate::approximate::job::Job;
use crate::approximate::panels::{Distance, Line, first_lines};
use crate::approximate::points::Points;
use crate::coding::PANEL;
use crate::simd::{LaneSimd, with_integers};
use crate::types::KernelError;

/// Visiting a member's list costs about as much as this many comparisons.
const VISIT_WORK: usize = 64;
/// Offers are collected this many members before they are made, while the list is loaded.
const AHEAD: usize = 8;
/// Below the resolution, codes overstate a squared distance by less than this many squared steps, and by a third of one
/// for each column. That is about four standard deviations, and twice the mean.
const MAX_EXCESS: f32 = 100.0;

/// What the threads of a step share.
pub(super) struct Join<'a> {
    job: &'a Job<'a>,
    points: &'a Points<'a>,
    codes: &'a Codes,
    lists: SharedLists<'a>,
}

/// The buffers of a task.
#[derive(Default)]
struct Buffers {
    matrix: Matrix,
    tags: Vec<Line>,
    offers: [Offers; AHEAD],
    two_rows: Vec<f32>,
}

/// How far the codes of a point can be trusted.
#[derive(Clone, Copy)]
struct Precision {
    resolution: Distance,
    max_excess: f32,
}

impl Precision {
    #[inline(always)]
    fn of(codes: &Codes, id: u32) -> Self {
        let terms = codes.terms(id);
        let max_excess = terms.step * terms.step * (MAX_EXCESS + codes.dim as f32 / 3.0);
        Self { resolution: cast(terms.resolution(codes.dim)), max_excess }
    }

    /// The least that a distance below the resolution can become. Offers are skipped by this bound, depending on the
    /// order of the threads. So it is enforced, and not only likely.
    #[inline(always)]
    fn least_refined(self, distance: Distance) -> Distance {
        cast((cast::<_, f32>(distance) - self.max_excess).max(f32::MIN_POSITIVE))
    }
}

impl<'a> Join<'a> {
    pub(super) fn new(
        job: &'a Job<'a>,
        points: &'a Points<'a>,
        codes: &'a Codes,
        lists: &'a mut Lists,
    ) -> Self {
        Self { job, points, codes, lists: lists.share() }
    }

    /// Joins one group after the other.
    pub(super) fn run(&self, groups: &[Group<'_>]) -> Result<(), KernelError> {
        let work = |group: &Group<'_>| group.tiles() * PANEL * PANEL + group.members.len() * VISIT_WORK;
        self.job.count_work(groups.iter().map(work).sum());

        let mut buffers = Buffers { two_rows: vec![0.0; 2 * self.codes.dim], ..Buffers::default() };
        let largest = groups.iter().map(|group| group.members.len()).max().unwrap_or(0);
        for offers in &mut buffers.offers {
            offers.reserve(largest);
        }

        let mut groups = groups.iter().filter(|group| group.new > 0).peekable();
        while let Some(&group) = groups.next() {
            self.job.check_cancellation()?;
            let upcoming = groups.peek().map(|next| next.members).unwrap_or_default();
            with_integers!(self.job.level, |simd| self.multiply(simd, group, upcoming, &mut buffers.matrix));
            with_integers!(self.job.level, |simd| self.offer_all(simd, group, &mut buffers));
        }
        Ok(())
    }

    /// Fills the matrix. Memory is idle meanwhile, so it loads the upcoming points.
    #[inline(always)]
    fn multiply<S: LaneSimd>(&self, simd: S, group: Group<'_>, upcoming: &[u32], matrix: &mut Matrix) {
        let mut upcoming = upcoming.chunks(upcoming.len() / group.tiles() + 1);
        matrix.fill(
            simd,
            self.codes,
            group,
            #[inline(always)]
            || {
                let ids = upcoming.next().unwrap_or_default();
                self.codes.prefetch(ids);
                for &id in ids {
                    self.lists.prefetch_limit(id);
                }
            },
        );
    }

    #[inline(always)]
    fn offer_all<S: LaneSimd>(&self, simd: S, group: Group<'_>, buffers: &mut Buffers) {
        let members = group.members;
        let tags = first_lines(&mut buffers.tags, members.len().div_ceil(PANEL));
        for (tag, &id) in cast_slice_mut::<_, Tag>(tags).iter_mut().zip(members) {
            *tag = tag_of(id);
        }

        for member in 0..members.len() + AHEAD {
            let offers = &mut buffers.offers[member % AHEAD];
            if member >= AHEAD && offers.len > 0 {
                let id = members[member - AHEAD];
                self.lists.update(
                    id,
                    #[inline(always)]
                    |list| self.insert(simd, id, offers, list, &mut buffers.two_rows),
                );
            }

            let Some(&id) = members.get(member) else { continue };
            self.lists.prefetch(id);
            let resolution = Precision::of(self.codes, id).resolution;
            offers.collect(
                simd,
                tags,
                buffers.matrix.row(group, member),
                self.lists.limit(id).max(resolution),
            );
            if offers.len > self.lists.len * 3 / 2 {
                offers.keep_nearest(simd, self.lists.len, resolution);
            }
        }
    }

    #[inline(always)]
    fn insert<S: LaneSimd>(
        &self,
        simd: S,
        id: u32,
        offers: &mut Offers,
        list: &mut List<'_>,
        two_rows: &mut [f32],
    ) {
        offers.remove_listed(simd, list);
        let precision = Precision::of(self.codes, id);
        for (&tag, &distance) in offers.iter() {
            if distance >= precision.resolution {
                list.insert(simd, tag, distance);
                continue;
            }

            let least = precision.least_refined(distance);
            if least <= list.limit() {
                // Rows of extreme sizes can give NaN, which `min` passes over.
                let refined =
                    self.points.squared_distance(id, id_of(tag), two_rows).min(cast(precision.resolution));
                list.insert(simd, tag, least.max(cast(refined)));
            }
        }
    }
}
