//! Verification: checks each block against its predecessor and, optionally, against a replay from genesis or the base.
//!
//! It reads only the log, writes nothing, and does not trust the index.

pub mod files;
pub(crate) mod report;
mod verifier;

use std::ops::ControlFlow;
use std::path::Path;

use tensor_kernels::Kernels;

use crate::apply::head::Rules;
use crate::chain::TensorChain;
use crate::error::ChainError;
use crate::ledger::read_limits;
use crate::model::block::{Block, BlockHeader};
use crate::model::genesis::ChainParams;
use crate::primitives::encoding::Decode;
use crate::primitives::ids::Height;
use crate::primitives::kernels::shared_kernels;
use crate::storage::error::StoreError;
use crate::storage::log::{Damage, LogError, LogReader};
use crate::storage::tables::blocks;
use crate::verify::report::{VerifyDepth, VerifyReport};
use crate::verify::verifier::Verifier;

impl TensorChain {
    /// Verifies the links, hashes, transaction roots, timestamps and signatures of all blocks.
    ///
    /// # Errors
    /// A block is invalid (the first one is reported, with the reason), or the log is corrupt or cannot be read.
    pub fn verify(&self) -> Result<VerifyReport, ChainError> {
        self.verify_to(VerifyDepth::Links)
    }

    /// Like [`verify`](Self::verify), and also replays every block on an empty in-memory state. Every changeset must be
    /// accepted, and every state root, delta sum and code must match its header.
    ///
    /// # Errors
    /// Same as [`verify`](Self::verify).
    pub fn verify_full(&self) -> Result<VerifyReport, ChainError> {
        self.verify_to(VerifyDepth::Full)
    }

    fn verify_to(&self, depth: VerifyDepth) -> Result<VerifyReport, ChainError> {
        let ledger = self.ledger()?;
        let _base_stays = ledger.lock_base();
        let tip = ledger.tip();
        let mut verifier = Verifier::new(ledger.rules().clone(), depth, self.store().state()?.blocks)?;
        let blocks = self.store().blocks().take_while(|block| !is_above(block, tip.height));
        verifier.take(blocks.take_while(|_| read_limits::check().is_ok()))?;
        read_limits::check()?;
        let report = verifier.finish(None)?;
        match report.tip_hash == tip.hash {
            true => Ok(report),
            false => Err(StoreError::OtherTip { expected: tip.hash, actual: report.tip_hash }.into()),
        }
    }
}

/// Blocks written after verification began are left out.
fn is_above(block: &Result<(u64, Block), StoreError>, tip: Height) -> bool {
    block.as_ref().is_ok_and(|(_, block)| block.header.height > tip)
}

/// Verifies the chain in a data directory, read-only and without taking the lock.
///
/// # Errors
/// The log changed since the chain was closed. Otherwise the same as [`TensorChain::verify`].
pub fn verify_dir(dir: impl AsRef<Path>, depth: VerifyDepth) -> Result<VerifyReport, ChainError> {
    verify_dir_with(dir, depth, shared_kernels()?)
}

/// Like [`verify_dir`], with the given kernels. The result does not depend on the kernels.
///
/// # Errors
/// Same as [`verify_dir`].
pub fn verify_dir_with(
    dir: impl AsRef<Path>,
    depth: VerifyDepth,
    kernels: Kernels,
) -> Result<VerifyReport, ChainError> {
    let (log, params) = open_log(dir.as_ref())?;
    verify_log(&log, Rules::new(params, kernels), depth, &mut |_| ())
}

/// Opens the log of a data directory read-only.
pub(crate) fn open_log(dir: &Path) -> Result<(LogReader, ChainParams), ChainError> {
    with_params(LogReader::open_read_only(dir))
}

/// A log that has just been opened, and its parameters.
pub(crate) fn with_params(log: Result<LogReader, LogError>) -> Result<(LogReader, ChainParams), ChainError> {
    let log = log.map_err(StoreError::from)?;
    let params = ChainParams::from_bytes(log.params()).map_err(StoreError::Params)?;
    Ok((log, params))
}

/// Verifies a log. `visit` sees each header in order before it is verified, so its findings hold only on success.
pub(crate) fn verify_log(
    log: &LogReader,
    rules: Rules,
    depth: VerifyDepth,
    visit: &mut dyn FnMut(&BlockHeader),
) -> Result<VerifyReport, ChainError> {
    let mut verifier = Verifier::new(rules, depth, log)?;
    let mut frames = log.frames();
    let mut last_offset = log.start();
    verifier.take((&mut frames).map(|frame| {
        let frame = frame?;
        last_offset = frame.offset;
        let block = blocks::decode(&frame)?;
        visit(&block.header);
        Ok((frame.offset, block))
    }))?;
    let report = verifier.finish(frames.tail())?;
    match log.marker() {
        Some(marker) if marker.tip_hash != report.tip_hash => {
            let (file, height) = (log.path().to_owned(), Some(report.height));
            let corrupt = LogError::Corrupt { file, offset: last_offset, height, reason: Damage::Tip };
            Err(StoreError::from(corrupt).into())
        }
        _ => Ok(report),
    }
}

/// Visits the blocks in a data directory in order until `visit` breaks, read-only and without taking the lock. A torn
/// tail is skipped.
///
/// # Errors
/// The log is missing or corrupt. The blocks before the corruption have been visited.
pub fn dump_dir(
    dir: impl AsRef<Path>,
    mut visit: impl FnMut(Block) -> ControlFlow<()>,
) -> Result<(), ChainError> {
    let log = LogReader::open_read_only(dir).map_err(StoreError::from)?;
    for frame in log.frames() {
        if visit(blocks::decode(&frame.map_err(StoreError::from)?)?).is_break() {
            break;
        }
    }
    Ok(())
}
