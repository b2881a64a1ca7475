//! `tx`: several operations in one atomic transaction.
//!
//! Conditions are checked here, at the transaction's begin height. Their keys are in its read set, so the chain rejects
//! the commit if one of them was written after the check.

mod script;

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use clap::Args;
use tensor_chain::Changeset;
use tensor_client::wire::{Problem, Receipt, Refused, Vector, WriteOperation};
use tensor_client::{Ledger, State};

use self::script::{Condition, Script};
use super::json_input::{check_dim, decode_text, read_up_to};
use super::{shards, source, vector_input};
use crate::chain_dir;
use crate::config::Config;
use crate::exit::{Exit, Failure};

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
    /// The vector that describes this transaction: JSON, or a JSON or .npy file with one vector. The transaction fails if a
    /// conflicting delta was committed after --begin-height.
    #[arg(long, value_name = "VECTOR")]
    delta: Option<PathBuf>,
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
    let request = batch.into_changeset().map_err(|error| Failure::new(Exit::Failed, error))?;
    let dir = || {
        if !can_be_first(&script) {
            return chain_dir::open(config);
        }
        let first_addition = request.additions().next().map(|(_, addition)| addition.delta());
        match request.supplied_delta().or(first_addition) {
            Some(vector) => chain_dir::open_or_create_for(config, vector.dim(), vector.nnz()),
            None => chain_dir::open_or_create(config, None),
        }
    };
    source::write(config, dir, |ledger| {
        request
            .supplied_delta()
            .inspect(|delta| source::warn_of_delta(config, ledger, delta.dim(), delta.nnz()));
        commit(ledger, &script, &request)
    })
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
    if let Some(delta) = &args.delta {
        if batch.embedding.is_some() {
            return Err(usage("the file has an embedding, so --delta cannot be used"));
        }
        batch.embedding = Some(Vector::Dense(vector_input::delta(delta)?.to_dense()));
    }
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
    let bytes = read_up_to(file, MAX_INPUT_BYTES + 1)?;
    if bytes.len() as u64 > MAX_INPUT_BYTES {
        return Err(io::Error::other(format!("too long: at most {MAX_INPUT_BYTES} bytes are read")));
    }
    decode_text(bytes)
}

fn commit(ledger: &Ledger, script: &Script, request: &Changeset) -> Result<Receipt, Failure> {
    let Script { batch, conditions, .. } = script;
    // The user's own begin height cannot be moved, so a conflict with it is final.
    let begins_here = batch.begin_height.is_none() && !conditions.is_empty();
    let mut attempts = 0;
    loop {
        attempts += 1;
        let state = if begins_here { Some(ledger.begin()?) } else { batch.begin_height.map(State::Height) };
        if let Some(state) = &state {
            for (key, condition) in conditions {
                check(key, condition, ledger.get_at(key, state)?.as_deref())?;
            }
        }
        let error = match ledger.commit(batch.clone(), state.as_ref()) {
            Ok(receipt) => return Ok(receipt),
            Err(error) => error,
        };
        // A rejected transaction changed nothing, so it is safe to check again and retry.
        match (error.problem(), error.refused()) {
            (Some(Problem::KeyConflict { .. }), _) if begins_here && attempts < MAX_ATTEMPTS => {}
            (_, Some(Refused::Aborted { .. })) if attempts < MAX_ABORTS => {}
            _ => {
                // The rejection stands even if nobody can explain it.
                let explanation =
                    request.supplied_delta().and_then(|delta| ledger.explain_conflict(delta, &error));
                let failure = Failure::of_transaction(error);
                return Err(explanation.map(|text| Failure::new(failure.exit(), text)).unwrap_or(failure));
            }
        }
    }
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
