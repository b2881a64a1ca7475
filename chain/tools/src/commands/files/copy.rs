//! Copies selected rows of an input with all their columns, and warns of any cell that the output format changes.

use std::io::BufWriter;

use tensor_datasets::files::Reading;
use tensor_datasets::files::write::FileFormat;
use tensor_datasets::tasks::corpus::Corpus;
use tensor_kernels::Control;

use super::destination::Destination;
use super::input::Input;
use crate::config::Config;
use crate::exit::Failure;
use crate::progress::Progress;

/// The formats that some input can be copied to.
pub(super) fn formats() -> Vec<FileFormat> {
    [FileFormat::MATRICES, &[FileFormat::Arrow, FileFormat::Lines]].concat()
}

/// Refuses a format that this input cannot be copied to.
pub(super) fn check_format(input: &Input, out: &Destination) -> Result<(), Failure> {
    if let Some(table) = &input.table {
        out.check_format(&table.formats())?;
        return Ok(table.check_copy(out.format())?);
    }

    // The other formats of arrays are written as float32, which --packed would refuse.
    let of_arrays = if input.bit_rows().is_some() { &[FileFormat::Npy] } else { FileFormat::MATRICES };
    out.check_format(of_arrays)?;
    let is_npy_to_npy = out.format() == FileFormat::Npy && input.describe().format == "npy";
    if is_npy_to_npy { Ok(()) } else { check_rows_unchanged(input) }
}

/// Arrays are written from the rows in memory, which must then be those of the file.
fn check_rows_unchanged(input: &Input) -> Result<(), Failure> {
    if input.rows() < input.rows_in_file() || input.scaling.is_some() {
        let reason =
            "with --skip-missing or --standardize, an array can only be copied from one .npy to another";
        return Err(input.failure(reason));
    }
    Ok(())
}

/// For each row of the file, whether it stays. Incomplete rows were not compared, and do.
pub(super) fn staying_rows(
    input: &Input,
    dropped: impl Iterator<Item = usize>,
) -> Result<Vec<bool>, Failure> {
    input.check_memory(5 * input.rows_in_file() as u64, "the list of rows")?;
    let mut stays = vec![true; input.rows_in_file()];
    for row in dropped {
        stays[input.number(row)] = false;
    }
    Ok(stays)
}

/// What a copy may use: a share of the budget, if the input is also a `corpus`.
pub(super) fn reading(config: &Config, corpus: Option<&Corpus>, control: &Control) -> Reading {
    let mut reading = Reading::new(config.threads);
    reading.control = control.clone();
    if let Some(corpus) = corpus {
        // The loaded rows may have most of the budget.
        reading.decoder_memory = corpus.reading(control).decoder_memory / 4;
    }
    reading
}

/// Copies from the file, so that values keep their type and precision.
pub(super) fn write_without(
    config: &Config,
    input: &Input,
    dropped: impl Iterator<Item = usize>,
    out: &Destination,
) -> Result<(), Failure> {
    let _progress = Progress::spinner(config, "writing");
    write_under(&Reading::new(config.threads), config, input, &staying_rows(input, dropped)?, out)
}

/// The same for the rows of the file that stay, in a job which shows the progress of its `reading` itself.
pub(super) fn write_under(
    reading: &Reading,
    config: &Config,
    input: &Input,
    stays: &[bool],
    out: &Destination,
) -> Result<(), Failure> {
    let warnings = match &input.table {
        Some(table) => out.write_table(table, stays, reading)?,
        None => write_arrays(config, input, stays, out)?,
    };
    input.add_warnings(config, warnings);
    Ok(())
}

fn write_arrays(
    config: &Config,
    input: &Input,
    stays: &[bool],
    out: &Destination,
) -> Result<Vec<String>, Failure> {
    let keep = |row: usize| stays.get(row) == Some(&true);
    if out.format() == FileFormat::Npy && out.write(|file| input.arrays.copy_npy(&keep, file))? {
        return Ok(Vec::new());
    }
    check_rows_unchanged(input)?;

    let read = input.describe();
    let mut warnings = Vec::new();
    if let Some(rows) = input.bit_rows() {
        let no_ids = "the output format has no place for ids; --removed lists those that were dropped";
        warnings.extend(input.ids().map(|_| no_ids.to_owned()));
        out.write(|file| rows.write_npy(BufWriter::new(file), &keep))?;
    } else {
        let is_rounded = read.element_type != "float32" && input.coarse_rows().is_none();
        warnings.extend(is_rounded.then(|| "the rows are written as float32".to_owned()));
        let kept: Vec<u32> = (0..).take(input.rows()).filter(|&row| keep(row as usize)).collect();
        super::convert::write_rows(config, input.subset(&kept)?.as_ref().unwrap_or(input), out)?;
    }

    // SciPy's archive has neither `vectors` nor ids.
    let is_sparse_npz = out.format() == FileFormat::Npz && input.sparse_rows().is_some();
    let mut left_out: Vec<&str> = input.arrays.others.iter().map(String::as_str).collect();
    if out.format() == FileFormat::Npz {
        left_out = out.write(|file| input.arrays.append(&input.path, stays, file))?;
        let renamed = input.arrays.vectors.iter().filter(|name| !is_sparse_npz && *name != "vectors");
        warnings.extend(renamed.map(|name| format!("array `{name}` is written as `vectors`")));
    }
    let has_ids = out.format() != FileFormat::Npy && !is_sparse_npz;
    warnings.extend(left_out.into_iter().map(|name| {
        match has_ids && read.id_column.as_deref() == Some(name) {
            true => format!("array `{name}` is written as the ids, which are text"),
            false => format!("array `{name}` is not copied; only plain arrays are, from one .npz to another"),
        }
    }));
    Ok(warnings)
}
