//! HDF5, the format of ann-benchmarks: one array of numbers, named by its path in the file.

use std::fmt::Display;
use std::fs::File;
use std::sync::Arc;

use hdf5_reader::group::Group;
use hdf5_reader::{Dataset, Datatype, FileStorage, Hdf5File};

use super::columns::{NamedArray, choose_array, read_row_arrays};
use super::dense::Array;
use super::elements::{Class, Element};
use super::error::{Fault, without_panic};
use super::{Context, Rows, memory};

/// A file of this many groups is refused, which also ends a loop of links.
const MAX_GROUPS: usize = 1_000;
/// What the library may take beside an array, for its cache of chunks.
const CACHE_BYTES: u64 = 64 << 20;

pub(super) fn read(file: File, context: &mut Context<'_>) -> Result<Rows, Fault> {
    without_panic(|| {
        let storage = FileStorage::from_file(file).map_err(unreadable)?;
        let file = Hdf5File::from_storage(Arc::new(storage)).map_err(unreadable)?;
        let (arrays, datasets) = datasets(file.root_group().map_err(unreadable)?)?;
        let chosen = choose_array(&arrays, context)?;
        let mut read = |dataset: &Dataset| {
            let array = Array::new(element(dataset)?, dataset.shape(), false)?;
            array.read(&mut &*bytes(dataset)?, context)
        };
        let rows = read(&datasets[chosen])
            .map_err(|fault| fault.at(format_args!("array `{}`", arrays[chosen].name)))?;
        read_row_arrays(&arrays, rows.rows(), context, |position, count| match &datasets[position] {
            numbers if arrays[position].numeric => element(numbers)?.texts(&mut &*bytes(numbers)?, count),
            texts => check_size(texts, 8).and_then(|()| texts.read_strings().map_err(unreadable)),
        })?;
        Ok(rows)
    })
}

fn datasets(root: Group) -> Result<(Vec<NamedArray>, Vec<Dataset>), Fault> {
    let (mut pending, mut found) = (vec![(String::new(), root)], Vec::new());
    for _ in 0..MAX_GROUPS {
        let Some((prefix, group)) = pending.pop() else { return Ok(found.into_iter().unzip()) };
        let (groups, datasets) = group.members().map_err(unreadable)?;
        pending.extend(groups.into_iter().map(|group| (format!("{prefix}{}/", group.name()), group)));
        for dataset in datasets {
            let (name, shape) = (format!("{prefix}{}", dataset.name()), dataset.shape().to_vec());
            found.push((NamedArray { name, shape, numeric: element(&dataset).is_ok() }, dataset));
        }
    }
    Err(unreadable(format_args!("it has {MAX_GROUPS} groups or more")))
}

fn element(dataset: &Dataset) -> Result<Element, Fault> {
    // h5py stores Booleans as an enumeration.
    let stored = if let Datatype::Enum { base, .. } = dataset.dtype() { base } else { dataset.dtype() };
    match *stored {
        Datatype::FixedPoint { size: size @ (1 | 2 | 4 | 8), signed, .. } => {
            Ok(Element::little(if signed { Class::Int } else { Class::UInt }, size.into()))
        }
        Datatype::FloatingPoint { size: size @ (2 | 4 | 8), .. } => {
            Ok(Element::little(Class::Float, size.into()))
        }
        _ => Err(Fault::content("it holds no plain numbers; choose another array with --column")),
    }
}

fn check_size(dataset: &Dataset, copies: u64) -> Result<(), Fault> {
    let bytes = (dataset.raw_byte_len().map_err(unreadable)? as u64).saturating_mul(copies);
    memory::check(bytes.saturating_add(bytes.min(CACHE_BYTES)))
}

fn bytes(dataset: &Dataset) -> Result<Vec<u8>, Fault> {
    check_size(dataset, 2)?;
    dataset.read_native_bytes().map_err(unreadable)
}

fn unreadable(error: impl Display) -> Fault {
    Fault::content(format!(
        "cannot read the HDF5 file ({error}); convert it in Python: import h5py, numpy; numpy.save(\"rows.npy\", h5py.File(PATH)[NAME])"
    ))
}
