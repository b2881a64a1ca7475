//! The groups that AnnData stores in place of an array: sparse matrices, and categorical or nullable columns.

use std::io::Read;

use hdf5_reader::group::Group;
use hdf5_reader::{Attribute, Hdf5File};
use tensor_kernels::SparseBatch;

use super::error::{damaged, no_numbers, unreadable};
use super::values;
use crate::files::error::Fault;
use crate::files::rows::sparse::{self, Layout, Member, Members};
use crate::files::{Context, memory};

/// The code of a row that has no category.
const NO_CATEGORY: &str = "-1";

#[derive(Clone, Copy)]
enum Encoding {
    Sparse(Layout),
    /// `codes` are positions in `categories`.
    Categorical,
    /// `mask` is true where `values` has none.
    Nullable,
}

/// A group that stands for one array.
pub(super) struct EncodedGroup {
    group: Group,
    encoding: Encoding,
    pub(super) shape: Vec<u64>,
}

impl EncodedGroup {
    /// `None` for an ordinary group.
    pub(super) fn of(group: Group) -> Option<Self> {
        // Early versions of AnnData wrote the attributes of the package h5sparse.
        let name =
            text_attribute(&group, "encoding-type").or_else(|| text_attribute(&group, "h5sparse_format"))?;
        let encoding = match &*name {
            "csr_matrix" | "csr" => Encoding::Sparse(Layout::Csr),
            "csc_matrix" | "csc" => Encoding::Sparse(Layout::Csc),
            "categorical" => Encoding::Categorical,
            "nullable-integer" | "nullable-boolean" | "nullable-string-array" => Encoding::Nullable,
            _ => return None,
        };

        let shape = match encoding {
            // A matrix without a shape is refused when it is read, so that no other array takes its place.
            Encoding::Sparse(_) => sparse_shape(&group).unwrap_or_default().to_vec(),
            Encoding::Categorical => group.dataset("codes").ok()?.shape().to_vec(),
            Encoding::Nullable => group.dataset("values").ok()?.shape().to_vec(),
        };
        Some(Self { group, encoding, shape })
    }

    pub(super) const fn is_sparse(&self) -> bool {
        matches!(self.encoding, Encoding::Sparse(_))
    }

    pub(super) fn read_matrix(
        &self,
        file: &Hdf5File,
        context: &mut Context<'_>,
    ) -> Result<SparseBatch<'static>, Fault> {
        let Encoding::Sparse(layout) = self.encoding else {
            return Err(no_numbers());
        };
        let Some(shape) = sparse_shape(&self.group) else {
            return Err(damaged("the sparse matrix has no attribute `shape` of two lengths"));
        };
        sparse::read(&mut SparseGroup { file, group: &self.group }, layout, shape, context)
    }

    /// A missing value is empty.
    pub(super) fn read_texts(&self, file: &Hdf5File) -> Result<Vec<String>, Fault> {
        match self.encoding {
            Encoding::Sparse(_) => Err(Fault::usage("a sparse matrix can only be the vectors")),
            Encoding::Categorical => self.read_categorical(file),
            Encoding::Nullable => read_nullable(file, &self.group),
        }
    }

    fn read_categorical(&self, file: &Hdf5File) -> Result<Vec<String>, Fault> {
        let categories = match self.group.group("categories") {
            Ok(nullable) => read_nullable(file, &nullable)?,
            Err(_) => member_texts(file, &self.group, "categories")?,
        };

        let mut texts = Vec::new();
        let mut meter = memory::Meter::default();
        for code in member_texts(file, &self.group, "codes")? {
            let text = match code.parse().ok().and_then(|position: usize| categories.get(position)) {
                Some(category) => category.clone(),
                None if code == NO_CATEGORY => String::new(),
                None => return Err(damaged(format_args!("no category has the code {code}"))),
            };
            meter.push(&mut texts, text.len(), text)?;
        }
        Ok(texts)
    }
}

pub(super) fn text_attribute(group: &Group, name: &str) -> Option<String> {
    group.attribute(name).ok()?.read_string().ok()
}

fn sparse_shape(group: &Group) -> Option<[u64; 2]> {
    let shape = group.attribute("shape").or_else(|_| group.attribute("h5sparse_shape")).ok()?;
    lengths::<i64>(&shape)
        .or_else(|| lengths::<i32>(&shape))
        .or_else(|| lengths::<u64>(&shape))
        .or_else(|| lengths::<u32>(&shape))
}

/// `None` unless the attribute holds two lengths of exactly this type.
fn lengths<T: hdf5_reader::H5Type + TryInto<u64>>(attribute: &Attribute) -> Option<[u64; 2]> {
    let [rows, columns] = <[T; 2]>::try_from(attribute.read_1d().ok()?).ok()?;
    Some([rows.try_into().ok()?, columns.try_into().ok()?])
}

fn read_nullable(file: &Hdf5File, group: &Group) -> Result<Vec<String>, Fault> {
    let mut texts = member_texts(file, group, "values")?;
    let mask = member_texts(file, group, "mask")?;
    if mask.len() != texts.len() {
        return Err(damaged(format_args!("{} values have a mask of length {}", texts.len(), mask.len())));
    }

    for (text, flag) in texts.iter_mut().zip(mask) {
        if flag != "0" {
            text.clear();
        }
    }
    Ok(texts)
}

fn member_texts(file: &Hdf5File, group: &Group, name: &str) -> Result<Vec<String>, Fault> {
    values::texts(file, &group.dataset(name).map_err(unreadable)?)
}

struct SparseGroup<'a> {
    file: &'a Hdf5File,
    group: &'a Group,
}

impl Members for SparseGroup<'_> {
    fn contains(&self, name: &str) -> bool {
        self.group.dataset(name).is_ok()
    }

    fn read<T>(
        &mut self,
        name: &str,
        read: impl FnOnce(&Member<'_>, &mut dyn Read) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        let dataset = self.group.dataset(name).map_err(unreadable)?;
        let result = values::with_numbers(self.file, &dataset, |element, reader| {
            read(
                &Member { element, type_name: &element.name(), shape: dataset.shape(), column_major: false },
                reader,
            )
        });
        result.map_err(|fault| fault.at(format_args!("`{name}`")))
    }
}
