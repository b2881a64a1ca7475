//! HDF5, the format of ann-benchmarks and AnnData: one dense or sparse matrix, named by its path in the file.
//!
//! The `hdf5-reader` library parses the file's structure and undoes most filters. The values are assembled here,
//! because its own reads misplace the chunks of some resizable arrays and ignore the bit fields of a number.

mod anndata;
mod catalog;
mod chunk_index;
mod chunks;
mod error;
mod filters;
mod number_type;
mod slices;
mod values;

use std::fs::File;
use std::path::Path;
use std::sync::Arc;

use hdf5_reader::{FileStorage, Hdf5File, OpenOptions};

use self::anndata::text_attribute;
use self::catalog::{Catalog, Object};
use crate::files::columns::read_row_arrays;
use crate::files::error::{Fault, without_panic};
use crate::files::input::extension::extension;
use crate::files::rows::dense::Array;
use crate::files::{Context, Rows};

/// The attribute in which ann-benchmarks names a file's metric.
const DISTANCE: &str = "distance";

/// [`Loaded::distance`](crate::files::Loaded::distance), before the rows are read. Loading will report any error.
#[must_use]
pub fn declared_distance(path: &Path) -> Option<String> {
    if !matches!(&*extension(path), "hdf5" | "h5" | "h5ad") || !path.is_file() {
        return None;
    }
    let read = || {
        let storage = Arc::new(FileStorage::from_file(File::open(path).ok()?).ok()?);
        let file = Hdf5File::from_storage_with_options(storage, OpenOptions::default()).ok()?;
        text_attribute(&file.root_group().ok()?, DISTANCE)
    };
    without_panic(|| Ok(read())).ok()?
}

pub(crate) fn read(file: File, context: &mut Context<'_>) -> Result<Rows, Fault> {
    without_panic(|| {
        let catalog = Catalog::open(file, context)?;
        let chosen = catalog.choose(context)?;
        context.distance = catalog.attribute(DISTANCE);

        let rows = read_rows(&catalog, &chosen.object, context).map_err(|fault| chosen.locate(fault))?;
        read_row_arrays(&catalog.arrays(), rows.rows(), context, |position, _| {
            let entry = &catalog.entries[position];
            read_texts(&catalog, &entry.object).map_err(|fault| entry.locate(fault))
        })?;
        Ok(rows)
    })
}

fn read_rows(catalog: &Catalog, object: &Object, context: &mut Context<'_>) -> Result<Rows, Fault> {
    match object {
        Object::Dataset(dataset) => values::with_numbers(&catalog.file, dataset, |element, reader| {
            Array::new(element, dataset.shape(), false)?.read(reader, context)
        }),
        Object::Encoded(group) => group.read_matrix(&catalog.file, context).map(Rows::Sparse),
    }
}

fn read_texts(catalog: &Catalog, object: &Object) -> Result<Vec<String>, Fault> {
    match object {
        Object::Dataset(dataset) => values::texts(&catalog.file, dataset),
        Object::Encoded(group) => group.read_texts(&catalog.file),
    }
}
