//! Reads the columns of Parquet and Arrow parts as arrays, which Parquet output takes with their types.

use std::collections::HashSet;
use std::fs::File;

use arrow_array::{ArrayRef, BooleanArray};
use arrow_schema::Schema;
use arrow_select::filter::filter;

use super::Part;
use super::whole::WholeTable;
use crate::files::error::{Fault, without_panic};
use crate::files::memory::Meter;
use crate::files::tables::added_columns::AddedColumn;
use crate::files::tables::arrow_file::ArrowFile;
use crate::files::tables::columnar::{Columnar, TakeBatch};
use crate::files::tables::encoding::{Encoding, Keep};
use crate::files::tables::parquet_file::{ParquetFile, PartColumn};
use crate::files::write::{ArrayColumn, ArrayTable, ArrayType};

/// Gets the position of a part, the number of a row in it, and the arrays of the rows from that one on.
type TakeArrays<'a> = dyn FnMut(usize, usize, Vec<ArrayRef>) -> Result<(), Fault> + 'a;

impl Part {
    /// Its top-level columns; `None` for a text format.
    fn columns(&self) -> Result<Option<Vec<PartColumn>>, Fault> {
        Ok(match self.encoding {
            Encoding::Parquet => Some(PartColumn::of_parquet(&self.source)?),
            Encoding::Arrow => {
                Some(without_panic(|| Ok(PartColumn::of_arrow(ArrowFile::open(&self.source)?)))?)
            }
            _ => None,
        })
    }

    fn for_each_batch(&self, roots: &[usize], take: &mut TakeBatch<'_>) -> Result<(), Fault> {
        match self.encoding {
            Encoding::Parquet => ParquetFile::open(&self.source)?.for_each_batch(roots, take),
            _ => ArrowFile::open(&self.source)?.for_each_batch(roots, take),
        }
    }
}

impl WholeTable {
    /// The type of each `wanted` column. `None` unless it is a top-level column that all parts store in one type, and
    /// Parquet holds that.
    fn array_types(&self, wanted: &[usize]) -> Result<Vec<Option<ArrayType>>, Fault> {
        let stored: Vec<usize> = wanted.iter().copied().filter(|&at| at < self.stored.len()).collect();
        let mut common: Vec<Option<PartColumn>> = Vec::new();
        for (at, part) in self.table.parts.iter().enumerate() {
            let in_part = |fault: Fault| fault.in_part(&part.source.path, &self.table.path, None);
            let Some(columns) = part.columns().map_err(in_part)? else {
                return Ok(vec![None; wanted.len()]);
            };

            // The fields within columns come after the top-level ones.
            let own = part.positions(&self.stored, &stored).map_err(in_part)?;
            let own = own.into_iter().map(|root| columns.get(root));
            common = match at {
                0 => own.map(|own| own.and_then(|own| own.merge(own))).collect(),
                _ => common.into_iter().zip(own).map(|(common, own)| common?.merge(own?)).collect(),
            };
        }

        let mut types = common.into_iter().map(|column| column?.array_type());
        Ok(wanted
            .iter()
            .map(|&at| if at < self.stored.len() { types.next().flatten() } else { None })
            .collect())
    }

    /// The types of the stored columns, if each has one and a name of its own.
    pub(super) fn all_array_types(&self) -> Result<Option<Vec<ArrayType>>, Fault> {
        if HashSet::<&String>::from_iter(&self.stored).len() < self.stored.len() {
            return Ok(None);
        }
        Ok(self.array_types(&Vec::from_iter(0..self.stored.len()))?.into_iter().collect())
    }

    /// The `wanted` columns that have an [array type](Self::array_types).
    pub(super) fn read_arrays(&self, wanted: &[usize]) -> Result<Vec<Option<ArrayColumn>>, Fault> {
        let types = self.array_types(wanted)?;
        let typed = wanted.iter().zip(&types).filter_map(|(&at, kind)| Some((at, kind.as_ref()?)));
        let mut columns: Vec<_> = types.iter().map(|kind| kind.clone().map(ArrayColumn::new)).collect();

        let mut meter = Meter::default();
        self.for_each_batch(&Vec::from_iter(typed), &mut |_, _, arrays| {
            for (column, array) in columns.iter_mut().flatten().zip(arrays) {
                meter.add(column.push(array))?;
            }
            Ok(())
        })?;
        Ok(columns)
    }

    /// Writes the kept rows as Parquet. `types` are those of all stored columns.
    pub(super) fn copy_arrays(
        &self,
        types: &[ArrayType],
        keep: &mut Keep<'_>,
        file: File,
    ) -> Result<(), Fault> {
        let metadata = self.table.parts[0].schema()?.map(|schema| schema.metadata().clone());
        let fields = Vec::from_iter(types.iter().map(|kind| kind.declared.clone()));
        let stored = Schema::new_with_metadata(fields, metadata.unwrap_or_default());

        let mut all_types = types.to_vec();
        for column in &self.added {
            all_types.push(ArrayType::of(column.field())?);
        }
        let mut table = ArrayTable::new(file, all_types, &AddedColumn::append_to(&stored, &self.added))?;

        self.for_each_batch(&Vec::from_iter(types.iter().enumerate()), &mut |part, first_row, arrays| {
            let is_kept: Vec<bool> = (0..arrays[0].len()).map(|_| keep()).collect();
            let mask = BooleanArray::from(is_kept.clone());
            let kept = arrays.iter().map(|array| filter(array, &mask)).collect::<Result<Vec<_>, _>>();
            let mut kept = kept.map_err(|error| Fault::content(error.to_string()))?;
            kept.extend(self.added.iter().map(|column| column.array(part, first_row, &is_kept)));
            Ok(table.push(kept)?)
        })?;
        Ok(table.finish()?)
    }

    fn for_each_batch(&self, wanted: &[(usize, &ArrayType)], take: &mut TakeArrays<'_>) -> Result<(), Fault> {
        if wanted.is_empty() {
            return Ok(());
        }

        let columns: Vec<usize> = wanted.iter().map(|&(at, _)| at).collect();
        let mut total = 0;
        for (at, part) in self.table.parts.iter().enumerate() {
            let own = part.positions(&self.stored, &columns)?;
            let mut roots = own.clone();
            roots.sort_unstable();
            roots.dedup();

            let mut rows = 0;
            let read = part.for_each_batch(&roots, &mut |batch| {
                let convert = |(own, (_, kind)): (&usize, &(usize, &ArrayType))| {
                    let array = batch.column(roots.partition_point(|root| root < own));
                    kind.convert(array).map_err(|error| {
                        Fault::content(format!(
                            "column `{}`: {error}; write another format",
                            kind.field.name()
                        ))
                    })
                };
                take(at, rows, own.iter().zip(wanted).map(convert).collect::<Result<_, _>>()?)?;
                rows += batch.num_rows();
                Ok(())
            });
            read.map_err(|fault| fault.in_part(&part.source.path, &self.table.path, None))?;
            total += rows;
        }
        self.table.check_rows(total)
    }
}
