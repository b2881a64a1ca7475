//! `quantize`: symmetric int8 codes with one scale per row.

use std::fmt;
use std::path::PathBuf;

use clap::Args;
use serde::Serialize;
use tensor_datasets::files::write::{FileFormat, write_int8};
use tensor_kernels::{DenseView, Int8Mode, Int8Rows};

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
    #[command(flatten)]
    vectors: VectorArgs,
}

#[derive(Serialize)]
struct Report {
    inputs: [Description; 1],
    float32_bytes: u64,
    /// Codes and scales, without the ids and the archive's headers.
    int8_bytes: u64,
    size_ratio: f64,
    /// The largest absolute difference between a value and its code times its scale.
    max_error: f64,
    max_error_row: usize,
    out: String,
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "float32        {} bytes", grouped(self.float32_bytes))?;
        writeln!(f, "int8           {} bytes, with scales", grouped(self.int8_bytes))?;
        writeln!(f, "size ratio     {:.2}", self.size_ratio)?;
        writeln!(f, "largest error  {} (row {})", significant(self.max_error), self.max_error_row)?;
        write!(f, "wrote {}", self.out)
    }
}

pub(super) fn run(config: &Config, args: &QuantizeArgs) -> Result<(), Failure> {
    let kernels = device::open(config)?;
    let out = Destination::open("--out", &args.out, &[FileFormat::Npz], &[&args.file])?;
    let input = Input::load(config, &args.file, &args.vectors.options())?;
    let progress = Progress::spinner(config, "quantizing");
    let (run, (max_error, max_error_row)) = input.with_dense(|rows| {
        // A byte for each value, and two f32 for each row.
        input.check_memory(rows.rows() as u64 * (rows.dim() as u64 + 8), "the int8 codes")?;
        let run = kernels.int8_quantize(rows, Int8Mode::Symmetric);
        let error = largest_error(rows, &run.value);
        Ok((run, error))
    })?;
    out.write(|file| write_int8(file, &run.value, input.ids()))?;
    let out = out.commit()?;
    drop(progress);
    notice::detail(config, format_args!("quantization ran on {}", run.info));
    let (values, float) = (run.value.codes().len() as u64, size_of::<f32>() as u64);
    let (float32_bytes, int8_bytes) = (values * float, values + input.rows() as u64 * float);
    let size_ratio = float32_bytes as f64 / int8_bytes as f64;
    let inputs = [input.describe()];
    let report = Report { inputs, float32_bytes, int8_bytes, size_ratio, max_error, max_error_row, out };
    Ok(output::answer(config.output, &report)?)
}

/// The largest error of any value, and its row.
fn largest_error(rows: DenseView<'_>, quantized: &Int8Rows) -> (f64, usize) {
    let mut largest = (0.0, 0);
    for (row, (values, scale)) in rows.iter().zip(quantized.scales()).enumerate() {
        for (&value, &code) in values.iter().zip(&quantized.codes()[row * rows.dim()..]) {
            let error = (f64::from(value) - f64::from(code) * f64::from(scale.scale)).abs();
            if error > largest.0 {
                largest = (error, row);
            }
        }
    }
    largest
}
