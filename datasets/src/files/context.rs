//! What the decoders share while they read the files of one path.

use super::columns::Column;
use super::encoding::Encoding;
use super::error::Fault;
use super::id_spelling::Respelling;
use super::matrix::{Labels, Matrix};
use super::memory::Meter;
use super::source::Source;
use super::table::Part;
use super::{Arrays, Mode, ReadOptions, Scaling};

/// What a decoder is asked for, and what it reports beside the rows.
#[derive(Debug)]
pub(super) struct Context<'a> {
    pub(super) options: &'a ReadOptions,
    pub(super) mode: Mode,
    /// The path is a folder or a pattern.
    pub(super) has_parts: bool,
    /// The rows of the parts so far.
    pub(super) matrix: Option<Matrix>,
    pub(super) parts: Vec<Part>,
    pub(super) arrays: Arrays,
    pub(super) distance: Option<String>,
    /// The columns that the first part chose.
    pub(super) chosen: Vec<Column>,
    pub(super) element_type: String,
    pub(super) source: Option<String>,
    pub(super) columns: Vec<String>,
    /// Like `values`, with an entry for each skipped row too.
    pub(super) ids: Option<Vec<String>>,
    pub(super) values: Option<Vec<Vec<u8>>>,
    pub(super) id_column: Option<String>,
    pub(super) respelling: Respelling,
    pub(super) skipped: Vec<usize>,
    pub(super) scaling: Option<Scaling>,
    pub(super) warnings: Vec<String>,
    meter: Meter,
}

impl<'a> Context<'a> {
    pub(super) fn new(options: &'a ReadOptions, mode: Mode) -> Self {
        Self {
            options,
            mode,
            has_parts: false,
            matrix: None,
            parts: Vec::new(),
            arrays: Arrays::default(),
            distance: None,
            chosen: Vec::new(),
            element_type: String::new(),
            source: None,
            columns: Vec::new(),
            ids: None,
            values: None,
            id_column: None,
            respelling: Respelling::new(options.dialect.id_spelling),
            skipped: Vec::new(),
            scaling: None,
            warnings: Vec::new(),
            meter: Meter::default(),
        }
    }

    /// Whether an array of a narrow type stays in it.
    pub(super) const fn keeps_narrow(&self) -> bool {
        self.options.narrow
            && !self.options.needs_all_rows()
            && self.options.bits.is_none()
            && !self.has_parts
    }

    /// Refuses options that a file without named columns cannot follow.
    pub(super) fn refuse_options(&self, ids_too: bool) -> Result<(), Fault> {
        let given = [
            ("--column", self.options.column.is_some()),
            ("--columns", !self.options.columns.is_empty()),
            ("--id-column", ids_too && self.options.id_column.is_some()),
            ("--value-column", ids_too && self.options.value_column.is_some()),
        ];
        match given.into_iter().find(|&(_, given)| given) {
            Some((flag, _)) => Err(Fault::usage(format!("the file has no named columns; leave out {flag}"))),
            None => Ok(()),
        }
    }

    /// The rows so far, to append to. [`add_part`](Self::add_part) takes them back.
    pub(super) fn take_matrix(&mut self, labels: Labels) -> Matrix {
        self.matrix.take().unwrap_or_else(|| Matrix::new(labels, self))
    }

    pub(super) fn add_part(&mut self, source: Source, encoding: Encoding, matrix: Matrix) {
        self.parts.push(Part { source, encoding });
        self.matrix = Some(matrix);
    }

    pub(super) fn set_element_types(&mut self, mut types: Vec<String>) {
        types.sort_unstable();
        types.dedup();
        self.element_type = types.join(", ");
    }

    pub(super) fn push_id(&mut self, id: String) -> Result<(), Fault> {
        self.meter.push(self.ids.get_or_insert_default(), id.len(), id)
    }

    pub(super) fn push_value(&mut self, value: Vec<u8>) -> Result<(), Fault> {
        self.meter.push(self.values.get_or_insert_default(), value.len(), value)
    }
}
