//! Which vectors of the history a codebook is trained on or compared with.

use std::borrow::Cow;
use std::fmt;

use tensor_kernels::DeltaVector;

use super::Error;
use crate::chain::TensorChain;
use crate::error::ChainError;
use crate::ledger::{past, read_limits};
use crate::model::block::Block;
use crate::model::changeset::Changeset;
use crate::model::operation::Operation;
use crate::primitives::encoding::Decode;
use crate::primitives::ids::Height;
use crate::storage::error::MissingHistory;
use crate::storage::log::base::BaseRow;

/// The default kind is chosen from this many of the latest vectors.
const KIND_SAMPLE: usize = 1_000;
/// Vectors of the horizon that are in memory together.
const VECTORS_AT_ONCE: usize = 256;
/// Keys that configure the chain. A block that writes only these says nothing about the data.
const SETTINGS_PREFIXES: [&str; 2] = ["_codebook:", "_contract:"];

/// A kind of vector in the history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum VectorKind {
    /// Each vector of the chain's dimension that was written to a key.
    Keys,
    /// Each delta that was supplied with a transaction.
    Deltas,
    /// The sum of each block's deltas, including those that the encoder computed.
    Blocks,
}

impl fmt::Display for VectorKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Keys => "keys",
            Self::Deltas => "deltas",
            Self::Blocks => "blocks",
        })
    }
}

/// A selection of vectors from the history. The default is the whole chain.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Scope {
    /// The first block; genesis by default.
    pub from: Option<Height>,
    /// The last block; the tip by default.
    pub to: Option<Height>,
    /// Only keys with this prefix, or the transactions or blocks that write one.
    pub prefix: String,
    /// By default, keys or deltas, whichever are more common among the range's last 1,000 vectors (keys on a tie), and
    /// blocks if it has neither.
    pub kind: Option<VectorKind>,
}

impl Scope {
    /// The blocks `from..=to`; a missing bound is that end of the chain.
    #[must_use]
    pub fn heights(from: Option<u64>, to: Option<u64>) -> Self {
        Self { from: from.map(Height), to: to.map(Height), ..Self::default() }
    }

    /// Sets [`prefix`](Self#structfield.prefix).
    #[must_use]
    pub fn prefix(self, prefix: impl Into<String>) -> Self {
        Self { prefix: prefix.into(), ..self }
    }

    /// Sets [`kind`](Self#structfield.kind).
    #[must_use]
    pub fn kind(self, kind: impl Into<Option<VectorKind>>) -> Self {
        Self { kind: kind.into(), ..self }
    }
}

/// What was read for a [`Scope`], with its defaults filled in.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Scanned {
    /// The first block.
    pub from: Height,
    /// The last block.
    pub to: Height,
    /// The key prefix; empty for all keys.
    pub prefix: String,
    /// The kind of vector.
    pub kind: VectorKind,
}

impl TensorChain {
    pub(super) fn resolve(&self, scope: &Scope) -> Result<Scanned, Error> {
        let tip = self.ledger()?.tip().height;
        let (from, to) = (
            scope.from.filter(|from| *from > Height::GENESIS).unwrap_or_else(|| self.horizon()),
            scope.to.unwrap_or(tip),
        );
        if from.max(to) > tip {
            return Err(Error::AboveTip { at: from.max(to), tip });
        }
        if to < self.horizon() {
            return Err(Error::Invalid(MissingHistory::Pruned { horizon: self.horizon() }.to_string()));
        }
        if from > to {
            return Err(Error::Invalid(format!("the first height, {from}, is greater than the last, {to}")));
        }
        let kind = match scope.kind {
            Some(kind) => kind,
            None => self.common_kind(from, to, scope)?,
        };
        Ok(Scanned { from, to, prefix: scope.prefix.clone(), kind })
    }

    /// Calls `visit` with the non-zero vectors of each block that has any, in log order.
    pub(super) fn scan(
        &self,
        scanned: &Scanned,
        mut visit: impl FnMut(Height, &[&DeltaVector]) -> Result<(), Error>,
    ) -> Result<(), Error> {
        for block in self.blocks_between(scanned.from, scanned.to) {
            let block = block?;
            let vectors = vectors(&block, scanned.kind, &scanned.prefix);
            if !vectors.is_empty() {
                visit(block.header.height, &vectors.iter().map(AsRef::as_ref).collect::<Vec<_>>())?;
            }
        }
        Ok(())
    }

    /// Like [`scan`](Self::scan), and first the vectors that the keys of a pruned chain still held at its horizon.
    pub(super) fn scan_with_live(
        &self,
        scope: &Scope,
        scanned: &Scanned,
        mut visit: impl FnMut(&[&DeltaVector]) -> Result<(), Error>,
    ) -> Result<(), Error> {
        if scanned.kind == VectorKind::Keys {
            self.scan_horizon(scope, scanned.from, usize::MAX, &mut visit)?;
        }
        self.scan(scanned, |_, vectors| visit(vectors))
    }

    /// Calls `visit` with up to `limit` non-zero vectors that were written below the horizon and are live there, if the
    /// scope starts at genesis.
    fn scan_horizon(
        &self,
        scope: &Scope,
        horizon: Height,
        mut limit: usize,
        mut visit: impl FnMut(&[&DeltaVector]) -> Result<(), Error>,
    ) -> Result<(), Error> {
        if limit == 0 || horizon == Height::GENESIS || scope.from > Some(Height::GENESIS) {
            return Ok(());
        }
        let (ledger, store) = (self.ledger()?, self.store());
        let _base_stays = ledger.lock_base();
        store.require(horizon).map_err(ChainError::from)?;
        let vector = |row: BaseRow| {
            let vector = DeltaVector::from_bytes(&row.value.filter(|_| row.is_vector)?).ok()?;
            (vector.dim() == ledger.embedding_dim() && !vector.is_zero()).then_some(vector)
        };
        for page in past::last_writes(store, horizon) {
            let mut writes = page?.writes;
            writes.retain(|(key, place)| place.height < horizon && is_data(key, &scope.prefix));
            let mut vectors =
                past::rows(store, writes)?.filter_map(|row| row.map(vector).transpose()).peekable();
            while vectors.peek().is_some() {
                read_limits::check()?;
                let some =
                    vectors.by_ref().take(limit.min(VECTORS_AT_ONCE)).collect::<Result<Vec<_>, _>>()?;
                visit(&some.iter().collect::<Vec<_>>())?;
                limit -= some.len();
                if limit == 0 {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    pub(super) fn blocks_between(
        &self,
        from: Height,
        to: Height,
    ) -> impl DoubleEndedIterator<Item = Result<Block, ChainError>> {
        (from.0..=to.0).map(Height).map(|at| self.get_block(at)?.ok_or(ChainError::BlockNotFound(at)))
    }

    fn common_kind(&self, from: Height, to: Height, scope: &Scope) -> Result<VectorKind, Error> {
        let (mut keys, mut deltas, prefix) = (0, 0, &scope.prefix);
        for block in self.blocks_between(from, to).rev() {
            let block = block?;
            keys += vectors(&block, VectorKind::Keys, prefix).len();
            deltas += vectors(&block, VectorKind::Deltas, prefix).len();
            if keys + deltas >= KIND_SAMPLE {
                break;
            }
        }
        self.scan_horizon(scope, from, KIND_SAMPLE.saturating_sub(keys + deltas), |vectors| {
            keys += vectors.len();
            Ok(())
        })?;
        Ok(match (keys, deltas) {
            (0, 0) => VectorKind::Blocks,
            _ if keys >= deltas => VectorKind::Keys,
            _ => VectorKind::Deltas,
        })
    }
}

/// The key and vector of an operation that stores a vector of dimension `dim`.
pub(super) fn stored_vector(operation: &Operation, dim: u32) -> Option<(&str, &DeltaVector)> {
    match operation {
        Operation::Embed { key, vector } if vector.dim() == dim => Some((key, vector)),
        _ => None,
    }
}

fn is_data(key: &str, prefix: &str) -> bool {
    key.starts_with(prefix) && !SETTINGS_PREFIXES.iter().any(|settings| key.starts_with(settings))
}

fn vectors<'b>(block: &'b Block, kind: VectorKind, prefix: &str) -> Vec<Cow<'b, DeltaVector>> {
    let is_selected = |operation: &Operation| is_data(operation.key(), prefix);
    let mut vectors: Vec<_> = match kind {
        VectorKind::Keys => {
            let selected = block.transactions().filter(|operation| is_selected(operation));
            let stored = selected.filter_map(|operation| stored_vector(operation, block.header.delta.dim()));
            stored.map(|(_, vector)| Cow::Borrowed(vector)).collect()
        }
        VectorKind::Deltas => {
            let selected = block.changesets.iter().filter(|set| set.transactions().iter().any(is_selected));
            selected.filter_map(Changeset::supplied_delta).map(Cow::Borrowed).collect()
        }
        // A sum beyond the range of deltas is skipped; its header has no code either.
        VectorKind::Blocks if block.transactions().any(is_selected) => {
            let sum = block.header.delta.to_sparse().and_then(|sum| DeltaVector::from_sparse(&sum));
            sum.into_iter().map(Cow::Owned).collect()
        }
        VectorKind::Blocks => Vec::new(),
    };
    vectors.retain(|vector| !vector.is_zero());
    vectors
}
