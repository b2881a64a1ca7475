//! Copies rows from Parquet to Parquet, value by value, so that types, codecs and metadata stay as they are.

use std::fs::File;
use std::sync::Arc;

use ::parquet::arrow::{ARROW_SCHEMA_META_KEY, encode_arrow_schema, parquet_to_arrow_schema};
use ::parquet::basic::{BrotliLevel, Compression, LogicalType, Type, ZstdLevel};
use ::parquet::errors::ParquetError;
use ::parquet::file::metadata::{ColumnChunkMetaData, KeyValue, ParquetMetaData};
use ::parquet::file::properties::{EnabledStatistics, WriterProperties};
use ::parquet::file::reader::{FileReader, RowGroupReader};
use ::parquet::file::writer::SerializedFileWriter;
use ::parquet::schema::types::SchemaDescriptor;
use arrow_schema::{Metadata, Schema};

use super::common_schema::{ColumnSource, Node};
use super::copy_column::copy_column;
use super::{check_size, open, range_index};
use crate::files::error::{Fault, without_panic};
use crate::files::source::Source;
use crate::files::tables::encoding::Keep;
use crate::files::write::parquet_io_error;

/// Refuses parts that [`copy`] cannot join. Reads only their footers.
pub(crate) fn check_copy(sources: &[&Source]) -> Result<(), Fault> {
    without_panic(|| Layout::of(sources).map(drop))
}

pub(crate) fn copy(sources: &[&Source], keep: &mut Keep<'_>, file: File) -> Result<(), Fault> {
    let written = |error| Fault::from(parquet_io_error(error));
    without_panic(|| {
        let layout = Layout::of(sources)?;
        let schema = SchemaDescriptor::new(layout.schema.to_type()?);
        let properties = Arc::new(layout.properties(&schema)?);
        let mut writer =
            SerializedFileWriter::new(file, schema.root_schema_ptr(), properties).map_err(written)?;

        let mut has_same_rows = sources.len() == 1;
        for source in sources {
            let part = open(source)?;
            if !has_rows(part.metadata()) {
                continue;
            }

            let columns = layout.schema.sources_in(&Node::of_file(part.metadata()))?;
            for group in 0..part.num_row_groups() {
                let group = part.get_row_group(group)?;
                check_size(group.metadata())?;
                let kept: Vec<bool> = (0..group.metadata().num_rows()).map(|_| keep()).collect();
                has_same_rows &= !kept.contains(&false);
                if kept.contains(&true) {
                    copy_group(&*group, &columns, &kept, &mut writer).map_err(written)?;
                }
            }
        }

        let mut metadata = layout.metadata(&schema, sources)?;
        if !has_same_rows {
            range_index::remove(&mut metadata, &schema);
        }
        metadata.into_iter().for_each(|entry| writer.append_key_value_metadata(entry));
        writer.close().map(drop).map_err(written)
    })
}

fn copy_group(
    group: &dyn RowGroupReader,
    columns: &[ColumnSource],
    kept: &[bool],
    writer: &mut SerializedFileWriter<File>,
) -> Result<(), ParquetError> {
    let mut out = writer.next_row_group()?;
    for source in columns {
        let Some(mut to) = out.next_column()? else { break };
        copy_column(group, source, kept, &mut to)?;
        to.close()?;
    }
    out.close().map(drop)
}

/// A file does not say its level. The library's default for these two is the lowest, at which a copy would grow.
fn codec_of(chunk: &ColumnChunkMetaData) -> Result<Compression, ParquetError> {
    const BROTLI_LEVEL: u32 = 5;

    Ok(match chunk.compression() {
        Compression::ZSTD(_) => Compression::ZSTD(ZstdLevel::try_new(zstd::DEFAULT_COMPRESSION_LEVEL)?),
        Compression::BROTLI(_) => Compression::BROTLI(BrotliLevel::try_new(BROTLI_LEVEL)?),
        other => other,
    })
}

/// Whether a chunk holds lists of floats that its own writer could not shrink to half their size.
fn holds_embeddings(chunk: &ColumnChunkMetaData) -> bool {
    let column = chunk.column_descr();
    let value_bytes = match (column.physical_type(), column.logical_type_ref()) {
        (Type::FIXED_LEN_BYTE_ARRAY, Some(LogicalType::Float16)) => 2,
        (Type::FLOAT, _) => 4,
        (Type::DOUBLE, _) => 8,
        _ => return false,
    };
    column.max_rep_level() > 0
        && chunk.uncompressed_size() > chunk.num_values().saturating_mul(value_bytes / 2)
}

fn has_rows(file: &ParquetMetaData) -> bool {
    file.row_groups().iter().any(|group| group.num_rows() != 0)
}

/// What the copy looks like.
struct Layout {
    schema: Node,
    /// The footer of the first part that has rows, which gives the codecs and the metadata.
    first: ParquetMetaData,
}

impl Layout {
    fn of(sources: &[&Source]) -> Result<Self, Fault> {
        let of_one = |file: &ParquetMetaData| Self { schema: Node::of_file(file), first: file.clone() };
        let mut layout = of_one(open(sources[0])?.metadata());
        for source in &sources[1..] {
            let part = open(source)?;
            if !has_rows(&layout.first) {
                layout = of_one(part.metadata());
            } else if has_rows(part.metadata()) {
                let merged = layout.schema.merge(&Node::of_file(part.metadata()));
                merged.map_err(|fault| fault.at(format_args!("part {}", source.path.display())))?;
            }
        }
        Ok(layout)
    }

    fn metadata(&self, schema: &SchemaDescriptor, sources: &[&Source]) -> Result<Vec<KeyValue>, Fault> {
        let mut metadata = self.first.file_metadata().key_value_metadata().cloned().unwrap_or_default();
        if schema.root_schema() != self.first.file_metadata().schema()
            && let Some(entry) = metadata.iter_mut().find(|entry| entry.key == ARROW_SCHEMA_META_KEY)
        {
            entry.value = Some(encode_arrow_schema(&self.arrow_schema(schema, sources)?));
        }
        Ok(metadata)
    }

    fn properties(&self, schema: &SchemaDescriptor) -> Result<WriterProperties, Fault> {
        let mut properties = WriterProperties::builder();
        if let Some(group) = self.first.row_groups().first() {
            let columns = self.schema.sources_in(&Node::of_file(&self.first))?;
            for (column, source) in schema.columns().iter().zip(columns) {
                let chunk = group.column(source.column);
                properties = properties.set_column_compression(column.path().clone(), codec_of(chunk)?);
                if holds_embeddings(chunk) {
                    // With a dictionary, the writer would hold the whole chunk. Neither that nor the least and the
                    // greatest component helps a reader.
                    properties = properties
                        .set_column_dictionary_enabled(column.path().clone(), false)
                        .set_column_statistics_enabled(column.path().clone(), EnabledStatistics::None);
                }
            }
        }
        Ok(properties.build())
    }

    /// Only a writer's Arrow schema has time zones, durations and categories. Each column gets the entry of the first
    /// part that has its type.
    fn arrow_schema(&self, schema: &SchemaDescriptor, sources: &[&Source]) -> Result<Schema, Fault> {
        let mut fields = parquet_to_arrow_schema(schema, None)?.fields().to_vec();
        for source in sources.iter().rev() {
            let part = open(source)?;
            let file = part.metadata().file_metadata();
            let Ok(declared) = parquet_to_arrow_schema(file.schema_descr(), file.key_value_metadata()) else {
                continue;
            };

            let stored = Node::of_file(part.metadata());
            for (at, field) in fields.iter_mut().enumerate() {
                if let Some(own) = self.schema.typed_position(at, &stored) {
                    *field = Arc::new(declared.field(own).clone().with_nullable(field.is_nullable()));
                }
            }
        }

        // PyArrow looks for pandas' metadata here.
        let entries = self.first.file_metadata().key_value_metadata().into_iter().flatten();
        let others = entries.filter(|entry| entry.key != ARROW_SCHEMA_META_KEY);
        let metadata = others.filter_map(|entry| Some((entry.key.clone(), entry.value.clone()?)));
        Ok(Schema::new_with_metadata(fields, metadata.collect::<Metadata>()))
    }
}
