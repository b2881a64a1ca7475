//! The horizon of a cluster. It is replicated state, so no verdict depends on when a node removes its files.

use super::apply::applied_op;
use super::chain::ReplicatedChain;
use super::control::ControlOutcome;
use super::entry::LogPosition;
use super::{sessions, two_phase};
use crate::error::ChainError;
use crate::model::operation::BEGIN_WINDOW;
use crate::primitives::encoding::{Decode, DecodeError, Encode, Reader, Writer};
use crate::primitives::ids::Height;
use crate::storage::error::StoreError;
use crate::storage::index::{Index, IndexOp, Keyspace};
use crate::storage::log::{Base, SignedDigest};

const HORIZON_KEY: &[u8] = b"z";

/// The lowest height that a cluster keeps, and the base that stands for the blocks below.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Horizon {
    /// Its height.
    pub height: Height,
    /// The length of the base without its signatures.
    pub base_bytes: u64,
    /// The base's digest, which covers the hashes of all blocks up to it. A quorum's signatures make them final.
    pub signed: SignedDigest,
}

impl Horizon {
    pub(super) fn load(index: &dyn Index) -> Result<Option<(u64, Self)>, StoreError> {
        index.get(Keyspace::Sessions, HORIZON_KEY)?.map_or(Ok(None), |row| Self::in_row(HORIZON_KEY, &row))
    }

    pub(super) fn of_base(base: &Base) -> Self {
        Self { height: base.height(), base_bytes: base.unsigned_len(), signed: base.signed.clone() }
    }

    /// The horizon and the index of its entry, if this row of the replicated state is theirs.
    pub(super) fn in_row(key: &[u8], row: &[u8]) -> Result<Option<(u64, Self)>, StoreError> {
        if key != HORIZON_KEY {
            return Ok(None);
        }
        let read = |reader: &mut Reader<'_>| Ok((reader.u64()?, Self::decode(reader)?));
        read(&mut Reader::new(row)).map(Some).map_err(StoreError::Session)
    }
}

impl ReplicatedChain {
    /// The horizon and the index of the log entry that set it; `None` if the chain has never been pruned.
    #[must_use]
    pub fn horizon(&self) -> Option<(u64, Horizon)> {
        self.control().horizon.clone()
    }

    pub(super) fn apply_horizon(
        &self,
        position: LogPosition,
        horizon: &Horizon,
    ) -> Result<ControlOutcome, ChainError> {
        let current = self.horizon().map_or(Height::GENESIS, |(_, current)| current.height);
        if horizon.height <= current || horizon.height > self.chain().height() {
            let outcome =
                if horizon.height <= current { ControlOutcome::Done } else { ControlOutcome::Stale };
            return self.advance(position, None).map(|()| outcome);
        }
        // Well below the previous horizon, so that pruning to the tip costs no retry its answer.
        let old = Height(current.0.saturating_sub(BEGIN_WINDOW));
        let mut ops = sessions::prune(self.chain().store().index(), old)?;
        ops.extend(two_phase::erase_values(self.chain().store().index())?);
        ops.push(applied_op(position));
        self.set_horizon(position.index, horizon.clone(), ops)?;
        tracing::info!(horizon = horizon.height.0, "raised the horizon");
        Ok(ControlOutcome::Done)
    }

    pub(super) fn set_horizon(
        &self,
        index: u64,
        horizon: Horizon,
        mut ops: Vec<IndexOp>,
    ) -> Result<(), ChainError> {
        let row = [&index.to_le_bytes()[..], &horizon.to_bytes()].concat();
        ops.push(IndexOp::put(Keyspace::Sessions, HORIZON_KEY.to_vec(), row));
        self.chain().store().write(ops)?;
        self.control().horizon = Some((index, horizon));
        self.enforce_horizon();
        Ok(())
    }

    pub(super) fn enforce_horizon(&self) {
        if let Some((ledger, (_, horizon))) = self.chain().ledger().ok().zip(self.horizon()) {
            ledger.raise_horizon(horizon.height);
        }
    }
}

impl Encode for Horizon {
    fn encode(&self, writer: &mut Writer) {
        self.height.encode(writer);
        writer.varint(self.base_bytes);
        self.signed.encode(writer);
    }
}

impl Decode for Horizon {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            height: Height::decode(reader)?,
            base_bytes: reader.varint()?,
            signed: SignedDigest::decode(reader)?,
        })
    }
}
