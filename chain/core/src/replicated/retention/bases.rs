//! The bases of a cluster's node: signing one, pruning to one, and sending one to a follower.

use std::fs;
use std::io::{self, Read};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use super::incoming_base::IncomingBase;
use crate::chain::retention::Pruning;
use crate::error::ChainError;
use crate::ledger::base::{self, BaseSpec};
use crate::primitives::encoding::{Decode, Encode};
use crate::primitives::hash::{Hash, sha256};
use crate::primitives::ids::Height;
use crate::primitives::platform;
use crate::replicated::chain::ReplicatedChain;
use crate::replicated::horizon::Horizon;
use crate::storage::error::StoreError;
use crate::storage::log::{Base, LogError, SignedDigest};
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

    /// Whether a read has met damage.
    #[must_use]
    pub fn is_damaged(&self) -> bool {
        self.0.is_damaged()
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

    /// Says what pruning to a height would do, and gives its horizon with this node's signature unless that is no
    /// higher.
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
        Ok(SignedDigest::sign(
            base::write(store, self.base_spec(height, horizon), io::sink())?.0.digest,
            store.identity()?,
        ))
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
        ledger.write_base(self.base_spec(height, horizon), path, |base| sign(base.digest)).map(SharedBase)
    }

    /// A base of a block from before an upgrade is the same before and after it, so all nodes agree on its bytes.
    fn base_spec(&self, height: Height, horizon: Height) -> BaseSpec {
        BaseSpec { height, horizon, window: self.window() }
    }

    pub(in crate::replicated) fn hold_base(
        &self,
        height: Height,
        horizon: Height,
    ) -> Result<impl Sized + '_, ChainError> {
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

    /// Checks that this node has the room to prune to a height, whose base has this length, once `reclaimed` more bytes
    /// are free. A node that does not have that height gets its base from another, and cannot say.
    ///
    /// # Errors
    /// It has no room. The error names a lower horizon that would fit, if it finds one.
    pub fn check_room(&self, height: Height, base_len: u64, reclaimed: u64) -> Result<(), ChainError> {
        let _base_stays = self.chain().ledger()?.lock_base();
        let has_height = height <= self.chain().height() && self.chain().store().require(height).is_ok();
        if has_height { self.chain().check_room(height, base_len, reclaimed) } else { Ok(()) }
    }

    /// The heights at or above the horizon that this node has yet to fetch.
    #[must_use]
    pub fn missing_heights(&self) -> Range<u64> {
        self.chain().horizon().0..self.chain().store().first_height().0
    }

    /// Whether the files hold something below the horizon that no download needs.
    ///
    /// # Errors
    /// The index cannot be read.
    pub fn needs_pruning(&self) -> Result<bool, ChainError> {
        let Some((ledger, (_, horizon))) = self.chain().ledger().ok().zip(self.horizon()) else {
            return Ok(false);
        };
        Ok(self.chain().is_short_of(horizon.height) || !ledger.is_cleared()? && !self.is_pinned())
    }

    /// The base of a horizon, if damage may keep this node from making it. The others remove their copies of the
    /// damaged blocks when they prune, so their base is all that is left to fetch.
    #[must_use]
    pub fn base_to_fetch(&self, horizon: &Horizon) -> Option<IncomingBase> {
        let is_needed = self.chain().is_short_of(horizon.height) && !self.damage().is_empty();
        self.chain().store().locked_dir().filter(|_| is_needed).map(|dir| IncomingBase::new(dir, horizon))
    }

    /// Switches to the base of a horizon, which is made unless it has been fetched, and removes what is below it.
    /// Returns false if a download delays the removal. A snapshot must cover the horizon's entry: the log is not
    /// replayed from earlier any more.
    ///
    /// # Errors
    /// The disk has no room for the base, this node's differs from the signed one, or an I/O error occurs.
    pub fn try_prune_files(&self, horizon: &Horizon) -> Result<bool, ChainError> {
        let (chain, ledger) = (self.chain(), self.chain().ledger()?);
        let (_one_at_a_time, mut _turn) = (ledger.lock_base(), None);
        if chain.is_short_of(horizon.height) {
            let incoming = IncomingBase::new(chain.store().files()?.dir(), horizon);
            if let Some(fetched) = incoming.open() {
                incoming.check(&fetched)?;
                ledger.prune_to(&incoming.path(), horizon.height)?;
            } else {
                _turn = chain.make_room(horizon.base_bytes)?;
                chain.replace_history(horizon.height, &horizon.signed)?;
            }
        }
        if self.is_pinned() { Ok(false) } else { chain.clear_history().map(|()| true) }
    }

    /// Replaces a damaged base by a sound copy of it that the operator has left in `repair/`, if there is one.
    ///
    /// # Errors
    /// The copy cannot be written.
    pub fn take_spare_base(&self) -> Result<(), ChainError> {
        let damaged = || self.chain().store().base().filter(|own| own.is_damaged());
        let Some(ledger) = damaged().and(self.chain().ledger().ok()) else { return Ok(()) };
        let (_one_at_a_time, files) = (ledger.lock_base(), ledger.store().files()?);
        let Some(own) = damaged() else { return Ok(()) };
        let incoming = IncomingBase::new(files.dir(), &Horizon::of_base(&own));
        if let Some(spare) = incoming.missing()?.map_or_else(|| incoming.open(), |_| None) {
            incoming.check(&spare)?;
            let _no_append = ledger.writable_head()?;
            files.replace_base(Some((&incoming.path(), own.height())))?;
        }
        Ok(())
    }

    /// Makes the base of a new cluster's first node its horizon, since nobody has the blocks below.
    ///
    /// # Errors
    /// The base cannot be read, or an I/O error occurs.
    pub fn adopt_base(&self) -> Result<(), ChainError> {
        let current = self.horizon().map_or(Height::GENESIS, |(_, horizon)| horizon.height);
        let Some(base) = self.chain().store().base().filter(|base| base.height() > current) else {
            return Ok(());
        };
        // That of a node which was still fetching has more in it than a horizon's, and is made again.
        let horizon = self.plan_horizon(base.height())?.1.unwrap_or_else(|| Horizon::of_base(&base));
        self.set_horizon(0, horizon.clone(), Vec::new())?;
        if base.is_horizon() { Ok(()) } else { self.try_prune_files(&horizon).map(drop) }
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
        platform::sync_file(file).and_then(|()| fs::rename(file, &path)).map_err(failed)?;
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
