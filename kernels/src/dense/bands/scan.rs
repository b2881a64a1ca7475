//! Scans the IVF lists of prepared rows for a batch of queries. The nearest lists come first, to tighten the cutoffs
//! early.

use bytemuck::{Zeroable, cast_slice};

use super::codes::{LOSS_UNIT, Layout, MAX_CODE_LENGTH, QueryTerms, ZERO_POINT};
use super::worker::BandWorker;
use super::{BAND, CodedCentroids, Codes, Guard, Located, Members, Probe};
use crate::coding::{Quantized, Quantizer, Segment};
use crate::dense::search::shortlist::{Shortlist, merge};
use crate::dense::search::{DenseSearch, QueryRow};
use crate::platform::pool::map_tasks;
use crate::simd::f32x8::Cpu;
use crate::types::{Neighbor, SearchRows};

/// The most queries of a batch. Their codes and sums stay in the nearest caches.
pub(super) const MAX_QUERIES: usize = 256;
/// Where a list is probed by this many queries on average, it is unpacked once for all of them.
const MIN_BATCHED_QUERIES: usize = 12;
/// The first ring of lists around a query has this many rows, and this many more for each neighbour.
const RING_ROWS: usize = 150;
const RING_ROWS_PER_K: usize = 4;
/// The second ring is this many times as large.
const RING_GROWTH: usize = 8;

/// Prepared rows.
#[derive(Clone, Copy)]
pub(crate) struct Banded<'a> {
    pub(crate) centroids: &'a CodedCentroids,
    pub(crate) members: &'a Members,
    pub(crate) codes: &'a Codes,
    pub(crate) guard: Option<&'a dyn Guard>,
}

impl DenseSearch<'_> {
    /// Searches the lists of each query's probe, or else all of them.
    pub(crate) fn by_bands(
        &self,
        queries: SearchRows<'_>,
        banded: Banded<'_>,
        probes: Option<&[Probe]>,
    ) -> Vec<Vec<Neighbor>> {
        let all = Vec::from_iter(0..banded.members.sizes.len() as u32);
        self.in_batches(queries, 1..=MAX_QUERIES, &|queries, shares| match probes {
            Some(probes) => {
                let probes = || queries.iter().map(|query| &probes[query.index]);
                let located = probes().filter_map(|probe| probe.located.as_ref()).collect();
                let lists = Vec::from_iter(probes().map(|probe| &probe.lists[..]));
                BandScan::new(self, banded, queries, located).answer(&lists, shares)
            }
            None => {
                let scan = |queries: &[QueryRow<'_>]| {
                    let values = Vec::from_iter(queries.iter().map(|query| query.values));
                    let located = banded.centroids.locate(self.level, &values);
                    let lists = vec![&all[..]; queries.len()];
                    BandScan::new(self, banded, queries, located.iter().collect()).answer(&lists, shares)
                };
                // Skipping zeros would read rows which the guard has not seen.
                if banded.guard.is_some() { scan(queries) } else { self.skipping_zeros(queries, scan) }
            }
        })
    }
}

/// A batch of queries, coded for the bands.
pub(super) struct BandScan<'a> {
    pub(super) search: &'a DenseSearch<'a>,
    pub(super) banded: Banded<'a>,
    pub(super) layout: Layout,
    pub(super) queries: &'a [QueryRow<'a>],
    pub(super) located: Vec<&'a Located>,
    /// By band and query.
    segments: Vec<Segment>,
    terms: Vec<QueryTerms>,
    /// What each query adds to a bound to make it that of the key; infinite if it has no bounds.
    pub(super) shifts: Vec<f32>,
}

impl<'a> BandScan<'a> {
    fn new(
        search: &'a DenseSearch<'a>,
        banded: Banded<'a>,
        queries: &'a [QueryRow<'a>],
        located: Vec<&'a Located>,
    ) -> Self {
        let cpu = Cpu::of(search.level);
        let layout = Layout::of(search.rows.dim());
        let projection = &banded.codes.projection;
        let vectors = Vec::from_iter(located.iter().map(|located| &located.vector));

        let len = layout.bands * queries.len();
        let mut segments = vec![Segment::zeroed(); len];
        let mut terms = vec![QueryTerms::default(); len];
        let mut quantizer = Quantizer::new(search.level, BAND);
        cpu.run(
            #[inline(always)]
            || {
                for (query, coordinates) in projection.rotate(search.level, &vectors).iter().enumerate() {
                    let lengths = projection.lengths(cpu, vectors[query], coordinates);
                    let bands = coordinates.as_chunks::<BAND>().0.iter().zip(lengths);
                    for (at, (values, [length, tail])) in (query..).step_by(queries.len()).zip(bands) {
                        quantizer.values().copy_from_slice(values);
                        let Quantized { step, squared_error, .. } =
                            quantizer.quantize(values, &mut segments[at..=at]);

                        let codes: &[i8] = cast_slice(&segments[at].quads);
                        let sum: i32 = codes.iter().map(|&code| i32::from(code)).sum();
                        let bias = squared_error.sqrt() * MAX_CODE_LENGTH - ZERO_POINT * sum as f32 * step;
                        terms[at] = QueryTerms { step, bias, length: length * LOSS_UNIT, tail };
                    }
                }
            },
        );

        let shift = |square: f32| match square {
            f32::INFINITY => square,
            _ => banded.centroids.slack() - (1.0 - projection.epsilon()) * square / 2.0,
        };
        let shifts = vectors.iter().map(|vector| shift(vector.square)).collect();
        Self { search, banded, layout, queries, located, segments, terms, shifts }
    }

    /// One band of all queries.
    #[inline(always)]
    pub(super) fn band(&self, band: usize) -> (&[Segment], &[QueryTerms]) {
        let range = band * self.queries.len()..(band + 1) * self.queries.len();
        (&self.segments[range.clone()], &self.terms[range])
    }

    fn answer(&self, lists: &[&[u32]], shares: usize) -> Vec<Vec<Neighbor>> {
        let search = self.search;
        let sizes = &self.banded.members.sizes;
        let shortlist =
            |query: &QueryRow<'_>| Shortlist::new(search.spec.goal.k, search.cutoff_of(query.limit));
        let mut worker = BandWorker::new(self, self.queries.iter().map(shortlist).collect());
        let visits: usize = lists.iter().map(|lists| lists.len()).sum();
        let is_batched = visits >= MIN_BATCHED_QUERIES * sizes.len();
        let rest = self.scan_nearest_lists(&mut worker, lists, is_batched);

        // The threads share the other lists, and all start from the cutoffs that the nearest ones gave.
        let mut workers: Vec<_> = (1..shares).map(|_| worker.fork()).collect();
        workers.push(worker);
        let shortlists = map_tasks(shares, workers.into_iter().enumerate(), |(share, mut worker)| {
            let own = |len: usize| len * share / shares..len * (share + 1) / shares;
            if is_batched {
                let mut probing = vec![[0_u32; MAX_QUERIES / 32]; sizes.len()];
                for (query, lists) in rest.iter().enumerate() {
                    for &list in lists {
                        probing[list as usize][query / 32] |= 1 << (query % 32);
                    }
                }
                for list in own(sizes.len()) {
                    worker.scan_batch(list as u32, &probing[list]);
                }
            } else {
                for (query, lists) in rest.iter().enumerate() {
                    worker.scan_single(query, &lists[own(lists.len())]);
                }
            }
            worker.finish()
        });

        search.cancellation.advance((self.queries.len() * search.rows.rows()) as u64);
        search.nearest_among(self.queries, merge(shortlists).into_iter().map(Shortlist::into_rows))
    }

    /// Takes each query through one or two rings of its nearest lists, and returns its other lists.
    fn scan_nearest_lists(
        &self,
        worker: &mut BandWorker<'_>,
        lists: &[&[u32]],
        is_batched: bool,
    ) -> Vec<Vec<u32>> {
        let first_rows = self.search.spec.goal.k.map_or(1, |k| RING_ROWS_PER_K * k + RING_ROWS);
        // A batch gains more from reading the second ring together.
        let rings: &[usize] =
            if is_batched { &[first_rows] } else { &[first_rows, RING_GROWTH * first_rows] };

        let mut rest: Vec<Vec<u32>> = lists.iter().map(|lists| lists.to_vec()).collect();
        for (query, (rest, located)) in rest.iter_mut().zip(&self.located).enumerate() {
            for &rows in rings {
                let [edge, _] = located.bracket(self.search.level, &self.banded.members.sizes, rows);
                let ring = rest.extract_if(.., |list| located.estimates[*list as usize] >= edge);
                worker.scan_single(query, &Vec::from_iter(ring));
            }
        }
        rest
    }
}
