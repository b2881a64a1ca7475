//! What the auditing commands read: trusted keys, checkpoints and proof files.

use std::fmt::Display;
use std::path::{Path, PathBuf};

use clap::Args;
use serde::Deserialize;
use tensor_chain::audit::{AuditError, SignedCheckpoint, TrustedKeys, VerifierKey};
use tensor_client::wire;

use super::json_input::read_text;
use crate::exit::{Exit, Failure};

/// The keys to trust, and how many of them must sign.
#[derive(Debug, Default, Args)]
#[non_exhaustive]
pub struct TrustArgs {
    /// A file of public keys from `tensorchain keys`, or one such key. Repeat to trust more.
    #[arg(long, value_name = "KEYS")]
    pub trust: Vec<PathBuf>,
    /// How many of the trusted keys must have signed a checkpoint [default: a majority].
    #[arg(long, value_name = "N", requires = "trust")]
    pub quorum: Option<usize>,
}

impl TrustArgs {
    /// Reads the keys; `None` if there is no `--trust`.
    pub(super) fn load(&self) -> Result<Option<TrustedKeys>, Failure> {
        if self.trust.is_empty() {
            return Ok(None);
        }
        let files = self.trust.iter().map(|source| read_keys(source)).collect::<Result<Vec<_>, _>>()?;
        let usage = |flag: &str, error: AuditError| Failure::new(Exit::Usage, format!("{flag}: {error}"));
        let trusted = TrustedKeys::new(files.iter().flat_map(TrustedKeys::keys).copied())
            .and_then(|all| {
                files.iter().filter_map(TrustedKeys::layout).try_fold(all, TrustedKeys::with_layout)
            })
            .map_err(|error| usage("--trust", error))?;
        let quorum = self.quorum.unwrap_or(trusted.quorum());
        trusted.with_quorum(quorum).map(Some).map_err(|error| usage("--quorum", error))
    }
}

fn read_keys(source: &Path) -> Result<TrustedKeys, Failure> {
    let text = match source.to_string_lossy().parse::<VerifierKey>() {
        Ok(key) => key.to_string(),
        Err(_) => read_text(source).map_err(|error| in_file(Exit::Failed, source, error))?,
    };
    // As `keys --output json` prints them.
    let text = match serde_json::from_str::<wire::SignerKeys>(&text) {
        Ok(list) => list.key_file().map_err(|error| in_file(Exit::Usage, source, error))?,
        Err(_) => text,
    };
    text.parse::<TrustedKeys>().map_err(|error| in_file(Exit::Usage, source, error))
}

/// A checkpoint or a proof as `--output json` prints it.
#[derive(Deserialize)]
struct Wrapped {
    text: String,
}

/// Reads the text of a checkpoint or a proof. Signatures cover LF line endings, which Windows tools change to CRLF.
pub(super) fn read_document(file: &Path) -> Result<String, Failure> {
    let text = read_text(file).map_err(|error| in_file(Exit::Failed, file, error))?;
    Ok(serde_json::from_str::<Wrapped>(&text).map_or(text, |wrapped| wrapped.text).replace("\r\n", "\n"))
}

/// Reads a checkpoint, alone or at the end of a proof. So the last proof that an auditor accepted serves as the older
/// checkpoint for the next.
pub(super) fn read_checkpoint(file: &Path) -> Result<SignedCheckpoint, Failure> {
    let text = read_document(file)?;
    let in_proof = text.split_once("\n\n").and_then(|(_, rest)| rest.parse::<SignedCheckpoint>().ok());
    in_proof.map_or_else(|| text.parse(), Ok).map_err(|error| in_file(Exit::Mismatch, file, error))
}

pub(super) fn in_file(exit: Exit, file: &Path, error: impl Display) -> Failure {
    Failure::new(exit, format!("{}: {error}", file.display()))
}

impl From<AuditError> for Failure {
    fn from(error: AuditError) -> Self {
        match error {
            AuditError::Chain(error) => error.into(),
            AuditError::NoKey { .. }
            | AuditError::NoWrite { .. }
            | AuditError::OtherKeys { .. }
            | AuditError::DroppedDocument { .. } => Self::new(Exit::Failed, error),
            _ => Self::new(Exit::Mismatch, error),
        }
    }
}
