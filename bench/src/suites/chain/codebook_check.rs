//! Compares the codebook check that tries recently matched entries first with the full search.

use std::hint::black_box;

use tensor_chain::ChainError;
use tensor_kernels::{Decimal, DeltaVector, Point, RecentEntries, Region, check_regions};

use super::clusters::{Clusters, IN_USE, outlier};
use crate::error::BenchError;
use crate::harness::runner::Bench;
use crate::record::Case;
use crate::record::names::CHAIN;
use crate::record::timing::interleaved;

const WORKLOAD: &str = "codebook check";
const DELTAS: usize = 8_192;
/// Outliers whose verdicts are checked. They are not timed.
const OUTLIERS: usize = 8;

pub(super) fn run(bench: &mut Bench) -> Result<(), BenchError> {
    for in_use in IN_USE {
        let variant = format!("{in_use} entries used");
        if bench.options.wants(WORKLOAD, &variant) {
            bench.progress.begin(&format!("{WORKLOAD}, {variant}"));
            measure(bench, in_use, &variant)?;
        }
    }
    Ok(())
}

fn measure(bench: &mut Bench, in_use: usize, variant: &str) -> Result<(), BenchError> {
    let clusters = Clusters::generate()?;
    let book = clusters.codebook.to_consensus().map_err(ChainError::from)?;
    let (metric, radius) = (clusters.codebook.metric(), Decimal::from_ten_thousandths(500));
    let mut deltas: Vec<DeltaVector> = (0..DELTAS).map(|n| clusters.vector(in_use, n, n).clone()).collect();
    deltas.extend(deltas[..OUTLIERS].iter().map(outlier).collect::<Result<Vec<_>, _>>()?);
    let region = Region::NearEntry { book: &book, metric, radius };
    let checks: Vec<_> = deltas.iter().map(|delta| (Point::at(delta), region)).collect();

    let (mut none, mut recent) = (RecentEntries::with_capacity(0), RecentEntries::default());
    let verdicts = check_regions(&checks, &mut none)?;
    let is_expected = verdicts.iter().enumerate().all(|(n, outside)| outside.is_some() == (n >= DELTAS));
    if !is_expected || check_regions(&checks, &mut recent)? != verdicts {
        return Err(BenchError::WrongAnswer {
            workload: WORKLOAD.to_owned(),
            variant: variant.to_owned(),
            implementation: CHAIN.to_owned(),
            isa: "-".to_owned(),
            threads: 1,
        });
    }

    // Each run starts with nothing remembered, or it would gain from having seen the same deltas.
    let once = |mut recent: RecentEntries| drop(black_box(check_regions(&checks[..DELTAS], &mut recent)));
    let (mut full, mut fast) = (|| once(RecentEntries::with_capacity(0)), || once(RecentEntries::default()));
    let taken = interleaved(bench.options.budget(), &mut [&mut full, &mut fast]);
    let hits = recent.hits() as f64 / (recent.hits() + recent.misses()) as f64;
    let mut baseline = None;
    for (way, taken) in ["full search", "fast path"].into_iter().zip(taken) {
        let case = Case::new(WORKLOAD, CHAIN, &format!("{variant}, {way}")).on("-", 1);
        let mut case = case.timed(taken, DELTAS as f64, "deltas");
        if let Some(rate) = baseline.replace(case.throughput) {
            let (ratio, percent) = (case.throughput / rate, 100.0 * hits);
            case.params.insert("hits".to_owned(), hits);
            case.note = Some(format!("{ratio:.2} times the rate of the full search; {percent:.0} % hits"));
        }
        bench.record.cases.push(case);
    }
    Ok(())
}
