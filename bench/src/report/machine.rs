//! The page of `machine`: the verdict and the checks first, then the times, then all data as JSON.

use serde_json::Value;

use super::markup::{escape, table};
use super::text::duration;
use super::{drawn_sections, environment, page, section};
use crate::record::RecordError;
use crate::record::machine::{GpuResults, MachineRecord, Outcome};
use crate::record::timing::median;

pub(crate) fn html(record: &MachineRecord) -> Result<String, RecordError> {
    let mut sections = section("Checks", &checks(record));
    sections += &environment(&record.processor);
    for gpu in &record.gpus {
        sections += &section(&escape(&gpu.adapter.description), &gpu_checks(gpu));
    }
    sections += &drawn_sections(&record.processor).0;

    let json = serde_json::to_string(record).map_err(RecordError::Unwritable)?;
    let data = format!(
        "<details style=\"overflow-wrap: anywhere\"><summary>The samples, as JSON</summary><code>{}</code></details>\n",
        escape(&json)
    );
    sections += &section("Data", &data);

    let here = &record.processor.environment;
    let warning = if here.profile != "release" {
        " Not a release build: the times are not representative."
    } else if record.is_quick {
        " The inputs were small (--quick): the times are not representative."
    } else {
        ""
    };
    Ok(page(&format!("Version {} on {}, {}.{warning}", here.version, here.cpu, here.date), &sections))
}

fn checks(record: &MachineRecord) -> String {
    let verdict = if !record.is_complete {
        "The run has not finished"
    } else if record.count(Outcome::Failed) > 0 {
        "A check FAILED"
    } else {
        "Every check passed"
    };

    let header = ["step", "result", "note", "time"].map(str::to_owned);
    let rows = record.steps.iter().map(|step| {
        let has_run = matches!(step.outcome, Outcome::Passed | Outcome::Failed);
        let time = if has_run { format!("{:.1} s", step.wall_s) } else { "-".to_owned() };
        [step.name.clone(), step.outcome.label().to_owned(), step.note.clone(), time]
    });
    format!(
        "<p class=\"lead\">{verdict}: {}.</p>\n<p>The golden digests are hashes of each operation's results on fixed \
         inputs, which every processor and GPU must reproduce. Please attach this page to an issue, whether the checks \
         passed or not.</p>\n{}",
        record.tally(),
        table(&header, rows, 3)
    )
}

/// The checks that were timed or did not pass. The others are only counted.
fn gpu_checks(gpu: &GpuResults) -> String {
    let checks = gpu.gpu_check["checks"].as_array().map_or(&[][..], Vec::as_slice);
    let passed = checks.iter().filter(|check| check["outcome"] == "passed").count();
    let listed = checks.iter().filter(|check| check["outcome"] != "passed" || check["gpu_s"].is_array());

    let software = if gpu.adapter.is_software {
        " This is a software driver, so the inputs were small and the times say nothing about a GPU."
    } else {
        ""
    };
    let header = ["operation", "input", "result", "CPU", "GPU", "speed-up"].map(str::to_owned);
    format!(
        "<p>{passed} of {} results on this adapter equal the CPU's. Times are wall-clock medians, and include \
         transfers. The CPU uses all cores.{software}</p>\n{}",
        checks.len(),
        table(&header, listed.map(gpu_row), 3)
    )
}

fn gpu_row(check: &Value) -> [String; 6] {
    let text = |name: &str| check[name].as_str().unwrap_or_default().to_owned();
    let median_of = |name: &str| {
        let samples: Vec<f64> = check[name].as_array()?.iter().filter_map(Value::as_f64).collect();
        Some(median(&samples))
    };

    let result = match check["reason"].as_str() {
        Some(reason) => format!("{}: {reason}", text("outcome").to_uppercase()),
        None => "ok".to_owned(),
    };
    let [cpu, gpu, speedup] = match median_of("cpu_s").zip(median_of("gpu_s")) {
        Some((cpu, gpu)) => [duration(cpu), duration(gpu), format!("{:.2}x", cpu / gpu)],
        None => ["-"; 3].map(str::to_owned),
    };
    [text("operation"), text("input"), result, cpu, gpu, speedup]
}
