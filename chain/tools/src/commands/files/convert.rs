//! `convert`: writes the matrix as it was read, or shows what a file holds.

use std::fmt;
use std::io::{self, BufWriter, Write};
use std::path::PathBuf;

use clap::Args;
use serde::Serialize;
use tensor_datasets::files::write::{FileFormat, write_matrix_on, write_wide_matrix};
use tensor_datasets::files::{FileError, Narrowing, write_npz};

use super::destination::Destination;
use super::flags::VectorArgs;
use super::input::{Description, Input};
use crate::config::Config;
use crate::exit::Failure;
use crate::format::{counted, grouped};
use crate::output;
use crate::progress::Progress;

/// Arguments of `convert`.
#[derive(Debug, Args)]
pub struct ConvertArgs {
    /// A .csv, .xlsx, .parquet, .arrow, .jsonl, .npy or other data file; a folder or a pattern of them; or - for stdin.
    file: PathBuf,
    /// Write the vectors as float32 to this .npy, .npz, .csv, .tsv, .xlsx, .parquet or .jsonl file, or with - to stdout.
    /// A sparse matrix stays sparse in .npz only.
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    #[command(flatten)]
    vectors: VectorArgs,
}

#[derive(Serialize)]
struct Report {
    inputs: [Description; 1],
    out: Option<String>,
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [input] = &self.inputs;
        writeln!(f, "format   {}", input.format)?;
        write!(f, "shape    {} x {}, ", grouped(input.rows as u64), grouped(input.dim as u64))?;
        match input.non_zeros {
            Some(non_zeros) => writeln!(f, "sparse with {}", counted(non_zeros as u64, "non-zero"))?,
            None => writeln!(f, "dense")?,
        }
        writeln!(f, "type     {}", input.element_type)?;
        writeln!(f, "vectors  {}", input.source.as_deref().unwrap_or("the whole file"))?;
        writeln!(f, "ids      {}", input.id_column.as_deref().unwrap_or("none"))?;
        self.out.as_ref().map_or(Ok(()), |out| write!(f, "wrote {out}"))
    }
}

pub(super) fn run(config: &Config, args: &ConvertArgs) -> Result<(), Failure> {
    let open = |out| Destination::out(config, out, FileFormat::MATRICES, &[&args.file]);
    let out = args.out.as_deref().map(open).transpose()?;
    let mut options = args.vectors.options();
    if out.is_none() {
        options.narrowing = Narrowing::Round;
    }
    let input = Input::load(config, &args.file, &options)?;
    if let Some(out) = &out {
        let _progress = Progress::spinner(config, "writing");
        write_rows(config, &input, out)?;
        if out.is_piped() {
            return Ok(());
        }
    }
    let out = out.map(Destination::commit).transpose()?;
    Ok(output::answer(config.output, &Report { inputs: [input.describe()], out })?)
}

/// Writes the rows with their ids: as float32, unless that is too coarse for them.
pub(super) fn write_rows(config: &Config, input: &Input, out: &Destination) -> Result<(), Failure> {
    let sparse = input.sparse_rows().filter(|_| out.format() == FileFormat::Npz);
    if input.ids().is_some() && (sparse.is_some() || out.format() == FileFormat::Npy) {
        input.warn(config, "the output format has no place for ids; use .parquet to keep them");
    }
    match sparse {
        Some(rows) => out.write(|file| {
            let mut file = BufWriter::new(file);
            write_npz(&mut file, rows).map_err(|error| match error {
                FileError::Io(error) => error,
                other => io::Error::other(other),
            })?;
            file.flush()
        }),
        None if let Some(rows) = input.coarse_rows() => out
            .write(|file| write_wide_matrix(file, out.format(), rows.given(), input.dim(), &[], input.ids())),
        None => input.with_dense(|rows| {
            out.write(|file| write_matrix_on(config.threads, file, out.format(), rows, input.ids()))
        }),
    }
}
