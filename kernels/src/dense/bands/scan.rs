//! Scans the IVF lists of prepared rows for a batch of queries. The nearest lists come first, to tighten the cutoffs
//! early.

use bytemuck::{Zeroable, cast_slice};

use super::codes::{LOSS_UNIT, Layout, MAX_CODE_LENGTH, QueryTerms};
use super::worker::Worker;
use super::{BAND, CodedCentroids, Codes, Guard, Located, Members, Probe};
use crate::coding::{Quantized, Quantizer, Segment};
use crate::dense::search::shortlist::{Shortlist, cutoff_of, merge};
use crate::dense::search::{QueryRow, Search};
use crate::platform::pool::map_tasks;
use crate::simd::f32x8::Cpu;
use crate::types::{Neighbor, SearchRows};

/// The most queries of a batch. Their codes and sums stay in the nearest caches.
pub(super) const MAX_QUERIES: usize = 256;
/// Where a list is probed by this many queries on average, it is unpacked once for all of them.
const QUERIES_TOGETHER: usize = 12;

/// Prepared rows.
#[derive(Clone, Copy)]
pub(crate) struct Banded<'a> {
    pub(crate) centroids: &'a CodedCentroids,
    pub(crate) members: &'a Members,
    pub(crate) codes: &'a Codes,
    pub(crate) guard: Option<&'a dyn Guard>,
}

impl Search<'_> {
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
                let scan = Scan::new(
                    self,
                    banded,
                    queries,
                    probes().filter_map(|probe| probe.located.as_ref()).collect(),
                );
                scan.answer(&Vec::from_iter(probes().map(|probe| &probe.lists[..])), shares)
            }
            None => {
                let scan = |queries: &[QueryRow<'_>]| {
                    let located = banded
                        .centroids
                        .locate(self.level, &Vec::from_iter(queries.iter().map(|query| query.values)));
                    Scan::new(self, banded, queries, located.iter().collect())
                        .answer(&vec![&all[..]; queries.len()], shares)
                };
                // That would read rows which the guard has not seen.
                if banded.guard.is_some() { scan(queries) } else { self.skipping_zeros(queries, scan) }
            }
        })
    }
}

/// A batch of queries, coded for the bands.
pub(super) struct Scan<'a> {
    pub(super) search: &'a Search<'a>,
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

impl<'a> Scan<'a> {
    fn new(
        search: &'a Search<'a>,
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
                for (query, coordinates) in projection.rotate(cpu, &vectors).iter().enumerate() {
                    let bands = coordinates.chunks_exact(BAND).zip(projection.lengths(
                        cpu,
                        vectors[query],
                        coordinates,
                    ));
                    for (at, (values, [length, tail])) in (query..).step_by(queries.len()).zip(bands) {
                        quantizer.values().copy_from_slice(values);
                        let Quantized { step, lost, .. } = quantizer.quantize(values, &mut segments[at..=at]);
                        let sum: i32 = cast_slice::<_, i8>(&segments[at].quads)
                            .iter()
                            .map(|&code| i32::from(code))
                            .sum();
                        let bias = lost.sqrt() * MAX_CODE_LENGTH - 7.5 * sum as f32 * step;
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
        let shortlist = |query: &QueryRow<'_>| {
            Shortlist::new(search.spec.goal.k, cutoff_of(search.spec.metric, query.limit))
        };
        let mut worker = Worker::new(self, self.queries.iter().map(shortlist).collect());
        let are_together =
            lists.iter().map(|lists| lists.len()).sum::<usize>() >= QUERIES_TOGETHER * sizes.len();
        // Rings of lists around each query, of this many rows. A batch gains more from reading the second one together.
        let first_rows = search.spec.goal.k.map_or(1, |k| 4 * k + 150);
        let rings = &[first_rows, 8 * first_rows][..if are_together { 1 } else { 2 }];
        let mut rest: Vec<Vec<u32>> = lists.iter().map(|lists| lists.to_vec()).collect();
        for (query, (rest, located)) in rest.iter_mut().zip(&self.located).enumerate() {
            for &rows in rings {
                let [edge, _] = located.bracket(search.level, sizes, rows);
                worker.alone(
                    query,
                    &Vec::from_iter(rest.extract_if(.., |list| located.estimates[*list as usize] >= edge)),
                );
            }
        }
        let mut workers: Vec<_> = (1..shares).map(|_| worker.fork()).collect();
        workers.push(worker);
        let shortlists = map_tasks(shares, workers.into_iter().enumerate(), |(share, mut worker)| {
            let own = |len: usize| len * share / shares..len * (share + 1) / shares;
            if are_together {
                let mut asking = vec![[0_u32; MAX_QUERIES / 32]; sizes.len()];
                for (query, lists) in rest.iter().enumerate() {
                    lists.iter().for_each(|&list| asking[list as usize][query / 32] |= 1 << (query % 32));
                }
                own(sizes.len()).for_each(|list| worker.together(list as u32, &asking[list]));
            } else {
                rest.iter()
                    .enumerate()
                    .for_each(|(query, lists)| worker.alone(query, &lists[own(lists.len())]));
            }
            worker.finish()
        });
        search.cancellation.advance((self.queries.len() * search.rows.rows()) as u64);
        search.nearest_among(self.queries, merge(shortlists).into_iter().map(Shortlist::into_rows))
    }
}
