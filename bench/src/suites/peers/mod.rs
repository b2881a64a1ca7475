//! Compares our kernels with other libraries, on the same inputs and threads, interleaved within one run.
//!
//! A peer computes the complete result of a workload in the best configuration found; whatever can be prepared
//! is prepared before timing. Its result is checked against the oracle like ours, and the table shows its error.
//! Peers from the Cargo registry are linked in with the feature `peers`; peers from PyPI run as child processes
//! of the user's Python. A peer that is missing or fails gets a row with the reason, and the others continue.
//!
//! A command selects rows from the tables in `cases`. Each row becomes one of the `workloads`, which holds the input,
//! our call and the check. A `race` then times it in turns with each peer, and `table` prints the result.

mod cases;
pub(super) mod child;
mod contender;
mod dense_inputs;
mod everyday;
mod exchange;
mod levels;
pub(super) mod oracle;
mod race;
mod real_data;
pub(crate) mod scoreboard;
mod setting;
mod sparse_inputs;
mod sweep;
mod table;
mod targets;
mod values;
mod workloads;

use std::path::PathBuf;

use tensor_kernels::{CpuLevel, Kernels, Metric};

use crate::error::BenchError;
use crate::error::PeerError;
use crate::harness::runner::Bench;
use crate::harness::user_data::UserData;
use crate::record::Case;
use crate::record::names::{BASELINE, alias};
use cases::{knn, named};
use child::{Listed, Python};
use race::{Outcome, Race};
use targets::{Target, has_vnni};
use workloads::Workload;

/// Which peers to measure.
#[derive(Debug, clap::Args)]
pub struct PeerOptions {
    /// Python interpreter with the packages of bench/peers/requirements.txt; required for the Python peers.
    #[arg(long)]
    pub python: Option<PathBuf>,
    /// Run only the peers whose name contains this text, e.g. mkl.
    #[arg(long, default_value = "")]
    pub peer: String,
}

/// How the files given with `--data` are measured.
#[derive(Debug, Default, clap::Args)]
pub(crate) struct FileOptions {
    /// Metric for the --data files: cosine, dot or l2 [default: cosine].
    #[arg(long, requires = "data")]
    metric: Option<Metric>,
    /// Run the generated workloads as well as the --data files.
    #[arg(long, requires = "data")]
    with_generated: bool,
    /// Measure the sparse joins on the first 150,000 lines of this .txt, such as a list of names.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["data", "cluster"])]
    texts: Option<PathBuf>,
    /// Measure the dense join and k-means on the first 100,000 rows of this file or fetched data set.
    #[arg(long, value_name = "DATA", conflicts_with_all = ["data", "cluster"])]
    embeddings: Option<String>,
    /// Measure the everyday cases on the data sets in this directory, which bench/peers/real_data.py makes.
    #[arg(long, value_name = "DIR", conflicts_with_all = ["texts", "embeddings", "cluster"])]
    everyday: Option<PathBuf>,
}

/// Measures every workload whose name matches the filter, and passes each line of the table to `print` as soon as it
/// is measured.
pub(crate) fn stream(
    bench: &mut Bench,
    options: &PeerOptions,
    file_options: &FileOptions,
    print: &mut dyn FnMut(&str),
) -> Result<(), BenchError> {
    let files = bench.data_files();
    files.iter().try_for_each(|file| check_searchable(file))?;
    let mut run = Comparison::new(bench, options, print)?;
    if file_options.texts.is_some() || file_options.embeddings.is_some() {
        file_options.texts.iter().try_for_each(|path| run.measure_texts(path))?;
        return file_options.embeddings.iter().try_for_each(|data| run.measure_embeddings(data));
    }
    file_options.everyday.iter().try_for_each(|folder| run.measure_everyday(folder))?;
    for file in &files {
        run.measure_file(file, file_options.metric.unwrap_or_default())?;
    }
    if (files.is_empty() && file_options.everyday.is_none()) || file_options.with_generated {
        run.measure_generated()?;
    }
    if !run.floors.is_empty() {
        run.print(&table::floors(&run.floors));
    }
    Ok(())
}

/// Measures every curve whose name matches the filter, and passes each line to `print`.
pub(crate) fn sweep(
    bench: &mut Bench,
    options: &PeerOptions,
    print: &mut dyn FnMut(&str),
) -> Result<(), BenchError> {
    Comparison::new(bench, options, print)?.sweep()
}

fn check_searchable(file: &UserData) -> Result<(), BenchError> {
    if file.dense()?.rows() < 2 { Err(file.mismatch("fewer than 2", "at least 2")) } else { Ok(()) }
}

/// The state of one `peers` run.
struct Comparison<'a> {
    bench: &'a mut Bench,
    options: &'a PeerOptions,
    python: Option<Python>,
    listed: Vec<Listed>,
    /// One handle for each instruction set and thread count.
    kernels: Vec<Kernels>,
    print: &'a mut dyn FnMut(&str),
    /// All results so far.
    outcomes: Vec<Outcome>,
    /// The workload of each floor so far, and whether it holds.
    floors: Vec<(String, Option<bool>)>,
}

impl<'a> Comparison<'a> {
    fn new(
        bench: &'a mut Bench,
        options: &'a PeerOptions,
        print: &'a mut dyn FnMut(&str),
    ) -> Result<Self, BenchError> {
        let python = options.python.as_deref().map(Python::new).transpose()?;
        let listed = python.as_ref().map_or_else(|| Ok(Vec::new()), Python::list)?;
        let kernels = bench.kernels()?;
        bench.table = Some(String::new());
        Ok(Self { bench, options, python, listed, kernels, print, outcomes: Vec::new(), floors: Vec::new() })
    }

    fn measure_generated(&mut self) -> Result<(), BenchError> {
        let quick = self.bench.options.quick;
        for case in knn::generated() {
            let id = knn::id(case.name, &case.setting);
            if self.wants(&id) {
                self.measure(&id, || Ok(Box::new(case.workload(quick)?)))?;
            }
        }
        for case in named::all(quick) {
            if self.wants(case.id) {
                self.measure(case.id, || named::workload(&case))?;
            }
        }
        Ok(())
    }

    fn wants(&self, id: &str) -> bool {
        let names = |part: &str| id.contains(part) || alias(id).contains(part);
        let matches = |filter: &str| names(filter) || filter.split(',').any(names);
        self.bench.options.filter.as_deref().is_none_or(matches)
    }

    fn print(&mut self, text: &str) {
        self.bench.progress.suspend(|| (self.print)(text));
    }

    fn measure_file(&mut self, file: &UserData, metric: Metric) -> Result<(), BenchError> {
        let rows = file.dense()?;
        // Our copy, and a peer's f32 and f64 copies.
        let bytes = 16.0 * rows.rows() as f64 * rows.dim() as f64;
        for setting in knn::of_file(rows.rows(), metric) {
            let id = knn::id(&file.name, &setting);
            if self.wants(&id) && self.bench.fits(&knn::work(&file.name, rows.dim(), &setting), bytes) {
                self.measure(&id, || Ok(Box::new(knn::workload(&file.name, rows, setting, None)?)))?;
            }
        }
        Ok(())
    }

    fn measure(
        &mut self,
        id: &str,
        make: impl FnOnce() -> Result<Box<dyn Workload>, BenchError>,
    ) -> Result<(), BenchError> {
        self.begin(id);
        let workload = make()?;
        for kernels in self.kernels.clone() {
            let mut race = self.start(id, &*workload, &kernels)?;
            self.run_peers(&mut race, workload.family().unwrap_or(&alias(id)), "")?;
            self.conclude(id, &*workload, &kernels, race)?;
        }
        Ok(())
    }

    fn begin(&mut self, id: &str) {
        if self.outcomes.is_empty() {
            self.print(&table::legend(&self.bench.record.environment, self.python.is_some()));
        }
        self.bench.progress.begin(&format!("preparing the input of {id}"));
    }

    /// Prints the heading of a workload, and checks our answer.
    fn start<'r>(
        &mut self,
        id: &'r str,
        workload: &'r dyn Workload,
        kernels: &'r Kernels,
    ) -> Result<Race<'r>, BenchError> {
        self.print(&table::heading(id, &workload.work().variant, kernels.threads()));
        Race::new(id, workload, kernels, self.bench.options.budget())
    }

    /// Runs the linked peers, and the Python peers of `family`, whose names contain `named`.
    fn run_peers(&mut self, race: &mut Race<'_>, family: &str, named: &str) -> Result<(), BenchError> {
        let Race { id, workload, threads, .. } = *race;
        let options = self.options;
        let is_chosen = |name: &str| name.contains(&options.peer) && name.contains(named);
        for (name, peer) in workload.linked(threads) {
            if is_chosen(name) {
                self.bench.progress.begin(&format!("{id} {name}, {threads} threads"));
                self.print(&table::row(race.against(name, Ok(peer))?));
            }
        }

        let wanted =
            |peer: &&Listed| peer.workload == family && is_chosen(&peer.peer) && workload.admits(&peer.peer);
        let peers: Vec<Listed> = self.listed.iter().filter(wanted).cloned().collect();
        let is_forced = !self.bench.options.isa.is_empty() || CpuLevel::from_env()?.is_some();
        let folder = tempfile::tempdir()?;
        let forced = is_forced.then_some(race.level);
        if !peers.is_empty() {
            workload.write(folder.path())?;
        }

        for peer in &peers {
            if has_baseline(workload, &race.cases()) {
                break;
            }
            let name = full_name(peer);
            self.bench.progress.begin(&format!("{id} {name}, {threads} threads"));
            let started = match &self.python {
                Some(python) => python.start(peer, folder.path(), threads, forced),
                None => Err(PeerError::NotInstalled),
            };
            let started = started.map(|script| Box::new(script) as Box<_>);
            self.print(&table::row(race.against(&name, started)?));
        }
        Ok(())
    }

    /// Ends the race of a workload that has its own baseline or the general targets.
    fn conclude(
        &mut self,
        id: &str,
        workload: &dyn Workload,
        kernels: &Kernels,
        race: Race<'_>,
    ) -> Result<(), BenchError> {
        let baseline = workload.baseline(&race.cases());
        let mut outcomes = race.finish()?;
        let vnni = has_vnni(kernels.level());
        let mut targets = Target::of(id, vnni);
        if let Some(baseline) = baseline {
            let cases = outcomes.iter_mut().filter_map(|outcome| outcome.case.as_mut());
            for case in cases.filter(|case| case.implementation.starts_with(baseline.library)) {
                case.params.insert(BASELINE.to_owned(), 1.0);
            }
            let least = if vnni { baseline.target_with_vnni } else { baseline.target };
            targets.push(Target::against(id, baseline.library, least));
        }
        self.record(id, kernels.threads(), outcomes, &targets);
        Ok(())
    }

    /// Records the results of one workload, and prints our row and the targets.
    fn record(&mut self, id: &str, threads: usize, outcomes: Vec<Outcome>, targets: &[Target<'_>]) {
        let mut text = outcomes.first().map(table::row).unwrap_or_default();
        self.bench.record.cases.extend(outcomes.iter().filter_map(|outcome| outcome.case.clone()));
        // With several instruction sets, the targets apply to the one that was just measured.
        self.outcomes.retain(|earlier| earlier.id != id || earlier.threads != threads);
        self.outcomes.extend(outcomes);
        if !self.bench.options.quick {
            text.extend(targets.iter().map(|target| table::target(target, threads, &self.outcomes)));
            let floors = targets.iter().filter(|target| target.kind == "floor" && threads == 1);
            self.floors.extend(floors.map(|floor| (id.to_owned(), table::is_met(floor, &self.outcomes))));
        }
        self.print(&text);
    }
}

/// Whether the workload names a baseline and that has been measured. Further peers would add time, but no ratio.
fn has_baseline(workload: &dyn Workload, measured: &[&Case]) -> bool {
    let is_measured = |library| measured.iter().any(|case| case.implementation.starts_with(library));
    workload.baseline(measured).is_some_and(|baseline| is_measured(baseline.library))
}

/// The library, its version and its method.
fn full_name(peer: &Listed) -> String {
    let (library, method) = peer.peer.split_once(':').unwrap_or((&peer.peer, ""));
    let version = peer.version.as_deref().unwrap_or_default();
    [library, version, method].into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(" ")
}
