//! Arrow batches in memory: Python's data frames, streams and partitions. They are read as those of a file are.

use std::collections::HashSet;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, Float64Array, GenericListArray, OffsetSizeTrait, RecordBatch};
use arrow_schema::{DataType, SchemaRef};

use super::{Columnar, Leaf, Split, TakeBatch};
use crate::files::columns::{Choice, Chosen, Column, Kind, check_components};
use crate::files::error::{Fault, without_panic};
use crate::files::rows::matrix::Matrix;
use crate::files::tables::encoding::Purpose;
use crate::files::{CellType, Context, LoadError, Mode, ReadOptions};

/// Some columns of a table. It shares the memory of its batches.
#[derive(Debug, Clone)]
pub struct ArrowTable {
    /// What errors call the table.
    name: String,
    schema: SchemaRef,
    batches: Vec<RecordBatch>,
    leaves: Vec<Leaf>,
}

/// The numbers of a table, in arrays of integers, floats or Booleans that have no nulls.
#[derive(Debug)]
pub enum ArrowNumbers {
    /// The chunks of each column, which is one component.
    Columns(Vec<Vec<ArrayRef>>),
    /// Chunks of whole rows.
    Rows {
        /// The length of a row.
        dim: usize,
        /// Their numbers, row by row.
        chunks: Vec<ArrayRef>,
    },
}

impl ArrowTable {
    /// All top-level columns of batches that have this schema.
    #[must_use]
    pub fn new(name: &str, schema: SchemaRef, mut batches: Vec<RecordBatch>) -> Self {
        batches.retain(|batch| batch.num_rows() > 0);
        Self { name: name.to_owned(), leaves: Leaf::all(&schema, Split::Nothing), schema, batches }
    }

    /// Number of rows.
    #[must_use]
    pub fn rows(&self) -> usize {
        self.batches.iter().map(RecordBatch::num_rows).sum()
    }

    /// A field of a struct is named `parent.field`.
    #[must_use]
    pub fn column_names(&self) -> Vec<String> {
        super::names(&self)
    }

    /// For each column, the name of the top-level column that it is, or is a field of.
    pub fn root_names(&self) -> impl Iterator<Item = &str> {
        self.leaves.iter().map(|leaf| &**self.schema.field(leaf.root).name())
    }

    /// What each column holds. Strings count as text, even if they spell vectors.
    #[must_use]
    pub fn kinds(&self) -> Vec<Kind> {
        let kind = |column: Column| if column.is_text { Kind::Other("text") } else { column.kind };
        self.columns().into_iter().map(kind).collect()
    }

    /// The columns at these positions. `None` if there is no such column.
    #[must_use]
    pub fn select(&self, positions: &[usize]) -> Option<Self> {
        let leaves = positions.iter().map(|&at| self.leaves.get(at).cloned()).collect::<Option<_>>()?;
        Some(self.with_leaves(leaves))
    }

    /// At most so many of its first rows.
    #[must_use]
    pub fn first_rows(&self, mut rows: usize) -> Self {
        let cut = |batch: &RecordBatch| {
            let taken = batch.num_rows().min(rows);
            rows -= taken;
            (taken > 0).then(|| batch.slice(0, taken))
        };
        Self { batches: self.batches.iter().map_while(cut).collect(), ..self.clone() }
    }

    /// The columns that hold the vectors, by the rules for a file unless `column` names one, and the warnings.
    pub fn choose(&self, column: Option<&str>) -> Result<(Self, Vec<String>), LoadError> {
        // A column's own name comes before that of another column's field.
        let named = self.leaves.iter().find(|leaf| column == Some(&leaf.name));
        let roots: HashSet<usize> = match named {
            Some(leaf) => [leaf.root].into(),
            None => self.leaves.iter().map(|leaf| leaf.root).collect(),
        };
        let mut leaves = Leaf::all(&self.schema, Split::Structs);
        leaves.retain(|leaf| roots.contains(&leaf.root));
        let column = column.filter(|_| named.is_none() || leaves.len() > 1);
        let all = self.with_leaves(leaves);

        let Chosen { positions, warnings } = self.reporting(|| Chosen::of(&all.columns(), column))?;
        Ok((self.with_leaves(positions.iter().map(|&at| all.leaves[at].clone()).collect()), warnings))
    }

    /// The vectors of its only column, or a component from each column.
    ///
    /// Numbers that lie in plain arrays are not copied, and keep their type. Any others become f64.
    pub fn numbers(&self) -> Result<ArrowNumbers, LoadError> {
        self.reporting(|| {
            let columns = self.columns();
            let components = Vec::from_iter(0..columns.len());
            check_components(&columns, &components)?;
            let first = columns.first().ok_or_else(|| Fault::content("the table has no columns"))?;
            let is_vector = matches!(first.kind, Kind::Vector { .. });

            let stored = if is_vector { self.stored_vectors() } else { self.stored_columns() };
            stored.map_or_else(
                || self.converted(&columns, &Choice { components, is_vector, id: None, value: None }),
                Ok,
            )
        })
    }

    /// The cells of each column as they are compared, with its type. A null is empty.
    pub fn texts(&self) -> Result<Vec<(Vec<String>, CellType)>, LoadError> {
        let all = Vec::from_iter(0..self.leaves.len());
        let mut columns = vec![(Vec::new(), CellType::Missing); all.len()];
        self.reporting(|| {
            super::scan(self, &all, Purpose::Texts(all.len()), &mut |fields| {
                for (field, (cells, column_type)) in fields.iter_mut().zip(&mut columns) {
                    *column_type = column_type.join(field.spell());
                    cells.push(field.take_text(false));
                }
                Ok(())
            })
        })?;
        Ok(columns)
    }

    fn columns(&self) -> Vec<Column> {
        super::columns(&mut &*self)
    }

    fn with_leaves(&self, leaves: Vec<Leaf>) -> Self {
        Self { name: self.name.clone(), schema: self.schema.clone(), batches: self.batches.clone(), leaves }
    }

    /// Another library has made the arrays, and nothing has validated them.
    fn reporting<T>(&self, work: impl FnOnce() -> Result<T, Fault>) -> Result<T, LoadError> {
        without_panic(work).map_err(|fault| LoadError { path: self.name.clone().into(), fault })
    }

    /// `None` for a field of a struct.
    fn chunks(&self, leaf: &Leaf) -> Option<impl Iterator<Item = &ArrayRef>> {
        leaf.is_root().then(|| self.batches.iter().map(|batch| batch.column(leaf.root)))
    }

    fn stored_columns(&self) -> Option<ArrowNumbers> {
        let column = |leaf| self.chunks(leaf)?.map(|chunk| plain(chunk.clone())).collect();
        self.leaves.iter().map(column).collect::<Option<_>>().map(ArrowNumbers::Columns)
    }

    fn stored_vectors(&self) -> Option<ArrowNumbers> {
        let leaf = &self.leaves[0];
        let dim = match (self.schema.field(leaf.root).data_type(), self.batches.first()) {
            (&DataType::FixedSizeList(_, size), _) => usize::try_from(size).ok()?,
            (_, Some(batch)) => leaf.items(batch.column(leaf.root), 0)?.len(),
            (_, None) => 0,
        };
        let chunks = self.chunks(leaf)?.map(|lists| plain(elements(lists, dim)?)).collect::<Option<_>>()?;
        Some(ArrowNumbers::Rows { dim, chunks })
    }

    /// Reads number by number, which also finds the row that an error must name.
    fn converted(&self, columns: &[Column], choice: &Choice) -> Result<ArrowNumbers, Fault> {
        let options = ReadOptions::default();
        let mut context = Context::new(&options, Mode::Load);
        context.matrix = Some(Matrix::unrounded(choice.labels(columns), &context));
        let (dim, values) = super::read(self, columns, choice, &mut context)?.into_unrounded();
        Ok(ArrowNumbers::Rows { dim, chunks: vec![Arc::new(Float64Array::from(values))] })
    }
}

impl Columnar for &ArrowTable {
    const SPELLS_VALUES_AS_IDS: bool = false;

    fn schema(&self) -> SchemaRef {
        self.schema.clone()
    }

    fn leaves(&self) -> &[Leaf] {
        &self.leaves
    }

    fn head(&mut self, root: usize) -> Option<ArrayRef> {
        Some(self.batches.first()?.column(root).clone())
    }

    fn for_each_batch(self, roots: &[usize], take: &mut TakeBatch<'_>) -> Result<(), Fault> {
        self.batches.iter().try_for_each(|batch| {
            take(&batch.project(roots).map_err(|error| Fault::content(error.to_string()))?)
        })
    }
}

/// The array, if it holds nothing but integers, floats or Booleans.
fn plain(array: ArrayRef) -> Option<ArrayRef> {
    let data_type = array.data_type();
    let is_number = data_type.is_integer() || data_type.is_floating() || *data_type == DataType::Boolean;
    (is_number && array.null_count() == 0).then_some(array)
}

/// The items of all lists, if each list has `dim` of them and they follow one another.
fn elements(lists: &ArrayRef, dim: usize) -> Option<ArrayRef> {
    fn with_offsets<O: OffsetSizeTrait>(lists: &GenericListArray<O>, dim: usize) -> Option<ArrayRef> {
        let is_regular = lists.offsets().lengths().all(|length| length == dim);
        is_regular.then(|| lists.values().slice(lists.value_offsets()[0].as_usize(), lists.len() * dim))
    }

    match lists.data_type() {
        _ if lists.null_count() > 0 => None,
        DataType::FixedSizeList(..) => Some(lists.as_fixed_size_list().values().slice(0, lists.len() * dim)),
        DataType::List(_) => with_offsets(lists.as_list::<i32>(), dim),
        DataType::LargeList(_) => with_offsets(lists.as_list::<i64>(), dim),
        _ => None,
    }
}
