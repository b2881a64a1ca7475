//! The rows of a base, and the signatures over it.

use crate::model::block::{decode_list, encode_list};
use crate::primitives::encoding::{Decode, DecodeError, Encode, Reader, Writer};
use crate::primitives::hash::{Domain, Hash};
use crate::primitives::identity::{Identity, PublicIdentity};
use crate::primitives::ids::{Height, NodeId};

const BASE_SIGNATURE: Domain = Domain::new("base-signature");
const DELETED: u8 = 0;
const BYTES: u8 = 1;
const VECTOR: u8 = 2;

/// The last write of a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct BaseRow {
    pub(crate) key: String,
    pub(crate) height: Height,
    /// Among the operations of its block.
    pub(crate) position: u32,
    pub(crate) is_vector: bool,
    /// Where a value that is too long for the index ends in its block; otherwise 0.
    pub(crate) end: u32,
    /// `None` if the key was deleted.
    pub(crate) value: Option<Vec<u8>>,
}

/// Rows are in the order of the history table, from which they are made.
pub(crate) const fn order(key: &[u8]) -> (usize, &[u8]) {
    (key.len(), key)
}

impl BaseRow {
    /// The row of a key among those of a part. The others are not copied.
    pub(super) fn find(reader: &mut Reader<'_>, key: &str) -> Result<Option<Self>, DecodeError> {
        while reader.remaining() > 0 {
            if reader.clone().bytes()? == key.as_bytes() {
                return Self::decode(reader).map(Some);
            }
            let _skipped =
                (reader.bytes()?, reader.varint()?, reader.varint()?, reader.u8()?, reader.varint()?);
            reader.bytes()?;
        }
        Ok(None)
    }
}

impl Encode for BaseRow {
    fn encode(&self, writer: &mut Writer) {
        writer.str(&self.key);
        writer.varint(self.height.0);
        writer.varint(self.position.into());
        writer.u8(self.value.as_ref().map_or(DELETED, |_| if self.is_vector { VECTOR } else { BYTES }));
        writer.varint(self.end.into());
        writer.bytes(self.value.as_deref().unwrap_or_default());
    }
}

impl Decode for BaseRow {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let short = |number| u32::try_from(number).map_err(|_| DecodeError::Varint);
        let (key, height) = (reader.str()?.to_owned(), Height(reader.varint()?));
        let (position, kind, end) = (short(reader.varint()?)?, reader.u8()?, short(reader.varint()?)?);
        let value = match (kind, reader.bytes()?) {
            (DELETED, []) => None,
            (BYTES | VECTOR, value) => Some(value.to_vec()),
            (got, _) => return Err(DecodeError::UnknownTag { what: "row of a base", got }),
        };
        Ok(Self { key, height, position, is_vector: kind == VECTOR, end, value })
    }
}

/// The digest of a base, with the signatures of the nodes that have computed it. A state root does not say which values
/// are vectors, nor anything of earlier blocks.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct SignedDigest {
    /// SHA-256 of the base, which includes its chain's parameters.
    pub digest: Hash,
    /// At most one for each node.
    pub signatures: Vec<BaseSignature>,
}

/// One node's signature of a digest.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BaseSignature {
    key: [u8; 32],
    signature: [u8; 64],
}

impl SignedDigest {
    pub(crate) fn sign(digest: Hash, identity: &Identity) -> Self {
        let (key, signature) = (identity.public_key_bytes(), identity.sign(BASE_SIGNATURE, &digest));
        Self { digest, signatures: vec![BaseSignature { key, signature }] }
    }

    /// The nodes whose signatures are valid.
    #[must_use]
    pub fn signers(&self) -> Vec<NodeId> {
        let signer = |BaseSignature { key, signature }: &BaseSignature| {
            let key = PublicIdentity::from_bytes(key).ok()?;
            key.verify(BASE_SIGNATURE, &self.digest, signature).ok().map(|()| key.node_id())
        };
        self.signatures.iter().filter_map(signer).collect()
    }
}

impl Encode for BaseSignature {
    fn encode(&self, writer: &mut Writer) {
        writer.raw(&self.key);
        writer.raw(&self.signature);
    }
}

impl Decode for BaseSignature {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { key: reader.array()?, signature: reader.array()? })
    }
}

impl Encode for SignedDigest {
    fn encode(&self, writer: &mut Writer) {
        writer.raw(&self.digest);
        encode_list(&self.signatures, writer);
    }
}

impl Decode for SignedDigest {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { digest: reader.array()?, signatures: decode_list(reader)? })
    }
}
