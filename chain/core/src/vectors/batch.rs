//! Collects the rows of new blocks for the next part.

use std::collections::HashMap;
use std::sync::Arc;

use tensor_kernels::{DeltaVector, KernelError, SparseVec};

use super::Documents;
use super::columns::Terms;
use super::label::{Kind, Label};
use super::part::{End, NEVER, Part, ROW_WEIGHT, Row, Span};
use super::rank::Values;
use crate::document::{Document, metadata};
use crate::model::block::Block;
use crate::model::operation::{IMPORT_KEY_PREFIX, Operation};
use crate::primitives::encoding::Decode;
use crate::primitives::ids::Height;
use crate::storage::error::StoreError;
use crate::storage::log::base::BaseRow;

/// Rows of at most this dimension are always kept dense.
const SMALL_DIM: usize = 256;
/// A longer row is kept sparse if fewer than one in this many components are non-zero.
const SPARSE_BELOW: usize = 8;

enum Owned {
    Dense(Vec<f32>),
    Sparse(SparseVec),
}

/// The rows and ends of the blocks that follow `earlier`.
pub(super) struct Batch<'a> {
    kind: Kind,
    documents: Option<&'a Documents>,
    dim: usize,
    earlier: &'a [Arc<Part>],
    /// Each with the height at which it ended.
    rows: Vec<(Label, Owned, u64, Terms)>,
    /// The last of `rows` for each key.
    last_rows: HashMap<Box<str>, usize>,
    ends: Vec<End>,
    /// As [`Part::weight`].
    pub(super) weight: usize,
}

impl<'a> Batch<'a> {
    pub(super) fn new(
        (kind, documents): (Kind, Option<&'a Documents>),
        dim: usize,
        earlier: &'a [Arc<Part>],
    ) -> Self {
        Self {
            kind,
            documents,
            dim,
            earlier,
            rows: Vec::new(),
            last_rows: HashMap::new(),
            ends: Vec::new(),
            weight: 0,
        }
    }

    /// Adds the next block, and ends the rows that it replaces. Adding it to another batch again does no harm.
    pub(super) fn add(&mut self, block: &Block) -> Result<(), KernelError> {
        let height = block.header.height;
        match self.kind {
            Kind::Keys => block.transactions().for_each(|operation| self.write(operation, height)),
            Kind::Deltas => {
                for (position, changeset) in (0..).zip(&block.changesets) {
                    if let Some(delta) = changeset.supplied_delta() {
                        let keys =
                            changeset.writes().into_iter().filter(|key| !key.starts_with(IMPORT_KEY_PREFIX));
                        let keys = keys.map(Box::from).collect();
                        self.push(Label::Delta { height, position, keys }, delta.to_sparse());
                    }
                }
            }
            Kind::Blocks => {
                let label = Label::Block { height, hash: Box::new(block.hash()) };
                self.push(label, block.header.delta.to_sparse()?);
            }
        }
        Ok(())
    }

    /// Adds the value of a key if it is one of the track's. It ends no row.
    pub(super) fn add_row(&mut self, row: &BaseRow) -> Result<(), StoreError> {
        if self.documents.is_some() {
            self.push_document(&row.key, row.height, row.value.as_deref().unwrap_or_default());
            return Ok(());
        }
        let vector = row.value.as_ref().filter(|_| row.is_vector).map(|bytes| DeltaVector::from_bytes(bytes));
        let vector =
            vector.transpose().map_err(|source| StoreError::State { key: row.key.clone(), source })?;
        if let Some(vector) = vector.filter(|vector| vector.dim() as usize == self.dim) {
            self.push(Label::Key { key: row.key.as_str().into(), height: row.height }, vector.to_sparse());
        }
        Ok(())
    }

    pub(super) fn finish(mut self, span: Span) -> Result<Part, KernelError> {
        // A vector that its own block replaced was never the value of its key.
        let lasting = self.rows.iter_mut().filter(|(label, _, ended_at, _)| label.height().0 < *ended_at);
        let rows = lasting.map(|(label, values, ended_at, terms)| {
            let values = match &*values {
                Owned::Dense(values) => Values::Dense(values),
                Owned::Sparse(vector) => Values::Sparse(vector),
            };
            Row { label: label.clone(), values, ended_at: *ended_at, terms: std::mem::take(terms) }
        });
        Part::build(self.dim, span, rows.collect(), self.ends)
    }

    fn write(&mut self, operation: &Operation, height: Height) {
        let key = operation.key();
        if self.documents.is_some_and(|documents| !key.starts_with(&documents.prefix)) {
            return;
        }
        let has_ended = match self.last_rows.get(key) {
            Some(&row) => {
                let ended_at = &mut self.rows[row].2;
                *ended_at = height.0.min(*ended_at);
                *ended_at == height.0
            }
            None => end_vector(self.earlier, key, height),
        };
        if has_ended {
            self.ends.push(End { key: key.into(), height });
            self.weight += ROW_WEIGHT;
        }
        if self.documents.is_some() {
            self.push_document(key, height, &operation.written().unwrap_or_default());
        } else if let Operation::Embed { vector, .. } = operation
            && vector.dim() as usize == self.dim
        {
            self.last_rows.insert(key.into(), self.rows.len());
            self.push(Label::Key { key: key.into(), height }, vector.to_sparse());
        }
    }

    fn push_document(&mut self, key: &str, height: Height, value: &[u8]) {
        let id = self.documents.and_then(|documents| key.strip_prefix(&documents.prefix));
        let document =
            Document::stored_in(key, value).filter(|document| document.vector().dim() as usize == self.dim);
        let Some((id, document)) = id.zip(document) else { return };
        let (row, mut terms) = (self.rows.len(), Terms::default());
        metadata::terms(id, document.metadata(), |path, term| terms.push(path, term));
        self.last_rows.insert(key.into(), row);
        self.push(Label::Key { key: key.into(), height }, document.vector().to_sparse());
        self.weight += terms.bytes() / size_of::<f32>();
        self.rows[row].3 = terms;
    }

    fn push(&mut self, label: Label, vector: SparseVec) {
        let is_dense = self.dim <= SMALL_DIM.max(vector.nnz() * SPARSE_BELOW);
        self.weight +=
            ROW_WEIGHT * label.keys().len().max(1) + if is_dense { self.dim } else { vector.nnz() };
        let values = if is_dense { Owned::Dense(vector.to_dense()) } else { Owned::Sparse(vector) };
        self.rows.push((label, values, NEVER, Terms::default()));
    }
}

/// Ends the vector that `key` held below `height`, and returns whether it held one.
pub(super) fn end_vector(parts: &[Arc<Part>], key: &str, height: Height) -> bool {
    let last = parts.iter().rev().find_map(|part| Some((part, part.last_row_of(key, height)?)));
    let Some((part, row)) = last.filter(|&(part, row)| part.lasts_until(row, height)) else { return false };
    part.end_row(row, height.0);
    true
}
