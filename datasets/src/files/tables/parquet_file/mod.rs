//! `.parquet`: a column of lists, or one column for each component.
//!
//! The library decodes the chosen columns into Arrow batches, and verifies page checksums. It trusts the lengths that a
//! file declares, and some damaged files make it panic; a panic becomes an error.

mod batches;
mod categories;
mod common_schema;
mod copy;
mod copy_column;
mod copy_rows;
mod footprint;
mod number_lists;
mod offsets;
mod part_column;
mod schema;
mod seek;
mod shared_file;
mod shared_scan;
mod vector_shards;

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::ops::Range;

use ::parquet::arrow::arrow_reader::ArrowReaderMetadata;
use ::parquet::errors::ParquetError;
use ::parquet::file::metadata::RowGroupMetaData;
use ::parquet::file::reader::{FileReader, SerializedFileReader};
use arrow_array::ArrayRef;
use arrow_schema::{ArrowError, SchemaRef};

pub(crate) use self::copy::{check_copy, copy};
pub(crate) use self::footprint::Footprint;
pub(crate) use self::part_column::PartColumn;
pub(crate) use self::shared_scan::scan_on;
pub(crate) use self::vector_shards::VectorShards;
use super::columnar::{self, Columnar, Leaf, Split, TakeBatch};
use super::encoding::Encoding;
use crate::files::columns::{Choice, Column, Kind, choose, list};
use crate::files::error::{Fault, without_panic};
use crate::files::source::Source;
use crate::files::{Context, FileError, Mode, NO_ROWS, memory};

/// A batch has about this many bytes.
const BATCH_BYTES: u64 = 1 << 20;
/// The most that the library allocates for the metadata, and to read or write a column beside its pages.
const BYTES_PER_FOOTER_BYTE: u64 = 16;
const BYTES_PER_COLUMN: u64 = 8 << 10;

type Reader = SerializedFileReader<File>;

fn open(source: &Source) -> Result<Reader, Fault> {
    let (mut file, mut footer) = (source.open()?, [0; 4]);
    // The library says what is wrong with a file that has no such footer.
    let end = file.seek(SeekFrom::End(-8)).and_then(|end| file.read_exact(&mut footer).map(|()| end));
    let footer = u64::from(u32::from_le_bytes(footer));
    if end.is_ok_and(|end| footer <= end) {
        memory::check(footer * BYTES_PER_FOOTER_BYTE)?;
    }
    Ok(Reader::new(file)?)
}

/// Refuses a row group whose number of rows is one that memory cannot hold anything for.
fn check_size(group: &RowGroupMetaData) -> Result<(), Fault> {
    memory::check(
        group.num_rows().cast_unsigned().saturating_add(group.num_columns() as u64 * BYTES_PER_COLUMN),
    )
}

pub(crate) struct ParquetFile {
    file: File,
    metadata: ArrowReaderMetadata,
    leaves: Vec<Leaf>,
    /// The top-level column of each stored column.
    roots: Vec<usize>,
    /// The row groups that are read.
    groups: Range<usize>,
    /// The rows of each of them, unless all are read.
    rows: Option<Range<usize>>,
}

impl ParquetFile {
    pub(crate) fn open(source: &Source) -> Result<Self, Fault> {
        without_panic(|| {
            let metadata = schema::for_arrow(open(source)?.metadata())?;
            let stored = schema::leaves(&metadata);
            let roots = stored.iter().map(|leaf| leaf.root).collect();
            let mut leaves =
                if source.keeps_nesting { Leaf::all(metadata.schema(), Split::Nothing) } else { stored };
            if source.has_inner_columns {
                Leaf::add_inner_columns(metadata.schema(), &mut leaves);
            }
            let mut file =
                Self { file: source.open()?, metadata, leaves, roots, groups: 0..usize::MAX, rows: None };
            if source.has_inner_columns {
                let fields = columnar::json_fields(&mut file)?;
                file.leaves.extend(fields);
            }
            Ok(file)
        })
    }

    /// A reader of a part of the same file, which does not read the footer again.
    fn reopen(
        &self,
        source: &Source,
        groups: Range<usize>,
        rows: Option<Range<usize>>,
    ) -> Result<Self, Fault> {
        let Self { metadata, leaves, roots, .. } = self;
        let file = source.open()?;
        Ok(Self {
            file,
            metadata: metadata.clone(),
            leaves: leaves.clone(),
            roots: roots.clone(),
            groups,
            rows,
        })
    }

    /// For each stored column, the names of the structs around it, and its own.
    pub(crate) fn paths(&self) -> Vec<Option<Vec<String>>> {
        self.metadata.parquet_schema().columns().iter().map(|leaf| schema::path(leaf)).collect()
    }

    /// The row groups that have rows.
    fn row_groups(&self) -> impl Iterator<Item = (usize, &RowGroupMetaData)> {
        let all = self.metadata.metadata().row_groups().iter().enumerate();
        all.filter(|(position, group)| self.groups.contains(position) && group.num_rows() != 0)
    }

    fn damaged(&self, roots: &[usize], error: ArrowError) -> Fault {
        let cause = if let ArrowError::ParquetError(cause) = error { cause } else { error.to_string() };
        let fault =
            Fault::from(ParquetError::General(cause.trim_start_matches("Parquet error: ").to_owned()));
        let name = |root: &usize| &**self.metadata.schema().field(*root).name();
        match roots {
            [only] => fault.at(format_args!("column `{}`", name(only))),
            _ => fault.at(format_args!("one of the columns {}", list(roots.iter().map(name)))),
        }
    }

    /// The columns that [`read`](crate::files::read) takes whatever their names are, since it can neither warn nor be told:
    /// the only list of floats, or all columns but a pandas index if they hold nothing but floats.
    fn plain_floats(&self, columns: &[Column]) -> Option<Vec<usize>> {
        let floats = || (0..columns.len()).filter(|&at| self.leaves[at].value_type().is_floating());
        let is_list = |at: usize| matches!(columns[at].kind, Kind::Vector { .. }) && !columns[at].on_request;
        if floats().filter(|&at| matches!(columns[at].kind, Kind::Number { .. })).count() < columns.len() {
            return Some(Vec::from_iter(floats().filter(|&at| is_list(at)))).filter(|lists| lists.len() == 1);
        }
        let is_index = |at: usize| columns[at].on_request && !self.leaves[at].has_siblings;
        Some(Vec::from_iter(floats().filter(|&at| !is_index(at)))).filter(|all| !all.is_empty())
    }

    fn choose(&self, columns: &[Column], context: &mut Context<'_>) -> Result<Choice, Fault> {
        if context.mode == Mode::Load {
            return choose(columns, context);
        }
        if let Some(components) = self.plain_floats(columns).filter(|_| context.chosen.is_empty()) {
            context.chosen = components.iter().map(|&at| columns[at].clone()).collect();
        }
        choose(columns, context).map_err(|fault| {
            let stored = self.metadata.parquet_schema().columns().iter();
            let got: Vec<_> =
                stored.map(|leaf| format!("{} {}", leaf.path().string(), leaf.physical_type())).collect();
            let expected = "one column of lists of numbers, or one column for each component";
            fault.with_error(FileError::UnsupportedType { got: got.join(", "), expected })
        })
    }
}

impl Columnar for ParquetFile {
    const SPELLS_VALUES_AS_IDS: bool = true;

    fn schema(&self) -> SchemaRef {
        self.metadata.schema().clone()
    }

    fn leaves(&self) -> &[Leaf] {
        &self.leaves
    }

    fn head(&mut self, root: usize) -> Option<ArrayRef> {
        let (first, _) = self.row_groups().next()?;
        Some(self.head_reader(first, root).ok()?.next()?.ok()?.column(0).clone())
    }

    fn for_each_batch(self, roots: &[usize], take: &mut TakeBatch<'_>) -> Result<(), Fault> {
        without_panic(|| {
            self.row_groups().try_for_each(|(position, _)| self.read_group(position, roots, take))
        })
    }
}

pub(crate) fn read(source: Source, context: &mut Context<'_>) -> Result<(), Fault> {
    let mut file = ParquetFile::open(&source)?;
    // An empty part may have no types to choose by.
    if context.has_parts && file.row_groups().next().is_none() {
        return Err(Fault::content(NO_ROWS));
    }
    let columns = without_panic(|| Ok(columnar::columns(&mut file)))?;
    let choice = file.choose(&columns, context)?;
    let matrix = columnar::read(file, &columns, &choice, context)?;
    context.add_part(source, Encoding::Parquet, matrix);
    Ok(())
}
