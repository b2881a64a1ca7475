//! A shortcut for the full round: the [leading coordinates](ReachFilter) of the centroids rule out those at which a point
//! costs more than at two that it knows. A scan of the others then makes the same choice as a scan of all.
//!
//! # The bound
//! Let C be the greater of the two known costs. A centroid's cost is its computed D² times at least its usual joining
//! factor f, rounded and then cut by less than 2⁻¹⁴ for its key. The computed D² is off by at most 2⁻²¹ S², where S is
//! the sum of the two lengths (see [`Codes`](crate::coding::canonical::Codes)). Decoding both vectors to f32 changes it
//! by less than that again. So another centroid than the point's own can be among the cheapest two only if
//! D² ≤ ((1 + 2⁻¹³) C + 2⁻²⁰ S²) / f. The longest centroid stands in for each in S.

use std::ops::Range;

use rayon::prelude::*;

use super::centroids::Centroids;
use super::cluster::Cluster;
use super::points::CodedPoints;
use super::scan::{Batch, Candidates, Choice, MAX_CANDIDATES, NOT_LISTED, Scanner};
use crate::dense::join::{ReachFilter, ReachTrial};
use crate::platform::bits::set_bits;
use crate::types::DenseView;

/// Points that are filtered together.
const BLOCK_POINTS: usize = 256;
/// Consecutive points that share a list. Members of one cluster have much the same candidates.
pub(super) const GROUP_POINTS: usize = 32;
/// A column of a point's candidate costs as much as this many int8 products, since its whole group meets it.
const CANDIDATE_COST: f64 = 12.0;
const COST_MARGIN: f64 = 1.0 + 1.0 / (1 << 13) as f64;
const DISTANCE_ERROR: f64 = 1.0 / (1 << 20) as f64;

/// The members of some clusters, with the two centroids that each knows.
#[derive(Default)]
pub(super) struct MemberLists {
    pub(super) points: Vec<u32>,
    pub(super) labels: Vec<u32>,
    runners_up: Vec<u32>,
}

impl MemberLists {
    pub(super) fn of(clusters: &[Cluster]) -> Self {
        let mut lists = Self::default();
        for cluster in clusters {
            lists.points.extend(&cluster.members);
            lists.labels.resize(lists.points.len(), cluster.id);
            lists.runners_up.extend(&cluster.runners_up);
        }
        lists
    }

    pub(super) fn view(&self) -> Members<'_> {
        Members { points: &self.points, labels: &self.labels, runners_up: &self.runners_up }
    }
}

#[derive(Clone, Copy)]
pub(super) struct Members<'m> {
    pub(super) points: &'m [u32],
    pub(super) labels: &'m [u32],
    runners_up: &'m [u32],
}

impl Members<'_> {
    pub(super) fn slice(self, range: Range<usize>) -> Self {
        let [points, labels, runners_up] =
            [self.points, self.labels, self.runners_up].map(|all| &all[range.clone()]);
        Self { points, labels, runners_up }
    }

    pub(super) fn groups(self, len: usize) -> impl Iterator<Item = Self> {
        let groups = self.points.chunks(len).zip(self.labels.chunks(len)).zip(self.runners_up.chunks(len));
        groups.map(|((points, labels), runners_up)| Self { points, labels, runners_up })
    }
}

/// The centroids, prepared for all points.
pub(super) struct LeadingScan<'a> {
    scan: ListScan<'a>,
    filter: ReachFilter<'a>,
}

impl<'a> LeadingScan<'a> {
    /// `None` unless it is faster than a scan of all centroids.
    pub(super) fn new(
        points: &'a CodedPoints<'a>,
        centroids: &'a Centroids,
        all: Members<'_>,
    ) -> Option<Self> {
        let level = points.level?;
        let picked = ReachTrial::pick(points.len(), centroids.len(), points.dim())?;
        let [ids, labels, runners_up] = [all.points, all.labels, all.runners_up]
            .map(|list| Vec::from_iter(picked.iter().map(|&at| list[at])));

        // One at a time, because the centroids of unrelated points would shorten the reaches by chance.
        let scan = ListScan::new(points, centroids);
        let sample = Members { points: &ids, labels: &labels, runners_up: &runners_up };
        let squared_reaches = &scan.squared_reaches(sample, 1, &mut Scratch::default());
        let values = points.codes.decode(&ids);
        let sample = DenseView::from_checked(&values, ids.len(), points.dim());
        let trial =
            ReachTrial { rows: points.len(), sample, squared_reaches, candidate_cost: CANDIDATE_COST };

        let values = centroids.codes.decode(&centroids.ids());
        let targets = DenseView::from_checked(&values, centroids.len(), points.dim());
        let filter = ReachFilter::new(level, targets, &|id| scan.stretch(id), &trial, points.cancellation)?;
        Some(Self { scan, filter })
    }

    /// The choice of each point among all centroids.
    pub(super) fn choose(&self, members: Members<'_>) -> Vec<Choice> {
        let blocks = Vec::from_iter(members.groups(BLOCK_POINTS)).into_par_iter();
        let choices: Vec<_> =
            blocks.map_init(Scratch::default, |scratch, block| self.choose_block(block, scratch)).collect();
        choices.concat()
    }

    fn choose_block(&self, members: Members<'_>, scratch: &mut Scratch) -> Vec<Choice> {
        let points = self.scan.points;
        let values = points.codes.decode(members.points);
        let rows = DenseView::from_checked(&values, members.points.len(), points.dim());
        let lists = self.filter.candidates(rows, &self.scan.squared_reaches(members, GROUP_POINTS, scratch));

        let mut choices = Vec::new();
        for (group, lists) in members.groups(GROUP_POINTS).zip(lists.chunks(GROUP_POINTS)) {
            choices.extend(self.scan.choose_among(group, lists.iter().flatten().copied(), scratch));
        }
        choices
    }
}

/// The scratch space of one thread.
#[derive(Default)]
pub(super) struct Scratch {
    scanner: Scanner,
    candidates: Candidates,
    /// A bit for each centroid.
    listed: Vec<u32>,
}

/// Scans points against lists that are made for them.
pub(super) struct ListScan<'a> {
    points: &'a CodedPoints<'a>,
    centroids: &'a Centroids,
    /// The greatest length of a centroid.
    longest: f64,
}

impl<'a> ListScan<'a> {
    pub(super) fn new(points: &'a CodedPoints<'a>, centroids: &'a Centroids) -> Self {
        Self { points, centroids, longest: centroids.longest() }
    }

    /// At least 1 / f.
    pub(super) fn stretch(&self, id: usize) -> f32 {
        self.centroids.sizes[id].usual_joining_factor.recip().next_up()
    }

    /// The numerator of the bound for each point, from the centroids that its group of `len` knows.
    fn squared_reaches(&self, members: Members<'_>, len: usize, scratch: &mut Scratch) -> Vec<f64> {
        let mut reaches = Vec::new();
        for group in members.groups(len) {
            let known = self.choose_among(group, group.runners_up.iter().copied(), scratch);
            reaches.extend(
                group.points.iter().zip(known).map(|(&point, known)| self.squared_reach(point, known)),
            );
        }
        reaches
    }

    /// The same for a point that knows these two offers.
    pub(super) fn squared_reach(&self, point: u32, known: Choice) -> f64 {
        let lengths = f64::from(self.points.codes.terms(point).square).sqrt() + self.longest;
        COST_MARGIN * f64::from(known.second.cost) + DISTANCE_ERROR * lengths * lengths
    }

    /// The choices of a group among its own centroids and some others, which may repeat.
    pub(super) fn choose_among(
        &self,
        group: Members<'_>,
        others: impl Iterator<Item = u32>,
        scratch: &mut Scratch,
    ) -> Vec<Choice> {
        let Scratch { scanner, candidates, listed } = scratch;
        listed.clear();
        listed.resize(self.centroids.len().div_ceil(32), 0);
        for id in group.labels.iter().copied().chain(others) {
            listed[id as usize / 32] |= 1 << (id % 32);
        }

        // Ascending, so that ties go to the same centroid as in a scan of all.
        let words = (0..).step_by(32).zip(&*listed);
        let ids = Vec::from_iter(
            words.flat_map(|(first, &word)| set_bits(word).map(move |bit| first + bit as u32)),
        );

        let mut choices = vec![Choice::NONE; group.points.len()];
        for ids in ids.chunks(MAX_CANDIDATES) {
            candidates.load(self.points, self.centroids, ids);
            let position = |label| ids.binary_search(label).map_or(NOT_LISTED, |at| at as u32);
            let own = Vec::from_iter(group.labels.iter().map(position));
            let batch = Batch { points: group.points, own: &own, next: None };
            for (choice, &mut found) in choices.iter_mut().zip(scanner.scan(self.points, batch, candidates)) {
                choice.merge(found);
            }
        }
        choices
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coding::canonical::Encoder;
    use crate::coding::tests::samples::{Kind, sample, view};
    use crate::dense::reference::search::search;
    use crate::kmeans::KMeansFitOptions;
    use crate::kmeans::local::full_round::FullRound;
    use crate::kmeans::local::nearest_first::NearestFirst;
    use crate::kmeans::local::points::Points;
    use crate::kmeans::offload::Shape;
    use crate::platform::isa::Level;
    use crate::run::Fallback;
    use crate::types::{Cancellation, Metric, Neighbor, SearchSpec};

    const DIM: usize = 4;
    const K: usize = 600;
    const ROWS: usize = 1_000;

    fn offers(choices: &[Choice]) -> Vec<[(u32, f32); 2]> {
        choices
            .iter()
            .map(|choice| [choice.best, choice.second].map(|offer| (offer.centroid, offer.cost)))
            .collect()
    }

    fn nearest_centroids(
        centroids: DenseView<'_>,
        rows: DenseView<'_>,
        count: usize,
    ) -> Result<Vec<Vec<Neighbor>>, Fallback> {
        let spec = SearchSpec::new(Metric::L2, Some(count), None);
        Ok(search(centroids.into(), rows.into(), spec, Cancellation::NONE).0)
    }

    /// Clusters of one and two points have the least joining factors.
    #[test]
    fn the_choices_are_those_of_a_scan_of_all_centroids() {
        for kind in [Kind::Uniform, Kind::Grid, Kind::Apart] {
            let values = sample(kind, ROWS, DIM);
            for level in Level::all() {
                let options = KMeansFitOptions::new(K);
                let points = Points::new(Some(level), view(&values, DIM).into(), &options);
                let points = &CodedPoints::new(&points, Cancellation::NONE).unwrap();

                let cluster =
                    |id: u32| Cluster::new(points, id, 0, &Vec::from_iter((id..ROWS as u32).step_by(K)));
                let mut clusters = Vec::from_iter((0..K as u32).map(cluster));
                let mut centroids = Centroids::zeroed(K, DIM);
                for (id, cluster) in clusters.iter_mut().enumerate() {
                    cluster.write_centroid(points, &mut Encoder::new(DIM), centroids.slot(id), false);
                }

                let mut members = MemberLists::of(&clusters);
                let all = FullRound::new(points, &centroids);
                let expected = all.choose(&members.points, &members.labels);

                let shape = Shape { rows: ROWS, centroids: K, dim: DIM };
                let found = NearestFirst::new(points, &centroids, &all).choose(
                    shape,
                    members.view(),
                    &nearest_centroids,
                );
                assert!(offers(&found.unwrap()) == offers(&expected), "{kind:?}, the nearest first");

                let scan = ListScan::new(points, &centroids);
                let targets = centroids.codes.decode(&centroids.ids());
                let filter = ReachFilter::of_depth(level, view(&targets, DIM), &|id| scan.stretch(id), DIM);
                let leading = LeadingScan { scan, filter };
                assert!(offers(&leading.choose(members.view())) == offers(&expected), "{kind:?}");

                // The shortest reaches, and no list shared with other points.
                members.runners_up = expected.iter().map(|choice| choice.second.centroid).collect();
                let alone = Vec::from_iter(members.view().groups(1).flat_map(|point| leading.choose(point)));
                assert!(offers(&alone) == offers(&expected), "{kind:?}, one at a time");
            }
        }
    }
}
