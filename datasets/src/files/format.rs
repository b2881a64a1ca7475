//! Picks the decoder for each file of a path, and explains a file that is not what its extension says.

use std::collections::HashMap;
use std::io;
use std::path::Path;

use super::arrays::{bin, hdf5, npy, npz, safetensors};
use super::error::Fault;
use super::input::extension::extension;
use super::input::folder::Listing;
use super::input::signature::{self, Signature};
use super::input::spool::Spool;
use super::parts;
use super::rows::elements::{Class, Element};
use super::rows::matrix::Labels;
use super::rows::rounding::Number;
use super::source::{Dialect, Source};
use super::tables::text::BadLines;
use super::tables::{arrow_file, text};
use super::{Context, FileError, Mode, NO_ROWS, Rows};

#[derive(Clone, Copy)]
enum Decoder {
    Array(fn(std::fs::File, &mut Context<'_>) -> Result<Rows, Fault>),
    /// Adds its rows to those in the context.
    Table(fn(Source, &mut Context<'_>) -> Result<(), Fault>),
}

struct Format {
    name: &'static str,
    decode: Decoder,
}

impl Format {
    fn of(extension: &str) -> Option<Self> {
        use Decoder::{Array, Table};
        let (name, decode) = match extension {
            "npy" => ("npy", Array(npy::read)),
            "npz" => ("npz", Array(npz::read)),
            "safetensors" => ("safetensors", Array(safetensors::read)),
            "fbin" => ("fbin", Array(|file, to| bin::read(file, Element::F32, to))),
            "ibin" => ("ibin", Array(|file, to| bin::read(file, Element::I32, to))),
            "u8bin" => ("u8bin", Array(|file, to| bin::read(file, Element::U8, to))),
            "i8bin" => ("i8bin", Array(|file, to| bin::read(file, Element::I8, to))),
            "f16bin" => ("f16bin", Array(|file, to| bin::read(file, Element::little(Class::Float, 2), to))),
            "hdf5" | "h5" | "h5ad" => ("hdf5", Array(hdf5::read)),
            "fvecs" => ("fvecs", Array(|file, to| bin::read_vecs(file, Element::F32, to))),
            "ivecs" => ("ivecs", Array(|file, to| bin::read_vecs(file, Element::I32, to))),
            "bvecs" => ("bvecs", Array(|file, to| bin::read_vecs(file, Element::U8, to))),
            "csv" | "txt" | "vec" => ("csv", Table(text::read_csv)),
            "tsv" | "tab" => ("tsv", Table(text::read_tsv)),
            "jsonl" | "ndjson" => ("jsonl", Table(text::read_jsonl)),
            #[cfg(feature = "parquet")]
            "parquet" | "parq" | "pq" => ("parquet", Table(super::tables::parquet_file::read)),
            "arrow" | "arrows" | "feather" | "ipc" => ("arrow", Table(arrow_file::read)),
            _ => return None,
        };
        Some(Self { name, decode })
    }

    fn is_text(&self) -> bool {
        matches!(self.name, "csv" | "tsv" | "jsonl")
    }
}

/// Whether files with this extension are read as data.
pub(crate) fn is_data_extension(extension: &str) -> bool {
    Format::of(extension).is_some() || matches!(extension, "json" | "xlsx" | "xlsm" | "xls")
}

/// Calls `take` with each file of a path, and whether that is a part of a folder or pattern. `take` returns the number
/// of rows so far. A part may be empty.
pub(crate) fn for_each_part(
    path: &Path,
    dialect: &Dialect,
    warnings: &mut Vec<String>,
    take: &mut dyn FnMut(Source, bool) -> Result<usize, Fault>,
) -> Result<(), Fault> {
    let Some(Listing { parts, left_out }) = parts::list(path, dialect, warnings)? else {
        let source = Source::new(path, dialect, warnings)?;
        // A cover sheet is a common reason for a missing column.
        let other_sheets = source.sheet.as_ref().and_then(|sheet| sheet.note_on_others.clone());
        let bad_lines = source.bad_lines.clone();
        let taken = take(source, false);
        let skipped = BadLines::warning(bad_lines.as_deref().map(|lines| (Path::new(""), lines)));
        if let Err(fault) = taken {
            let note = other_sheets.or(skipped.filter(|_| fault.is(NO_ROWS)));
            return Err(fault.remedy_if_any(note));
        }
        warnings.extend(skipped);
        return Ok(());
    };

    let mut rows = 0;
    let mut spool = Spool::default();
    let mut given = HashMap::new();
    let mut bad_lines = Vec::new();
    for part in parts {
        let mut read = || {
            let mut own = Vec::new();
            let mut source = Source::with_spool(&part, dialect, &mut spool, &mut own)?;
            let name = part.trim_prefix(path);
            bad_lines.extend(source.bad_lines.clone().map(|lines| (name.to_owned(), lines)));
            let name = name.display();
            for warning in own {
                // A repeated warning is given once. The totals in it are those of one part.
                let (at, repeats) = given.entry(warning.clone()).or_insert((warnings.len(), 0));
                if *at == warnings.len() {
                    warnings.push(format!("{warning} (in part {name})"));
                } else {
                    *repeats += 1;
                }
            }

            if Format::of(&source.extension).is_none() && signature::is_parquet(&part)? {
                "parquet".clone_into(&mut source.extension);
            }
            take(source, true)
        };
        match read() {
            Ok(total) => rows = total,
            Err(fault) if fault.is(NO_ROWS) || fault.is(EMPTY) => {}
            Err(fault) => {
                let fault = fault.in_part(&part, path, Some(rows));
                // A column may be missing because the folder's metadata was taken for its table.
                return Err(match left_out.first() {
                    Some(note) if rows == 0 && fault.is_usage() => fault.remedy(note),
                    _ => fault,
                });
            }
        }
    }

    for (at, repeats) in given.into_values().filter(|&(_, repeats)| repeats > 0) {
        warnings[at].push_str(&format!("; the same holds for {repeats} more of the parts"));
    }
    let skipped = BadLines::warning(bad_lines.iter().map(|(name, lines)| (&**name, &**lines)));
    if rows == 0 && skipped.is_some() {
        return Err(Fault::content(NO_ROWS).remedy_if_any(skipped));
    }
    warnings.extend(skipped);
    Ok(())
}

/// The name of the format, and the rows.
pub(crate) fn decode(path: &Path, context: &mut Context<'_>) -> Result<(&'static str, Rows), Fault> {
    if context.mode == Mode::Map {
        let extension = if path.metadata()?.is_dir() { "parquet".to_owned() } else { extension(path) };
        if !matches!(&*extension, "npy" | "fbin" | "safetensors") {
            return Err(FileError::NotMappable { got: format!(".{extension}") }.into());
        }
    }
    let (mut name, mut whole, mut warnings) = ("", None, Vec::new());
    let mut npy_parts = Some(Vec::new());
    for_each_part(path, &context.options.dialect, &mut warnings, &mut |source, is_part| {
        context.has_parts = is_part;
        let part = source.path.clone();
        (name, whole) = decode_file(source, context)?;
        match &mut npy_parts {
            Some(parts) if name == "npy" => {
                parts.extend(whole.iter().find(|rows| rows.rows() > 0).map(|_| part))
            }
            _ => npy_parts = None,
        }
        if let Some(rows) = whole.take_if(|_| is_part) {
            append(&rows, context)?;
        }
        Ok(context.matrix.as_ref().map_or(0, |matrix| matrix.position()))
    })?;
    let rows = match (whole, context.matrix.take()) {
        (Some(rows), _) => rows,
        (None, Some(matrix)) => matrix.finish(context)?,
        (None, None) => return Err(Fault::content(NO_ROWS)),
    };
    // Each part gives the same warnings.
    for warning in std::mem::take(&mut context.warnings) {
        if !warnings.contains(&warning) {
            warnings.push(warning);
        }
    }
    context.warnings = warnings;
    context.arrays.npy_parts = npy_parts.unwrap_or_default();
    Ok((name, rows))
}

fn decode_file(source: Source, context: &mut Context<'_>) -> Result<(&'static str, Option<Rows>), Fault> {
    let Some(format) =
        Format::of(&source.extension).filter(|format| format.is_text() || !source.is_compressed)
    else {
        let path = if source.is_compressed { source.path.with_extension("") } else { source.path };
        let got = path.extension().unwrap_or_default().to_string_lossy().into_owned();
        let remedy = if source.is_compressed {
            "only text formats are read compressed"
        } else {
            "rename or convert the file"
        };
        return Err(Fault::from(FileError::UnknownFormat { got }).remedy(remedy));
    };
    if matches!(
        format.name,
        "npy" | "fbin" | "ibin" | "u8bin" | "i8bin" | "f16bin" | "fvecs" | "ivecs" | "bvecs"
    ) {
        context.refuse_options(true)?;
    }
    let rows = match format.decode {
        Decoder::Array(_) if context.has_parts && context.options.needs_all_rows() => {
            return Err(Fault::usage(
                "--standardize and --skip-missing take one file of arrays; join the parts first",
            ));
        }
        Decoder::Array(read) => read(source.open()?, context).map(Some),
        Decoder::Table(read) => read(source.clone(), context).map(|()| None),
    };
    let rows = rows.map_err(|fault| match mismatch(&source, &format) {
        Ok(Some(message)) => fault.with_message(message),
        _ => fault,
    })?;
    Ok((source.converted_from.unwrap_or(format.name), rows))
}

/// Adds the rows of one file of arrays to those of the parts before it.
fn append(rows: &Rows, context: &mut Context<'_>) -> Result<(), Fault> {
    let wide = if let Rows::Wide(rows) = rows { Some(rows.view()) } else { None };
    let rows = rows
        .dense()
        .ok_or_else(|| Fault::content("a sparse matrix cannot be a part; stack the parts first"))?;
    let mut matrix = context.take_matrix(Labels::Positions);
    for (at, row) in rows.iter().enumerate() {
        match wide {
            Some(wide) => wide.row(at).iter().try_for_each(|&value| matrix.push(Number::Double(value)))?,
            None => matrix.push_singles(row)?,
        }
        matrix.end_row()?;
    }
    context.matrix = Some(matrix);
    Ok(())
}

const EMPTY: &str = "the file is empty";

/// Says what a refused file is, if its first bytes are not those of its format.
fn mismatch(source: &Source, format: &Format) -> io::Result<Option<String>> {
    let start = source.start()?;
    if start.is_empty() {
        return Ok(Some(EMPTY.to_owned()));
    }
    let title = match format.name {
        "npy" | "npz" => "NumPy".to_owned(),
        "parquet" => "Parquet".to_owned(),
        name => format!(".{name}"),
    };
    if let Some(Signature { extension, advice, .. }) = Signature::of(&start) {
        let message = format!("not a .{} file; it is {advice}", format.name);
        return Ok((*extension != format.name).then_some(message));
    }
    let is_text = start.iter().all(|byte| byte.is_ascii_graphic() || byte.is_ascii_whitespace());
    Ok(if start.starts_with(b"version https://git-lfs") {
        Some(format!("not a {title} file (it is text): it is a Git LFS pointer; run `git lfs pull`"))
    } else if is_text && !format.is_text() {
        Some(format!("not a {title} file (it is text); if it is a table, rename it to .csv or .jsonl"))
    } else {
        None
    })
}
