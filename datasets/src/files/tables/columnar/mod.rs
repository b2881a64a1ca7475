//! Decodes Arrow batches into vectors, ids and cells. Arrow and Parquet files both come through here, so one table
//! gives the same rows from either.

mod ids;
mod in_memory;
mod leaf;
#[cfg(feature = "parquet")]
mod stored;
mod values;

use arrow_array::{ArrayRef, RecordBatch};
use arrow_schema::SchemaRef;

pub use self::in_memory::{ArrowNumbers, ArrowTable};
pub(crate) use self::leaf::{Leaf, Split};
#[cfg(feature = "parquet")]
pub(crate) use self::stored::{StoredRows, StoredType};
#[cfg(feature = "parquet")]
pub(crate) use self::values::extension;
use super::encoding::{Purpose, Visit};
use super::text;
use crate::files::Context;
use crate::files::columns::{Choice, Column, Kind};
use crate::files::error::Fault;
use crate::files::memory::Meter;
use crate::files::rows::matrix::Matrix;

/// Rows whose numeric columns are converted at a time.
const STRIP: usize = 256;

pub(crate) type TakeBatch<'a> = dyn FnMut(&RecordBatch) -> Result<(), Fault> + 'a;

/// An open file whose batches can be read once.
pub(crate) trait Columnar {
    /// Whether stored values are spelled as [ids](ids::id) are. Where they are not, release 0.1.2 spelled the ids as
    /// the values.
    const SPELLS_VALUES_AS_IDS: bool;

    fn schema(&self) -> SchemaRef;

    /// The columns as users name them.
    fn leaves(&self) -> &[Leaf];

    /// The first rows of a top-level column. Damage is reported only if the column is then read.
    fn head(&mut self, root: usize) -> Option<ArrayRef>;

    /// Calls `take` with batches of these top-level columns, which are ascending.
    fn for_each_batch(self, roots: &[usize], take: &mut TakeBatch<'_>) -> Result<(), Fault>;
}

/// What each column holds.
pub(crate) fn columns(file: &mut impl Columnar) -> Vec<Column> {
    let pandas = pandas_metadata(file);
    let entries = |key: &str| pandas[key].as_array().into_iter().flatten();
    // Some writers store durations and periods as plain integers.
    let is_time = |name: &str| name.starts_with("timedelta") || name.starts_with("period");
    let times: Vec<_> =
        entries("columns").filter(|column| column["numpy_type"].as_str().is_some_and(is_time)).collect();
    let leaves = file.leaves().to_vec();
    let column = |leaf: &Leaf| {
        let mut column = leaf.column(|| file.head(leaf.root));
        column.on_request |= entries("index_columns").any(|name| *name == leaf.name);
        if times.iter().any(|time| time["field_name"] == leaf.name) {
            column.kind = Kind::Other("dates");
        }
        column
    };
    leaves.iter().map(column).collect()
}

/// The fields within the columns of the type JSON, by their first rows.
pub(crate) fn json_fields(file: &mut impl Columnar) -> Result<Vec<Leaf>, Fault> {
    let holders = Vec::from_iter(file.leaves().iter().filter(|leaf| leaf.holds_json()).cloned());
    let mut fields = Vec::new();
    for leaf in holders {
        if let Some(head) = file.head(leaf.root) {
            fields.append(&mut leaf.json_fields(&head)?);
        }
    }
    Ok(fields)
}

fn pandas_metadata(file: &impl Columnar) -> serde_json::Value {
    file.schema()
        .metadata()
        .get("pandas")
        .and_then(|json| serde_json::from_str(json).ok())
        .unwrap_or_default()
}

/// The text of one value of a top-level column; `None` for a null, and for a type that has none.
#[cfg(feature = "parquet")]
pub(crate) fn text_of(field: &arrow_schema::FieldRef, array: &ArrayRef, row: usize) -> Option<String> {
    Leaf::all(&arrow_schema::Schema::new([field.clone()]), Split::Nothing)[0].field(array, row).ok()?.text
}

pub(crate) fn names(file: &impl Columnar) -> Vec<String> {
    file.leaves().iter().map(|leaf| leaf.name.clone()).collect()
}

/// Appends the chosen columns to the context's ids and values, and returns its rows with those of this file.
pub(crate) fn read<F: Columnar>(
    file: F,
    columns: &[Column],
    choice: &Choice,
    context: &mut Context<'_>,
) -> Result<Matrix, Fault> {
    context.set_element_types(choice.components.iter().map(|&at| file.leaves()[at].type_name()).collect());
    let mut matrix = context.take_matrix(choice.labels(columns));
    let wanted: Vec<usize> = choice.components.iter().copied().chain(choice.id).chain(choice.value).collect();
    let mut numbers = vec![Vec::new(); choice.components.len()];
    for_each_batch(file, &wanted, |arrays, rows| {
        let (components, others) = arrays.split_at(choice.components.len());
        let id = choice.id.and(others.first());
        let value = choice.value.and(others.last());
        let (first, first_array) = components[0];
        for row in 0..rows {
            if columns[choice.components[0]].is_text {
                text::push_vector(
                    &mut matrix,
                    first.field(first_array, row)?.text.unwrap_or_default().trim(),
                )?;
            } else if choice.is_vector {
                first.push_list(first_array, row, &mut numbers[0], &mut matrix)?;
            } else {
                if row % STRIP == 0 {
                    for ((leaf, array), strip) in components.iter().zip(&mut numbers) {
                        leaf.numbers(array, row..rows.min(row + STRIP), strip);
                    }
                }
                numbers.iter().try_for_each(|strip| matrix.push_or_gap(strip[row % STRIP]))?;
            }
            matrix.end_row()?;

            if let Some((leaf, array)) = id {
                push_id::<F>(leaf, array, row, context)?;
            }
            if let Some((leaf, array)) = value {
                push_value::<F>(leaf, array, row, context)?;
            }
        }
        Ok(())
    })?;
    Ok(matrix)
}

/// Appends the cells of a column to the context's ids.
#[cfg(feature = "parquet")]
pub(crate) fn read_ids<F: Columnar>(file: F, column: usize, context: &mut Context<'_>) -> Result<(), Fault> {
    for_each_batch(file, &[column], |arrays, rows| {
        let (leaf, ids) = arrays[0];
        (0..rows).try_for_each(|row| push_id::<F>(leaf, ids, row, context))
    })
}

fn push_id<F: Columnar>(
    leaf: &Leaf,
    array: &ArrayRef,
    row: usize,
    context: &mut Context<'_>,
) -> Result<(), Fault> {
    let mut id = leaf.id(array, row)?.text.unwrap_or_default();
    if !F::SPELLS_VALUES_AS_IDS && context.respelling.is_needed() {
        id = context.respelling.choose(&leaf.name, id, leaf.field(array, row)?.into_earlier_id());
    }
    context.push_id(id)
}

fn push_value<F: Columnar>(
    leaf: &Leaf,
    array: &ArrayRef,
    row: usize,
    context: &mut Context<'_>,
) -> Result<(), Fault> {
    let mut value = leaf.bytes(array, row, F::SPELLS_VALUES_AS_IDS)?;
    if !F::SPELLS_VALUES_AS_IDS
        && let Some(uuid) = leaf.uuid(array, row)
    {
        value = context.respelling.choose(&leaf.name, value, uuid.to_vec());
    }
    context.push_value(value)
}

/// Visits the `wanted` cells of each row.
pub(crate) fn scan(
    file: impl Columnar,
    wanted: &[usize],
    purpose: Purpose,
    visit: &mut Visit<'_>,
) -> Result<(), Fault> {
    let mut fields = Vec::new();
    for_each_batch(file, wanted, |arrays, rows| {
        for row in 0..rows {
            let mut meter = Meter::default();
            fields.clear();
            for (at, (leaf, array)) in arrays.iter().enumerate() {
                let field = match purpose {
                    Purpose::Texts(texts) | Purpose::Stored(texts) if at >= texts => leaf.id(array, row),
                    Purpose::Texts(_) => leaf.compared(array, row),
                    _ => leaf.field(array, row),
                }?;
                meter.push(&mut fields, field.text.as_ref().map_or(0, String::len), field)?;
            }
            visit(&mut fields)?;
        }
        Ok(())
    })
}

/// Calls `take` with the `wanted` leaves of each batch, each with its top-level column, and the number of rows.
fn for_each_batch(
    file: impl Columnar,
    wanted: &[usize],
    mut take: impl FnMut(&[(&Leaf, &ArrayRef)], usize) -> Result<(), Fault>,
) -> Result<(), Fault> {
    let leaves: Vec<Leaf> = wanted.iter().map(|&at| file.leaves()[at].clone()).collect();
    let mut roots: Vec<usize> = leaves.iter().map(|leaf| leaf.root).collect();
    roots.sort_unstable();
    roots.dedup();
    file.for_each_batch(&roots, &mut |batch| {
        let array = |leaf: &Leaf| batch.column(roots.partition_point(|&root| root < leaf.root));
        take(&leaves.iter().map(|leaf| (leaf, array(leaf))).collect::<Vec<_>>(), batch.num_rows())
    })
}
