//! What a node signs about itself, so that others can relay it.

use tensor_chain::encoding::{Decode, DecodeError, Encode, Reader, Writer};
use tensor_chain::hash::{Domain, Hash};
use tensor_chain::{Identity, NodeId, PublicIdentity};
use tensor_cluster::api::Peer;

const RECORD: Domain = Domain::new("gossip-member-record");
const ADDRESSES: Domain = Domain::new("gossip-member-addresses");

/// No node refutes this often. The limit keeps incarnations exact in JSON and far from overflow.
pub(super) const MAX_INCARNATION: u64 = 1 << 48;

/// One incarnation of a node. Incarnation 0 is implied by the roster and has no record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Id {
    pub(super) node: NodeId,
    pub(super) incarnation: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Status {
    Alive,
    /// Alive at new addresses. It names the ones it replaces, so it cannot undo a later change of the roster.
    Moved {
        replaces: Hash,
        to: Peer,
    },
    Left,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) id: Id,
    pub(super) status: Status,
    key: [u8; 32],
    signature: [u8; 64],
}

pub(super) fn hash_addresses(peer: &Peer) -> Hash {
    ADDRESSES.hash(&[peer.peer_address.as_bytes(), b" ", peer.http_address.as_bytes()])
}

impl Record {
    pub(super) fn sign(identity: &Identity, incarnation: u64, status: Status) -> Self {
        let id = Id { node: identity.node_id(), incarnation };
        let signature = identity.sign(RECORD, &statement(id, &status));
        Self { id, status, key: identity.public_key_bytes(), signature }
    }

    pub(super) fn is_signed_by_subject(&self) -> bool {
        PublicIdentity::from_bytes(&self.key).is_ok_and(|key| {
            key.node_id() == self.id.node
                && key.verify(RECORD, &statement(self.id, &self.status), &self.signature).is_ok()
        })
    }
}

fn statement(id: Id, status: &Status) -> Vec<u8> {
    let mut writer = Writer::new();
    id.encode(&mut writer);
    match status {
        Status::Alive => writer.u8(0),
        Status::Moved { replaces, to } => {
            writer.u8(1);
            writer.raw(replaces);
            writer.str(&to.peer_address);
            writer.str(&to.http_address);
        }
        Status::Left => writer.u8(2),
    }
    writer.into_bytes()
}

impl Encode for Id {
    fn encode(&self, writer: &mut Writer) {
        writer.raw(self.node.as_bytes());
        writer.varint(self.incarnation);
    }
}

impl Decode for Id {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let id = Self { node: NodeId(reader.array()?), incarnation: reader.varint()? };
        if id.incarnation > MAX_INCARNATION {
            return Err(DecodeError::Invalid { what: "incarnation" });
        }
        Ok(id)
    }
}

impl Encode for Record {
    fn encode(&self, writer: &mut Writer) {
        writer.raw(&statement(self.id, &self.status));
        writer.raw(&self.key);
        writer.raw(&self.signature);
    }
}

impl Decode for Record {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let id = Id::decode(reader)?;
        let status = match reader.u8()? {
            0 => Status::Alive,
            1 => {
                let replaces = reader.array()?;
                let (peer_address, http_address) = (reader.str()?.to_owned(), reader.str()?.to_owned());
                let to = Peer { node: id.node, peer_address, http_address };
                if !to.has_sound_addresses() {
                    return Err(DecodeError::Invalid { what: "member address" });
                }
                Status::Moved { replaces, to }
            }
            2 => Status::Left,
            got => return Err(DecodeError::UnknownTag { what: "member status", got }),
        };
        Ok(Self { id, status, key: reader.array()?, signature: reader.array()? })
    }
}
