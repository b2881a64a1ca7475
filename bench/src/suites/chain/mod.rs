//! Measures commit latency and throughput as the chain grows: in memory and on disk, with one and with many committers.

mod clusters;
mod codebook_check;
mod contracts;
mod validation;

use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::sync::Barrier;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use tensor_chain::{Height, TensorChain, TensorStore};

use crate::error::BenchError;
use crate::harness::disk_folder::disk_folder;
use crate::harness::runner::Bench;
use crate::record::names::CHAIN;
use crate::record::timing::{Budget, Samples, samples, timed};
use crate::record::{Case, Record};

/// How often the single-committer and many-committer runs alternate. The median is reported.
const TURNS: u32 = 15;
/// How many commit at once.
const MANY: u32 = 64;

/// Measures every chain workload into the record.
///
/// # Errors
/// A chain that refuses a commit, or that does not hold what was committed.
pub fn run(bench: &mut Bench) -> Result<(), BenchError> {
    bench.without_data("chain")?;
    let (budget, quick) = (bench.options.budget(), bench.options.quick);
    let (record, wants) = (&mut bench.record, |workload| bench.options.wants(workload, ""));
    let most = if quick { 1_000 } else { 100_000 };
    if wants("commit in memory") {
        growing(record, most, 1_000)?;
        growing(record, most, most)?;
    }
    if wants("begin") || wants("history") {
        small_calls(record, budget, if quick { 200 } else { 20_000 })?;
    }
    if wants("durable commit") {
        on_disk(record, budget, if quick { 5 } else { 200 })?;
    }
    validation::run(bench)?;
    contracts::run(bench)?;
    codebook_check::run(bench)
}

/// Sequential single-put commits in memory over `keys` keys: the last 1,000 before each power of ten.
fn growing(record: &mut Record, most: u32, keys: u32) -> Result<(), BenchError> {
    let chain = TensorChain::new(TensorStore::new(), "bench");
    chain.initialize()?;
    let ((mut wall_s, mut cpu_s), mut decade) = (Samples::default(), 1_000);
    for n in 1..=most {
        let (done, wall, cpu) = timed(|| chain.put(format!("key-{}", n % keys), n.to_le_bytes()));
        done?;
        wall_s.push(wall.as_secs_f64());
        cpu_s.push(cpu.as_secs_f64());
        if n == decade {
            let last = (wall_s.split_off(wall_s.len() - 1_000), cpu_s.split_off(cpu_s.len() - 1_000));
            let variant = format!("one put, {n} blocks over {} keys", keys.min(n));
            push(record, "commit in memory", &variant, 1, last);
            (wall_s, cpu_s) = Samples::default();
            decade *= 10;
        }
    }
    let expected = most.to_le_bytes();
    check(chain.get(&format!("key-{}", most % keys))?.as_deref() == Some(&expected[..]), "commit in memory")
}

/// Calls that must not follow the chain's length: begin, and the history of a key written twice.
fn small_calls(record: &mut Record, budget: Budget, length: u32) -> Result<(), BenchError> {
    let budget = Budget { runs: 1_000, time: budget.time / 4 };
    for length in [length / 100, length] {
        let chain = TensorChain::new(TensorStore::new(), "bench");
        chain.initialize()?;
        chain.put("watched", "first")?;
        for n in 0..length {
            chain.put(format!("key-{n}"), "value")?;
        }
        chain.put("watched", "second")?;
        check(chain.history("watched")?.len() == 2, "history")?;
        let begin = samples(budget, || chain.begin());
        push(record, "begin", &format!("chain of {length}"), 1, begin);
        let history = samples(budget, || chain.history("watched"));
        push(record, "history", &format!("2 changes in a chain of {length}"), 1, history);
    }
    Ok(())
}

/// Durable commits: one fsync by itself, a lone committer, and 64 at once.
fn on_disk(record: &mut Record, budget: Budget, rounds: u32) -> Result<(), BenchError> {
    let budget = Budget { runs: rounds as usize, ..budget };
    let folder = disk_folder()?;
    let sync = fsyncs(folder.path(), budget)?;
    push(record, "durable commit", "a bare fsync of 1 KiB, for scale", 1, sync);

    let chain = TensorChain::new(TensorStore::open(folder.path().join("chain"))?, "bench");
    chain.initialize()?;
    let mut n = 0u32;
    let mut refused = None;
    let lone = samples(budget, || {
        n += 1;
        refused = chain.put(format!("lone-{n}"), "value").err().or(refused.take());
    });
    refused.map_or(Ok(()), Err)?;
    push(record, "durable commit", "one put, a lone committer", 1, lone);

    // Rates, taken in turns and in the same way: the speed of a disk changes from one second to the next.
    let mut rates = [1, MANY].map(|committers| (committers, Samples::default()));
    for turn in 0..TURNS {
        for (committers, (wall_s, cpu_s)) in &mut rates {
            let (wall, cpu) = without_pause(&chain, *committers, turn, rounds)?;
            wall_s.push(wall.as_secs_f64());
            cpu_s.push(cpu.as_secs_f64());
        }
    }
    for (committers, taken) in rates {
        let variant = format!("one put, {committers} committing without pause");
        push(record, "durable commit", &variant, committers as usize, taken);
    }
    Ok(())
}

/// Wall and processor time a commit, of threads that each put new keys one after the other. The clock runs for `rounds`
/// commits of the first one while all are at work, not while threads start and end.
fn without_pause(
    chain: &TensorChain,
    committers: u32,
    turn: u32,
    rounds: u32,
) -> Result<(Duration, Duration), BenchError> {
    let key = |who: u32, n: u32| format!("{who}-{committers}-{turn}-{n}");
    let put = |who, n| chain.put(key(who, n), "value").map(drop);
    let (started, is_over) = (&Barrier::new(committers as usize), &AtomicBool::new(false));
    let (heights, wall, cpu) = std::thread::scope(|scope| {
        let other = |who| {
            scope.spawn(move || {
                started.wait();
                (0..).take_while(|_| !is_over.load(Relaxed)).try_for_each(|n| put(who, n))
            })
        };
        let others: Vec<_> = (1..committers).map(other).collect();
        started.wait();
        let first = chain.height().0 + 1;
        let (done, wall, cpu) = timed(|| (0..rounds).try_for_each(|n| put(0, n)));
        let last = chain.height().0;
        is_over.store(true, Relaxed);
        for other in others {
            other.join().map_err(|_| BenchError::Panicked)??;
        }
        done.map(|()| (first..=last, wall, cpu)).map_err(BenchError::from)
    })?;
    // What counts is what the chain holds.
    let mut commits = 0;
    for height in heights {
        commits += chain.get_block(Height(height))?.map_or(0, |block| block.header.tx_count);
    }
    check(commits >= rounds && chain.get(&key(0, rounds - 1))?.is_some(), "durable commit")?;
    Ok((wall / commits, cpu / commits))
}

/// Records what one fsync takes on the disk of the temporary directory.
pub fn bare_fsync(bench: &mut Bench, workload: &str) -> Result<(), BenchError> {
    let folder = disk_folder()?;
    // So many however long the others take: each is a row of the record.
    let budget = Budget { runs: if bench.options.quick { 5 } else { 2_000 }, time: Duration::ZERO };
    let taken = fsyncs(folder.path(), budget)?;
    push(&mut bench.record, workload, "a bare fsync of 1 KiB, for scale", 1, taken);
    Ok(())
}

/// Times of each append of 1 KiB and its fdatasync, on the same disk.
fn fsyncs(folder: &Path, budget: Budget) -> Result<Samples, BenchError> {
    let mut file = File::create(folder.join("fsync"))?;
    let mut failure = None;
    let taken = samples(budget, || {
        if let Err(error) = file.write_all(&[7; 1_024]).and_then(|()| file.sync_data()) {
            failure = Some(error);
        }
    });
    failure.map_or(Ok(taken), |error| Err(error.into()))
}

fn check(holds: bool, workload: &'static str) -> Result<(), BenchError> {
    if holds { Ok(()) } else { Err(BenchError::WrongState { workload }) }
}

fn push(record: &mut Record, workload: &str, variant: &str, threads: usize, samples: Samples) {
    let case = Case::new(workload, CHAIN, variant).on("-", threads);
    record.cases.push(case.timed(samples, 1.0, "calls"));
}
