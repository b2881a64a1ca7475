//! `.safetensors`: the length of a JSON header as a u64, the header, then little-endian tensors in C order.
//!
//! The `safetensors` crate needs the whole file as one slice, which would mean a copy or `unsafe` here.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Read, Seek, SeekFrom};

use serde::Deserialize;
use serde_json::value::RawValue;

use crate::files::columns::{NamedArray, choose_array, read_row_arrays, warn_of_unused_scales};
use crate::files::error::{DAMAGED, Fault};
use crate::files::rows::dense::Array;
use crate::files::rows::elements::{Class, Element};
use crate::files::{Context, FileError, Rows};

/// The format's own limit on the header.
const MAX_HEADER: u64 = 100_000_000;

#[derive(Deserialize)]
struct Tensor {
    dtype: String,
    shape: Vec<u64>,
    data_offsets: [u64; 2],
}

impl Tensor {
    fn element(&self) -> Result<Element, Fault> {
        let (class, size) = match &*self.dtype {
            "BOOL" => (Class::Bool, 1),
            "U8" => (Class::UInt, 1),
            "U16" => (Class::UInt, 2),
            "U32" => (Class::UInt, 4),
            "U64" => (Class::UInt, 8),
            "I8" => (Class::Int, 1),
            "I16" => (Class::Int, 2),
            "I32" => (Class::Int, 4),
            "I64" => (Class::Int, 8),
            "BF16" => (Class::BFloat, 2),
            "F16" => (Class::Float, 2),
            "F32" => (Class::Float, 4),
            "F64" => (Class::Float, 8),
            other => {
                let expected = "F64, F32, F16, BF16, an integer type or BOOL";
                let error = FileError::UnsupportedType { got: other.to_owned(), expected };
                return Err(Fault::from(error).remedy("save the tensor as float32"));
            }
        };
        Ok(Element::little(class, size))
    }

    /// Checks the tensor against the file, whose data begin at `data`, and seeks to it.
    fn seek(&self, mut file: &File, data: u64) -> Result<(Array, u64), Fault> {
        let array = Array::new(self.element()?, &self.shape, false)?;
        let [start, end] = self.data_offsets;
        if end.checked_sub(start) != Some(array.bytes()) || end.saturating_add(data) > file.metadata()?.len()
        {
            return Err(Fault::content(format!("its offsets fit neither its shape nor the file; {DAMAGED}")));
        }
        Ok((array, file.seek(SeekFrom::Start(data + start))?))
    }
}

pub(crate) fn read(mut file: File, context: &mut Context<'_>) -> Result<Rows, Fault> {
    let mut length = [0; 8];
    file.read_exact(&mut length)?;
    let length = u64::from_le_bytes(length);
    if length > MAX_HEADER || 8 + length > file.metadata()?.len() {
        return Err(Fault::content(format!("the header declares {length} bytes; {DAMAGED}")));
    }
    let mut header = vec![0; length as usize];
    file.read_exact(&mut header)?;
    let invalid = |error| Fault::content(format!("invalid header ({error}); {DAMAGED}"));
    let entries: BTreeMap<String, &RawValue> = serde_json::from_slice(&header).map_err(invalid)?;
    let (mut arrays, mut tensors) = (Vec::new(), Vec::new());
    for (name, entry) in entries.into_iter().filter(|(name, _)| name != "__metadata__") {
        let tensor: Tensor = serde_json::from_str(entry.get()).map_err(invalid)?;
        arrays.push(NamedArray { name, shape: tensor.shape.clone(), numeric: true });
        tensors.push(tensor);
    }
    let chosen = choose_array(&arrays, context)?;
    warn_of_unused_scales(context);
    let rows = tensors[chosen]
        .seek(&file, 8 + length)
        .and_then(|(array, offset)| array.read_or_map(&file, offset, context))
        .map_err(|fault| fault.at(format_args!("array `{}`", arrays[chosen].name)))?;
    read_row_arrays(&arrays, rows.rows(), context, |position, count| {
        tensors[position].seek(&file, 8 + length)?;
        tensors[position].element()?.texts(&mut file, count)
    })?;
    Ok(rows)
}
