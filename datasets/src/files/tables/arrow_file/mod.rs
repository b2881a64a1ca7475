//! Arrow IPC: streams, as Hugging Face writes them, and files, which are also called Feather.

mod copy;
mod messages;

use std::io::BufReader;
use std::iter::Peekable;

use arrow_array::{ArrayRef, RecordBatch, RecordBatchReader};
use arrow_ipc::reader::{FileReader, StreamReader};
use arrow_schema::{ArrowError, SchemaRef};

pub(crate) use self::copy::{check_copy, copy};
pub(crate) use self::messages::outline;
use super::columnar::{self, Columnar, Leaf, Split, TakeBatch};
use super::encoding::Encoding;
use crate::files::columns::choose;
use crate::files::error::{Fault, MAYBE_UNSUPPORTED, without_panic};
use crate::files::source::Source;
use crate::files::{Context, NO_ROWS};

type Batches = Box<dyn Iterator<Item = Result<RecordBatch, ArrowError>>>;

pub(crate) struct ArrowFile {
    schema: SchemaRef,
    leaves: Vec<Leaf>,
    /// Those that have rows.
    batches: Peekable<Batches>,
}

impl ArrowFile {
    pub(crate) fn open(source: &Source) -> Result<Self, Fault> {
        without_panic(|| {
            let is_file = outline(source)?.has_footer;
            let file = BufReader::new(source.open()?);
            let reader: Box<dyn RecordBatchReader> = match is_file {
                true => Box::new(FileReader::try_new(file, None).map_err(damaged)?),
                false => Box::new(StreamReader::try_new(file, None).map_err(damaged)?),
            };
            let schema = reader.schema();
            let mut leaves =
                Leaf::all(&schema, if source.keeps_nesting { Split::Nothing } else { Split::Structs });
            if source.has_inner_columns {
                Leaf::add_inner_columns(&schema, &mut leaves);
            }
            let batches: Batches =
                Box::new(reader.filter(|batch| !batch.as_ref().is_ok_and(|batch| batch.num_rows() == 0)));
            let mut file = Self { schema, leaves, batches: batches.peekable() };
            if source.has_inner_columns {
                let fields = columnar::json_fields(&mut file)?;
                file.leaves.extend(fields);
            }
            Ok(file)
        })
    }
}

impl Columnar for ArrowFile {
    const SPELLS_VALUES_AS_IDS: bool = false;

    fn schema(&self) -> SchemaRef {
        self.schema.clone()
    }

    fn leaves(&self) -> &[Leaf] {
        &self.leaves
    }

    fn head(&mut self, root: usize) -> Option<ArrayRef> {
        Some(self.batches.peek()?.as_ref().ok()?.column(root).clone())
    }

    fn for_each_batch(mut self, roots: &[usize], take: &mut TakeBatch<'_>) -> Result<(), Fault> {
        without_panic(|| {
            self.batches
                .try_for_each(|batch| take(&batch.and_then(|batch| batch.project(roots)).map_err(damaged)?))
        })
    }
}

fn damaged(error: ArrowError) -> Fault {
    match error {
        ArrowError::IoError(_, error) => error.into(),
        other => Fault::content(format!("{other}; {MAYBE_UNSUPPORTED}")),
    }
}

pub(crate) fn read(source: Source, context: &mut Context<'_>) -> Result<(), Fault> {
    let mut file = ArrowFile::open(&source)?;
    let columns = without_panic(|| {
        file.batches.next_if(Result::is_err).transpose().map_err(damaged)?;
        file.batches.peek().ok_or_else(|| Fault::content(NO_ROWS))?;
        Ok(columnar::columns(&mut file))
    })?;
    let choice = choose(&columns, context)?;
    let matrix = columnar::read(file, &columns, &choice, context)?;
    context.add_part(source, Encoding::Arrow, matrix);
    Ok(())
}
