//! Arrow IPC: streams, as Hugging Face writes them, and files, which are also called Feather.

mod messages;
mod values;

use std::fs::File;
use std::io::{BufReader, BufWriter, Write};

use arrow_array::{BooleanArray, RecordBatch, RecordBatchReader};
use arrow_ipc::reader::{FileReader, StreamReader};
use arrow_ipc::writer::{FileWriter, StreamWriter};
use arrow_schema::{ArrowError, SchemaRef};
use arrow_select::filter::filter_record_batch;

use self::values::{Leaf, leaves};
use super::columns::{Column, Kind, choose, pandas_index};
use super::encoding::{Encoding, Keep, Visit};
use super::error::{DAMAGED, Fault, without_panic};
use super::source::Source;
use super::{Context, NO_ROWS, text};

/// Rows whose numeric columns are converted at a time.
const STRIP: usize = 256;

type Batches = Box<dyn RecordBatchReader>;

fn open(source: &Source) -> Result<Batches, Fault> {
    let is_file = messages::check(source)?;
    let file = BufReader::new(source.open()?);
    Ok(match is_file {
        true => Box::new(FileReader::try_new(file, None).map_err(damaged)?),
        false => Box::new(StreamReader::try_new(file, None).map_err(damaged)?),
    })
}

fn damaged(error: ArrowError) -> Fault {
    match error {
        ArrowError::IoError(_, error) => error.into(),
        other => Fault::content(format!("{other}; {DAMAGED}")),
    }
}

/// Calls `take` with each batch that has rows.
fn for_each_batch(
    source: &Source,
    mut take: impl FnMut(&RecordBatch) -> Result<(), Fault>,
) -> Result<(), Fault> {
    without_panic(|| {
        let mut batches =
            open(source)?.filter(|batch| !batch.as_ref().is_ok_and(|batch| batch.num_rows() == 0));
        batches.try_for_each(|batch| take(&batch.map_err(damaged)?))
    })
}

fn schema(source: &Source) -> Result<SchemaRef, Fault> {
    without_panic(|| Ok(open(source)?.schema()))
}

pub(super) fn read(source: Source, context: &mut Context<'_>) -> Result<(), Fault> {
    let mut state = None;
    for_each_batch(&source, |batch| {
        let leaves = leaves(batch);
        let (choice, matrix) = match &mut state {
            Some(state) => state,
            None => {
                let metadata = batch.schema_ref().metadata().get("pandas");
                let index = pandas_index(
                    &metadata.and_then(|json| serde_json::from_str(json).ok()).unwrap_or_default(),
                );
                let column = |leaf: &Leaf| {
                    let column = leaf.column();
                    Column { on_request: column.on_request || index.contains(&column.name), ..column }
                };
                let columns: Vec<Column> = leaves.iter().map(column).collect();
                let choice = choose(&columns, context)?;
                context
                    .set_element_types(choice.components.iter().map(|&at| leaves[at].type_name()).collect());
                let matrix = context.take_matrix(choice.labels(&columns));
                state.insert((choice, matrix))
            }
        };
        let first = &leaves[choice.components[0]];
        let is_text = matches!(first.kind(), Kind::Other(_));
        let mut numbers = vec![Vec::new(); choice.components.len()];
        for row in 0..batch.num_rows() {
            if is_text {
                text::push_vector(matrix, first.field(row).text.unwrap_or_default().trim())?;
            } else if choice.is_vector {
                first.list(row, &mut numbers[0]);
                numbers[0].iter().try_for_each(|&number| matrix.push_or_gap(number))?;
            } else {
                if row % STRIP == 0 {
                    let rows = row..batch.num_rows().min(row + STRIP);
                    choice
                        .components
                        .iter()
                        .zip(&mut numbers)
                        .for_each(|(&at, to)| leaves[at].numbers(rows.clone(), to));
                }
                numbers.iter().try_for_each(|column| matrix.push_or_gap(column[row % STRIP]))?;
            }
            matrix.end_row()?;
            if let Some(at) = choice.id {
                context.push_id(leaves[at].field(row).text.unwrap_or_default())?;
            }
            if let Some(at) = choice.value {
                context.push_value(leaves[at].bytes(row))?;
            }
        }
        Ok(())
    })?;
    let (_, matrix) = state.ok_or_else(|| Fault::content(NO_ROWS))?;
    context.add_part(source, Encoding::Arrow, matrix);
    Ok(())
}

pub(super) fn names(source: &Source) -> Result<Vec<String>, Fault> {
    let schema = schema(source)?;
    without_panic(|| Ok(leaves(&RecordBatch::new_empty(schema)).into_iter().map(|leaf| leaf.name).collect()))
}

pub(super) fn scan(source: &Source, wanted: &[usize], visit: &mut Visit<'_>) -> Result<(), Fault> {
    for_each_batch(source, |batch| {
        let leaves = leaves(batch);
        wanted.iter().try_for_each(|&at| leaves[at].check_readable())?;
        (0..batch.num_rows()).try_for_each(|row| {
            visit(&mut wanted.iter().map(|&at| leaves[at].field(row)).collect::<Vec<_>>())
        })
    })
}

/// A stream stays a stream, because only it lets a dictionary change between batches.
pub(super) fn copy(sources: &[&Source], keep: &mut Keep<'_>, file: File) -> Result<(), Fault> {
    let (schema, mut file) = (schema(sources[0])?, BufWriter::new(file));
    let mut each = |write: &mut dyn FnMut(&RecordBatch) -> Result<(), ArrowError>| {
        sources.iter().try_for_each(|source| {
            for_each_batch(source, |batch| {
                if batch.schema_ref().fields() != schema.fields() {
                    return Err(Fault::content("the parts have different columns; write another format"));
                }
                let mask = BooleanArray::from((0..batch.num_rows()).map(|_| keep()).collect::<Vec<_>>());
                // An empty batch has an empty dictionary, which would count as a change.
                let kept = Some(filter_record_batch(batch, &mask).map_err(damaged)?)
                    .filter(|kept| kept.num_rows() > 0);
                kept.map_or(Ok(()), |kept| write(&kept)).map_err(|error| match error {
                    ArrowError::IoError(_, error) => error.into(),
                    other => Fault::content(format!("{other}; write another format")),
                })
            })
        })
    };
    if messages::check(sources[0])? {
        let mut writer = FileWriter::try_new(&mut file, &schema).map_err(damaged)?;
        each(&mut |batch| writer.write(batch))?;
        writer.finish().map_err(damaged)?;
    } else {
        let mut writer = StreamWriter::try_new(&mut file, &schema).map_err(damaged)?;
        each(&mut |batch| writer.write(batch))?;
        writer.finish().map_err(damaged)?;
    }
    Ok(file.flush()?)
}
