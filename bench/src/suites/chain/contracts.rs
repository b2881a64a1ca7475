//! Compares commits under ten rules and a codebook with the same commits on a chain that has neither.

use std::collections::BTreeSet;
use std::sync::Barrier;
use std::time::{Duration, Instant};

use tensor_chain::contract::{ContractError, Rule, Shape, Subject};
use tensor_chain::encoding::Encode;
use tensor_chain::verdict::Refusal;
use tensor_chain::{CODEBOOK_KEY, ChainError, Changeset, CommitError, Operation, TensorChain, TensorStore};
use tensor_kernels::{Decimal, DeltaVector};

use super::clusters::{Clusters, DIM, ENTRIES, outlier};
use super::{MANY, check};
use crate::error::BenchError;
use crate::harness::disk_folder::disk_folder;
use crate::harness::runner::Bench;
use crate::record::Case;
use crate::record::names::CHAIN;
use crate::record::timing::{Budget, Samples, timed};

const WORKLOAD: &str = "contract";
const PREFIX: &str = "item/";
const COMMITTERS: usize = MANY as usize;
/// Keys of one committer. It writes each once in a round.
const EACH: usize = 16;
const KEYS: usize = COMMITTERS * EACH;

pub(super) fn run(bench: &mut Bench) -> Result<(), BenchError> {
    let budget =
        if bench.options.quick { Budget { runs: 1, time: Duration::ZERO } } else { bench.options.budget() };
    for (is_durable, in_use) in [(true, 16), (true, ENTRIES), (false, 16), (false, ENTRIES)] {
        let variant = format!("{}, {in_use} entries used", if is_durable { "on disk" } else { "in memory" });
        if bench.options.wants(WORKLOAD, &variant) {
            bench.progress.begin(&format!("{WORKLOAD}, {variant}"));
            let input = Input { clusters: Clusters::generate()?, in_use };
            bench.record.cases.extend(measure(&input, is_durable, &variant, budget)?);
        }
    }
    Ok(())
}

/// Every shape and every subject. Each rule covers every write, and all of the input satisfies it.
fn rules() -> Result<Vec<Rule>, ContractError> {
    let (ones, decimal) = ([1.0; DIM], Decimal::from_ten_thousandths);
    let cube = || Shape::Box { lower: vec![-8.0], upper: vec![8.0] };
    let rules = [
        (Subject::Delta, Shape::MaxNorm { limit: 20.0 }),
        (Subject::Delta, cube()),
        (Subject::Delta, Shape::CodebookBall { radius: decimal(500) }),
        (Subject::Vector, Shape::MaxNorm { limit: 20.0 }),
        (Subject::Vector, Shape::cone(&ones, decimal(-5_000))?),
        (Subject::Vector, cube()),
        (Subject::Vector, Shape::half_space(&ones, 100.0)?),
        (Subject::Vector, Shape::Reconstruction { max_error: decimal(3_000) }),
        (Subject::Step, Shape::MaxStep { limit: 3.0 }),
        (Subject::Step, Shape::half_space(&ones, 20.0)?),
    ];
    (0..)
        .zip(rules)
        .map(|(n, (subject, shape))| Rule::new(format!("rule-{n}"), PREFIX, subject, shape))
        .collect()
}

struct Input {
    clusters: Clusters,
    in_use: usize,
}

impl Input {
    /// What a key holds after a round.
    fn vector(&self, key: usize, round: usize) -> &DeltaVector {
        self.clusters.vector(self.in_use, key, key + round)
    }
}

/// Writes a vector, and supplies it as the delta too.
fn write(key: usize, vector: &DeltaVector) -> Result<Changeset, ChainError> {
    let embed = Operation::Embed { key: format!("{PREFIX}{key}"), vector: vector.clone() };
    Ok(Changeset::new(None, BTreeSet::new(), vec![embed], Some(vector.clone()))?)
}

/// The two chains take turns, round by round. Returns the case without rules, then the one with.
fn measure(input: &Input, is_durable: bool, variant: &str, budget: Budget) -> Result<[Case; 2], BenchError> {
    let folder = is_durable.then(disk_folder).transpose()?;
    let open = |name: &str| -> Result<TensorChain, BenchError> {
        let store = folder.as_ref().map(|folder| TensorStore::open(folder.path().join(name))).transpose()?;
        let chain = TensorChain::new(store.unwrap_or_else(TensorStore::new), "bench");
        chain.initialize()?;
        Ok(chain)
    };
    let (plain, ruled) = (open("plain")?, open("ruled")?);
    ruled.put(CODEBOOK_KEY, input.clusters.codebook.to_bytes())?;
    let mut contract = ruled.contract()?;
    for rule in rules()? {
        contract.insert(rule)?;
    }
    ruled.commit_changeset(contract.to_changeset().map_err(ChainError::from)?)?;

    // The first round warms up, and gives each key a vector to step from.
    round(&plain, input, 0)?;
    round(&ruled, input, 0)?;
    let (before, started) = (ruled.contract_stats()?, Instant::now());
    let (mut taken, mut rounds) = ([Samples::default(), Samples::default()], 0);
    while rounds < budget.runs || started.elapsed() / 2 < budget.time {
        rounds += 1;
        for (chain, (wall_s, cpu_s)) in [&plain, &ruled].into_iter().zip(&mut taken) {
            let (wall, cpu) = round(chain, input, rounds)?;
            wall_s.push(wall.as_secs_f64());
            cpu_s.push(cpu.as_secs_f64());
        }
    }
    let after = ruled.contract_stats()?;
    check(after.checks - before.checks >= (contract.rules().len() * rounds * KEYS) as u64, WORKLOAD)?;
    let outside = write(0, &outlier(input.vector(0, 0))?)?;
    let refused = ruled.commit_changeset_detailed(outside.clone());
    check(matches!(refused, Err(CommitError::Refused(Refusal::Contract(_)))), WORKLOAD)?;
    plain.commit_changeset(outside)?;

    let case = |rules: &str, taken| {
        let case = Case::new(WORKLOAD, CHAIN, &format!("{variant}, {rules}")).on("-", COMMITTERS);
        case.timed(taken, KEYS as f64, "commits")
    };
    let [without, with] = taken;
    let (without, mut with) = (case("no rules", without), case("10 rules", with));
    let hits = (after.fast_path_hits - before.fast_path_hits) as f64;
    let hits = hits / (hits + (after.fast_path_misses - before.fast_path_misses) as f64).max(1.0);
    let ratio = with.throughput / without.throughput;
    with.params.insert("hits".to_owned(), hits);
    with.note = Some(format!("{ratio:.2} of the rate without rules; {:.0} % fast-path hits", 100.0 * hits));
    Ok([without, with])
}

/// Writes every key once, and checks what the chain then holds. Returns wall and CPU time.
fn round(chain: &TensorChain, input: &Input, number: usize) -> Result<(Duration, Duration), BenchError> {
    let start = &Barrier::new(COMMITTERS + 1);
    let commit = |key| chain.commit_changeset(write(key, input.vector(key, number))?).map(drop);
    let (outcomes, wall, cpu) = std::thread::scope(|scope| {
        let committer = |client: usize| {
            scope.spawn(move || {
                start.wait();
                (client * EACH..(client + 1) * EACH).try_for_each(commit)
            })
        };
        let committers: Vec<_> = (0..COMMITTERS).map(committer).collect();
        timed(|| {
            start.wait();
            committers.into_iter().map(|committer| committer.join()).collect::<Vec<_>>()
        })
    });
    for outcome in outcomes {
        outcome.map_err(|_| BenchError::Panicked)??;
    }
    for key in 0..KEYS {
        check(chain.get(&format!("{PREFIX}{key}"))? == Some(input.vector(key, number).to_bytes()), WORKLOAD)?;
    }
    Ok((wall, cpu))
}
