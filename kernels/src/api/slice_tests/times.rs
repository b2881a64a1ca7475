//! A long call takes little more than its faster side alone, even where the estimates of both are wrong.

use std::cell::Cell;
use std::iter::successors;
use std::ops::{ControlFlow, Range};

use crate::accelerator::selector::tests::toy::{CPU_RATE, Cost, Toy};
use crate::accelerator::selector::{Side, Slices, Workload};
use crate::accelerator::{FIRST_CHUNK_ROWS, JoinChunks, Request};
use crate::api::Kernels;
use crate::api::join_stream::{CpuChunks, Join, JoinStream};
use crate::api::query_slices::{Lists, QuerySlices, Searcher};
use crate::planner::corpus::Corpus;
use crate::run::Fallback;
use crate::types::{ByteView, Cancellation, DensePairs, Metric, SearchSpec};

const DIM: usize = 384;
const MAX_RATIO: f64 = 1.25;

/// A machine, and how many times as long as its calibration says each side takes for the rows at hand.
struct Case {
    toy: Toy,
    cpu_slowdown: f64,
    device_slowdown: f64,
}

impl Case {
    /// Devices from 10¹⁰ to 10¹⁴ products a second.
    fn all() -> impl Iterator<Item = Self> {
        let slowdowns = [(1.0, 1.0), (0.5, 1.0), (3.0, 1.0), (1.0, 0.5), (1.0, 3.0)];
        (40..=56).flat_map(move |quarter_power| {
            slowdowns.map(|(cpu_slowdown, device_slowdown)| {
                let toy = Toy::with_rate(10f64.powf(f64::from(quarter_power) / 4.0));
                Self { toy, cpu_slowdown, device_slowdown }
            })
        })
    }

    fn seconds(&self, side: Side, cost: Cost, share: f64) -> f64 {
        share
            * match side {
                Side::Cpu => self.cpu_slowdown * cost.on_cpu(),
                Side::Device => self.device_slowdown * cost.device_products / self.toy.rate + cost.host_s,
            }
    }

    /// Asserts that a call under a calibrated selector is about as fast as `best_s`.
    fn check(&self, workload: &Workload, call: &dyn Slices, finish: impl FnOnce(Side), best_s: f64) {
        let processors = self.toy.processors();
        let selector = self.toy.selector(None);
        selector.decide(processors, workload);

        let took_s = self.toy.time(|| {
            let checked = selector.check(processors, workload, selector.decide(processors, workload), call);
            finish(if checked.decision.offload.is_ok() { Side::Device } else { Side::Cpu });
        });
        let Self { toy, cpu_slowdown, device_slowdown } = self;
        assert!(
            took_s < MAX_RATIO * best_s,
            "{took_s} s for {best_s} s at {:.1e}, slowed by {cpu_slowdown} and {device_slowdown}",
            toy.rate
        );
    }
}

#[test]
fn a_long_join_takes_about_as_long_as_on_the_faster_side() {
    let kernels = Kernels::scalar().unwrap();
    for rows in [70_000, 300_000] {
        let zeros = vec![0; rows * DIM];
        let pairs = DensePairs::of(ByteView::new(&zeros, rows, DIM).unwrap());
        let workload = Workload::of(&Request::DenseJoin(pairs)).unwrap();
        let cost = Cost::join(rows, DIM);

        for case in Case::all() {
            let chunk = |side, first: usize, len: usize| {
                let end = rows.min(first + len);
                let share = (pairs.before(end) - pairs.before(first)) as f64 / pairs.count() as f64;
                case.toy.spend(case.seconds(side, cost, share));
                (end, Vec::new())
            };
            let start_device = || -> Result<JoinChunks<'_>, Fallback> {
                case.toy.spend(cost.coding_s);
                // As on a GPU, the chunks double up to 4,096 rows.
                let len = |first: usize| first.clamp(FIRST_CHUNK_ROWS, 4_096);
                let firsts = successors(Some(0), move |&first| Some(first + len(first)));
                let chunks = firsts.take_while(move |&first| first < rows);
                Ok(Box::new(chunks.map(move |first| Ok(chunk(Side::Device, first, len(first))))))
            };
            let start_cpu = || -> Option<CpuChunks<'_>> {
                case.toy.spend(cost.coding_s);
                Some(Box::new(|first| chunk(Side::Cpu, first, 128)))
            };
            let join = Join {
                left_rows: rows,
                pairs_before: &|row| pairs.before(row),
                start_device: &start_device,
                start_cpu: &start_cpu,
                cpu_preparation_ns: cost.coding_s * 1e9,
                sink: &|_| ControlFlow::Continue(()),
            };

            let stream = JoinStream::new(&kernels, join);
            let finish = |side| {
                let flow = match side {
                    Side::Cpu => stream.finish_on_cpu(|| unreachable!("the CPU has had a slice")),
                    Side::Device => stream.finish_on_device().unwrap(),
                };
                assert_eq!(flow, ControlFlow::Continue(()));
            };
            let best_s = case.seconds(Side::Cpu, cost, 1.0).min(case.seconds(Side::Device, cost, 1.0));
            case.check(&workload, &stream, finish, cost.coding_s + best_s);
        }
    }
}

/// The device codes the rows once, and the CPU packs them for every slice.
struct ToySearch<'a> {
    case: &'a Case,
    cost: Cost,
    queries: usize,
    is_coded: Cell<bool>,
}

impl ToySearch<'_> {
    fn packing_s(&self) -> f64 {
        self.cost.coding_s / 5.0
    }
}

impl Searcher for ToySearch<'_> {
    fn search(&self, side: Side, queries: Range<usize>, _: &Cancellation) -> Result<Lists, Fallback> {
        let preparing_s = match side {
            Side::Cpu => self.packing_s(),
            Side::Device if self.is_coded.replace(true) => 0.0,
            Side::Device => self.cost.coding_s,
        };
        let share = queries.len() as f64 / self.queries as f64;
        self.case.toy.spend(preparing_s + self.case.seconds(side, self.cost, share));
        Ok(vec![Vec::new(); queries.len()])
    }

    fn cpu_ns(&self, queries: Range<usize>) -> f64 {
        let share = queries.len() as f64 / self.queries as f64;
        1e9 * (self.packing_s() + share * self.cost.cpu_products / CPU_RATE)
    }
}

#[test]
fn a_long_batch_of_queries_takes_about_as_long_as_on_the_faster_side() {
    const ROWS: usize = 100_000;
    let zeros = vec![0; ROWS * DIM];
    let first_rows = |count| ByteView::new(&zeros[..count * DIM], count, DIM).unwrap();
    let corpus = Corpus::unpacked(first_rows(ROWS));
    let spec = SearchSpec::new(Metric::Dot, Some(10), None);

    for queries in [8_000, ROWS] {
        let workload = Workload::of(&Request::Search(&corpus, first_rows(queries).into(), spec)).unwrap();
        let cost = Cost::search(ROWS, queries, DIM, false);
        for case in Case::all() {
            let search = ToySearch { case: &case, cost, queries, is_coded: Cell::new(false) };
            let slices = QuerySlices::new(&search, queries, Cancellation::NONE);
            let finish = |side| assert_eq!(slices.finish(side).unwrap().len(), queries);

            let cpu_s = search.packing_s() + case.seconds(Side::Cpu, cost, 1.0);
            let device_s = cost.coding_s + case.seconds(Side::Device, cost, 1.0);
            case.check(&workload, &slices, finish, cpu_s.min(device_s));
        }
    }
}
