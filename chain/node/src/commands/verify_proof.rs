//! `verify-proof`: checks a proof or a checkpoint offline, and says what the result rests on.

use std::fmt;
use std::path::PathBuf;

use clap::Args;
use serde::Serialize;
use tensor_chain::audit::{BlockProof, ConsistencyProof, SignedCheckpoint, Statement, TreeHead, TrustedKeys};
use tensor_chain::document::Document;
use tensor_chain::encoding::Decode;
use tensor_chain::{BlockHash, BlockHeader, KeyProof, KeyProofError, MAX_EMBED_DIM, Operation};
use tensor_client::text::{Data, unhex};
use tensor_client::wire::DocumentContents;
use tensor_client::wire::{self, OperationName};
use tensor_kernels::DeltaVector;
use tensor_tools::output;

use super::trust::{TrustArgs, in_file, read_checkpoint, read_document};
use crate::config::Config;
use crate::exit::{Exit, Failure};

/// Arguments of `verify-proof`.
#[derive(Debug, Default, Args)]
#[non_exhaustive]
pub struct VerifyProofArgs {
    /// A file from `prove` or `checkpoint`.
    pub file: PathBuf,
    /// The hash of the proof's block, from a source that you trust.
    #[arg(long, value_name = "HEX")]
    pub block_hash: Option<String>,
    /// The older checkpoint, for a proof from `prove --extends`.
    #[arg(long, value_name = "FILE", conflicts_with = "block_hash")]
    pub extends: Option<PathBuf>,
    /// The keys to trust.
    #[command(flatten)]
    pub keys: TrustArgs,
}

/// What a file proves.
#[derive(Serialize)]
struct Proven {
    /// Whether the result rests on a trusted key or hash, and not only on the file itself.
    trusted: bool,
    /// `unsharded` or `shard N of M`, if the trusted keys say so.
    #[serde(skip_serializing_if = "Option::is_none")]
    layout: Option<String>,
    /// Whether the claim is about a key, and nothing shows that this chain is the one that holds it.
    this_chain_only: bool,
    #[serde(flatten)]
    claim: Claim,
    #[serde(skip_serializing_if = "Option::is_none")]
    checkpoint: Option<Checked>,
}

#[derive(Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
enum Claim {
    Value {
        key: String,
        block_hash: String,
        block_height: u64,
        #[serde(flatten)]
        value: Option<Value>,
        #[serde(skip_serializing_if = "Option::is_none")]
        written_at: Option<u64>,
    },
    Write {
        key: String,
        block_hash: String,
        block_height: u64,
        operations: Vec<Written>,
    },
    Extension {
        old_size: u64,
    },
    Checkpoint,
}

#[derive(Serialize)]
struct Written {
    operation: OperationName,
    #[serde(flatten)]
    value: Option<Value>,
}

#[derive(Serialize)]
struct Value {
    value: Data,
    /// The components, if the bytes are those of a vector.
    #[serde(skip_serializing_if = "Option::is_none")]
    vector: Option<Vec<f32>>,
    /// The parts, if the key and the bytes are those of a document.
    #[serde(skip_serializing_if = "Option::is_none")]
    document: Option<Box<DocumentContents>>,
}

impl Value {
    fn of(key: &str, bytes: &[u8], may_be_vector: bool) -> Self {
        let vector = DeltaVector::from_bytes(bytes)
            .ok()
            .filter(|vector| may_be_vector && vector.dim() <= MAX_EMBED_DIM);
        Self {
            value: Data::of(bytes),
            vector: vector.map(|vector| vector.to_sparse().to_dense()),
            document: Document::stored_in(key, bytes)
                .map(|document| Box::new(DocumentContents::of(&document, true))),
        }
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(document) = &self.document {
            return document.fmt(f);
        }
        // Text is in quotes if it could pass for bytes, a vector, another text or more of the statement.
        let is_plain = |text: &str| {
            !text.is_empty()
                && !text.starts_with("0x")
                && text.chars().all(|c| c.is_alphanumeric() || "-_.:/@+".contains(c))
        };
        match (&self.vector, &self.value) {
            (Some(vector), _) => f.write_str(&serde_json::to_string(vector).map_err(|_| fmt::Error)?),
            (None, Data::Text(text)) if !is_plain(text) => write!(f, "{text:?}"),
            (None, value) => value.fmt(f),
        }
    }
}

/// The checkpoint of a proof.
#[derive(Serialize)]
struct Checked {
    origin: String,
    size: u64,
    root: String,
    /// The trusted nodes that signed it.
    signers: Vec<String>,
}

impl fmt::Display for Proven {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verdict = if self.trusted { "proven" } else { "only consistent in itself" };
        // Quote the keys, so that the proof's author cannot forge output by the choice of a key.
        match &self.claim {
            Claim::Value { key, block_hash, block_height, value, written_at } => {
                writeln!(f, "{verdict}: in block {block_height} {block_hash}")?;
                match (value, written_at) {
                    (Some(value), Some(height)) => {
                        writeln!(f, "{key:?} = {value}, written in block {height}")?
                    }
                    _ if self.this_chain_only && self.trusted => writeln!(
                        f,
                        "{key:?} has no value in this chain only: if the chain is a shard, another may hold the \
                         key; to rule that out, --trust a new file from `tensorchain keys`"
                    )?,
                    _ => writeln!(f, "{key:?} has no value")?,
                }
            }
            Claim::Write { key, block_hash, block_height, operations } => {
                writeln!(f, "{verdict}: in block {block_height} {block_hash}")?;
                for Written { operation, value } in operations {
                    match value {
                        Some(value) => writeln!(f, "{operation} {key:?} = {value}")?,
                        None => writeln!(f, "{operation} {key:?}")?,
                    }
                }
            }
            Claim::Extension { old_size } => {
                writeln!(f, "{verdict}: the checkpoint extends the older one of {old_size} blocks")?;
            }
            Claim::Checkpoint => writeln!(f, "{verdict}: a checkpoint")?,
        }
        if let Some(Checked { origin, size, signers, .. }) = &self.checkpoint {
            writeln!(f, "checkpoint of {size} blocks of {origin}")?;
            self.layout
                .iter()
                .try_for_each(|layout| writeln!(f, "the trusted keys say that this chain is {layout}"))?;
            signers.iter().try_for_each(|node| writeln!(f, "signed by trusted node {node}"))?;
        }
        match (self.trusted, &self.checkpoint) {
            (true, _) => Ok(()),
            (false, Some(_)) => {
                write!(f, "anyone can make such a file: check its signatures with --trust KEYS")
            }
            (false, None) => {
                write!(f, "anyone can make such a file: pass --block-hash with a hash that you trust")
            }
        }
    }
}

pub(super) fn run(config: &Config, args: VerifyProofArgs) -> Result<(), Failure> {
    let text = read_document(&args.file)?;
    let trusted = args.keys.load()?;
    let hash = args.block_hash.as_deref().map(str::parse::<BlockHash>).transpose();
    let hash = hash.map_err(|error| Failure::new(Exit::Usage, format!("--block-hash: {error}")))?;
    let old = args.extends.as_deref().map(read_checkpoint).transpose()?;
    let is_extension = text.starts_with(ConsistencyProof::PREFIX);
    if is_extension && old.is_none() {
        return Err(in_file(Exit::Usage, &args.file, "pass the older checkpoint with --extends FILE"));
    }
    let checked = match old {
        Some(old) => check_extension(&text, old.head(), trusted.as_ref()),
        None if text.starts_with(BlockProof::PREFIX) => check_block_proof(&text, hash, trusted.as_ref()),
        None if text.trim_start().starts_with('{') => check_json(&text, hash, trusted.as_ref()),
        None => check_checkpoint(&text, hash, trusted.as_ref()),
    };
    let (claim, checkpoint) = checked.map_err(|error| in_file(Exit::Mismatch, &args.file, error))?;
    let layout = trusted.as_ref().and_then(TrustedKeys::layout).map(|layout| layout.to_string());
    let this_chain_only = layout.is_none() && matches!(claim, Claim::Value { .. } | Claim::Write { .. });
    let proven =
        Proven { trusted: trusted.is_some() || hash.is_some(), layout, this_chain_only, claim, checkpoint };
    Ok(output::answer(config.output, &proven)?)
}

/// Each check fails unless it has used every key or hash that it was given.
type Verdict = Result<(Claim, Option<Checked>), Box<dyn std::error::Error>>;

fn check_json(text: &str, hash: Option<BlockHash>, trusted: Option<&TrustedKeys>) -> Verdict {
    let stated: wire::Proof = serde_json::from_str(text)?;
    if trusted.is_some() {
        // The proposer's signature in the header does not cover the state root.
        return Err(
            "this proof has no signed checkpoint for --trust to check: make it with `prove --signed`".into(),
        );
    }
    let proof = KeyProof::from_bytes(&unhex(&stated.proof).ok_or("the proof is not hexadecimal")?)?;
    let hash = hash.map_or_else(|| stated.block_hash.parse(), Ok)?;
    let value = proof.verify(&hash, &stated.key)?.map(|(height, value)| (height, value.to_vec()));
    Ok((claim(proof.header(), Statement::Value { key: stated.key, value })?, None))
}

fn check_block_proof(text: &str, hash: Option<BlockHash>, trusted: Option<&TrustedKeys>) -> Verdict {
    let proof: BlockProof = text.parse()?;
    let got = proof.header().hash();
    if let Some(expected) = hash.filter(|&expected| expected != got) {
        return Err(KeyProofError::OtherBlock { got, expected }.into());
    }
    let statement = trusted.map_or_else(|| proof.check_hashes(), |trusted| proof.verify(trusted))?;
    let claim = claim(proof.header(), statement)?;
    match (hash, trusted) {
        // A block hash says nothing about the checkpoint above the block.
        (Some(_), None) => Ok((claim, None)),
        _ => under(claim, proof.checkpoint(), trusted),
    }
}

fn check_extension(text: &str, old: &TreeHead, trusted: Option<&TrustedKeys>) -> Verdict {
    let proof: ConsistencyProof = text.parse()?;
    proof.check_hashes(old)?;
    under(Claim::Extension { old_size: old.size }, proof.checkpoint(), trusted)
}

fn check_checkpoint(text: &str, hash: Option<BlockHash>, trusted: Option<&TrustedKeys>) -> Verdict {
    let checkpoint = text.parse::<SignedCheckpoint>().map_err(|error| format!("not a proof; {error}"))?;
    if hash.is_some() {
        return Err("a checkpoint cannot be checked with --block-hash: use --trust".into());
    }
    under(Claim::Checkpoint, &checkpoint, trusted)
}

/// Checks the signatures of a claim's checkpoint, if there are keys to check them with.
fn under(claim: Claim, checkpoint: &SignedCheckpoint, trusted: Option<&TrustedKeys>) -> Verdict {
    let signers = trusted.map(|trusted| checkpoint.verify(trusted)).transpose()?.unwrap_or_default();
    let (head, signers) = (checkpoint.head(), signers.iter().map(ToString::to_string).collect());
    Ok((claim, Some(Checked { origin: head.origin(), size: head.size, root: head.root_base64(), signers })))
}

fn claim(header: &BlockHeader, statement: Statement) -> Result<Claim, &'static str> {
    let (block_hash, block_height) = (header.hash().to_string(), header.height.0);
    match statement {
        Statement::Value { key, value } => {
            // The state root covers a value's bytes but not its kind. Plain text is shown as text.
            let is_text = |bytes| str::from_utf8(bytes).is_ok_and(|text| !text.contains(char::is_control));
            let shown =
                value.as_ref().map(|(height, value)| (height.0, Value::of(&key, value, !is_text(value))));
            let (written_at, value) = shown.unzip();
            Ok(Claim::Value { key, block_hash, block_height, value, written_at })
        }
        Statement::Write { key, operations } => Ok(Claim::Write {
            key,
            block_hash,
            block_height,
            operations: operations.iter().map(written).collect(),
        }),
        _ => Err("this kind of proof cannot be shown"),
    }
}

fn written(transaction: &Operation) -> Written {
    let (operation, _) = OperationName::of(transaction);
    let is_vector = matches!(transaction, Operation::Embed { .. });
    Written {
        operation,
        value: transaction.written().map(|value| Value::of(transaction.key(), &value, is_vector)),
    }
}
