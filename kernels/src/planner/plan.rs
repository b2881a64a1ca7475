//! Chooses the method of a dense search: the one that is expected to take the least time.
//!
//! A k-d tree and the bands must be built first. They are chosen once the time that they would have saved, in this call
//! and in earlier ones, has reached the time of building them. So no sequence of calls takes more than twice as long as
//! the best choice in hindsight, and calls that would not gain never cause any building. The exception is a call so long
//! that it can afford to build a tree just for a trial.

use super::costs;
use crate::dense::bands::{self, Profile};
use crate::dense::kd_tree::{self, Effort};
use crate::platform::cpu_level::CpuLevel;
use crate::simd::tile::DIM_LIMIT;
use crate::types::SearchMethod::{self, Bands, Direct, Float, Int8, Tree};
use crate::types::{Goal, KernelError, Metric};

/// All that the choice depends on.
#[derive(Debug, Clone, Copy)]
pub(super) struct Shape {
    pub(super) level: CpuLevel,
    pub(super) metric: Metric,
    pub(super) goal: Goal,
    pub(super) queries: usize,
    pub(super) dim: usize,
    pub(super) rows: usize,
    /// The rows that pass the filter.
    pub(super) allowed: usize,
    /// The share of the IVF lists that a query probes, in an approximate search.
    pub(super) probed: Option<f64>,
    pub(super) int8: Availability,
    pub(super) tree: Availability,
    /// What a query for [`costs::TYPICAL_K`] rows takes in the tree, if that has had a trial.
    pub(super) tree_effort: Option<Effort>,
    pub(super) bands: Availability,
    pub(super) profile: Profile,
    /// The nanoseconds that a tree or bands would have saved so far.
    pub(super) forgone: f64,
    /// Whether the rows are in a file that a scan would have to read and verify first.
    pub(super) is_unread: bool,
    /// Whether the queries are the rows, and the int8 scan would multiply each pair once.
    pub(super) is_symmetric: bool,
}

/// Whether the data of a method exist.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Availability {
    Ready,
    /// They may be built, and will be kept.
    ToKeep,
    /// They may be built, for this call alone.
    ForCall,
    Never,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Plan {
    pub(super) method: SearchMethod,
    /// The expected nanoseconds on one thread, and the part of them that goes to building.
    pub(super) time: f64,
    pub(super) building: f64,
    /// What is to be added to [`Shape::forgone`].
    pub(super) forgone: f64,
}

impl Plan {
    pub(super) fn of(shape: &Shape, method: SearchMethod) -> Self {
        let building = costs::building(shape, method);
        Self { method, time: building + costs::searching(shape, method), building, forgone: 0.0 }
    }

    /// The share of its time that goes to building.
    pub(super) fn building_share(self) -> f64 {
        if self.building > 0.0 { self.building / self.time } else { 0.0 }
    }

    /// The plan with a given method, if that can answer such a search.
    pub(super) fn forced(shape: &Shape, method: SearchMethod) -> Result<Self, KernelError> {
        match lacks(shape, method) {
            Some(needs) => Err(method.unavailable(needs)),
            None => Ok(Self::of(shape, method)),
        }
    }
}

/// The plan with the least expected time.
pub(super) fn plan(shape: &Shape) -> Plan {
    let mut best = Plan::of(shape, Direct);
    let mut least = best.time;
    for method in [Float, Int8, Bands, Tree] {
        if lacks(shape, method).is_some() {
            continue;
        }

        let plan = Plan::of(shape, method);
        let availability = shape.availability(method);
        let searching = plan.time - plan.building;
        let time = match (method, availability) {
            (_, Availability::Never) => continue,
            // Packing is repaid within a few calls.
            (Int8, Availability::ToKeep) => searching,
            (_, Availability::ToKeep) => searching + (plan.building - shape.forgone).max(0.0),
            _ => plan.time,
        };

        if time < least {
            best = plan;
            least = time;
        } else if availability == Availability::ToKeep {
            best.forgone = best.forgone.max(least - searching);
        }
    }
    if is_tree_worth_trying(shape, best.time) { Plan::of(shape, Tree) } else { best }
}

/// Whether building a tree adds so little to a call of this time that its trial should decide, and not a guess.
fn is_tree_worth_trying(shape: &Shape, time: f64) -> bool {
    matches!(shape.tree, Availability::ToKeep | Availability::ForCall)
        && lacks(shape, Tree).is_none()
        && !shape.always_suits_tree()
        && costs::building(shape, Tree) <= kd_tree::MAX_WASTED_SHARE * time
}

/// What a method needs and the search does not have.
fn lacks(shape: &Shape, method: SearchMethod) -> Option<&'static str> {
    let Shape { level, metric, dim, goal, .. } = *shape;
    let needs = match method {
        Float | Tree if level == CpuLevel::Scalar => "a level above scalar",
        Int8 | Bands if level <= CpuLevel::Portable => "a level above portable",
        Int8 if dim >= DIM_LIMIT => "fewer than 131,072 columns",
        Bands if metric == Metric::Dot => "the metric cosine or l2",
        Bands if dim > bands::MAX_DIM => "at most 4,096 columns",
        Tree if !kd_tree::serves(metric, dim) => {
            "the metric l2 and at most 16 columns, or cosine and 2 to 16"
        }
        Tree if shape.probed.is_some() || goal.k.is_none() && goal.threshold.is_none() => {
            "an exact search with k or a threshold"
        }
        _ => return None,
    };
    Some(needs)
}

impl Shape {
    pub(super) const fn availability(&self, method: SearchMethod) -> Availability {
        match method {
            Direct | Float => Availability::Ready,
            Int8 => self.int8,
            Bands => self.bands,
            Tree => self.tree,
        }
    }

    /// Whether a tree is fast for any such rows, and so needs no trial. Nearly parallel rows defeat one by cosine.
    pub(super) fn always_suits_tree(&self) -> bool {
        self.metric == Metric::L2 && self.dim <= kd_tree::LOW_DIM
    }

    pub(super) fn expected_tree_effort(&self) -> Effort {
        self.tree_effort.unwrap_or_else(|| Effort::guess(self.allowed, self.dim))
    }
}
