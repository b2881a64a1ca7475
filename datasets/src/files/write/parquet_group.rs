//! A row group that any thread encodes in memory, and that gives a file the same bytes as one written straight into it.

use std::fs::File;
use std::io::BufWriter;
use std::sync::Arc;

use ::parquet::column::writer::ColumnCloseResult;
use ::parquet::errors::Result;
use ::parquet::file::properties::WriterPropertiesPtr;
use ::parquet::file::writer::{
    OnCloseRowGroup, SerializedFileWriter, SerializedRowGroupWriter, TrackedWrite,
};
use ::parquet::schema::types::{SchemaDescPtr, SchemaDescriptor, TypePtr};
use bytes::Bytes;

/// The library appends a column in very small writes.
const FILE_BUFFER_BYTES: usize = 256 << 10;

pub(crate) type FileWriter = SerializedFileWriter<BufWriter<File>>;

/// What all row groups of a file have in common.
pub(crate) struct GroupEncoder {
    schema: SchemaDescPtr,
    properties: WriterPropertiesPtr,
}

pub(crate) struct EncodedGroup {
    bytes: Bytes,
    columns: Vec<ColumnCloseResult>,
}

impl GroupEncoder {
    pub(crate) fn new(root: TypePtr, properties: WriterPropertiesPtr) -> Self {
        Self { schema: Arc::new(SchemaDescriptor::new(root)), properties }
    }

    pub(crate) fn start_file(&self, file: File) -> Result<FileWriter> {
        let file = BufWriter::with_capacity(FILE_BUFFER_BYTES, file);
        SerializedFileWriter::new(file, self.schema.root_schema_ptr(), Arc::clone(&self.properties))
    }

    /// `write` must add all columns.
    pub(crate) fn encode(
        &self,
        write: impl FnOnce(&mut SerializedRowGroupWriter<'_, Vec<u8>>) -> Result<()>,
    ) -> Result<EncodedGroup> {
        let mut columns = Vec::new();
        let describe: OnCloseRowGroup<'_, _> = Box::new(|_, group, _, column_indexes, offset_indexes| {
            let indexes = column_indexes.into_iter().zip(offset_indexes);
            for (metadata, (column_index, offset_index)) in group.columns().iter().zip(indexes) {
                columns.push(ColumnCloseResult {
                    bytes_written: metadata.compressed_size().cast_unsigned(),
                    rows_written: group.num_rows().cast_unsigned(),
                    metadata: metadata.clone(),
                    bloom_filter: None,
                    column_index,
                    offset_index,
                });
            }
            Ok(())
        });

        let mut bytes = TrackedWrite::new(Vec::new());
        let schema = Arc::clone(&self.schema);
        let properties = Arc::clone(&self.properties);
        let mut group = SerializedRowGroupWriter::new(schema, properties, &mut bytes, 0, Some(describe));
        write(&mut group)?;
        group.close()?;
        Ok(EncodedGroup { bytes: bytes.into_inner()?.into(), columns })
    }
}

impl EncodedGroup {
    pub(crate) fn append_to(self, file: &mut FileWriter) -> Result<()> {
        let mut group = file.next_row_group()?;
        for column in self.columns {
            group.append_column(&self.bytes, column)?;
        }
        group.close().map(drop)
    }
}
