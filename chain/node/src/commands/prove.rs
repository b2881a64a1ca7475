//! `prove` and `verify-proof`: Merkle proofs that can be checked with a block hash alone.

use std::fmt;
use std::path::PathBuf;

use clap::Args;
use serde::Serialize;
use tensor_chain::encoding::Decode;
use tensor_chain::{BlockHash, KeyProof};
use tensor_client::text::{Data, unhex};
use tensor_client::wire;

use super::json_input::read_text;
use super::source::Source;
use crate::answers;
use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::output;

/// Arguments of `prove`.
#[derive(Debug, Default, Args)]
#[non_exhaustive]
pub struct ProveArgs {
    /// The key.
    pub key: String,
}

pub(super) fn prove(config: &Config, args: ProveArgs) -> Result<(), Failure> {
    let ProveArgs { key } = args;
    let source = Source::open(config)?;
    let proof = match &source {
        Source::Dir(chain) => answers::proof(chain, &key)?,
        Source::Cluster(node) => node.wait(node.client().prove(&key))?,
    };
    source.close()?;
    Ok(output::answer(config.output, &proof)?)
}

/// What a proof proves.
#[derive(Serialize)]
struct Proven {
    key: String,
    block_hash: String,
    block_height: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<Data>,
    #[serde(skip_serializing_if = "Option::is_none")]
    written_at: Option<u64>,
}

impl fmt::Display for Proven {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { key, block_hash, block_height, value, written_at } = self;
        writeln!(f, "proven: in block {block_height} {block_hash}")?;
        // In quotes: whoever made the proof chose the key, and it must not say more than the proof does.
        match (value, written_at) {
            (Some(value), Some(height)) => write!(f, "{key:?} = {value}, written in block {height}"),
            _ => write!(f, "{key:?} has no value"),
        }
    }
}

/// Arguments of `verify-proof`.
#[derive(Debug, Default, Args)]
#[non_exhaustive]
pub struct VerifyProofArgs {
    /// The JSON output of `prove`.
    pub file: PathBuf,
    /// The block hash, from a source you trust [default: the hash in the file].
    #[arg(long, value_name = "HEX")]
    pub block_hash: Option<String>,
}

pub(super) fn verify_proof(config: &Config, args: VerifyProofArgs) -> Result<(), Failure> {
    let VerifyProofArgs { file, block_hash } = args;
    let failed = |exit, error: &dyn fmt::Display| Failure::new(exit, format!("{}: {error}", file.display()));
    let text = read_text(&file).map_err(|error| failed(Exit::Failed, &error))?;
    let stated: wire::Proof = serde_json::from_str(&text).map_err(|error| failed(Exit::Mismatch, &error))?;
    let bytes =
        unhex(&stated.proof).ok_or_else(|| failed(Exit::Mismatch, &"the proof is not hexadecimal"))?;
    let proof = KeyProof::from_bytes(&bytes).map_err(|error| failed(Exit::Mismatch, &error))?;
    let hash: BlockHash = match block_hash {
        Some(hash) => {
            hash.parse().map_err(|error| Failure::new(Exit::Usage, format!("--block-hash: {error}")))?
        }
        None => stated.block_hash.parse().map_err(|error| failed(Exit::Mismatch, &error))?,
    };
    let said = proof.verify(&hash, &stated.key).map_err(|error| failed(Exit::Mismatch, &error))?;
    let (written_at, value) = said.map(|(height, value)| (height.0, Data::of(value))).unzip();
    let proven = Proven {
        key: stated.key,
        block_hash: hash.to_string(),
        block_height: proof.header().height.0,
        value,
        written_at,
    };
    Ok(output::answer(config.output, &proven)?)
}
