//! Copies rows from Arrow to Arrow. Parts may order their columns differently, and a column of the type null fits any.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::{ArrayRef, BooleanArray, RecordBatch, new_null_array};
use arrow_ipc::writer::{FileWriter, StreamWriter};
use arrow_schema::{ArrowError, DataType, Field, Schema, SchemaRef};
use arrow_select::filter::filter_record_batch;
use arrow_select::take::take;

use super::{ArrowFile, damaged, messages};
use crate::files::error::{Fault, without_panic};
use crate::files::memory;
use crate::files::source::Source;
use crate::files::tables::added_columns::AddedColumn;
use crate::files::tables::columnar::{Columnar, TakeBatch};
use crate::files::tables::encoding::Keep;

/// Refuses parts that [`copy`] cannot join.
pub(crate) fn check_copy(sources: &[&Source]) -> Result<(), Fault> {
    common_schema(sources).map(drop)
}

/// A stream stays a stream, because only it lets a dictionary change between batches. Returns the warnings.
pub(crate) fn copy(
    sources: &[&Source],
    added: &[AddedColumn],
    keep: &mut Keep<'_>,
    file: File,
) -> Result<Vec<String>, Fault> {
    let mut schema = common_schema(sources)?;
    let mut warnings = Vec::new();
    let mut file = BufWriter::new(file);
    let unwritable = |error| match error {
        ArrowError::IoError(_, error) => error.into(),
        other => Fault::content(format!("{other}; write another format")),
    };

    if messages::outline(sources[0])?.has_footer {
        schema = without_changing_dictionaries(&schema, sources, &mut warnings)?;
        let mut writer =
            FileWriter::try_new(&mut file, &AddedColumn::append_to(&schema, added)).map_err(damaged)?;
        for_each_kept(sources, &schema, added, keep, &mut |batch| writer.write(batch).map_err(unwritable))?;
        writer.finish().map_err(damaged)?;
    } else {
        let mut writer =
            StreamWriter::try_new(&mut file, &AddedColumn::append_to(&schema, added)).map_err(damaged)?;
        for_each_kept(sources, &schema, added, keep, &mut |batch| writer.write(batch).map_err(unwritable))?;
        writer.finish().map_err(damaged)?;
    }
    file.flush()?;
    Ok(warnings)
}

fn common_schema(sources: &[&Source]) -> Result<SchemaRef, Fault> {
    let mut schema = ArrowFile::open(sources[0])?.schema;
    for source in &sources[1..] {
        let merged = merge(&schema, &ArrowFile::open(source)?.schema);
        schema = merged.map_err(|fault| fault.at(format_args!("part {}", source.path.display())))?;
    }
    Ok(schema)
}

fn merge(schema: &Schema, part: &Schema) -> Result<SchemaRef, Fault> {
    for (at, field) in part.fields().iter().enumerate() {
        position_in(schema, part, at).map_err(|_| Fault::column_only_in_part(field.name()))?;
    }

    let mut fields = Vec::new();
    for (at, field) in schema.fields().iter().enumerate() {
        let other = part.field(position_in(part, schema, at)?);
        let typed: &Field = match (field.data_type(), other.data_type()) {
            (_, DataType::Null) => field,
            (DataType::Null, _) => other,
            (own, others) if own == others && field.metadata() == other.metadata() => field,
            _ => return Err(Fault::column_differs_in_part(field.name())),
        };
        fields.push(typed.clone().with_nullable(field.is_nullable() || other.is_nullable()));
    }
    Ok(Arc::new(Schema::new_with_metadata(fields, schema.metadata().clone())))
}

/// Where a part has the column `at` of a schema. A name may be repeated.
fn position_in(part: &Schema, schema: &Schema, at: usize) -> Result<usize, Fault> {
    let name = schema.field(at).name();
    if part.fields().get(at).is_some_and(|field| field.name() == name) {
        return Ok(at);
    }

    let earlier = schema.fields()[..at].iter().filter(|field| field.name() == name).count();
    let mut namesakes = (0..part.fields().len()).filter(|&own| part.field(own).name() == name);
    namesakes.nth(earlier).ok_or_else(|| Fault::column_missing_in_part(name))
}

/// Gives each column whose dictionary differs between the parts the type of its values.
fn without_changing_dictionaries(
    schema: &Schema,
    sources: &[&Source],
    warnings: &mut Vec<String>,
) -> Result<SchemaRef, Fault> {
    let mut fields = Vec::new();
    for (at, field) in schema.fields().iter().enumerate() {
        let mut copied = Field::clone(field);
        if let DataType::Dictionary(_, values) = field.data_type()
            && sources.len() > 1
            && without_panic(|| dictionary_changes(schema, at, sources))?
        {
            copied.set_data_type(DataType::clone(values));
            warnings.push(format!(
                "column `{}`: the parts have different categories, so these are written as plain values",
                field.name()
            ));
        }
        fields.push(copied);
    }
    Ok(Arc::new(Schema::new_with_metadata(fields, schema.metadata().clone())))
}

fn dictionary_changes(schema: &Schema, at: usize, sources: &[&Source]) -> Result<bool, Fault> {
    let mut first = None;
    for source in sources {
        let mut part = ArrowFile::open(source)?;
        let Some(column) = part.head(position_in(&part.schema, schema, at)?) else { continue };
        let values = column.as_any_dictionary_opt().map(|dictionary| dictionary.values().to_data());
        if *first.get_or_insert_with(|| values.clone()) != values {
            return Ok(true);
        }
    }
    Ok(false)
}

fn for_each_kept(
    sources: &[&Source],
    schema: &SchemaRef,
    added: &[AddedColumn],
    keep: &mut Keep<'_>,
    write: &mut TakeBatch<'_>,
) -> Result<(), Fault> {
    let written = Arc::new(AddedColumn::append_to(schema, added));
    for (position, source) in sources.iter().enumerate() {
        let mut first_row = 0;
        let part = ArrowFile::open(source)?;
        let roots = (0..schema.fields().len()).map(|at| position_in(&part.schema, schema, at));
        let roots = roots.collect::<Result<Vec<_>, _>>()?;

        part.for_each_batch(&roots, &mut |batch| {
            // The kept rows are copied once to be filtered, and once to be encoded.
            let sizes =
                batch.columns().iter().map(|column| column.to_data().get_slice_memory_size().unwrap_or(0));
            memory::check(2 * sizes.sum::<usize>() as u64)?;

            let is_kept: Vec<bool> = (0..batch.num_rows()).map(|_| keep()).collect();
            let added =
                Vec::from_iter(added.iter().map(|column| column.array(position, first_row, &is_kept)));
            first_row += batch.num_rows();

            let kept = filter_record_batch(batch, &BooleanArray::from(is_kept)).map_err(damaged)?;
            // An empty batch has an empty dictionary, which would count as a change.
            if kept.num_rows() == 0 {
                return Ok(());
            }
            write(&with_schema([kept.columns(), &added].concat(), &written).map_err(damaged)?)
        })?;
    }
    Ok(())
}

fn with_schema(mut columns: Vec<ArrayRef>, schema: &SchemaRef) -> Result<RecordBatch, ArrowError> {
    for (column, field) in columns.iter_mut().zip(schema.fields()) {
        if column.data_type().is_null() {
            *column = new_null_array(field.data_type(), column.len());
        } else if let Some(dictionary) = column.as_any_dictionary_opt()
            && column.data_type() != field.data_type()
        {
            *column = take(dictionary.values(), dictionary.keys(), None)?;
        }
    }
    RecordBatch::try_new(Arc::clone(schema), columns)
}
