//! `machine`: checks and measures this machine's processor and GPUs, and writes one page that its owner can send in.
//!
//! Each step is a subcommand in a process of its own. A level or a driver that has never run on real hardware may crash,
//! and that must be a row of the page, not the end of the run.

pub(crate) mod probe;

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::Instant;

use clap::Args;
use tempfile::TempDir;
use tensor_kernels::CpuLevel;

use crate::error::BenchError;
use crate::harness::progress::Progress;
use crate::record::machine::{Adapter, GpuResults, MachineRecord, Outcome, Step};
use crate::record::names::full_name;
use crate::record::{Case, Record};
use crate::report;

/// The hidden subcommand that runs a [`probe::Probe`].
const PROBE: &str = "machine-probe";
/// The lines that are kept from the end of a failed step's error output.
const ERROR_LINES: usize = 10;
/// The most samples of a case that the page keeps. With all runs of the shortest cases, it is too large to attach.
const KEPT_SAMPLES: usize = 1_000;

/// Flags of `machine`.
#[derive(Debug, Args)]
pub(crate) struct MachineOptions {
    /// The page to write.
    #[arg(long, value_name = "FILE", default_value = "machine.html")]
    out: PathBuf,
    /// Check all digests, but time only small inputs; the times are not representative.
    #[arg(long)]
    quick: bool,
    /// Load no graphics driver.
    #[arg(long)]
    no_gpu: bool,
}

/// Runs every step, and fails at the end if one of them did.
pub(crate) fn run(options: &MachineOptions, out: &mut dyn Write) -> Result<(), BenchError> {
    run_with(&std::env::current_exe()?, options, out)
}

fn run_with(program: &Path, options: &MachineOptions, out: &mut dyn Write) -> Result<(), BenchError> {
    let mut session = Session {
        program,
        options,
        out,
        folder: tempfile::tempdir()?,
        progress: Progress::new(),
        record: MachineRecord::new(options.quick),
    };

    for level in CpuLevel::available() {
        session.step(&format!("golden digests at {level}"), &[PROBE, "level", level.name()])?;
    }
    for adapter in session.find_adapters()? {
        session.check_gpu(adapter)?;
    }
    // The shortest comes first, so that a run that is cut short has some times.
    session.time_processor("workloads of published figures", "published")?;
    session.time_processor("machine limits and named workloads", "all")?;
    session.time_processor("every kernel at every level", "kernels")?;
    session.finish()
}

/// `BenchError` is exhaustive, so it cannot get a variant for this.
fn failure(message: String) -> BenchError {
    io::Error::other(message).into()
}

struct Session<'a> {
    program: &'a Path,
    options: &'a MachineOptions,
    out: &'a mut dyn Write,
    /// The steps run here and get relative paths, so that their messages name no folder.
    folder: TempDir,
    progress: Progress,
    record: MachineRecord,
}

impl Session<'_> {
    fn find_adapters(&mut self) -> Result<Vec<Adapter>, BenchError> {
        const NAME: &str = "GPU";
        if self.options.no_gpu {
            self.skip(NAME, "--no-gpu was given");
            return Ok(Vec::new());
        }
        if !cfg!(feature = "gpu") {
            self.skip(NAME, "this build has no GPU backend: build with --features gpu");
            return Ok(Vec::new());
        }

        let listing = self.step("loading the graphics drivers", &[PROBE, "adapters"])?;
        if !listing.status.success() {
            return Ok(Vec::new());
        }

        // A driver may have printed lines of its own before the list.
        let printed = String::from_utf8_lossy(&listing.stdout);
        let adapters: Vec<Adapter> = serde_json::from_str(printed.lines().last().unwrap_or_default())
            .map_err(|error| failure(format!("cannot read the list of adapters: {error}; try --no-gpu")))?;
        if adapters.is_empty() {
            self.skip(NAME, "no adapter was found; on Linux a GPU needs a Vulkan driver");
        }
        Ok(adapters)
    }

    fn check_gpu(&mut self, adapter: Adapter) -> Result<(), BenchError> {
        let number = adapter.number.to_string();
        let device = format!("gpu:{number}");
        self.step(&format!("golden digests on {device}"), &[PROBE, "gpu", &number])?;

        let file = format!("gpu-{number}.json");
        let mut arguments = vec!["gpu-check", "--device", &device, "--out", &file];
        // A software driver would take long over the large inputs, and its times are of no interest.
        if self.options.quick || adapter.is_software {
            arguments.push("--quick");
        }
        self.step(&format!("agreement and times on {device}"), &arguments)?;

        // The file is rewritten after each check. Only a step that failed can have left none, or half of one.
        let report = std::fs::read(self.folder.path().join(file)).unwrap_or_default();
        let gpu_check = serde_json::from_slice(&report).unwrap_or_default();
        self.record.gpus.push(GpuResults { adapter, gpu_check });
        Ok(())
    }

    fn time_processor(&mut self, name: &str, command: &str) -> Result<(), BenchError> {
        let file = format!("{command}.json");
        let mut arguments = vec![command, "--json", &file];
        if self.options.quick {
            arguments.extend(["--quick", "--seconds", "0", "--runs", "1"]);
        }
        let output = self.step(name, &arguments)?;

        // After a wrong result the file has the earlier cases, and after a crash there is none.
        match Record::read(&self.folder.path().join(file)) {
            Ok(measured) => self.record.processor.cases.extend(measured.cases.into_iter().map(for_the_page)),
            Err(error) if output.status.success() => return Err(error.into()),
            Err(_) => {}
        }
        Ok(())
    }

    /// Runs this program with `arguments`. The page is saved first, so that it names a step that never ends.
    fn step(&mut self, name: &str, arguments: &[&str]) -> Result<Output, BenchError> {
        let unfinished =
            || Step { name: name.to_owned(), outcome: Outcome::Unfinished, note: String::new(), wall_s: 0.0 };
        self.record.steps.push(unfinished());
        self.save()?;
        self.record.steps.pop();

        self.progress.begin(name);
        let started = Instant::now();
        let output = Command::new(self.program)
            .args(arguments)
            .current_dir(self.folder.path())
            .output()
            .map_err(|error| failure(format!("cannot start {}: {error}", self.program.display())))?;

        let outcome = if output.status.success() { Outcome::Passed } else { Outcome::Failed };
        self.add(Step {
            outcome,
            note: note(&output),
            wall_s: started.elapsed().as_secs_f64(),
            ..unfinished()
        });
        Ok(output)
    }

    fn skip(&mut self, name: &str, reason: &str) {
        self.add(Step {
            name: name.to_owned(),
            outcome: Outcome::Skipped,
            note: reason.to_owned(),
            wall_s: 0.0,
        });
    }

    fn add(&mut self, step: Step) {
        let line = format!("{:<36} {:<7} {}", step.name, step.outcome.label(), step.note);
        // The page is the result, so a closed pipe does not stop the run.
        self.progress.suspend(|| drop(writeln!(self.out, "{}", line.trim_end())));
        self.record.steps.push(step);
    }

    fn save(&self) -> Result<(), BenchError> {
        let path = &self.options.out;
        let page = report::machine::html(&self.record)?;
        let folder = path.parent().map_or(Ok(()), std::fs::create_dir_all);
        let written = folder.and_then(|()| std::fs::write(path, page));
        written.map_err(|source| BenchError::Write { path: path.clone(), source })
    }

    fn finish(mut self) -> Result<(), BenchError> {
        self.record.is_complete = true;
        self.save()?;

        let summary = format!("{}; the page is {}", self.record.tally(), self.options.out.display());
        if self.record.count(Outcome::Failed) > 0 {
            return Err(failure(summary));
        }
        self.progress.suspend(|| drop(writeln!(self.out, "\n{summary}")));
        Ok(())
    }
}

fn for_the_page(case: Case) -> Case {
    Case {
        // A file has aliases such as `w1`, which tell a reader nothing.
        workload: full_name(&case.workload).to_owned(),
        wall_s: thinned(&case.wall_s),
        cpu_s: thinned(&case.cpu_s),
        ..case
    }
}

/// At most [`KEPT_SAMPLES`], at equal distances.
fn thinned(samples: &[f64]) -> Vec<f64> {
    let step = samples.len().div_ceil(KEPT_SAMPLES).max(1);
    samples.iter().copied().step_by(step).collect()
}

/// What a step that passed has skipped, or how one failed.
fn note(output: &Output) -> String {
    if output.status.success() {
        let printed = String::from_utf8_lossy(&output.stdout);
        let skipped: Vec<&str> = printed.lines().filter(|line| line.starts_with("SKIPPED")).collect();
        return skipped.join("; ");
    }

    let errors = String::from_utf8_lossy(&output.stderr);
    let mut lines: Vec<&str> = errors.lines().filter(|line| !line.is_empty()).collect();
    lines.dedup();
    let last_lines = &lines[lines.len().saturating_sub(ERROR_LINES)..];
    [&[output.status.to_string().as_str()], last_lines].concat().join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs the steps with `script` in place of the program, and returns the last error and the page.
    fn run_script(script: &str) -> (String, String) {
        let folder = tempfile::tempdir().unwrap();
        let program = folder.path().join("program");
        // A child writes it: if this process did, another test's fork could hold it open, and it could not be executed.
        let write = r#"printf '#!/bin/sh\n%s\n' "$1" >"$0" && chmod +x "$0""#;
        assert!(Command::new("sh").args(["-c", write]).arg(&program).arg(script).status().unwrap().success());

        let options = MachineOptions { out: folder.path().join("page.html"), quick: true, no_gpu: true };
        let error = run_with(&program, &options, &mut Vec::new()).unwrap_err();
        (error.to_string(), std::fs::read_to_string(options.out).unwrap())
    }

    #[test]
    fn a_crash_or_a_wrong_result_is_a_row_and_the_run_goes_on() {
        let (error, page) = run_script(
            r#"case "$*" in *scalar) kill -KILL $$ ;; *probe*) ;; *) echo "got <1>" >&2; exit 1 ;; esac"#,
        );

        let other_levels = CpuLevel::available().len() - 1;
        assert!(error.starts_with(&format!("{other_levels} passed, 4 failed, 1 skipped")), "{error}");
        assert!(page.contains("A check FAILED"));
        assert!(page.contains("at scalar</td><td>FAILED</td><td>signal: 9 (SIGKILL)</td>"));
        assert!(page.contains("at portable</td><td>ok</td>"));
        assert!(page.contains("every level</td><td>FAILED</td><td>exit status: 1; got &lt;1&gt;</td>"));
    }

    #[test]
    fn only_many_samples_are_thinned_and_they_span_the_whole_run() {
        let samples: Vec<f64> = (0..114_194).map(f64::from).collect();
        assert!(thinned(&[]).is_empty());
        assert_eq!(thinned(&samples[..KEPT_SAMPLES]), samples[..KEPT_SAMPLES]);

        let kept = thinned(&samples);
        assert!((KEPT_SAMPLES / 2..=KEPT_SAMPLES).contains(&kept.len()), "{}", kept.len());
        assert!(kept[kept.len() - 1] > 114_000.0);
    }

    #[test]
    fn a_run_that_is_cut_short_leaves_a_page_that_names_its_last_step() {
        let (error, page) = run_script(r#"rm "$0""#);

        assert!(error.starts_with("cannot start"), "{error}");
        assert!(page.contains("The run has not finished: 1 passed"));
        assert!(page.contains("at portable</td><td>UNFINISHED</td>"));
    }
}
