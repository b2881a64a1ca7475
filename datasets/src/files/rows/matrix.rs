//! Collects dense rows whose number is not known in advance.

use std::fs::File;
use std::io::Write;
use std::path::PathBuf;

use tensor_kernels::{AlignedBuf, DenseRows, DenseView, MappedRows};

use super::rounding::{Number, Rounding};
use crate::files::error::Fault;
use crate::files::{Context, FileError, Rows, Scaling, memory};

/// Values in a block. A block this large is a mapping of its own, so dropping it returns its memory at once.
const BLOCK: usize = 1 << 20;
/// Ends the warning about a last row that is no data.
pub(crate) const TOTAL: &str = "looks like a total but is read as a row; if it is one, delete it";

/// What the components are called in messages.
#[derive(Debug)]
pub(crate) enum Labels {
    /// By position.
    Positions,
    /// By position in the column of this name.
    Vector(String),
    /// One column for each.
    Columns(Vec<String>),
}

impl Labels {
    fn of(&self, component: usize) -> String {
        match self {
            Self::Positions => component.to_string(),
            Self::Vector(name) => format!("`{name}`[{component}]"),
            Self::Columns(names) => format!("`{}`", names[component]),
        }
    }
}

/// Rows of equal length, pushed one value at a time.
#[derive(Debug)]
pub(crate) struct Matrix {
    blocks: Vec<AlignedBuf<f32>>,
    /// The directory of a file that takes the blocks instead, and that file once there is one.
    spill: Option<(PathBuf, Option<File>)>,
    tail: Vec<f32>,
    rows: usize,
    dim: usize,
    /// Values in the unfinished row.
    filled: usize,
    labels: Labels,
    rounding: Rounding,
    /// All values, where they are rounded only at the end: to standardise them, or to take an incomplete row back.
    wide: Option<Vec<f64>>,
    /// The incomplete rows, if they are left out.
    skipped: Option<Vec<usize>>,
    has_gap: bool,
}

impl Matrix {
    pub(crate) fn new(labels: Labels, context: &Context<'_>) -> Self {
        Self {
            blocks: Vec::new(),
            spill: context.options.spill.clone().map(|dir| (dir, None)),
            tail: Vec::new(),
            rows: 0,
            dim: 0,
            filled: 0,
            labels,
            rounding: Rounding::new(context),
            wide: context.options.needs_all_rows().then(Vec::new),
            skipped: context.options.skip_missing.then(Vec::new),
            has_gap: false,
        }
    }

    /// A column of vectors of which so many rows were read elsewhere. It serves only to word the error of the next.
    #[cfg(feature = "parquet")]
    pub(crate) fn after(column: &str, (rows, dim): (usize, usize), context: &Context<'_>) -> Self {
        Self { rows, dim, ..Self::new(Labels::Vector(column.to_owned()), context) }
    }

    /// A matrix that rounds nothing. [`into_unrounded`](Self::into_unrounded) finishes it.
    pub(crate) fn unrounded(labels: Labels, context: &Context<'_>) -> Self {
        Self { wide: Some(Vec::new()), ..Self::new(labels, context) }
    }

    /// The length of its rows, and their values.
    pub(crate) fn into_unrounded(self) -> (usize, Vec<f64>) {
        (self.dim, self.wide.unwrap_or_default())
    }

    /// The number in the file of the unfinished row.
    pub(crate) fn position(&self) -> usize {
        self.rows + self.skipped.as_ref().map_or(0, Vec::len)
    }

    #[inline]
    pub(crate) fn push_or_gap(&mut self, number: Option<Number>) -> Result<(), Fault> {
        match number {
            Some(number) => self.push(number),
            None => self.gap(),
        }
    }

    #[inline(always)]
    pub(crate) fn push(&mut self, number: Number) -> Result<(), Fault> {
        if self.wide.is_some() {
            return self.push_wide(number);
        }
        let position = self.rows * self.dim + self.filled;
        let Some(value) = self.rounding.round(position, number) else {
            return Err(number.refuse(position, self.rows, self.labels.of(self.filled)));
        };
        self.tail.push(value);
        self.filled += 1;
        if self.tail.len() == BLOCK { self.seal_block() } else { Ok(()) }
    }

    /// Pushes values that need no rounding, at once where none needs attention.
    pub(crate) fn push_singles(&mut self, values: &[f32]) -> Result<(), Fault> {
        // Without a branch, so that the loop is vectorised.
        let are_finite = values.iter().fold(true, |all, value| all & value.is_finite());
        if !are_finite || self.wide.is_some() || self.tail.len() + values.len() >= BLOCK {
            return values.iter().try_for_each(|&value| self.push(Number::Single(value)));
        }
        self.tail.extend_from_slice(values);
        self.filled += values.len();
        Ok(())
    }

    #[inline(never)]
    fn push_wide(&mut self, number: Number) -> Result<(), Fault> {
        match (number.to_f64(), &mut self.wide) {
            (value, _) if value.is_nan() && self.skipped.is_some() => self.gap(),
            (value, Some(wide)) if value.is_finite() && self.rounding.may_widen(number) => {
                self.filled += 1;
                memory::push(wide, value)
            }
            _ => Err(number.refuse(
                self.rows * self.dim + self.filled,
                self.position(),
                self.labels.of(self.filled),
            )),
        }
    }

    #[cold]
    fn seal_block(&mut self) -> Result<(), Fault> {
        if let Some((dir, file)) = &mut self.spill {
            let file = match file {
                Some(file) => file,
                None => file.insert(tempfile::tempfile_in(dir).map_err(Fault::spill)?),
            };
            let bytes = Vec::from_iter(self.tail.drain(..).flat_map(f32::to_ne_bytes));
            return file.write_all(&bytes).map_err(Fault::spill);
        }
        memory::check(size_of_val(self.tail.as_slice()) as u64)?;
        let mut block = AlignedBuf::zeroed(BLOCK);
        block.copy_from_slice(&self.tail);
        self.blocks.push(block);
        self.tail.clear();
        Ok(())
    }

    pub(crate) fn end_row(&mut self) -> Result<(), Fault> {
        if self.filled == 0 {
            self.gap()?;
        }
        let position = self.position();
        if let (true, Some(wide), Some(skipped)) =
            (std::mem::take(&mut self.has_gap), &mut self.wide, &mut self.skipped)
        {
            wide.truncate(self.rows * self.dim);
            self.filled = 0;
            return memory::push(skipped, position);
        }
        if self.rows == 0 {
            self.dim = self.filled;
        }
        if self.filled != self.dim {
            let (got, expected) = (self.filled as u64, self.dim as u64);
            let column = if let Labels::Vector(name) = &self.labels {
                format!(", column `{name}`")
            } else {
                String::new()
            };
            let message = format!(
                "row {position}{column}: {got} numbers, but the rows before it have {expected}; drop or pad the row"
            );
            return Err(Fault::new(FileError::Length { what: "numbers in a row", got, expected }, message));
        }
        self.rows += 1;
        self.filled = 0;
        self.rounding.given.end_row(self.rows * self.dim, self.dim)
    }

    /// An error about the value that would be pushed next.
    pub(crate) fn fault(&self, problem: &str) -> Fault {
        Fault::content(format!("row {}, column {}: {problem}", self.position(), self.labels.of(self.filled)))
    }

    /// A null or an empty cell in place of the next value: an error, unless incomplete rows are left out.
    #[cold]
    pub(crate) fn gap(&mut self) -> Result<(), Fault> {
        if self.skipped.is_some() {
            (self.has_gap, self.filled) = (true, self.filled + 1);
            return Ok(());
        }
        let got = "with gaps or empty".to_owned();
        let error = FileError::Value { what: "row", position: self.rows, got, expected: "numbers only" };
        let remedy = match self.labels {
            Labels::Columns(_) => "drop the row, fill in the value, or leave the column out with --columns",
            _ => "drop the row or fill in the value",
        };
        Err(self.fault(&format!("the value is missing; {remedy}")).with_error(error))
    }

    /// Standardises the values if that is asked for, and rounds them.
    fn narrow(&mut self, wide: &[f64], context: &mut Context<'_>) -> Result<(), Fault> {
        context.skipped = self.skipped.take().unwrap_or_default();
        if let Some(first) = context.skipped.first() {
            let (count, all) = (context.skipped.len(), context.skipped.len() + self.rows);
            if count == all {
                return Err(Fault::content(
                    "every row has a missing value; choose other columns with --columns",
                ));
            }
            context
                .warnings
                .push(format!("{count} of {all} rows are incomplete and left out (first: row {first})"));
        }
        if wide.is_empty() {
            return Ok(());
        }
        context.scaling = match &context.options.scaling {
            Some(given) if given.dim() != self.dim => {
                let (own, other) = (self.dim, given.dim());
                return Err(Fault::content(format!(
                    "the rows have {own} components, but those of the other file have {other}"
                )));
            }
            None if context.options.standardize => {
                let overflow =
                    || Fault::content("the values are too large to standardise; rescale the columns");
                Some(Scaling::of(wide, self.dim).ok_or_else(overflow)?)
            }
            given => given.clone(),
        };
        self.rows = 0;
        for row in wide.chunks_exact(self.dim) {
            for (column, &value) in row.iter().enumerate() {
                self.push(Number::Double(
                    context.scaling.as_ref().map_or(value, |scaling| scaling.apply(column, value)),
                ))?;
            }
            self.end_row()?;
        }
        Ok(())
    }

    pub(crate) fn finish(mut self, context: &mut Context<'_>) -> Result<Rows, Fault> {
        if let Some(wide) = self.wide.take() {
            self.narrow(&wide, context)?;
        }
        let rows = self.take_rows()?;
        let Some(view) = rows.dense() else { return Ok(rows) };
        // The reader of CSV has warned of a total with a label.
        if matches!(self.labels, Labels::Columns(_))
            && !context.warnings.iter().any(|warning| warning.contains(TOTAL))
            && ends_in_sums(view)
        {
            let row =
                context.skipped.iter().fold(self.rows - 1, |row, &skipped| row + usize::from(skipped <= row));
            context.warnings.push(format!("row {row}, the last, {TOTAL}"));
        }
        if let (Labels::Columns(names), true) = (&self.labels, context.options.columns.is_empty()) {
            let counts = |&column: &usize| {
                let first = view.row(0)[column];
                first.fract() == 0.0
                    && view.iter().enumerate().all(|(n, row)| row[column] - first == n as f32)
            };
            // In fewer rows a run of consecutive integers may be chance.
            if let Some(column) = (0..self.dim).filter(|_| self.rows >= 5 && self.dim > 1).find(counts) {
                context.warnings.push(format!(
                    "column `{}` counts the rows but is read as a component; if it is an id, name it with --id-column",
                    names[column]
                ));
            }
        }
        self.rounding.given.finish(rows)
    }

    fn take_rows(&mut self) -> Result<Rows, Fault> {
        if matches!(self.spill, Some((_, Some(_)))) {
            self.seal_block()?;
        }
        if let Some((_, Some(file))) = &self.spill {
            return Ok(Rows::Mapped(MappedRows::new(file, 0, self.rows, self.dim)?));
        }
        let count = self.rows * self.dim;
        // Each block is freed once it is copied, so the copy takes address space but hardly any more memory.
        memory::check_address_space((count * size_of::<f32>()) as u64)?;
        let mut values = AlignedBuf::zeroed(count);
        for (to, block) in values.as_chunks_mut::<BLOCK>().0.iter_mut().zip(self.blocks.drain(..)) {
            to.copy_from_slice(&block);
        }
        values[count - self.tail.len()..].copy_from_slice(&self.tail);
        Ok(Rows::Dense(DenseRows::new(values, self.rows, self.dim)?))
    }
}

/// Whether the last row holds the sums of the others. With few rows, or with little to add, that may be chance.
fn ends_in_sums(rows: DenseView<'_>) -> bool {
    let Some(last) = rows.rows().checked_sub(1).filter(|&last| last >= 3) else { return false };
    let above = |column: usize| rows.iter().take(last).map(move |row| f64::from(row[column]));
    let total = |column: usize| f64::from(rows.row(last)[column]);
    let is_sum = |column| (above(column).sum::<f64>() - total(column)).abs() <= 1e-6 * total(column).abs();
    let adds_several =
        |column| total(column) != 0.0 && above(column).filter(|&value| value != 0.0).count() >= 3;
    (0..rows.dim()).all(is_sum) && (0..rows.dim()).any(adds_several)
}
