//! Copies rows from Parquet to Parquet, value by value, so that types, codecs and metadata stay as they are.

use std::fs::File;
use std::sync::Arc;

use ::parquet::arrow::{ARROW_SCHEMA_META_KEY, encode_arrow_schema, parquet_to_arrow_schema};
use ::parquet::basic::{BrotliLevel, Compression, ZstdLevel};
use ::parquet::errors::ParquetError;
use ::parquet::file::metadata::{ColumnChunkMetaData, KeyValue, ParquetMetaData};
use ::parquet::file::properties::{EnabledStatistics, WriterProperties};
use ::parquet::file::reader::FileReader;
use ::parquet::schema::types::{ColumnDescPtr, SchemaDescriptor, Type};
use arrow_schema::{Metadata, Schema};
use tensor_kernels::Threads;

use super::common_schema::{ColumnSource, Node};
use super::copy_rows::{CopiedColumn, PartCopy};
use super::shared_file::SharedFile;
use super::{categories, open};
use crate::files::Reading;
use crate::files::error::{Fault, without_panic};
use crate::files::source::Source;
use crate::files::tables::added_columns::AddedColumn;
use crate::files::tables::encoding::Keep;
use crate::files::tables::range_index::PANDAS;
use crate::files::write::{ArrayType, GroupEncoder, float_bytes_in_list, parquet_io_error};

/// Refuses parts that [`copy`] cannot join. Reads only their footers.
pub(crate) fn check_copy(sources: &[&Source]) -> Result<(), Fault> {
    without_panic(|| Layout::of(sources).map(drop))
}

/// With a `reading`, large row groups are cut, so that its threads can share them. Otherwise they stay as they are.
pub(crate) fn copy(
    sources: &[&Source],
    added: &[AddedColumn],
    keep: &mut Keep<'_>,
    file: File,
    reading: Option<&Reading>,
) -> Result<(), Fault> {
    let written = |error| Fault::from(parquet_io_error(error));
    without_panic(|| {
        let layout = Layout::of(sources)?;
        let schema = SchemaDescriptor::new(layout.schema.to_type()?);
        let properties = Arc::new(layout.properties(&schema)?);
        let typed = added.iter().map(|column| ArrayType::of(column.field()).map(|kind| (kind, column)));
        let typed = typed.collect::<Result<Vec<_>, _>>()?;

        let mut fields = schema.root_schema().get_fields().to_vec();
        fields.extend(typed.iter().map(|(kind, _)| kind.stored.clone()));
        let root = Type::GroupType { basic_info: schema.root_schema().get_basic_info().clone(), fields };
        let encoder = GroupEncoder::new(Arc::new(root), properties);
        let mut writer = encoder.start_file(file).map_err(written)?;

        let sizes = sources.iter().map(|source| Ok::<_, Fault>(source.open()?.metadata()?.len()));
        let table_bytes = reading.map(|_| sizes.sum::<Result<u64, _>>()).transpose()?;
        let one_thread = Reading::new(Threads::from_count(1));
        for (number, &source) in sources.iter().enumerate() {
            let part = open(source)?;
            let metadata = part.metadata();
            if has_rows(metadata) {
                let columns = layout.columns_of(metadata, &schema)?;
                let file = Arc::new(SharedFile::new(source.open()?)?);
                let part = PartCopy { file, number, metadata, columns, added: &typed, table_bytes };
                part.write(keep, (&encoder, &mut writer), reading.unwrap_or(&one_thread))?;
            }
        }

        let mut metadata = layout.metadata(&schema, sources)?;
        describe_added_columns(&mut metadata, &schema, added);
        metadata.into_iter().for_each(|entry| writer.append_key_value_metadata(entry));
        writer.close().map(drop).map_err(written)
    })
}

/// Updates what pandas and Arrow have stored about a file with this schema.
fn describe_added_columns(metadata: &mut Vec<KeyValue>, schema: &SchemaDescriptor, added: &[AddedColumn]) {
    let pandas = metadata.iter().find(|entry| entry.key == PANDAS).and_then(|entry| entry.value.as_deref());
    let pandas = pandas.and_then(|pandas| AddedColumn::pandas_metadata(pandas, added));
    if pandas.is_none() && added.is_empty() {
        return;
    }

    // PyArrow reads pandas' metadata within the Arrow schema.
    let declared = parquet_to_arrow_schema(schema, Some(metadata)).ok();
    let declared = declared.map(|declared| encode_arrow_schema(&AddedColumn::append_to(&declared, added)));
    metadata.retain(|entry| entry.key != ARROW_SCHEMA_META_KEY || declared.is_some());
    for entry in metadata {
        if entry.key == PANDAS && pandas.is_some() {
            entry.value.clone_from(&pandas);
        } else if entry.key == ARROW_SCHEMA_META_KEY {
            entry.value.clone_from(&declared);
        }
    }
}

/// A file does not say its level. The library's default for these two is the lowest, at which a copy would grow.
pub(super) fn codec_of(chunk: &ColumnChunkMetaData) -> Result<Compression, ParquetError> {
    const BROTLI_LEVEL: u32 = 5;

    Ok(match chunk.compression() {
        Compression::ZSTD(_) => Compression::ZSTD(ZstdLevel::try_new(zstd::DEFAULT_COMPRESSION_LEVEL)?),
        Compression::BROTLI(_) => Compression::BROTLI(BrotliLevel::try_new(BROTLI_LEVEL)?),
        other => other,
    })
}

/// Whether a chunk holds lists of floats that its own writer could not shrink to half their size.
fn holds_embeddings(chunk: &ColumnChunkMetaData) -> bool {
    float_bytes_in_list(chunk.column_descr())
        .is_some_and(|bytes| chunk.uncompressed_size() > chunk.num_values().saturating_mul(bytes / 2))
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

    fn columns_of(
        &self,
        part: &ParquetMetaData,
        schema: &SchemaDescriptor,
    ) -> Result<Vec<CopiedColumn>, Fault> {
        let stored = part.file_metadata().schema_descr();
        let declared = parquet_to_arrow_schema(stored, part.file_metadata().key_value_metadata()).ok();
        let column = |(source, written): (ColumnSource, &ColumnDescPtr)| {
            let field =
                declared.as_ref().map(|declared| declared.field(stored.get_column_root_idx(source.column)));
            let are_ordered =
                field.is_some_and(|field| categories::are_ordered(&stored.column(source.column), field));
            CopiedColumn {
                ordered_categories: (are_ordered && !source.is_retyped).then(|| Arc::clone(written)),
                source,
            }
        };
        Ok(self
            .schema
            .sources_in(&Node::of_file(part))?
            .into_iter()
            .zip(schema.columns())
            .map(column)
            .collect())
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
