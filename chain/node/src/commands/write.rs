//! `put`, `delete`, `cas`: one operation, durable before it is acknowledged.

use std::collections::BTreeSet;
use std::fmt;
use std::path::{Path, PathBuf};

use clap::Args;
use tensor_chain::{ChainError, Changeset, IMPORT_VALUE_PREFIX, MAX_VALUE_BYTES, Operation};
use tensor_client::text::Data;
use tensor_client::wire::{Vector, WriteBatch, WriteOperation};
use tensor_kernels::{DeltaVector, SparseVec};
use tensor_tools::{notice, output};

use super::json_input::read_up_to;
use super::source::{self, Freshness};
use super::vector_input;
use crate::chain_dir;
use crate::config::Config;
use crate::exit::{Exit, Failure};

/// Arguments of `put`.
#[derive(Debug, Default, Args)]
#[non_exhaustive]
pub struct PutArgs {
    /// The key.
    pub key: String,
    /// The value. For binary data, use --file.
    #[arg(required_unless_present_any = ["file", "vector"])]
    pub value: Option<String>,
    /// Read the value from this file; - means standard input.
    #[arg(long, value_name = "FILE", conflicts_with = "value")]
    pub file: Option<PathBuf>,
    /// Write a vector as the value, for `nearest` to find: JSON, a JSON or .npy file with one vector, or - for JSON on
    /// standard input. It must have the chain's dimension, and is stored in 16-bit fixed point.
    #[arg(long, value_name = "VECTOR", conflicts_with_all = ["value", "file", "embedding"])]
    pub vector: Option<String>,
    /// The vector that describes this write: JSON, or a JSON or .npy file with one vector. Open transactions are checked
    /// against it for conflicts; this put never conflicts itself. By default the delta is derived from the write and causes
    /// no conflicts. Not with --vector.
    #[arg(long = "delta", visible_alias = "embedding", value_name = "VECTOR")]
    pub embedding: Option<PathBuf>,
}

pub(super) fn put(config: &Config, args: PutArgs) -> Result<(), Failure> {
    let PutArgs { key, value, file, vector, embedding } = args;
    if let Some(vector) = vector {
        return put_vector(config, &key, &vector_input::argument(&vector)?);
    }
    if [&file, &embedding].iter().all(|path| path.as_deref() == Some(Path::new("-"))) {
        return Err(Failure::new(Exit::Usage, "--file and --delta cannot both read standard input"));
    }
    let data = match (value, file) {
        (Some(value), _) => value.into_bytes(),
        (None, Some(file)) => read_value(&file)?,
        (None, None) => return Err(Failure::new(Exit::Usage, "a value, --file or --vector is required")),
    };
    let vector = embedding.as_deref().map(vector_input::delta).transpose()?;
    validate(Operation::Put { key: key.clone(), data: data.clone() }, vector.as_ref())?;
    let dir = || match &vector {
        Some(vector) => chain_dir::open_or_create_for(config, vector.dim(), vector.nnz()),
        None => chain_dir::open_or_create(config, None),
    };
    source::write(config, dir, |ledger| {
        let Some(vector) = &vector else { return Ok(ledger.put(&key, data)?) };
        source::warn_of_delta(config, ledger, vector.dim(), vector.nnz());
        let mut batch = WriteBatch::new(vec![WriteOperation::Put { key, value: Data::of(&data) }]);
        batch.embedding = Some(Vector::Dense(vector.to_dense()));
        Ok(ledger.commit(batch, None)?)
    })
}

fn put_vector(config: &Config, key: &str, vector: &SparseVec) -> Result<(), Failure> {
    let stored = DeltaVector::for_storage(vector)?;
    let dir = || {
        validate(Operation::Embed { key: key.to_owned(), vector: stored }, None)?;
        chain_dir::open_or_create_for(config, vector.dim(), vector.nnz())
    };
    source::write(config, dir, |ledger| Ok(ledger.put_vector(key, &vector.to_dense())?))
}

/// Arguments of `delete`.
#[derive(Debug, Default, Args)]
#[non_exhaustive]
pub struct DeleteArgs {
    /// The key.
    pub key: String,
}

pub(super) fn delete(config: &Config, args: DeleteArgs) -> Result<(), Failure> {
    let DeleteArgs { key } = args;
    let value_key = format!("{IMPORT_VALUE_PREFIX}{key}");
    // Only the hint reads, so that may be stale, and a read that fails does not fail the command.
    let ledger = source::open_with(config, Freshness { stale: true }, || {
        validate(Operation::Delete { key: key.clone() }, None)?;
        chain_dir::open(config)
    })?;
    let deleted = ledger.delete(&key).map_err(Failure::from);
    let answered = deleted.and_then(|receipt| Ok(output::answer(config.output, &receipt)?));
    let has_value = answered.is_ok() && ledger.get(&value_key).is_ok_and(|value| value.is_some());
    answered.and(ledger.close().map_err(Failure::from))?;
    if has_value {
        notice::info(
            &config.local(),
            format_args!("{value_key:?} stays; delete it too if `import` stored the row's value there"),
        );
    }
    Ok(())
}

/// Arguments of `cas`.
#[derive(Debug, Default, Args)]
#[non_exhaustive]
pub struct CasArgs {
    /// The key.
    pub key: String,
    /// The required current value [default: the key must not exist].
    #[arg(long, value_name = "VALUE")]
    pub expected: Option<String>,
    /// The value to write.
    pub new: String,
}

pub(super) fn cas(config: &Config, args: CasArgs) -> Result<(), Failure> {
    let CasArgs { key, expected, new } = args;
    let (expected, new) = (expected.map(String::into_bytes), new.into_bytes());
    let dir = || {
        validate(
            Operation::CompareAndSwap { key: key.clone(), expected: expected.clone(), new: new.clone() },
            None,
        )?;
        // Where there is no chain there is no value: only a swap that expects none can succeed.
        if expected.is_none() { chain_dir::open_or_create(config, None) } else { chain_dir::open(config) }
    };
    source::write(config, dir, |ledger| Ok(ledger.cas(&key, expected.as_deref(), &new)?))
}

/// Validates one operation before the chain is opened, so that a refused write does not create a chain.
fn validate(operation: Operation, vector: Option<&SparseVec>) -> Result<Changeset, Failure> {
    let delta = vector.map(DeltaVector::from_sparse).transpose()?;
    Ok(Changeset::new(None, BTreeSet::new(), vec![operation], delta).map_err(ChainError::from)?)
}

/// A value from a file, or from standard input where the file is `-`. No more is read than a value may have.
fn read_value(path: &Path) -> Result<Vec<u8>, Failure> {
    let failed =
        |error: &dyn fmt::Display| Failure::new(Exit::Failed, format!("{}: {error}", path.display()));
    let value = read_up_to(path, MAX_VALUE_BYTES as u64 + 1).map_err(|error| failed(&error))?;
    match value.len() {
        0..=MAX_VALUE_BYTES => Ok(value),
        _ => Err(failed(&format!("too long: a value has at most {MAX_VALUE_BYTES} bytes"))),
    }
}
