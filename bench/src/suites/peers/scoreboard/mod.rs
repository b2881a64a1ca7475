//! `scoreboard`: what users of the five kernels do, each case beside the best peer that is installed.

mod earlier;

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::path::PathBuf;

use tensor_kernels::Kernels;

use super::cases::Case;
use super::cases::folder::Folder;
use super::cases::scoreboard as cases;
use super::race::Outcome;
use super::workloads::Workload;
use super::{Comparison, PeerOptions, table};
use crate::error::BenchError;
use crate::harness::runner::{Bench, wrong};
use crate::record::names::{BASELINE, EARLIER, KERNELS};
use crate::record::ratios::{counts, is_ours};
use crate::report;
pub(crate) use earlier::serve;

/// The largest error of a peer that is put down to f32 rounding, whatever that does to its recall.
const ROUNDING: f64 = 1e-4;
/// Our inertia may be this multiple of a peer's: other seeds end in other local minima.
const MOST_INERTIA: f64 = 1.1;

/// The arguments of `scoreboard`.
#[derive(Debug, clap::Args)]
pub(crate) struct ScoreboardOptions {
    /// The directory that bench/peers/real_data.py has filled.
    #[arg(value_name = "DIR", default_value = "data")]
    pub folder: PathBuf,
    /// Also time this other build of tensor-bench, in turns with the running one.
    #[arg(long, value_name = "PROGRAM")]
    earlier: Option<PathBuf>,
    /// Print the names of the cases, and run none.
    #[arg(long)]
    pub list: bool,
    /// Act as the earlier build of another run, for this case.
    #[arg(long, hide = true, value_name = "CASE")]
    pub serve: Option<String>,
}

/// Prints the name of each case that matches the filter.
pub(crate) fn list(filter: Option<&str>, out: &mut impl Write) -> Result<(), BenchError> {
    Ok(cases::selected(filter)?.iter().try_for_each(|case| writeln!(out, "{}", case.id))?)
}

/// Measures each case that matches the filter, and passes its lines and then the summary to `print`.
pub(crate) fn run(
    bench: &mut Bench,
    peers: &PeerOptions,
    options: &ScoreboardOptions,
    print: &mut dyn FnMut(&str),
) -> Result<(), BenchError> {
    if bench.data().is_some() {
        return Err(BenchError::NoUseForFlag { command: "scoreboard", flag: "--data" });
    }
    let cases = cases::selected(bench.options.filter.as_deref())?;
    // Read first, so that a missing file does not end the run after minutes.
    let folder = Folder::read(&options.folder, &cases, bench.options.quick)?;
    bench.record.environment.data.extend(folder.digests.clone());
    let mut run = Comparison::new(bench, peers, print)?;
    if run.kernels.windows(2).any(|two| two[0].level() != two[1].level()) {
        return Err(BenchError::NoUseForFlag { command: "scoreboard", flag: "more than one --isa" });
    }
    for case in &cases {
        run.begin(&case.id);
        let workload = folder.workload(&case.id, case.input)?;
        for kernels in run.kernels.clone() {
            run.measure_on_scoreboard(case, &*workload, &kernels, options)?;
        }
    }
    let summary = report::scoreboard::text(&run.bench.record) + &skipped_peers(&run.outcomes);
    run.print(&summary);
    if run.bench.options.quick {
        run.print("NOTE: --quick uses small inputs, so these ratios are not representative\n");
    }
    Ok(())
}

impl Comparison<'_> {
    fn measure_on_scoreboard(
        &mut self,
        case: &Case,
        workload: &dyn Workload,
        kernels: &Kernels,
        options: &ScoreboardOptions,
    ) -> Result<(), BenchError> {
        let id = case.id.as_str();
        let quick = self.bench.options.quick;
        let wrong = |name| wrong(&workload.work(), name, kernels.level().name(), kernels.threads());
        let mut race = self.start(id, workload, kernels)?;
        if let Some(program) = &options.earlier {
            let scratch = tempfile::tempdir()?;
            let command = earlier::command(program, &options.folder, id, kernels, quick);
            let build = earlier::start(command, scratch.path(), &workload.work()).map_err(|error| {
                io::Error::other(format!(
                    "--earlier {}: expected the path of a tensor-bench 0.1.3 or later; {error}",
                    program.display()
                ))
            })?;
            let outcome = race.against(EARLIER, build)?;
            self.print(&table::row(outcome));
            if outcome.case.as_ref().is_some_and(|case| case.max_error > workload.tolerance()) {
                return Err(wrong(EARLIER));
            }
        }
        self.run_peers(&mut race, workload.family().unwrap_or(id), case.peer)?;
        let mut outcomes = race.finish()?;
        outcomes.iter_mut().for_each(|outcome| mark(outcome, workload));
        if !quick && clusters_worse(&outcomes) {
            return Err(wrong(KERNELS));
        }
        self.record(id, kernels.threads(), outcomes, &[]);
        Ok(())
    }
}

/// Records whether a peer's answer is good enough to be compared.
fn mark(outcome: &mut Outcome, workload: &dyn Workload) {
    let Some(case) = &mut outcome.case else { return };
    if !is_ours(case) && (workload.allows_approximate_peers() || case.max_error <= ROUNDING || counts(case)) {
        case.params.insert(BASELINE.to_owned(), 1.0);
    }
}

/// Whether our k-means, the first outcome, ends with clearly more inertia than another.
fn clusters_worse(outcomes: &[Outcome]) -> bool {
    let mut inertias = outcomes.iter().filter_map(|outcome| outcome.case.as_ref()?.params.get("inertia"));
    inertias.next().is_some_and(|&ours| inertias.any(|theirs| ours > MOST_INERTIA * theirs))
}

fn skipped_peers(outcomes: &[Outcome]) -> String {
    let line =
        |outcome: &Outcome| Some(format!("SKIPPED: {}: {}\n", outcome.name, outcome.failure.as_ref()?));
    outcomes.iter().filter_map(line).collect::<BTreeSet<_>>().into_iter().collect()
}
