//! Makes an untrained index of the rows of a file, in the type that `--dtype` names.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

use clap::ValueEnum;
use tensor_datasets::files::{Origin, Rows};
use tensor_kernels::{Index, KernelError, Metric, NarrowRows, NarrowType, RowType, SearchRows};

use super::super::input::Input;
use crate::exit::Failure;

/// Bytes of rows that are converted at a time.
const PIECE_BYTES: usize = 4 << 20;
const NO_SCALES: &str =
    "an index of bytes has no scales, so it takes only symmetric codes, for the cosine; use --dtype float16";

/// The types in which an index can keep its rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Dtype {
    /// Four bytes for each component.
    Float32,
    /// Two bytes. Values are rounded to about three digits, and must not exceed 65,504.
    Float16,
    /// One byte, for whole numbers from -128 to 127.
    Int8,
    /// One byte, for whole numbers from 0 to 255.
    Uint8,
}

impl From<Dtype> for RowType {
    fn from(dtype: Dtype) -> Self {
        match dtype {
            Dtype::Float32 => Self::Float32,
            Dtype::Float16 => Self::Float16,
            Dtype::Int8 => Self::Int8,
            Dtype::Uint8 => Self::UInt8,
        }
    }
}

/// Where converted rows go, so that they need not fit in memory.
pub(super) struct Scratch<'a> {
    pub(super) folder: &'a Path,
    pub(super) failed: &'a dyn Fn(io::Error) -> Failure,
}

/// Each row's id in the index is its number in the file.
pub(super) fn index_of(
    input: Input,
    row_type: RowType,
    metric: Metric,
    scratch: &Scratch<'_>,
) -> Result<Index, Failure> {
    let ids = Vec::from_iter((0..input.rows()).map(|row| input.number(row) as u64));
    let id_column = input.describe().id_column;

    let names = input.ids().unwrap_or_default().iter().map(String::as_str);
    let names = Vec::from_iter(ids.iter().copied().zip(names));
    let origin = Origin::encode(&input.columns, id_column.as_deref(), &names);

    let Some(values) = input.view().dense() else {
        return Err(input.failure("an index needs dense rows; `search` takes a sparse file as it is"));
    };
    let keeps_bytes = matches!(row_type, RowType::Int8 | RowType::UInt8);
    if keeps_bytes && input.describe().source.is_some_and(|arrays| arrays.contains("`centred_codes`")) {
        return Err(input.failure(NO_SCALES));
    }
    let values = match values {
        SearchRows::Bytes(rows) if keeps_bytes && RowType::of(values).is_none() => {
            // A positive factor changes no cosine.
            let codes =
                rows.symmetric_codes().filter(|_| metric == Metric::Cosine && row_type == RowType::Int8);
            SearchRows::from(codes.ok_or_else(|| input.failure(NO_SCALES))?)
        }
        _ => values,
    };
    let is_stored = input.view().dense().and_then(RowType::of) == Some(row_type);
    let mut index = Index::new(input.dim())?;
    let rows = match row_type.narrow().filter(|_| !is_stored) {
        Some(narrow) => Rows::Narrow(converted(&input, values, (row_type, narrow), scratch)?),
        None => input.into_rows(),
    };
    match rows {
        Rows::Mapped(rows) => index = Index::from_mapped(ids, rows)?,
        Rows::Narrow(rows) => index = Index::from_narrow(ids, rows)?,
        rows => rows.dense().into_iter().try_for_each(|rows| index.add(&ids, rows))?,
    }
    index.attach(&origin);
    Ok(index)
}

fn converted(
    input: &Input,
    rows: SearchRows<'_>,
    (row_type, narrow): (RowType, NarrowType),
    scratch: &Scratch<'_>,
) -> Result<NarrowRows, Failure> {
    let refused = |mut error: KernelError| {
        if let KernelError::NotStorable { row, .. } = &mut error {
            *row = input.number(*row);
        }
        input.failure(error)
    };

    let mut file = File::create_new(scratch.folder.join("rows")).map_err(scratch.failed)?;
    let piece_rows = PIECE_BYTES.div_ceil(rows.dim() * row_type.bytes());
    for first in (0..rows.rows()).step_by(piece_rows) {
        let piece = rows.slice(first..rows.rows().min(first + piece_rows));
        file.write_all(&row_type.convert(piece, first).map_err(refused)?).map_err(scratch.failed)?;
    }
    NarrowRows::map(narrow, &file, 0, rows.rows(), rows.dim()).map_err(|error| input.failure(error))
}
