//! `put`, `delete`, `cas`: one operation, durable before it is acknowledged.

use std::collections::BTreeSet;
use std::fmt;
use std::fs::File;
use std::io::{self, Read};
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};

use clap::Args;
use tensor_chain::{ChainError, Changeset, MAX_VALUE_BYTES, TensorChain, Transaction};
use tensor_client::Consistency;
use tensor_client::text::Data;
use tensor_client::wire::{Batch, Operation, TxCommit};
use tensor_kernels::{DeltaVector, SparseVec};

use super::import::VALUE_PREFIX;
use super::source;
use super::vector_input::{self, read_vector};
use crate::chain_dir;
use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::output;
use crate::{answers, notice};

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
    /// The embedding of this write: a .npy with one vector, a JSON array, or a JSON object with dim, indices and
    /// values. Open transactions are checked against it for conflicts; this put never conflicts itself. By default
    /// the vector is derived from the write and causes no conflicts.
    #[arg(long, value_name = "FILE")]
    pub embedding: Option<PathBuf>,
}

pub(super) fn put(config: &Config, args: PutArgs) -> Result<(), Failure> {
    let PutArgs { key, value, file, vector, embedding } = args;
    if let Some(vector) = vector {
        return put_vector(config, key, &vector_input::argument(&vector)?);
    }
    let data = match (value, file) {
        (Some(value), _) => value.into_bytes(),
        (None, Some(file)) => read_value(&file)?,
        (None, None) => return Err(Failure::new(Exit::Usage, "a value, --file or --vector is required")),
    };
    let vector = embedding.as_deref().map(read_vector).transpose()?;
    // A chain that is made now takes the dimension of the vector that it is to hold.
    let dim = vector.as_ref().and_then(|vector| NonZeroU32::new(vector.dim()));
    let changeset = changeset(Transaction::Put { key: key.clone(), data: data.clone() }, vector.as_ref())?;
    match (source::cluster(config)?, vector) {
        (Some(node), None) => acknowledge(config, &node.wait(node.client().located().put(&key, data))?),
        (Some(node), Some(vector)) => {
            let (ops, embedding) = (vec![Operation::Put { key, value: Data::of(&data) }], vector.to_dense());
            let batch = Batch { begin_height: None, reads: Vec::new(), ops, embedding: Some(embedding) };
            acknowledge(config, &node.wait(node.client().located().commit_batch(&batch.into()))?)
        }
        (None, _) => commit(config, chain_dir::open_or_create(config, dim)?, changeset),
    }
}

fn put_vector(config: &Config, key: String, vector: &SparseVec) -> Result<(), Failure> {
    if let Some(node) = source::cluster(config)? {
        return acknowledge(
            config,
            &node.wait(node.client().located().put_vector(&key, &vector.to_dense()))?,
        );
    }
    let changeset = changeset(Transaction::Embed { key, vector: DeltaVector::from_sparse(vector)? }, None)?;
    let chain = chain_dir::open_or_create(config, NonZeroU32::new(vector.dim()))?;
    answers::check_dimension(&chain, vector)?;
    commit(config, chain, changeset)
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
    let value_key = format!("{VALUE_PREFIX}{key}");
    // Only for the hint, so a read that fails does not fail the command.
    let has_value = match source::cluster(config)? {
        Some(node) => {
            acknowledge(config, &node.wait(node.client().located().delete(&key))?)?;
            let found = node.wait(node.client().get_with(&value_key, None, Consistency::Stale));
            found.is_ok_and(|found| found.value.is_some())
        }
        None => {
            let changeset = changeset(Transaction::Delete { key }, None)?;
            let chain = chain_dir::open(config)?;
            let has_value = chain.get(&value_key).is_ok_and(|value| value.is_some());
            commit(config, chain, changeset).map(|()| has_value)?
        }
    };
    if has_value {
        notice::info(
            config,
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
    let expected = expected.map(String::into_bytes);
    if let Some(node) = source::cluster(config)? {
        let swap = node.client().located().cas(&key, expected.as_deref(), new.as_bytes());
        return acknowledge(config, &node.wait(swap)?);
    }
    let expects_none = expected.is_none();
    let swap = Transaction::CompareAndSwap { key, expected, new: new.into_bytes() };
    let changeset = changeset(swap, None)?;
    // Where there is no chain there is no value: only a swap that expects none can succeed.
    let chain = match expects_none {
        true => chain_dir::open_or_create(config, None)?,
        false => chain_dir::open(config)?,
    };
    commit(config, chain, changeset)
}

/// Validates one operation before the chain is opened, so that a refused write does not create a chain.
fn changeset(operation: Transaction, vector: Option<&SparseVec>) -> Result<Changeset, Failure> {
    let delta = vector.map(DeltaVector::from_sparse).transpose()?;
    Ok(Changeset::new(None, BTreeSet::new(), vec![operation], delta).map_err(ChainError::from)?)
}

/// Commits a changeset, acknowledges it once it is on disk, and closes the chain.
pub(super) fn commit(config: &Config, chain: TensorChain, changeset: Changeset) -> Result<(), Failure> {
    let committed = chain.commit_changeset_detailed(changeset).map_err(Failure::from);
    let answered = committed.and_then(|commit| Ok(output::answer(config.output, &answers::commit(commit))?));
    answered.and(chain_dir::close(chain))
}

fn acknowledge(config: &Config, receipt: &TxCommit) -> Result<(), Failure> {
    Ok(output::answer(config.output, receipt)?)
}

/// A value from a file, or from standard input where the file is `-`. No more is read than a value may have.
fn read_value(path: &Path) -> Result<Vec<u8>, Failure> {
    let failed =
        |error: &dyn fmt::Display| Failure::new(Exit::Failed, format!("{}: {error}", path.display()));
    let most = MAX_VALUE_BYTES as u64 + 1;
    let mut value = Vec::new();
    let read = match path == Path::new("-") {
        true => io::stdin().lock().take(most).read_to_end(&mut value),
        false => File::open(path).and_then(|file| file.take(most).read_to_end(&mut value)),
    };
    match read.map_err(|error| failed(&error))? {
        0..=MAX_VALUE_BYTES => Ok(value),
        _ => Err(failed(&format!("too long: a value has at most {MAX_VALUE_BYTES} bytes"))),
    }
}
