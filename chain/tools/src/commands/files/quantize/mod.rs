//! `quantize`: int8 codes with one scale per row, and what they cost a search.

mod codes;
mod recall;

use std::fmt;
use std::path::PathBuf;

use clap::Args;
use serde::Serialize;
use tensor_datasets::files::write::{FileFormat, write_int8_around};
use tensor_datasets::tasks::largest_error;

use self::codes::{Codes, Mode};
use self::recall::{NEIGHBOURS, Recall, RecallSample};
use super::destination::Destination;
use super::flags::VectorArgs;
use super::input::{Description, Input};
use crate::config::Config;
use crate::exit::Failure;
use crate::format::{grouped, significant};
use crate::progress::Progress;
use crate::{device, notice, output};

/// Arguments of `quantize`.
#[derive(Debug, Args)]
pub struct QuantizeArgs {
    /// A .csv, .xlsx, .parquet, .arrow, .jsonl, .npy or other data file; a folder or a pattern of them; or - for stdin.
    file: PathBuf,
    /// The .npz file to write.
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// How a row's values become codes [default: symmetric, or centred if that finds more neighbours].
    #[arg(long, value_enum)]
    mode: Option<Mode>,
    #[command(flatten)]
    vectors: VectorArgs,
}

/// The recall of the nearest rows in a sample.
#[derive(Serialize)]
struct SampleRecall {
    neighbours: usize,
    queries: usize,
    rows: usize,
    #[serde(flatten)]
    recall: Recall,
}

impl fmt::Display for SampleRecall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { neighbours, queries, rows, recall: Recall { cosine, l2 } } = self;
        let sample =
            format!("the {neighbours} nearest of {queries} queries among {} rows", grouped(*rows as u64));
        writeln!(f, "recall         {cosine:.3} by cosine, {l2:.3} by l2 ({sample})")
    }
}

#[derive(Serialize)]
struct Report {
    inputs: [Description; 1],
    mode: Mode,
    float32_bytes: u64,
    /// Codes, scales, offsets and centre, without the ids and the archive's headers.
    int8_bytes: u64,
    size_ratio: f64,
    /// The largest absolute difference between a value and what its code stands for.
    max_error: f64,
    max_error_row: usize,
    /// Absent if there are too few rows for a sample.
    recall: Option<SampleRecall>,
    out: String,
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "float32        {} bytes", grouped(self.float32_bytes))?;
        writeln!(f, "int8           {} bytes, with scales", grouped(self.int8_bytes))?;
        writeln!(f, "size ratio     {:.2}", self.size_ratio)?;
        writeln!(f, "largest error  {} (row {})", significant(self.max_error), self.max_error_row)?;
        if let Some(recall) = &self.recall {
            write!(f, "{recall}")?;
        }
        if self.mode == Mode::Centred {
            writeln!(f, "centred        a row is centre + centred_codes * scales")?;
        }
        write!(f, "wrote {}", self.out)
    }
}

pub(super) fn run(config: &Config, args: &QuantizeArgs) -> Result<(), Failure> {
    let kernels = device::open(config)?;
    let out = Destination::open("--out", &args.out, &[FileFormat::Npz], &[&args.file])?;
    let input = Input::load(config, &args.file, &args.vectors.options())?;

    let progress = Progress::spinner(config, "quantizing");
    let (mode, recall, codes, (max_error, max_error_row)) = input.with_dense(|rows| {
        let mut mode = args.mode.unwrap_or(Mode::Symmetric);
        let mut recall = None;
        if let Some(sample) = RecallSample::of(rows) {
            let measured;
            (mode, measured) = sample.choose(&kernels, args.mode)?;
            recall = Some(SampleRecall {
                neighbours: NEIGHBOURS,
                queries: sample.queries(),
                rows: sample.rows(),
                recall: measured,
            });
        }

        // A byte for each value, and two f32 for each row. Centred codes are copied once.
        let copies = if mode == Mode::Centred { 2 } else { 1 };
        input.check_memory(rows.rows() as u64 * (copies * rows.dim() as u64 + 8), "the int8 codes")?;
        let codes = Codes::new(&kernels, rows, mode)?;
        let error = largest_error(rows, &codes.rows, codes.centre.as_deref(), config.threads);
        Ok((mode, recall, codes, error))
    })?;
    out.write(|file| write_int8_around(file, &codes.rows, codes.centre.as_deref(), input.ids()))?;
    let out = out.commit()?;
    drop(progress);
    if let Some(info) = codes.info {
        notice::detail(config, format_args!("quantization ran on {info}"));
    }

    let float32_bytes = (codes.rows.codes().len() * size_of::<f32>()) as u64;
    let int8_bytes = codes.bytes() as u64;
    let report = Report {
        inputs: [input.describe()],
        mode,
        float32_bytes,
        int8_bytes,
        size_ratio: float32_bytes as f64 / int8_bytes as f64,
        max_error,
        max_error_row,
        recall,
        out,
    };
    Ok(output::answer(config.output, &report)?)
}
