//! The bases of a cluster's node: signing one, pruning to one, and sending one to a follower.

use std::fs;
use std::io::{self, Read};
use std::path::Path;
use std::sync::Arc;

use crate::chain::retention::Pruning;
use crate::error::ChainError;
use crate::ledger::base;
use crate::primitives::encoding::{Decode, Encode};
use crate::primitives::hash::{Hash, sha256};
use crate::primitives::ids::Height;
use crate::replicated::chain::ReplicatedChain;
use crate::replicated::horizon::Horizon;
use crate::storage::error::StoreError;
use crate::storage::log::{Base, HeldLog, LogError, PackedStart, SignedDigest};
use crate::storage::tables::blocks;

/// An open base, to be sent to another node.
#[derive(Debug, Clone)]
#[doc(hidden)]
pub struct SharedBase(Arc<Base>);

impl SharedBase {
    /// Its height, and the horizon that it was made under.
    #[must_use]
    pub fn heights(&self) -> (Height, Height) {
        (self.0.height(), self.0.horizon)
    }

    /// The offset of the log at which the blocks after it start.
    #[must_use]
    pub fn log_end(&self) -> u64 {
        self.0.block.end
    }

    /// What tells its bytes from those of any other, signatures included.
    #[must_use]
    pub fn id(&self) -> Hash {
        sha256(&[&self.0.signed.to_bytes()])
    }

    /// At most `len` of its bytes from a position on.
    ///
    /// # Errors
    /// It is known to be damaged, or cannot be read.
    pub fn read(&self, position: u64, len: usize) -> io::Result<Vec<u8>> {
        if self.0.is_damaged() {
            return Err(io::Error::other(self.0.corrupt()));
        }
        let mut bytes = Vec::with_capacity(len);
        self.0.reader(position).take(len as u64).read_to_end(&mut bytes).map(|_| bytes)
    }
}

#[doc(hidden)]
impl ReplicatedChain {
    /// The base that this node's log starts from.
    #[must_use]
    pub fn base(&self) -> Option<SharedBase> {
        self.chain().store().base().map(SharedBase)
    }

    /// Says what pruning to a height would do, and gives its horizon with this node's signature unless that is no higher.
    ///
    /// # Errors
    /// This node does not have that height, or cannot read it.
    pub fn plan_horizon(&self, height: Height) -> Result<(Pruning, Option<Horizon>), ChainError> {
        let _base_stays = self.chain().ledger()?.lock_base();
        let ((pruning, base), identity) = (self.chain().plan(height)?, self.chain().store().identity()?);
        let horizon = base.map(|base| Horizon {
            height,
            base_bytes: base.len,
            signed: SignedDigest::sign(base.digest, identity),
        });
        Ok((pruning, horizon))
    }

    /// Computes the base of a height under a horizon, and signs its digest.
    ///
    /// # Errors
    /// This node does not have the history for that, or cannot read it.
    pub fn sign_base(&self, height: Height, horizon: Height) -> Result<SignedDigest, ChainError> {
        let store = self.chain().store();
        let _base_stays = self.hold_base(height, horizon)?;
        Ok(SignedDigest::sign(base::write(store, height, horizon, io::sink())?.0.digest, store.identity()?))
    }

    /// Writes that base into a file. `cosign` adds the signatures of other nodes to this one's.
    ///
    /// # Errors
    /// As [`sign_base`](Self::sign_base), or `cosign` or the file fails.
    pub fn write_base(
        &self,
        (height, horizon): (Height, Height),
        path: &Path,
        cosign: impl FnOnce(SignedDigest) -> io::Result<SignedDigest>,
    ) -> Result<SharedBase, ChainError> {
        let (ledger, identity) = (self.chain().ledger()?, self.chain().store().identity()?);
        let _base_stays = self.hold_base(height, horizon)?;
        let sign = |digest| {
            Ok(cosign(SignedDigest::sign(digest, identity)).map_err(|error| LogError::io(path, error))?)
        };
        ledger.write_base((height, horizon), path, |base| sign(base.digest)).map(SharedBase)
    }

    fn hold_base(&self, height: Height, horizon: Height) -> Result<impl Sized + '_, ChainError> {
        let ledger = self.chain().ledger()?;
        let held = ledger.lock_base();
        if height > ledger.tip().height || horizon > height {
            return Err(ChainError::BlockNotFound(height.max(horizon)));
        }
        // The keys that were deleted above that horizon must all be known.
        let known_from = ledger.store().base().map_or(Height::GENESIS, |base| base.horizon);
        ledger.store().require(if horizon < known_from { horizon } else { height })?;
        Ok(held)
    }

    /// Whether the files hold something below the horizon.
    ///
    /// # Errors
    /// The index cannot be read.
    pub fn needs_pruning(&self) -> Result<bool, ChainError> {
        let Some((ledger, (_, horizon))) = self.chain().ledger().ok().zip(self.horizon()) else {
            return Ok(false);
        };
        Ok(self.chain().is_short_of(horizon.height) || !ledger.is_cleared()?)
    }

    /// Removes it. A snapshot must cover its entry: the log is not replayed from
    /// earlier any more.
    ///
    /// # Errors
    /// The disk has no room for the base, this node's differs from the signed one, or an I/O error occurs.
    pub fn prune_files(&self, horizon: &Horizon) -> Result<(), ChainError> {
        let _one_at_a_time = self.chain().ledger()?.lock_base();
        if self.chain().is_short_of(horizon.height) {
            self.chain().replace_history(horizon.height, horizon.base_bytes, &horizon.signed)?;
        }
        self.chain().clear_history()
    }

    /// The start of the log up to `log_len` as a snapshot file has it, for someone who holds `held`.
    ///
    /// # Errors
    /// This node lacks part of its history, or has pruned beyond `log_len`.
    pub fn pack(&self, held: HeldLog, log_len: u64) -> Result<PackedStart, ChainError> {
        let store = self.chain().store();
        store.start_at(Height::GENESIS)?;
        let (log, base) = (store.log().ok_or(StoreError::NoLog)?, store.base());
        if base.as_ref().is_some_and(|base| base.block.end > log_len) {
            return Err(ChainError::refusal("snapshot".as_ref(), "the chain was pruned meanwhile; retry"));
        }
        Ok(PackedStart::new(log.params(), base.as_ref(), held, log_len))
    }

    /// Checks a base that has been received whole into a file, and gives it its name in the same directory.
    ///
    /// # Errors
    /// It is damaged, or of another chain.
    pub fn accept_base(&self, file: &Path) -> Result<(), ChainError> {
        let base = Arc::new(Base::open(file)?);
        self.check_base(&base)?;
        let (dir, failed) = (file.parent().unwrap_or(file), |error| LogError::io(file, error));
        let path = Base::path_in(dir, base.height());
        fs::File::open(file)
            .and_then(|file| file.sync_all())
            .and_then(|()| fs::rename(file, &path))
            .map_err(failed)?;
        Ok(Base::remove_in(dir, |height| height == base.height())?)
    }

    /// Checks a base, and that it agrees with the blocks that are here.
    pub(in crate::replicated) fn check_base(&self, base: &Arc<Base>) -> Result<(), ChainError> {
        base::check(base)?;
        let height = self.chain().height().min(base.height());
        match !self.has_begun() || base.hash(height)? == self.chain().store().hash(height)? {
            true => Ok(()),
            false => Err(StoreError::OtherBlock { height }.into()),
        }
    }

    /// Jumps ahead to a checked base, unless the log has its block.
    pub(in crate::replicated) fn install_base(&self, base: &Base) -> Result<(), ChainError> {
        if !self.has_begun() {
            let params = Decode::from_bytes(&base.params).map_err(StoreError::Params)?;
            self.begin(&params, &blocks::decode(&base.genesis_frame())?.stamp())?;
        }
        let ledger = self.chain().ledger()?;
        let _one_at_a_time = ledger.lock_base();
        if ledger.tip().height < base.height() {
            self.note_fetched()?;
            ledger.install_base(base)?;
            tracing::info!(height = base.height().0, "started from a base");
        }
        Ok(())
    }
}
