//! Collects dense rows whose number is not known in advance.

use tensor_kernels::{AlignedBuf, DenseRows};

use super::error::Fault;
use super::rounding::{Number, Rounding};
use super::{Context, FileError, Rows, memory};

/// Values in a block. A block this large is a mapping of its own, so dropping it returns its memory at once.
const BLOCK: usize = 1 << 20;

/// What the components are called in messages.
#[derive(Debug)]
pub(super) enum Labels {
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
pub(super) struct Matrix {
    blocks: Vec<AlignedBuf<f32>>,
    tail: Vec<f32>,
    rows: usize,
    dim: usize,
    /// Values in the unfinished row.
    filled: usize,
    labels: Labels,
    rounding: Rounding,
}

impl Matrix {
    pub(super) const fn new(labels: Labels, context: &Context<'_>) -> Self {
        let rounding = Rounding::new(context.mode);
        Self { blocks: Vec::new(), tail: Vec::new(), rows: 0, dim: 0, filled: 0, labels, rounding }
    }

    /// Finished rows.
    pub(super) const fn rows(&self) -> usize {
        self.rows
    }

    #[inline]
    pub(super) fn push(&mut self, number: Number) -> Result<(), Fault> {
        let Some(value) = self.rounding.round(self.filled, number) else {
            return Err(number.refuse(
                self.rows * self.dim + self.filled,
                self.rows,
                self.labels.of(self.filled),
            ));
        };
        self.tail.push(value);
        self.filled += 1;
        if self.tail.len() == BLOCK { self.seal_block() } else { Ok(()) }
    }

    #[cold]
    fn seal_block(&mut self) -> Result<(), Fault> {
        memory::check(size_of_val(self.tail.as_slice()) as u64)?;
        let mut block = AlignedBuf::zeroed(BLOCK);
        block.copy_from_slice(&self.tail);
        self.blocks.push(block);
        self.tail.clear();
        Ok(())
    }

    pub(super) fn end_row(&mut self) -> Result<(), Fault> {
        if self.filled == 0 {
            return Err(self.missing());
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
                "row {}{column}: {got} numbers, but the rows before it have {expected}; drop or pad the row",
                self.rows
            );
            return Err(Fault::new(FileError::Length { what: "numbers in a row", got, expected }, message));
        }
        self.rows += 1;
        self.filled = 0;
        Ok(())
    }

    /// An error about the value that would be pushed next.
    pub(super) fn fault(&self, problem: &str) -> Fault {
        Fault::content(format!("row {}, column {}: {problem}", self.rows, self.labels.of(self.filled)))
    }

    /// The error for a null or an empty cell in place of the next value.
    pub(super) fn missing(&self) -> Fault {
        let got = "with gaps or empty".to_owned();
        let error = FileError::Value { what: "row", position: self.rows, got, expected: "numbers only" };
        let remedy = match self.labels {
            Labels::Columns(_) => "drop the row, fill in the value, or leave the column out with --columns",
            _ => "drop the row or fill in the value",
        };
        self.fault(&format!("the value is missing; {remedy}")).with_error(error)
    }

    pub(super) fn finish(self, context: &mut Context<'_>) -> Result<Rows, Fault> {
        let count = self.rows * self.dim;
        // Each block is freed once it is copied, so the copy takes address space but hardly any more memory.
        memory::check_address_space((count * size_of::<f32>()) as u64)?;
        let mut values = AlignedBuf::zeroed(count);
        for (to, block) in values.chunks_exact_mut(BLOCK).zip(self.blocks) {
            to.copy_from_slice(&block);
        }
        values[count - self.tail.len()..].copy_from_slice(&self.tail);
        let matrix = DenseRows::new(values, self.rows, self.dim)?;
        context.warnings.extend(self.rounding.warnings(matrix.view(), |column| self.labels.of(column)));
        if let (Labels::Columns(names), true) = (&self.labels, context.options.columns.is_empty()) {
            let view = matrix.view();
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
        Ok(Rows::Dense(matrix))
    }
}
