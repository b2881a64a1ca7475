//! Renders the results of `scoreboard --large` as text, Markdown or HTML.

use std::collections::BTreeSet;

use super::markup::{self, escape};
use super::scoreboard::times;
use super::text::{machine, threads};
use super::{facts, page, section};
use crate::record::large::{ContenderResult, JobResult, LargeRecord, Outcome, Quality, Usage};

pub(crate) const LEGEND: &str = "A ratio is a time divided by that of our fastest method: CPU time on one thread, \
                                 and elapsed time on more.";

const HEADER: [&str; 7] = ["by", "time", "ratio", "busy cores", "peak MiB", "added MiB", "quality"];
/// How many columns are names; the others are numbers.
const NAMES: usize = 1;
const NO_VALUE: &str = "-";
/// CPU time advances in steps of 10 ms, which makes the quotients of shorter times meaningless.
const MIN_SECONDS: f64 = 0.1;

type Row = [String; HEADER.len()];

/// The table of one job.
pub(crate) fn text(job: &JobResult) -> String {
    let mut table = vec![HEADER.map(str::to_owned)];
    table.extend(rows(job));

    let mut out = format!("\n{}: {}\n", job.job, caption(job));
    for [by, time, ratio, cores, peak, added, quality] in table {
        out += &format!("  {by:<52} {time:>10} {ratio:>7} {cores:>11} {peak:>9} {added:>10}  {quality}\n");
    }
    for note in notes(job) {
        out += &format!("  {note}\n");
    }
    out
}

/// One table of all jobs.
pub(crate) fn markdown(record: &LargeRecord) -> String {
    let numbers = "---:|".repeat(HEADER.len() - NAMES);
    let mut table = format!("| job | {} |\n|---|---|{numbers}\n", HEADER.join(" | "));
    let mut footnotes = String::new();
    for job in &record.jobs {
        let title = format!("**{}**: {}", job.job, caption(job));
        for (position, row) in rows(job).enumerate() {
            let first_cell = if position == 0 { title.as_str() } else { "" };
            table += &format!("| {first_cell} | {} |\n", row.join(" | "));
        }
        for note in notes(job) {
            footnotes += &format!("\n{}: {note}\n", job.job);
        }
    }
    table + &footnotes
}

/// A page with a section for each job.
pub(crate) fn html(record: &LargeRecord) -> String {
    let mut sections = String::new();
    for job in &record.jobs {
        let mut content = paragraph(&caption(job));
        content += &markup::table(&HEADER.map(str::to_owned), rows(job), NAMES);
        content.extend(notes(job).map(|note| paragraph(&note)));
        content += &format!(
            "<details>\n<summary>{}</summary>\n{}</details>\n",
            escape(&machine(&job.environment)),
            facts(&job.environment, &BTreeSet::from([job.threads]))
        );
        sections += &section(&escape(&job.job), &content);
    }
    page(&format!("Large jobs, each run once. {LEGEND}"), &sections)
}

fn paragraph(text: &str) -> String {
    format!("<p>{}</p>\n", escape(text))
}

fn caption(job: &JobResult) -> String {
    format!("{}, {}", job.input, threads(job.threads))
}

/// Why contenders have no figures.
fn notes(job: &JobResult) -> impl Iterator<Item = String> {
    job.contenders.iter().filter_map(|contender| match &contender.outcome {
        Outcome::Skipped { reason } => Some(format!("SKIPPED: {}: {reason}", label(contender))),
        Outcome::Failed { reason } => Some(format!("FAILED: {}: {reason}", label(contender))),
        Outcome::Finished { .. } | Outcome::OverLimit { .. } => None,
    })
}

fn rows(job: &JobResult) -> impl Iterator<Item = Row> {
    job.contenders.iter().filter_map(|contender| match &contender.outcome {
        Outcome::Finished { usage, quality } => Some([
            label(contender),
            format!("{:.2} s", usage.wall_s),
            ratio(job, contender).map_or_else(|| NO_VALUE.to_owned(), times),
            busy_cores(usage),
            mebibytes(usage.peak_bytes),
            mebibytes(usage.added_bytes),
            describe(quality),
        ]),
        Outcome::OverLimit { usage } => Some([
            label(contender),
            format!("over {} s", job.limit_s),
            NO_VALUE.to_owned(),
            busy_cores(usage),
            format!("≥ {}", mebibytes(usage.peak_bytes)),
            format!("≥ {}", mebibytes(usage.added_bytes)),
            NO_VALUE.to_owned(),
        ]),
        Outcome::Skipped { .. } | Outcome::Failed { .. } => None,
    })
}

fn label(contender: &ContenderResult) -> String {
    let mut label = contender.name.clone();
    if let Some(version) = &contender.version {
        label += &format!(" {version}");
    }
    if let Some(settings) = &contender.settings {
        label += &format!(" ({settings})");
    }
    label
}

/// As [`LEGEND`] says, if both have finished.
fn ratio(job: &JobResult, contender: &ContenderResult) -> Option<f64> {
    let seconds = |result: &ContenderResult| match result.outcome {
        Outcome::Finished { usage, .. } if job.threads == 1 => Some(usage.cpu_s),
        Outcome::Finished { usage, .. } => Some(usage.wall_s),
        _ => None,
    };
    let our_times = job.contenders.iter().filter(|result| result.ours).filter_map(seconds);

    let ours = our_times.min_by(f64::total_cmp)?;
    let theirs = seconds(contender)?;
    (ours.min(theirs) >= MIN_SECONDS).then_some(theirs / ours)
}

fn busy_cores(usage: &Usage) -> String {
    if usage.wall_s < MIN_SECONDS {
        return NO_VALUE.to_owned();
    }
    format!("{:.2}", usage.cpu_s / usage.wall_s)
}

fn mebibytes(bytes: u64) -> String {
    format!("{:.0}", bytes as f64 / f64::from(1 << 20))
}

fn describe(quality: &Quality) -> String {
    if let Some(error) = quality.held_out_error {
        return format!("error {error:.1}");
    }

    let mut text = match quality.recall {
        Some(recall) => format!("recall {recall:.4}"),
        None => "no pair in the sample".to_owned(),
    };
    if let Some(count @ 1..) = quality.false_matches {
        text += &format!(", {count} false");
    }
    text
}
