//! `.parquet`: a column of lists, or one column for each component.
//!
//! Only the chosen columns are decoded, so the library is used without Arrow. It verifies page checksums. It
//! also trusts the lengths that a file declares, and some damaged files make it panic; a panic becomes an error.

mod copy;
mod leaf;
mod schema;

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};

use ::parquet::file::reader::{FileReader, RowGroupReader, SerializedFileReader};

pub(super) use self::copy::copy;
use self::leaf::Leaf;
use super::columns::{Choice, Column, Kind, choose};
use super::encoding::{Encoding, Visit};
use super::error::{Fault, without_panic};
use super::field::Field;
use super::matrix::Matrix;
use super::source::Source;
use super::{Context, FileError, Mode, NO_ROWS, memory, text};

/// About this many values are decoded at a time.
const BATCH: usize = 1 << 16;
/// Rows that are decoded as text at a time. Each may be long.
const TEXT_BATCH: usize = 64;
/// The most that the library allocates for the metadata, and to read or write a column beside its pages.
const BYTES_PER_FOOTER_BYTE: u64 = 16;
const BYTES_PER_COLUMN: u64 = 8 << 10;

type Reader = SerializedFileReader<File>;

fn open(source: &Source) -> Result<Reader, Fault> {
    let (mut file, mut footer) = (source.open()?, [0; 4]);
    // The library says what is wrong with a file that has no such footer.
    let end = file.seek(SeekFrom::End(-8)).and_then(|end| file.read_exact(&mut footer).map(|()| end));
    let footer = u64::from(u32::from_le_bytes(footer));
    if end.is_ok_and(|end| footer <= end) {
        memory::check(footer * BYTES_PER_FOOTER_BYTE)?;
    }
    Ok(Reader::new(file)?)
}

/// The name of the index that pandas stored as a range of numbers and not as a column, if it has one.
pub(super) fn range_index(source: &Source) -> Option<String> {
    let pandas = schema::pandas_metadata(&open(source).ok()?);
    pandas["index_columns"][0]["name"].as_str().map(str::to_owned)
}

/// A value of the file's key-value metadata.
pub(super) fn property(source: &Source, name: &str) -> Option<String> {
    let file = open(source).ok()?;
    file.metadata()
        .file_metadata()
        .key_value_metadata()?
        .iter()
        .find(|entry| entry.key == name)?
        .value
        .clone()
}

/// A row group whose number of rows is one that memory can hold something for.
fn row_group(file: &Reader, group: usize) -> Result<Box<dyn RowGroupReader + '_>, Fault> {
    let group = file.get_row_group(group)?;
    let columns = group.num_columns() as u64 * BYTES_PER_COLUMN;
    memory::check(group.metadata().num_rows().cast_unsigned().saturating_add(columns))?;
    Ok(group)
}

fn row_groups(file: &Reader) -> impl Iterator<Item = Result<Box<dyn RowGroupReader + '_>, Fault>> {
    let groups = file.metadata().row_groups().iter().enumerate();
    groups.filter(|(_, group)| group.num_rows() != 0).map(|(group, _)| row_group(file, group))
}

pub(super) fn read(source: Source, context: &mut Context<'_>) -> Result<(), Fault> {
    without_panic(|| {
        let file = open(&source)?;
        // An empty part may have no types to choose by.
        if context.has_parts && row_groups(&file).next().is_none() {
            return Err(Fault::content(NO_ROWS));
        }
        let (columns, choice) = choose_columns(&file, context)?;
        let mut matrix = context.take_matrix(choice.labels(&columns));
        let is_text = columns[choice.components[0]].is_text;
        for group in row_groups(&file) {
            let (group, before) = (group?, matrix.position());
            let leaf = |at: usize| Leaf::new(&*group, at, &columns[at].name);
            let mut leaves: Vec<Leaf> =
                choice.components.iter().map(|&at| leaf(at)).collect::<Result<_, _>>()?;
            if is_text {
                leaves[0].for_each_id("--column", "vectors", |cell| {
                    text::push_vector(&mut matrix, cell.trim()).and_then(|()| matrix.end_row())
                })?;
            } else if choice.is_vector {
                append_lists(&mut leaves[0], &mut matrix)?;
            } else {
                append_columns(&mut leaves, &mut matrix)?;
            }
            check_rows(&*group, matrix.position() - before)?;
            if let Some(id) = choice.id {
                check_rows(&*group, leaf(id)?.for_each_id("--id-column", "ids", |id| context.push_id(id))?)?;
            }
            if let Some(value) = choice.value {
                check_rows(&*group, leaf(value)?.for_each_value(|value| context.push_value(value))?)?;
            }
        }
        context.add_part(source.clone(), Encoding::Parquet, matrix);
        Ok(())
    })
}

fn choose_columns(file: &Reader, context: &mut Context<'_>) -> Result<(Vec<Column>, Choice), Fault> {
    let schema = file.metadata().file_metadata().schema_descr();
    let mut columns = schema::columns(file);
    for (position, column) in columns.iter_mut().enumerate() {
        // Damage in a column that is then chosen is reported when it is read.
        let first = || Leaf::new(&*row_groups(file).next()?.ok()?, position, "").ok();
        match &mut column.kind {
            Kind::Vector { len, .. } => *len = first().and_then(|mut leaf| leaf.read(1).ok()).unwrap_or(0),
            Kind::Other("text") if schema.column(position).max_rep_level() == 0 => {
                let cells = first().and_then(|mut leaf| leaf.fields(8, true).ok()).unwrap_or_default();
                *column = text::with_vectors(column.clone(), cells.into_iter().filter_map(|cell| cell.text));
            }
            _ => {}
        }
    }
    let choice = match schema::all_floats(file, &columns) {
        // `read` cannot warn, so it drops no column of such a file for its name.
        Some(components) if context.mode == Mode::Read && !context.has_parts => {
            Ok(Choice { components, is_vector: false, id: None, value: None })
        }
        Some(components) if context.mode == Mode::Read && context.chosen.is_empty() => {
            context.chosen = components.iter().map(|&at| columns[at].clone()).collect();
            choose(&columns, context)
        }
        _ => choose(&columns, context),
    };
    let choice = choice.map_err(|fault| {
        if context.mode == Mode::Load {
            return fault;
        }
        let names = schema.columns().iter().map(|c| format!("{} {}", c.path().string(), c.physical_type()));
        let expected = "one column of lists of numbers, or one column for each component";
        fault.with_error(FileError::UnsupportedType { got: names.collect::<Vec<_>>().join(", "), expected })
    })?;
    context.set_element_types(
        choice.components.iter().map(|&at| schema::type_name(&schema.column(at))).collect(),
    );
    Ok((columns, choice))
}

fn append_lists(leaf: &mut Leaf, matrix: &mut Matrix) -> Result<(), Fault> {
    let mut rows = 1;
    while leaf.read(rows)? > 0 {
        let (mut start, mut widest) = (0, 1);
        // A repetition level of 0 begins a row.
        for row in leaf.repeated.chunk_by(|_, &next| next != 0) {
            leaf.numbers[start..start + row.len()]
                .iter()
                .try_for_each(|&number| matrix.push_or_gap(number))?;
            matrix.end_row()?;
            (start, widest) = (start + row.len(), widest.max(row.len()));
        }
        rows = BATCH.div_ceil(widest);
    }
    Ok(())
}

fn append_columns(leaves: &mut [Leaf], matrix: &mut Matrix) -> Result<(), Fault> {
    let batch = (BATCH / leaves.len()).max(64);
    loop {
        let rows = leaves[0].read(batch)?;
        for leaf in &mut leaves[1..] {
            check_length(leaf.read(batch)?, rows)?;
        }
        if rows == 0 {
            return Ok(());
        }
        for row in 0..rows {
            leaves.iter().try_for_each(|leaf| matrix.push_or_gap(leaf.numbers[row]))?;
            matrix.end_row()?;
        }
    }
}

pub(super) fn names(source: &Source) -> Result<Vec<String>, Fault> {
    without_panic(|| Ok(schema::columns(&open(source)?).into_iter().map(|column| column.name).collect()))
}

pub(super) fn paths(source: &Source) -> Result<Vec<Option<Vec<String>>>, Fault> {
    without_panic(|| {
        let file = open(source)?;
        Ok(file
            .metadata()
            .file_metadata()
            .schema_descr()
            .columns()
            .iter()
            .map(|leaf| schema::path(leaf))
            .collect())
    })
}

pub(super) fn scan(
    source: &Source,
    wanted: &[usize],
    as_ids: bool,
    visit: &mut Visit<'_>,
) -> Result<(), Fault> {
    without_panic(|| {
        let file = open(source)?;
        let columns = schema::columns(&file);
        for group in row_groups(&file) {
            let group = group?;
            let leaves = wanted.iter().map(|&at| Leaf::new(&*group, at, &columns[at].name));
            let mut leaves: Vec<Leaf> = leaves.collect::<Result<_, _>>()?;
            let rows = group.metadata().num_rows().cast_unsigned() as usize;
            for start in (0..rows).step_by(TEXT_BATCH) {
                let (count, mut batch) = (TEXT_BATCH.min(rows - start), Vec::new());
                for leaf in &mut leaves {
                    let fields = leaf.fields(count, as_ids)?;
                    check_length(fields.len(), count)?;
                    batch.push(fields.into_iter());
                }
                for _ in 0..count {
                    visit(&mut batch.iter_mut().filter_map(Iterator::next).collect::<Vec<Field>>())?;
                }
            }
        }
        Ok(())
    })
}

fn check_rows(group: &dyn RowGroupReader, got: usize) -> Result<(), Fault> {
    check_length(got, group.metadata().num_rows().cast_unsigned() as usize)
}

fn check_length(got: usize, expected: usize) -> Result<(), Fault> {
    let (got, expected) = (got as u64, expected as u64);
    if got == expected {
        Ok(())
    } else {
        Err(FileError::Length { what: "rows of a column", got, expected }.into())
    }
}
