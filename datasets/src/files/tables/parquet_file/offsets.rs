//! Mends the offsets of pages that some writers get wrong.

use ::parquet::errors::Result;
use ::parquet::file::metadata::RowGroupMetaData;

/// Some writers give a column without a dictionary the offset 0 for it, where the library would look for a page.
pub(super) fn without_absent_dictionaries(groups: &[RowGroupMetaData]) -> Result<Vec<RowGroupMetaData>> {
    let mut groups = groups.to_vec();
    for column in groups.iter_mut().flat_map(RowGroupMetaData::columns_mut) {
        if column.dictionary_page_offset() == Some(0) {
            *column = column.clone().into_builder().set_dictionary_page_offset(None).build()?;
        }
    }
    Ok(groups)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ::parquet::arrow::ArrowWriter;
    use ::parquet::file::metadata::{ParquetMetaData, ParquetMetaDataWriter};
    use ::parquet::file::properties::WriterProperties;
    use arrow_array::{ArrayRef, Float32Array, RecordBatch};

    use crate::files::read;

    #[test]
    fn a_dictionary_at_offset_zero_is_none() {
        let values: ArrayRef = Arc::new(Float32Array::from(vec![1.5, -2.0]));
        let batch = RecordBatch::try_from_iter([("x", values)]).unwrap();
        let plain = WriterProperties::builder().set_dictionary_enabled(false).build();
        let mut bytes = Vec::new();
        let mut writer = ArrowWriter::try_new(&mut bytes, batch.schema(), Some(plain)).unwrap();
        writer.write(&batch).unwrap();
        let written = writer.close().unwrap();

        // Readers take the last footer.
        let mut groups = written.row_groups().to_vec();
        let column = &mut groups[0].columns_mut()[0];
        *column = column.clone().into_builder().set_dictionary_page_offset(Some(0)).build().unwrap();
        let footer = ParquetMetaData::new(written.file_metadata().clone(), groups);
        ParquetMetaDataWriter::new(&mut bytes, &footer).finish().unwrap();

        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("a.parquet");
        std::fs::write(&path, bytes).unwrap();
        let rows = read(&path).unwrap();
        assert_eq!(Vec::from_iter(rows.dense().unwrap().iter()), [[1.5], [-2.0]]);
    }
}
