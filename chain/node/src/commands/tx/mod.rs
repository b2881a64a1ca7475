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
use tensor_chain::verdict::Refusal;
use tensor_chain::{ChainError, Changeset, CommitError, ConflictCause, Height, Rejection};
use tensor_client::blocking::Node;
use tensor_client::wire::{Batch, Operation, Problem, Refused, Tx, Vector, WriteBatch, WriteOperation};
use tensor_client::{ClientError, Consistency};

use self::script::{Condition, Script};
use super::json_input::{check_dim, decode_text};
use super::{shards, source};
use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::{answers, chain_dir, output};

/// The longest input. A block holds 1 MiB, and JSON escapes can take six times as much.
const MAX_INPUT_BYTES: u64 = 8 << 20;
/// How often conditions are checked if other clients keep writing the same keys.
const MAX_ATTEMPTS: usize = 32;
/// The attempt from which an abort is final. Each may have waited for the lock timeout.
const MAX_ABORTS: usize = 3;

/// The end of `tx --help`.
pub(crate) const HELP: &str = "Writes, applied in order:
  put KEY VALUE            write a value
  create KEY VALUE         write a value; the key must not exist
  update KEY VALUE         write a value; the key must exist
  cas KEY EXPECTED NEW     write NEW; the value must be EXPECTED
  add KEY VECTOR           add a JSON vector to the one that the key holds; see `add --help`
  delete KEY               delete a key

Conditions, checked before the first write:
  expect KEY VALUE         the key has this value
  exists KEY               the key has a value
  absent KEY               the key has no value
  read KEY                 the key was not written after --begin-height

`tensorchain tx list` shows the transactions of a sharded cluster that hold or wait for locks.

Examples:
  tensorchain tx cas alice 100 70 cas bob 20 50
  tensorchain tx expect leader node1 put config v2 delete draft
  tensorchain tx add stock '[-2, 0]' add sold '[2, 0]'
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
    /// printed. Additions to the same key can merge instead.
    #[arg(long, value_name = "HEIGHT")]
    pub begin_height: Option<u64>,
    /// Leave out each addition that is identical to one accepted after the begin height.
    #[arg(long)]
    pub deduplicate: bool,
}

impl TxArgs {
    /// Whether the command is `tx list`. No step has that name.
    pub(super) fn is_list(&self) -> bool {
        self.steps == ["list"]
    }
}

pub(super) fn run(config: &Config, args: TxArgs) -> Result<(), Failure> {
    if args.is_list() {
        return shards::list_transactions(config);
    }
    let script = parse(args)?;
    // Validated first, so that a refused transaction does not create a chain.
    let mut batch = script.batch.clone();
    if !script.conditions.is_empty() {
        // Their reads need a begin height, and the real one is known only once the chain is open.
        batch.begin_height.get_or_insert(0);
    }
    let request = changeset(batch)?;
    match source::cluster(config)? {
        Some(node) => on_cluster(config, &node, script, &request),
        None => on_dir(config, script, &request),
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
    if args.deduplicate {
        if batch.begin_height.is_none() {
            return Err(usage(
                "--deduplicate needs --begin-height: only later additions count as duplicates",
            ));
        }
        for operation in &mut batch.ops {
            if let WriteOperation::Add { deduplicate, .. } = operation {
                *deduplicate = true;
            }
        }
    }
    if let Some(Ok(embedding)) = batch.embedding.clone().map(Vector::into_sparse) {
        check_dim(embedding.dim() as usize)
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

fn changeset(batch: WriteBatch) -> Result<Changeset, Failure> {
    batch.into_changeset().map_err(|error| Failure::new(Exit::Failed, error))
}

fn on_cluster(config: &Config, node: &Node, script: Script, request: &Changeset) -> Result<(), Failure> {
    let Script { mut batch, conditions, .. } = script;
    let client = node.client();
    // The user's own begin height cannot be moved, so a conflict with it is final.
    let begins_here = batch.begin_height.is_none() && !conditions.is_empty();
    let mut attempts = 0;
    loop {
        attempts += 1;
        let state = begins_here.then(|| node.wait(client.latest_state())).transpose()?;
        batch.begin_height = state.as_ref().map(|state| state.height).or(batch.begin_height);
        let token = state.as_ref().and_then(|state| state.sharded_token());
        for (key, condition) in &conditions {
            let found = match token {
                Some(token) => node.wait(client.get_at_token(key, token))?,
                None => node.wait(client.get_with(key, batch.begin_height, Consistency::Linearizable))?,
            };
            check(key, condition, found.value.as_deref())?;
        }
        let committed = match token {
            Some(token) => node.wait(client.commit_tx(&at_token(&batch, token))),
            None => node.wait(client.located().commit_batch(&batch)),
        };
        match committed {
            // A rejected transaction changed nothing, so it is safe to check again and retry.
            Err(ClientError::Refused(Problem::KeyConflict { .. }))
                if begins_here && attempts < MAX_ATTEMPTS => {}
            Err(error)
                if matches!(error.refused(), Some(Refused::Aborted { .. })) && attempts < MAX_ABORTS => {}
            Err(error @ ClientError::Refused(Problem::DeltaConflict { with, .. })) => {
                // The rejection stands even if no node can explain it.
                return Err(match explain_conflict(node, request, with) {
                    Some(explanation) => Failure::new(Failure::from(error).exit(), explanation),
                    None => error.into(),
                });
            }
            committed => {
                return Ok(output::answer(config.output, &committed.map_err(Failure::of_transaction)?)?);
            }
        }
    }
}

/// The batch as a transaction that began in the state of `token`.
fn at_token(batch: &WriteBatch, token: &str) -> Tx {
    let WriteBatch { reads, ops, embedding, .. } = batch.clone();
    let mut tx = Tx::new(ops);
    (tx.begin, tx.reads, tx.embedding) = (Some(token.to_owned()), reads, embedding);
    tx
}

/// Why the supplied delta conflicts with the block at `with`.
fn explain_conflict(node: &Node, request: &Changeset, with: u64) -> Option<String> {
    let embedding = Some(request.supplied_delta()?.to_sparse().to_dense());
    // The node compares only the delta and commits nothing, but a batch must have an operation.
    let ops = vec![Operation::Delete { key: request.transactions().first()?.key().to_owned() }];
    let batch = Batch { begin_height: None, reads: Vec::new(), ops, embedding };
    Some(node.wait(node.client().explain_conflict(&batch, with)).ok()?.message)
}

fn on_dir(config: &Config, script: Script, request: &Changeset) -> Result<(), Failure> {
    let chain = if can_be_first(&script) {
        let first_addition = request.additions().next().map(|(_, addition)| addition.delta());
        let vector = request.supplied_delta().or(first_addition);
        chain_dir::open_or_create(config, vector.and_then(|vector| NonZeroU32::new(vector.dim())))?
    } else {
        chain_dir::open(config)?
    };
    let Script { mut batch, conditions, .. } = script;
    let commit = || -> Result<(), Failure> {
        for (key, condition) in &conditions {
            let height = Height(*batch.begin_height.get_or_insert(chain.height().0));
            check(key, condition, chain.get_at(key, height)?.as_deref())?;
        }
        let commit = match chain.commit_changeset_detailed(changeset(batch)?) {
            Err(CommitError::Refused(Refusal::Rejected(
                rejection @ Rejection::Conflict { cause: ConflictCause::Delta { .. }, with },
            ))) => {
                let error = ChainError::from(rejection);
                return Err(
                    match request.supplied_delta().map(|delta| chain.explain_conflict(delta, with)) {
                        Some(Ok(Some(explanation))) => Failure::new(Failure::from(error).exit(), explanation),
                        _ => error.into(),
                    },
                );
            }
            committed => committed?,
        };
        Ok(output::answer(config.output, &answers::commit(commit))?)
    };
    let committed = commit();
    committed.and(chain_dir::close(chain))
}

/// Whether the transaction could succeed on an empty chain and store something. Only then is a missing chain created.
fn can_be_first(script: &Script) -> bool {
    let mut written = BTreeSet::new();
    for operation in &script.batch.ops {
        match operation {
            WriteOperation::Update { key, .. } | WriteOperation::Cas { key, expected: Some(_), .. }
                if !written.contains(key.as_str()) =>
            {
                return false;
            }
            WriteOperation::Delete { .. } => {}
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
