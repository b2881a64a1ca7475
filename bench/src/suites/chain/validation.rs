//! Measures the validation of concurrent transactions with deltas, in memory, on each device.

use std::collections::BTreeSet;
use std::num::NonZeroU32;
use std::sync::Barrier;
use std::time::{Duration, Instant};

use tensor_chain::{ChainConfig, ChainError, Changeset, Operation, Parameters, TensorChain, TensorStore};
use tensor_client::wire::parse_vector;
use tensor_kernels::{CpuLevel, Kernels};

use super::{MANY, check};
use crate::error::BenchError;
use crate::harness::gpu;
use crate::harness::runner::Bench;
use crate::record::Case;
use crate::record::names::CHAIN;
use crate::record::timing::{Budget, Samples, timed};
use crate::suites::deltas::{DENSE_DIM, DeltaMix, Deltas};

const WORKLOAD: &str = "validation";
const COMMITTERS: usize = MANY as usize;
/// Transactions of one committer in a round.
const EACH: usize = 4;
const PER_ROUND: usize = COMMITTERS * EACH;

pub(super) fn run(bench: &mut Bench) -> Result<(), BenchError> {
    let handles =
        bench.levels_and_gpu(&[CpuLevel::Scalar, CpuLevel::from_env()?.unwrap_or_else(CpuLevel::best)])?;
    let budget =
        if bench.options.quick { Budget { runs: 1, time: Duration::ZERO } } else { bench.options.budget() };
    for mix in DeltaMix::all() {
        if bench.options.wants(WORKLOAD, &mix.to_string()) {
            bench.progress.begin(&format!("{WORKLOAD}, {mix}"));
            let deltas = mix.generate(COMMITTERS)?;
            for kernels in &handles {
                bench.record.cases.push(measure(mix, &deltas, kernels, budget)?);
            }
        }
    }
    Ok(())
}

fn measure(mix: DeltaMix, deltas: &Deltas, kernels: &Kernels, budget: Budget) -> Result<Case, BenchError> {
    let mut config = ChainConfig { kernels: Some(kernels.clone()), ..ChainConfig::new("bench") };
    if mix.profile.is_none() {
        let mut parameters = Parameters::dense();
        parameters.dim = const { NonZeroU32::new(DENSE_DIM).unwrap() };
        config = config.with_parameters(parameters);
    }
    let chain = TensorChain::with_config(TensorStore::new(), config);
    chain.initialize()?;
    round(&chain, mix, deltas, 0)?; // warm-up
    let (before, started) = (kernels.asked(), Instant::now());
    let ((mut wall_s, mut cpu_s), mut committed) = (Samples::default(), 0);
    while wall_s.len() < budget.runs || started.elapsed() < budget.time {
        let (count, wall, cpu) = round(&chain, mix, deltas, 1 + wall_s.len())?;
        committed += count;
        wall_s.push(wall.as_secs_f64());
        cpu_s.push(cpu.as_secs_f64());
    }
    let rejected = 1.0 - committed as f64 / (wall_s.len() * PER_ROUND) as f64;
    let device =
        if kernels.accelerator().is_some() { gpu::NAME.to_owned() } else { kernels.level().to_string() };
    let case = Case::new(WORKLOAD, CHAIN, &mix.to_string()).on(device, kernels.threads());
    let mut case = case.timed((wall_s, cpu_s), PER_ROUND as f64, "transactions");
    case.params.insert("rejected".to_owned(), rejected);
    let fallback =
        gpu::left_to_the_cpu(kernels, &before).map(|why| format!("; ran partly on the CPU: {why}"));
    let (percent, fallback) = (100.0 * rejected, fallback.unwrap_or_default());
    case.note = Some(format!("{percent:.1} % rejected ({} × {}){fallback}", case.isa, case.threads));
    Ok(case)
}

/// Commits transactions that all began at the same height. Returns how many were accepted, and wall and CPU time.
fn round(
    chain: &TensorChain,
    mix: DeltaMix,
    deltas: &Deltas,
    number: usize,
) -> Result<(usize, Duration, Duration), BenchError> {
    let (begin, start) = (chain.height(), &Barrier::new(COMMITTERS + 1));
    let attempts = || number * EACH..(number + 1) * EACH;
    let key = |client: usize, attempt: usize| format!("{client}-{attempt}");
    let commit = |client: usize, attempt: usize| -> Result<bool, BenchError> {
        let put = Operation::Put { key: key(client, attempt), data: b"value".to_vec() };
        let delta = parse_vector(deltas.get(client, attempt))?;
        let changeset = Changeset::new(Some(begin), BTreeSet::new(), vec![put], Some(delta));
        match chain.commit_changeset(changeset.map_err(ChainError::from)?) {
            Ok(_) => Ok(true),
            Err(ChainError::ConflictDetected { .. }) => Ok(false),
            Err(error) => Err(error.into()),
        }
    };
    let (verdicts, wall, cpu) = std::thread::scope(|scope| {
        let committer = |client| {
            scope.spawn(move || {
                start.wait();
                attempts().map(|attempt| commit(client, attempt)).collect::<Result<Vec<bool>, _>>()
            })
        };
        let committers: Vec<_> = (0..COMMITTERS).map(committer).collect();
        timed(|| {
            start.wait();
            committers.into_iter().map(|committer| committer.join()).collect::<Vec<_>>()
        })
    });
    let (mut committed, mut hot, mut hot_committed) = (0, 0, 0);
    for (client, verdicts) in verdicts.into_iter().enumerate() {
        for (attempt, is_committed) in attempts().zip(verdicts.map_err(|_| BenchError::Panicked)??) {
            check(chain.get(&key(client, attempt))?.is_some() == is_committed, WORKLOAD)?;
            let is_hot = deltas.is_hot(client, attempt);
            committed += usize::from(is_committed);
            hot += usize::from(is_hot);
            hot_committed += usize::from(is_hot && is_committed);
        }
    }
    // Sparse deltas also conflict by chance; dense ones only if they are hot.
    let is_expected = mix.profile.is_some() || committed == PER_ROUND - hot.saturating_sub(1);
    check(hot_committed <= 1 && is_expected, WORKLOAD)?;
    Ok((committed, wall, cpu))
}
