//! The file of an import: what each row writes, and the checks that all rows pass before any is written.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};
use std::fmt::Display;
use std::num::NonZeroU32;

use tensor_chain::contract::CONTRACT_KEY;
use tensor_chain::document::{DOCUMENT_KEY_PREFIX, Document, MAX_COLLECTION_NAME_BYTES, document_key};
use tensor_chain::{
    CODEBOOK_KEY, IMPORT_KEY_PREFIX, IMPORT_VALUE_PREFIX, MAX_BLOCK_BYTES, MAX_BLOCK_TRANSACTIONS,
    MAX_EMBEDDING_DIM, MAX_KEY_BYTES, MAX_VALUE_BYTES, Operation,
};
use tensor_client::wire::{CRDT_CHECKPOINT_KEY, Rule, Subject};
use tensor_datasets::files::{Cells, IdSpelling, Loaded, Rows};
use tensor_datasets::tasks::coarse_column;
use tensor_kernels::{DeltaVector, KernelError, SparseVec};
use tensor_tools::progress::Progress;
use xxhash_rust::xxh3::Xxh3Default;

use super::contents::Contents;
use super::documents::{Metadata, recorded_metric};
use super::{ImportArgs, ImportKind, marker};
use crate::config::Config;
use crate::exit::{Exit, Failure};

/// A stored vector can hold every magnitude up to this, and a little more.
const SAFE_MAGNITUDE: f32 = 2e9;
/// Rounding moves no component by over 0.5 unless one exceeds this.
const EXACT_MAGNITUDE: f32 = 16_000.0;
/// Upper bounds in bytes: an operation's tag and lengths, its JSON syntax, and an f32 as text.
const OPERATION_BYTES: usize = 16;
const OPERATION_JSON_BYTES: usize = 64;
const NUMBER_BYTES: usize = 18;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    Vectors = 0,
    Deltas = 1,
    Series = 2,
}

/// Upper bounds on what a row adds to a batch.
pub(super) struct Size {
    pub(super) operations: usize,
    pub(super) block_bytes: usize,
    pub(super) request_bytes: usize,
}

impl Size {
    /// Takes the bytes of all keys and of all plain values.
    pub(super) const fn without_vectors(operations: usize, keys: usize, values: usize) -> Self {
        Self {
            operations,
            block_bytes: operations * OPERATION_BYTES + keys + values,
            // JSON escapes a byte of a key in at most six bytes, and a byte of a value in two.
            request_bytes: operations * OPERATION_JSON_BYTES + 6 * keys + 2 * values,
        }
    }
}

pub(super) struct Table<'a> {
    args: &'a ImportArgs,
    loaded: Loaded,
    spelling: IdSpelling,
    dim: NonZeroU32,
    all_indices: Vec<u32>,
    /// In a series with named columns, the key of each column.
    column_keys: Vec<String>,
    numbers: Option<Cells>,
    /// If the rows become documents.
    metadata: Option<Metadata>,
    /// The stored length of each document without its vector, once it is checked.
    lengths: Vec<usize>,
    fingerprint: u128,
}

impl<'a> Table<'a> {
    pub(super) fn new(args: &'a ImportArgs, contents: Contents) -> Result<Self, Failure> {
        let Contents { loaded, spelling, metadata, numbers, .. } = contents;
        let file = args.file.display();
        let dim = loaded.rows.dim();
        let supported = u32::try_from(dim).ok().filter(|&dim| dim <= MAX_EMBEDDING_DIM);
        let dim = supported.and_then(NonZeroU32::new).ok_or_else(|| {
            let message =
                format!("{file}: the rows have {dim} components; a chain has at most {MAX_EMBEDDING_DIM}");
            Failure::new(Exit::Failed, message)
        })?;

        let prefix = args.prefix.as_deref().unwrap_or_default();
        let columns = loaded.columns.iter().filter(|_| args.series);
        let column_keys = columns.map(|name| format!("{prefix}{name}")).collect();
        let all_indices = (0..dim.get()).collect();
        Ok(Self {
            args,
            loaded,
            spelling,
            dim,
            all_indices,
            column_keys,
            numbers,
            metadata,
            lengths: Vec::new(),
            fingerprint: 0,
        })
    }

    /// Identifies everything that the import writes, once the rows are [checked](Self::check).
    pub(super) const fn fingerprint(&self) -> u128 {
        self.fingerprint
    }

    /// Describes the first key or value that releases have spelled differently.
    pub(super) fn respelling(&self) -> Option<&str> {
        self.loaded.respelling.as_deref()
    }

    /// How its keys were spelled when it was read.
    pub(super) const fn spelling(&self) -> IdSpelling {
        self.spelling
    }

    /// The metric of the collection that the file was exported from.
    pub(super) fn recorded_metric(&self) -> Result<Option<tensor_kernels::Metric>, Failure> {
        self.loaded.table.as_ref().map_or(Ok(None), recorded_metric)
    }

    pub(super) const fn has_key_column(&self) -> bool {
        self.loaded.ids.is_some()
    }

    /// The name of each component, if there are several and the file has them in columns of their own. The columns into
    /// which `export` spreads a vector have only positions.
    pub(super) fn column_names(&self) -> Option<&[String]> {
        let names = &self.loaded.columns[..];
        let is_spread = names.iter().enumerate().all(|(at, name)| *name == format!("vector_{at}"));
        (names.len() > 1 && !is_spread).then_some(names)
    }

    pub(super) const fn has_documents(&self) -> bool {
        self.metadata.is_some()
    }

    pub(super) fn rows(&self) -> usize {
        self.loaded.rows.rows()
    }

    pub(super) const fn dim(&self) -> NonZeroU32 {
        self.dim
    }

    pub(super) const fn mode(&self) -> Mode {
        match self.args.kind {
            _ if self.args.series => Mode::Series,
            ImportKind::Vectors => Mode::Vectors,
            ImportKind::Deltas => Mode::Deltas,
        }
    }

    /// Refuses a chain of another dimension. `remedy` says what to create instead, and how.
    pub(super) fn check_dim(&self, chain_dim: u32, remedy: &str) -> Result<(), Failure> {
        let dim = self.dim.get();
        if dim == chain_dim {
            return Ok(());
        }
        let reason = format!(
            "the rows have dimension {dim}, but the chain has dimension {chain_dim}; create {remedy} and \
             `--dim {dim} --preset dense`"
        );
        Err(untouched(&self.failure(0, reason)))
    }

    /// Refuses the rows from `first` on if one writes plain bytes to a key that a rule wants a vector in.
    pub(super) fn check_rules(&self, rules: &[Rule], first: usize) -> Result<(), Failure> {
        for Rule { name, prefix, .. } in
            rules.iter().filter(|rule| rule.subject != Subject::Delta && !self.has_documents())
        {
            let value_key = |row| match self.mode() {
                Mode::Deltas => Some((row, self.key(row))),
                _ => self.value(row).map(|_| (row, format!("{IMPORT_VALUE_PREFIX}{}", self.key(row)))),
            };
            let columns =
                self.column_keys.iter().filter(|_| first < self.rows()).map(|key| (first, key.clone()));
            let mut keys = columns.chain((first..self.rows()).filter_map(value_key));
            if let Some((row, key)) = keys.find(|(_, key)| key.starts_with(prefix)) {
                let reason = format!(
                    "{key:?} would hold a plain value, but the rule {name:?} allows only vectors there; give the \
                     rule a --prefix that only the vectors' keys have"
                );
                return Err(untouched(&self.failure(row, reason)));
            }
        }
        Ok(())
    }

    /// Checks every row, and computes the fingerprint.
    ///
    /// An unfinished import is found by its fingerprint, so later versions have to compute the same one.
    pub(super) fn check(&mut self, config: &Config) -> Result<(), Failure> {
        let progress = Progress::new(&config.local(), "checking", self.rows());
        let mut hash = Xxh3Default::new();
        let mut bytes = Vec::new();
        let mut add = |part: &[u8]| add_part(&mut hash, part);
        add(&[self.mode() as u8, self.args.log_returns.into(), self.loaded.values.is_some().into()]);
        add(&self.dim.get().to_le_bytes());
        for key in &self.column_keys {
            check_key(key)
                .map_err(|reason| untouched(&self.failure(0, format!("a column name: {reason}"))))?;
            add(key.as_bytes());
        }
        self.args.collection.iter().for_each(|name| add(name.as_bytes()));
        for row in 0..self.rows() {
            if let Some(document) =
                self.document(row, || Ok(DeltaVector::zero(0))).map_err(|failure| untouched(&failure))?
            {
                let stored = document.written().unwrap_or_default();
                add(&stored);
                self.lengths.push(stored.len());
            }
            let key = self.key(row);
            let (indices, values) = self.stored(row);
            self.check_row(row, &key).map_err(|failure| untouched(&failure))?;
            add(key.as_bytes());
            add(self.value(row).unwrap_or_default());
            bytes.clear();
            bytes.extend(indices.iter().flat_map(|index| index.to_le_bytes()));
            bytes.resize(size_of_val(indices) + size_of_val(values), 0);
            copy_as_bytes(values, bytes[size_of_val(indices)..].as_chunks_mut().0);
            add(&bytes);
            if row % 1_024 == 1_023 {
                progress.advance(1_024);
            }
        }
        drop(progress);
        self.check_overwrites().map_err(|failure| untouched(&failure))?;
        self.fingerprint = hash.digest128();
        Ok(())
    }

    fn check_row(&self, row: usize, key: &str) -> Result<(), Failure> {
        if self.loaded.ids.as_ref().is_some_and(|ids| ids[row].is_empty()) {
            return Err(self.failure(row, "the key is empty"));
        }
        check_key(key).map_err(|reason| self.failure(row, reason))?;
        if let Some(value) = self.value(row) {
            if value.len() > MAX_VALUE_BYTES {
                let reason = format!("the value has {} bytes; the limit is {MAX_VALUE_BYTES}", value.len());
                return Err(self.failure(row, reason));
            }
            if self.mode() != Mode::Deltas {
                check_key(&format!("{IMPORT_VALUE_PREFIX}{key}"))
                    .map_err(|reason| self.failure(row, reason))?;
            }
        }
        if exceeds(self.stored(row).1, SAFE_MAGNITUDE) {
            self.vector(row)?;
        }
        if self.mode() == Mode::Series {
            self.change(row)?;
        }
        let Size { operations, block_bytes, .. } = self.size(row);
        if operations + marker::MAX_OPERATIONS > MAX_BLOCK_TRANSACTIONS {
            let most = MAX_BLOCK_TRANSACTIONS - marker::MAX_OPERATIONS;
            let reason =
                format!("it writes {operations} keys, but at most {most} fit in a block; use --columns");
            return Err(self.failure(row, reason));
        }
        if block_bytes + marker::MAX_BYTES > MAX_BLOCK_BYTES {
            let reason = format!("it takes about {block_bytes} bytes, but a block holds {MAX_BLOCK_BYTES}");
            return Err(self.failure(row, reason));
        }
        Ok(())
    }

    /// Refuses a row whose vector would share its key with a column of a series or with another row's value.
    fn check_overwrites(&self) -> Result<(), Failure> {
        let mut taken: HashSet<String> = self.column_keys.iter().cloned().collect();
        if self.loaded.values.is_some() && self.mode() != Mode::Deltas && !self.has_documents() {
            taken.extend((0..self.rows()).map(|row| format!("{IMPORT_VALUE_PREFIX}{}", self.key(row))));
        }
        if !taken.is_empty()
            && let Some(row) = (0..self.rows()).find(|&row| taken.contains(&self.key(row)))
        {
            let key = self.key(row);
            let reason = format!(
                "the key {key:?} would also hold a column's number or another row's value; change the key or \
                 the --key-column"
            );
            return Err(self.failure(row, reason));
        }
        Ok(())
    }

    /// Describes the first thing that the ledger would not hold as the file has it.
    pub(super) fn loss(&self) -> Option<Failure> {
        let loss = match self.mode() {
            Mode::Vectors => self.repeated_key().or_else(|| self.coarse_value()),
            Mode::Deltas => self.coarse_value(),
            Mode::Series => None,
        };
        loss.as_ref().map(untouched)
    }

    /// Describes a column that the vectors cannot hold.
    pub(super) fn coarse_column(&self) -> Option<String> {
        let fault = coarse_column((&self.loaded.rows).into(), &self.loaded.columns)?;
        Some(format!("{}: {fault}", self.args.file.display()))
    }

    fn coarse_value(&self) -> Option<Failure> {
        let of_row = |row| {
            let stored = self.sparse(row).and_then(|vector| DeltaVector::for_storage(&vector));
            stored.err().map(|error| self.failure(row, error))
        };
        let mut large = (0..self.rows()).filter(|&row| exceeds(self.stored(row).1, EXACT_MAGNITUDE));
        self.coarse_column().map(|fault| Failure::new(Exit::Failed, fault)).or_else(|| large.find_map(of_row))
    }

    fn repeated_key(&self) -> Option<Failure> {
        let content =
            |row| (self.stored(row), self.value(row), self.metadata.as_ref().map(|all| all.of(row)));
        let mut first_rows = HashMap::new();
        self.loaded.ids.iter().flatten().enumerate().find_map(|(row, id)| {
            let first = *first_rows.entry(id).or_insert(row);
            (first != row && content(first) != content(row)).then(|| {
                let remedy = "name a --key-column that tells them apart, or leave it out to number the rows";
                self.failure(
                    row,
                    format!("it differs from row {first}, which has the same key {id:?}; {remedy}"),
                )
            })
        })
    }

    pub(super) fn size(&self, row: usize) -> Size {
        let dim = self.dim.get() as usize;
        // Row numbers have at most 20 digits.
        let id = self.loaded.ids.as_ref().map_or(20, |ids| ids[row].len());
        let key = self.args.prefix.as_ref().map_or(0, String::len) + id;
        // Two bytes for a code and one for its gap; a gap of 128 or more takes up to two more.
        let vector = |non_zeros: usize| OPERATION_BYTES + 3 * non_zeros + dim / 64;
        let (mut operations, mut keys, mut vectors) = (1, key, 1);
        let mut values = self.value(row).map_or(0, <[u8]>::len);
        let mut vector_bytes = vector(self.stored(row).1.len());
        if let Some(length) = self.lengths.get(row) {
            keys += DOCUMENT_KEY_PREFIX.len() + MAX_COLLECTION_NAME_BYTES + 1;
            (values, vectors, vector_bytes) = (length + vector_bytes, 0, 0);
        }
        if self.loaded.values.is_some() && self.mode() != Mode::Deltas && !self.has_documents() {
            operations += 1;
            keys += IMPORT_VALUE_PREFIX.len() + key;
        }
        if self.mode() == Mode::Series {
            operations += self.column_keys.len();
            keys += self.column_keys.iter().map(String::len).sum::<usize>();
            values += self.numbers(row).map(str::len).sum::<usize>();
            vectors += 1;
            vector_bytes += vector(dim);
        }
        let mut size = Size::without_vectors(operations, keys, values);
        size.block_bytes += vector_bytes;
        size.request_bytes += vectors * dim * NUMBER_BYTES;
        size
    }

    /// Adds the writes of a row.
    pub(super) fn add_operations(&self, row: usize, operations: &mut Vec<Operation>) -> Result<(), Failure> {
        if let Some(document) = self.document(row, || self.vector(row))? {
            operations.push(document);
            return Ok(());
        }
        let (key, value) = (self.key(row), self.value(row));
        if self.mode() == Mode::Deltas {
            operations.push(Operation::Put { key, data: value.unwrap_or_default().to_vec() });
            return Ok(());
        }
        let value = value
            .map(|data| Operation::Put { key: format!("{IMPORT_VALUE_PREFIX}{key}"), data: data.to_vec() });
        operations.push(Operation::Embed { key, vector: self.vector(row)? });
        operations.extend(value);
        for (key, number) in self.column_keys.iter().zip(self.numbers(row)) {
            operations.push(Operation::Put { key: key.clone(), data: number.into() });
        }
        Ok(())
    }

    /// The write of a row, if it becomes a document.
    fn document(
        &self,
        row: usize,
        vector: impl FnOnce() -> Result<DeltaVector, Failure>,
    ) -> Result<Option<Operation>, Failure> {
        let Some((name, metadata)) = self.args.collection.as_ref().zip(self.metadata.as_ref()) else {
            return Ok(None);
        };
        let text = str::from_utf8(self.value(row).unwrap_or_default())
            .map_err(|_| self.failure(row, "the text is not UTF-8"))?;
        let document = Document::with_vector(vector()?, text, metadata.of(row));
        document
            .and_then(|document| document.to_operation(name, &self.key(row)))
            .map(Some)
            .map_err(|error| self.failure(row, error))
    }

    /// The delta of a row's transaction; `None` if rows share transactions.
    pub(super) fn delta(&self, row: usize) -> Result<Option<DeltaVector>, Failure> {
        match self.mode() {
            Mode::Vectors => Ok(None),
            Mode::Deltas => self.vector(row).map(Some),
            Mode::Series => self.change(row).map(Some),
        }
    }

    /// The change from the row before; zero for the first row.
    fn change(&self, row: usize) -> Result<DeltaVector, Failure> {
        let (before, after) = (self.dense(row.saturating_sub(1)), self.dense(row));
        if self.args.log_returns
            && let Some(at) = after.iter().position(|&value| value <= 0.0)
        {
            let column =
                self.loaded.columns.get(at).map_or_else(|| at.to_string(), |name| format!("`{name}`"));
            let reason = format!("column {column} is {}, but --log-returns needs positive values", after[at]);
            return Err(self.failure(row, reason));
        }
        let change = |old: f64, new: f64| match self.args.log_returns {
            true => libm::log(new / old) as f32,
            false => (new - old) as f32,
        };
        let changes: Vec<f32> = match &self.loaded.rows {
            Rows::Wide(rows) => {
                let [before, after] = [row.saturating_sub(1), row].map(|row| rows.view().row(row));
                before.iter().zip(after).map(|(&old, &new)| change(old, new)).collect()
            }
            _ => before.iter().zip(after.iter()).map(|(&old, &new)| change(old.into(), new.into())).collect(),
        };
        round(SparseVec::from_dense(&changes))
            .map_err(|error| self.failure(row, format!("the change from the row before: {error}")))
    }

    fn vector(&self, row: usize) -> Result<DeltaVector, Failure> {
        round(self.sparse(row)).map_err(|error| self.failure(row, error))
    }

    fn sparse(&self, row: usize) -> Result<SparseVec, KernelError> {
        let (indices, values) = self.stored(row);
        match self.loaded.rows {
            Rows::Sparse(_) => SparseVec::new(self.dim.get(), indices.to_vec(), values.to_vec()),
            // Faster than picking the components out, and refused if one is zero.
            _ => SparseVec::new(self.dim.get(), self.all_indices.clone(), values.to_vec())
                .or_else(|_| SparseVec::from_dense(values)),
        }
    }

    /// The cells of a row of a series.
    fn numbers(&self, row: usize) -> impl Iterator<Item = &str> {
        self.numbers
            .iter()
            .flat_map(move |cells| cells.row(row))
            .map(|cell| cell.as_deref().unwrap_or_default())
    }

    /// The key that holds a row in the ledger, which differs for a document.
    pub(super) fn stored_key(&self, row: usize) -> Option<String> {
        match &self.args.collection {
            Some(name) => document_key(name, &self.key(row)).ok(),
            None => Some(self.key(row)),
        }
    }

    pub(super) fn key(&self, row: usize) -> String {
        let prefix = self.args.prefix.as_deref().unwrap_or_default();
        match &self.loaded.ids {
            Some(ids) => format!("{prefix}{}", ids[row]),
            None => format!("{prefix}{row}"),
        }
    }

    fn value(&self, row: usize) -> Option<&[u8]> {
        self.loaded.values.as_ref().map(|values| values[row].as_slice())
    }

    /// The indices and values of a row as the file has them. A dense row has no indices.
    fn stored(&self, row: usize) -> (&[u32], &[f32]) {
        match &self.loaded.rows {
            Rows::Sparse(rows) => rows.row(row),
            rows => (&[], rows.dense().map(|rows| rows.row(row)).unwrap_or_default()),
        }
    }

    fn dense(&self, row: usize) -> Cow<'_, [f32]> {
        let (indices, values) = self.stored(row);
        if values.len() == self.dim.get() as usize {
            return Cow::Borrowed(values);
        }
        let mut dense = vec![0.0; self.dim.get() as usize];
        indices.iter().zip(values).for_each(|(&index, &value)| dense[index as usize] = value);
        Cow::Owned(dense)
    }

    fn failure(&self, row: usize, reason: impl Display) -> Failure {
        Failure::new(Exit::Failed, format!("{}: row {row}: {reason}", self.args.file.display()))
    }
}

/// As a function of its own, whose arguments cannot overlap, this compiles to `memcpy`.
#[inline(never)]
fn copy_as_bytes(values: &[f32], words: &mut [[u8; 4]]) {
    for (word, value) in words.iter_mut().zip(values) {
        *word = value.to_le_bytes();
    }
}

fn exceeds(values: &[f32], magnitude: f32) -> bool {
    // This crate's loops are not vectorised. The union of all bits is a cheaper bound, which settles values below 2.
    let union = values.iter().fold(0, |union, value| union | value.to_bits());
    union << 1 > magnitude.to_bits() << 1 && values.iter().any(|value| value.abs() > magnitude)
}

fn add_part(hash: &mut Xxh3Default, part: &[u8]) {
    hash.update(&(part.len() as u64).to_le_bytes());
    hash.update(part);
}

pub(super) fn fingerprint_of<'a>(texts: impl Iterator<Item = &'a str>) -> u128 {
    let mut hash = Xxh3Default::new();
    texts.for_each(|text| add_part(&mut hash, text.as_bytes()));
    hash.digest128()
}

fn round(vector: Result<SparseVec, KernelError>) -> Result<DeltaVector, KernelError> {
    DeltaVector::from_sparse(&vector?)
}

fn check_key(key: &str) -> Result<(), String> {
    match key.len() {
        0 => Err("the key is empty".to_owned()),
        len if len > MAX_KEY_BYTES => Err(format!("the key has {len} bytes; the limit is {MAX_KEY_BYTES}")),
        _ if [CODEBOOK_KEY, CONTRACT_KEY, CRDT_CHECKPOINT_KEY].contains(&key)
            || key.starts_with(IMPORT_KEY_PREFIX) =>
        {
            Err(format!("the key {key:?} is reserved; change it or the --prefix"))
        }
        _ => Ok(()),
    }
}

pub(super) fn untouched(failure: &Failure) -> Failure {
    Failure::new(failure.exit(), format!("{}; nothing was written", failure.message().unwrap_or_default()))
}
