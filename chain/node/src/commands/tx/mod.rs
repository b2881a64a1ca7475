//! `tx`: several operations in one atomic transaction.
//!
//! Conditions are checked here, at the transaction's begin height. Their keys are in its read set, so the chain rejects
//! the commit if one of them was written after the check.

mod script;

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read};
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};

use clap::Args;
use tensor_chain::{ChainError, Changeset, ConflictCause, Height};
use tensor_client::blocking::Node;
use tensor_client::wire::{Batch, Operation, Problem};
use tensor_client::{ClientError, Consistency};

use self::script::{Condition, Script};
use super::json_input::{check_dim, decode_text};
use super::source;
use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::{answers, chain_dir, output};

/// The longest input. A block holds 1 MiB, and JSON escapes can take six times as much.
const MAX_INPUT_BYTES: u64 = 8 << 20;
/// How often conditions are checked if other clients keep writing the same keys.
const MAX_ATTEMPTS: usize = 32;

/// The end of `tx --help`.
pub(crate) const HELP: &str = "Writes, applied in order:
  put KEY VALUE            write a value
  create KEY VALUE         write a value; the key must not exist
  update KEY VALUE         write a value; the key must exist
  cas KEY EXPECTED NEW     write NEW; the value must be EXPECTED
  delete KEY               delete a key

Conditions, checked before the first write:
  expect KEY VALUE         the key has this value
  exists KEY               the key has a value
  absent KEY               the key has no value
  read KEY                 the key was not written after --begin-height

Examples:
  tensorchain tx cas alice 100 70 cas bob 20 50
  tensorchain tx expect leader node1 put config v2 delete draft
  printf 'put greeting \"hello world\"\\ndelete draft\\n' | tensorchain tx --file -";

/// Arguments of `tx`.
#[derive(Debug, Args)]
#[non_exhaustive]
pub struct TxArgs {
    /// The writes and conditions, one after another.
    #[arg(value_name = "STEP", required_unless_present = "file", allow_negative_numbers = true)]
    pub steps: Vec<String>,
    /// Read the transaction from this file; - means standard input. One step per line, with JSON strings for text that
    /// has spaces; or the JSON body of POST /v1/batch.
    #[arg(long, value_name = "FILE", conflicts_with = "steps")]
    pub file: Option<PathBuf>,
    /// Fail if any key of the transaction was written after this block, such as the height that `get --output json`
    /// printed.
    #[arg(long, value_name = "HEIGHT")]
    pub begin_height: Option<u64>,
}

pub(super) fn run(config: &Config, args: TxArgs) -> Result<(), Failure> {
    let script = parse(args)?;
    // Validated first, so that a refused transaction does not create a chain.
    changeset(script.batch.clone())?;
    match source::cluster(config)? {
        Some(node) => on_cluster(config, &node, script),
        None => on_dir(config, script),
    }
}

fn parse(args: TxArgs) -> Result<Script, Failure> {
    let usage = |message: &str| Failure::new(Exit::Usage, message);
    let mut script = match &args.file {
        None => Script::from_words(args.steps).map_err(|error| usage(&error))?,
        Some(file) => read(file)
            .map_err(|error| error.to_string())
            .and_then(|text| Script::from_text(&text))
            .map_err(|error| Failure::new(Exit::Failed, format!("{}: {error}", file.display())))?,
    };
    let batch = &mut script.batch;
    if batch.begin_height.is_some() && args.begin_height.is_some() {
        return Err(usage("the file has a begin_height, so --begin-height cannot be used"));
    }
    batch.begin_height = batch.begin_height.or(args.begin_height);
    if batch.ops.is_empty() {
        return Err(usage("a transaction needs at least one write"));
    }
    if script.needs_begin_height && batch.begin_height.is_none() {
        return Err(usage("reads need --begin-height: the height at which the keys were read"));
    }
    if let Some(embedding) = &batch.embedding {
        check_dim(embedding.len())
            .map_err(|error| Failure::new(Exit::Failed, format!("embedding: {error}")))?;
    }
    Ok(script)
}

fn read(file: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    let len = match file == Path::new("-") {
        true => io::stdin().lock().take(MAX_INPUT_BYTES + 1).read_to_end(&mut bytes)?,
        false => File::open(file)?.take(MAX_INPUT_BYTES + 1).read_to_end(&mut bytes)?,
    };
    if len as u64 > MAX_INPUT_BYTES {
        return Err(io::Error::other(format!("too long: at most {MAX_INPUT_BYTES} bytes are read")));
    }
    decode_text(bytes)
}

fn changeset(batch: Batch) -> Result<Changeset, Failure> {
    batch.into_changeset().map_err(|error| Failure::new(Exit::Failed, error))
}

fn on_cluster(config: &Config, node: &Node, script: Script) -> Result<(), Failure> {
    let Script { mut batch, conditions, .. } = script;
    let client = node.client();
    // The user's own begin height cannot be moved, so a conflict with it is final.
    let begins_here = batch.begin_height.is_none() && !conditions.is_empty();
    let mut attempts = 0;
    loop {
        attempts += 1;
        if begins_here {
            batch.begin_height = Some(node.wait(client.begin())?.begin_height());
        }
        for (key, condition) in &conditions {
            let found = node.wait(client.get_with(key, batch.begin_height, Consistency::Linearizable))?;
            check(key, condition, found.value.as_deref())?;
        }
        match node.wait(client.commit(&batch)) {
            // A rejected transaction changed nothing, so it is safe to check again and retry.
            Err(ClientError::Refused(Problem::KeyConflict { .. }))
                if begins_here && attempts < MAX_ATTEMPTS => {}
            Err(error @ ClientError::Refused(Problem::KeyConflict { .. })) => {
                return Err(Failure::new(Exit::Unexpected, error));
            }
            Err(error @ ClientError::Refused(Problem::DeltaConflict { with, .. })) => {
                // The rejection stands even if no node can explain it.
                return Err(match node.wait(client.explain_conflict(&batch, with)) {
                    Ok(conflict) => Failure::new(Failure::from(error).exit(), conflict.message),
                    Err(_) => error.into(),
                });
            }
            committed => return Ok(output::answer(config.output, &committed?)?),
        }
    }
}

fn on_dir(config: &Config, script: Script) -> Result<(), Failure> {
    let chain = if can_be_first(&script) {
        let dim = script.batch.embedding.as_ref().and_then(|vector| u32::try_from(vector.len()).ok());
        chain_dir::open_or_create(config, dim.and_then(NonZeroU32::new))?
    } else {
        chain_dir::open(config)?
    };
    let Script { mut batch, conditions, .. } = script;
    let commit = || -> Result<(), Failure> {
        for (key, condition) in &conditions {
            let height = Height(*batch.begin_height.get_or_insert(chain.height().0));
            check(key, condition, chain.get_at(key, height)?.as_deref())?;
        }
        let changeset = changeset(batch)?;
        let delta = changeset.supplied_delta().cloned();
        let receipt = match chain.commit_changeset(changeset) {
            Err(error @ ChainError::ConflictDetected { cause: ConflictCause::Key { .. }, .. }) => {
                return Err(Failure::new(Exit::Unexpected, error));
            }
            Err(error @ ChainError::ConflictDetected { with, .. }) => {
                return Err(match delta.map(|delta| chain.explain_conflict(&delta, with)) {
                    Some(Ok(Some(explanation))) => Failure::new(Failure::from(error).exit(), explanation),
                    _ => error.into(),
                });
            }
            committed => committed?,
        };
        Ok(output::answer(config.output, &answers::receipt(receipt))?)
    };
    let committed = commit();
    committed.and(chain_dir::close(chain))
}

/// Whether the transaction could succeed on an empty chain and store something. Only then is a missing chain created.
fn can_be_first(script: &Script) -> bool {
    let mut written = BTreeSet::new();
    for operation in &script.batch.ops {
        match operation {
            Operation::Update { key, .. } | Operation::Cas { key, expected: Some(_), .. }
                if !written.contains(key.as_str()) =>
            {
                return false;
            }
            Operation::Delete { .. } => {}
            _ => {
                written.insert(operation.key());
            }
        }
    }
    !written.is_empty()
        && script.batch.begin_height.unwrap_or(0) == 0
        && script.conditions.iter().all(|(_, condition)| *condition == Condition::Absent)
}

fn check(key: &str, condition: &Condition, found: Option<&[u8]>) -> Result<(), Failure> {
    let cause = match (condition, found) {
        (Condition::Equals(_) | Condition::Exists, None) => "has no value".to_owned(),
        (Condition::Absent, Some(_)) => "has a value".to_owned(),
        (Condition::Equals(expected), Some(found)) if expected.as_bytes() != found => {
            format!("does not have the value {expected:?}")
        }
        _ => return Ok(()),
    };
    Err(Failure::new(Exit::Unexpected, format!("condition failed: {key:?} {cause}; nothing was written")))
}
