//! Copies rows from Parquet to Parquet, value by value, so that every type and the metadata stay as they are.

use std::fs::File;
use std::sync::Arc;

use ::parquet::basic::{Compression, Type};
use ::parquet::column::reader::{ColumnReader, get_typed_column_reader};
use ::parquet::data_type::{
    BoolType, ByteArrayType, DataType, DoubleType, FixedLenByteArrayType, FloatType, Int32Type, Int64Type,
    Int96Type,
};
use ::parquet::errors::ParquetError;
use ::parquet::file::properties::WriterProperties;
use ::parquet::file::reader::FileReader;
use ::parquet::file::writer::{SerializedColumnWriter, SerializedFileWriter};

use super::{check_size, open};
use crate::files::encoding::Keep;
use crate::files::error::{Fault, without_panic};
use crate::files::source::Source;
use crate::files::write::parquet_io_error;

/// About this many values are copied at a time.
const BATCH: usize = 1 << 16;

pub(in crate::files) fn copy(sources: &[&Source], keep: &mut Keep<'_>, file: File) -> Result<(), Fault> {
    let written = |error| Fault::from(parquet_io_error(error));
    without_panic(|| {
        let first = open(sources[0])?.metadata().file_metadata().clone();
        let (schema, metadata) =
            (first.schema_descr().root_schema_ptr(), first.key_value_metadata().cloned());
        let properties = WriterProperties::builder().set_compression(Compression::SNAPPY);
        let properties = Arc::new(properties.set_key_value_metadata(metadata).build());
        let mut writer = SerializedFileWriter::new(file, Arc::clone(&schema), properties).map_err(written)?;
        for source in sources {
            let part = open(source)?;
            if part.metadata().file_metadata().schema().get_fields() != schema.get_fields() {
                return Err(Fault::content("the parts have different columns; write another format"));
            }
            for group in 0..part.num_row_groups() {
                let group = part.get_row_group(group)?;
                check_size(group.metadata())?;
                let kept: Vec<bool> = (0..group.metadata().num_rows()).map(|_| keep()).collect();
                if !kept.contains(&true) {
                    continue;
                }
                let mut out = writer.next_row_group().map_err(written)?;
                for (position, column) in group.metadata().columns().iter().enumerate() {
                    let Some(mut to) = out.next_column().map_err(written)? else { break };
                    let copy = match column.column_type() {
                        Type::BOOLEAN => copy_column::<BoolType>,
                        Type::INT32 => copy_column::<Int32Type>,
                        Type::INT64 => copy_column::<Int64Type>,
                        Type::INT96 => copy_column::<Int96Type>,
                        Type::FLOAT => copy_column::<FloatType>,
                        Type::DOUBLE => copy_column::<DoubleType>,
                        Type::BYTE_ARRAY => copy_column::<ByteArrayType>,
                        Type::FIXED_LEN_BYTE_ARRAY => copy_column::<FixedLenByteArrayType>,
                    };
                    copy(group.get_column_reader(position)?, &mut to, &kept).map_err(written)?;
                    to.close().map_err(written)?;
                }
                out.close().map_err(written)?;
            }
        }
        writer.close().map(drop).map_err(written)
    })
}

fn copy_column<T: DataType>(
    from: ColumnReader,
    to: &mut SerializedColumnWriter<'_>,
    mut kept: &[bool],
) -> Result<(), ParquetError> {
    let (mut from, to) = (get_typed_column_reader::<T>(from), to.typed::<T>());
    let (present, mut batch) = (to.get_descriptor().max_def_level(), 1);
    while !kept.is_empty() {
        let (mut values, mut defined, mut repeated) = (Vec::new(), Vec::new(), Vec::new());
        let wanted = batch.min(kept.len());
        let (rows, _, levels) =
            from.read_records(wanted, Some(&mut defined), Some(&mut repeated), &mut values)?;
        if rows == 0 {
            return Err(ParquetError::General("a column ends early".to_owned()));
        }
        // A repetition level of 0 begins a row, and only a level that is fully defined has a value.
        let mut started = 0;
        let level_is_kept = |level| {
            started += usize::from(repeated.get(level).is_none_or(|&repeat| repeat == 0));
            kept[started - 1]
        };
        let mask: Vec<bool> = (0..levels).map(level_is_kept).collect();
        let mut of_values =
            (0..levels).filter(|&level| defined.get(level).is_none_or(|&depth| depth == present));
        values.retain(|_| of_values.next().is_some_and(|level| mask[level]));
        let [defined, repeated] = [defined, repeated].map(|all| {
            let levels = all.iter().zip(&mask).filter_map(|(&level, &kept)| kept.then_some(level));
            (!all.is_empty()).then(|| levels.collect::<Vec<i16>>())
        });
        if mask.contains(&true) {
            to.write_batch(&values, defined.as_deref(), repeated.as_deref())?;
        }
        (kept, batch) = (&kept[rows..], (BATCH * rows).div_ceil(levels));
    }
    Ok(())
}
