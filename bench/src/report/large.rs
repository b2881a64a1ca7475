//! Renders the results of `scoreboard --large` and `gpu-jobs` as text, Markdown or HTML.

use std::collections::BTreeSet;

use super::markup::{self, escape};
use super::scoreboard::times;
use super::text::{machine, threads};
use super::{facts, page, section};
use crate::record::large::{AnswerReport, ContenderResult, JobResult, LargeRecord, Outcome, Quality, Usage};

pub(crate) const LEGEND: &str = "A ratio is a time divided by that of our fastest method: CPU time on one thread, \
                                 and elapsed time on more. Growth is that time divided by the one saved with --tenth.";

const HEADER: [&str; 8] = ["by", "time", "ratio", "growth", "busy cores", "peak MiB", "added MiB", "quality"];
/// How many columns are names; the others are numbers.
const NAMES: usize = 1;
const NO_VALUE: &str = "-";
/// CPU time advances in steps of 10 ms, which makes the quotients of shorter times meaningless.
const MIN_SECONDS: f64 = 0.1;

type Row = [String; HEADER.len()];

/// The table of one job. Its growth is measured against `record`.
pub(crate) fn text(job: &JobResult, record: &LargeRecord) -> String {
    let mut table = vec![HEADER.map(str::to_owned)];
    table.extend(rows(job, record));

    let mut out = format!("\n{}: {}\n", job.job, caption(job));
    for [by, time, ratio, growth, cores, peak, added, quality] in table {
        out += &format!(
            "  {by:<62} {time:>10} {ratio:>7} {growth:>7} {cores:>11} {peak:>9} {added:>10}  {quality}\n"
        );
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
        for (position, row) in rows(job, record).enumerate() {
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
        content += &markup::table(&HEADER.map(str::to_owned), rows(job, record), NAMES);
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

/// Why contenders have no figures, or estimated ones.
fn notes(job: &JobResult) -> impl Iterator<Item = String> {
    job.contenders.iter().filter_map(|contender| match &contender.outcome {
        Outcome::Skipped { reason } => Some(format!("SKIPPED: {}: {reason}", label(contender))),
        Outcome::Failed { reason } => Some(format!("FAILED: {}: {reason}", label(contender))),
        Outcome::Scaled { usage, rows, factor, .. } => Some(format!(
            "SCALED (~): {}: {factor} times the {:.2} s of the first {rows} rows",
            label(contender),
            usage.wall_s
        )),
        Outcome::Finished { .. } | Outcome::OverLimit { .. } => None,
    })
}

fn rows(job: &JobResult, record: &LargeRecord) -> impl Iterator<Item = Row> {
    job.contenders.iter().filter_map(|contender| match &contender.outcome {
        Outcome::Finished { usage, quality } => Some([
            label(contender),
            format!("{:.2} s", usage.wall_s),
            ratio(job, contender).map_or_else(|| NO_VALUE.to_owned(), times),
            growth(job, contender, record).map_or_else(|| NO_VALUE.to_owned(), times),
            busy_cores(usage),
            mebibytes(usage.peak_bytes),
            mebibytes(usage.added_bytes),
            contender.answer.as_ref().map_or_else(|| describe(quality), describe_answer),
        ]),
        Outcome::Scaled { usage, quality, factor, .. } => Some([
            label(contender),
            format!("~{:.0} s", usage.wall_s * factor),
            ratio(job, contender).map_or_else(|| NO_VALUE.to_owned(), |ratio| format!("~{}", times(ratio))),
            NO_VALUE.to_owned(),
            busy_cores(usage),
            NO_VALUE.to_owned(),
            NO_VALUE.to_owned(),
            describe(quality),
        ]),
        Outcome::OverLimit { usage } => Some([
            label(contender),
            format!("over {} s", job.limit_s),
            NO_VALUE.to_owned(),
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

/// As [`LEGEND`] says. The divisor is never an estimate.
fn ratio(job: &JobResult, contender: &ContenderResult) -> Option<f64> {
    let our_methods = job.contenders.iter().filter(|result| result.ours);
    let ours = our_methods.filter_map(|result| finished_in(job, result)).min_by(f64::total_cmp)?;

    match &contender.outcome {
        Outcome::Scaled { usage, factor, .. } => Some(factor * quotient(seconds(job, usage), ours)?),
        _ => quotient(finished_in(job, contender)?, ours),
    }
}

/// How many times as long a contender takes for the full job as for a tenth of it.
fn growth(job: &JobResult, contender: &ContenderResult, record: &LargeRecord) -> Option<f64> {
    let tenth = record.tenth_of(job)?;
    let at_a_tenth = tenth.contenders.iter().find(|other| other.is_same_method(contender))?;
    quotient(finished_in(job, contender)?, finished_in(tenth, at_a_tenth)?)
}

fn finished_in(job: &JobResult, contender: &ContenderResult) -> Option<f64> {
    let Outcome::Finished { usage, .. } = &contender.outcome else { return None };
    Some(seconds(job, usage))
}

fn seconds(job: &JobResult, usage: &Usage) -> f64 {
    if job.threads == 1 { usage.cpu_s } else { usage.wall_s }
}

fn quotient(dividend_s: f64, divisor_s: f64) -> Option<f64> {
    (dividend_s.min(divisor_s) >= MIN_SECONDS).then_some(dividend_s / divisor_s)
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

fn describe_answer(answer: &AnswerReport) -> String {
    format!("exact, digest {:.8}, {}", answer.sha256, answer.device)
}

fn describe(quality: &Quality) -> String {
    if let Some(error) = quality.held_out_error {
        // Methods differ by tenths of a percent, which must show for rows of unit length too.
        let decimals = if error < 1_000.0 { 4 } else { 1 };
        return format!("error {error:.decimals$}");
    }

    let mut text = match quality.recall {
        Some(recall) => format!("recall {recall:.4}"),
        None => "no pair in the sample".to_owned(),
    };
    if let Some(share) = quality.right_lists.filter(|&share| share < 1.0) {
        text += &format!(", {:.1} % of the lists right", 100.0 * share);
    }
    if let Some(count @ 1..) = quality.false_matches {
        text += &format!(", {count} false");
    }
    text
}
