//! Blocks: a signed header and a batch of changesets.
//!
//! The header's hash identifies the block. It covers every header field and, through `tx_root`, `state_root` and
//! `prev_hash`, the changesets, the resulting state and all earlier blocks. The proposer signs only what it chose (the
//! changesets, their order and the timestamp), not what every node derives from that. In a cluster, some changesets of
//! a signed batch can be rejected when it is applied. The block then holds the accepted changesets and the digests of
//! the rejected ones, which are needed to check the signature. The results of additions are derived too: `tx_root`
//! covers them, and the signature does not.

use tensor_kernels::DeltaSum;

use crate::model::addition::Addition;
use crate::model::changeset::Changeset;
use crate::model::operation::{MAX_BLOCK_TRANSACTIONS, Operation};
use crate::primitives::encoding::{Decode, DecodeError, Encode, Reader, Writer};
use crate::primitives::hash::{Domain, Hash};
use crate::primitives::identity::Identity;
use crate::primitives::ids::{BlockHash, ChainId, Height, NodeId, StateRoot, TxRoot};
use crate::primitives::merkle;
use crate::primitives::signers::signer;

/// Version of the block format, part of every header.
pub const BLOCK_VERSION: u16 = 3;

/// The header of a block: the fields that its hash covers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BlockHeader {
    /// Version of the format, [`BLOCK_VERSION`].
    pub version: u16,
    /// Number of blocks before this one; 0 for genesis.
    pub height: Height,
    /// Hash of the previous block; for genesis, the hash of the chain parameters.
    pub prev_hash: BlockHash,
    /// Root of the Merkle tree over the changesets.
    pub tx_root: TxRoot,
    /// Number of changesets, the leaves under `tx_root`.
    pub tx_count: u32,
    /// Root of the state after this block.
    pub state_root: StateRoot,
    /// Exact sum of the changesets' deltas.
    pub delta: DeltaSum,
    /// The code of `delta` in the active codebook; empty if there is no codebook.
    pub quantized_codes: Vec<u16>,
    /// Epoch of the active codebook; 0 if there is none.
    pub codebook_epoch: u64,
    /// Milliseconds since 1970-01-01 UTC, never less than the previous block's.
    pub timestamp_ms: u64,
    /// The node that proposed the batch: the hash of `proposer_key`.
    pub proposer: NodeId,
    /// Its Ed25519 public key.
    pub proposer_key: [u8; 32],
    /// Its signature over chain id and batch digest.
    pub signature: [u8; 64],
}

/// A header and its changesets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Block {
    /// The header, which the block hash covers.
    pub header: BlockHeader,
    /// The changesets, in the order they are applied.
    pub changesets: Vec<Changeset>,
    /// Changesets of the signed batch that were rejected, by ascending position. The block hash does not cover this
    /// list.
    pub omitted: Vec<RejectedDigest>,
    /// Reserved for validator signatures over the block hash, which does not cover them. They are not produced or
    /// checked yet, so a block that has any is rejected.
    pub signatures: Vec<ValidatorSignature>,
}

/// The digest of a changeset that was in the proposed batch but was rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RejectedDigest {
    /// Its position in the batch.
    pub position: u32,
    /// The leaf hash of the changeset as it was proposed.
    pub digest: Hash,
}

/// A validator's signature over a block hash.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ValidatorSignature {
    /// The signer.
    pub validator: NodeId,
    /// Ed25519 signature over the block hash.
    pub signature: [u8; 64],
}

/// A proposer's identity and timestamp, and its signature over those and a batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProposerSignature {
    /// Milliseconds since 1970-01-01 UTC.
    pub timestamp_ms: u64,
    /// The proposer: the hash of its key.
    pub proposer: NodeId,
    /// Its Ed25519 public key.
    pub proposer_key: [u8; 32],
    /// Its signature over chain id and batch digest.
    pub signature: [u8; 64],
}

const HEADER: Domain = Domain::new("header");
const BATCH: Domain = Domain::new("batch");
const BATCH_SIGNATURE: Domain = Domain::new("batch-signature");

impl ProposerSignature {
    /// Signs a batch.
    #[must_use]
    pub fn sign(identity: &Identity, chain: ChainId, timestamp_ms: u64, changesets: &[Changeset]) -> Self {
        Self::sign_digests(identity, chain, timestamp_ms, &Changeset::digests(changesets))
    }

    /// Signs the batch of these digests.
    pub(crate) fn sign_digests(
        identity: &Identity,
        chain: ChainId,
        timestamp_ms: u64,
        digests: &[Hash],
    ) -> Self {
        let message = signed_bytes(chain, timestamp_ms, digests);
        let signature = identity.sign(BATCH_SIGNATURE, &message);
        let (proposer, proposer_key) = (identity.node_id(), identity.public_key_bytes());
        Self { timestamp_ms, proposer, proposer_key, signature }
    }

    /// Whether the proposer signed exactly the batch of these digests, in this order, at this time, for this chain.
    pub(crate) fn is_over(&self, chain: ChainId, digests: &[Hash]) -> bool {
        let message = signed_bytes(chain, self.timestamp_ms, digests);
        signer(&self.proposer_key, BATCH_SIGNATURE, &message, &self.signature)
            .is_some_and(|key| key.node_id() == self.proposer)
    }
}

/// The leaf of each changeset under `tx_root`.
pub(crate) fn leaves(changesets: &[Changeset]) -> Vec<Hash> {
    Changeset::hash_together(changesets);
    changesets.iter().map(Changeset::leaf).collect()
}

/// Chain id, then the digest of the time and the changesets' digests.
fn signed_bytes(chain: ChainId, timestamp_ms: u64, digests: &[Hash]) -> Vec<u8> {
    [chain.0, BATCH.hash(&[&timestamp_ms.to_le_bytes(), digests.as_flattened()])].concat()
}

impl BlockHeader {
    /// SHA-256 of the tagged canonical bytes, the proposer's signature included.
    #[must_use]
    pub fn hash(&self) -> BlockHash {
        BlockHash(HEADER.hash(&[&self.to_bytes()]))
    }
}

impl Block {
    /// The proposer's identity, timestamp and signature.
    #[must_use]
    pub const fn stamp(&self) -> ProposerSignature {
        let BlockHeader { timestamp_ms, proposer, proposer_key, signature, .. } = self.header;
        ProposerSignature { timestamp_ms, proposer, proposer_key, signature }
    }

    /// The hash that identifies the block.
    #[must_use]
    pub fn hash(&self) -> BlockHash {
        self.header.hash()
    }

    /// All operations, in the order they are applied.
    pub fn transactions(&self) -> impl Iterator<Item = &Operation> {
        self.changesets.iter().flat_map(Changeset::transactions)
    }

    /// Like [`transactions`](Self::transactions), each with the addition that it is the result of, if any.
    pub fn operations(&self) -> impl Iterator<Item = (&Operation, Option<&Addition>)> {
        self.changesets.iter().flat_map(Changeset::operations)
    }

    /// Bytes that the changesets encode to.
    pub(crate) fn changeset_bytes(&self) -> usize {
        self.changesets.iter().map(Changeset::encoded_len).sum()
    }

    /// As `to_bytes`, and where each operation ends in them.
    pub(crate) fn to_bytes_noting(&self) -> (Vec<u8>, Vec<u32>) {
        let mut writer = Writer::with_capacity(self.size_hint());
        let mut ends = Vec::with_capacity(self.changesets.len());
        // A block has little more than 1 MiB.
        self.encode_noting(&mut writer, &mut |end| ends.push(end as u32));
        (writer.into_bytes(), ends)
    }

    fn encode_noting(&self, writer: &mut Writer, note: &mut dyn FnMut(usize)) {
        self.header.encode(writer);
        writer.varint(self.changesets.len() as u64);
        self.changesets.iter().for_each(|changeset| changeset.encode_noting(writer, note));
        encode_list(&self.omitted, writer);
        encode_list(&self.signatures, writer);
    }

    /// Computes the Merkle root of the canonically encoded changesets. A valid header has it as `tx_root`.
    #[must_use]
    pub fn compute_tx_root(&self) -> TxRoot {
        tx_root(&self.changesets)
    }

    /// Whether the proposer signed exactly this batch, including its rejected changesets, with this timestamp and for
    /// this chain.
    #[must_use]
    pub fn is_signed(&self, chain: ChainId) -> bool {
        self.omits_in_order() && self.stamp().is_over(chain, &self.batch_digests())
    }

    /// Whether what was left out and what was not can be one batch: positions of it, ascending, and no more of both
    /// than a batch may hold.
    pub(crate) fn omits_in_order(&self) -> bool {
        let Some(last) = self.omitted.last() else { return true };
        let batch = self.changesets.len() + self.omitted.len();
        batch <= MAX_BLOCK_TRANSACTIONS
            && (last.position as usize) < batch
            && self.omitted.is_sorted_by(|a, b| a.position < b.position)
    }

    /// Whether a caller supplied the delta of any of its changesets.
    pub(crate) fn has_supplied_delta(&self) -> bool {
        self.changesets.iter().any(|changeset| changeset.supplied_delta().is_some())
    }

    /// The digests of the batch in its order.
    fn batch_digests(&self) -> Vec<Hash> {
        let mut omitted = self.omitted.iter().peekable();
        let mut digests = Vec::with_capacity(self.changesets.len() + self.omitted.len());
        for digest in Changeset::digests(&self.changesets) {
            while let Some(next) = omitted.next_if(|next| next.position as usize == digests.len()) {
                digests.push(next.digest);
            }
            digests.push(digest);
        }
        digests.extend(omitted.map(|next| next.digest));
        digests
    }
}

/// Root of the Merkle tree whose leaves are the canonical changesets.
pub(crate) fn tx_root(changesets: &[Changeset]) -> TxRoot {
    TxRoot(merkle::root_of_hashes(leaves(changesets)))
}

/// Encodes the fields in declaration order.
impl Encode for BlockHeader {
    fn encode(&self, writer: &mut Writer) {
        writer.u16(self.version);
        self.height.encode(writer);
        self.prev_hash.encode(writer);
        self.tx_root.encode(writer);
        writer.u32(self.tx_count);
        self.state_root.encode(writer);
        self.delta.encode(writer);
        writer.varint(self.quantized_codes.len() as u64);
        self.quantized_codes.iter().for_each(|&code| writer.u16(code));
        writer.varint(self.codebook_epoch);
        writer.u64(self.timestamp_ms);
        self.proposer.encode(writer);
        writer.raw(&self.proposer_key);
        writer.raw(&self.signature);
    }

    fn size_hint(&self) -> usize {
        // A component of the delta is rarely longer than 8 bytes.
        size_of::<Self>() + 8 * self.delta.indices().len() + 2 * self.quantized_codes.len()
    }
}

impl Decode for BlockHeader {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let version = reader.u16()?;
        if version != BLOCK_VERSION {
            return Err(DecodeError::Invalid { what: "block version" });
        }
        Ok(Self {
            version,
            height: Height::decode(reader)?,
            prev_hash: BlockHash::decode(reader)?,
            tx_root: TxRoot::decode(reader)?,
            tx_count: reader.u32()?,
            state_root: StateRoot::decode(reader)?,
            delta: DeltaSum::decode(reader)?,
            quantized_codes: (0..reader.count(2)?).map(|_| reader.u16()).collect::<Result<_, _>>()?,
            codebook_epoch: reader.varint()?,
            timestamp_ms: reader.u64()?,
            proposer: NodeId::decode(reader)?,
            proposer_key: reader.array()?,
            signature: reader.array()?,
        })
    }
}

impl Encode for Block {
    fn encode(&self, writer: &mut Writer) {
        self.encode_noting(writer, &mut |_| ());
    }

    fn size_hint(&self) -> usize {
        let lists = size_of_val(&self.omitted[..]) + size_of_val(&self.signatures[..]);
        self.header.size_hint() + self.changeset_bytes() + lists + 16
    }
}

impl Decode for Block {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let block = Self {
            header: BlockHeader::decode(reader)?,
            changesets: decode_list(reader)?,
            omitted: decode_list(reader)?,
            signatures: decode_list(reader)?,
        };
        if block.changesets.iter().any(Changeset::lacks_results) {
            return Err(DecodeError::Invalid { what: "addition without a result" });
        }
        match block.omits_in_order() {
            true => Ok(block),
            false => Err(DecodeError::Invalid { what: "omitted changesets" }),
        }
    }
}

impl Encode for RejectedDigest {
    fn encode(&self, writer: &mut Writer) {
        writer.u32(self.position);
        writer.raw(&self.digest);
    }
}

impl Decode for RejectedDigest {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { position: reader.u32()?, digest: reader.array()? })
    }
}

/// Encodes the fields in declaration order.
impl Encode for ProposerSignature {
    fn encode(&self, writer: &mut Writer) {
        writer.u64(self.timestamp_ms);
        self.proposer.encode(writer);
        writer.raw(&self.proposer_key);
        writer.raw(&self.signature);
    }
}

impl Decode for ProposerSignature {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            timestamp_ms: reader.u64()?,
            proposer: NodeId::decode(reader)?,
            proposer_key: reader.array()?,
            signature: reader.array()?,
        })
    }
}

impl Encode for ValidatorSignature {
    fn encode(&self, writer: &mut Writer) {
        self.validator.encode(writer);
        writer.raw(&self.signature);
    }
}

impl Decode for ValidatorSignature {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { validator: NodeId::decode(reader)?, signature: reader.array()? })
    }
}

pub(crate) fn encode_list<T: Encode>(items: &[T], writer: &mut Writer) {
    writer.varint(items.len() as u64);
    items.iter().for_each(|item| item.encode(writer));
}

pub(crate) fn decode_list<T: Decode>(reader: &mut Reader<'_>) -> Result<Vec<T>, DecodeError> {
    (0..reader.count(1)?).map(|_| T::decode(reader)).collect()
}

/// The latest block of a chain; all zeros before genesis.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Tip {
    /// Height of the block.
    pub height: Height,
    /// Its hash.
    pub hash: BlockHash,
    /// Root of the state after it.
    pub state_root: StateRoot,
    /// When it was proposed, in milliseconds since 1970.
    pub timestamp_ms: u64,
}

impl Tip {
    /// A block as the tip.
    pub(crate) fn of(block: &Block) -> Self {
        let BlockHeader { height, state_root, timestamp_ms, .. } = block.header;
        Self { height, hash: block.hash(), state_root, timestamp_ms }
    }
}

/// Identifies the block that contains a commit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CommitReceipt {
    /// Height of the block; of the tip for a commit without operations.
    pub height: Height,
    /// That block's hash.
    pub hash: BlockHash,
}
