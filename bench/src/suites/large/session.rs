//! Measures jobs one after the other, and prints and saves each as soon as it ends.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::signal::unix::{SignalKind, signal};

use super::contest::{Contest, Programs};
use super::input::Input;
use super::jobs::Job;
use crate::error::BenchError;
use crate::harness::options::Output;
use crate::harness::progress::Progress;
use crate::record::environment::Environment;
use crate::record::large::{ContenderResult, JobResult, LargeRecord, Outcome, Scale};
use crate::report::{self, text};

pub(super) struct Settings {
    pub scale: Scale,
    /// The time after which a contender is stopped.
    pub limit: Duration,
    pub thread_counts: Vec<usize>,
    pub programs: Programs,
    pub record_path: PathBuf,
    pub output: Output,
}

pub(super) struct Session<'a> {
    settings: Settings,
    /// What the file held before this run.
    earlier: LargeRecord,
    /// The jobs of this run.
    record: LargeRecord,
    /// The jobs whose data are unusable, or in which a method of ours has failed.
    failed_jobs: Vec<&'static str>,
    progress: Progress,
    out: &'a mut dyn Write,
}

impl<'a> Session<'a> {
    /// Lets `measure_all` measure its jobs, until it ends or a signal comes.
    pub fn run(
        settings: Settings,
        out: &'a mut dyn Write,
        measure_all: impl AsyncFnOnce(&mut Self) -> Result<(), BenchError>,
    ) -> Result<(), BenchError> {
        let earlier = LargeRecord::read_or_empty(&settings.record_path)?;
        LargeRecord::check_writable(&settings.record_path)?;
        let mut session = Self {
            settings,
            earlier,
            record: LargeRecord::default(),
            failed_jobs: Vec::new(),
            progress: Progress::new(),
            out,
        };

        let ended = until_interrupted(async {
            session.begin()?;
            measure_all(&mut session).await?;
            session.end()
        });
        if session.settings.output == Output::Json {
            drop(session.progress);
            session.out.write_all(session.record.to_json()?.as_bytes())?;
        }
        ended
    }

    fn begin(&mut self) -> Result<(), BenchError> {
        self.print(&text::machine(&Environment::here()))?;
        if self.settings.scale == Scale::Quick {
            self.print("NOTE: --quick uses small inputs, so these ratios are not representative\n")?;
        }
        Ok(())
    }

    fn end(&mut self) -> Result<(), BenchError> {
        if !self.record.jobs.is_empty() {
            let path = self.settings.record_path.display();
            self.print(&format!("\n{}\nSaved in {path}\n", report::large::LEGEND))?;
        }
        if !self.failed_jobs.is_empty() {
            self.failed_jobs.dedup();
            return Err(io::Error::other(format!("failed: {}", self.failed_jobs.join(", "))).into());
        }
        if self.record.jobs.is_empty() {
            return Err(io::Error::other("every job was skipped").into());
        }
        Ok(())
    }

    /// Measures a job on the data of this name. `prepare` leaves its input in `folder`.
    pub async fn measure(
        &mut self,
        job: &Job,
        data: &str,
        folder: &Path,
        prepare: impl FnOnce() -> Result<Input, BenchError> + Send + 'static,
    ) -> Result<(), BenchError> {
        self.progress.begin(&format!("{}, input and exact answers", job.name));
        let input = match tokio::task::spawn_blocking(prepare).await.map_err(io::Error::other)? {
            Ok(input) => input,
            Err(error) => {
                self.failed_jobs.push(job.name);
                return self.print(&format!("\n{}: FAILED: {error}\n", job.name));
            }
        };

        for threads in self.settings.thread_counts.clone() {
            let Settings { ref programs, scale, limit, .. } = self.settings;
            let contest = Contest { programs, job, scale, input: &input, folder, threads, limit };
            let result = self.measure_contenders(&contest, data).await?;
            if result.contenders.iter().any(|one| one.ours && matches!(one.outcome, Outcome::Failed { .. })) {
                self.failed_jobs.push(job.name);
            }
            self.print_and_save(result)?;
        }
        Ok(())
    }

    async fn measure_contenders(&self, contest: &Contest<'_>, data: &str) -> Result<JobResult, BenchError> {
        let Contest { job, input, threads, scale, limit, .. } = *contest;
        let mut environment = Environment::here();
        environment.data.insert(data.to_owned(), input.sha256.to_string());

        let mut contenders = Vec::new();
        for contender in &job.contenders {
            self.progress.begin(&format!("{}, {}", job.name, contest.name_of(contender)));
            contenders.push(contest.run(contender).await?);
        }
        fail_unequal_answers(&mut contenders);

        Ok(JobResult {
            job: job.name.to_owned(),
            scale,
            input: format!("{data}, {}", input.description),
            threads,
            limit_s: limit.as_secs(),
            contenders,
            environment,
        })
    }

    /// Tries both, so that neither a closed pipe nor a full disk loses the result.
    fn print_and_save(&mut self, result: JobResult) -> Result<(), BenchError> {
        let printed = self.print(&report::large::text(&result, &self.earlier));
        if result.contenders.iter().any(|one| !matches!(one.outcome, Outcome::Skipped { .. })) {
            self.record.jobs.push(result.clone());
            LargeRecord::add_to_file(&self.settings.record_path, result)?;
        }
        printed
    }

    /// With `--output json`, stdout carries only the record.
    pub fn print(&mut self, text: &str) -> Result<(), BenchError> {
        let mut printed = Ok(());
        self.progress.suspend(|| {
            printed = match self.settings.output {
                Output::Table => self.out.write_all(text.as_bytes()).and_then(|()| self.out.flush()),
                Output::Json => io::stderr().write_all(text.as_bytes()),
            };
        });
        Ok(printed?)
    }
}

/// All contenders that report a digest must report that of the first, which is the CPU if it has finished.
fn fail_unequal_answers(contenders: &mut [ContenderResult]) {
    let mut answers = contenders.iter_mut().filter(|contender| contender.answer.is_some());
    let Some(first) = answers.next() else { return };
    let digest = |contender: &ContenderResult| contender.answer.as_ref().map(|answer| answer.sha256.clone());

    for other in answers.filter(|other| digest(other) != digest(first)) {
        let settings = first.settings.as_deref().unwrap_or_default();
        other.outcome =
            Outcome::Failed { reason: format!("wrong result: it differs from that of {settings}") };
    }
}

/// A signal drops `work`, which kills its child process and deletes its temporary files.
fn until_interrupted(work: impl Future<Output = Result<(), BenchError>>) -> Result<(), BenchError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let ended = runtime.block_on(async {
        let mut interrupted = signal(SignalKind::interrupt())?;
        let mut terminated = signal(SignalKind::terminate())?;
        tokio::select! {
            // Ctrl-C also reaches the child, whose death must not be saved as a result.
            biased;
            _ = interrupted.recv() => {}
            _ = terminated.recv() => {}
            ended = work => return ended,
        }
        Err(io::Error::other("interrupted; the jobs that had ended are saved").into())
    });

    // Does not wait for an input that is still being prepared.
    runtime.shutdown_background();
    ended
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::large::{AnswerReport, Quality, Usage};

    fn finished(settings: &str, sha256: Option<&str>) -> ContenderResult {
        let usage = Usage { wall_s: 1.0, cpu_s: 1.0, peak_bytes: 0, added_bytes: 0 };
        ContenderResult {
            name: "ours".to_owned(),
            version: None,
            settings: Some(settings.to_owned()),
            ours: true,
            answer: sha256.map(|sha256| AnswerReport { sha256: sha256.to_owned(), device: String::new() }),
            outcome: Outcome::Finished { usage, quality: Quality::default() },
        }
    }

    #[test]
    fn an_answer_that_differs_from_the_first_is_a_failure() {
        let mut contenders = [
            finished("peer", None),
            finished("cpu", Some("aa")),
            finished("gpu", Some("bb")),
            finished("auto", Some("aa")),
        ];
        fail_unequal_answers(&mut contenders);

        let failed = contenders.map(|contender| matches!(contender.outcome, Outcome::Failed { .. }));
        assert_eq!(failed, [false, false, true, false]);
    }
}
