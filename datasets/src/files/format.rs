//! Picks the decoder for a path, and explains a file that is not what its extension says.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use super::elements::Element;
use super::error::Fault;
use super::{Context, FileError, Mode, Rows, bin, npy, npz, safetensors, text};

type Decoder = fn(&Path, &mut Context<'_>) -> Result<Rows, Fault>;

struct Format {
    name: &'static str,
    decode: Decoder,
}

impl Format {
    fn of(extension: &str) -> Option<Self> {
        let format = |name, decode: Decoder| Some(Self { name, decode });
        match extension {
            "npy" => format("npy", |path, to| npy::read(File::open(path)?, to)),
            "npz" => format("npz", |path, to| npz::read(File::open(path)?, to)),
            "safetensors" => format("safetensors", |path, to| safetensors::read(File::open(path)?, to)),
            "fbin" => format("fbin", |path, to| bin::read(File::open(path)?, Element::F32, to)),
            "ibin" => format("ibin", |path, to| bin::read(File::open(path)?, Element::I32, to)),
            "u8bin" => format("u8bin", |path, to| bin::read(File::open(path)?, Element::U8, to)),
            "fvecs" => format("fvecs", |path, to| bin::read_vecs(File::open(path)?, Element::F32, to)),
            "ivecs" => format("ivecs", |path, to| bin::read_vecs(File::open(path)?, Element::I32, to)),
            "bvecs" => format("bvecs", |path, to| bin::read_vecs(File::open(path)?, Element::U8, to)),
            "csv" | "txt" => format("csv", text::read_csv),
            "tsv" | "tab" => format("tsv", text::read_tsv),
            "jsonl" | "ndjson" => format("jsonl", text::read_jsonl),
            #[cfg(feature = "parquet")]
            "parquet" | "parq" | "pq" => format("parquet", super::parquet_file::read),
            _ => None,
        }
    }

    fn is_text(&self) -> bool {
        matches!(self.name, "csv" | "tsv" | "jsonl")
    }
}

/// The name of the format, and the rows.
pub(super) fn decode(path: &Path, context: &mut Context<'_>) -> Result<(&'static str, Rows), Fault> {
    let metadata = path.metadata()?;
    let extension = if metadata.is_dir() { "parquet".to_owned() } else { extension(path) };
    if context.mode == Mode::Map && !matches!(&*extension, "npy" | "fbin" | "safetensors") {
        return Err(FileError::NotMappable { got: format!(".{extension}") }.into());
    }
    let format = match &*extension {
        "gz" => Format::of(&self::extension(&path.with_extension(""))).filter(Format::is_text),
        extension => Format::of(extension),
    };
    let Some(format) = format else {
        let got = path.extension().unwrap_or_default().to_string_lossy().into_owned();
        return Err(Fault::from(FileError::UnknownFormat { got }).remedy("rename or convert the file"));
    };
    if metadata.is_dir() {
        return Ok((format.name, (format.decode)(path, context)?));
    }
    if !metadata.is_file() {
        return Err(Fault::content("not a regular file; save the data to a file first"));
    }
    if matches!(format.name, "npy" | "fbin" | "ibin" | "u8bin" | "fvecs" | "ivecs" | "bvecs") {
        context.refuse_options(true)?;
    }
    let rows = (format.decode)(path, context);
    let rows = rows.map_err(|fault| match mismatch(path, &format) {
        Ok(Some(message)) => fault.with_message(message),
        _ => fault,
    })?;
    Ok((format.name, rows))
}

pub(super) fn extension(path: &Path) -> String {
    path.extension().unwrap_or_default().to_string_lossy().to_ascii_lowercase()
}

/// Says what a refused file is, if its first bytes are not those of its format.
fn mismatch(path: &Path, format: &Format) -> io::Result<Option<String>> {
    let mut start = Vec::new();
    File::open(path)?.take(64).read_to_end(&mut start)?;
    if start.is_empty() {
        return Ok(Some("the file is empty".to_owned()));
    }
    let title = match format.name {
        "npy" | "npz" => "NumPy".to_owned(),
        "parquet" => "Parquet".to_owned(),
        name => format!(".{name}"),
    };
    let magics: [(&[u8], &str, &str); 3] = [
        (b"\x93NUMPY", "npy", "a single NumPy array: rename it to .npy"),
        (b"PK\x03\x04", "npz", "a zip archive: rename it to .npz, or export a workbook as CSV"),
        (b"PAR1", "parquet", "Parquet: rename it to .parquet"),
    ];
    if let Some((_, name, what)) = magics.iter().find(|(magic, ..)| start.starts_with(magic)) {
        return Ok((*name != format.name).then(|| format!("not a .{} file; it is {what}", format.name)));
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
