//! `.parquet`, one file or a folder of parts: a column of lists, or one column for each component.
//!
//! Only the chosen columns are decoded, so the library is used without Arrow. It verifies page checksums. It
//! also trusts the lengths that a file declares, and some damaged files make it panic; a panic becomes an error.

mod leaf;
mod parts;
mod schema;
mod texts;

use std::fs::File;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use ::parquet::errors::ParquetError;
use ::parquet::file::reader::{FileReader, RowGroupReader, SerializedFileReader};

use self::leaf::Leaf;
pub(super) use self::texts::read as read_texts;
use super::columns::{Choice, Column, Kind, choose};
use super::error::Fault;
use super::matrix::Matrix;
use super::{Context, FileError, Mode, Rows};

/// About this many values are decoded at a time.
const BATCH: usize = 1 << 16;

type Reader = SerializedFileReader<File>;

pub(super) fn read(path: &Path, context: &mut Context<'_>) -> Result<Rows, Fault> {
    without_panic(|| read_parts(path, context))
}

fn without_panic<T>(decode: impl FnOnce() -> Result<T, Fault>) -> Result<T, Fault> {
    let decoded = catch_unwind(AssertUnwindSafe(decode));
    decoded.unwrap_or_else(|_| Err(ParquetError::General("damaged data".to_owned()).into()))
}

fn read_parts(path: &Path, context: &mut Context<'_>) -> Result<Rows, Fault> {
    let parts = if path.is_dir() { parts::list(path, &mut context.warnings)? } else { vec![path.to_owned()] };
    let mut table: Option<Table> = None;
    for (number, part) in parts.iter().enumerate() {
        let first_row = table.as_ref().map_or(0, |table| table.matrix.rows());
        let mut append = || -> Result<(), Fault> {
            let file = Reader::new(File::open(part)?)?;
            // An empty part may have no types to choose by.
            let is_empty = file.metadata().row_groups().iter().all(|group| group.num_rows() == 0);
            if is_empty && (table.is_some() || number + 1 < parts.len()) {
                return Ok(());
            }
            match &mut table {
                Some(table) => table.append(&file),
                None => table.insert(Table::new(&file, context)?).append(&file),
            }
        };
        append().map_err(|fault| match part.strip_prefix(path) {
            Ok(name) if part != path => {
                fault.at(format_args!("part {} (from row {first_row})", name.display()))
            }
            _ => fault,
        })?;
    }
    let Some(Table { matrix, ids, values, choice, .. }) = table else {
        return Err(Fault::content("the folder holds no Parquet files; name a file instead"));
    };
    context.ids = choice.id.map(|_| ids);
    context.values = choice.value.map(|_| values);
    matrix.finish(context)
}

/// The columns that were chosen in the first part, and the rows so far.
struct Table {
    columns: Vec<Column>,
    choice: Choice,
    matrix: Matrix,
    ids: Vec<String>,
    values: Vec<Vec<u8>>,
}

impl Table {
    fn new(file: &Reader, context: &mut Context<'_>) -> Result<Self, Fault> {
        let schema = file.metadata().file_metadata().schema_descr();
        let mut columns = schema::columns(file);
        for (position, column) in columns.iter_mut().enumerate() {
            if let Kind::Vector { len, .. } = &mut column.kind {
                // Damage in a column that is then chosen is reported when it is read.
                *len = first_length(file, position).unwrap_or(0);
            }
        }
        let choice = match schema::all_floats(file, &columns) {
            // `read` cannot warn, so it drops no column of such a file for its name.
            Some(components) if context.mode == Mode::Read => {
                Ok(Choice { components, is_vector: false, id: None, value: None })
            }
            _ => choose(&columns, context),
        };
        let choice = choice.map_err(|fault| {
            if context.mode == Mode::Load {
                return fault;
            }
            let names =
                schema.columns().iter().map(|c| format!("{} {}", c.path().string(), c.physical_type()));
            let expected = "one column of lists of numbers, or one column for each component";
            fault.with_error(FileError::UnsupportedType {
                got: names.collect::<Vec<_>>().join(", "),
                expected,
            })
        })?;
        let mut types: Vec<_> =
            choice.components.iter().map(|&at| schema::type_name(&schema.column(at))).collect();
        types.sort_unstable();
        types.dedup();
        context.element_type = types.join(", ");
        let labels = choice.labels(&columns);
        Ok(Self {
            matrix: Matrix::new(labels, context),
            columns,
            choice,
            ids: Vec::new(),
            values: Vec::new(),
        })
    }

    fn append(&mut self, file: &Reader) -> Result<(), Fault> {
        let own = schema::columns(file);
        // Parts may order their columns differently.
        let find = |at: usize| {
            let Column { name, kind, .. } = &self.columns[at];
            let same = |other: &Column| {
                other.name == *name && std::mem::discriminant(&other.kind) == std::mem::discriminant(kind)
            };
            own.get(at)
                .filter(|other| same(other))
                .map(|_| at)
                .or_else(|| own.iter().position(same))
                .ok_or_else(|| {
                    Fault::content(format!(
                        "column `{name}` is missing or has another type; all parts must have the same columns"
                    ))
                })
        };
        let components: Vec<usize> =
            self.choice.components.iter().map(|&at| find(at)).collect::<Result<_, _>>()?;
        let id = self.choice.id.map(find).transpose()?;
        let value = self.choice.value.map(find).transpose()?;
        for group in 0..file.num_row_groups() {
            let group = file.get_row_group(group)?;
            if group.metadata().num_rows() == 0 {
                continue;
            }
            let before = self.matrix.rows();
            let leaves = components.iter().map(|&at| Leaf::new(&*group, at, &own[at].name));
            let mut leaves: Vec<Leaf> = leaves.collect::<Result<_, _>>()?;
            if self.choice.is_vector {
                self.append_lists(&mut leaves[0])?;
            } else {
                self.append_columns(&mut leaves)?;
            }
            check_rows(&*group, self.matrix.rows() - before)?;
            if let Some(id) = id {
                Leaf::new(&*group, id, &own[id].name)?.texts(&mut self.ids)?;
                check_rows(&*group, self.ids.len() - before)?;
            }
            if let Some(value) = value {
                Leaf::new(&*group, value, &own[value].name)?.values(&mut self.values)?;
                check_rows(&*group, self.values.len() - before)?;
            }
        }
        Ok(())
    }

    fn append_lists(&mut self, leaf: &mut Leaf) -> Result<(), Fault> {
        let mut rows = 1;
        while leaf.read(rows)? > 0 {
            let (mut start, mut widest) = (0, 1);
            // A repetition level of 0 begins a row.
            for row in leaf.repeated.chunk_by(|_, &next| next != 0) {
                for level in start..start + row.len() {
                    let number = leaf.number(level).ok_or_else(|| self.matrix.missing())?;
                    self.matrix.push(number)?;
                }
                self.matrix.end_row()?;
                (start, widest) = (start + row.len(), widest.max(row.len()));
            }
            rows = BATCH.div_ceil(widest);
        }
        Ok(())
    }

    fn append_columns(&mut self, leaves: &mut [Leaf]) -> Result<(), Fault> {
        let batch = (BATCH / leaves.len()).max(64);
        loop {
            let rows = leaves[0].read(batch)?;
            for leaf in &mut leaves[1..] {
                let (got, expected) = (leaf.read(batch)? as u64, rows as u64);
                if got != expected {
                    return Err(FileError::Length { what: "rows of a column", got, expected }.into());
                }
            }
            if rows == 0 {
                return Ok(());
            }
            for row in 0..rows {
                for leaf in &*leaves {
                    let number = leaf.number(row).ok_or_else(|| self.matrix.missing())?;
                    self.matrix.push(number)?;
                }
                self.matrix.end_row()?;
            }
        }
    }
}

fn check_rows(group: &dyn RowGroupReader, got: usize) -> Result<(), Fault> {
    let (got, expected) = (got as u64, group.metadata().num_rows().cast_unsigned());
    if got == expected {
        Ok(())
    } else {
        Err(FileError::Length { what: "rows of a column", got, expected }.into())
    }
}

/// The length of the first list of a column.
fn first_length(file: &Reader, position: usize) -> Option<usize> {
    let group = file.metadata().row_groups().iter().position(|group| group.num_rows() > 0)?;
    Leaf::new(&*file.get_row_group(group).ok()?, position, "").ok()?.read(1).ok()
}
